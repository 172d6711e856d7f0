"""Rotation, flip and defocus of a specimen that looks the same from every direction of the disc.

A view of incidence u on the detector shows such a specimen displaced by -c u, both taken as
complex numbers. The modulus of c is the parallax at the rim in px, its argument the scan rotation;
a mirrored detector conjugates u. The right c is that with which all views add up most sharply.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import fft, ndimage

from hyperspy_stereo.scan.parallax import MIN_SIGMA_DEG, contrast_of_views, stripe_weights

MAX_FREQUENCY, BLUR_PX = 0.3, 0.7  # cycles per px; finer detail has little but noise
MAX_PARALLAX_PX, COARSE_STEP_PX, FINE_STEP_PX = 40.0, 0.5, 0.15
LAGS = ((1, 0), (0, 1), (2, 0), (0, 2), (2, 2), (2, -2), (4, 0), (0, 4))  # cells, in the search
N_SECTORS = 6  # of the spectrum; each is left out once, which shows astigmatism as an error
MIN_SIGNIFICANCE = 8.0  # standard deviations by which the views agree beyond chance
MIN_FLIP_GAIN = 1.15  # in the agreement; stripes and a sharp focus fit both ways alike
MIN_ERROR_PX = 0.03


@dataclass(frozen=True)
class DiscParallax:
    """How the views of the whole disc move."""

    rotation: float  # degrees, for a specimen beyond the focus
    sigma: float  # degrees
    parallax: float  # px at the rim of the disc
    error: float  # px
    flip: bool
    shows_flip: bool  # whether the other flip fits clearly worse


def disc_parallax(views: np.ndarray, centres: np.ndarray, flip: bool) -> DiscParallax:
    """Measure the parallax of square cells of the disc.

    Parameters
    ----------
    views : (V, Ny, Nx) ndarray
        Counts in each cell.
    centres : (V, 2) ndarray
        x and y of the cells on the detector, disc radii.
    flip : bool
        Whether the detector is taken as mirrored unless the views say otherwise.

    Raises
    ------
    ValueError
        If the views have nothing in common.
    """
    contrast = contrast_of_views(views)
    side = fft.next_fast_len(max(contrast.shape[1:]) + 8, real=True)
    ky, kx = np.meshgrid(fft.fftfreq(side), fft.rfftfreq(side), indexing="ij")
    spectra = fft.rfft2(contrast, (side, side))
    blur = np.exp(-2 * (np.pi * BLUR_PX) ** 2 * (kx**2 + ky**2))
    spectra *= blur * stripe_weights((np.abs(spectra) ** 2).sum(axis=0), kx, ky)
    kept = (np.hypot(kx, ky) < MAX_FREQUENCY) & (kx > 0)
    agreement = _Agreement(spectra[:, kept], kx[kept], ky[kept])

    incidence = centres[:, 0] + 1j * centres[:, 1]
    correlations = _correlations_by_lag(spectra, incidence, side)
    limit = min(MAX_PARALLAX_PX, min(views.shape[1:]) / 3)
    fits = {}
    for mirrored in (flip, not flip):
        start = _coarse_parallax(correlations, mirrored, limit)
        fits[mirrored] = agreement.maximise(incidence.conj() if mirrored else incidence, start)
    if fits[not flip][2] > MIN_FLIP_GAIN * fits[flip][2]:
        flip = not flip
    parallax, error, gain = fits[flip]
    if gain < MIN_SIGNIFICANCE * agreement.chance:
        raise ValueError(
            "The views of the disc have nothing in common but noise. Give the scan rotation, or "
            "use a scan with more contrast or more counts."
        )
    error = float(np.hypot(error, MIN_ERROR_PX))
    sigma = np.hypot(np.rad2deg(np.arctan2(error, abs(parallax))), MIN_SIGMA_DEG)
    rotation = float(np.angle(parallax, deg=True))
    shows_flip = gain > MIN_FLIP_GAIN * fits[not flip][2]
    return DiscParallax(rotation, float(sigma), abs(parallax), error, flip, shows_flip)


def _correlations_by_lag(
    spectra: np.ndarray, incidence: np.ndarray, side: int
) -> list[tuple[complex, np.ndarray]]:
    """Return differences of incidence, each with the correlation of all views that differ by it."""
    differences = incidence[:, None] - incidence
    spacing = np.median(np.sort(np.abs(differences), axis=1)[:, 1])
    correlations = []
    for lag in LAGS:
        first, second = np.nonzero(np.abs(differences / spacing - complex(*lag)) < 0.3)
        if len(first):
            product = (spectra[second] * spectra[first].conj()).sum(axis=0)
            correlation = fft.irfft2(product, (side, side))
            correlations.append((differences[first, second].mean(), correlation))
    return correlations


def _coarse_parallax(
    correlations: list[tuple[complex, np.ndarray]], mirrored: bool, limit: float
) -> complex:
    steps = np.arange(-limit, limit + 0.1, COARSE_STEP_PX)
    trials = (steps + 1j * steps[:, None]).ravel()
    total = np.zeros(len(trials))
    for difference, correlation in correlations:
        shift = trials * (np.conj(difference) if mirrored else difference)
        total += ndimage.map_coordinates(correlation, [shift.imag, shift.real], mode="grid-wrap")
    return complex(trials[total.argmax()])


class _Agreement:
    """How much more power the sum of shifted views has than that of unrelated ones."""

    def __init__(self, spectra: np.ndarray, kx: np.ndarray, ky: np.ndarray) -> None:
        self.spectra = spectra.astype(np.complex64)
        self.k = (2 * np.pi * np.stack([kx, ky])).astype(np.float32)
        self.sector = (np.arctan2(ky, kx) / np.pi * N_SECTORS).round().astype(int) % N_SECTORS
        self.own_power = (np.abs(spectra) ** 2).sum(axis=0)
        self.chance = float(np.linalg.norm(self.own_power))

    def by_sector(self, shifts: np.ndarray) -> np.ndarray:
        phase = np.column_stack([shifts.real, shifts.imag]).astype(np.float32) @ self.k
        total = (self.spectra * (np.cos(phase) - 1j * np.sin(phase))).sum(axis=0)
        return np.bincount(self.sector, np.abs(total) ** 2 - self.own_power, N_SECTORS)

    def maximise(self, incidence: np.ndarray, start: complex) -> tuple[complex, float, float]:
        """Return the best parallax near `start`, its error, and the agreement there."""
        y, x = FINE_STEP_PX * (np.indices((3, 3)).reshape(2, -1) - 1)
        terms = np.column_stack([x * x / 2, x * y, y * y / 2, x, y, np.ones(9)])

        def peak(values: np.ndarray) -> complex:
            xx, xy, yy, *slope, _ = np.linalg.lstsq(terms, values, rcond=None)[0]
            curvatures, axes = np.linalg.eigh([[-xx, -xy], [-xy, -yy]])
            # Where it does not curve down, go uphill by a limited step.
            floor = np.hypot(*slope) / (4 * FINE_STEP_PX) + 1e-30
            return complex(*axes @ (axes.T @ slope / np.maximum(curvatures, floor)))

        for _ in range(6):
            values = np.array([self.by_sector((start + d) * incidence) for d in x + 1j * y])
            step = peak(values.sum(axis=1))
            start += step
            if abs(step) < FINE_STEP_PX / 2:
                break
        without_one = np.array([peak(values.sum(axis=1) - sector) for sector in values.T])
        error = np.sqrt((N_SECTORS - 1) * without_one.var() / 2)
        return start, float(error), float(self.by_sector(start * incidence).sum())
