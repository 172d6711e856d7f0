"""One pass over a scan that gathers all that its cleaning and its disc are found from."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

import dask
import numpy as np
from scipy import ndimage

from hyperspy_stereo.scan.cleaning.blocks import (
    BLOCKS_PER_SIDE,
    Area,
    Binned,
    FrameReader,
    block_edges,
    map_blocks,
    read_patterns,
)
from hyperspy_stereo.scan.direct_reading import FrameFile

if TYPE_CHECKING:
    from dask.array import Array

SAMPLE_SHAPE = (8, 16)  # positions in the middle of the scan whose patterns are looked at whole
THUMBNAIL_PX = 12  # bins along the side of a pattern
CEILING_FACTOR = 3.0  # times the brightest part of the sample's patterns
CEILING_COUNTS = 10  # on top, for the shot noise of few electrons
MAX_SPIKE_FRACTION, MIN_MAX_SPIKES = 0.002, 8  # of the pixels of a pattern


@dataclass(frozen=True, eq=False)
class Survey:
    """What one pass tells about a scan (Ny, Nx, H, W).

    Attributes
    ----------
    sums : (rows, columns, H, W) ndarray
        Sums of the patterns over blocks of the scan; spikes count with the reader's ceiling.
    thumbnails : (Ny, Nx, h, w) ndarray
        All patterns, coarsely binned by `reader`.
    n_above : (Ny, Nx) ndarray
        Number of values above the reader's ceiling in each pattern.
    sample : (n, H, W) ndarray
        Some neighbouring patterns as they were recorded.
    reader : FrameReader
        How the patterns were read.
    """

    sums: np.ndarray
    thumbnails: np.ndarray
    n_above: np.ndarray
    sample: np.ndarray
    reader: FrameReader

    @property
    def mean(self) -> np.ndarray:
        """The mean pattern."""
        return self.sums.sum(axis=(0, 1)) / self.n_above.size


def survey_scan(stack: np.ndarray | Array) -> Survey:
    """Read a scan once."""
    height, width = stack.shape[2:]
    sample = sample_of(stack)
    ceiling = spike_ceiling(sample, is_counts=stack.dtype.kind != "f")
    n_stuck = int((sample > ceiling).all(axis=0).sum())
    reader = FrameReader(
        range(height),
        range(width),
        binning=-(-max(height, width) // THUMBNAIL_PX),
        ceiling=ceiling,
        spike_fill=ceiling,
        max_spikes=n_stuck + max_spikes(height * width),
    )
    blocks = _read_blocks(stack, reader, BLOCKS_PER_SIDE)
    thumbnails = np.empty((*stack.shape[:2], *reader.shape), np.float32)
    n_above = np.empty(stack.shape[:2], int)
    for area, block in blocks:
        thumbnails[area], n_above[area] = block.patterns, block.n_spikes
    return Survey(_sums(blocks, stack.shape, BLOCKS_PER_SIDE), thumbnails, n_above, sample, reader)


def middle_of_scan(shape: tuple[int, ...], sides: tuple[int, int] = SAMPLE_SHAPE) -> Area:
    """Return so many rows and columns in the middle of a scan, or all that it has."""
    rows, columns = (
        slice(max((n - side) // 2, 0), min((n + side) // 2, n))
        for n, side in zip(shape[:2], sides, strict=True)
    )
    return rows, columns


def sample_of(stack: np.ndarray | Array, sides: tuple[int, int] = SAMPLE_SHAPE) -> np.ndarray:
    """Return the patterns (n, H, W) in the `middle_of_scan` as they were recorded, in float32."""
    height, width = stack.shape[2:]
    whole = FrameReader(range(height), range(width))
    middle = stack[middle_of_scan(stack.shape, sides)]
    return read_patterns(middle, whole, n_blocks=1).reshape(-1, height, width)


def block_sums(stack: np.ndarray | Array, n_blocks: int) -> np.ndarray:
    """Return the sums (rows, columns, H, W) of the patterns over blocks of a scan."""
    height, width = stack.shape[2:]
    reader = FrameReader(range(height), range(width), binning=max(height, width))
    return _sums(_read_blocks(stack, reader, n_blocks), stack.shape, n_blocks)


def max_spikes(n_pixels: int) -> int:
    """Return how many pixels of a pattern can be spikes."""
    return max(int(MAX_SPIKE_FRACTION * n_pixels), MIN_MAX_SPIKES)


def spike_ceiling(sample: np.ndarray, is_counts: bool) -> float:
    """Return the value above which a single pixel is no part of a pattern; inf if unknown."""
    sample = np.nan_to_num(sample, nan=0.0, posinf=0.0, neginf=0.0)
    if len(sample) < 16:
        return np.inf
    upper = np.partition(sample, -3, axis=0)[-3]
    lower = sample.min(axis=0)
    floor = float(np.quantile(lower, 0.1))
    # Pixels that never change may be stuck at any value, in clusters of any size.
    brightest = ndimage.median_filter(np.where(upper > lower, upper, floor), 3).max()
    if brightest <= floor:
        return np.inf
    return float(floor + CEILING_FACTOR * (brightest - floor) + CEILING_COUNTS * is_counts)


def _with_total(block: np.ndarray | FrameFile, area: Area, reader: FrameReader) -> Binned:
    return reader.read(block, with_total=True)


def _read_blocks(
    stack: np.ndarray | Array, reader: FrameReader, n_blocks: int
) -> list[tuple[Area, Binned]]:
    rows = map_blocks(stack, _with_total, reader, n_blocks=n_blocks)
    areas, results = zip(*(block for row in rows for block in row), strict=True)
    return list(zip(areas, dask.compute(*results, traverse=False), strict=True))


def _sums(blocks: list[tuple[Area, Binned]], shape: tuple[int, ...], n_blocks: int) -> np.ndarray:
    row_edges, column_edges = (block_edges(n, n_blocks) for n in shape[:2])
    sums = np.zeros((len(row_edges) - 1, len(column_edges) - 1, *shape[2:]))
    for (rows, columns), block in blocks:
        row = np.searchsorted(row_edges, rows.start, "right") - 1
        column = np.searchsorted(column_edges, columns.start, "right") - 1
        sums[row, column] += block.total
    return sums
