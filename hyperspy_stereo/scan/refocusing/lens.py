"""The aberrations of the probe, from how the views of a scan move with their incidence.

A view of incidence u (disc radii, in the frame of the views) shows the specimen displaced by -s(u).
The shift s is a sum of five terms, each counted in px at the rim of the disc. The right one is that
with which the views add up most sharply.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import fft, ndimage

from hyperspy_stereo.runtime.threads import in_threads, one_blas_thread
from hyperspy_stereo.scan.light_field import N_ROWS

MAX_DEFOCUS_PX, MAX_SPHERICAL_PX = 40.0, 20.0
DEFOCUS_STEP_PX, SPHERICAL_STEP_PX = 0.5, 1.5  # of the search
MAX_FREQUENCY, BLUR_PX = 0.25, 0.8  # cycles per px; finer detail has little but noise
MAX_PAIRS = 600  # of views, in the search
N_SECTORS = 8  # of the spectrum; each is left out once, which gives the errors
MAX_ITERATIONS, MAX_STEP_PX, CONVERGED_PX = 12, 1.0, 0.01
# An aberration is corrected if it exceeds both this many of its errors and a least shift.
MIN_SIGMAS, MIN_SPHERICAL_PX, MIN_ASTIGMATISM_PX = 3.0, 0.7, 0.1
MIN_SEARCH_GAIN = 1.08  # in the agreement, for which the search leaves a perfect lens
SPHERICAL_AS_DEFOCUS = 0.56  # slope of the straight line nearest to a cubic along a diameter
DEFOCUS, TWIST, AXIAL, DIAGONAL, SPHERICAL = range(5)


@dataclass(frozen=True)
class Lens:
    """Shifts of the views at the rim of the disc, px. What was not measured clearly is 0."""

    defocus: float = 0.0  # of the sharpest depth, for the middle of the disc
    astigmatism: complex = 0j  # its argument is twice the azimuth of the larger defocus
    spherical: float = 0.0
    spherical_error: float = 0.0

    def shifts(self, incidence: np.ndarray) -> np.ndarray:
        """Return the shifts (..., 2) that undo the aberrations at `incidence`, defocus apart."""
        values = [self.astigmatism.real, self.astigmatism.imag, self.spherical]
        return np.tensordot(values, _terms(incidence)[AXIAL:], 1)

    def in_units(self, step: float, convergence_angle: float) -> dict[str, float]:
        """Return C3 and the astigmatism in the unit of `step`, and its azimuth in degrees."""
        slope = np.tan(convergence_angle / 1000)
        return {
            "spherical_aberration": self.spherical * step / slope**3,
            "astigmatism": abs(self.astigmatism) * step / slope,
            "astigmatism_azimuth": float(np.angle(self.astigmatism, deg=True) / 2 % 180),
        }


@one_blas_thread()
def measure_lens(
    contrast: np.ndarray, incidence: np.ndarray, rows: np.ndarray | None = None
) -> Lens:
    """Measure the defocus and the aberrations.

    Parameters
    ----------
    contrast : (n, V, H, W) ndarray
        Parts of the views, without their background, each weighted by how much it is to count.
    incidence : (V, 2) ndarray
        x and y of each view, disc radii.
    rows : (V,) int ndarray, optional
        For a crystal, the row of each view in the light field. Only views of one row
        show the same picture, and to them astigmatism looks like a defocus and a rotation: it
        stays 0.
    """
    groups = np.zeros(len(incidence), int) if rows is None else rows
    spectra = _Spectra(contrast, groups)
    terms = _terms(incidence if rows is None else _mean_incidence(incidence, rows))
    free = [DEFOCUS, TWIST, SPHERICAL] + [AXIAL, DIAGONAL] * (rows is None)
    start = _search(spectra, terms, min(contrast.shape[2:]) / 3)
    values, errors = spectra.maximise(terms, start, free)

    spherical_error = float(errors[SPHERICAL])
    if abs(values[SPHERICAL]) < max(MIN_SIGMAS * spherical_error, MIN_SPHERICAL_PX):
        values[DEFOCUS] += SPHERICAL_AS_DEFOCUS * values[SPHERICAL]
        values[SPHERICAL] = 0
        free.remove(SPHERICAL)
        values, errors = spectra.maximise(terms, values, free)
    astigmatism = complex(values[AXIAL], values[DIAGONAL])
    least = max(MIN_SIGMAS * errors[[AXIAL, DIAGONAL]].max(), MIN_ASTIGMATISM_PX)
    astigmatism = astigmatism if abs(astigmatism) > least else 0j
    return Lens(float(values[DEFOCUS]), astigmatism, float(values[SPHERICAL]), spherical_error)


def _mean_incidence(incidence: np.ndarray, rows: np.ndarray) -> np.ndarray:
    """Return about where the electrons of the views of a light field came from.

    Some were diffracted from the other side of the band, so the mean lies nearer to its middle.
    """
    from_middle = np.abs(rows - (N_ROWS - 1) / 2)
    middle = incidence[from_middle < from_middle.min() + 1].mean(axis=0)
    row_means = np.array([incidence[rows == row].mean(axis=0) for row in rows])
    return incidence - (row_means - middle) / 2


def _terms(incidence: np.ndarray) -> np.ndarray:
    """Return the shifts (5, ..., 2) by a defocus, a rotation, two astigmatisms and C3."""
    u, v = np.moveaxis(incidence, -1, 0)
    squared = u**2 + v**2
    terms = [(u, v), (-v, u), (u, -v), (v, u), (squared * u, squared * v)]
    return np.moveaxis(np.array(terms, float), 1, -1)


class _Spectra:
    """The low frequencies of views, and how much more power their sums have than unrelated ones."""

    def __init__(self, contrast: np.ndarray, groups: np.ndarray) -> None:
        self.side = fft.next_fast_len(max(contrast.shape[2:]) + 8, real=True)
        ky, kx = fft.fftfreq(self.side), fft.rfftfreq(self.side)
        self.kept_rows = np.flatnonzero(np.abs(ky) < MAX_FREQUENCY)
        self.ky, self.kx = 2 * np.pi * ky[self.kept_rows], 2 * np.pi * kx[kx < MAX_FREQUENCY]
        squared = self.ky[:, None] ** 2 + self.kx**2
        window = np.exp(-0.5 * BLUR_PX**2 * squared)
        window[:, 0] *= np.sqrt(0.5)  # all other columns stand for their conjugates too
        along_x = fft.rfft(contrast.astype(np.float32), self.side)[..., : len(self.kx)]
        self.values = fft.fft(along_x, self.side, axis=2)[:, :, self.kept_rows]
        self.values *= window.astype(np.float32)
        self.groups = groups
        angle = np.arctan2(self.ky[:, None], self.kx)
        self.sectors = (angle / np.pi * N_SECTORS).round().astype(int).ravel() % N_SECTORS

    def correlation(self, first: int, second: int) -> np.ndarray:
        """Return the periodic correlation of two views, by how far the first is moved."""
        product = np.zeros((self.side, len(self.kx)), np.complex64)
        product[self.kept_rows] = (self.values[:, first].conj() * self.values[:, second]).sum(
            axis=0
        )
        return fft.irfft2(product, (self.side, self.side))

    def maximise(
        self, terms: np.ndarray, start: np.ndarray, free: list[int]
    ) -> tuple[np.ndarray, np.ndarray]:
        """Return the five coefficients near `start` that agree best, and their standard errors."""
        values, errors = start.copy(), np.zeros(len(start))
        for _ in range(MAX_ITERATIONS):
            gradients, curvatures = self._derivatives(np.tensordot(values, terms, 1), terms[free])
            step = _uphill(gradients.sum(axis=0), curvatures.sum(axis=0))
            values[free] += step
            if np.abs(step).max() < CONVERGED_PX:
                break
        without_one = [
            _uphill(gradients.sum(axis=0) - gradient, curvatures.sum(axis=0) - curvature)
            for gradient, curvature in zip(gradients, curvatures, strict=True)
        ]
        errors[free] = np.sqrt((N_SECTORS - 1) * np.var(without_one, axis=0))
        return values, errors

    def _derivatives(self, shifts: np.ndarray, terms: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """Return the gradient of the agreement and its negative Hessian, for each sector."""
        down = np.exp(-1j * np.outer(shifts[:, 1], self.ky)).astype(np.complex64)
        right = np.exp(-1j * np.outer(shifts[:, 0], self.kx)).astype(np.complex64)
        moved = (self.values * (down[:, :, None] * right[:, None])).reshape(
            *self.values.shape[:2], -1
        )
        k = np.reshape(np.meshgrid(self.kx, self.ky), (2, -1)).astype(np.float32)
        gradient = np.zeros((len(terms), k.shape[1]))
        curvature = np.zeros((len(terms), *gradient.shape))
        for group in np.unique(self.groups):
            members = self.groups == group
            views, rates = moved[:, members], terms[:, members].astype(np.float32) @ k
            with_sum = (views * views.sum(axis=1, keepdims=True).conj()).sum(axis=0)
            moments = np.einsum("pvk,nvk->npk", rates, views)
            gradient += (rates * with_sum.imag).sum(axis=1)
            curvature += np.einsum("pvk,qvk->pqk", rates * with_sum.real, rates)
            curvature -= np.einsum("npk,nqk->pqk", moments, moments.conj()).real
        by_sector = np.eye(N_SECTORS)[self.sectors]
        return (gradient @ by_sector).T, (curvature @ by_sector).transpose(2, 0, 1)


def _uphill(gradient: np.ndarray, curvature: np.ndarray) -> np.ndarray:
    """Return Newton's step; where the agreement does not curve down, a limited one uphill."""
    curvatures, axes = np.linalg.eigh(curvature)
    slopes = axes.T @ gradient
    return axes @ (slopes / np.maximum(curvatures, np.abs(slopes) / MAX_STEP_PX + 1e-30))


