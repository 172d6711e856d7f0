"""Whether the images of segments are intensities, or their negatives or differences."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

MAX_DIFFERENCE_CORRELATION = -0.98  # two intensities have independent noise
FINEST_DETAIL = np.outer([1, -2, 1], [1, -2, 1])  # a filter that passes little but noise
PIXELS_PER_SAMPLE = 2.3  # after that filter, for one independent value
MAX_NOISE, MAX_BRIGHTNESS = 3.0, 2.5  # in their usual sizes; more is clipped
LAPLACIAN = np.array([[0, 1, 0], [1, -4, 1], [0, 1, 0]])
# The finest detail over that of white noise. With less than the first, the detail is that of the
# specimen; with less than the second, it does not even tell the noise of a whole image.
MIN_WHITENESS, MIN_ROUGH_WHITENESS = 0.9, 0.45
MIN_NOISE_RATIO = 2.0  # of the variances of two segments, from which their means are compared
RING_WEIGHT = 5.0  # of that comparison, in standard deviations
MIN_INVERSION_SIGMAS = 3.5


def find_opposite_images(images: np.ndarray) -> tuple[int, int] | None:
    """Return two images (S, H, W) that are each other's negatives, as A-C and C-A are."""
    # In a bent foil, one segment gains what another loses; only their noise tells them apart.
    noise = _filter(images.astype(float), FINEST_DETAIL).reshape(len(images), -1)
    noise /= np.maximum(np.linalg.norm(noise, axis=1, keepdims=True), 1e-300)
    correlations = noise @ noise.T
    first, second = np.unravel_index(correlations.argmin(), correlations.shape)
    is_opposite = correlations[first, second] < MAX_DIFFERENCE_CORRELATION
    return (int(first), int(second)) if is_opposite else None


def are_inverted(images: np.ndarray) -> bool:
    """Return whether the images (S, H, W) clearly fall as the number of electrons rises.

    Lines are dark in some segments and bright in others, and so do not tell. Shot noise does: it
    grows with the electrons, both within an image and from a small segment to a large one.
    """
    images = images[np.ptp(images, axis=(1, 2)) > 0].astype(float)
    if len(images) < 2:
        return False
    noise = np.abs(_filter(images, FINEST_DETAIL))
    levels = noise.mean(axis=(1, 2))
    if levels.min() == 0:
        return False
    coarser_levels = np.abs(_filter(images, LAPLACIAN)).mean(axis=(1, 2))
    ratio_if_white = np.linalg.norm(FINEST_DETAIL) / np.linalg.norm(LAPLACIAN)
    whiteness = np.mean(levels / coarser_levels) / ratio_if_white
    if whiteness < MIN_ROUGH_WHITENESS:
        return False

    evidence = 0.0  # in standard deviations
    if whiteness > MIN_WHITENESS:
        brightness = _filter(images, np.abs(FINEST_DETAIL))
        brightness -= brightness.mean(axis=(1, 2), keepdims=True)
        brightness /= brightness.std(axis=(1, 2), keepdims=True)
        relative_noise = (noise / levels[:, None, None]).clip(max=MAX_NOISE)
        correlation = _correlate(relative_noise, brightness.clip(-MAX_BRIGHTNESS, MAX_BRIGHTNESS))
        evidence += correlation * np.sqrt(noise.size / PIXELS_PER_SAMPLE)
    if len(images) > 4 and (levels.max() / levels.min()) ** 2 > MIN_NOISE_RATIO:
        evidence += RING_WEIGHT * _correlate(levels**2, images.mean(axis=(1, 2))) ** 3
    return bool(evidence < -MIN_INVERSION_SIGMAS)


def _filter(images: np.ndarray, kernel: np.ndarray) -> np.ndarray:
    return ndimage.convolve(images, kernel[None])[:, 1:-1, 1:-1]


def _correlate(first: np.ndarray, second: np.ndarray) -> float:
    if np.ptp(first) == 0 or np.ptp(second) == 0:
        return 0.0
    return float(np.corrcoef(first.ravel(), second.ravel())[0, 1])
