"""Patterns that are repaired and binned as they are read, a few at a time."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

import dask
import numpy as np
from scipy import ndimage

from hyperspy_stereo.scan.cleaning.blocks import Area, joined, map_blocks
from hyperspy_stereo.scan.cleaning.frame_kernels import bin_frames, count_above, mend_spikes
from hyperspy_stereo.scan.direct_reading import FrameFile, frame_batches

if TYPE_CHECKING:
    from dask.array import Array

BATCH_BYTES = 2**21  # of patterns that are read together, and stay in the processor's cache
MAX_SPIKE_FRACTION, MIN_MAX_SPIKES = 0.002, 8  # of the pixels of a pattern


def max_spikes(n_pixels: int) -> int:
    """Return how many pixels of a pattern can be spikes; with more it is bright as a whole."""
    return max(int(MAX_SPIKE_FRACTION * n_pixels), MIN_MAX_SPIKES)


class Batch(NamedTuple):
    """A copy of some rows of a few patterns, in the order and the type of their source."""

    frames: np.ndarray  # (n, rows, columns), which may be overwritten
    rows: range  # of the detector
    first_column: int  # of the detector, in `frames`
    swap: bool | None  # True if the bytes of each value are swapped, else None
    flipped: bool  # whether the rows are in reverse order

    def layout(self, rows: range, columns: range) -> tuple[int, int, int, int]:
        """Return top, height, left and width of a window of the detector in `frames`."""
        top = self.rows.stop - rows.stop if self.flipped else rows.start - self.rows.start
        return top, len(rows), self.first_column + columns.start, len(columns)


def batch_length(block: np.ndarray | FrameFile, rows: range) -> int:
    """Return the most patterns that one of the `batches_of` a block has."""
    return max(BATCH_BYTES // (len(rows) * block.shape[3] * block.dtype.itemsize), 1)


def has_short_counts(block: np.ndarray | FrameFile) -> bool:
    """Whether the values of a block are unsigned integers of at most 16 bits."""
    return block.dtype.kind == "u" and block.dtype.itemsize <= 2


def batches_of(block: np.ndarray | FrameFile, rows: range) -> Iterator[tuple[slice, Batch]]:
    """Yield some rows of all patterns of a block (ny, nx, H, W), with the numbers of these."""
    n_frames = batch_length(block, rows)
    if isinstance(block, FrameFile):
        swap = None if block.dtype.isnative else True
        pieces = frame_batches(block, rows, n_frames)
        batches = (Batch(each, rows, block.corner[1], swap, block.flipped) for each in pieces)
    else:
        dtype = block.dtype.newbyteorder("=") if has_short_counts(block) else np.float32
        batches = (
            Batch(np.array(row[first : first + n_frames], dtype, order="C"), rows, 0, None, False)
            for row in block[:, :, rows.start : rows.stop]
            for first in range(0, len(row), n_frames)
        )
    first = 0
    for batch in batches:
        yield slice(first, first + len(batch.frames)), batch
        first += len(batch.frames)


@dataclass(frozen=True, eq=False)
class FrameReader:
    """Which part of each pattern is read, what is repaired in it, and how it is binned.

    Attributes
    ----------
    rows, columns : range
        The window on the detector.
    binning : int
        Pixels along each side of a bin; those at the end of the window may have fewer.
    copies : (2, 2, n) int ndarray
        Rows and columns on the detector of bad pixels, and of the good ones that they copy.
    ceiling, max_spikes : float, int
        Values above the ceiling copy a neighbour, unless the window has more than `max_spikes`.
    """

    rows: range
    columns: range
    binning: int = 1
    copies: np.ndarray = field(default_factory=lambda: np.zeros((2, 2, 0), int))
    ceiling: float = np.inf
    max_spikes: int = 0

    @classmethod
    def repairing(
        cls, rows: range, columns: range, binning: int, bad: np.ndarray, ceiling: float | None
    ) -> FrameReader:
        """Return the reader of a window that replaces the `bad` pixels (H, W) and spikes."""
        nearest = ndimage.distance_transform_edt(bad, return_distances=False, return_indices=True)
        in_window = np.zeros_like(bad)
        in_window[rows.start : rows.stop, columns.start : columns.stop] = True
        copies = np.array([np.nonzero(bad & in_window), nearest[:, bad & in_window]])
        ceiling = np.inf if ceiling is None else ceiling
        return cls(rows, columns, binning, copies, ceiling, max_spikes(bad.size))

    @property
    def shape(self) -> tuple[int, int]:
        """Rows and columns of the binned patterns."""
        return -(-len(self.rows) // self.binning), -(-len(self.columns) // self.binning)

    def read(self, block: np.ndarray | FrameFile) -> np.ndarray:
        """Return the patterns (ny, nx, h, w) of a block of positions, in float32."""
        patterns = np.empty((block.shape[0] * block.shape[1], *self.shape), np.float32)
        sources = self.copies[1, 0]
        rows = range(sources.min(initial=self.rows.start), sources.max(initial=self.rows[-1]) + 1)
        for numbers, batch in batches_of(block, rows):
            self.bin_into(patterns[numbers], batch)
        return patterns.reshape(*block.shape[:2], *self.shape)

    def bin_into(self, patterns: np.ndarray, batch: Batch, may_have_spikes: bool = True) -> bool:
        """Repair a batch in place and bin it; return whether it had spikes."""
        frames, layout = batch.frames, batch.layout(self.rows, self.columns)
        if self.copies.size:
            upright = frames[:, :: -1 if batch.flipped else 1, batch.first_column :]
            targets, sources = self.copies - np.array([[batch.rows.start], [0]])
            upright[:, targets[0], targets[1]] = upright[:, sources[0], sources[1]]
        has_spikes = np.zeros(len(frames), bool)
        if may_have_spikes and self.ceiling < np.inf:
            n_above = np.empty(len(frames), np.int32)
            count_above(frames, batch.swap, layout, np.float32(self.ceiling), n_above)
            has_spikes = (n_above > 0) & (n_above <= self.max_spikes)
            mend_spikes(frames, batch.swap, layout, np.float32(self.ceiling), has_spikes)
        line = np.zeros(self.shape[1] * self.binning, np.float32)
        offsets = tuple(range(self.binning))
        bin_frames(frames, batch.swap, layout, batch.flipped, offsets, line, patterns)
        return bool(has_spikes.any())

    def binned(self, image: np.ndarray) -> np.ndarray:
        """Return the sums (h, w) of an image of the detector over the bins."""
        window = np.asarray(image, float)[np.ix_(self.rows, self.columns)]
        for axis in (0, 1):
            window = np.add.reduceat(window, range(0, window.shape[axis], self.binning), axis)
        return window

    @cached_property
    def bin_area(self) -> np.ndarray:
        """Number (h, w) of pixels in each bin."""
        return self.binned(np.ones((self.rows.stop, self.columns.stop))).astype(np.float32)


def read_patterns(stack: np.ndarray | Array, reader: FrameReader, n_blocks: int) -> np.ndarray:
    """Return all patterns (Ny, Nx, h, w) of a small scan as a reader makes them."""
    blocks = map_blocks(stack, _patterns, reader, n_blocks=n_blocks)
    (patterns,) = dask.compute(joined(blocks, reader.shape))
    return patterns


def _patterns(block: np.ndarray | FrameFile, area: Area, reader: FrameReader) -> np.ndarray:
    return reader.read(block)
