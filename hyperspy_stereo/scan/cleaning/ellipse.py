"""Discs that are not round, as projector lenses and oblong pixels make them."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy import ndimage, sparse

from hyperspy_stereo.scan.disc import Disc

MIN_AXIS_RATIO = 1.04  # a rounder disc is taken as a circle
N_RAYS = 72
RIM_RANGE = np.arange(0.7, 1.4, 0.005)  # disc radii
MAX_RESIDUAL_FRACTION = 0.3  # of the departure from a circle; with more the rim is no ellipse


def fit_ellipse(pattern: np.ndarray, disc: Disc) -> tuple[Disc, np.ndarray | None]:
    """Return the disc of equal area and its stretch (2, 2), or `disc` and None if it is round.

    The rim is ``centre + radius * stretch @ (cos, sin)``; the stretch is symmetric.
    """
    rim = _rim_points(pattern, disc)
    if len(rim) < 0.7 * N_RAYS:
        return disc, None
    x, y = rim.T
    terms = np.column_stack([x * x, 2 * x * y, y * y, -2 * x, -2 * y])
    weights = np.ones(len(rim))
    for _ in range(12):
        conic = np.linalg.lstsq(terms * weights[:, None], weights, rcond=None)[0]
        residual = np.abs(terms @ conic - 1) / 2  # disc radii
        weights = 1 / np.sqrt(1 + (residual / (2 * np.median(residual) + 1e-9)) ** 2)
    form = conic[[[0, 1], [1, 2]]]
    curvatures, directions = np.linalg.eigh(form)
    if curvatures[0] <= 0:
        return disc, None
    ratio = np.sqrt(curvatures[1] / curvatures[0])
    if (
        ratio < MIN_AXIS_RATIO
        or np.quantile(residual, 0.7) > MAX_RESIDUAL_FRACTION * (ratio - 1) / 2
    ):
        return disc, None
    offset = np.linalg.solve(form, conic[3:])
    semi_axes = np.sqrt((1 + offset @ form @ offset) / curvatures)
    size = float(np.sqrt(semi_axes.prod()))
    x0, y0 = disc.centre + disc.radius * offset
    stretch = directions @ np.diag(semi_axes / size) @ directions.T
    return replace(disc, centre=(float(x0), float(y0)), radius=disc.radius * size), stretch


def disc_radii(shape: tuple[int, ...], disc: Disc, stretch: np.ndarray | None) -> np.ndarray:
    """Return the distance (H, W) of each pixel from the centre of a disc, 1 on its rim."""
    offsets = np.moveaxis(np.indices(shape)[::-1], 0, -1) - disc.centre
    if stretch is not None:
        offsets = offsets @ np.linalg.inv(stretch).T
    return np.linalg.norm(offsets, axis=-1) / disc.radius


def rounding_matrix(
    shape: tuple[int, int], centre: tuple[float, float], stretch: np.ndarray
) -> sparse.csr_array:
    """Return the matrix that resamples flattened patterns, so that their disc becomes round."""
    pixels = np.indices(shape)[::-1].reshape(2, -1).T
    positions = ((pixels - centre) @ stretch.T + centre).clip(0, np.subtract(shape[::-1], 1.001))
    corners = np.floor(positions)[:, None] + [[0, 0], [1, 0], [0, 1], [1, 1]]
    weights = (1 - np.abs(positions[:, None] - corners)).prod(axis=2).astype(np.float32)
    indices = np.arange(len(pixels)).repeat(4), (corners @ (1, shape[1])).astype(int).ravel()
    return sparse.csr_array((weights.ravel(), indices), shape=(len(pixels),) * 2)


def _rim_points(pattern: np.ndarray, disc: Disc) -> np.ndarray:
    """Return where the pattern falls most steeply along rays, in radii from the disc's centre."""
    angles = np.linspace(0, 2 * np.pi, N_RAYS, endpoint=False)
    rays = np.column_stack([np.cos(angles), np.sin(angles)])
    x, y = np.moveaxis(disc.centre + disc.radius * rays[:, None] * RIM_RANGE[:, None], -1, 0)
    smooth = ndimage.gaussian_filter(pattern, max(0.7, 0.015 * disc.radius), mode="nearest")
    fall = -np.gradient(ndimage.map_coordinates(smooth, [y, x], order=3, mode="nearest"), axis=1)
    steepest = fall.argmax(axis=1)
    rim = rays * RIM_RANGE[steepest, None]
    position = disc.centre + disc.radius * rim
    in_frame = ((position > 0) & (position < np.subtract(pattern.shape[::-1], 1))).all(axis=1)
    return rim[in_frame & (steepest > 0) & (steepest < len(RIM_RANGE) - 1)]
