"""The high-resolution image of columns that each scatter by themselves, and its derivatives.

One multislice run through a single column gives its wave at every thickness, and the wave of the
particle is the product of such waves.
"""

from __future__ import annotations

from dataclasses import replace
from functools import lru_cache
from typing import NamedTuple

import numpy as np
from scipy import fft, sparse
from scipy import ndimage as ndi
from scipy.interpolate import CubicSpline
from scipy.special import iv

from hyperspy_stereo.columns.multislice import (
    Optics,
    aberrations,
    frequencies_squared,
    phase_shift,
    spread,
    turned,
    wavelength,
)
from hyperspy_stereo.columns.projection import ProjectedCrystal

GRID_ANGSTROM = 0.09  # about, on which the wave of a column is computed
# Each wave is computed in a box, 8 Angstrom at 300 keV; slower electrons spread further.
HALF_BOX_WAVELENGTHS = 200


class Imaging(NamedTuple):
    """What all columns of an image share."""

    defocus: float  # Angstrom, from the middle of the columns
    focal_spread: float  # Angstrom
    cs: float  # Angstrom
    tilt_x: float  # rad
    tilt_y: float
    absorption: float  # what vibrating atoms scatter away, as a share of the computed loss
    contrast: float  # share of the simulated one
    blur: float  # half the variance in px^2 of what vibration, drift and the camera spread
    vacuum: float  # what the image shows there


