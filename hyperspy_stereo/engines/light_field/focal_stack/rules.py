"""What the 3D U-Net marks although it is no dislocation."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.light_field.focal_stack.converted import FocalStackVolume

MIN_CONFIRMED_FRACTION = 0.7  # of a line, by both halves of the electrons
MIN_POINTS = 20
MAX_BENDING_PX = 0.5  # rms distance of the trace of a flat boundary from a straight line
SIDE_PX = 6.0  # from the trace to where the rocking curves are compared
# Rms difference of the logarithms of both curves; and how many times that of the bent foil it is.
MIN_STEP, MIN_STEP_OVER_BEND = 0.045, 2.0
SAMPLE_SPACING_PX = 8
BEYOND_PX = np.arange(6.0, 20.0)  # past the ends, where this fraction of the step must go on:
MIN_CONTINUED = 0.6
PROFILE_PX = np.arange(-4.0, 4.5)  # across a line
# Texture has more than the first fraction of its power in the mean of all zones, and keeps more
# than the second of that mean's contrast in the outermost two.
MIN_COMMON_POWER, MIN_OUTER_CONTRAST = 0.7, 0.6


def reason_to_reject(
    cores: FocalStackVolume, voxels: np.ndarray, confirmed_fraction: float
) -> str | None:
    """Return why a traced line (n, 3) is none, if it is none."""
    if confirmed_fraction < MIN_CONFIRMED_FRACTION:
        return "halves disagree"
    xy, plane = voxels[:, :2], cores.plane_of(voxels[:, 2])
    if cores.levels is not None and is_boundary(xy, cores.levels):
        return "boundary"
    if cores.zones is not None and is_texture(xy, plane, cores.zones):
        return "texture"
    return None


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


def is_texture(xy: np.ndarray, plane: np.ndarray, zones: np.ndarray) -> bool:
    """Whether a path (n, 2) at the depths `plane` looks alike in all `zone_images`.

    Its profile is averaged along it, so that dirt that merely lies on a dislocation drops out.
    """
    tangent = np.gradient(xy, axis=0)
    normal = tangent[:, ::-1] * (1, -1) / (np.hypot(*tangent.T)[:, None] + 1e-9)
    x, y = np.moveaxis(xy + PROFILE_PX[:, None, None] * normal, -1, 0)
    voxels = np.rint(np.broadcast_arrays(plane, y, x)).astype(int)
    nearest = np.ravel_multi_index(tuple(voxels), zones.shape[1:], mode="clip")
    profiles = zones.reshape(len(zones), -1)[:, nearest].mean(axis=2, dtype=float)
    profiles -= profiles.mean(axis=1, keepdims=True)
    mean = profiles.mean(axis=0)
    power = mean @ mean
    is_alike = power > MIN_COMMON_POWER * (profiles**2).sum(axis=1).mean()
    return bool(is_alike and profiles[[0, -1]].mean(axis=0) @ mean > MIN_OUTER_CONTRAST * power)
