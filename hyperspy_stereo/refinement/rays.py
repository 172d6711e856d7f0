"""Positions of the scan in the tiles in which they are simulated, and images made of them."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.compiled import compiled
from hyperspy_stereo.refinement.foil import legendre_basis
from hyperspy_stereo.refinement.views import BandViews
from hyperspy_stereo.simulation.contrast.row_propagation import TILE, VECTORISED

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
        padded = np.pad(row_column, ((0, -len(row_column) % TILE), (0, 0)), mode="edge")
        xy = (views.step * padded.T[::-1]).reshape(2, -1, TILE)
        corner = row_column.min(axis=0)
        index = np.full(row_column.max(axis=0) - corner + 1, -1, np.int32)
        index[tuple((row_column - corner).T)] = np.arange(len(row_column))
        pixels = row_column @ (views.shape[1], 1)
        basis = legendre_basis(views.size, np.moveaxis(xy, 0, -1))
        return cls(pixels, np.ascontiguousarray(xy, np.float32), basis, row_column, corner, index)

    @classmethod
    def around(cls, points: np.ndarray, views: BandViews, radius: float) -> tuple[Rays, np.ndarray]:
        """Return the rays within `radius` nm of points (m, 3), and the point nearest to each."""
        image = (points[:, :2] - points[:, 2:] * views.slope) / views.step
        image = image.clip(0, np.array(views.shape[::-1]) - 1)
        radius_px = max(radius / views.step, MIN_RADIUS_PX)
        first = np.maximum(np.floor(image.min(axis=0) - radius_px), 0).astype(int)
        last = np.minimum(image.max(axis=0) + radius_px + 1, views.shape[::-1]).astype(int)
        xy = np.mgrid[first[0] : last[0], first[1] : last[1]].reshape(2, -1).T
        tree = cKDTree(image)
        is_near = np.isfinite(tree.query(xy, distance_upper_bound=radius_px)[0])
        rays = cls.through(xy[is_near, ::-1], views)
        return rays, tree.query(rays.row_column[:, ::-1])[1]

    def shifted_sum(
        self,
        images: np.ndarray,
        shifts: np.ndarray,
        blur: float,
        scan_shape: tuple[int, int],
        part: Rays,
    ) -> np.ndarray:
        """Add up images (B, rays, K, R) along K, each read `shifts` (K, 2) px away along x and y.

        The sums (B, n, R) are those at a `part` of the rays, blurred by a variance of `blur` px
        squared, over 3 x 3 px. Positions without a ray count as dark, and those beyond the scan as
        its border.
        """
        whole = np.rint(shifts[:, ::-1]).astype(int)
        mean = shifts[:, ::-1] - whole
        moment = blur + mean**2
        taps = np.stack([(moment - mean) / 2, 1 - moment, (moment + mean) / 2], axis=2)
        frame = part.row_column, self.corner, self.index, scan_shape
        sums = np.zeros((len(images), len(part.row_column), images.shape[3]), np.float32)
        _add_shifted(images, whole, taps.astype(np.float32), *frame, sums)
        return sums


@compiled(nogil=True, _nrt=False, **VECTORISED)
def _add_shifted(images, whole, taps, row_column, corner, index, scan_shape, sums):
    n_shifts = images.shape[2]
    for ray in range(len(row_column)):
        for k in range(n_shifts):
            for j in range(3):
                row = min(max(row_column[ray, 0] + whole[k, 0] + j - 1, 0), scan_shape[0] - 1)
                for i in range(3):
                    column = row_column[ray, 1] + whole[k, 1] + i - 1
                    y, x = row - corner[0], min(max(column, 0), scan_shape[1] - 1) - corner[1]
                    if 0 <= y < index.shape[0] and 0 <= x < index.shape[1] and index[y, x] >= 0:
                        _add_ray(images, index[y, x], k, taps[k, 0, j] * taps[k, 1, i], sums, ray)


@compiled(inline="always", **VECTORISED)
def _add_ray(images, source, k, weight, sums, target):
    for image in range(len(sums)):
        for view in range(sums.shape[2]):
            sums[image, target, view] += weight * images[image, source, k, view]
