"""What the 3D U-Net marks although it is no dislocation."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.engines.light_field.focal_stack.boundaries import is_boundary
from hyperspy_stereo.engines.light_field.focal_stack.converted import FocalStackVolume
from hyperspy_stereo.engines.light_field.focal_stack.texture import is_texture

MIN_CONFIRMED_FRACTION = 0.7  # of a line, by both halves of the electrons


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
