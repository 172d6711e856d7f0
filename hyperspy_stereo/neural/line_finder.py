"""The network that reads micrographs: a U-Net whose coarsest level is a small transformer."""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from itertools import pairwise

import torch
from torch import Tensor, nn
from torch.nn import functional
from torch.nn.utils.fusion import fuse_conv_bn_eval

CELL_PX = 16  # of the image, which become one token
CLUTTER_CELL_PX = 4
HEAD_WIDTH = 64
NORM_EPSILON = 1e-6
# The logits at full resolution. The direction is the cosine and the sine of twice its angle.
RIDGE, CORE, DIRECTION = 0, 1, slice(2, 4)
N_LINE_OUTPUTS = 4
N_KINDS_OF_CLUTTER = 5


class Convolution(nn.Module):
    """A convolution with batch normalisation."""

    def __init__(self, inputs: int, outputs: int, size: int = 3, stride: int = 1) -> None:
        super().__init__()
        padding = (size - stride + 1) // 2
        self.kernel = nn.Conv2d(inputs, outputs, size, stride, padding, bias=False)
        self.norm: nn.Module = nn.BatchNorm2d(outputs)

    def forward(self, x: Tensor) -> Tensor:
        """(N, inputs, h, w) -> (N, outputs, h / stride, w / stride)."""
        return self.norm(self.kernel(x))


class Residual(nn.Module):
    """Two convolutions, added to their input."""

    def __init__(self, width: int) -> None:
        super().__init__()
        self.first = Convolution(width, width)
        self.second = Convolution(width, width)

    def forward(self, x: Tensor) -> Tensor:
        """(N, width, h, w) -> the same."""
        return self.second(self.first(x).relu_()).add_(x).relu_()


class TransformerLayer(nn.Module):
    """Self-attention and a perceptron, each of which adds to the tokens by a learned scale."""

    def __init__(self, width: int, hidden: int) -> None:
        super().__init__()
        self.norm1 = nn.LayerNorm(width, eps=NORM_EPSILON)
        self.qkv = nn.Linear(width, 3 * width)
        self.project = nn.Linear(width, width)
        self.scale1 = nn.Parameter(torch.full((width,), 0.3))
        self.norm2 = nn.LayerNorm(width, eps=NORM_EPSILON)
        self.fc1 = nn.Linear(width, hidden)
        self.fc2 = nn.Linear(hidden, width)
        self.scale2 = nn.Parameter(torch.full((width,), 0.3))

    def forward(self, tokens: Tensor) -> Tensor:
        """(N, n_tokens, width) -> the same."""
        heads = self.qkv(self.norm1(tokens)).unflatten(-1, (3, -1, HEAD_WIDTH))
        query, key, value = heads.permute(2, 0, 3, 1, 4)
        attended = functional.scaled_dot_product_attention(query, key, value)
        change = self.project(attended.transpose(1, 2).flatten(2))
        tokens = torch.addcmul(tokens, self.scale1, change)
        change = self.fc2(functional.gelu(self.fc1(self.norm2(tokens))))
        return torch.addcmul(tokens, self.scale2, change)


class Transformer(nn.Module):
    """Lets all cells of a tile confer. Convolutions tell them their neighbours, not positions."""

    def __init__(self, width: int, depth: int) -> None:
        super().__init__()
        self.local = nn.ModuleList(
            nn.Conv2d(width, width, 5, padding=2, groups=width) for _ in range(depth)
        )
        self.layers = nn.ModuleList(TransformerLayer(width, 3 * width) for _ in range(depth))

    def forward(self, cells: Tensor) -> Tensor:
        """(N, width, h, w) -> the same."""
        for local, layer in zip(self.local, self.layers, strict=True):
            cells = cells + local(cells)
            tokens = layer(cells.flatten(2).mT)
            cells = tokens.mT.unflatten(2, cells.shape[2:])
        normalised = functional.layer_norm(cells.movedim(1, -1), cells.shape[1:2])
        return normalised.movedim(-1, 1)


class LineFinder(nn.Module):
    """Finds the dislocations of a micrograph, and five kinds of clutter.

    Parameters
    ----------
    widths : sequence of int
        Channels at 1/2, 1/4, 1/8 and 1/16 of the resolution.
    n_layers : int
        Layers of the transformer.
    """

    multiple = CELL_PX

    def __init__(self, widths: Sequence[int] = (32, 64, 128, 256), n_layers: int = 4) -> None:
        super().__init__()
        self.architecture = {"widths": list(widths), "n_layers": n_layers}
        fine, middle, coarse, of_cells = widths
        self.down = nn.ModuleList(
            nn.Sequential(Convolution(inputs, width, size, 2), nn.ReLU(True), Residual(width))
            for inputs, width, size in ((2, fine, 6), (fine, middle, 3), (middle, coarse, 3))
        )
        self.to_cells = nn.Conv2d(coarse, of_cells, 2, 2)
        self.transformer = Transformer(of_cells, n_layers)
        self.spread = nn.ModuleList(
            nn.Conv2d(inputs, 4 * outputs, 1) for inputs, outputs in pairwise(widths[::-1])
        )
        self.up = nn.ModuleList(
            [Residual(coarse), nn.Sequential(Residual(middle), Residual(middle)), Residual(fine)]
        )
        self.lines = nn.Conv2d(fine, 4 * N_LINE_OUTPUTS, 3, padding=1)
        self.clutter = nn.Conv2d(middle, N_KINDS_OF_CLUTTER, 1)

    def encode(self, channels: Tensor) -> list[Tensor]:
        """Return the maps at 1/2, 1/4 and 1/8 of the resolution, for channels (N, 2, H, W)."""
        levels = [channels]
        for stage in self.down:
            levels.append(stage(levels[-1]))
        return levels[1:]

    def decode(self, cells: Tensor, levels: Sequence[Tensor]) -> tuple[Tensor, Tensor]:
        """Return the logits of lines and of clutter, for the transformer's cells."""
        maps = [cells]
        for spread, stage, level in zip(self.spread, self.up, levels[::-1], strict=True):
            maps.append(stage(level + functional.pixel_shuffle(spread(maps[-1]), 2)))
        *_, middle, fine = maps
        return functional.pixel_shuffle(self.lines(fine), 2), self.clutter(middle)

    def forward(self, channels: Tensor) -> tuple[Tensor, Tensor]:
        """(N, 2, H, W) -> logits of lines (N, 4, H, W) and of clutter (N, 5, H / 4, W / 4)."""
        levels = self.encode(channels)
        return self.decode(self.transformer(self.to_cells(levels[-1])), levels)

    def folded(self) -> LineFinder:
        """Return a faster copy for inference, whose convolutions contain their normalisations."""
        network = deepcopy(self).eval()
        for each in list(network.modules()):
            if isinstance(each, Convolution) and isinstance(each.norm, nn.BatchNorm2d):
                each.kernel = fuse_conv_bn_eval(each.kernel, each.norm)
                each.norm = nn.Identity()
        return network
