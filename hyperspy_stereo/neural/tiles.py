"""Images of any size in tiles, binned, or at another scale."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import reduce

import numpy as np
from PIL import Image
from scipy import ndimage as ndi
from skimage.morphology import skeletonize


@dataclass(frozen=True)
class TileLimits:
    """How large tiles are, and how they are blended."""

    side: int = 1280  # px, the largest tile: it takes about 200 MB, and smaller ones overlap more
    # px that neighbours share: 48 px of context on each side, and 64 px of blending
    overlap: int = 160
    context: float = 0.3  # of the overlap, on each side, that is computed but not used
    faintest: float = 0.1  # probability below which no centre line is redrawn
    coarse: float = 0.75  # scale below which lines come back too wide, and are redrawn


LIMITS = TileLimits()


def in_tiles(
    function: Callable[[np.ndarray], np.ndarray],
    channels: np.ndarray,
    side: int = LIMITS.side,
    overlap: int = LIMITS.overlap,
    multiple: int = 16,
) -> np.ndarray:
    """Run a function over overlapping tiles and blend what it returns."""
    if not 0 <= 2 * overlap < side or side < multiple:
        raise ValueError(
            f"overlap={overlap} px and side={side} px: a tile must be at least {multiple} px and "
            "more than twice its overlap."
        )
    height, width = channels.shape[-2:]
    beyond = [(0, 0), (0, -height % multiple), (0, -width % multiple)]
    padded = np.pad(channels, beyond, mode="symmetric")
    rows, columns = (_starts(n, side, overlap, multiple) for n in padded.shape[-2:])
    if len(rows) == len(columns) == 1:
        return np.asarray(function(padded), np.float32)[..., :height, :width]
    total: np.ndarray | None = None
    weight = np.zeros(padded.shape[-2:], np.float32)
    for top, bottom in rows:
        for left, right in columns:
            found = np.asarray(function(np.ascontiguousarray(padded[:, top:bottom, left:right])))
            if total is None:
                total = np.zeros((len(found), *padded.shape[-2:]), np.float32)
            fade = np.outer(
                _fade(top, bottom, padded.shape[-2], overlap),
                _fade(left, right, padded.shape[-1], overlap),
            ).astype(np.float32)
            total[:, top:bottom, left:right] += fade * found
            weight[top:bottom, left:right] += fade
    assert total is not None  # there is one tile at least
    return (total / weight)[..., :height, :width]


def _starts(size: int, side: int, overlap: int, multiple: int) -> list[tuple[int, int]]:
    """Start and end of the tiles along one axis: as few as needed, of about equal size."""
    if size <= side:
        return [(0, size)]
    n = -(-(size - overlap) // (side - overlap))
    length = -(-(size + (n - 1) * overlap) // n)
    length = min(-(-length // multiple) * multiple, size)
    first = [round(k * (size - length) / (n - 1) / multiple) * multiple for k in range(n)]
    return [(f, f + length) for f in first]


def _fade(start: int, stop: int, size: int, overlap: int) -> np.ndarray:
    """Weight along one side of a tile: 1 inside, falling smoothly where a neighbour takes over."""
    where = np.arange(stop - start) + 0.5
    context = LIMITS.context * overlap
    width = max(overlap - 2 * context, 1.0)

    def rise(distance: np.ndarray) -> np.ndarray:
        t = np.clip((distance - context) / width, 0, 1)
        return t * t * (3 - 2 * t)

    fade = np.ones(stop - start)
    if start > 0:
        fade *= rise(where)
    if stop < size:
        fade *= rise(where[::-1])
    return np.maximum(fade, 1e-9)  # never zero, however the starts were rounded


def fold_cells(maps: np.ndarray, side: int) -> np.ndarray:
    """Return maps (n, H, W) on a grid of square cells, with the pixels of each as channels."""
    n_maps, height, width = maps.shape
    cells = maps.reshape(n_maps, height // side, side, width // side, side)
    return cells.transpose(0, 2, 4, 1, 3).reshape(-1, height // side, width // side)


def unfold_cells(cells: np.ndarray, side: int) -> np.ndarray:
    """Undo `fold_cells`."""
    _, n_rows, n_columns = cells.shape
    maps = cells.reshape(-1, side, side, n_rows, n_columns).transpose(0, 3, 1, 4, 2)
    return maps.reshape(-1, n_rows * side, n_columns * side)


def binned(image: np.ndarray, factor: int, crop: bool = False) -> np.ndarray:
    """Means of `factor` x `factor` px; an incomplete last cell is padded, or dropped by `crop`."""
    if factor == 1:
        return image
    if crop:
        image = image[tuple(slice(n - n % factor) for n in image.shape)]
    else:
        image = np.pad(image, [(0, -n % factor) for n in image.shape], mode="edge")
    # Sums of strided views are several times faster than a mean over two short axes.
    image = image if image.dtype.kind == "f" else image.astype(float)
    rows = reduce(np.add, (image[k::factor] for k in range(factor)))
    return reduce(np.add, (rows[:, k::factor] for k in range(factor))) / factor**2


def binned_maximum(image: np.ndarray, factor: int) -> np.ndarray:
    """Return the maxima of `factor` x `factor` px, in which thin lines keep their values."""
    if factor == 1:
        return image
    image = np.pad(image, [(0, -n % factor) for n in image.shape], mode="edge")
    rows = reduce(np.maximum, (image[k::factor] for k in range(factor)))
    return reduce(np.maximum, (rows[:, k::factor] for k in range(factor)))


def unbinned(image: np.ndarray, binning: int, shape: tuple[int, ...]) -> np.ndarray:
    """Return a binned image in its former shape, by repeating its pixels."""
    rows = np.minimum(np.arange(shape[0]) // binning, image.shape[0] - 1)
    columns = np.minimum(np.arange(shape[1]) // binning, image.shape[1] - 1)
    return image[rows][:, columns]


def resized(image: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Resample an image over the same area, with antialiasing."""
    import torch
    from torch.nn.functional import interpolate

    if image.shape == tuple(shape):
        return np.asarray(image, np.float32)
    # Values far from zero lose their last digits in float32 sums, so the offset is set aside.
    offset = float(np.mean(image))
    given = torch.from_numpy(np.asarray(image - offset, np.float32))[None, None]
    found = interpolate(given, size=tuple(shape), mode="bilinear", antialias=True)
    return found[0, 0].numpy() + np.float32(offset)


