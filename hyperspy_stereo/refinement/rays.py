"""Positions of the scan in the tiles in which they are simulated, and images made of them."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from hyperspy_stereo.compiled import compiled
from hyperspy_stereo.refinement.foil import legendre_basis
from hyperspy_stereo.refinement.views import BandViews
from hyperspy_stereo.simulation.contrast.lanes import LANES, add_scaled_lanes
from hyperspy_stereo.simulation.contrast.row_propagation import TILE, VECTORISED, aligned_zeros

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
        nearest = np.full((last - first)[::-1], -1)
        _mark_nearest(image - first, radius_px, np.full(nearest.shape, radius_px**2), nearest)
        rays = cls.through(np.argwhere(nearest >= 0) + first[::-1], views)
        return rays, nearest[tuple((rays.row_column - first[::-1]).T)]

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
        n_rows = images.shape[3]
        sums = aligned_zeros(len(images) * len(part.pixels), n_rows + -n_rows % LANES)
        sums = sums.reshape(len(images), len(part.pixels), -1)
        _add_shifted(images.ravel(), images.shape, whole, taps.astype(np.float32), *frame, sums)
        return sums[..., :n_rows]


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


@compiled(nogil=True, _nrt=False, **VECTORISED)
def _add_shifted(images, shape, whole, taps, row_column, corner, index, scan_shape, sums):
    n_images, n_rays, n_shifts, n_rows = shape
    top, left = corner[0], corner[1]
    for image in range(n_images):
        for k in range(n_shifts):
            for tap in range(9):
                j, i = divmod(tap, 3)
                weight = taps[k, 0, j] * taps[k, 1, i]
                down, right = whole[k, 0] + j - 1, whole[k, 1] + i - 1
                for ray in range(len(row_column)):
                    y = min(max(row_column[ray, 0] + down, 0), scan_shape[0] - 1) - top
                    x = min(max(row_column[ray, 1] + right, 0), scan_shape[1] - 1) - left
                    if 0 <= y < index.shape[0] and 0 <= x < index.shape[1] and index[y, x] >= 0:
                        start = ((image * n_rays + index[y, x]) * n_shifts + k) * n_rows
                        _add_ray(images, start, weight, sums[image, ray])


@compiled(inline="always", **VECTORISED)
def _add_ray(images, start, weight, sums):
    """Add whole vectors, as the rows are too few for a fast loop; the surplus is cut off later."""
    if start + len(sums) <= len(images):
        for first in range(0, len(sums), LANES):
            add_scaled_lanes(sums, first, images, start + first, weight)
    else:
        for row in range(len(images) - start):
            sums[row] += weight * images[start + row]
