"""Weighted back-projection and SIRT of a series tilted about the vertical of its images.

All slices across the tilt axis share one geometry, so one sparse matrix projects them all at once.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

import numpy as np
from scipy import fft, sparse

from hyperspy_stereo.geometry.views import projection_matrices
from hyperspy_stereo.runtime.threads import in_threads

SLICES_AT_ONCE = 32
MIN_RAY_FRACTION = 0.3  # of the longest ray; shorter ones graze the volume and hold mostly noise


@dataclass(frozen=True, eq=False)
class TiltSeries:
    """Line integrals (V, H, W) with their incidences (V, 2) in mrad, and x of the tilt axis, px."""

    integrals: np.ndarray
    incidence: np.ndarray
    geometry: str
    axis_column: float

    def __getitem__(self, views: np.ndarray) -> TiltSeries:
        if np.array_equal(views, np.arange(len(self.integrals))):
            return self  # without a copy of all views
        return replace(self, integrals=self.integrals[views], incidence=self.incidence[views])


def ray_matrix(series: TiltSeries, depth: int, margin: int = 0) -> sparse.csc_array:
    """Return the matrix from the voxels (z, x) of a slice to the pixels (view, x) of its rows.

    The slice reaches `margin` px beyond the views on either side.
    """
    width = series.integrals.shape[2]
    matrices, shifts = projection_matrices(
        series.incidence, series.geometry, (series.axis_column, 0.0)
    )
    z, x = np.mgrid[:depth, -margin : width + margin].reshape(2, -1, 1)
    position = matrices[:, 0, 0] * x + matrices[:, 0, 2] * (z - (depth - 1) / 2) + shifts[:, 0]
    left = np.floor(position).astype(np.int32)
    fraction = (position - left).astype(np.float32)
    pixel = np.stack([left, left + 1], axis=-1)
    weight = np.stack([1 - fraction, fraction], axis=-1) * ((pixel >= 0) & (pixel < width))
    column = np.clip(pixel, 0, width - 1) + width * np.arange(len(matrices))[:, None]
    starts = 2 * len(matrices) * np.arange(len(z) + 1)
    shape = (len(z), len(matrices) * width)
    back = sparse.csr_array((weight.ravel(), column.ravel(), starts), shape=shape)
    return back.T


def reconstruct_volume(
    series: TiltSeries,
    depth: int,
    iterations: int | None = None,
    advance: Callable[[int], object] = lambda slices: None,
) -> np.ndarray:
    """Return the volume (z, y, x) by so many `iterations` of SIRT, or by back-projection for None.

    `advance` is called with the number of slices that were finished since the last call.
    """
    n_views, height, width = series.integrals.shape
    rays = ray_matrix(series, depth)
    if iterations is None:
        solve = partial(_back_projected, rays, _angular_weights(series.incidence[:, 0] / 1000))
    else:
        solve = partial(_sirt, rays, iterations)
    volume = np.empty((depth, height, width), np.float32)

    def fill(top: int) -> None:
        rows = series.integrals[:, top : top + SLICES_AT_ONCE].transpose(0, 2, 1)
        slices = solve(rows.reshape(n_views * width, -1)).reshape(depth, width, -1)
        volume[:, top : top + SLICES_AT_ONCE] = slices.transpose(0, 2, 1)
        advance(slices.shape[-1])

    in_threads(fill, range(0, height, SLICES_AT_ONCE))
    return volume


def _angular_weights(angles: np.ndarray) -> np.ndarray:
    """Return the range of angles that each view stands for, rad; views may repeat an angle."""
    distinct, index, count = np.unique(angles, return_inverse=True, return_counts=True)
    return (np.gradient(distinct) / count)[index].astype(np.float32)


def _back_projected(rays: sparse.csc_array, weights: np.ndarray, rows: np.ndarray) -> np.ndarray:
    """Filter rows (views x pixels, slices) by Shepp and Logan's ramp, and project them back."""
    views = rows.reshape(len(weights), -1, rows.shape[1])
    width = views.shape[1]
    # A specimen goes on beyond the frame; zeros there would draw a bright rim.
    padded = np.pad(views, ((0, 0), (width // 2, width - width // 2), (0, 0)), mode="edge")
    ramp = (np.sin(np.pi * fft.rfftfreq(2 * width)) / np.pi).astype(np.float32)
    spectra = fft.rfft(padded, axis=1, overwrite_x=True)
    spectra *= ramp[:, None]
    filtered = fft.irfft(spectra, axis=1, overwrite_x=True)
    weighted = filtered[:, width // 2 : width // 2 + width] * weights[:, None, None]
    return rays.T @ weighted.reshape(rows.shape)


def _sirt(rays: sparse.csc_array, iterations: int, rows: np.ndarray) -> np.ndarray:
    """Solve for slices without negative density (P. Gilbert, J. Theor. Biol. 36 (1972) 105)."""
    per_voxel, per_ray = (
        1 / np.maximum(total, MIN_RAY_FRACTION * total.max())[:, None]
        for total in (rays.sum(axis=0), rays.sum(axis=1))
    )
    slices = np.zeros((rays.shape[1], rows.shape[1]), np.float32)
    for _ in range(iterations):
        slices += per_voxel * (rays.T @ (per_ray * (rows - rays @ slices)))
        np.maximum(slices, 0, out=slices)
    return slices
