"""What the 3D U-Net reads: the cues of depth in each of a stack of planes."""

from __future__ import annotations

import numpy as np
import torch
from torch import Tensor

from hyperspy_stereo.engines.light_field.features import (
    CONTRAST_FLOOR,
    RowMoments,
    local_maps,
    plane_cues,
)
from hyperspy_stereo.engines.light_field.field import LightField
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.scan.light_field import N_ROWS

N_FEATURES = 11 * N_ROWS + 6


def focal_stack(field: LightField, depths: Tensor, margin: int) -> Tensor:
    """Return the features (P, N_FEATURES, h, w) of planes at `depths`, at half the resolution.

    A `margin` of the views (px, even) is left out on all sides.
    """
    rows, contrast = RowMoments.of(field), field.contrast.contiguous().numpy()
    maps = local_maps(field, margin)
    least_noise = np.full_like(maps[:1], np.log(rows.noise.min() / CONTRAST_FLOOR))
    features = np.empty((len(depths), N_FEATURES, *maps.shape[1:]), np.float32)

    def fill_plane(number: int) -> None:
        plane = features[number]
        mean, moment = rows.images(contrast, float(depths[number]), margin, 2)
        np.concatenate([*plane_cues(mean, moment, rows.lever), maps, least_noise], out=plane)
        for channels in np.array_split(plane, N_ROWS):  # in parts that fit the cache
            channels /= np.sqrt(1 + np.abs(channels))

    in_threads(fill_plane, range(len(depths)))
    return torch.from_numpy(features)
