"""Power spectra in a sliding window: the local lattice or texture of images and volumes."""

from __future__ import annotations

from dataclasses import dataclass
from functools import reduce

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view
from scipy import fft, ndimage
from skimage.transform import downscale_local_mean

PERIODS_PER_WINDOW = 5
# By the number of dimensions, px: the least side of a window; the greatest, beyond which the image
# is binned; and the side of the tiles in which the period is searched.
MIN_WINDOW_PX = {2: 12, 3: 8}
MAX_WINDOW_PX = {2: 40, 3: 16}
TILE_PX = {2: 256, 3: 64}
MAX_WINDOWS = 30_000  # more would take long, and overlap more than needed
STEPS_PER_WINDOW = 4
MIN_WINDOWS_ALONG = 5  # side by side along the image, by default
MIN_CYCLES = 4  # per tile; slower changes are background
MIN_PEAK_RATIO = 10.0  # of a Bragg peak's power over the median of its ring
FIRST_RING = 2  # cycles per window; the taper spreads the background over the lower ones
FAINT_FRACTION = 0.1  # of the mean power; fainter windows are not raised to full contrast
MIN_RING_RATIO = 1.5  # of the power in a lattice's ring over that in a ring within it
# Between two normalised amplitude profiles. Spacings that differ by 6 % are about this far apart.
MAX_SAME_DISTANCE = 0.22


