"""A scan in blocks of positions, whose patterns are repaired and binned as they are read."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import pairwise
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.scan.direct_reading import FrameFile, frame_batches, untouched_file
from hyperspy_stereo.scan.kernels import bin_frames
from hyperspy_stereo.threads import in_threads

if TYPE_CHECKING:
    from dask.array import Array
    from scipy.sparse import csr_array

BLOCKS_PER_SIDE = 8
BATCH_BYTES = 2**20  # of patterns that are read together, and stay in the processor's cache

Area = tuple[slice, slice]  # rows and columns of a scan


def block_edges(n_positions: int, n_blocks: int = BLOCKS_PER_SIDE) -> np.ndarray:
    """Return where the blocks along one side of a scan begin, and where the last one ends."""
    return np.linspace(0, n_positions, min(n_blocks, n_positions) + 1).round().astype(int)


def map_blocks(
    stack: np.ndarray | Array,
    function: Callable[..., Any],
    *arguments: Any,
    n_blocks: int = BLOCKS_PER_SIDE,
) -> list[list[tuple[Area, Any]]]:
    """Call ``function(block, area, *arguments)`` for each block of a scan (Ny, Nx, H, W).

    A block is an array or a `FrameFile`; none crosses the `block_edges`. Each row of blocks gives a
    list of their areas and results, which are ``dask.delayed`` if the scan is lazy.
    """
    edges = [block_edges(n, n_blocks) for n in stack.shape[:2]]
    file = untouched_file(stack)
    if file is None and not isinstance(stack, np.ndarray):
        edges = [np.union1d(edges[axis], np.cumsum(stack.chunks[axis])) for axis in (0, 1)]
    rows, columns = ([slice(*ends) for ends in pairwise(side.tolist())] for side in edges)
    areas = [(row, column) for row in rows for column in columns]
    if isinstance(stack, np.ndarray):
        results = in_threads(lambda area: function(stack[area], area, *arguments), areas)
    else:
        from dask import delayed

        if file is None:
            chunks = (*(tuple(np.diff(side).tolist()) for side in edges), -1, -1)
            blocks = stack.rechunk(chunks).to_delayed().ravel()
        else:
            blocks = [delayed(part_of(file, area), traverse=False) for area in areas]
        shared = [delayed(argument, traverse=False) for argument in arguments]
        task = delayed(function)
        results = [task(block, area, *shared) for block, area in zip(blocks, areas, strict=True)]
    pairs = list(zip(areas, results, strict=True))
    return [pairs[first : first + len(columns)] for first in range(0, len(pairs), len(columns))]


def read_patterns(stack: np.ndarray | Array, reader: FrameReader, n_blocks: int) -> np.ndarray:
    """Return all patterns (Ny, Nx, h, w) of a small scan as a reader makes them."""
    return np.asarray(joined(map_blocks(stack, _patterns, reader, n_blocks=n_blocks), reader.shape))


def _patterns(block: np.ndarray | FrameFile, area: Area, reader: FrameReader) -> np.ndarray:
    return reader.read(block).patterns


def joined(blocks: list[list[tuple[Area, Any]]], per_position: tuple[int, ...]) -> Any:
    """Join float32 results of `map_blocks` to one array (Ny, Nx, *per_position), NumPy or dask."""
    if isinstance(blocks[0][0][1], np.ndarray):
        rows, columns = blocks[-1][-1][0]
        whole = np.empty((rows.stop, columns.stop, *per_position), np.float32)
        for area, values in (block for row in blocks for block in row):
            whole[area] = values
        return whole
    import dask.array as da

    def as_array(area: Area, values: Any) -> Array:
        shape = tuple(side.stop - side.start for side in area)
        return da.from_delayed(values, (*shape, *per_position), np.float32)

    return da.concatenate([da.concatenate([as_array(*b) for b in row], axis=1) for row in blocks])


def part_of(block: np.ndarray | FrameFile, area: Area) -> np.ndarray | FrameFile:
    """Return some rows and columns of a block."""
    if isinstance(block, np.ndarray):
        return block[area]
    offset = block.offset + area[0].start * block.steps[0] + area[1].start * block.steps[1]
    shape = tuple(side.stop - side.start for side in area)
    return replace(block, offset=offset, shape=(*shape, *block.shape[2:]))


@dataclass(frozen=True, eq=False)
class Binned:
    """What `FrameReader.read` makes of a block (ny, nx, H, W)."""

    patterns: np.ndarray  # (ny, nx, h, w) float32
    n_spikes: np.ndarray  # (ny, nx), values above the ceiling
    total: np.ndarray  # sum of all patterns within the window, not binned; if it was asked for


@dataclass(frozen=True, eq=False)
class FrameReader:
    """Which part of each pattern is read, what is repaired in it, and how it is binned.

    Attributes
    ----------
    rows, columns : range
        The window on the detector.
    binning : int
        Pixels along each side of a bin; those at the end of the window may have fewer.
    bad_pixels : (2, 2, n) int ndarray
        Rows and columns in the window of bad pixels, and of the good ones that they copy.
    ceiling, spike_fill, max_spikes : float, float, int
        Values above the ceiling are replaced by the fill, unless their pattern has more of them
        than `max_spikes`: then it is bright as a whole.
    dark_level : float
        Subtracted from each pixel.
    rounding : sparse array, optional
        Resamples a flattened binned pattern so that its disc is round.
    """

    rows: range
    columns: range
    binning: int = 1
    bad_pixels: np.ndarray = field(default_factory=lambda: np.zeros((2, 2, 0), int))
    ceiling: float = np.inf
    spike_fill: float = 0.0
    max_spikes: int = 0
    dark_level: float = 0.0
    rounding: csr_array | None = None

    @property
    def shape(self) -> tuple[int, int]:
        """Rows and columns of the binned patterns."""
        return -(-len(self.rows) // self.binning), -(-len(self.columns) // self.binning)

    def read(self, block: np.ndarray | FrameFile, with_total: bool = False) -> Binned:
        """Read the patterns of a block of positions."""
        n_frames = block.shape[0] * block.shape[1]
        patterns = np.empty((n_frames, *self.shape), np.float32)
        n_spikes = np.empty(n_frames, np.int32)
        total = np.zeros((len(self.rows) if with_total else 1, len(self.columns)), np.float32)
        limits = np.float32(self.ceiling), np.float32(self.spike_fill), self.max_spikes
        targets, sources = self.bad_pixels
        first = 0
        for frames, swap, left, flipped in self._batches(block):
            if targets.size:
                upright = frames[:, :: -1 if flipped else 1, left:]
                upright[:, targets[0], targets[1]] = upright[:, sources[0], sources[1]]
            out = slice(first, first + len(frames))
            layout = left, flipped, self.binning
            bin_frames(frames, swap, layout, limits, patterns[out], n_spikes[out], total)
            first = out.stop
        if self.dark_level:
            patterns -= self.dark_level * self.bin_area
        if self.rounding is not None:
            patterns = np.ascontiguousarray(patterns.reshape(n_frames, -1) @ self.rounding.T)
        scan_shape = block.shape[:2]
        return Binned(
            patterns.reshape(*scan_shape, *self.shape), n_spikes.reshape(scan_shape), total
        )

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

    def _batches(
        self, block: np.ndarray | FrameFile
    ) -> Iterator[tuple[np.ndarray, bool | None, int, bool]]:
        """Yield copies of the rows of the window in a few patterns at a time.

        With each go whether its bytes are swapped, the window's first column, and whether its rows
        are in reverse order.
        """
        frame_bytes = len(self.rows) * block.shape[3] * block.dtype.itemsize
        n_frames = max(BATCH_BYTES // frame_bytes, 1)
        if isinstance(block, FrameFile):
            swap = None if block.dtype.isnative else True
            for frames in frame_batches(block, self.rows, n_frames):
                yield frames, swap, block.corner[1] + self.columns.start, block.flipped
            return
        is_counts = block.dtype.kind == "u" and block.dtype.itemsize <= 2
        dtype = block.dtype.newbyteorder("=") if is_counts else np.float32
        rows, columns = (slice(side.start, side.stop) for side in (self.rows, self.columns))
        for scan_row in block[:, :, rows, columns]:
            for first in range(0, len(scan_row), n_frames):
                yield np.array(scan_row[first : first + n_frames], dtype, order="C"), None, 0, False
