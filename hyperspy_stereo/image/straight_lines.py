"""Straight lines that run through much of an image in nearly one given direction."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

ANGLES_DEG = np.arange(-4, 4.1, 0.25)  # from the given direction
CELL_PX = np.array([2.0, 4.0])  # across and along the direction, in images up to `LARGE_SIDE_PX`
LARGE_SIDE_PX = 1024  # in larger images the cells grow with the side
MIN_PIECE_CELLS = 7  # a line that crosses the direction fills fewer in a row
MAX_GAP_CELLS = 4  # detectors lose a line where others end on it
MAX_OFFSET_CELLS = 1  # of a point from the line
# In a tangle some row is filled by chance, but then so are the rows beside it.
FLANK_CELLS, MAX_FLANK_OCCUPANCY = 5, 0.3
MIN_LENGTH_PX = 150.0
# Lengths as fractions of the image. Two visible ends have a parallax of their own, so a line that
# does not leave the image must be longer.
MIN_LENGTH_LEAVING, MIN_LENGTH_INSIDE = 0.3, 0.75
RIM = 0.03  # of the image: a line that ends so close to its border leaves it


def on_long_straight_lines(points: np.ndarray, mask: np.ndarray, axis: np.ndarray) -> np.ndarray:
    """Return which points (N, 2) lie on a long straight line of a mask (H, W) along `axis`.

    `axis` is a unit vector (x, y), from which the lines may deviate by 4 degrees.
    """
    is_on_line = np.zeros(len(points), bool)
    size = np.array(mask.shape[::-1])
    extent = np.abs(axis) @ size
    scale = max(extent / LARGE_SIDE_PX, 1.0)
    step = int(scale)
    pixels = step * np.argwhere(mask[::step, ::step])[:, ::-1]
    if len(pixels) == 0:
        return is_on_line
    is_at_rim = (np.minimum(pixels, size - 1 - pixels) < RIM * size).any(axis=1)
    cell = scale * CELL_PX
    positions = np.vstack([pixels, points])

    for angle in np.arctan2(axis[1], axis[0]) + np.radians(ANGLES_DEG):
        to_cells = np.array([[-np.sin(angle), np.cos(angle)], [np.cos(angle), np.sin(angle)]])
        cells = np.floor(positions @ to_cells.T / cell).astype(int)
        cells -= cells.min(axis=0) - MAX_GAP_CELLS
        of_pixels, of_points = cells[: len(pixels)], cells[len(pixels) :]
        occupied = np.zeros(cells.max(axis=0) + MAX_GAP_CELLS + 1, bool)
        occupied[tuple(of_pixels.T)] = True

        runs = _label_runs(occupied)
        lengths = cell[1] * np.bincount(runs.ravel())
        min_lengths = np.full(len(lengths), MIN_LENGTH_INSIDE * extent)
        min_lengths[runs[tuple(of_pixels[is_at_rim].T)]] = MIN_LENGTH_LEAVING * extent
        is_long = lengths >= np.maximum(min_lengths, MIN_LENGTH_PX)
        is_long &= _flank_occupancy(runs, occupied) <= MAX_FLANK_OCCUPANCY
        is_long[0] = False
        near = ndimage.maximum_filter1d(is_long[runs], 2 * MAX_OFFSET_CELLS + 1, axis=0)
        is_on_line |= near[tuple(of_points.T)]
    return is_on_line


def _flank_occupancy(runs: np.ndarray, occupied: np.ndarray) -> np.ndarray:
    """Return for each run which fraction of the cells on its two flanks is occupied."""
    padded = np.pad(occupied, ((FLANK_CELLS, FLANK_CELLS), (0, 0))).astype(float)
    flanks = (padded[: len(occupied)] + padded[-len(occupied) :]) / 2
    return np.bincount(runs.ravel(), flanks.ravel()) / np.bincount(runs.ravel())


def _label_runs(occupied: np.ndarray) -> np.ndarray:
    """Number the runs along the rows, without short pieces and across short gaps."""
    pieces = ndimage.grey_opening(occupied, size=(1, MIN_PIECE_CELLS))
    joined = ndimage.grey_closing(pieces, size=(1, MAX_GAP_CELLS + 1))
    return ndimage.label(joined, [[0, 0, 0], [1, 1, 1], [0, 0, 0]])[0]
