"""Annular dark-field images of atoms, probe by probe: slow, and exact."""

from __future__ import annotations

import numpy as np
from scipy import fft

from hyperspy_stereo.columns.multislice import frequencies_squared, propagation, turned, wavelength
from hyperspy_stereo.columns.scattering import ScanSettings
from hyperspy_stereo.columns.transmission import choose_grid, transmit
from hyperspy_stereo.simulation.crystallite import Crystallite

WINDOW_ANGSTROM = 12.0


def annular_scan(
    particle: Crystallite,
    field: float,
    step: float,
    settings: ScanSettings | None = None,
    *,
    grid: float | None = None,
    window: int | None = None,
    configurations: int = 4,
    seed: int = 0,
) -> np.ndarray:
    """Scan a focused probe over thermally displaced atoms.

    Parameters
    ----------
    particle : Crystallite
        From `random_crystallite`.
    field, step : float
        Side of the scan and distance of its positions, Angstrom.
    settings : ScanSettings, optional
        Energy, convergence angle and detector.
    grid : float, optional
        Of the wave, Angstrom. It carries angles up to wavelength / (3 grid). By default it reaches
        well beyond the detector.
    window : int, optional
        Pixels of the grid around the probe that are simulated; by default 12 Angstrom.
    configurations : int, default 4
        Sets of displaced atoms; each position takes one at random.
    seed : int, default 0
        Of the displacements.

    Returns
    -------
    (N, N) array
        Share of the beam on the detector; the centre of the first pixel is half a step from the
        corner of the field. Blur it by the size of the source.

    Notes
    -----
    E. J. Kirkland, Advanced Computing in Electron Microscopy (2010), chapter 6.
    """
    settings, rng = settings or ScanSettings(), np.random.default_rng(seed)
    length = wavelength(settings.beam_energy)
    grid = grid or choose_grid(1e-3 * settings.detector_angles[1] / length)
    window = window or 2 * fft.next_fast_len(round(WINDOW_ANGSTROM / (2 * grid)))
    reach = window // 2
    side = fft.next_fast_len(int(np.ceil(field / grid)) + 2 * reach)
    depth = particle.atoms[:, 2]
    slices = np.round((depth - depth.min()) / particle.spacing).astype(int)
    swing = np.sqrt([particle.debye_waller[e] / (8 * np.pi**2) for e in particle.elements])
    gratings = []
    for _ in range(configurations):
        moved = particle.atoms[:, :2] + rng.normal(size=(len(depth), 2)) * swing[:, None]
        layers = []
        for number in range(slices.max() + 1):
            layer = np.ones((side, side), np.complex64)
            for element in np.unique(particle.elements).tolist():
                own = (slices == number) & (particle.elements == element)
                if own.any():
                    positions, energy = moved[own] + reach * grid, settings.beam_energy
                    layer *= transmit(element, positions, (side, side), (grid, grid), energy)
            layers.append(layer)
        gratings.append(layers)

    shape = (window, window)
    angle = 1e3 * length * np.sqrt(frequencies_squared(shape, grid))
    inner, outer = settings.detector_angles
    counted = (angle >= inner) & (angle < outer)
    aperture = (angle <= settings.convergence_angle).astype(np.complex64)
    aperture /= np.sqrt(aperture.real.sum())
    forward = propagation(shape, grid, settings.beam_energy, particle.spacing)
    rows, columns = fft.fftfreq(window)[:, None], fft.fftfreq(window)
    number = round(field / step)
    image = np.zeros((number, number))
    for i, j in np.ndindex(number, number):
        y, x = ((k + 0.5) * step / grid - 0.5 for k in (i, j))
        top, left = round(y), round(x)
        # the probe is in the middle of the window, to within a fraction of a pixel
        shift = rows * (reach + y - top) + columns * (reach + x - left)
        wave = fft.ifft2(aperture * turned(-2 * np.pi * shift.astype(np.float32)), norm="ortho")
        for layer in gratings[rng.integers(configurations)]:
            wave *= layer[top : top + window, left : left + window]
            spectrum = fft.fft2(wave, norm="ortho", overwrite_x=True) * forward
            wave = fft.ifft2(spectrum, norm="ortho")
        image[i, j] = (np.abs(spectrum[counted]) ** 2).sum()
    return image
