"""What a real background and real shapes do to a matched filter, measured in the image itself."""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray
from scipy import ndimage as ndi

from hyperspy_stereo.neural.tiles import binned
from hyperspy_stereo.particles.detection import ground
from hyperspy_stereo.particles.profile import ParticleShape, template

WINDOW_PX = 256  # of the binned residual's middle, in which dips are counted
MIN_DIPS = 3  # that white noise does not explain, from which a residual counts as textured
BUMPS_OVER_DIPS = 3.0  # membranes and debris rise further than the dips beside them fall
MAX_FLOOR = 0.45  # of the typical height: what is higher may be a particle on any background


def excess_noise(response: NDArray) -> float:
    """Return the standard deviation of a filter's response over that in white noise, at least 1."""
    samples = np.sort(response[:: max(1, response.size // 30_000)], axis=None)
    fractions = np.array([0.023, 0.159, 0.25, 0.75])
    lowest, low, first_quartile, third_quartile = samples[(fractions * len(samples)).astype(int)]
    # A textured background spreads the responses more than white noise. So do particles that are
    # still in the image, but hardly in the lower tail, between -2 and -1 standard deviations.
    return max(float(min((third_quartile - first_quartile) / 1.349, low - lowest)), 1.0)


def typical_height(params: NDArray) -> float:
    """Return the median height of particles (N, 5), weighted so that faint bumps hardly count."""
    height = np.maximum(params[:, 3], 1e-15)
    # A few very bright ones, such as unresolved clusters, must not outweigh the rest.
    cap = np.sort(height)[-min(5, (len(height) + 1) // 2)]
    weights = np.minimum(height, cap) ** 2
    return float(np.quantile(height, 0.5, weights=weights, method="inverted_cdf"))


def height_floor(residual: NDArray, params: NDArray, shape: ParticleShape) -> float:
    """Return the height below which a spot may be texture or misfit; 0 in white noise.

    Particles have one sign only, so the dips of the residual (H, W) show how large bumps get.
    """
    if len(params) == 0:
        return 0.0
    factor = max(1, int(shape.radius // 2.5))
    side_px = WINDOW_PX * factor
    top, left = (max(side - side_px, 0) // 2 for side in residual.shape)
    middle = residual[top : top + side_px, left : left + side_px]
    coarse = binned(middle, factor, crop=True)
    kernel, gain = template(shape.binned(factor))
    heights = ground.correlate(coarse, kernel) / gain
    noise = ground.noise_level(middle) / factor * np.sqrt((kernel**2).sum()) / gain
    is_deep = heights < -noise * ground.threshold(kernel, coarse.size, 0.01)
    if not is_deep.any():
        return 0.0
    dips = -heights[is_deep & (heights == ndi.minimum_filter(heights, 3))]
    if len(dips) < MIN_DIPS:
        return 0.0
    depth = float(np.sort(dips)[-MIN_DIPS])
    return min(BUMPS_OVER_DIPS * depth, MAX_FLOOR * typical_height(params))
