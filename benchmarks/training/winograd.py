"""Convolutions of 3 x 3 with a quarter of the multiplications, to train on a plain processor.

Winograd's F(4 x 4, 3 x 3), after A. Lavin and S. Gray, CVPR 2016, 4013. PyTorch has it only for
graphics cards. Images are cut into tiles of 6 x 6 that give 4 x 4 outputs; in a transformed basis
each of the 36 entries is one matrix product over the channels.
"""

from __future__ import annotations

from typing import Any

import numpy as np
import torch
from torch import Tensor, nn

from hyperspy_stereo.runtime.compiled import compiled

TILE_IN, TILE_OUT = 6, 4
INPUT_BASIS = np.array(
    [
        [4, 0, -5, 0, 1, 0],
        [0, -4, -4, 1, 1, 0],
        [0, 4, -4, -1, 1, 0],
        [0, -2, -1, 2, 1, 0],
        [0, 2, -1, -2, 1, 0],
        [0, 4, 0, -5, 0, 1],
    ],
    np.float32,
)
OUTPUT_BASIS = np.array(
    [[1, 0, 0, 0], [1, 1, 1, 1], [1, -1, 1, -1], [1, 2, 4, 8], [1, -2, 4, -8], [0, 0, 0, 1]],
    np.float32,
)
FILTER_BASIS = np.array([[6, 0, 0], [-4, -4, -4], [-4, 4, -4], [1, 2, 4], [1, -2, 4], [0, 0, 24]])
FILTER_TRANSFORM = torch.tensor(np.kron(FILTER_BASIS, FILTER_BASIS) / 24**2, dtype=torch.float32)


class WinogradConv2d(nn.Conv2d):
    """A padded convolution of 3 x 3 that takes the short way in single precision on a CPU."""

    def forward(self, images: Tensor) -> Tensor:
        if images.device.type != "cpu" or torch.is_autocast_enabled("cpu"):
            return super().forward(images)
        # (36, inputs, outputs); its gradient is left to autograd.
        filters = torch.tensordot(FILTER_TRANSFORM, self.weight.flatten(2).permute(2, 1, 0), 1)
        result = _Convolution.apply(images.permute(0, 2, 3, 1).contiguous(), filters, self.bias)
        return result.permute(0, 3, 1, 2)


def use_winograd(network: nn.Module) -> None:
    """Let all padded convolutions of 3 x 3 of a network compute so; its weights stay the same."""
    for layer in network.modules():
        if type(layer) is nn.Conv2d and (layer.kernel_size, layer.padding) == ((3, 3), (1, 1)):
            layer.__class__ = WinogradConv2d


class _Convolution(torch.autograd.Function):
    """From images (B, H, W, inputs) to images (B, H, W, outputs)."""

    @staticmethod
    def forward(context: Any, images: Tensor, filters: Tensor, bias: Tensor) -> Tensor:
        tiles = _to_tiles(images, INPUT_BASIS)
        context.save_for_backward(tiles, filters)
        result = bias.repeat(*images.shape[:3], 1)
        _add_tiles(result, torch.bmm(tiles, filters), OUTPUT_BASIS)
        return result

    @staticmethod
    def backward(context: Any, gradient: Tensor) -> tuple[Tensor, Tensor, Tensor]:
        tiles, filters = context.saved_tensors
        of_products = _to_tiles(gradient.contiguous(), OUTPUT_BASIS)
        of_images = gradient.new_zeros(*gradient.shape[:3], tiles.shape[2])
        _add_tiles(of_images, torch.bmm(of_products, filters.mT), INPUT_BASIS)
        return of_images, torch.bmm(tiles.mT, of_products), gradient.sum(dim=(0, 1, 2))


def _to_tiles(images: Tensor, basis: np.ndarray) -> Tensor:
    """Return the tiles (36, n, C) of images (B, H, W, C) in a basis (6, side of a tile)."""
    batch, height, width, channels = images.shape
    n_tiles = batch * -(-height // TILE_OUT) * -(-width // TILE_OUT)
    tiles = images.new_empty(TILE_IN**2, n_tiles, channels)
    square = np.pad(basis, ((0, 0), (0, TILE_IN - basis.shape[1])))
    _gather(images.detach().numpy(), square, basis.shape[1], tiles.numpy())
    return tiles


def _add_tiles(images: Tensor, tiles: Tensor, basis: np.ndarray) -> None:
    """Add tiles to images, in place: the adjoint of `_to_tiles`."""
    _scatter(tiles.numpy(), np.ascontiguousarray(basis.T), images.numpy())


@compiled(fastmath=True)
def _gather(images, basis, side, tiles):
    batch, height, width, channels = images.shape
    overlap, tile = (side - TILE_OUT) // 2, 0
    patch = np.zeros((TILE_IN, TILE_IN, channels), np.float32)
    patch_rows, mixed = patch.reshape(TILE_IN, -1), np.empty((TILE_IN, channels), np.float32)
    mixed_row = mixed.reshape(-1)
    for image in range(batch):
        for top in range(-overlap, height - overlap, TILE_OUT):
            for left in range(-overlap, width - overlap, TILE_OUT):
                for i in range(side):
                    for j in range(side):
                        if 0 <= top + i < height and 0 <= left + j < width:
                            _copy(images[image, top + i, left + j], patch[i, j])
                        else:
                            patch[i, j] = 0
                for i in range(TILE_IN):
                    _combine(basis[i], patch_rows, mixed_row)
                    for j in range(TILE_IN):
                        _combine(basis[j], mixed, tiles[TILE_IN * i + j, tile])
                tile += 1


@compiled(fastmath=True)
def _scatter(tiles, basis, images):
    batch, height, width, channels = images.shape
    overlap, tile = (len(basis) - TILE_OUT) // 2, 0
    patch = np.empty((TILE_IN, TILE_IN, channels), np.float32)
    patch_rows, mixed = patch.reshape(TILE_IN, -1), np.empty((TILE_IN, channels), np.float32)
    mixed_row, pixel = mixed.reshape(-1), np.empty(channels, np.float32)
    for image in range(batch):
        for top in range(-overlap, height - overlap, TILE_OUT):
            for left in range(-overlap, width - overlap, TILE_OUT):
                for entry in range(TILE_IN**2):
                    _copy(tiles[entry, tile], patch[entry // TILE_IN, entry % TILE_IN])
                for i in range(max(-top, 0), min(len(basis), height - top)):
                    _combine(basis[i], patch_rows, mixed_row)
                    for j in range(max(-left, 0), min(len(basis), width - left)):
                        _combine(basis[j], mixed, pixel)
                        _add(pixel, images[image, top + i, left + j])
                tile += 1


# Numba turns these plain loops into vector code, and assignments to slices it does not.


@compiled(_nrt=False, fastmath=True)
def _combine(weights, rows, out):
    """Write the weighted sum of six rows."""
    a, b, c, d, e, f = weights[0], weights[1], weights[2], weights[3], weights[4], weights[5]
    for k in range(len(out)):
        first_half = a * rows[0, k] + b * rows[1, k] + c * rows[2, k]
        out[k] = first_half + d * rows[3, k] + e * rows[4, k] + f * rows[5, k]


@compiled(_nrt=False, fastmath=True)
def _copy(source, target):
    for k in range(len(target)):
        target[k] = source[k]


@compiled(_nrt=False, fastmath=True)
def _add(source, target):
    for k in range(len(target)):
        target[k] += source[k]
