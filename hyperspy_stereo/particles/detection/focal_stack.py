"""Round spots in the refocused volume of many views of one exposure.

Depths are in px of parallax in the outermost view: a point (x, y, depth) appears at
(x, y) - depth * direction in each view, and the longest direction has length 1.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import product

import numpy as np
from scipy import ndimage as ndi

from hyperspy_stereo.image.focal_series import FocalSeries
from hyperspy_stereo.neural.tiles import binned
from hyperspy_stereo.particles.detection.ground import spread_of

MAX_DEPTH_RADII = 12.0  # beyond it, the width of each detector blurs a particle away
DEPTH_STEP_RADII = 0.6
BACKGROUND_SIGMA_RADII = 2.5
SPOT_SIGMA_RADII = 0.6  # of the Gaussian that responds most to a sphere
MAX_ANISOTROPY = 0.5  # difference of the two curvatures over their sum; 1 on a line or an edge
TEXTURE_WINDOW_RADII = 16.0
MIN_LOCAL_RESPONSE = 0.5  # of the strongest one nearby at any depth, whose blur a spot could be
NEARBY_RADII = 3.0
MAX_TEXTURE_SIGMAS = 4.0  # larger responses are clipped: a particle is not its own texture
TILE_PX = 384  # larger views are refocused tile by tile
MIN_RELATIVE_NOISE = 2e-3  # of the largest contrast, so that images without noise have a threshold


@dataclass(frozen=True, eq=False)
class Views:
    """Views of one exposure in which particles have the same height.

    Attributes
    ----------
    images : (V, H, W) float32 ndarray
        The views.
    directions : (V, 2) ndarray
        Slope of each view over that of the outermost one.
    valid_mask : (H, W) bool ndarray
        Pixels that contain data.
    """

    images: np.ndarray
    directions: np.ndarray
    valid_mask: np.ndarray

    def binned(self, factor: int) -> Views:
        """Return the means of `factor` x `factor` px."""
        images = np.stack([binned(image, factor, crop=True) for image in self.images])
        valid_mask = binned(self.valid_mask, factor, crop=True) > 0.99
        return replace(self, images=images, valid_mask=valid_mask)

    def middle(self, side: int) -> Views:
        """Return the central `side` x `side` px, or less."""
        top, left = (max(size - side, 0) // 2 for size in self.valid_mask.shape)
        window = np.s_[..., top : top + side, left : left + side]
        return replace(self, images=self.images[window], valid_mask=self.valid_mask[window])

    def depths(self, radius: float) -> np.ndarray:
        """Return the depths at which particles of `radius` px are looked for."""
        max_depth = min(MAX_DEPTH_RADII * radius, min(self.valid_mask.shape) / 3)
        step = DEPTH_STEP_RADII * radius
        n_steps = int(np.ceil(max_depth / step))
        return step * np.arange(-n_steps, n_steps + 1)

    def without_background(self, radius: float) -> np.ndarray:
        """Return the images minus what is much wider than a `radius` (px); 0 where invalid."""
        sigma = BACKGROUND_SIGMA_RADII * radius
        valid = self.valid_mask.astype(np.float32)
        down = ndi.gaussian_filter1d(np.eye(valid.shape[0], dtype=np.float32), sigma)
        along = ndi.gaussian_filter1d(np.eye(valid.shape[1], dtype=np.float32), sigma)
        coverage = np.maximum(down.T @ valid @ along, 1e-6)
        background = down.T @ (self.images * valid) @ along / coverage
        return (self.images - background) * valid

    def noise(self, detail: np.ndarray) -> np.ndarray:
        """Return the standard deviation (V,) of a pixel of `detail`, texture included."""
        samples = detail[:, self.valid_mask]
        samples = samples[:, :: max(1, samples.shape[1] // 5000)]
        # The median misjudges views of a few electrons, whose values are whole numbers.
        limit = np.quantile(np.abs(samples), 0.95, axis=1, keepdims=True)
        noise = np.clip(samples, -limit, limit).std(axis=1).astype(float)
        return np.maximum(noise, max(MIN_RELATIVE_NOISE * float(np.abs(detail).max()), 1e-12))


def find_spots(
    views: Views, detail: np.ndarray, noise: np.ndarray, radius: float, threshold: float
) -> np.ndarray:
    """Return x, y, depth and significance (n, 4) of round spots; dark ones have a negative one.

    Parameters
    ----------
    views : Views
        Source of the directions and the valid pixels.
    detail : (V, H, W) ndarray
        The images without their background.
    noise : (V,) ndarray
        Standard deviation of a pixel of each view.
    radius : float
        Radius of the spots, px.
    threshold : float
        Least significance, in standard deviations of the texture around a spot.
    """
    depths = views.depths(radius)
    weights = (noise**-2 / np.sum(noise**-2)).astype(np.float32)
    margin = int(depths[-1] + TEXTURE_WINDOW_RADII * radius / 2)
    height, width = views.valid_mask.shape
    spots = [np.zeros((0, 4))]
    for top, left in product(range(0, height, TILE_PX), range(0, width, TILE_PX)):
        rows = slice(max(top - margin, 0), top + TILE_PX + margin)
        columns = slice(max(left - margin, 0), left + TILE_PX + margin)
        valid_mask = views.valid_mask[rows, columns]
        if not valid_mask.any():
            continue
        weighted = detail[:, rows, columns] * weights[:, None, None]
        response, is_round = _curvature(_focal_stack(weighted, views.directions, depths), radius)
        texture = _texture(response, valid_mask, radius)
        strength = np.abs(response)
        strongest = ndi.maximum_filter(strength.max(axis=0), 2 * round(NEARBY_RADII * radius) + 1)
        is_strong = strength > np.maximum(threshold * texture, MIN_LOCAL_RESPONSE * strongest)
        voxels = _local_maxima(strength, is_strong & is_round & valid_mask)
        x = voxels[2] + columns.start
        y = voxels[1] + rows.start
        in_tile = (x // TILE_PX == left // TILE_PX) & (y // TILE_PX == top // TILE_PX)
        significance = response[voxels] / texture[voxels]
        spots.append(np.column_stack([x, y, depths[voxels[0]], significance])[in_tile])
    return np.vstack(spots)


def _focal_stack(images: np.ndarray, directions: np.ndarray, depths: np.ndarray) -> np.ndarray:
    """Return the sums (D, H, W) of views without background, in focus at each of the `depths`."""
    framed = np.pad(images, ((0, 0), (1, 1), (1, 1)))  # so that zeros continue the views
    series = FocalSeries(framed, directions, max_depth=depths[-1] / 2)  # margins add up
    return np.stack([series.image(depth)[1:-1, 1:-1] for depth in depths])


def _curvature(planes: np.ndarray, radius: float) -> tuple[np.ndarray, np.ndarray]:
    """Return the response (D, H, W) to bright spots of `radius` px, and where it is round.

    The response is the Laplacian of a Gaussian.
    """
    sigma = SPOT_SIGMA_RADII * radius
    smooth = ndi.gaussian_filter(planes, (0, sigma, sigma), mode="constant")
    xx = ndi.correlate1d(smooth, [1, -2, 1], axis=2, mode="constant")
    yy = ndi.correlate1d(smooth, [1, -2, 1], axis=1, mode="constant")
    xy = np.gradient(np.gradient(smooth, axis=1), axis=2)
    is_round = (xx - yy) ** 2 + 4 * xy**2 < (MAX_ANISOTROPY * (xx + yy)) ** 2
    return -(xx + yy), is_round


def _texture(response: np.ndarray, valid_mask: np.ndarray, radius: float) -> np.ndarray:
    """Return the standard deviation of a response around each voxel, at least that of its plane."""
    window = int(TEXTURE_WINDOW_RADII * radius)
    valid = valid_mask.astype(np.float32)
    coverage = np.maximum(ndi.uniform_filter(valid, window), 1e-6)
    floor = max(MIN_RELATIVE_NOISE * float(np.abs(response).max()), 1e-12)
    texture = np.empty_like(response)
    for local, plane in zip(texture, response, strict=True):
        overall = max(spread_of(plane[valid_mask]), floor)
        power = np.minimum(plane**2, (MAX_TEXTURE_SIGMAS * overall) ** 2) * valid
        local[:] = np.sqrt(np.maximum(ndi.uniform_filter(power, window) / coverage, overall**2))
    return texture


def _local_maxima(volume: np.ndarray, candidates: np.ndarray) -> tuple[np.ndarray, ...]:
    """Return plane, row and column of the `candidates` that are maxima between the outer planes."""
    voxels = np.argwhere(candidates[1:-1]) + np.array([1, 0, 0])
    last = np.array(volume.shape) - 1
    for step in np.ndindex(3, 3, 3):
        neighbours = np.clip(voxels + step - 1, 0, last)
        voxels = voxels[volume[tuple(voxels.T)] >= volume[tuple(neighbours.T)]]
    return tuple(voxels.T)