class ImageModel:
    """Columns of a crystal at their sites in an image."""

    def __init__(
        self,
        crystal: ProjectedCrystal,
        sites: np.ndarray,  # (N, 2) Angstrom from the outer corner of the first pixel
        kinds: list[tuple[str, ...]],  # the atoms in one period of each column
        shape: tuple[int, int],
        pixel: float,
        optics: Optics,
        most: int,
    ) -> None:
        self.shape, self.optics, self.most, self.spacing = shape, optics, most, crystal.spacing
        self.sites, self.pixel, self.wavelength = sites, pixel, wavelength(optics.beam_energy)
        side = 2 * fft.next_fast_len(round(HALF_BOX_WAVELENGTHS * self.wavelength / pixel))
        finer = max(round(pixel / GRID_ANGSTROM), 1)
        self.fine, self.grid = (side * finer, side * finer), pixel / finer
        self.frequency = fft.fftfreq(side, pixel).astype(np.float32)
        self.squared = frequencies_squared((side, side), pixel)
        self.offsets = np.round(fft.fftfreq(side) * side).astype(int)

        different = sorted(set(kinds))
        self.kind = np.eye(len(different), dtype=np.float32)[[different.index(k) for k in kinds]]
        slices = [self._transmission(crystal, kind) for kind in different]
        self.lossless, self.lossy = np.array(slices, np.complex64).swapaxes(0, 1)
        self.between = CubicSpline(np.arange(most + 1), np.eye(most + 1))
        self.table = lru_cache(maxsize=8)(self._table)  # most steps of a fit ask for the same one

        centre = np.floor(sites / pixel).astype(int)
        self.subpixel = (sites - (centre + 0.5) * pixel).T
        x = centre[:, 0, None, None] + self.offsets
        y = centre[:, 1, None, None] + self.offsets[:, None]
        inside = (x >= 0) & (x < shape[1]) & (y >= 0) & (y < shape[0])
        # the wave is computed on a larger canvas, so that nothing wraps around into the image
        rim = side + 2 * int(np.max([-centre, centre - shape[::-1]], initial=0))
        self.canvas = (fft.next_fast_len(shape[0] + rim), fft.next_fast_len(shape[1] + rim))
        self.boxes = y % self.canvas[0] * self.canvas[1] + x % self.canvas[1]
        # derivatives are kept where they are large
        self.core = inside & (np.hypot(self.offsets, self.offsets[:, None]) < 0.3 * side)
        self.pixels = np.where(inside, y * shape[1] + x, 0)

    # `columns` is (4, N): the length of each, in atoms of a counted column and not necessarily
    # whole, and its offsets along x, y and the beam in Angstrom.
    def image(self, columns: np.ndarray, imaging: Imaging) -> np.ndarray:
        """The pixels of the image in one row."""
        spectra = self._spectra(columns[0], imaging) * self._moved(columns)
        return self._recorded(self._focused(self._wave(spectra), imaging), imaging)

    def derivatives(
        self, columns: np.ndarray, imaging: Imaging, steps: Imaging
    ) -> tuple[sparse.csc_array, np.ndarray]:
        """Of the image: (pixels, 4 N) by `columns`, and (pixels, 9) by `imaging`, over `steps`."""
        moved = self._moved(columns)
        spectra = self._spectra(columns[0], imaging) * moved
        behind = self._wave(spectra)
        wave = self._focused(behind, imaging)
        image, shared = self._recorded(wave, imaging), []
        for name, value, step in zip(Imaging._fields, imaging, steps, strict=True):
            other, changed = imaging._replace(**{name: value + step}), behind
            if name in ("tilt_x", "tilt_y", "absorption"):
                changed = self._wave(self._spectra(columns[0], other) * moved)
            shared.append((self._recorded(self._focused(changed, other), other) - image) / step)

        others = behind[self.boxes] / (1 + fft.ifft2(spectra))
        lens = self._lens(self.squared, imaging)
        around = np.float32(2 * imaging.contrast * imaging.vacuum) * wave.conj()[self.pixels]
        rows, ends = self.pixels[self.core], np.r_[0, np.cumsum(self.core.sum(axis=(1, 2)))]
        own = []
        for change in (
            self._spectra(columns[0], imaging, derivative=1) * moved,
            spectra * (-2j * np.pi * self.frequency),
            spectra * (-2j * np.pi * self.frequency[:, None]),
            spectra * (-1j * np.pi * self.wavelength * self.squared),
        ):
            focused = fft.ifft2(lens * fft.fft2(others * fft.ifft2(change)))
            boxes = _blurred((around * focused).real, imaging.blur, "wrap")
            own.append(sparse.csc_array((boxes[self.core], rows, ends), (len(wave), len(boxes))))
        return sparse.hstack(own, format="csc"), np.column_stack(shared)

    def _transmission(self, crystal: ProjectedCrystal, kind: tuple[str, ...]) -> np.ndarray:
        """Of one slice of a column: with the phase averaged over vibrations, and with the wave."""
        side = self.fine[0]
        shape, grid = (2 * side, 2 * side), self.grid / 2
        point = fft.rfft2(spread(np.full((1, 2), 0.5), np.ones(1), shape))
        kept = np.ix_(*[np.r_[: side // 2, -side // 2 : 0]] * 2)
        squared = frequencies_squared(self.fine, self.grid)
        both = np.ones((2, side, side), complex)
        for element in set(kind):
            shift = phase_shift(element, 0.0, shape, grid, self.optics.beam_energy)
            phase = fft.irfft2(point * shift, shape)
            phase *= kind.count(element) * crystal.spacing / crystal.repeat
            heat = np.exp(-crystal.debye_waller[element] * squared / 4) / 4
            both[0] *= turned(fft.ifft2(fft.fft2(phase)[kept] * heat).real)
            both[1] *= fft.ifft2(fft.fft2(turned(phase))[kept] * heat)
        return both

    def _spectra(self, lengths: np.ndarray, imaging: Imaging, derivative: int = 0) -> np.ndarray:
        """(N, side, side) spectra of the waves that the columns scatter, at their middle."""
        table = self.table(imaging.tilt_x, imaging.tilt_y, imaging.absorption)
        shares = self.between(lengths, derivative).astype(np.float32)
        return np.tensordot(self.kind[:, :, None] * shares[:, None], table, 2)

    def _table(self, tilt_x: float, tilt_y: float, absorption: float) -> np.ndarray:
        """Spectra for each kind of column and each whole number of atoms, by multislice."""
        frequency = fft.fftfreq(self.fine[0], self.grid)
        squared = frequencies_squared(self.fine, self.grid)
        slant = tilt_x * frequency + tilt_y * frequency[:, None]
        way = np.pi * self.spacing * (2 * slant - self.wavelength * squared)
        onward = turned(way) * (squared < (3 * self.grid) ** -2)
        through = self.lossless + np.float32(absorption) * (self.lossy - self.lossless)
        rows, across = np.ix_(self.offsets, self.offsets)
        table = np.zeros((len(through), self.most + 1, *self.squared.shape), np.complex64)
        scattered = np.zeros_like(through)
        for atoms in range(1, self.most + 1):
            spectrum = fft.fft2((1 + scattered) * through - 1)
            to_middle = turned(-way[rows, across] * (atoms - 1) / 2)
            table[:, atoms] = spectrum[:, rows, across] * to_middle
            scattered = fft.ifft2(spectrum * onward)
        return table * (self.squared.size / squared.size)

    def _moved(self, columns: np.ndarray) -> np.ndarray:
        """Factors of the spectra that put each column at its position and height."""
        height = self.wavelength * columns[3, :, None] * self.frequency**2
        shift = (self.subpixel + columns[1:3])[..., None]
        x, y = turned(-np.pi * (2 * shift * self.frequency + height))
        return y[:, :, None] * x[:, None]

    def _wave(self, spectra: np.ndarray) -> np.ndarray:
        """The wave of all columns, on the canvas."""
        wave = np.ones(self.canvas, np.complex64).ravel()
        for box, own in zip(self.boxes, 1 + fft.ifft2(spectra), strict=True):
            wave[box] *= own
        return wave

    def _lens(self, squared: np.ndarray, imaging: Imaging) -> np.ndarray:
        optics = replace(
            self.optics, defocus=imaging.defocus, focal_spread=imaging.focal_spread, cs=imaging.cs
        )
        phase, blur = aberrations(optics, squared)
        return turned(-phase) * np.exp(-np.minimum(blur**2 / 2, 20))

    def _focused(self, wave: np.ndarray, imaging: Imaging) -> np.ndarray:
        """From the canvas to the pixels of the camera."""
        lens = self._lens(frequencies_squared(self.canvas, self.pixel), imaging)
        wave = fft.ifft2(lens * fft.fft2(wave.reshape(self.canvas)))
        return wave[: self.shape[0], : self.shape[1]].ravel()

    def _recorded(self, wave: np.ndarray, imaging: Imaging) -> np.ndarray:
        intensity = (wave.real**2 + wave.imag**2).reshape(self.shape)
        intensity = _blurred(intensity, imaging.blur, "nearest").ravel()
        return imaging.vacuum * (1 + imaging.contrast * (intensity - 1))


def _blurred(images: np.ndarray, blur: float, mode: str) -> np.ndarray:
    """Apply the discrete Gaussian, which unlike a sampled one is smooth in `blur` down to 0."""
    radius = 1 + int(3 * np.sqrt(2 * abs(blur)))
    kernel = iv(np.arange(-radius, radius + 1), 2 * blur)
    for axis in (-2, -1):
        images = ndi.correlate1d(images, kernel / kernel.sum(), axis, mode=mode)
    return images
