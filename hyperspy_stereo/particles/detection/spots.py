"""Compiled searches for the maxima of a filter's response, and for the strongest of those."""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray

from hyperspy_stereo.runtime.compiled import compiled


def peaks(response: NDArray, level: float) -> tuple[NDArray[np.int64], NDArray]:
    """Return x and y (n, 2) of the 3 x 3 maxima above a level, highest first; and their heights."""
    response = np.ascontiguousarray(response, np.float32)
    y, x = np.divmod(_maxima(response, np.flatnonzero(response > level)), response.shape[1])
    order = np.argsort(-response[y, x], kind="stable")
    return np.column_stack([x, y])[order], response[y, x][order]


def strongest(spots: NDArray) -> NDArray:
    """Keep only the strongest of overlapping spots, which are rows (x, y, significance, radius)."""
    if len(spots) == 0:
        return spots
    spots = spots[np.argsort(-spots[:, 2], kind="stable")]
    width, height = spots[:, :2].max(axis=0).astype(int) + 2
    return spots[_is_uncovered(np.ascontiguousarray(spots), np.zeros((height, width), np.bool_))]


@compiled(nogil=True)
def _maxima(response: NDArray, candidates: NDArray) -> NDArray:
    """Return those of some flat indices that no neighbour exceeds; on a plateau, the first."""
    rows, columns = response.shape
    is_maximum = np.ones(len(candidates), np.bool_)
    for number, index in enumerate(candidates):
        y, x = divmod(index, columns)
        value = response[y, x]
        for row in range(max(y - 1, 0), min(y + 2, rows)):
            for column in range(max(x - 1, 0), min(x + 2, columns)):
                other = response[row, column]
                if other > value or (other == value and row * columns + column < index):
                    is_maximum[number] = False
            if not is_maximum[number]:
                break
    return candidates[is_maximum]


@compiled(nogil=True)
def _is_uncovered(spots: NDArray, covered: NDArray) -> NDArray:
    """Return which spots are outside the discs of earlier ones that stay; `covered` is a canvas."""
    stays = np.zeros(len(spots), np.bool_)
    for k in range(len(spots)):
        x, y, radius = spots[k, 0], spots[k, 1], spots[k, 3]
        if covered[int(y + 0.5), int(x + 0.5)]:
            continue
        stays[k] = True
        for row in range(max(int(y - radius), 0), min(int(y + radius) + 1, covered.shape[0])):
            for column in range(
                max(int(x - radius), 0), min(int(x + radius) + 1, covered.shape[1])
            ):
                covered[row, column] |= (column - x) ** 2 + (row - y) ** 2 <= radius**2
    return stays
