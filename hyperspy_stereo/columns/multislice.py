"""Fast multislice: the wave behind atoms, and its image in a transmission electron microscope."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache

import numpy as np
from scipy import fft
from scipy.constants import c, e, h, m_e

#: Grid on which waves are computed, Angstrom: at 0.25 thick heavy columns come out wrong.
GRID = 0.125
#: Pixel in Angstrom, or that of rows and of columns.
Grid = float | tuple[float, float]


@dataclass(frozen=True)
class Optics:
    """How a wave is imaged.

    Attributes
    ----------
    defocus : float
        Angstrom; above zero is overfocus.
    cs, c5 : float
        Spherical aberration of the third and fifth order, Angstrom.
    focal_spread : float
        Standard deviation, Angstrom.
    beam_energy : float
        keV.
    """

    defocus: float = 50.0
    cs: float = -9e4
    c5: float = 5e7
    focal_spread: float = 30.0
    beam_energy: float = 300.0


def wavelength(beam_energy: float) -> float:
    """Electron wavelength in Angstrom, for an energy in keV."""
    energy = 1e3 * beam_energy * e
    return float(1e10 * h * c / np.sqrt(energy * (energy + 2 * m_e * c**2)))


def exit_wave(
    atoms: np.ndarray,
    elements: np.ndarray,
    shape: tuple[int, int],
    *,
    beam_energy: float = 300.0,
    debye_waller: dict[str, float],
    spacing: float = 2.0,
    grid: float = GRID,
    tilt: tuple[float, float] = (0.0, 0.0),
    occupancy: np.ndarray | None = None,
) -> np.ndarray:
    """Exit wave of atoms that are illuminated by a plane wave.

    Parameters
    ----------
    atoms : (N, 3) array
        x, y and z in Angstrom from the outer corner of the first pixel; the beam runs along z.
    elements : (N,) array of str
        Chemical symbols.
    shape : (int, int)
        Rows and columns of the grid. It repeats: leave some Angstrom of vacuum around.
    beam_energy : float
        keV.
    debye_waller : dict of str to float
        Debye-Waller factor B of each element, square Angstrom.
    spacing : float
        Thickness of a slice, Angstrom: the distance of the atom planes is best.
    grid : float
        Pixel in Angstrom.
    tilt : (float, float)
        Specimen tilt about its centre, rad: atoms further down are shifted along x and y.
    occupancy : (N,) array, optional
        Weight of each atom.

    Returns
    -------
    (rows, columns) array of complex64
        At the depth of the last atom; vacuum has the amplitude 1.

    Notes
    -----
    J. M. Cowley, A. F. Moodie, Acta Cryst. 10 (1957) 609; E. J. Kirkland, Advanced Computing in
    Electron Microscopy (2010), chapter 6; scattering factors of I. Lobato and D. Van Dyck, Acta
    Cryst. A70 (2014) 636. Thermal vibration damps the potential; what it scatters is left out.

    Examples
    --------
    >>> wave = exit_wave([[4, 4, 0]], ["Pt"], (64, 64), debye_waller={"Pt": 0.4})
    >>> bool(abs(abs(wave[0, 0]) - 1) < 0.01), bool(np.angle(wave[31, 31]) > 0.5)
    (True, True)
    """
    atoms, elements = np.asarray(atoms, float).reshape(-1, 3), np.asarray(elements)
    weights = np.ones(len(atoms)) if occupancy is None else np.asarray(occupancy, float)
    wave = np.ones(shape, np.complex64)
    if not len(atoms):
        return wave
    depth = atoms[:, 2]
    middle = (depth.min() + depth.max()) / 2
    places = atoms[:, :2] + np.outer(depth - middle, tilt)
    numbers = np.round((depth - depth.min()) / spacing).astype(int)
    propagator = propagation(shape, grid, beam_energy, spacing)
    kinds = [str(kind) for kind in np.unique(elements)]
    factors = [phase_shift(kind, debye_waller[kind], shape, grid, beam_energy) for kind in kinds]
    for number in range(numbers.max() + 1):
        here = numbers == number
        spectra = []
        for kind, factor in zip(kinds, factors, strict=True):
            own = here & (elements == kind)
            if own.any():
                spectra.append(factor * fft.rfft2(spread(places[own] / grid, weights[own], shape)))
        if spectra:
            wave *= turned(fft.irfft2(sum(spectra), shape))
        wave = fft.ifft2(fft.fft2(wave, overwrite_x=True) * propagator, overwrite_x=True)
    return wave


def image_of(wave: np.ndarray, optics: Optics, grid: float = GRID, foci: int = 1) -> np.ndarray:
    """Intensity of a wave's image, 1 in vacuum.

    With one focus the focal spread damps the wave, as in most programs. With more it is the
    mean over images of as many foci, as it happens in the microscope; about ten are needed.
    """
    phase, spread = aberrations(optics, frequencies_squared(wave.shape, grid))
    spectrum = fft.fft2(wave) * turned(-phase)
    if foci == 1:
        return _intensity(spectrum * np.exp(-(spread**2) / 2))
    nodes = np.linspace(-2.5, 2.5, foci)
    weights = np.exp(-(nodes**2) / 2)
    image = np.zeros(wave.shape, np.float32)
    for node, weight in zip(nodes, weights / weights.sum(), strict=True):
        image += np.float32(weight) * _intensity(spectrum * turned(-node * spread))
    return image


def aberrations(optics: Optics, squared: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Phase that the lens adds at squared frequencies, and its spread over the foci, rad."""
    length = wavelength(optics.beam_energy)
    phase = np.pi * (
        optics.cs * length**3 * squared**2 / 2 + optics.c5 * length**5 * squared**3 / 3
    )
    phase += np.pi * length * optics.defocus * squared
    return phase, np.pi * length * optics.focal_spread * squared


