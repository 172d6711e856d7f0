"""From a scan of diffraction patterns to the views of virtual detectors, in one pass."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike, NDArray

from hyperspy_stereo.scan.direct_reading import project_file, shared, untouched_file
from hyperspy_stereo.scan.kernels import Runs, runs_of, sum_block

if TYPE_CHECKING:
    from dask.array import Array


# Soft masks follow the descan in up to 16 steps per pixel, while their weights fit into this.
_WEIGHT_BYTES = 2**27


def project(
    stack: NDArray | Array, masks: ArrayLike, descan: ArrayLike | None = None
) -> NDArray | Array:
    """Images of the scan through virtual detectors, all in one pass over the data.

    Only the pixels under the detectors are read, once per detector; the data are never converted or
    copied as a whole. A lazy stack that is an untouched file, or a slice of one, is read directly.

    Parameters
    ----------
    stack : numpy.ndarray or dask.array.Array
        (Ny, Nx, H, W) scan, (N, H, W) series or (H, W) pattern, of any real type and byte order.
    masks : array_like
        (V, H, W) detectors: bool, integers or weights.
    descan : array_like, optional
        (2, 3) motion of the disc: at the scan pixel (ix, iy) it lies
        ``D[:, :2] @ (ix - (Nx - 1) / 2, iy - (Ny - 1) / 2) + D[:, 2]`` px (x, y) from where the
        masks expect it. Weights follow it by linear interpolation; bool and integer masks in whole
        pixels, so that sums of counts stay whole. What moves out of the pattern is lost.

    Returns
    -------
    numpy.ndarray or dask.array.Array
        (V, Ny, Nx), (V, N) or (V,) sums; dask for dask, along the existing chunks. float64 for
        float64 data and for integers under masks of zeros and ones (exact), else float32.

    Raises
    ------
    TypeError, ValueError
        If data or masks are not real, shapes do not fit, a mask is empty, or NaN or infinite
        numbers lie under a detector (for dask arrays when they are computed).

    Examples
    --------
    >>> stack = np.arange(2 * 3 * 4 * 4, dtype=">u2").reshape(2, 3, 4, 4)
    >>> project(stack, np.eye(4, dtype=bool)[None])
    array([[[ 30.,  94., 158.],
            [222., 286., 350.]]])
    """
    if not hasattr(stack, "dask"):
        stack = np.asarray(stack)
    runs, moves, dtype = placed_masks(masks, stack, descan)
    if (file := untouched_file(stack)) is not None:
        sums = project_file(file, runs, moves)
        return sums.map_blocks(finished_views, dtype, dtype=dtype)
    scan = stack.shape[:-2]
    stack = stack.reshape(moves.shape[:2] + stack.shape[-2:])
    if isinstance(stack, np.ndarray):
        return finished_views(_sum_eager(stack, runs, moves).reshape(runs.n_views, *scan), dtype)
    import dask.array as da

    # Chunks may hold parts of the patterns: their partial sums get an axis each, to be added.
    grid = stack.chunks
    parts = da.map_blocks(
        _sum_chunk,
        stack,
        masks=shared(runs, moves),
        dtype=np.float64,
        meta=np.empty((0,) * 5),
        new_axis=[0],
        chunks=((runs.n_views,), grid[0], grid[1], (1,) * len(grid[2]), (1,) * len(grid[3])),
    )
    sums = parts.sum(axis=(-2, -1)) if len(grid[2]) * len(grid[3]) > 1 else parts[..., 0, 0]
    return sums.reshape(runs.n_views, *scan).map_blocks(finished_views, dtype, dtype=dtype)


def placed_masks(
    masks: ArrayLike,
    stack: NDArray | Array,
    descan: ArrayLike | None,
    shifts: NDArray | None = None,
) -> tuple[Runs, NDArray[np.int64], type]:
    """Check masks; return their runs, their moves (Ny, Nx, 3), and the type of the views.

    The masks follow the `descan`, and further `shifts` (Ny, Nx, 2) in px.
    """
    masks = np.asarray(masks)
    if stack.dtype.kind not in "uifb" or masks.dtype.kind not in "uifb":
        raise TypeError(
            f"patterns and masks must be real numbers, not {stack.dtype} and {masks.dtype}"
        )
    if not 2 <= len(stack.shape) <= 4:
        raise ValueError(
            f"a scan has 1 or 2 navigation axes, this stack of shape {stack.shape} has "
            f"{len(stack.shape) - 2}: choose one scan first, as with signal.inav[:, :, 0]"
        )
    if 0 in stack.shape:
        raise ValueError(f"the stack is empty: its shape is {stack.shape}")
    if masks.ndim != 3:
        raise ValueError(
            f"masks must be (views, rows, columns), not of shape {masks.shape}: use masks[None] "
            "for a single one"
        )
    if masks.shape[1:] != tuple(stack.shape[-2:]):
        raise ValueError(
            f"the masks are made for patterns of {masks.shape[1:]}, these are "
            f"{tuple(stack.shape[-2:])} (rows, columns)"
        )
    if not np.isfinite(masks).all():
        raise ValueError("the masks contain NaN or infinite numbers")
    empty = np.flatnonzero(~masks.any(axis=(1, 2)))
    if len(masks) == 0 or empty.size:
        raise ValueError(f"masks {empty.tolist()} of {len(masks)} cover no pixel")
    # A move is x and y in whole pixels, and the index of the weights for the fraction that is left.
    rows, columns = (1, 1, *stack.shape[:-2])[-2:]
    moves, fractions = np.zeros((rows, columns, 3), np.int64), np.zeros((1, 2))
    if descan is not None or shifts is not None:
        plane = np.zeros((2, 3)) if descan is None else np.asarray(descan, float)
        if plane.shape != (2, 3) or not np.isfinite(plane).all():
            raise ValueError(
                f"descan must be a finite (2, 3) plane, as from fit_descan, not {plane.tolist()}"
            )
        iy, ix = np.mgrid[:rows, :columns].astype(float)
        position = np.stack([ix - (columns - 1) / 2, iy - (rows - 1) / 2], axis=-1)
        steps, pixels = 16 if masks.dtype.kind == "f" else 1, np.count_nonzero(masks)
        while steps > 2 and 4 * pixels * steps**2 > _WEIGHT_BYTES:
            steps //= 2
        offsets = position @ plane[:, :2].T + plane[:, 2] + (0 if shifts is None else shifts)
        fine = np.rint(offsets * steps).astype(np.int64)
        moves[..., :2] = fine // steps
        number = (fine % steps) @ (steps, 1)
        used = np.flatnonzero(np.bincount(number.ravel()))
        moves[..., 2] = np.searchsorted(used, number)
        fractions = np.stack(np.divmod(used, steps), axis=1) / steps
    runs = runs_of(masks, fractions)
    exact = runs.weights is None and stack.dtype.kind in "uib"
    return runs, moves, np.float64 if stack.dtype == np.float64 or exact else np.float32


def finished_views(sums: NDArray, dtype: type) -> NDArray:
    """Sums as views. One bad pixel spoils its sum, so that no pass over the data is needed."""
    bad = ~np.isfinite(sums)
    if bad.any():
        raise ValueError(
            f"NaN or infinite numbers lie under the detectors in {int(bad.any(axis=0).sum())} "
            "patterns: replace them first, as with numpy.nan_to_num"
        )
    return sums.astype(dtype, copy=False)


def _sum_eager(stack: NDArray, runs: Runs, moves: NDArray) -> NDArray[np.float64]:
    """(V, Ny, Nx) sums of a (Ny, Nx, H, W) array; the threads share its scan rows."""
    from dask.system import CPU_COUNT

    rows, columns = stack.shape[:2]
    sums = np.empty((rows, columns, runs.n_views))
    # Pieces of a row let threads share a series too, and end together.
    tasks = 8 * CPU_COUNT
    pieces = max(1, min(columns, -(-tasks // rows)))
    edges = np.linspace(0, columns, pieces + 1).astype(int)
    parts = [np.s_[row, a:b] for row in range(rows) for a, b in pairwise(edges)]

    def fill(first: int) -> None:
        for part in parts[first::tasks]:
            sums[part] = sum_block(stack[part], runs, moves[part])

    with ThreadPoolExecutor(CPU_COUNT) as pool:
        list(pool.map(fill, range(min(tasks, len(parts)))))
    return np.moveaxis(sums, -1, 0)


def _sum_chunk(chunk: NDArray, masks: tuple[Runs, NDArray], block_info=None) -> NDArray:
    """(V, ny, nx, 1, 1) sums of one dask chunk."""
    runs, moves = masks
    (y0, y1), (x0, x1), (row, _), (column, _) = block_info[0]["array-location"]
    sums = [
        sum_block(patterns, runs, where, origin=(row, column))
        for patterns, where in zip(chunk, moves[y0:y1, x0:x1], strict=True)
    ]
    return np.moveaxis(np.stack(sums), -1, 0)[..., None, None]
