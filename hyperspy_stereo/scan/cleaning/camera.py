"""How the values of a scan relate to electrons, for methods that need no calibrated disc."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.image.bad_pixels import filled
from hyperspy_stereo.scan.cleaning import detector_faults
from hyperspy_stereo.scan.cleaning.frame_reader import max_spikes
from hyperspy_stereo.scan.cleaning.survey import sample_of, spike_ceiling

if TYPE_CHECKING:
    from dask.array import Array

MIN_EMPTY_FRACTION = 0.05  # of all values; if so many have the lowest one, that is no electron
MIN_CORRELATION, MAX_CORRELATION = 0.2, 0.95  # of the noise of adjacent pixels, from a point spread
MAX_PAIR_DIFFERENCE = 2.5  # of adjacent patterns, over the median; more is an edge of the specimen
FAR_LAG_PX = 5  # beyond any point spread


@dataclass(frozen=True)
class Camera:
    """What some patterns in the middle of a scan tell about the camera.

    Attributes
    ----------
    dark_level : float
        What a pixel reads without electrons.
    noise_gain : float
        Variance over mean above the dark level. That is the value of one electron, unless contrast
        between adjacent positions raises it, or the spread of an electron over pixels lowers it.
    spread : float
        Sigma in px of the spot that one electron makes; 0 if pixels count independently.
    quantum : float
        The largest whole number that divides all values above the dark level; 0 if there is none.
    ceiling : float
        Single values above it are spikes.
    """

    dark_level: float
    noise_gain: float
    spread: float
    quantum: float
    ceiling: float

    @classmethod
    def of(cls, stack: np.ndarray | Array) -> Camera:
        """Look at a sample of a scan (Ny, Nx, H, W)."""
        sample = np.nan_to_num(sample_of(stack), nan=0.0, posinf=0.0, neginf=0.0)
        is_whole = np.array_equal(sample, np.rint(sample))
        ceiling = spike_ceiling(sample, is_counts=is_whole)
        sample = _without_spikes(sample, ceiling)
        is_stuck = detector_faults.stuck_pixels(sample)
        mean = filled(sample.mean(axis=0), is_stuck)
        dark_level = detector_faults.dark_level(sample, mean, is_stuck, ceiling)
        lowest = float(sample[:, ~is_stuck].min())
        # Without read noise, the darkest pixels often count nothing, and show the level exactly.
        is_noisy = np.diff(sample, axis=0).any(axis=(1, 2)).all()
        if is_noisy and np.mean(sample == lowest) > MIN_EMPTY_FRACTION:
            dark_level = lowest
        quantum = 0.0
        if is_whole:
            quantum = float(np.gcd.reduce((sample[:, ~is_stuck] - lowest).astype(int), axis=None))
        noise, level = _noise_and_level(sample - dark_level)
        noise_gain = _variance_over_mean(noise, level)
        return cls(dark_level, noise_gain, _point_spread(noise), quantum, ceiling)

    def counts(self, patterns: np.ndarray) -> np.ndarray:
        """Return patterns (..., H, W) in float32, without dark level and spikes."""
        frames = np.asarray(patterns, np.float32).reshape(-1, *patterns.shape[-2:])
        cleaned = _without_spikes(frames, self.ceiling) - np.float32(self.dark_level)
        return cleaned.reshape(patterns.shape)

    def mean_electrons(self, stack: np.ndarray | Array, where: np.ndarray) -> np.ndarray:
        """Return the mean (H, W) of the patterns at some positions (Ny, Nx), in electrons."""
        if isinstance(stack, np.ndarray):
            rows = (self.counts(row[chosen]) for row, chosen in zip(stack, where, strict=True))
            total = sum(row.sum(axis=0, dtype=float) for row in rows)
        else:
            counts = stack.rechunk({2: -1, 3: -1}).map_blocks(self.counts, dtype=np.float32)
            total = np.asarray((counts * where[..., None, None]).sum(axis=(0, 1), dtype=float))
        return np.maximum(total, 0) / where.sum() / (self.quantum or 1.0)


def _without_spikes(frames: np.ndarray, ceiling: float) -> np.ndarray:
    """Return frames (n, H, W) whose few values above the ceiling are those of their neighbours."""
    is_above = frames > ceiling
    n_above = is_above.sum(axis=(1, 2))
    with_spikes = np.flatnonzero((n_above > 0) & (n_above <= max_spikes(frames[:1].size)))
    if not len(with_spikes):
        return frames
    frames = frames.copy()
    for index in with_spikes:
        frames[index] = filled(frames[index], is_above[index])
    return frames


def _noise_and_level(sample: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return the noise (n, H, W) of patterns and their mean, from the pairs that are most alike."""
    if len(sample) < 2:
        return np.zeros_like(sample), sample[0]
    noise, level = np.diff(sample, axis=0) / np.sqrt(2), (sample[1:] + sample[:-1]) / 2
    total = np.maximum(np.abs(level).sum(axis=(1, 2)), 1e-12)
    difference = (noise**2).sum(axis=(1, 2)) / total
    is_alike = difference <= MAX_PAIR_DIFFERENCE * np.median(difference)
    return noise[is_alike], level[is_alike].mean(axis=0)


def _point_spread(noise: np.ndarray) -> float:
    """Return the sigma of a Gaussian blur that explains how the noise of neighbours is alike."""
    noise = noise / np.maximum(noise.std(axis=0), 1e-12)
    power, near, far = (np.mean(noise * np.roll(noise, lag, axis=2)) for lag in (0, 1, FAR_LAG_PX))
    # The contrast of the specimen is alike in distant pixels too.
    if not power > far or (near - far) / (power - far) < MIN_CORRELATION:
        return 0.0
    correlation = min((near - far) / (power - far), MAX_CORRELATION)
    sigmas = np.linspace(0.3, 2.5, 111)
    kernels = np.exp(-0.5 * (np.arange(-10, 11) / sigmas[:, None]) ** 2)
    of_sigmas = (kernels[:, 1:] * kernels[:, :-1]).sum(axis=1) / (kernels**2).sum(axis=1)
    return float(np.interp(correlation, of_sigmas, sigmas))


def _variance_over_mean(noise: np.ndarray, mean: np.ndarray) -> float:
    variance = np.mean(noise**2, axis=0)
    is_lit = (mean > 0) & (variance > 0)
    return float(np.median(variance[is_lit] / mean[is_lit])) if is_lit.any() else 0.0
