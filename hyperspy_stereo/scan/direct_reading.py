"""Reading a lazy scan's file directly, where the scan is that file or a part of it."""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import NDArray

from hyperspy_stereo.files.lazy_sources import memory_maps
from hyperspy_stereo.scan.kernels import BUFFER_BYTES, Runs, read_frames, sum_from_file, window_of

if TYPE_CHECKING:
    from dask.array import Array
    from dask.delayed import Delayed


@dataclass(frozen=True)
class FrameFile:
    """Where the frames of a scan lie in a file."""

    path: str
    # Position of the data of the scan's first frame, bytes.
    offset: int
    # Bytes from one scan row to the next, and from one frame of a row to the next.
    steps: tuple[int, int]
    # Type of the pixels, with its byte order.
    dtype: np.dtype
    # (Ny, Nx, H, W) or (N, H, W) of the scan.
    shape: tuple[int, ...]
    # Pixels in a row of the file's frames.
    line: int
    # Row and column of the file's frames at which the patterns of the scan begin.
    corner: tuple[int, int]
    # Whether the rows of a pattern are in reverse order in the file.
    flipped: bool
    # Size of the file in bytes when it was loaded.
    size: int


def untouched_file(stack: NDArray | Array) -> FrameFile | None:
    """The file behind a lazy stack, if the stack is that file or a part of it and nothing else."""
    if not (hasattr(stack, "dask") and len(stack.shape) in (3, 4)):
        return None
    call = next(memory_maps(stack), {})
    if not {"file", "shape", "dtypes", "offset", "key", "order", "positions"} <= set(call):
        return None
    dtype, key, path = call["dtypes"], call["key"], call["file"]
    is_plain = isinstance(dtype, np.dtype)
    if not is_plain or call["order"] != "C" or call["positions"]:
        return None
    if (cut := _taken(stack, call)) is None:
        return None
    *scan, rows, columns = cut
    field, header = (dtype, 0) if key is None else dtype.fields[key][:2]
    pixels, stride = field.base, dtype.itemsize
    whole = tuple(int(n) for n in call["shape"])
    line = int((field.shape or whole)[-1])
    if not field.shape:  # one array of numbers, not an array of frames
        stride *= int(np.prod(whole[-2:]))
        whole = whole[:-2]
    # Compiled code swaps the bytes of unsigned numbers only.
    readable = pixels.kind == "u" or (pixels.kind in "if" and pixels.isnative)
    if not (readable and isinstance(rows, range) and isinstance(columns, range)):
        return None
    if pixels.itemsize > 4 or abs(rows.step) != 1 or columns.step != 1:
        return None
    try:
        size = Path(path).stat().st_size
    except OSError:
        return None
    if call["offset"] + int(np.prod(whole)) * stride > size:
        return None
    offset, steps = int(call["offset"]) + header, (0, 0)
    for axis, taken in enumerate(scan):
        jump = stride * int(np.prod(whole[axis + 1 :]))  # bytes between neighbours
        if isinstance(taken, range):
            offset += taken.start * jump
            steps = (steps[1], taken.step * jump)
        else:
            offset += taken * jump
    shape, corner = tuple(map(int, stack.shape)), (rows.start, columns.start)
    return FrameFile(
        os.fspath(path), offset, steps, pixels, shape, line, corner, rows.step < 0, size
    )


def _taken(stack, call: dict) -> list[range | int] | None:
    """The indices of each axis of the file's array in the stack; None if it is no plain slice."""
    from rsciio.utils.file import memmap_distributed

    layers = dict(stack.dask.layers)
    names = list(layers)
    blocks = getattr(layers[names[0]], "mapping", None)
    if blocks is None or not all(name.startswith("getitem") for name in names[2:]):
        return None
    # The reader's graph begins with the first and last index of each chunk.
    edges = np.stack([np.reshape(block, (-1, 2)) for block in blocks.values()], axis=1)
    array = memmap_distributed(
        call["file"],
        call["dtypes"],
        offset=call["offset"],
        shape=call["shape"],
        chunks=tuple(tuple(int(b - a) for a, b in np.unique(axis, axis=0)) for axis in edges),
        key=call["key"],
    )
    taken: list[range | int] = [range(n) for n in array.shape]
    for name in names[2:]:
        index = _index_of(layers[name], array.chunks)
        if index is None:
            return None
        left = iter(index)
        taken = [axis[next(left)] if isinstance(axis, range) else axis for axis in taken]
        array = array[index]
        if array.name != name:
            return None
    return taken if array.name == stack.name else None


def _index_of(layer, chunks: tuple[tuple[int, ...], ...]) -> tuple[slice | int, ...] | None:
    """What an array of these chunks was indexed with, from its first and last block in use."""
    tasks = list(getattr(layer, "mapping", {}).values())
    if not tasks:
        return None
    start, end = (_block_and_cut(task, len(chunks)) for task in (tasks[0], tasks[-1]))
    if start is None or end is None:
        return None
    index: list[slice | int] = []
    for axis, sizes in enumerate(chunks):
        edges = np.cumsum((0, *sizes)).tolist()
        first, last = (
            range(edges[block[axis]], edges[block[axis] + 1])[cut[axis]]
            for block, cut in (start, end)
        )
        if isinstance(first, int):
            index.append(first)
            continue
        if first.step < 0:
            first, last = last, first
        # In the names of dask, a slice that reaches the end has no stop.
        more = 0 <= last[-1] + last.step < edges[-1]
        index.append(slice(first.start, last.stop if more else None, first.step))
    return tuple(index)


