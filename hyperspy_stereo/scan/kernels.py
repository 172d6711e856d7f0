"""Sums of diffraction patterns under detector masks, in compiled loops."""

from __future__ import annotations

import ctypes
import os
import sys
from dataclasses import dataclass

import numpy as np
from llvmlite.binding import add_symbol
from numba import types
from numba.extending import overload
from numpy.typing import ArrayLike, NDArray

from hyperspy_stereo.runtime.compiled import compiled


@dataclass(frozen=True)
class Runs:
    """Detector masks as runs along pattern rows."""

    # (n, 5) int32, one row per run: view, row, first column, column after the last, position of
    # its weights.
    table: NDArray[np.int32]
    # (M, S) float32 weights of all runs, one after the other, for each of M sub-pixel
    # shifts; None where all are one.
    weights: NDArray[np.float32] | None
    # Number of masks.
    n_views: int
    # (H, W) of the masks.
    shape: tuple[int, int]


def runs_of(masks: NDArray, fractions: ArrayLike = ((0.0, 0.0),)) -> Runs:
    """Runs of detector masks, with weights for each shift (x, y) by a fraction of a pixel."""
    x, y = np.asarray(fractions, np.float32).T[..., None]
    tables, weights, position = [], [], 0
    # One at a time: hundreds of masks of a large detector would fill the memory.
    for view, mask in enumerate(masks):
        rows, columns = (np.flatnonzero((mask != 0).any(axis=axis)) for axis in (1, 0))
        if not rows.size:
            continue
        top, left = rows[0], columns[0]
        part = mask[top : rows[-1] + 1, left : columns[-1] + 1]
        # The mask itself, and moved by a pixel right, down and both.
        framed = np.zeros((len(part) + 2, len(part[0]) + 2), np.float32)
        framed[1:-1, 1:-1] = part
        still, right = framed[1:, 1:], framed[1:, :-1]
        down, both = framed[:-1, 1:], framed[:-1, :-1]
        inside = still != 0
        if x.any():
            inside |= right != 0
        if y.any():
            inside |= (down != 0) | (x.any() & (both != 0))
        edges = np.diff(inside, axis=1, prepend=0, append=0)
        row, first = np.nonzero(edges == 1)
        last = np.nonzero(edges == -1)[1]
        start = position + np.cumsum(last - first) - (last - first)
        views = np.full(len(row), view)
        tables.append(np.stack([views, row + top, first + left, last + left, start], axis=1))
        still, right, down, both = (moved[inside] for moved in (still, right, down, both))
        upper, lower = still + x * (right - still), down + x * (both - down)
        weights.append(upper + y * (lower - upper))
        position += int(inside.sum())
    values = np.concatenate(weights, axis=1)
    return Runs(
        table=np.concatenate(tables).astype(np.int32),
        weights=None if (values == 1).all() else values,
        n_views=len(masks),
        shape=masks.shape[1:],
    )


def native(pixel, swap):
    # This and the next two are placeholders: compiled code calls their overloads.
    raise NotImplementedError


def _plain_sum(row, swap):
    raise NotImplementedError


def _weighted_sum(row, weights, swap):
    raise NotImplementedError


@overload(native)
def _native_typed(pixel, swap):
    """A pixel in the processor's byte order; `swap` is True, or None to compile no swap."""
    if isinstance(swap, types.NoneType) or pixel == types.uint8:
        return lambda pixel, swap: pixel
    if pixel == types.uint16:
        return lambda pixel, swap: np.uint16((pixel << 8) | (pixel >> 8))
    return lambda pixel, swap: np.uint32(
        (pixel << 24) | ((pixel & 0xFF00) << 8) | ((pixel >> 8) & 0xFF00) | (pixel >> 24)
    )


