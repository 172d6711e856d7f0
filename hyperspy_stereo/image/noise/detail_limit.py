"""The finest detail that an image shows above its white noise."""

from __future__ import annotations

import numpy as np
from scipy import fft

TILE_PX = 64
N_TILES = 8  # along each side
MIN_NOISE_FREQUENCY = 0.4  # 1/px, from which the power is taken for that of the noise
MIN_POWER_RATIO = 2.0  # over the noise, at which the detail is as strong as the noise


def measure_detail_limit(image: np.ndarray) -> float:
    """Return the highest spatial frequency, in 1/px, at which an image has more detail than noise.

    It is about 0.35 in an image without white noise, whose power falls up to the last frequency.
    """
    side = min(TILE_PX, *image.shape)
    tops, lefts = (np.unique(np.linspace(0, n - side, N_TILES).astype(int)) for n in image.shape)
    tiles = np.array([image[y : y + side, x : x + side] for y in tops for x in lefts], float)
    tiles -= tiles.mean(axis=(1, 2), keepdims=True)
    window = np.hanning(side)
    power = np.mean(np.abs(fft.rfft2(tiles * np.outer(window, window))) ** 2, axis=0)

    frequencies = np.hypot(fft.fftfreq(side)[:, None], fft.rfftfreq(side))
    rings = np.rint(side * frequencies).astype(int).ravel()
    profile = (np.bincount(rings, power.ravel()) / np.bincount(rings))[: side // 2 + 1]
    noise = profile[round(MIN_NOISE_FREQUENCY * side) :].mean()
    last_ring = np.flatnonzero(profile > MIN_POWER_RATIO * noise).max(initial=1)
    return float(last_ring + 0.5) / side
