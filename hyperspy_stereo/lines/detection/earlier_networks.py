"""The networks in users' weights of the formats 1 to 4, which today's detection still runs."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np
from scipy.special import expit

from hyperspy_stereo.image.smoothing import gaussian
from hyperspy_stereo.lines.detection.enlarging import resample_lines
from hyperspy_stereo.lines.detection.line_network import Prediction, Predictor
from hyperspy_stereo.lines.detection.network import (
    Network,
    average_activations,
    normalised,
    scale_shape,
)
from hyperspy_stereo.neural.context_unet import ContextUNet
from hyperspy_stereo.neural.device import full_precision
from hyperspy_stereo.neural.dinov2 import CELL_PX, N_FEATURES, load_encoder
from hyperspy_stereo.neural.tiles import fold_cells, in_tiles, resized, unfold_cells
from hyperspy_stereo.neural.unet import ResidualUNet, folded
from hyperspy_stereo.weights.weight_files import ENCODER, build_network

if TYPE_CHECKING:
    from torch import Tensor

COPY_ENLARGEMENT = 1.5  # at which an adapted U-Net has learned its images
TILE_CELLS, OVERLAP_CELLS = 64, 8
MIN_SIDE_PX = 10 * CELL_PX
ALONG_SIGMA_PX = 3.0  # over which the odds of a ridge are averaged


def restore_earlier(
    state: dict[str, Tensor], info: dict[str, Any], device: str, is_copy: bool
) -> Predictor:
    """Return the starting network of some weights, or their adapted copy."""
    if "inject.weight" in state:
        return ContextNetwork(build_network(ContextUNet, state, info), device, is_copy)
    if ENCODER in info:  # the copy in format 3
        info = info | {"architecture": {}}
    inputs, outputs = (info["architecture"].get(name, 2) for name in ("inputs", "outputs"))
    if (inputs, outputs) != (2, 2):
        raise ValueError(
            f"{info['name']} takes {inputs} channels and gives {outputs}; a "
            "detector takes the two of normalised() and gives lines and boundaries."
        )
    module = build_network(ResidualUNet, state, info)
    return (PlainCopy if is_copy else PlainNetwork)(module, device)


class PlainNetwork:
    """A U-Net that gives lines and boundaries."""

    def __init__(self, module: ResidualUNet, device: str) -> None:
        self._module, self._device = folded(module), device
        self._network = Network(self._module, device)

    def predict(self, image: np.ndarray) -> Prediction:
        """Return one pass over an image (H, W)."""
        maps = in_tiles(self._network, normalised(image), multiple=self._network.multiple)
        return Prediction(maps[0], maps[1:])

    def appearance(self, image: np.ndarray) -> np.ndarray:
        """Return numbers that are close for images of one kind."""

        def encode(tile: Tensor) -> list[Tensor]:
            return self._module.encoder(self._module.stem(tile))

        return average_activations(encode, image, self._device)


class PlainCopy(PlainNetwork):
    """An adapted U-Net, whose calibration holds for the mean of two enlarged passes."""

    def predict(self, image: np.ndarray) -> Prediction:
        """Return the mean of an upright and a rotated pass over an image (H, W)."""
        enlarged = resized(image, scale_shape(image.shape, COPY_ENLARGEMENT))
        upright = super().predict(enlarged)
        rotated = super().predict(enlarged[::-1, ::-1])
        ridge = (upright.ridge + rotated.ridge[::-1, ::-1]) / 2
        return Prediction(resample_lines(ridge, scale_shape(image.shape, 1.0)), upright.clutter)


class ContextNetwork:
    """A `ContextUNet`, which asks DINOv2 about each image."""

    def __init__(self, module: ContextUNet, device: str, is_copy: bool) -> None:
        self._is_copy = is_copy
        module.unet = folded(module.unet)
        self._module, self._device = module.eval().to(device), device
        self._encoder = load_encoder(device)

    def predict(self, image: np.ndarray) -> Prediction:
        """Return one pass over an image (H, W)."""
        height, width = image.shape
        margins = [(0, max(-side % CELL_PX, MIN_SIDE_PX - side)) for side in image.shape]
        padded = np.pad(image, margins, mode="symmetric")
        channels = fold_cells(normalised(padded), CELL_PX)
        cells = np.concatenate([self._encoder.encode(padded), channels])
        outputs = in_tiles(self._predict_tile, cells, TILE_CELLS, OVERLAP_CELLS, multiple=1)
        logits = unfold_cells(outputs, CELL_PX)[:, :height, :width]
        # It traces look-alikes too, and gives the odds that each is a dislocation.
        ridge, log_odds = expit(logits[0]), logits[1]
        if not self._is_copy:
            weights = ridge + np.float32(1e-3)
            votes = gaussian(weights * log_odds, ALONG_SIGMA_PX)
            log_odds = votes / gaussian(weights, ALONG_SIGMA_PX)
        return Prediction(ridge * expit(log_odds), expit(logits[2:, ::2, ::2]))

    def appearance(self, image: np.ndarray) -> None:
        """Return nothing: the network that compared the images of these weights is not in them."""

    def _predict_tile(self, cells: np.ndarray) -> np.ndarray:
        import torch

        tokens, channels = (
            torch.from_numpy(each)[None].to(self._device)
            for each in (cells[:N_FEATURES], unfold_cells(cells[N_FEATURES:], CELL_PX))
        )
        with torch.inference_mode(), full_precision(self._device):
            logits = self._module(channels, *self._module.context(tokens.permute(0, 2, 3, 1)))
        return fold_cells(logits[0].cpu().numpy(), CELL_PX)