@overload(_plain_sum)
def _plain_sum_typed(row, swap):
    """Sum of a contiguous piece of a row, in the narrowest accumulator that is exact."""
    kind = np.int64 if isinstance(row.dtype, types.Integer) else np.float64
    if row.dtype in (types.uint8, types.uint16):
        kind = np.uint32  # holds 65536 pixels of 16 bits, and narrow lanes are the fast ones

    def summed(row, swap):
        total = kind(0)
        for i in range(row.size):
            total = kind(total + kind(native(row[i], swap)))
        return float(total)

    return summed


@overload(_weighted_sum)
def _weighted_sum_typed(row, weights, swap):
    """Weighted sum of a piece of a row, in float32 where the counts have at most 16 bits."""
    kind = np.float32 if row.dtype in (types.uint8, types.uint16) else np.float64

    def of_counts(row, weights, swap):
        total = kind(0)
        for i in range(row.size):
            total += kind(native(row[i], swap)) * weights[i]
        return float(total)

    def of_floats(row, weights, swap):
        total = 0.0
        for i in range(row.size):
            total += row[i] * weights[i] if weights[i] != 0 else 0.0  # unweighted pixels may be NaN
        return total

    return of_floats if isinstance(row.dtype, types.Float) else of_counts


@compiled(nogil=True, fastmath={"reassoc", "contract", "nsz"})
def sum_under(frames, swap, rows, left, width, table, weights, moves, out):
    """Add the sums of frames under runs to `out`."""
    height = rows.size
    start_column = max(-left, 0)
    end_column = min(frames.shape[2], width - left)
    for n in range(frames.shape[0]):
        dx = moves[n, 0] - left
        dy = moves[n, 1]
        for k in range(len(table)):
            y = table[k, 1] + dy
            if y < 0 or y >= height or rows[y] < 0:
                continue
            first = max(table[k, 2] + dx, start_column)
            last = min(table[k, 3] + dx, end_column)
            if last <= first:
                continue
            # The row is sliced first: an index into a 3-D array keeps the loop from vectorising.
            row = frames[n, rows[y]][first:last]
            if weights is None:
                out[n, table[k, 0]] += _plain_sum(row, swap)
            else:
                start = table[k, 4] + first - (table[k, 2] + dx)
                part = weights[moves[n, 2]][start : start + last - first]
                out[n, table[k, 0]] += _weighted_sum(row, part, swap)


def _c_function(posix_name: str, windows_name: str, signature: object) -> types.ExternalFunction:
    """Return a function of Python's C library, by a name so that its callers can be cached."""
    if sys.platform == "win32":
        function = ctypes.CDLL("ucrtbase")[windows_name]
    else:
        function = ctypes.CDLL(None)[posix_name]
    symbol = f"hyperspy_stereo_{posix_name}"
    add_symbol(symbol, ctypes.cast(function, ctypes.c_void_p).value)
    return types.ExternalFunction(symbol, signature)


# Called from compiled code, they need no interpreter lock, for which threads would wait longer than
# for the data. Windows has no pread, so each thread must open the file for itself.
_seek = _c_function("lseek", "_lseeki64", types.int64(types.intc, types.int64, types.intc))
_read = _c_function("read", "_read", types.intc(types.intc, types.uintp, types.uintp))


@compiled(nogil=True)
def read_frames(descriptor, positions, spans, buffer):
    """Read rows of frames into a buffer; returns how many frames were complete."""
    target = buffer.ctypes.data
    for n in range(positions.size):
        for k in range(spans.shape[0]):
            if _seek(descriptor, positions[n] + spans[k, 0], os.SEEK_SET) < 0:
                return n
            done = 0
            while done < spans[k, 1]:
                got = _read(descriptor, target + done, spans[k, 1] - done)
                if got <= 0:
                    return n
                done += got
            target += spans[k, 1]
    return positions.size


@compiled(nogil=True)
def sum_from_file(
    descriptor, positions, spans, buffer, swap, rows, left, width, table, weights, moves, out
):
    """Read rows of frames from a file, a few frames at a time, and sum them under runs."""
    for start in range(0, positions.size, len(buffer)):
        batch = positions[start : start + len(buffer)]
        read = read_frames(descriptor, batch, spans, buffer)
        if read < batch.size:
            return start + read
        frames = buffer[:read]
        sum_under(frames, swap, rows, left, width, table, weights, moves[start:], out[start:])
    return positions.size