def turned(phase: np.ndarray) -> np.ndarray:
    """exp(i phase), many times faster than the complex exponential."""
    wave = np.empty(phase.shape, np.complex64)
    wave.real, wave.imag = np.cos(phase), np.sin(phase)
    return wave


def _intensity(spectrum: np.ndarray) -> np.ndarray:
    wave = fft.ifft2(spectrum.astype(np.complex64), overwrite_x=True)
    return wave.real**2 + wave.imag**2


def spread(places: np.ndarray, weights: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Atoms as cubic B-splines on the grid; positions in px from the outer corner."""
    x, y = (places - 0.5).T
    rows, columns = np.floor(y).astype(int), np.floor(x).astype(int)
    around = np.arange(-1, 3)[:, None]
    index = ((rows + around) % shape[0] * shape[1])[:, None] + (columns + around) % shape[1]
    share = _spline(y - rows)[:, None] * _spline(x - columns) * weights
    total = np.bincount(index.ravel(), share.ravel(), shape[0] * shape[1])
    return total.reshape(shape).astype(np.float32)


def _spline(t: np.ndarray) -> np.ndarray:
    """(4, N) weights of the pixels around positions, t beyond the second of them."""
    inner = [2 / 3 - distance**2 + distance**3 / 2 for distance in (t, 1 - t)]
    return np.array([(1 - t) ** 3 / 6, *inner, t**3 / 6])


def _steps(grid: Grid) -> tuple[float, float]:
    """Pixel along the rows' and the columns' axis."""
    return grid if isinstance(grid, tuple) else (grid, grid)


@lru_cache(maxsize=64)
def frequencies_squared(shape: tuple[int, int], grid: Grid) -> np.ndarray:
    """Squared spatial frequencies, 1/Angstrom^2."""
    rows, columns = (fft.fftfreq(n, step) for n, step in zip(shape, _steps(grid), strict=True))
    return (rows[:, None] ** 2 + columns**2).astype(np.float32)


@lru_cache(maxsize=64)
def propagation(
    shape: tuple[int, int], grid: Grid, beam_energy: float, distance: float
) -> np.ndarray:
    """Factor of a wave's spectrum for a distance in vacuum, Angstrom."""
    squared = frequencies_squared(shape, grid)
    inside = squared < (2 / 3 * 0.5 / max(_steps(grid))) ** 2  # beyond it products would fold back
    phase = np.pi * wavelength(beam_energy) * distance * squared
    return turned(-phase) * inside


@lru_cache(maxsize=64)
def phase_shift(
    element: str, debye_waller: float, shape: tuple[int, int], grid: Grid, beam_energy: float
) -> np.ndarray:
    """Phase shift that an atom causes, as the factor of the spectrum of its position."""
    from hyperspy_stereo.crystal.extinction import form_factor

    squared = frequencies_squared(shape, grid)[:, : shape[1] // 2 + 1].astype(float)
    gamma = 1 + 1e3 * beam_energy * e / (m_e * c**2)
    factor = 10 * form_factor(element, 100 * squared) * np.exp(-debye_waller * squared / 4)
    rows, columns = np.sinc(fft.fftfreq(shape[0])), np.sinc(fft.rfftfreq(shape[1]))
    spline = (rows[:, None] * columns) ** 4
    inside = squared < (2 / 3 * 0.5 / max(_steps(grid))) ** 2
    phase = gamma * wavelength(beam_energy) * factor * inside / spline / np.prod(_steps(grid))
    return phase.astype(np.float32)
