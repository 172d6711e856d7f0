"""One pass over a scan that gathers all that its cleaning and its disc are found from."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

import dask
import numpy as np
from scipy import ndimage

from hyperspy_stereo.scan.cleaning.blocks import BLOCKS_PER_SIDE, Area, block_edges, map_blocks
from hyperspy_stereo.scan.cleaning.frame_kernels import add_excess, survey_frames
from hyperspy_stereo.scan.cleaning.frame_reader import (
    Batch,
    FrameReader,
    batch_length,
    batches_of,
    has_short_counts,
    max_spikes,
    read_patterns,
)
from hyperspy_stereo.scan.cleaning.kept_disc import KeptDisc, assembled, compact, keep
from hyperspy_stereo.scan.direct_reading import FrameFile

if TYPE_CHECKING:
    from dask.array import Array

SAMPLE_SHAPE = (8, 16)  # positions in the middle of the scan whose patterns are looked at whole
THUMBNAIL_PX = 12  # bins along the side of a pattern
CEILING_FACTOR = 3.0  # times the brightest part of the sample's patterns
CEILING_COUNTS = 10  # on top, for the shot noise of few electrons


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


class _Block(NamedTuple):
    """What the pass makes of a block (ny, nx, H, W)."""

    thumbnails: np.ndarray
    n_above: np.ndarray
    total: np.ndarray  # (H, W), the sum of its patterns
    disc: np.ndarray | None  # (ny, nx, h, w)
    disc_has_spikes: bool


def survey_scan(
    stack: np.ndarray | Array,
    sample: np.ndarray,
    ceiling: float,
    disc_reader: FrameReader | None = None,
) -> Survey:
    """Read a scan once, and keep what `disc_reader` makes of it; `sample` is its `sample_of`."""
    height, width = stack.shape[2:]
    n_stuck = int((sample > ceiling).all(axis=0).sum())
    reader = FrameReader(
        range(height),
        range(width),
        binning=-(-max(height, width) // THUMBNAIL_PX),
        ceiling=ceiling,
        max_spikes=n_stuck + max_spikes(height * width),
    )
    blocks = _read_blocks(stack, reader, disc_reader, BLOCKS_PER_SIDE)
    thumbnails = np.empty((*stack.shape[:2], *reader.shape), np.float32)
    n_above = np.empty(stack.shape[:2], int)
    for area, block in blocks:
        thumbnails[area], n_above[area] = block.thumbnails, block.n_above
    sums = _sums(blocks, stack.shape, BLOCKS_PER_SIDE)
    if disc_reader is not None:
        has_spikes = any(block.disc_has_spikes for _, block in blocks)
        discs = [(area, block.disc) for area, block in blocks if block.disc is not None]
        blocks.clear()
        keep(stack, KeptDisc(assembled(discs), disc_reader, has_spikes))
    return Survey(sums, thumbnails, n_above, sample, reader)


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
    return _sums(_read_blocks(stack, reader, None, n_blocks), stack.shape, n_blocks)


def spike_ceiling(sample: np.ndarray, is_counts: bool) -> float:
    """Return the value above which a single pixel is no part of a pattern; inf if unknown."""
    if len(sample) < 16:
        return np.inf
    if not np.isfinite(sample).all():
        sample = np.nan_to_num(sample, nan=0.0, posinf=0.0, neginf=0.0)
    upper = _third_highest(sample)
    lower = sample.min(axis=0)
    floor = float(np.quantile(lower, 0.1))
    # Pixels that never change may be stuck at any value, in clusters of any size.
    brightest = ndimage.median_filter(np.where(upper > lower, upper, floor), 3).max()
    if brightest <= floor:
        return np.inf
    return float(floor + CEILING_FACTOR * (brightest - floor) + CEILING_COUNTS * is_counts)


def _third_highest(patterns: np.ndarray) -> np.ndarray:
    """Return the third highest value (H, W) of each pixel, without sorting across the patterns."""
    third, second, highest = np.sort(patterns[:3], axis=0)
    for pattern in patterns[3:]:
        third = np.maximum(third, np.minimum(second, pattern))
        second = np.maximum(second, np.minimum(highest, pattern))
        highest = np.maximum(highest, pattern)
    return third


class _ClippedSums:
    """Adds up and bins the patterns of a block, with their spikes cut off at the reader's ceiling.

    Few counts are added in 16 bits, which is faster, for as long as those cannot overflow.
    """

    def __init__(self, block: np.ndarray | FrameFile, reader: FrameReader) -> None:
        most = np.iinfo(np.uint16).max
        n_summands = max(batch_length(block, reader.rows), reader.binning)
        is_short = has_short_counts(block) and 1 <= reader.ceiling <= most / n_summands
        dtype = np.uint16 if is_short else np.float32
        self._reader, self._ceiling = reader, dtype(reader.ceiling)
        self._line = np.empty(reader.shape[1] * reader.binning, dtype)
        self._total = np.zeros(block.shape[2:], np.float32)
        self._recent = np.zeros(block.shape[2:], dtype)
        self._n_recent, self._max_recent = 0, most / reader.ceiling if is_short else np.inf

    def add(self, batch: Batch, thumbnails: np.ndarray, n_above: np.ndarray) -> None:
        """Add a batch, and write its thumbnails and how many of its values exceed the ceiling."""
        if self._n_recent + len(batch.frames) > self._max_recent:
            self._carry_over()
        self._n_recent += len(batch.frames)
        reader = self._reader
        layout = batch.layout(reader.rows, reader.columns)
        source = batch.frames, batch.swap, layout, batch.flipped, reader.binning
        survey_frames(*source, self._ceiling, self._line, thumbnails, n_above, self._recent)
        # A pattern with more is bright as a whole, and counts as it is.
        bright = np.flatnonzero(n_above > reader.max_spikes)
        if len(bright):
            add_excess(*source, np.float32(self._ceiling), bright, thumbnails, self._total)

    def total(self) -> np.ndarray:
        """Return the sum (H, W) of all patterns so far."""
        self._carry_over()
        return self._total

    def _carry_over(self) -> None:
        self._total += self._recent
        self._recent[:], self._n_recent = 0, 0


def _read_block(
    block: np.ndarray | FrameFile, area: Area, reader: FrameReader, disc_reader: FrameReader | None
) -> _Block:
    scan_shape, n_frames = block.shape[:2], block.shape[0] * block.shape[1]
    thumbnails = np.empty((n_frames, *reader.shape), np.float32)
    n_above = np.empty(n_frames, np.int32)
    sums = _ClippedSums(block, reader)
    disc = np.empty((n_frames, *(disc_reader.shape if disc_reader else (0, 0))), np.float32)
    has_spikes = False
    for numbers, batch in batches_of(block, reader.rows):
        sums.add(batch, thumbnails[numbers], n_above[numbers])
        if disc_reader is not None:  # last, as it repairs the batch
            has_spikes |= disc_reader.bin_into(disc[numbers], batch, bool(n_above[numbers].any()))
    disc = compact(disc, are_whole=block.dtype.kind in "iu")
    return _Block(
        thumbnails.reshape(*scan_shape, *reader.shape),
        n_above.reshape(scan_shape),
        sums.total(),
        None if disc_reader is None else disc.reshape(*scan_shape, *disc.shape[1:]),
        has_spikes,
    )


def _read_blocks(
    stack: np.ndarray | Array, reader: FrameReader, disc_reader: FrameReader | None, n_blocks: int
) -> list[tuple[Area, _Block]]:
    rows = map_blocks(stack, _read_block, reader, disc_reader, n_blocks=n_blocks)
    areas, results = zip(*(block for row in rows for block in row), strict=True)
    return list(zip(areas, dask.compute(*results), strict=True))


def _sums(blocks: list[tuple[Area, _Block]], shape: tuple[int, ...], n_blocks: int) -> np.ndarray:
    row_edges, column_edges = (block_edges(n, n_blocks) for n in shape[:2])
    sums = np.zeros((len(row_edges) - 1, len(column_edges) - 1, *shape[2:]))
    for (rows, columns), block in blocks:
        row = np.searchsorted(row_edges, rows.start, "right") - 1
        column = np.searchsorted(column_edges, columns.start, "right") - 1
        sums[row, column] += block.total
    return sums