def _block_and_cut(task, axes: int) -> tuple[tuple, tuple] | None:
    """Which block of an array a task of dask takes, and which slice of it."""
    if hasattr(task, "target"):  # a whole block under a new name
        return task.target[1:], (slice(None),) * axes
    args: tuple = getattr(task, "args", ())
    if len(args) < 2 or not hasattr(args[0], "key") or not isinstance(args[1], tuple):
        return None
    block, cut = args[:2]
    return (block.key[1:], cut) if all(isinstance(c, slice | int) for c in cut) else None


# A gap of this many rows is cheaper to read than to skip.
_GAP_ROWS = 16
# Frames of one task: enough to hide its cost, few enough for all cores to end together.
_TASK_BYTES = 2**26


def project_file(file: FrameFile, runs: Runs, moves: NDArray) -> Array:
    """Lazy sums of a file's frames under masks, in one pass."""
    import dask.array as da

    scan = file.shape[:-2]
    frame = file.shape[-2] * file.line * file.dtype.itemsize
    frames = min(_TASK_BYTES // frame, -(-int(np.prod(scan)) // 16))
    # A task takes whole rows of a scan, or a piece of a series.
    rows = max(1, frames // int(np.prod(scan[1:])))
    shape = (runs.n_views, *scan)
    return da.map_blocks(
        _sum_piece,
        chunks=da.core.normalize_chunks({1: rows}, shape),
        dtype=np.float64,
        meta=np.empty((0,) * len(shape)),
        file=file,
        masks=shared(runs, moves),
    )


def shared(runs: Runs, moves: NDArray) -> Delayed:
    """Masks as one node of a graph: weights of 100 MB must not go with every task to a cluster."""
    from dask import delayed

    return delayed((runs, moves), pure=True, traverse=False)


def _sum_piece(file=None, masks=None, block_info=None) -> NDArray:
    """Sums of the frames of one task under masks."""
    scan = file.shape[:-2]
    start, stop = block_info[None]["array-location"][1]
    frames = np.arange(np.prod(scan)).reshape(scan)[start:stop].ravel()
    runs, all_moves = masks
    sums = sum_frames(file, frames, runs, all_moves.reshape(-1, 3)[frames])
    return sums.T.reshape(block_info[None]["chunk-shape"])


def sum_frames(file: FrameFile, frames: NDArray, runs: Runs, moves: NDArray) -> NDArray:
    """Return the sums (n, V) of frames, numbered row by row; only rows under masks are read."""
    out = np.zeros((len(frames), runs.n_views))
    window = window_of(runs, moves, gap=_GAP_ROWS)
    rows = window.rows
    if file.flipped:
        rows = np.where(rows >= 0, rows.max() - rows, -1)
    if window.spans:
        where = rows, -file.corner[1], file.shape[-1], runs.table, runs.weights, moves
        _sum_rows(file, frames, window.spans, *where, out)
    return out


def _sum_rows(
    file: FrameFile, frames: NDArray, spans: list[tuple[int, int]], *more: object
) -> None:
    """Run `sum_from_file` on intervals of pattern rows of some frames."""
    positions, in_bytes = _byte_ranges(file, frames, spans)
    frame_bytes = int(in_bytes[:, 1].sum())
    # As many frames at a time as the processor's cache holds.
    buffer = _buffer(file, min(max(1, BUFFER_BYTES // frame_bytes), len(frames)), frame_bytes)
    swap = None if file.dtype.isnative else True
    with Path(file.path).open("rb", buffering=0) as stream:
        n_read = sum_from_file(stream.fileno(), positions, in_bytes, buffer, swap, *more)
    _require_frames(file, n_read, len(frames))


def frame_batches(file: FrameFile, rows: range, n_frames: int) -> Iterator[NDArray]:
    """Yield some rows of all patterns as the file has them, `n_frames` at a time in one buffer."""
    frames = np.arange(np.prod(file.shape[:-2]))
    positions, in_bytes = _byte_ranges(file, frames, [(rows.start, rows.stop)])
    buffer = _buffer(file, n_frames, int(in_bytes[0, 1]))
    with Path(file.path).open("rb", buffering=0) as stream:
        for first in range(0, len(positions), n_frames):
            batch = positions[first : first + n_frames]
            _require_frames(file, read_frames(stream.fileno(), batch, in_bytes, buffer), len(batch))
            yield buffer[: len(batch)]


def _byte_ranges(
    file: FrameFile, frames: NDArray, spans: list[tuple[int, int]]
) -> tuple[NDArray, NDArray]:
    """Return where frames begin, numbered row by row, and start and size of spans within each."""
    row, column = np.divmod(np.asarray(frames, np.int64), file.shape[-3])
    positions = file.offset + row * file.steps[0] + column * file.steps[1]
    rows = np.array(spans, np.int64)
    first, last = (file.corner[0] + (1 - rows[::-1, ::-1] if file.flipped else rows)).T
    return positions, np.stack([first, last - first], axis=1) * file.line * file.dtype.itemsize


def _buffer(file: FrameFile, n_frames: int, frame_bytes: int) -> NDArray:
    n_rows = frame_bytes // (file.line * file.dtype.itemsize)
    return np.empty((n_frames, n_rows, file.line), file.dtype.newbyteorder("="))


def _require_frames(file: FrameFile, n_read: int, n_wanted: int) -> None:
    if n_read < n_wanted:
        raise ValueError(
            f"{file.path} ends before its last frame: it held {file.size} bytes when it was "
            "loaded; load it again"
        )