@dataclass(frozen=True, eq=False)
class LocalSpectra:
    """Half spectra (*grid, *frequencies) as from ``rfftn``, and the windows' centres in px."""

    power: np.ndarray
    centres: list[np.ndarray]

    @property
    def side(self) -> int:
        """Side of a whole spectrum."""
        return self.power.shape[-2]

    def features(self, ignore_rotation: bool) -> np.ndarray:
        """Return amplitudes (*grid, features) that hardly depend on the local contrast."""
        ndim = len(self.centres)
        power = self.power.reshape(*self.power.shape[:ndim], -1)
        radius = _radii(self.side, ndim).ravel()
        # Textures have most of their power in the few lowest frequencies, where it scatters most.
        if ignore_rotation:
            power = power @ (radius[:, None] * self._ring_weights()).astype(np.float32)
        else:
            is_detail = radius > FIRST_RING - 0.5
            power = power[..., is_detail] * radius[is_detail].astype(np.float32)
        total = power.sum(axis=-1, keepdims=True)
        power /= total + FAINT_FRACTION * total.mean() + np.finfo(np.float32).tiny
        return np.sqrt(ndimage.gaussian_filter(power, [1.0] * ndim + [0.0]))

    def mean_spectrum(self, where: np.ndarray) -> np.ndarray:
        """Return the whole mean spectrum of some windows, with frequency 0 in the middle."""
        half = self.power[where].sum(axis=0) / max(where.sum(), 1)
        autocorrelation = fft.irfftn(half, (self.side,) * half.ndim)
        return fft.fftshift(np.abs(fft.fftn(autocorrelation)))

    def have_same_spacings(self, one: np.ndarray, other: np.ndarray) -> bool:
        """Return whether two sets of windows show one lattice, in any rotation and contrast."""
        weights = self._ring_weights()
        amplitudes = []
        for where in (one, other):
            power = self.power[where].mean(axis=0).ravel()
            profile = power @ weights / weights.sum(axis=0)
            if not (profile > MIN_RING_RATIO * np.minimum.accumulate(profile)).any():
                return False  # a texture, whose power falls from ring to ring
            rings = np.maximum(power - np.median(power), 0) @ weights  # without white noise
            rings *= np.arange(FIRST_RING, self.side // 2)
            amplitudes.append(np.sqrt(rings / rings.sum()))
        return bool(np.linalg.norm(amplitudes[0] - amplitudes[1]) < MAX_SAME_DISTANCE)

    def _ring_weights(self) -> np.ndarray:
        """Return (frequencies, rings); neighbouring rings share a peak alike at any rotation."""
        radius = _radii(self.side, len(self.centres))
        weights = np.maximum(
            1 - np.abs(radius[..., None] - np.arange(FIRST_RING, self.side // 2)), 0
        )
        weights[..., 0, :] /= 2  # only here the half spectrum has both of two opposite frequencies
        return weights.reshape(radius.size, -1)

    def at_pixels(self, values: np.ndarray, shape: tuple[int, ...]) -> np.ndarray:
        """Return values of the windows (*grid), interpolated to the pixels of the image."""
        for axis, (centres, size) in enumerate(zip(self.centres, shape, strict=True)):
            weights = [np.interp(np.arange(size), centres, unit) for unit in np.eye(len(centres))]
            along_last = np.moveaxis(values, axis, -1).astype(np.float32, copy=False)
            values = np.moveaxis(along_last @ np.array(weights, np.float32), -1, axis)
        return values


def local_spectra(image: np.ndarray, window: float) -> LocalSpectra:
    """Return the power spectra of an image or a volume in overlapping windows of `window` px."""
    binning = int(np.ceil(window / MAX_WINDOW_PX[image.ndim]))
    whole = image[tuple(slice(size - size % binning) for size in image.shape)]
    binned = downscale_local_mean(whole, binning)
    side = int(window / binning)
    step = max(side // STEPS_PER_WINDOW, _min_step(binned))
    power = _tile_spectra(binned, side, step)
    starts = [step * np.arange(count) for count in power.shape[: image.ndim]]
    return LocalSpectra(power, [binning * (start + side / 2) - 0.5 for start in starts])


def default_window(image: np.ndarray) -> float:
    """Return a window, px, that spans several periods of the strongest lattice or texture."""
    side = min(TILE_PX[image.ndim], *image.shape)
    power = _tile_spectra(image, side, side // 2).mean(axis=tuple(range(image.ndim)))
    power = ndimage.gaussian_filter(power, 0.7, mode="nearest")
    ring = np.rint(_radii(side, image.ndim)).astype(int)
    cycles = np.arange(min(MIN_CYCLES, side // 4), side // 2)
    peak = np.array(ndimage.maximum(power, ring, cycles))
    median = np.array(ndimage.median(power, ring, cycles))
    is_summit = (peak == ndimage.maximum_filter1d(peak, 5)) & (cycles > cycles[0])
    is_bragg = is_summit & (peak > MIN_PEAK_RATIO * median)
    # Without a lattice: the octave with most power above that of white noise.
    strength = peak * is_bragg if is_bragg.any() else (median - median.min()) * cycles**image.ndim
    window = PERIODS_PER_WINDOW * side / cycles[strength.argmax()]
    # Windows that are spread over a large image must still overlap.
    window = max(window, 2 * _min_step(image))
    window = min(window, max(image.shape) / MIN_WINDOWS_ALONG, *image.shape)
    return float(max(window, MIN_WINDOW_PX[image.ndim]))


def _min_step(image: np.ndarray) -> int:
    return int(np.ceil((image.size / MAX_WINDOWS) ** (1 / image.ndim)))


def _tile_spectra(image: np.ndarray, side: int, step: int) -> np.ndarray:
    """Return the half power spectra of tapered tiles without their means, (*grid, *frequencies)."""
    axes = tuple(range(-image.ndim, 0))
    taper = reduce(np.multiply.outer, [np.hanning(side + 2)[1:-1].astype(np.float32)] * image.ndim)
    tiles = sliding_window_view(image, taper.shape)[(slice(None, None, step),) * image.ndim]
    power = np.empty((*tiles.shape[:-1], side // 2 + 1), np.float32)
    for index in np.ndindex(tiles.shape[: image.ndim - 1]):  # row by row, to save memory
        tapered = tiles[index] * taper
        tapered -= tapered.sum(axis=axes, keepdims=True) / taper.sum() * taper
        power[index] = np.abs(fft.rfftn(tapered, axes=axes)) ** 2
    return power


def _radii(side: int, ndim: int) -> np.ndarray:
    """Return the frequencies of a half spectrum in cycles per tile."""
    frequencies = [*[fft.fftfreq(side)] * (ndim - 1), fft.rfftfreq(side)]
    return side * np.sqrt(reduce(np.add.outer, [each**2 for each in frequencies]))
