"""The network that reads micrographs, on its device: from an image to its lines and its clutter."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple, Protocol

import numpy as np

from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.lines.detection.network import average_activations, normalised
from hyperspy_stereo.neural.device import full_precision, working_precision
from hyperspy_stereo.neural.tiles import fold_cells, in_tiles, resized, unfold_cells

if TYPE_CHECKING:
    from torch import Tensor

    from hyperspy_stereo.neural.line_finder import LineFinder

KINDS_OF_CLUTTER = (Cause.BOUNDARY, Cause.TRACE, Cause.FRINGE, Cause.PARTICLE, Cause.LETTERING)
N_EXTENDED_KINDS = 2  # the first ones, whose areas enter the map of boundaries
BLOCK_PX = 4  # of the grid of the clutter
TILE_BLOCKS, OVERLAP_BLOCKS = 272, 16
# The transformer has learned from windows of this size. In larger ones it loses groups of lines.
WINDOW_CELLS, OVERLAP_CELLS = 20, 4
# Larger tiles take bfloat16 where that is quicker. In samples, its rounding could tip the scale.
MAX_EXACT_TILE_PX = 640
MIN_SIDE_PX = 96  # a smaller image is mirrored, since few cells give no context
APPEARANCE_GAIN = 1.4  # gives unlike images the distances that `adaptation` expects


class Prediction(NamedTuple):
    """What a network says of an image.

    Attributes
    ----------
    ridge : (H, W) ndarray
        Probability of the centre of a dislocation's image.
    clutter : (K, h, w) ndarray
        Probability of each of the first `KINDS_OF_CLUTTER`, on a grid that may be coarser.
    """

    ridge: np.ndarray
    clutter: np.ndarray

    @property
    def extended(self) -> np.ndarray:
        """Probability (H, W) of a boundary, a slip trace or a fault."""
        height, width = self.ridge.shape
        return resized(self.clutter[:N_EXTENDED_KINDS].max(axis=0), (height, width)).clip(0, 1)


class Predictor(Protocol):
    """A network of lines: that of today, or one that earlier adapted weights contain."""

    def predict(self, image: np.ndarray) -> Prediction:
        """Return one pass over an image (H, W)."""

    def appearance(self, image: np.ndarray) -> np.ndarray | None:
        """Return numbers that are close for images of one kind, if the network has any."""


class LineNetwork:
    """A `LineFinder` with its weights on a device."""

    def __init__(self, module: LineFinder, device: str) -> None:
        import torch

        module = module.folded().to(device, torch.float32)
        # torch declares no call with memory_format alone
        self._module = module.to(memory_format=torch.channels_last)  # type: ignore[call-overload]
        self._device = device
        self._has_bfloat16 = working_precision(device) == torch.bfloat16

    def predict(self, image: np.ndarray) -> Prediction:
        """Return one pass over an image (H, W)."""
        height, width = image.shape
        multiple = self._module.multiple
        margins = [(0, max(-side % multiple, MIN_SIDE_PX - side)) for side in image.shape]
        blocks = fold_cells(normalised(np.pad(image, margins, mode="symmetric")), BLOCK_PX)
        outputs = in_tiles(
            self._predict_tile, blocks, TILE_BLOCKS, OVERLAP_BLOCKS, multiple // BLOCK_PX
        )
        ridge, clutter = np.split(outputs, [BLOCK_PX**2])
        clutter = clutter[:, : -(-height // BLOCK_PX), : -(-width // BLOCK_PX)]
        return Prediction(unfold_cells(ridge, BLOCK_PX)[0, :height, :width], clutter)

    def appearance(self, image: np.ndarray) -> np.ndarray:
        """Return numbers that are close for images of one kind."""
        return APPEARANCE_GAIN * average_activations(self._module.encode, image, self._device)

    def read_context(self, channels: np.ndarray) -> np.ndarray:
        """Return the transformer's cells (n, h, w) for channels (2, H, W) of whole cells."""

        def to_cells(tile: Tensor) -> Tensor:
            return self._module.to_cells(self._module.encode(tile)[-1])

        return self._confer(self._apply(to_cells, channels))

    def _predict_tile(self, blocks: np.ndarray) -> np.ndarray:
        """Return the probabilities of the ridges in each block, followed by those of clutter."""
        import torch

        from hyperspy_stereo.neural.line_finder import RIDGE

        def predict(channels: Tensor) -> Tensor:
            levels = self._module.encode(channels)
            cells = self._module.to_cells(levels[-1])[0].float().cpu().numpy()
            lines, clutter = self._module.decode(self._to_device(self._confer(cells)), levels)
            ridge = torch.nn.functional.pixel_unshuffle(lines[:, RIDGE, None], BLOCK_PX)
            return torch.cat([ridge, clutter], dim=1).float().sigmoid()

        is_rounded = self._has_bfloat16 and blocks[0].size * BLOCK_PX**2 > MAX_EXACT_TILE_PX**2
        with torch.autocast(torch.device(self._device).type, torch.bfloat16, enabled=is_rounded):
            return self._apply(predict, unfold_cells(blocks, BLOCK_PX))

    def _confer(self, cells: np.ndarray) -> np.ndarray:
        def of_window(window: np.ndarray) -> np.ndarray:
            return self._apply(self._module.transformer, window)

        return in_tiles(of_window, cells, WINDOW_CELLS, OVERLAP_CELLS, multiple=1)

    def _apply(self, function: Callable[[Tensor], Tensor], maps: np.ndarray) -> np.ndarray:
        import torch

        with torch.inference_mode(), full_precision(self._device):
            return function(self._to_device(maps))[0].float().cpu().numpy()

    def _to_device(self, maps: np.ndarray) -> Tensor:
        import torch

        return torch.from_numpy(maps)[None].to(self._device, memory_format=torch.channels_last)
