"""The mean of a network's maps along each piece of line."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.lines.detection.network import scale_shape
from hyperspy_stereo.lines.detection.pieces import Pieces
from hyperspy_stereo.lines.detection.scale import reduce_image
from hyperspy_stereo.neural.tiles import resized

if TYPE_CHECKING:
    from torch import Tensor

TILE_PX, TILE_MARGIN_PX = 448, 28
N_SAMPLES = 12  # along each piece

# Takes a tile (1, channels, h, w), and returns maps (1, n, any, any) that each cover the tile.
Describe = Callable[["Tensor"], Sequence["Tensor"]]


def view_at_scale(
    image: np.ndarray, is_valid: np.ndarray, scale: float, has_dark_lines: bool
) -> np.ndarray:
    """Return a finite image as the detector saw it: at its scale, filled, and with dark lines."""
    view, _ = reduce_image(np.asarray(image, np.float32), is_valid, min(scale, 1.0))
    view = resized(view, scale_shape(image.shape, scale))
    return view if has_dark_lines else -view


def pool_along_pieces(
    describe: Describe, channels: np.ndarray, pieces: Pieces, scale: float, multiple: int
) -> np.ndarray:
    """Return the mean (P, n) of all maps along each piece; tiles without a piece are skipped.

    The `channels` (c, h, w) show the image at a `scale`, and the sides of a tile are padded to a
    `multiple`. There must be at least one piece.
    """
    import torch
    from torch.nn import functional

    fractions = (np.arange(N_SAMPLES) + 0.5) / N_SAMPLES
    points = np.vstack([path[(fractions * len(path)).astype(int)] for path in pieces.paths])
    points = (points + 0.5) * scale - 0.5
    size = np.array(channels.shape[:0:-1])
    n_tiles = np.maximum(np.ceil((size - 2 * TILE_MARGIN_PX) / (TILE_PX - 2 * TILE_MARGIN_PX)), 1)
    tile_of_point = ((points + 0.5) * n_tiles // size).clip(0, n_tiles - 1)

    samples, order = [], []
    for tile in np.unique(tile_of_point, axis=0):
        first = np.maximum(tile * size / n_tiles - TILE_MARGIN_PX, 0).astype(int)
        last = np.minimum((tile + 1) * size / n_tiles + TILE_MARGIN_PX, size).astype(int)
        extra = (first - last) % multiple
        part = channels[:, first[1] : last[1], first[0] : last[0]]
        part = np.pad(part, [(0, 0), (0, extra[1]), (0, extra[0])], mode="reflect")
        order.append(np.flatnonzero((tile_of_point == tile).all(axis=1)))
        grid = 2 * (points[order[-1]] - first + 0.5) / (last - first + extra) - 1
        with torch.inference_mode():
            at = torch.from_numpy(grid).float()[None, None]
            values = [
                functional.grid_sample(each.cpu(), at, padding_mode="border", align_corners=False)
                for each in describe(torch.from_numpy(part)[None])
            ]
            samples.append(torch.cat(values, dim=1)[0, :, 0].T.numpy())
    in_order = np.vstack(samples)[np.argsort(np.concatenate(order))]
    return in_order.reshape(len(pieces.paths), N_SAMPLES, -1).mean(axis=1)
