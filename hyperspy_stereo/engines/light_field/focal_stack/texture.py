"""Tell texture from a dislocation: its contrast is the same at every excitation."""

from __future__ import annotations

import numpy as np

PROFILE_PX = np.arange(-4.0, 4.5)  # across a line
# Texture has more than the first fraction of its power in the mean of all zones, and keeps more
# than the second of that mean's contrast in the outermost two.
MIN_COMMON_POWER, MIN_OUTER_CONTRAST = 0.7, 0.6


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
