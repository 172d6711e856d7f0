"""The bending of a foil: how the Bragg lines move over a scan, and their pattern without smear.

A tilt of the lattice shifts all lines alike, while the disc stands still. The Kikuchi band shows
the shift across itself, and the faint lines that cross the band show the shift along it.
Positions and lengths in the disc are in its radii, and a position is the complex number x + i y.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import product

import numpy as np
from scipy import fft, ndimage

from hyperspy_stereo.scan.bands.over_scan import (
    BandInCells,
    Cells,
    follow_band,
    interpolate_cells,
    smooth_shifts,
)
from hyperspy_stereo.scan.cleaning.disc_window import KEPT_RADIUS
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.scan.indexing.pattern import Pattern

TRACKED_RADIUS, AVERAGED_RADIUS = 0.88, 0.93  # nearer to the rim, errors of the descan show
SAMPLE_STEP = 0.04
FFT_LENGTH = 96  # samples along the band; twice the disc, so that no shift wraps around
SHADING_DEGREE = 4  # of the polynomial along the band that is no Bragg line
TRIAL_SHIFTS = np.linspace(-1.2, 1.2, 17)  # along the band, from one side of the scan to the other
TRIAL_CORRECTIONS = np.linspace(-0.12, 0.12, 25)  # of a single cell, in each iteration
N_ITERATIONS = 4
# A Bragg line is dark only where its diffracted disc misses the direct one. That area does not move
# with the line, so cells count less the further they are tilted.
TILT_SIGMA_RAD = 0.012
MIN_COVERAGE = 0.2  # fraction of the weight of all cells that a pixel of their mean needs


@dataclass(frozen=True, eq=False)
class Bending:
    """How one grain bends over a scan.

    Attributes
    ----------
    shifts : (Ny, Nx, 2) ndarray
        x and y by which the Bragg lines of each position are shifted from those of `pattern`, in
        disc radii. Over vacuum and other grains they are extrapolated.
    std : float
        Root mean square of the tilt within the grain, rad.
    grain_fraction : float
        Fraction of the scan that shows the band of the grain.
    pattern : Pattern
        Inside of the disc at the mean orientation of the grain, as sharp as in an even foil.
    """

    shifts: np.ndarray
    std: float
    grain_fraction: float
    pattern: Pattern


def measure_bending(
    mean: Pattern, cells: Cells, disc: Disc, dead: np.ndarray | None, azimuth: float | None
) -> Bending | None:
    """Follow the Bragg lines from cell to cell; return None if too few cells show a band.

    Parameters
    ----------
    mean : Pattern
        Mean pattern of the whole scan.
    cells : Cells
        Mean patterns of the parts of the scan.
    disc : Disc
        Bright-field disc in the pixels of the cells.
    dead : (h, w) bool ndarray or None
        Pixels of the cells that are left out.
    azimuth : float or None
        Direction of the band whose grain is followed, degrees; by default that of the main band.
    """
    band = follow_band(cells, disc, dead, azimuth)
    if band is None:
        return None
    patterns = cells.patterns.reshape(-1, *cells.patterns.shape[2:])[band.has_band]
    discs = _FlatDiscs.of(patterns, disc, dead, mean)
    along = _register_along_band(_extract_crossing_lines(discs, band), band.has_band, cells)
    shifts = (along + 1j * band.shifts) * np.exp(1j * np.radians(band.azimuth))
    shifts -= shifts[band.has_band].mean()
    shift_map = interpolate_cells(shifts.reshape(cells.patterns.shape[:2]), cells)
    return Bending(
        shifts=np.stack([shift_map.real, shift_map.imag], axis=-1),
        std=mean.cone * float(shifts[band.has_band].std()),
        grain_fraction=float(band.has_band.mean()),
        pattern=_average_aligned(discs, shifts[band.has_band], mean),
    )


@dataclass(frozen=True, eq=False)
class _FlatDiscs:
    """Patterns (cells, h, w), each divided by its brightness and by the profile of the disc."""

    patterns: np.ndarray
    disc: Disc
    dead: np.ndarray

    @classmethod
    def of(
        cls, patterns: np.ndarray, disc: Disc, dead: np.ndarray | None, mean: Pattern
    ) -> _FlatDiscs:
        radii = np.abs(_pixel_positions(patterns.shape[1:], disc))
        dead = np.zeros(radii.shape, bool) if dead is None else dead
        flat = patterns / mean.illumination(np.minimum(radii, 1) * mean.disc.radius)
        brightness = flat[:, (radii < TRACKED_RADIUS) & ~dead].mean(axis=1)
        flat /= np.maximum(brightness, 1e-30)[:, None, None]
        flat[:, dead] = 1  # a shadow would ring into its neighbours when they are interpolated
        return cls(flat, disc, dead)

    def sample(self, positions: np.ndarray, max_radius: float) -> tuple[np.ndarray, np.ndarray]:
        """Interpolate each pattern at its `positions` (cells, ...); also return which are valid."""
        pixels = complex(*self.disc.centre) + self.disc.radius * positions
        values = [
            ndimage.map_coordinates(pattern, [of_cell.imag, of_cell.real], mode="nearest")
            for pattern, of_cell in zip(self.patterns, pixels, strict=True)
        ]
        is_alive = ndimage.map_coordinates(~self.dead, [pixels.imag, pixels.real], order=0)
        return np.array(values), is_alive & (np.abs(positions) < max_radius)


def _pixel_positions(shape: tuple[int, ...], disc: Disc) -> np.ndarray:
    y, x = np.indices(shape)
    return (x + 1j * y - complex(*disc.centre)) / disc.radius


def _extract_crossing_lines(discs: _FlatDiscs, band: BandInCells) -> np.ndarray:
    """Return the contrast (cells, across, along) of the Bragg lines that cross the band.

    The rows move with the band, so that the cells differ only by a shift along their rows.
    """
    shifts = band.shifts[band.has_band]
    along = np.arange(-TRACKED_RADIUS, TRACKED_RADIUS, SAMPLE_STEP)
    across = np.add.outer(shifts - np.median(shifts), np.arange(-1, 1, SAMPLE_STEP))
    positions = (along + 1j * across[..., None]) * np.exp(1j * np.radians(band.azimuth))
    levels, is_valid = discs.sample(positions, TRACKED_RADIUS)

    # Shading stands still on the detector, and would pull every shift towards 0.
    powers = np.vander(along, SHADING_DEGREE + 1)
    design = is_valid[..., None, :] * powers.T
    normal_matrix = design @ powers + 1e-9 * np.eye(SHADING_DEGREE + 1)
    coefficients = np.linalg.solve(normal_matrix, design @ levels[..., None])[..., 0]
    return is_valid * (levels - coefficients @ powers.T)


def _register_along_band(contrast: np.ndarray, has_band: np.ndarray, cells: Cells) -> np.ndarray:
    """Return the shift (cells,) along the band, from the `contrast` of the cells that have it.

    One cell is too noisy to be registered alone. So the search begins with the uniform curvature
    that gives the sharpest sum, and each cell is then corrected against the sum of all others.
    """
    spectra = np.moveaxis(fft.rfft(contrast, FFT_LENGTH), -1, 0).copy()  # (k, cells, across)
    wavenumbers = 2 * np.pi * fft.rfftfreq(FFT_LENGTH, SAMPLE_STEP)

    def phase_ramps(shifts: np.ndarray) -> np.ndarray:
        return np.exp(1j * np.multiply.outer(wavenumbers, shifts))

    gradients = np.array(list(product(TRIAL_SHIFTS, repeat=2))) / cells.scan_shape[::-1]
    trials = gradients @ cells.positions.T
    sharpness = [np.linalg.norm(phase_ramps(trial[None, has_band]) @ spectra) for trial in trials]
    shifts = trials[np.argmax(sharpness)]
    for _ in range(N_ITERATIONS):
        aligned = spectra * phase_ramps(shifts[has_band])[..., None]
        other_cells = aligned.sum(axis=1, keepdims=True) - aligned
        cross_spectra = np.sum(aligned * other_cells.conj(), axis=2)
        correlation = (cross_spectra.T @ phase_ramps(TRIAL_CORRECTIONS)).real
        shifts[has_band] += TRIAL_CORRECTIONS[correlation.argmax(axis=1)]
        shifts = smooth_shifts(shifts, has_band, cells)
    return shifts


def _average_aligned(discs: _FlatDiscs, shifts: np.ndarray, mean: Pattern) -> Pattern:
    """Return the mean of the discs with their `shifts` (cells,) undone, in the pixels of `mean`."""
    positions = _pixel_positions(mean.image.shape, mean.disc)
    in_disc = np.abs(positions) < KEPT_RADIUS
    levels, is_valid = discs.sample(positions[in_disc] + shifts[:, None], AVERAGED_RADIUS)
    weights = np.exp(-0.5 * (mean.cone * np.abs(shifts) / TILT_SIGMA_RAD) ** 2)
    coverage = weights @ is_valid

    image = mean.illumination(np.abs(positions) * mean.disc.radius)
    image[in_disc] *= weights @ (levels * is_valid) / np.maximum(coverage, 1e-30)
    used = in_disc.copy()
    used[in_disc] = coverage > MIN_COVERAGE * weights.sum()
    return replace(mean, image=image, used=used, whole_scan=mean)
