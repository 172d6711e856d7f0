"""Views shifted by their parallax and added: tilt-corrected bright field.

Incidences are in disc radii, in the frame of the views. Depths are in px of parallax at the rim of
the disc: a view of incidence u shows a feature of depth z displaced by -u z px.
"""

from __future__ import annotations

import numpy as np
from scipy import fft

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.runtime.threads import in_threads

MAX_DEPTH_PX = 40.0
# Frequencies in cycles per px up to which sharpness is judged, and the steps of depth that suit.
COARSE_CUTOFF, COARSE_STEP_PX = 0.1, 1.0
FINE_CUTOFF, FINE_STEP_PX = 0.3, 0.25
# Views sample between the positions of the scan only if their shifts fill a pixel evenly.
MAX_SHIFT_COHERENCE = 0.2
VIEWS_AT_ONCE = 16


class FocalSeries:
    """The images that a set of views gives when it is focused at any depth.

    Parameters
    ----------
    views : (V, H, W) ndarray
        Counts.
    incidence : (V, 2) ndarray
        x and y of each view, disc radii.
    max_depth : float
        Largest depth that will be asked for, either way, px.
    aberrations : (V, 2) ndarray, optional
        Shifts that undo the aberrations of the lens, px; see `Lens.shifts`.
    """

    def __init__(
        self,
        views: np.ndarray,
        incidence: np.ndarray,
        max_depth: float = MAX_DEPTH_PX,
        aberrations: np.ndarray | None = None,
    ) -> None:
        self.shape = views.shape[1:]
        self.incidence = np.asarray(incidence, float)
        self.max_depth = min(max_depth, min(self.shape) / 2)
        self.aberrations = np.zeros_like(self.incidence) if aberrations is None else aberrations
        max_shift = self.max_depth * np.abs(self.incidence).max() + np.abs(self.aberrations).max()
        self._margin = int(np.ceil(max_shift)) + 2
        size = [fft.next_fast_len(n + 2 * self._margin) for n in self.shape]
        padding = [
            (self._margin, padded - n - self._margin)
            for padded, n in zip(size, self.shape, strict=True)
        ]
        self._size = size[0], size[1]
        self._spectra = np.empty((len(views), size[0], size[1] // 2 + 1), np.complex64)

        def transform(index: int) -> None:
            padded = np.pad(np.asarray(views[index], np.float32), padding, "edge")
            self._spectra[index] = fft.rfft2(padded)

        in_threads(transform, range(len(views)))

    @property
    def nbytes(self) -> int:
        """Memory that the spectra of the views take."""
        return self._spectra.nbytes

    def image(
        self, depth: float, upsample: int = 1, members: np.ndarray | None = None
    ) -> np.ndarray:
        """Return the sum (upsample H, upsample W) of the views, in focus at `depth`.

        Each position of the scan is divided into `upsample` x `upsample` pixels. `members` is
        True for the views to add, by default for all.
        """
        height, width = self._size
        ky = np.rint(fft.fftfreq(upsample * height) * upsample * height).astype(int)
        kx = np.arange(upsample * width // 2 + 1)
        first_pixel = 0.5 / upsample - 0.5
        shifts = self._shifts(depth) - first_pixel
        spectrum = np.zeros((len(ky), len(kx)), np.complex64)
        numbers = np.arange(len(shifts)) if members is None else np.flatnonzero(members)
        for some in np.array_split(numbers, -(-len(numbers) // VIEWS_AT_ONCE)):
            spectra = self._spectra[some] if upsample == 1 else self._tiled(some, ky, kx)
            spectrum += _shifted_sum(spectra, shifts[some], ky / height, kx / width)
        coherence = np.abs(np.exp(2j * np.pi * shifts[numbers]).mean(axis=0)).max()
        if upsample > 1:
            resolved = 0.5 if coherence > MAX_SHIFT_COHERENCE else min(upsample / 2, 0.9)
            spectrum *= _roll_off(ky / height, resolved)[:, None] * _roll_off(kx / width, resolved)
        image = upsample**2 * fft.irfft2(spectrum, (upsample * height, upsample * width))
        start = upsample * self._margin
        return image[start:, start:][: upsample * self.shape[0], : upsample * self.shape[1]]

    def sharpest_depth(self, near: float | None = None) -> float:
        """Return the depth of the steepest gradients, anywhere or `near` a given one."""
        if near is None:
            depths = np.arange(-self.max_depth, self.max_depth + 0.1, COARSE_STEP_PX)
            near = depths[self._sharpness(depths, COARSE_CUTOFF).argmax()]
        depths = near + FINE_STEP_PX * np.arange(-5, 6)
        sharpness = self._sharpness(depths, FINE_CUTOFF)
        best = int(np.clip(sharpness.argmax(), 1, len(depths) - 2))
        before, peak, after = sharpness[best - 1 : best + 2]
        vertex = 0.5 * (after - before) / max(2 * peak - before - after, 1e-30)
        return float(depths[best] + FINE_STEP_PX * np.clip(vertex, -1, 1))

    def _shifts(self, depth: float) -> np.ndarray:
        return depth * self.incidence + self.aberrations

    def _tiled(self, views: np.ndarray, ky: np.ndarray, kx: np.ndarray) -> np.ndarray:
        """Return spectra beyond their Nyquist frequency, where they repeat."""
        height, width = self._size
        is_mirrored = kx % width > width // 2  # these columns are the conjugates of stored ones
        sign = np.where(is_mirrored, -1, 1)
        spectra = self._spectra[views][:, sign * ky[:, None] % height, sign * kx % width]
        return np.conjugate(spectra, out=spectra, where=is_mirrored)

    def _sharpness(self, depths: np.ndarray, cutoff: float) -> np.ndarray:
        ky, kx = fft.fftfreq(self._size[0]), fft.rfftfreq(self._size[1])
        # Without the axes: stripes along the scan are in all views alike, as if they were in focus.
        rows = np.flatnonzero((np.abs(ky) < cutoff) & (ky != 0))
        columns = np.flatnonzero((kx < cutoff) & (kx > 0))
        spectra = self._spectra.take(rows, axis=1).take(columns, axis=2)
        ky, kx = ky[rows], kx[columns]
        k_squared = ky[:, None] ** 2 + kx**2
        weight = k_squared * np.exp(-2 * k_squared / cutoff**2)
        sums = (_shifted_sum(spectra, self._shifts(depth), ky, kx) for depth in depths)
        return np.array([(weight * np.abs(total) ** 2).sum() for total in sums])


def _shifted_sum(
    spectra: np.ndarray, shifts: np.ndarray, ky: np.ndarray, kx: np.ndarray
) -> np.ndarray:
    """Return the sum of spectra (V, ky, kx) whose images are moved by `shifts` (V, 2) px."""
    right = np.exp(-2j * np.pi * np.outer(shifts[:, 0], kx)).astype(np.complex64)
    down = np.exp(-2j * np.pi * np.outer(ky, shifts[:, 1])).astype(np.complex64)
    total = np.zeros(spectra.shape[1:], np.complex64)
    _add_with_phases(np.ascontiguousarray(spectra), down, right, total)
    return total


@compiled(nogil=True, _nrt=False, fastmath=True)
def _add_with_phases(spectra, down, right, total):
    for view in range(len(spectra)):
        for y in range(spectra.shape[1]):
            phase = down[y, view]
            for x in range(spectra.shape[2]):
                total[y, x] += phase * right[view, x] * spectra[view, y, x]


def _roll_off(frequencies: np.ndarray, cutoff: float) -> np.ndarray:
    """Return a window that is 1 up to 0.6 of the cutoff and 0 beyond it."""
    beyond = np.clip((np.abs(frequencies) / cutoff - 0.6) / 0.4, 0, 1)
    return (np.cos(0.5 * np.pi * beyond) ** 2).astype(np.float32)
