"""Tell texture from a dislocation: its contrast is the same at every excitation."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.engines.light_field.filters import shifted_sums

if TYPE_CHECKING:
    from torch import Tensor

    from hyperspy_stereo.engines.light_field.field import LightField

N_ZONES = 8  # of rows, from one side of the Kikuchi band to the other
PROFILE_PX = np.arange(-4.0, 4.5)  # across a line
# Texture has more than the first fraction of its power in the mean of all zones, and keeps more
# than the second of that mean's contrast in the outermost two.
MIN_COMMON_POWER, MIN_OUTER_CONTRAST = 0.7, 0.6


def zone_images(field: LightField, depths: Tensor) -> np.ndarray:
    """Return the mean contrast (zones, planes, H, W) of zones of rows, refocused at `depths`."""
    weight, contrast = field.weight.numpy(), field.contrast.contiguous().numpy()
    along, across = np.moveaxis(field.incidence.numpy(), -1, 0)
    row_weight = weight.sum(axis=1)
    row_across = (weight * across).sum(axis=1) / np.maximum(row_weight, 1e-12)
    present = np.flatnonzero(row_weight)
    zones = np.array_split(present, min(N_ZONES, len(present)))
    images = np.zeros((len(zones), len(depths), *field.shape), np.float16)
    for plane, depth in enumerate(depths.tolist()):
        rows = shifted_sums(contrast, weight[None], depth * along, depth * row_across, 0)[0]
        for image, zone in zip(images[:, plane], zones, strict=True):
            image[:] = rows[zone].sum(axis=0) / max(row_weight[zone].sum(), 1e-12)
    return images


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