def _search(spectra: _Spectra, terms: np.ndarray, max_shift: float) -> np.ndarray:
    """Return the defocus and the spherical aberration at which pairs of views correlate best."""
    same_group = np.triu(spectra.groups[:, None] == spectra.groups, 1)
    pairs = np.random.default_rng(0).permutation(np.argwhere(same_group))[:MAX_PAIRS]
    limit = min(MAX_DEFOCUS_PX, max_shift)
    n_steps = int(min(MAX_SPHERICAL_PX, max_shift) / SPHERICAL_STEP_PX)
    mean_defocus, spherical = np.meshgrid(
        np.arange(-limit, limit, DEFOCUS_STEP_PX),
        SPHERICAL_STEP_PX * np.arange(-n_steps, n_steps + 1),
    )
    trials = np.zeros((spherical.size, len(terms)))
    trials[:, SPHERICAL] = spherical.ravel()
    trials[:, DEFOCUS] = (mean_defocus - SPHERICAL_AS_DEFOCUS * spherical).ravel()

    def agreement_of(pair: np.ndarray) -> np.ndarray:
        first, second = pair
        x, y = (trials @ (terms[:, first] - terms[:, second])).T + spectra.side // 2
        correlation = fft.fftshift(spectra.correlation(first, second))
        return ndimage.map_coordinates(correlation, [y, x], order=1)

    agreement = sum(in_threads(agreement_of, pairs), np.zeros(len(trials)))
    if not agreement.any():
        return np.zeros(len(terms))
    agreement[trials[:, SPHERICAL] != 0] /= MIN_SEARCH_GAIN
    return trials[agreement.argmax()]
