"""What a slice of atoms does to a wave, for scattering into large angles.

The phase that a heavy atom adds is several radians within 0.05 Angstrom of its nucleus. If the
potential is cut off at the frequencies of a usual grid before it is exponentiated, a fifth too much
is scattered onto a dark-field detector. So each element's transmission is computed once on a radial
grid that resolves the nucleus, and only then cut off.
"""

from __future__ import annotations

from functools import lru_cache

import numpy as np
from scipy import fft
from scipy.constants import c, e, m_e

from hyperspy_stereo.columns.multislice import frequencies_squared, spread, wavelength

RADII_ANGSTROM = np.geomspace(1e-7, 1e5, 2**13)  # of the Hankel transforms
# In 1/Angstrom. Channelling electrons move sideways, and reach the detector from beyond its rim.
FREQUENCY_MARGIN, MIN_FREQUENCY = 2.0, 8.0


def choose_grid(outer_frequency: float) -> float:
    """Return the step in Angstrom for a detector that ends at a frequency in 1/Angstrom."""
    largest = max(outer_frequency + FREQUENCY_MARGIN, MIN_FREQUENCY)
    return 1 / (3 * largest)  # products of waves must not fold back


def transmit(
    element: str,
    positions: np.ndarray,
    shape: tuple[int, int],
    grid: tuple[float, float],
    beam_energy: float,
) -> np.ndarray:
    """Return the transmission of atoms at `positions` (n, 2) in Angstrom, which do not overlap.

    `grid` is the step between rows and between columns in Angstrom, and `beam_energy` is in keV.
    """
    density = spread(positions / grid[::-1], np.ones(len(positions)), shape)
    spectrum = fft.fft2(density) * _scattered_spectrum(element, shape, grid, beam_energy)
    return np.asarray(1 + fft.ifft2(spectrum, overwrite_x=True))


@lru_cache(maxsize=8)
def _scattered_spectrum(
    element: str, shape: tuple[int, int], grid: tuple[float, float], beam_energy: float
) -> np.ndarray:
    """Return the transmission of an atom less one, as a factor on the spectrum of its position."""
    frequencies = np.sqrt(frequencies_squared(shape, grid))
    spectrum = np.interp(frequencies, *_radial_spectrum(element, beam_energy))
    spline = np.outer(*(np.sinc(fft.fftfreq(size)) for size in shape)) ** 4
    is_kept = frequencies < 1 / (3 * max(grid))
    return np.asarray(spectrum * is_kept / spline / np.prod(grid), np.complex64)


@lru_cache(maxsize=16)
def _radial_spectrum(element: str, beam_energy: float) -> tuple[np.ndarray, np.ndarray]:
    """Return frequencies in 1/Angstrom, and the transform of exp(i phase) - 1 of an atom there."""
    from hyperspy_stereo.crystal.extinction import form_factor

    frequencies = 1 / (2 * np.pi * RADII_ANGSTROM[::-1])
    gamma = 1 + 1e3 * beam_energy * e / (m_e * c**2)
    amplitudes = 10 * form_factor(element, 100 * frequencies**2)
    phase = _hankel(gamma * wavelength(beam_energy) * amplitudes, frequencies)
    real = _hankel(np.cos(phase) - 1, RADII_ANGSTROM)
    imaginary = _hankel(np.sin(phase), RADII_ANGSTROM)
    spectrum = real + 1j * imaginary
    is_accurate = frequencies > 1e-2  # below it the spectrum is constant, and the transform rings
    return frequencies[is_accurate], spectrum[is_accurate]


def _hankel(values: np.ndarray, radii: np.ndarray) -> np.ndarray:
    """Return the 2D Fourier transform of a radial function, at 1 / (2 pi radii), ascending."""
    transformed = fft.fht(values * radii, np.log(radii[1] / radii[0]), 0)
    return np.asarray(2 * np.pi * radii[::-1] * transformed)
