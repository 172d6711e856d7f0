"""The crests of a map of lines: positions to a fraction of a pixel, each with its direction."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache, cached_property

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view

from hyperspy_stereo.runtime.compiled import compiled

N_DIRECTIONS = 16  # in half a turn
ACROSS_SIGMA_PX = 1.2  # of the filter that finds crests
ALONG_SIGMA_PX = 2.8
FILTER_RADIUS_PX = 7
FILTER_GAIN = 2.4  # which gives a certain line the strength 1
MIN_STRENGTH = 0.12
CHUNK_PIXELS = 4096
CELL_PX = 4  # side of the cells by which crests are looked up
PX_PER_RAD = 5.0  # a difference of direction counts as this distance


@dataclass(frozen=True, eq=False)
class Crests:
    """`positions` (n, 2) as x and y, `angles` (n,) of the lines in rad, and `strengths` up to 1."""

    positions: np.ndarray
    angles: np.ndarray
    strengths: np.ndarray

    @property
    def tangents(self) -> np.ndarray:
        """Unit vectors (n, 2) along the lines."""
        return np.column_stack([np.cos(self.angles), np.sin(self.angles)])

    def find_nearest(
        self, positions: np.ndarray, angles: np.ndarray, max_distance: float
    ) -> Crests:
        """Return the nearest crest of a like direction; one that is too far has no strength."""
        if len(self.angles) == 0:
            return Crests(positions, angles, np.zeros(len(angles)))
        order, keys, firsts = self._cells
        rows = np.full(len(angles), -1, np.int64)
        _find_nearest(keys, firsts, oriented_keys(positions, angles), float(max_distance), rows)
        is_near = rows >= 0
        nearest = np.where(is_near, order[rows], 0)
        strengths = is_near * self.strengths[nearest]
        return Crests(self.positions[nearest], self.angles[nearest], strengths)

    @cached_property
    def derived(self) -> dict:
        """What was computed from these crests, by its settings; each fold needs it again."""
        return {}

    @cached_property
    def _cells(self) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
        """The order of the crests by square cells, their keys in it, and the first of each cell."""
        columns, rows = (self.positions.clip(0) // CELL_PX).astype(int).T
        shape = rows.max() + 1, columns.max() + 2  # an empty cell ends each row
        cells = np.ravel_multi_index((rows, columns), shape)
        order = np.argsort(cells, kind="stable")
        firsts = np.searchsorted(cells[order], np.arange(np.prod(shape))).reshape(shape)
        return order, oriented_keys(self.positions, self.angles)[order], firsts


@compiled(nogil=True, _nrt=False, error_model="numpy")
def _find_nearest(
    keys: np.ndarray, firsts: np.ndarray, wanted: np.ndarray, radius: float, nearest: np.ndarray
) -> None:
    """Write for each `wanted` key the row of the nearest of the `keys` within a radius."""
    n_rows, n_columns = firsts.shape
    for number in range(len(wanted)):
        x, y = wanted[number, 0], wanted[number, 1]
        if not (-radius < x < CELL_PX * n_columns + radius):
            continue
        if not (-radius < y < CELL_PX * n_rows + radius):
            continue
        left = min(max(int((x - radius) / CELL_PX), 0), n_columns - 1)
        right = min(int((x + radius) / CELL_PX) + 1, n_columns - 1)
        top = max(int((y - radius) / CELL_PX), 0)
        bottom = min(int((y + radius) / CELL_PX) + 1, n_rows)
        least = radius * radius
        for row in range(top, bottom):
            for crest in range(firsts[row, left], firsts[row, right]):
                squared = 0.0
                for axis in range(4):
                    difference = keys[crest, axis] - wanted[number, axis]
                    squared += difference * difference
                if squared < least:
                    least, nearest[number] = squared, crest


def oriented_keys(positions: np.ndarray, angles: np.ndarray) -> np.ndarray:
    """Return points (n, 4) that are close where lines are close and parallel."""
    radius = PX_PER_RAD / 2
    return np.column_stack([positions, radius * np.cos(2 * angles), radius * np.sin(2 * angles)])


def angles_of(tangents: np.ndarray) -> np.ndarray:
    """Return the angles in rad of vectors (..., 2)."""
    return np.arctan2(tangents[..., 1], tangents[..., 0])


def find_crests(probability: np.ndarray) -> Crests:
    """Return the maxima across lines and over directions; a crossing keeps both of its lines."""
    padded = np.pad(probability.astype(np.float32), FILTER_RADIUS_PX, mode="edge")
    side = 2 * FILTER_RADIUS_PX + 1
    windows = sliding_window_view(padded, (side, side))
    pixels = np.argwhere(probability > MIN_STRENGTH)
    tables = []
    for chunk in np.array_split(pixels, len(pixels) // CHUNK_PIXELS + 1):
        patches = windows[chunk[:, 0], chunk[:, 1]].reshape(-1, side**2)
        left, centre, right = patches @ _ridge_filters()
        before = np.roll(centre, 1, axis=1)
        after = np.roll(centre, -1, axis=1)
        is_peak = (centre >= np.maximum(left, before)) & (centre > np.maximum(right, after))
        peaks = np.nonzero(is_peak & (centre > MIN_STRENGTH))
        pixel, direction = peaks
        fraction = _parabola_peak(before[peaks], centre[peaks], after[peaks])
        angles = np.pi * (direction + fraction) / N_DIRECTIONS
        offsets = _parabola_peak(left[peaks], centre[peaks], right[peaks])
        x = chunk[pixel, 1] - offsets * np.sin(angles)
        y = chunk[pixel, 0] + offsets * np.cos(angles)
        tables.append(np.array([x, y, angles, np.minimum(centre[peaks], 1)]))
    x, y, angles, strengths = np.hstack(tables)
    return Crests(np.column_stack([x, y]), angles, strengths)


@cache
def _ridge_filters() -> np.ndarray:
    """Return filters (3, pixels, directions) for a ridge at -1, 0 and 1 px from the centre."""
    side = 2 * FILTER_RADIUS_PX + 1
    y, x = np.indices((side, side)).reshape(2, -1, 1) - FILTER_RADIUS_PX
    angles = np.pi * np.arange(N_DIRECTIONS) / N_DIRECTIONS
    offsets = np.reshape([-1, 0, 1], (3, 1, 1))
    along = (x * np.cos(angles) + y * np.sin(angles)) / ALONG_SIGMA_PX
    across = (y * np.cos(angles) - x * np.sin(angles) - offsets) / ACROSS_SIGMA_PX
    gaussian = np.exp(-(along**2 + across**2) / 2) / (2 * np.pi * ALONG_SIGMA_PX * ACROSS_SIGMA_PX)
    return (FILTER_GAIN * (1 - across**2) * gaussian).astype(np.float32)


def _parabola_peak(left: np.ndarray, centre: np.ndarray, right: np.ndarray) -> np.ndarray:
    return (right - left) / np.maximum(4 * centre - 2 * (left + right), 1e-6)