def reduced(image: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Resample an image to fewer pixels, which are as sharp as if they had been recorded so."""
    picture = Image.fromarray(np.ascontiguousarray(image, np.float32))
    return np.array(picture.resize(shape[::-1], Image.Resampling.BICUBIC, reducing_gap=3.0))


def reduce_mask(mask: np.ndarray, shape: tuple[int, ...]) -> np.ndarray:
    """Return a mask on a coarser grid, without the pixels that border on its outside."""
    if mask.shape == shape:
        return mask
    rows, columns = (
        ((np.arange(new) + 0.5) * old / new).astype(int)
        for new, old in zip(shape, mask.shape, strict=True)
    )
    return ndi.minimum_filter(mask[rows][:, columns], 3)


def lines_back(line: np.ndarray, shape: tuple[int, int], factor: float) -> np.ndarray:
    """Resample a map of lines 3 px wide so that they are again 3 px wide."""
    if factor > 1:
        # Averaged over larger pixels, a thin line would lose its probability.
        width = 2 * round((3 * factor - 3) / 2) + 1
        line = ndi.maximum_filter(line, width) if width > 1 else line
    line = np.clip(resized(line, shape), 0, 1)
    if factor >= LIMITS.coarse:
        return line
    centre = skeletonize(line > LIMITS.faintest)
    return np.where(ndi.binary_dilation(centre, np.ones((3, 3))), line, 0).astype(np.float32)
