"""The affine map between two images, by the votes of small tiles.

Each tile of one image is correlated with the whole other image, and votes for the maps that take
it to a good match. A tile whose lines have vanished does not vote against any map.
"""

from __future__ import annotations

from itertools import product
from typing import NamedTuple

import numpy as np
from scipy import fft, ndimage
from scipy.optimize import minimize

from hyperspy_stereo.engines.multiview.overlay.marks import map_positions
from hyperspy_stereo.runtime.compiled import compiled

TILE_CELLS = 16
MIN_POWER = 0.04  # per cell, below which the correlation of a tile counts for less
VOTE_EXPONENT = 2
POOLING = 2  # cells that count as one in the search, which allows for some parallax
PARALLAX_BINS = 3  # side of the square of pooled cells that gets a part of each vote
PARALLAX_WEIGHT = 0.5
CHANCE_BINS = 15  # side of the square whose mean vote is that of chance
MAX_SHIFT_FRACTION = 0.4  # of the field
SHIFT_DISCOUNT = 0.35  # of the votes for the largest shift
STRAINS = 0.045 * np.arange(-3, 4)  # tried for each of the four linear terms
MAX_STRAIN = 0.16  # norm of these terms
STRAIN_DISCOUNT = 0.35  # of the votes for that strain
RIVAL_DISTANCE_BINS = 8  # from which a shift is no variant of the best one
MIN_CHANCE_SIGMA = 0.14  # of the votes; in an empty image, one lucky tile is no proof
FIT_SIGMA_CELLS = 1.0
N_SHARED_TILES = 12


class Overlay(NamedTuple):
    """An `affine` map (3, 3), and its `lead` over the best other one, in standard deviations.

    The `shared` positions (n, 2) are those of the fixed image that support it most.
    """

    affine: np.ndarray
    lead: float
    shared: np.ndarray


def find_overlay(fixed: np.ndarray, moving: np.ndarray) -> Overlay:
    """Return the map from the cells of some `fixed` features (C, h, w) to the `moving` ones."""
    middle = (np.array(fixed.shape[:0:-1]) - 1) / 2
    fixed = np.pad(fixed, [(0, 0), *((0, -side % TILE_CELLS) for side in fixed.shape[1:])])
    votes = _correlate_tiles(fixed, moving)
    rows, columns = np.indices(votes.shape[:2])
    tiles = TILE_CELLS * np.dstack([columns, rows]) + (TILE_CELLS - 1) / 2
    strain, target, lead = _search_maps(_pool(votes), (tiles - middle) / POOLING)
    strain, target = _fit_map(votes, tiles - middle, strain, POOLING * target + (POOLING - 1) / 2)

    affine = np.eye(3)
    affine[:2, :2] += strain
    affine[:2, 2] = target - 0.5 - affine[:2, :2] @ middle  # tiles have their centres between cells
    x, y = np.moveaxis(map_positions(affine, tiles) + 0.5, 2, 0)
    support = ndimage.map_coordinates(votes, [rows, columns, y, x], order=1)
    best_tiles = np.argsort(support, axis=None)[-N_SHARED_TILES:]
    return Overlay(affine, lead, tiles.reshape(-1, 2)[best_tiles])


