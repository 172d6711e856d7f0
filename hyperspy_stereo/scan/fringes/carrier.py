"""The phase of lattice fringes at each position of a small tile of a scan.

Fringes add the cosine of one phase to some pixels of the detector, and its sine to others. That
phase is the probe's position between the lattice planes: it runs evenly along each row of the scan,
and may jump from row to row. The contrast of a specimen has no such pair of signals.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache

import numpy as np
from scipy import fft, ndimage

N_SIGNALS = 20  # principal components of a tile in which a carrier is sought
TREND_SIGMA_PX = 5.0  # slower changes are left to the specimen
N_ALTERNATIONS = 6  # between the patterns and the phases of the rows
SLOW_SIGMA_PX = 1.3  # of a blur that leaves most of the contrast of dislocations
OVERSAMPLING = 3  # of the frequencies along a row
# Scans without fringes reach a coherence of this factor times the median of all frequencies. Slow
# waves reach more: the second number over the side of a tile in px.
CHANCE_FACTOR, SLOW_COHERENCE = 1.5, 16.0
PHASE_SIGMA_PX = 1.5  # within which the strain hardly changes the phase


@dataclass(frozen=True, eq=False)
class Carrier:
    """The wave that best fits some pair of signals of a tile.

    Attributes
    ----------
    wave : (ny, nx) complex ndarray
        Of modulus 1, with one frequency along all rows.
    signal : (ny, nx) complex ndarray
        The two combinations of the tile's images that are nearest to it.
    slowness : float
        Fraction of the wave's power at frequencies that the images of dislocations have.
    margin : float
        By how much its coherence exceeds what noise and specimen give so slow a wave. The coherence
        is the fraction of the cosine or of the sine that the signal explains, whichever is less.
    """

    wave: np.ndarray
    signal: np.ndarray
    slowness: float
    margin: float

    def followed(self) -> np.ndarray:
        """Return the wave with the phase that strain and an unsteady probe add to it."""
        envelope = ndimage.gaussian_filter(self.signal * self.wave.conj(), PHASE_SIGMA_PX)
        wave = self.wave * _unit(envelope)
        # Noise changes modulus and phase alike, and a probe that shakes only the phase.
        residual = self.signal * wave.conj()
        modulus = np.abs(residual)
        noise = np.var(modulus - ndimage.gaussian_filter(modulus, PHASE_SIGMA_PX))
        scatter = ndimage.gaussian_filter(np.abs(residual - modulus) ** 2, PHASE_SIGMA_PX)
        weight = np.maximum(1 - 2 * noise / (scatter + 1e-12), 0)
        return (wave * np.exp(1j * weight * np.angle(residual))).astype(np.complex64)


def find_carrier(images: np.ndarray, max_slowness: float = 1.0) -> Carrier:
    """Return the carrier with the largest margin in the images (ny, nx, K) of a tile."""
    n_rows, n_columns, _ = images.shape
    signals = _whitened(images)
    frequencies = fft.rfftfreq(OVERSAMPLING * n_columns)
    spectra = fft.rfft(signals, OVERSAMPLING * n_columns, axis=1) / n_columns
    row_phases, patterns = _fit_row_phases(np.ascontiguousarray(spectra.transpose(1, 0, 2)))
    coherence = (np.abs(patterns) ** 2).sum(axis=2) - np.abs((patterns**2).sum(axis=2))

    along_y = np.abs(ndimage.gaussian_filter1d(row_phases, SLOW_SIGMA_PX, axis=2)) ** 2
    along_x = np.exp(-((2 * np.pi * SLOW_SIGMA_PX * frequencies) ** 2))
    slowness = along_y.mean(axis=2) * along_x
    # Parallel lines fit waves of all frequencies fairly well, which raises the median.
    by_chance = CHANCE_FACTOR * np.median(coherence.max(axis=0))
    by_chance += SLOW_COHERENCE * slowness / np.sqrt(n_rows * n_columns)
    margin = np.where(slowness <= max_slowness, coherence - by_chance, -np.inf)

    best = np.unravel_index(margin.argmax(), margin.shape)
    along_row = np.exp(2j * np.pi * frequencies[best[1]] * np.arange(n_columns))
    wave = np.outer(row_phases[best], along_row)
    signal = signals @ patterns[best].conj()
    return Carrier(wave, signal, float(slowness[best]), float(margin[best]))


def blur_tile(images: np.ndarray, sigma: float) -> np.ndarray:
    """Blur the images (ny, nx, K) of a tile by `sigma` px; at this size matrices are fastest."""
    along_y, along_x = (_blur_matrix(side, sigma) for side in images.shape[:2])
    return along_x @ np.tensordot(along_y, images, 1)


@cache
def _blur_matrix(side: int, sigma: float) -> np.ndarray:
    return ndimage.gaussian_filter1d(np.eye(side, dtype=np.float32), sigma, axis=0)


def _fit_row_phases(spectra: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Factor the spectra (F, ny, K) of rows into phases (2, F, ny) and patterns (2, F, K).

    The first axis is that of two starts. The second start is for a phase that hardly changes along
    a row, whose cosine and sine are separate principal components.
    """

    def patterns_for(row_phases: np.ndarray) -> np.ndarray:
        return (row_phases.conj()[:, :, None] @ spectra)[:, :, 0] / spectra.shape[1]

    _, vectors = np.linalg.eigh(spectra.conj().transpose(0, 2, 1) @ spectra)
    second, strongest = np.moveaxis(spectra @ vectors[..., -2:], 2, 0)
    row_phases = _unit(np.array([strongest, strongest + 1j * second]))
    for _ in range(N_ALTERNATIONS):
        # The weaker of cosine and sine is raised to the other, or the phases would collapse.
        patterns = _circular(patterns_for(row_phases))
        row_phases = _unit((spectra @ patterns.conj()[..., None])[..., 0])
    return row_phases, patterns_for(row_phases)


def _whitened(images: np.ndarray) -> np.ndarray:
    """Return the principal components of a tile without its trend, each with a variance of 1."""
    detail = images - blur_tile(images, TREND_SIGMA_PX)
    samples = detail.reshape(-1, images.shape[2])
    variances, vectors = np.linalg.eigh(samples.T @ samples / len(samples))
    scales = np.sqrt(np.maximum(variances, 1e-5 * variances[-1] + 1e-20))
    return detail @ (vectors / scales)[:, -N_SIGNALS:]


def _circular(vectors: np.ndarray) -> np.ndarray:
    """Return the nearest vectors (..., K) with orthonormal real and imaginary parts."""
    major_axis = np.sqrt(_unit((vectors**2).sum(axis=-1, keepdims=True)))
    aligned = vectors / major_axis
    major = aligned.real / (np.linalg.norm(aligned.real, axis=-1, keepdims=True) + 1e-12)
    minor = aligned.imag / (np.linalg.norm(aligned.imag, axis=-1, keepdims=True) + 1e-12)
    return (major + 1j * minor) * major_axis


def _unit(values: np.ndarray) -> np.ndarray:
    return np.exp(1j * np.angle(values))
