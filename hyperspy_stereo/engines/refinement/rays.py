"""Positions of the scan in the tiles in which they are simulated, and images made of them."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache

import numpy as np

from hyperspy_stereo.engines.refinement.foil import legendre_basis
from hyperspy_stereo.engines.refinement.kernels.shifted_sums import sum_shifted
from hyperspy_stereo.engines.refinement.views import BandViews
from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.contrast.row_propagation import TILE

TILE_ROWS = 4  # of the scan in a tile; a compact one is far from most segments as a whole
MIN_RADIUS_PX = 3.5  # of the rays around a line


@dataclass(frozen=True, eq=False)
class Rays:
    """The rays through some positions of the scan, in tiles; the last tile repeats its last ray."""

    pixels: np.ndarray  # (n,) flat indices of the positions
    xy: np.ndarray  # (2, tiles, TILE) float32, nm
    basis: np.ndarray  # (tiles, TILE, K), `Foil.basis` at xy
    row_column: np.ndarray  # (n, 2)
    corner: np.ndarray  # (2,) of `index`, in the scan
    index: np.ndarray  # image of the number of each ray; -1 between them

    @classmethod
    def through(cls, row_column: np.ndarray, views: BandViews) -> Rays:
        """Return the rays through positions (n, 2), ordered so that each tile is compact."""
        rows, columns = row_column.T
        row_column = row_column[np.lexsort((rows, columns, rows // TILE_ROWS))]
        n_padded = len(rows) + -len(rows) % TILE
        padded = row_column.take(np.arange(n_padded), axis=0, mode="clip")  # faster than np.pad
        xy = (views.step * padded.T[::-1]).reshape(2, -1, TILE)
        corner = row_column.min(axis=0)
        index = np.full(row_column.max(axis=0) - corner + 1, -1, np.int32)
        index[tuple((row_column - corner).T)] = np.arange(len(row_column))
        pixels = row_column @ (views.shape[1], 1)
        basis_of_scan = _basis_of_scan(tuple(views.shape), views.step, tuple(views.size))
        basis = basis_of_scan[padded[:, 0], padded[:, 1]].reshape(*xy.shape[1:], -1)
        return cls(pixels, np.ascontiguousarray(xy, np.float32), basis, row_column, corner, index)

    @classmethod
    def around(cls, points: np.ndarray, views: BandViews, radius: float) -> tuple[Rays, np.ndarray]:
        """Return the rays within `radius` nm of points (m, 3), and the point nearest to each."""
        image = (points[:, :2] - points[:, 2:] * views.slope) / views.step
        image = image.clip(0, np.array(views.shape[::-1]) - 1)
        radius_px = max(radius / views.step, MIN_RADIUS_PX)
        first = np.maximum(np.floor(image.min(axis=0) - radius_px), 0).astype(int)
        last = np.minimum(image.max(axis=0) + radius_px + 1, views.shape[::-1]).astype(int)
        nearest = np.full((last - first)[::-1], -1)
        _mark_nearest(image - first, radius_px, np.full(nearest.shape, radius_px**2), nearest)
        rays = cls.through(np.argwhere(nearest >= 0) + first[::-1], views)
        return rays, nearest[tuple((rays.row_column - first[::-1]).T)]

    def shifted_sum(
        self,
        images: np.ndarray,
        whole: np.ndarray,
        taps: np.ndarray,
        scan_shape: tuple[int, int],
        part: Rays,
    ) -> np.ndarray:
        """Add up images (B, rays, K, R) along K, each shifted and blurred by its `shift_taps`.

        The sums (B, n, R) are those at a `part` of the rays. Positions without a ray count as dark,
        and those beyond the scan as its border.
        """
        layout = self.index, self.corner, scan_shape
        return sum_shifted(images, whole, taps, layout, part.row_column)


@lru_cache(maxsize=8)
def _basis_of_scan(shape: tuple[int, ...], step: float, size: tuple[float, ...]) -> np.ndarray:
    """Return `Foil.basis` (H, W, K) at all positions, from which each set of rays takes its own."""
    rows, columns = np.indices(shape)
    return legendre_basis(np.array(size), step * np.stack([columns, rows], axis=-1))


def shift_taps(shifts: np.ndarray, blur: float) -> tuple[np.ndarray, np.ndarray]:
    """Return how to read K images `shifts` (K, 2) px away in x and y, with a `blur` in px**2.

    The results are the whole shifts (K, 2) in rows and columns, and the weights (K, 3, 3) of the
    positions around them, whose mean is the remaining shift and whose variance is the blur.
    """
    whole = np.rint(shifts[:, ::-1]).astype(int)
    mean = shifts[:, ::-1] - whole
    moment = blur + mean**2
    taps = np.stack([(moment - mean) / 2, 1 - moment, (moment + mean) / 2], axis=2)
    return whole, (taps[:, 0, :, None] * taps[:, 1, None]).astype(np.float32)


@compiled(nogil=True, _nrt=False)
def _mark_nearest(points, radius, squared_distances, nearest):
    """Write the number of the nearest of some points (m, 2) into the pixels within a radius."""
    height, width = nearest.shape
    for number in range(len(points)):
        x, y = points[number, 0], points[number, 1]
        for row in range(max(int(y - radius), 0), min(int(y + radius) + 1, height)):
            for column in range(max(int(x - radius), 0), min(int(x + radius) + 1, width)):
                squared = (column - x) ** 2 + (row - y) ** 2
                if squared < squared_distances[row, column]:
                    squared_distances[row, column] = squared
                    nearest[row, column] = number