def _correlate_tiles(fixed: np.ndarray, moving: np.ndarray) -> np.ndarray:
    """Return the vote (rows, columns, h, w) of each tile for each cell as its centre."""
    n_channels, height, width = moving.shape
    tiles = fixed.reshape(n_channels, -1, TILE_CELLS, fixed.shape[2] // TILE_CELLS, TILE_CELLS)
    tiles = tiles.transpose(1, 3, 0, 2, 4)
    shape = [fft.next_fast_len(side + TILE_CELLS, real=True) for side in (height, width)]
    half = TILE_CELLS // 2
    spectra = fft.rfft2(np.pad(moving, ((0, 0), (half, 0), (half, 0))), shape)
    power = ndimage.uniform_filter(np.sum(moving**2, axis=0), TILE_CELLS)
    norms = TILE_CELLS**2 * np.sqrt(power + MIN_POWER)

    # A tile has so few rows that a product of matrices transforms it fastest.
    along_y = fft.fft(np.eye(shape[0], TILE_CELLS, dtype=np.float32), axis=0).conj()

    votes = np.zeros((*tiles.shape[:2], height, width), np.float32)
    for index in np.ndindex(tiles.shape[:2]):
        tile = tiles[index] / np.sqrt(np.sum(tiles[index] ** 2) / TILE_CELLS**2 + MIN_POWER)
        products = along_y @ fft.rfft(tile, shape[1]).conj()
        products *= spectra
        correlation = fft.irfft2(products.sum(axis=0), shape)
        votes[index] = np.maximum(correlation[:height, :width] / norms, 0) ** VOTE_EXPONENT
    return votes


def _pool(votes: np.ndarray) -> np.ndarray:
    """Return the best votes in bins of some cells, less what chance gives nearby."""
    height, width = POOLING * (np.array(votes.shape[2:]) // POOLING)
    phases = product(range(POOLING), repeat=2)
    pooled = np.max([votes[..., y:height:POOLING, x:width:POOLING] for y, x in phases], axis=0)
    pooled += PARALLAX_WEIGHT * ndimage.maximum_filter(pooled, PARALLAX_BINS, axes=(2, 3))
    return pooled - ndimage.uniform_filter(pooled, CHANCE_BINS, axes=(2, 3))


def _search_maps(votes: np.ndarray, tiles: np.ndarray) -> tuple[np.ndarray, np.ndarray, float]:
    """Return the best strain (2, 2), the bin (2,) to which it takes the middle, and their lead.

    The `tiles` (rows, columns, 2) are x and y from the middle, in bins. A map is a sum of one term
    for the column of a tile and one for its row, so that the columns are added up first.
    """
    max_shift = int(MAX_SHIFT_FRACTION * max(votes.shape[2:]))
    radius = max_shift + int((1 + MAX_STRAIN) * np.abs(tiles[..., 1]).max()) + 1
    columns_x = tiles[0, :, 0]
    rows_y = tiles[:, 0, 1]
    best_votes = np.full((2 * max_shift + 1,) * 2, -np.inf, np.float32)
    best_strain = np.zeros((2, 2))
    y, x = np.indices(best_votes.shape) - max_shift
    discounts = np.float32(1 - SHIFT_DISCOUNT * np.hypot(x, y) / max_shift)

    by_column = np.ascontiguousarray(votes.swapaxes(0, 1))
    steps = [np.array(each) for each in product(STRAINS, repeat=2) if np.hypot(*each) < MAX_STRAIN]
    for per_x in steps:
        rows = _add_shifted(by_column, np.outer(columns_x, np.add(per_x, (1, 0))), radius)
        for per_y in steps:
            squared_strain = float(per_x @ per_x + per_y @ per_y) / MAX_STRAIN**2
            if squared_strain > 1:
                continue
            (total,) = _add_shifted(
                rows[:, None], np.outer(rows_y, np.add(per_y, (0, 1))), max_shift
            )
            total *= discounts * (1 - STRAIN_DISCOUNT * squared_strain)
            if total.max() > best_votes.max():
                best_strain = np.column_stack([per_x, per_y])
            np.maximum(best_votes, total, out=best_votes)

    peak = np.unravel_index(best_votes.argmax(), best_votes.shape)
    is_rival = np.hypot(x - x[peak], y - y[peak]) > min(RIVAL_DISTANCE_BINS, max_shift)
    rivals = best_votes[is_rival]
    lead = (best_votes[peak] - rivals.max()) / max(rivals.std(), MIN_CHANCE_SIGMA)
    middle = np.array(votes.shape[:1:-1]) // 2
    return best_strain, middle + np.array([x[peak], y[peak]]), float(lead)


def _add_shifted(maps: np.ndarray, offsets: np.ndarray, radius: int) -> np.ndarray:
    """Return the sums (m, side, side) of squares from maps (n, m, h, w), off their middles."""
    side = 2 * radius + 1
    height, width = maps.shape[-2:]
    total = np.zeros((maps.shape[1], side, side), np.float32)
    corners = np.rint(offsets).astype(np.int64) + np.array([width, height]) // 2 - radius
    _add_squares(maps, corners, total)
    return total


@compiled(nogil=True)
def _add_squares(maps: np.ndarray, corners: np.ndarray, total: np.ndarray) -> None:
    n_maps, n_layers, height, _ = maps.shape
    for index in range(n_maps):
        left, top = corners[index, 0], corners[index, 1]
        for layer in range(n_layers):
            for y in range(max(top, 0), min(top + total.shape[1], height)):
                values = maps[index, layer, y, max(left, 0) :]
                sums = total[layer, y - top, max(-left, 0) :]
                for x in range(min(len(values), len(sums))):
                    sums[x] += values[x]


def _fit_map(
    votes: np.ndarray, tiles: np.ndarray, strain: np.ndarray, target: np.ndarray
) -> tuple[np.ndarray, np.ndarray]:
    """Return the strain and the target of the middle with most votes, near a start, in cells."""
    tiles = tiles.reshape(-1, 2)
    maps = votes.reshape(len(tiles), *votes.shape[2:])
    maps = ndimage.gaussian_filter(maps, FIT_SIGMA_CELLS, truncate=2, axes=(1, 2))
    lever = np.abs(tiles).max() + 1

    middle = np.array(votes.shape[:1:-1]) / 2
    max_shift = MAX_SHIFT_FRACTION * max(votes.shape[2:])

    def cost(unknowns: np.ndarray) -> float:
        trial = unknowns[:4].reshape(2, 2) / lever
        x, y = (tiles + tiles @ trial.T + unknowns[4:]).T
        total = ndimage.map_coordinates(maps, [np.arange(len(x)), y, x], float, order=1).sum()
        total *= 1 - SHIFT_DISCOUNT * np.linalg.norm(unknowns[4:] - middle) / max_shift
        return -total * (1 - STRAIN_DISCOUNT * np.sum(trial**2) / MAX_STRAIN**2)

    start = np.append(lever * strain, target)
    options = {"initial_simplex": start + POOLING * np.eye(7, 6, -1), "xatol": 0.02}
    best = minimize(cost, start, method="Nelder-Mead", options=options).x
    return best[:4].reshape(2, 2) / lever, best[4:]
