"""The drift of a specimen, from the dislocations that rest in it."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy import ndimage, signal
from scipy.spatial import KDTree

from hyperspy_stereo.geometry.polyline import evenly

RESTING_PX = 1.0  # median distance of a resting line from where it was
MIN_RESTING_LINES, MIN_RESTING_FRACTION = 3, 0.5
# Of the squared normals of the resting lines, along any direction. Below the first, they are
# parallel and show no drift along themselves; below the second, they may have glided together.
MIN_CROSSING_FRACTION, SURE_CROSSING_FRACTION = 0.01, 0.1
RASTER_SIDE = 512  # cells, in which two frames are correlated
INLIER_PX = 6.0, 3.0, 1.5, 1.5  # in successive steps of the fit


def measure_line_drift(frames: Sequence[Sequence[np.ndarray]]) -> tuple[np.ndarray, bool]:
    """Return the drift (frames, 3) of lines (n, 3) since the first frame in px, and if it is sure.

    It is the shift after which most lines are where they were. Between frames without such a
    shift, or with parallel lines alone, there is none.
    """
    is_sure = True
    drift = np.zeros((len(frames), 3))
    previous: list[np.ndarray] = []
    for number, lines in enumerate(frames):
        drift[number] = drift[max(number - 1, 0)]
        present = [evenly(line, 1.0) for line in lines]
        present = [line for line in present if len(line) > 1]
        if min(len(previous), len(present)) >= MIN_RESTING_LINES:
            step, crossing = _measure_step(previous, present)
            drift[number] += step * (crossing > MIN_CROSSING_FRACTION)
            is_sure &= bool(crossing > SURE_CROSSING_FRACTION or np.hypot(*step[:2]) < RESTING_PX)
        previous = present or previous
    return drift, is_sure


def _measure_step(before: list[np.ndarray], after: list[np.ndarray]) -> tuple[np.ndarray, float]:
    """Return the shift (3,) at which most lines rest, or zeros; and how much these cross."""
    old, new = np.vstack(before), np.vstack(after)
    tangents = np.vstack([np.gradient(line[:, :2], axis=0) for line in before])
    normals = tangents[:, ::-1] * (1, -1) / np.maximum(np.hypot(*tangents.T), 1e-9)[:, None]
    line_index = np.repeat(np.arange(len(after)), list(map(len, after)))
    tree = KDTree(old[:, :2])

    step, crossing = np.zeros(3), 0.0
    most = max(MIN_RESTING_LINES, MIN_RESTING_FRACTION * min(len(before), len(after))) - 0.1
    for shift in (np.zeros(2), _correlate(old[:, :2], new[:, :2])):
        for limit in INLIER_PX:
            distances, nearest = tree.query(new[:, :2] - shift)
            across = np.sum((new[:, :2] - shift - old[nearest, :2]) * normals[nearest], axis=1)
            weights = np.clip(1 - (distances / limit) ** 2, 0, None)
            design = weights[:, None] * normals[nearest]
            shift = shift + np.linalg.lstsq(design, weights * across, rcond=0.05)[0]
        distances, nearest = tree.query(new[:, :2] - shift)
        is_resting = ndimage.median(distances, line_index, range(len(after))) < RESTING_PX
        is_used = is_resting[line_index] & (distances < RESTING_PX)
        if is_resting.sum() > most:
            most, used = is_resting.sum(), normals[nearest[is_used]]
            crossing = float(np.linalg.eigvalsh(used.T @ used)[0] / len(used))
            step = np.append(shift, np.median(new[is_used, 2] - old[nearest[is_used], 2]))
    return step, crossing


def _correlate(old: np.ndarray, new: np.ndarray) -> np.ndarray:
    """Return the shift (2,) that lays most points (n, 2) of one frame on those of the other."""
    both = np.vstack([old, new])
    cell = max(np.ptp(both, axis=0).max() / RASTER_SIDE, 1.0)
    edges = [np.arange(values.min(), values.max() + 2 * cell, cell) for values in both.T]
    first, second = (
        ndimage.gaussian_filter(np.histogramdd(points, edges)[0], 1.0) for points in (old, new)
    )
    correlation = signal.correlate(second, first, method="fft")
    peak = np.unravel_index(correlation.argmax(), correlation.shape)
    return np.asarray(cell * (np.array(peak) + 1 - first.shape))