# A copy of this size stays in a core's second-level cache.
BUFFER_BYTES = 2**18


@dataclass(frozen=True)
class Window:
    """The part of a pattern that is read."""

    # Intervals of pattern rows, first and one after the last.
    spans: list[tuple[int, int]]
    # First column and the column after the last.
    columns: tuple[int, int]
    # (H,) index of each pattern row among the rows that are read, -1 where it is not read.
    rows: NDArray[np.int64]


def window_of(runs: Runs, moves: NDArray, origin=(0, 0), shape=None, gap: int = 0) -> Window:
    """Rows and columns under masks, in any of their positions; gaps up to `gap` rows are read."""
    height, width = runs.shape
    shape = runs.shape if shape is None else shape
    last_row, last_column = origin[0] + shape[0], origin[1] + shape[1]
    low, high = moves[:, :2].min(axis=0), moves[:, :2].max(axis=0)
    used = np.zeros(height, bool)
    for row in np.unique(runs.table[:, 1]):
        used[max(row + low[1], 0) : max(row + high[1] + 1, 0)] = True
    used[: origin[0]] = False
    used[last_row:] = False
    first = max(runs.table[:, 2].min(initial=width) + low[0], origin[1])
    last = min(runs.table[:, 3].max(initial=0) + high[0], last_column)
    index = np.flatnonzero(used)
    rows = np.full(height, -1, np.int64)
    if index.size == 0 or last <= first:
        return Window([], (0, 0), rows)
    breaks = np.flatnonzero(np.diff(index) > gap + 1)
    firsts = index[np.r_[0, breaks + 1]]
    lasts = index[np.r_[breaks, index.size - 1]] + 1
    spans = [(int(a), int(b)) for a, b in zip(firsts, lasts, strict=True)]
    kept = np.concatenate([np.arange(a, b) for a, b in spans])
    rows[kept] = np.arange(kept.size)
    return Window(spans, (int(first), int(last)), rows)


def sum_block(block: NDArray, runs: Runs, moves: NDArray, origin=(0, 0)) -> NDArray[np.float64]:
    """Sums of a block of patterns, or of a part of each, under the masks."""
    out = np.zeros((len(block), runs.n_views))
    swap: bool | None = None
    if block.dtype == bool:
        block = block.view(np.uint8)
    elif block.dtype == np.dtype(np.uint16).newbyteorder():  # as Merlin saves: worth a kernel
        block, swap = block.view(np.uint16), True
    target = block.dtype.newbyteorder("=")
    if target.kind == "f":
        target = np.dtype(np.float32 if target.itemsize <= 4 else np.float64)
    masks = runs.shape[1], runs.table, runs.weights
    if block.dtype == target and block.flags.c_contiguous and block.flags.writeable:
        rows = np.full(runs.shape[0], -1, np.int64)
        rows[origin[0] : origin[0] + block.shape[1]] = np.arange(block.shape[1])
        sum_under(block, swap, rows, origin[1], *masks, moves, out)
        return out
    # Any other block is copied in pieces, and only where the masks lie.
    window = window_of(runs, moves, origin, block.shape[1:])
    if not window.spans:
        return out
    (first, last), height = window.columns, int(window.rows.max()) + 1
    block = block[:, :, first - origin[1] : last - origin[1]]
    depth = max(1, BUFFER_BYTES // (height * (last - first) * target.itemsize))
    buffer = np.empty((min(depth, len(block)), height, last - first), target)
    for start in range(0, len(block), depth):
        source = block[start : start + depth]
        piece = buffer[: len(source)]
        for a, b in window.spans:
            row = window.rows[a]
            piece[:, row : row + b - a] = source[:, a - origin[0] : b - origin[0]]
        sum_under(piece, swap, window.rows, first, *masks, moves[start:], out[start:])
    return out
