"""A scan in blocks of positions, in memory, in a file, or in the chunks of a lazy array."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from itertools import pairwise
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.scan.direct_reading import FrameFile, untouched_file

if TYPE_CHECKING:
    from dask.array import Array

BLOCKS_PER_SIDE = 8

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
