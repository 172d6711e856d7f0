"""Particles of any shape and size, outlined by a U-Net at several scales of the image."""

from __future__ import annotations

import os
from functools import lru_cache
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.neural.tiles import in_tiles, resized
from hyperspy_stereo.particles.detection.instances import (
    Candidates,
    candidates_of,
    choose_particles,
)
from hyperspy_stereo.particles.detection.unet_maps import unet_input
from hyperspy_stereo.weights.weight_files import file_of, load_weights, restore, stamp_of

if TYPE_CHECKING:
    from hyperspy_stereo.neural.unet import ResidualUNet

WEIGHTS = "particle-outlines-1"
KIND = "particles"
SCALE_STEP = 2**0.5
MIN_SIDE_PX = 60  # of the longer side, at the coarsest scale
SMALL_DIAMETER_PX = 12.0  # below which particles are also looked at enlarged
MAX_ENLARGED_PIXELS = 1024**2
#: Diameters in px at which particles of a given size are looked at.
USEFUL_DIAMETERS_PX = (9.0, 75.0)
MIN_SCORE = 0.5  # sum over the scales; chosen on micrographs held back from training


@lru_cache(maxsize=2)
def _network(weights: str, stamp: tuple[int, ...]) -> ResidualUNet:
    import torch

    from hyperspy_stereo.neural.unet import ResidualUNet, folded

    state, info = load_weights(weights, KIND)
    network = ResidualUNet(**info["architecture"])
    restore(network, state, weights)
    return folded(network).to(memory_format=torch.channels_last)  # type: ignore[call-overload]


def segment_particles(
    image: np.ndarray,
    diameter: float | None = None,
    weights: str | os.PathLike = WEIGHTS,
    min_score: float = MIN_SCORE,
) -> np.ndarray:
    """Return the label image of the particles in an image; 0 is the background.

    `diameter` (px) restricts the scales, and `min_score` is the least sum of a particle's
    evidence, up to 1 from each scale.
    """
    image = np.asarray(image, np.float64)
    if image.std() == 0:
        return np.zeros(image.shape, np.int32)
    network = _network(os.fspath(weights), stamp_of(file_of(weights, KIND)))
    image = ((image - image.mean()) / image.std()).astype(np.float32)
    zooms = SCALE_STEP ** -np.arange(40.0)
    zooms = zooms[(zooms * max(image.shape) >= MIN_SIDE_PX) | (zooms == 1)]
    if diameter is not None:
        low, high = USEFUL_DIAMETERS_PX
        is_useful = (zooms * diameter >= low) & (zooms * diameter <= high)
        zooms = zooms[is_useful] if is_useful.any() else zooms[[0 if diameter < low else -1]]
    scales = [_candidates_at(network, image, zoom) for zoom in zooms]

    finest = scales[0]
    is_small = (finest.diameter < SMALL_DIAMETER_PX) & (finest.quality > 0.5)
    has_small_ones = is_small.sum() > 0.2 * (finest.quality > 0.5).sum()
    if zooms[0] == 1 and (has_small_ones or len(zooms) < 3):
        for zoom in (SCALE_STEP, 2.0):
            if zoom**2 * image.size <= MAX_ENLARGED_PIXELS:
                scales.append(_candidates_at(network, image, zoom))
    return choose_particles(scales, min_score * min(len(scales), 3) / 3)[0]


def _candidates_at(network: ResidualUNet, image: np.ndarray, zoom: float) -> Candidates:
    import torch

    height, width = (max(round(zoom * side), 4) for side in image.shape)
    zoomed = resized(image, (height, width))
    channels = unet_input(zoomed, zoomed.mean(), zoomed.std() + 1e-6)
    # Zeros, as in training: mirrored particles would merge with those at the border.
    padding = [(0, 0), (0, -height % network.multiple), (0, -width % network.multiple)]

    def predict(tile: np.ndarray) -> np.ndarray:
        with torch.inference_mode():
            batch = torch.from_numpy(tile)[None].contiguous(memory_format=torch.channels_last)
            return network(batch)[0].contiguous().numpy()

    maps = in_tiles(predict, np.pad(channels, padding), multiple=network.multiple)
    return candidates_of(maps[:, :height, :width], image.shape)
