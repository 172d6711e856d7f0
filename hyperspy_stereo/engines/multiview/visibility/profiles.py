"""Profiles of an image across a line, and the contrast that they contain."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

NOISE_SIGMA_PX = 0.7


def sample_profiles(
    image: np.ndarray, positions: np.ndarray, normals: np.ndarray, radius: float, order: int = 1
) -> np.ndarray:
    """Return the values (2 radius + 1, n) of an image across n positions, one pixel apart."""
    offsets = np.arange(-radius, radius + 1)
    x, y = np.moveaxis(positions + offsets[:, None, None] * normals, 2, 0)
    return ndimage.map_coordinates(image, [y, x], order=order, mode="nearest")


def measure_amplitude(short_means: np.ndarray, long_means: np.ndarray) -> np.ndarray:
    """Return the contrast (n,) of profiles that were averaged over a short and a long stretch.

    Residual contrast changes sign with depth, and cancels over the long stretch. The short stretch
    is for lines whose own contrast oscillates.
    """
    return np.cbrt(np.ptp(short_means, axis=0) * np.ptp(long_means, axis=0) ** 2)


def filter_ridges(profiles: np.ndarray, sigma: float, centres: np.ndarray) -> np.ndarray:
    """Return the height (len(centres), n) of a ridge of a width at offsets from the middle, px."""
    offsets = np.arange(len(profiles)) - len(profiles) // 2
    squared = ((offsets - centres[:, None]) / sigma) ** 2
    wavelets = (1 - squared) * np.exp(-squared / 2)
    wavelets -= wavelets.mean(axis=1, keepdims=True)
    return wavelets @ profiles / sigma
