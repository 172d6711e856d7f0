"""How well the images of segments add up to sharp objects, such as particles, at any depths."""

from __future__ import annotations

import numpy as np
from scipy import fft, ndimage

N_ROTATIONS = 72
DETAIL_SIGMAS_PX = (1.0, 4.0)  # between which the images are compared
MAX_PARALLAX_PX = 24  # of the outermost segment
MIN_PARALLAX_PX = 1.0  # nearer to the focus, all arrangements fit alike
PARALLAX_STEP_PX = 0.5
UPSAMPLING = 4  # of the correlations
FAR_SIDE_WEIGHT = 0.75  # of objects before the focus; it lets the side with most objects win
SIGNIFICANT_FRACTION = 0.04  # of the sharpness of the best rotation
NOISE_SIGMAS = 12.0  # of a correlation by chance, whose square is significant


class ParallaxScorer:
    """A `Scorer` for the images (S, H, W) of segments with some `directions` (S, 2).

    Each object adds to the correlation of two images at its parallax. In the true arrangement, all
    pairs of images agree on the depths at which there are objects.
    """

    def __init__(self, images: np.ndarray, directions: np.ndarray) -> None:
        self._radius = min(2 * MAX_PARALLAX_PX, min(images.shape[1:]) // 2 - 1)
        self._first, self._second = np.triu_indices(len(images), 1)
        self._correlations = self._correlate(images)

        points = directions @ (1, 1j) / np.hypot(*directions.T).max()
        baselines = points[self._second] - points[self._first]
        parallaxes = np.arange(MIN_PARALLAX_PX, self._radius / 2, PARALLAX_STEP_PX)
        turns = np.exp(2j * np.pi * np.arange(N_ROTATIONS) / N_ROTATIONS)
        shifts = -turns[:, None, None] * parallaxes[:, None] * baselines
        self._rows = np.rint(UPSAMPLING * (shifts.imag + self._radius)).astype(int)
        self._columns = np.rint(UPSAMPLING * (shifts.real + self._radius)).astype(int)

        chance = NOISE_SIGMAS**2 * len(parallaxes) / (images[0].size * len(baselines))
        self._unit = chance + SIGNIFICANT_FRACTION * self._sharpness(np.arange(len(images))).max()

    def __call__(self, order: np.ndarray) -> np.ndarray:
        return self._sharpness(order) / self._unit

    def _sharpness(self, order: np.ndarray) -> np.ndarray:
        first, second = order[self._first], order[self._second]
        pairs = np.zeros((len(order), len(order)), int)
        pairs[self._first, self._second] = pairs[self._second, self._first] = range(len(first))
        # The correlation of the second image with the first is the opposite one.
        last = self._correlations.shape[1] - 1
        rows = np.where(first < second, self._rows, last - self._rows)
        columns = np.where(first < second, self._columns, last - self._columns)
        by_depth = self._correlations[pairs[first, second], rows, columns].mean(axis=2)
        beyond_focus = np.sum(by_depth.clip(0) ** 2, axis=1)
        return beyond_focus + FAR_SIDE_WEIGHT * np.roll(beyond_focus, N_ROTATIONS // 2)

    def _correlate(self, images: np.ndarray) -> np.ndarray:
        """Return the correlation of each pair of images, by the shift of the second one."""
        images = images.astype(np.float32)
        fine, coarse = (ndimage.gaussian_filter(images, (0, s, s)) for s in DETAIL_SIGMAS_PX)
        detail = fine - coarse
        detail /= np.maximum(np.linalg.norm(detail, axis=(1, 2), keepdims=True), 1e-30)
        spectra = fft.fft2(detail)
        # An image may show dark what the first one shows bright.
        with_first = fft.ifft2(spectra[0].conj() * spectra).real
        spectra[with_first.max(axis=(1, 2)) < -with_first.min(axis=(1, 2))] *= -1
        shifts = np.arange(-UPSAMPLING * self._radius, UPSAMPLING * self._radius + 1) / UPSAMPLING
        down, across = (
            np.exp(2j * np.pi * np.outer(shifts, fft.fftfreq(size))).astype(np.complex64) / size
            for size in images.shape[1:]
        )
        pairs = zip(spectra[self._first], spectra[self._second], strict=True)
        return np.array([(down @ (one.conj() * other) @ across.T).real for one, other in pairs])
