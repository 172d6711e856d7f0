"""Tell a boundary seen edge-on from a dislocation: the crystal differs on its two sides."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

MIN_POINTS = 20
MAX_BENDING_PX = 0.5  # rms distance of the trace of a flat boundary from a straight line
SIDE_PX = 6.0  # from the trace to where the rocking curves are compared
# Rms difference of the logarithms of both curves; and how many times that of the bent foil it is.
MIN_STEP, MIN_STEP_OVER_BEND = 0.045, 2.0
SAMPLE_SPACING_PX = 8
BEYOND_PX = np.arange(6.0, 20.0)  # past the ends, where this fraction of the step must go on:
MIN_CONTINUED = 0.6


def is_boundary(xy: np.ndarray, levels: np.ndarray) -> bool:
    """Whether a path (n, 2) is straight, and the rocking curves `levels` (R, H, W) jump across it.

    `levels` are those of `LightField`, NaN outside the scan.
    """
    if len(xy) < MIN_POINTS:
        return False
    _, extents, (tangent, normal) = np.linalg.svd(xy - xy.mean(axis=0), full_matrices=False)
    if extents[1] / np.sqrt(len(xy)) > MAX_BENDING_PX:
        return False
    across = _change_across(xy, normal, levels)
    if len(across) == 0:
        return False
    jump = across.mean(axis=0)
    # The strain of a dislocation tilts the crystal too, but a boundary does not end inside it.
    along = (xy - xy.mean(axis=0)) @ tangent
    for positions in (along.min() - BEYOND_PX, along.max() + BEYOND_PX):
        beyond = _change_across(xy.mean(axis=0) + positions[:, None] * tangent, normal, levels)
        if len(beyond) and beyond.mean(axis=0) @ jump < MIN_CONTINUED * (jump @ jump):
            return False
    step = np.sqrt(np.mean(jump**2))
    height, width = levels.shape[1:]
    grid = np.mgrid[:width:SAMPLE_SPACING_PX, :height:SAMPLE_SPACING_PX].reshape(2, -1).T
    elsewhere = np.sqrt(np.mean(_change_across(grid, normal, levels) ** 2, axis=1))
    bend = np.quantile(elsewhere, 0.25) if len(elsewhere) else 0.0
    return bool(step > max(MIN_STEP, MIN_STEP_OVER_BEND * bend))


def _change_across(xy: np.ndarray, normal: np.ndarray, levels: np.ndarray) -> np.ndarray:
    """Return the difference (m, R) between the sides of the points that have both in the scan."""
    sides = np.stack([xy + SIDE_PX * normal, xy - SIDE_PX * normal]).T[::-1]
    values = np.array([ndimage.map_coordinates(row, sides, order=0, cval=np.nan) for row in levels])
    change = (values[..., 0] - values[..., 1]).T
    return change[np.isfinite(change).all(axis=1)]
