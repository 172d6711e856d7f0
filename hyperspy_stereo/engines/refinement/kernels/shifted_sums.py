"""Sums of shifted images that are known only at some rays: the inner loop of `Rays.shifted_sum`."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.contrast.lanes import (
    APPROXIMATE,
    LANES,
    Code,
    FloatArray,
    Index,
    IndexArray,
    generated,
)
from hyperspy_stereo.simulation.contrast.row_propagation import VECTORISED

TAPS = 3  # along each axis

# An image of the number of each ray (-1 between them), its corner in the scan, the scan's shape.
Layout = tuple[np.ndarray, np.ndarray, tuple[int, int]]


def sum_shifted(
    images: np.ndarray, whole: np.ndarray, taps: np.ndarray, layout: Layout, positions: np.ndarray
) -> np.ndarray:
    """Return the sums (B, n, R) along K of float32 images (B, rays, K, R), each shifted.

    `whole` and `taps` are the result of `shift_taps`, and `positions` (n, 2) are the rows and
    columns of the scan at which the sums are wanted.
    """
    sums = np.empty((len(images), len(positions), images.shape[3]), np.float32)
    starts = np.empty(taps.size, np.int64)
    weights = np.empty(taps.size, np.float32)
    buffers = starts, weights, np.empty(LANES, np.float32)
    _fill_sums(images.ravel(), images.shape, whole, taps, layout, positions, buffers, sums)
    return sums


@compiled(nogil=True, _nrt=False, **VECTORISED)
def _fill_sums(
    images: np.ndarray,
    shape: tuple[int, int, int, int],
    whole: np.ndarray,
    taps: np.ndarray,
    layout: Layout,
    positions: np.ndarray,
    buffers: tuple[np.ndarray, np.ndarray, np.ndarray],
    sums: np.ndarray,
) -> None:
    """Write the sums of flat `images` of a `shape`; unsigned indices spare numba a test of sign."""
    n_images, n_rays, n_shifts, n_rows = shape
    starts, weights, total = buffers
    for number in range(len(positions)):
        row, column = positions[number, 0], positions[number, 1]
        last_start = _locate_taps(row, column, whole, taps, layout, n_rows, starts, weights)
        for image in range(n_images):
            for first_row in range(0, n_rows, LANES):
                offset = image * n_rays * n_shifts * n_rows + first_row
                count = min(LANES, n_rows - first_row)
                # The rows are too few for a fast loop: whole lanes are added and the surplus is
                # dropped, unless they would reach beyond the images.
                if offset + last_start + LANES <= len(images):
                    _add_taps(images, offset, starts, weights, TAPS * n_shifts, total)
                else:
                    for i in range(count):
                        total[i] = 0
                        for tap in range(len(starts)):
                            total[i] += weights[tap] * images[offset + starts[tap] + i]
                for i in range(count):
                    sums[image, number, np.uint64(first_row + i)] = total[i]


@compiled(inline="always", **VECTORISED)
def _locate_taps(
    row: int,
    column: int,
    whole: np.ndarray,
    taps: np.ndarray,
    layout: Layout,
    n_rows: int,
    starts: np.ndarray,
    weights: np.ndarray,
) -> int:
    """Write where each tap of a position begins in a flat image, and its weight.

    A tap without a ray has the weight 0. The highest of the starts is returned.
    """
    ray_numbers, corner, scan_shape = layout
    top, left = corner[0], corner[1]
    height, width = np.uint64(ray_numbers.shape[0]), np.uint64(ray_numbers.shape[1])
    n_shifts = len(whole)
    last_start = 0
    for k in range(n_shifts):
        first_row = row + whole[k, 0] - TAPS // 2
        first_column = column + whole[k, 1] - TAPS // 2
        for j in range(TAPS):
            # As unsigned numbers, positions before the corner are beyond the height or width too.
            y = np.uint64(min(max(first_row + j, 0), scan_shape[0] - 1) - top)
            for i in range(TAPS):
                x = np.uint64(min(max(first_column + i, 0), scan_shape[1] - 1) - left)
                ray = ray_numbers[y, x] if y < height and x < width else -1
                tap = np.uint64((k * TAPS + j) * TAPS + i)
                starts[tap] = (max(ray, 0) * n_shifts + k) * n_rows
                weights[tap] = taps[k, j, i] if ray >= 0 else np.float32(0)
                last_start = max(last_start, starts[tap])
    return last_start


@generated(APPROXIMATE)
def _add_taps(
    code: Code,
    images: FloatArray,
    offset: Index,
    starts: IndexArray,
    weights: FloatArray,
    n_groups: Index,
    total: FloatArray,
) -> None:
    """Write the weighted sum of the lanes at `offset` + `starts`, for `n_groups` times `TAPS`."""
    image = images.starting_at(offset)
    # Separate sums, so that no addition has to wait for the one before.
    left, middle, right = partial_sums = [code.variable() for _ in range(TAPS)]
    with code.loop(0, n_groups) as group:
        for i, partial_sum in enumerate(partial_sums):
            tap = group * TAPS + i
            partial_sum.lanes += image.lanes(starts[tap]) * weights.repeated(tap)
    total.store(0, left.lanes + middle.lanes + right.lanes)
