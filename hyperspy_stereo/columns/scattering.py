"""How much of the beam a column of a given length scatters onto an annular detector."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache
from itertools import product

import numpy as np
from scipy import fft

from hyperspy_stereo.columns.multislice import frequencies_squared, propagation, turned, wavelength
from hyperspy_stereo.columns.projection import ProjectedCrystal
from hyperspy_stereo.columns.transmission import choose_grid, transmit

GOLDEN_ANGLE = np.pi * (3 - np.sqrt(5))
#: Relative standard deviation of a simulated curve from the true one. It stands for the error of
#: the simulation, and for what the detector and the vibrations are usually not known by.
CURVE_ERROR = 0.03


@dataclass(frozen=True)
class ScanSettings:
    """How an annular dark-field image was taken.

    Attributes
    ----------
    beam_energy : float
        keV.
    convergence_angle : float
        Half the opening angle of the probe, mrad.
    detector_angles : (float, float)
        Inner and outer half-angle of the detector, mrad.
    """

    beam_energy: float = 300.0
    convergence_angle: float = 21.0
    detector_angles: tuple[float, float] = (60.0, 160.0)


@lru_cache(maxsize=16)
def cross_sections(
    crystal: ProjectedCrystal,
    settings: ScanSettings | None = None,
    most: int = 20,
    *,
    waves: int = 32,
    side: float = 11.0,
    seed: int = 0,
) -> np.ndarray:
    """Scattering cross-section of a column against its number of atoms.

    Parameters
    ----------
    crystal : ProjectedCrystal
        From `hyperspy_stereo.columns.projected`.
    settings : ScanSettings, optional
        Energy, convergence angle and detector.
    most : int
        Largest number of atoms.
    waves : int
        Directions within the probe, each with its own thermal displacements. The error
        falls with the square root of it, and is up to 2 % for 32.
    side : float
        Smallest side of the simulated slab, Angstrom.
    seed : int
        Seed of the displacements.

    Returns
    -------
    (most + 1,) array
        Square Angstrom, for 0, 1, 2, ... atoms: the integral over a column of the share of the
        beam that reaches the detector.

    Raises
    ------
    ValueError
        If the detector begins within the probe, or the angles do not grow.

    Notes
    -----
    Averaged over all its positions, what a convergent probe scatters is the sum of what its plane
    waves scatter one by one. So a few plane waves through a slab stand in for a scan of it. On
    counting by cross-sections: A. De Backer et al., doi.org/10.1016/j.ultramic.2014.10.015.

    Examples
    --------
    >>> from hyperspy_stereo.columns import projected
    >>> from hyperspy_stereo.crystal import crystal
    >>> curve = cross_sections(projected(crystal("Pt")), most=2, waves=2)
    >>> curve.shape, bool(curve[2] > 1.5 * curve[1] > 0)
    ((3,), True)
    """
    settings = settings or ScanSettings()
    inner, outer = settings.detector_angles
    if not 0 < settings.convergence_angle < inner < outer:
        raise ValueError(
            f"the probe's half-angle is {settings.convergence_angle:g} mrad and the detector's are "
            f"{inner:g} and {outer:g} mrad: an annular dark-field detector lies outside the probe, "
            "and its outer angle is the larger one."
        )
    rng = np.random.default_rng(seed)
    length = wavelength(settings.beam_energy)
    box = _upright_box(crystal, side)
    finest = choose_grid(1e-3 * outer / length)
    shape = tuple(fft.next_fast_len(int(np.ceil(n / finest))) for n in box[::-1])
    grid = (float(box[1] / shape[0]), float(box[0] / shape[1]))
    atom, places = crystal.filled((-1e-3, -1e-3), tuple(box - 1e-3))
    elements = np.array(crystal.elements)[atom]
    swing = np.sqrt([crystal.debye_waller[e] / (8 * np.pi**2) for e in elements])
    columns = len(crystal.columns()) * np.prod(box) / abs(np.linalg.det(crystal.cell))

    angle = 1e3 * length * np.sqrt(frequencies_squared(shape, grid))
    counted = (angle >= inner) & (angle < outer)
    thickness = crystal.spacing / 2
    propagator = propagation(shape, grid, settings.beam_energy, thickness)
    slices = np.round(places[:, 2] / thickness).astype(int)
    period = round(crystal.repeat / thickness)
    y, x = np.ogrid[: shape[0], : shape[1]]
    total = np.zeros(most + 1)
    probe_radius = 1e-3 * settings.convergence_angle / length
    for across, down in np.rint(_spread_over_disc(waves) * probe_radius * box):
        wave = turned(2 * np.pi * (down * y / shape[0] + across * x / shape[1]))
        for number in range(2 * most):
            for element in crystal.debye_waller:
                own = (slices % period == number % period) & (elements == element)
                if own.any():
                    moved = places[own, :2] + rng.normal(size=(own.sum(), 2)) * swing[own, None]
                    wave *= transmit(element, moved, shape, grid, settings.beam_energy)
            spectrum = fft.fft2(wave, overwrite_x=True) * propagator
            if number % 2:
                scattered = np.abs(spectrum[counted]) ** 2
                total[number // 2 + 1] += scattered.sum(dtype=float) / wave.size**2
            wave = fft.ifft2(spectrum, overwrite_x=True)
    total *= np.prod(box) / (waves * columns)
    total.flags.writeable = False  # it is cached
    return total


def _spread_over_disc(count: int) -> np.ndarray:
    """Return points (count, 2) that cover the unit disc evenly, as the seeds of a sunflower do."""
    numbers = np.arange(count)
    points = np.sqrt((numbers + 0.5) / count) * np.exp(1j * GOLDEN_ANGLE * numbers)
    return np.column_stack([points.real, points.imag])


def _upright_box(crystal: ProjectedCrystal, side: float) -> np.ndarray:
    """Width and height of a rectangle by which the projected crystal repeats, or nearly so."""
    first, second = crystal.cell
    best, height = np.inf, 0.0
    for m, n in product(range(-6, 7), range(1, 7)):
        vector = m * first + n * second
        slant = abs(vector[0] / vector[1]) + 0.001 * vector[1]
        if slant < best:
            best, height = slant, vector[1]
    return np.ceil(side / np.array([first[0], height])) * [first[0], height]
