"""Volumes over time from the views of a specimen that changes while it is tilted.

A window has too few views for a volume of its own. So all volumes are fitted together, with a
penalty on their total variation: in time, so that what stays the same is reconstructed from all
views, and in space. Along the tilt axis it couples only the slices that are fitted at once.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import numpy as np
from scipy import ndimage, sparse

from hyperspy_stereo.engines.tomography.cleaning import SAMPLED_ROWS
from hyperspy_stereo.engines.tomography.reconstruction import SLICES_AT_ONCE, TiltSeries, ray_matrix
from hyperspy_stereo.image.ridges import MAD
from hyperspy_stereo.runtime.threads import in_threads

# The penalty flattens differences of this fraction of the highest line integral, which are streaks
# of too few views, and of so many standard deviations of a window's mean noise.
STREAK_FRACTION, NOISE_SIGMAS = 0.002, 0.4
SPECIMEN_FRACTION = 0.2  # of the highest line integral, above which a pixel shows the specimen
DUAL_STEP = 0.25  # the largest that is stable for differences along one axis
MAX_VOXELS_AT_ONCE = 4_000_000  # of all windows together, in each thread


def reconstruct_over_time(
    windows: Sequence[TiltSeries],
    depth: int,
    iterations: int,
    advance: Callable[[int], object] = lambda slices: None,
) -> np.ndarray:
    """Return one volume for each window of views, (time, z, y, x), without negative density.

    `advance` is called with the number of slices that were finished since the last call.
    """
    integrals = np.concatenate([window.integrals for window in windows])
    n_views, height, width = integrals.shape
    matrices = [ray_matrix(window, depth) for window in windows]
    static_rays = sparse.vstack(matrices, format="csc")
    rays = sparse.block_diag(matrices, format="csc")

    penalty = _penalty(integrals, n_views / len(windows))
    volumes = np.empty((len(windows), depth, height, width), np.float32)
    n_slices = int(np.clip(MAX_VOXELS_AT_ONCE // rays.shape[1], 1, SLICES_AT_ONCE))

    def fill(top: int) -> None:
        rows = integrals[:, top : top + n_slices].transpose(0, 2, 1).reshape(n_views * width, -1)
        empty = np.zeros((1, depth, width, rows.shape[1]), np.float32)
        static = _fit_slices(static_rays, rows, empty, penalty, iterations)
        slices = _fit_slices(rays, rows, static.repeat(len(windows), axis=0), penalty, iterations)
        volumes[:, :, top : top + n_slices] = slices.transpose(0, 1, 3, 2)
        advance(rows.shape[1])

    in_threads(fill, range(0, height, n_slices))
    return volumes


def _penalty(integrals: np.ndarray, views_per_window: float) -> float:
    """Return the weight of the total variation, in the unit of the line integrals."""
    rows = integrals[:, :: integrals.shape[1] // SAMPLED_ROWS + 1]
    highest = np.quantile(np.abs(rows), 0.999)
    # Counting noise is that of the specimen, not that of the vacuum around it.
    in_specimen = ndimage.uniform_filter1d(rows, 3)[..., 1:-1] >= SPECIMEN_FRACTION * highest
    differences = np.abs(np.diff(rows, 2))[in_specimen]
    sigma = MAD * np.median(differences) / np.sqrt(6) if differences.size else 0.0
    return float(STREAK_FRACTION * highest + NOISE_SIGMAS * sigma / np.sqrt(views_per_window))


def _fit_slices(
    rays: sparse.csc_array, rows: np.ndarray, start: np.ndarray, penalty: float, iterations: int
) -> np.ndarray:
    """Return slices (time, z, x, slice) whose projections are `rows`, by FISTA from `start`.

    Each iteration makes one step on the dual of the total variation (A. Beck and M. Teboulle, IEEE
    Trans. Image Process. 18 (2009) 2419).
    """
    ray_length = float(rays.sum(axis=1).max())
    step = 1 / (ray_length * float(rays.sum(axis=0).max()))
    limit = penalty / ray_length
    slices = extrapolated = start
    flows = [np.zeros_like(np.diff(start, axis=axis)) for axis in range(start.ndim)]
    for iteration in range(iterations):
        residual = rows - rays @ extrapolated.reshape(rays.shape[1], -1)
        fitted = extrapolated + (rays.T @ (step * residual)).reshape(start.shape)
        for axis, flow in enumerate(flows):
            _add_divergence(fitted, flow, axis)
        for axis in range(start.ndim):
            differences = np.diff(np.maximum(fitted, 0), axis=axis)
            flow = np.clip(flows[axis] + DUAL_STEP * differences, -limit, limit)
            _add_divergence(fitted, flow - flows[axis], axis)
            flows[axis] = flow
        np.maximum(fitted, 0, out=fitted)
        extrapolated = fitted + iteration / (iteration + 3) * (fitted - slices)
        slices = fitted
    return slices


def _add_divergence(values: np.ndarray, flow: np.ndarray, axis: int) -> None:
    """Move `flow` from each value to the one before it along an axis, in place."""
    values, flow = np.moveaxis(values, axis, 0), np.moveaxis(flow, axis, 0)
    values[:-1] += flow
    values[1:] -= flow
