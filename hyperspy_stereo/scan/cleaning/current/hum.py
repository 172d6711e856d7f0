"""A current or a gain that swings with the mains, told apart from a regular specimen.

Hum has one frequency along all rows, and changes all parts of the pattern by the same factor. A
specimen shows with parallax, and what it takes from the disc it scatters beyond it.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy import fft, ndimage

MIN_AMPLITUDE = 0.005  # relative; less does no harm
MIN_CYCLES = 2.5  # in a row; a slower swing is left to the dose of the rows
MIN_PROMINENCE = 6.0  # power of the hum in a usual row, over that of the frequencies around it
BACKGROUND_CYCLES = 13  # width of that range of frequencies
OVERSAMPLING = 16  # of the frequencies
MAX_TONES = 3  # the mains have harmonics
N_GROUPS = 12  # of neighbouring bins of the disc
MAX_RESPONSE_ERROR = 0.3  # of a usual group, relative to the amplitude
RIDGE = 0.01  # of the mean variance of the groups
MIN_ROW_COHERENCE = 0.8  # above it the flyback takes a fixed time, and rows are averaged
ROW_SIGMA = 6.0


class Hum(NamedTuple):
    """A relative `dose` (Ny, Nx), and the `period` of its clearest tone in positions."""

    dose: np.ndarray
    period: float
    is_confirmed: bool  # by the electrons beyond the disc


def find_hum(thumbnails: np.ndarray, scattered: np.ndarray | None) -> Hum | None:
    """Return the hum of counts in bins of the disc (Ny, Nx, K) and beyond it (Ny, Nx), if any."""
    level = thumbnails.mean(axis=(0, 1))
    bright = np.flatnonzero(level > 0.3 * level.max())
    groups = np.array_split(bright, min(N_GROUPS, len(bright)))
    in_disc = np.dstack([_contrast(thumbnails[..., group].sum(axis=2)) for group in groups])
    common = _common_mode(in_disc)

    swing, periods = np.zeros(common.shape), []
    for _ in range(MAX_TONES):
        frequency = _find_frequency(common - swing)
        if frequency is None:
            break
        tone = _fit_tone(common - swing, frequency)
        responses = np.tensordot(tone, in_disc) / np.sum(tone**2)
        if np.median(np.abs(responses - 1)) > MAX_RESPONSE_ERROR:
            break
        swing += tone
        periods.append(1 / frequency)
    if not periods:
        return None
    if scattered is None or not np.median(scattered) > 0:
        return Hum(np.exp(swing), periods[0], is_confirmed=False)

    by_row = (swing * _contrast(scattered)).mean(axis=1) / np.mean(swing**2)
    response, error = by_row.mean(), by_row.std() / np.sqrt(len(by_row))
    if response + 2 * error < 0.5:
        return None
    return Hum(np.exp(swing), periods[0], is_confirmed=bool(response - 2 * error > 0.5))


def _contrast(counts: np.ndarray) -> np.ndarray:
    """Return counts (Ny, Nx) relative to their row, less 1; lost frames and flybacks are 0."""
    level = np.median(counts, axis=1, keepdims=True)
    contrast = np.divide(counts - level, level, out=np.zeros(counts.shape), where=level > 0)
    contrast[np.abs(contrast) > 0.9] = 0
    return contrast - contrast.mean(axis=1, keepdims=True)


def _common_mode(images: np.ndarray) -> np.ndarray:
    """Return the weighted mean of images (Ny, Nx, K) in which the specimen shows least."""
    steps = np.diff(images, axis=1).reshape(-1, images.shape[2])
    covariance = steps.T @ steps
    covariance += (RIDGE * covariance.diagonal().mean() + 1e-12) * np.eye(len(covariance))
    weights = np.linalg.solve(covariance, np.ones(len(covariance)))
    return images @ weights / weights.sum()


def _find_frequency(image: np.ndarray) -> float | None:
    """Return the frequency that stands out in most rows, in cycles per position."""
    n_columns = image.shape[1]
    spectra = fft.rfft(image, OVERSAMPLING * n_columns, axis=1) * 2 / n_columns
    frequencies = fft.rfftfreq(OVERSAMPLING * n_columns)
    power = np.median(np.abs(spectra) ** 2, axis=0)
    background = ndimage.median_filter(power, OVERSAMPLING * BACKGROUND_CYCLES, mode="mirror")
    is_tone = power > np.maximum(MIN_PROMINENCE * background, MIN_AMPLITUDE**2)
    is_tone &= power == ndimage.maximum_filter(power, 4 * OVERSAMPLING)
    is_tone &= frequencies * n_columns >= MIN_CYCLES
    return float(frequencies[np.argmax(power * is_tone)]) if is_tone.any() else None


def _fit_tone(image: np.ndarray, frequency: float) -> np.ndarray:
    """Return the wave (Ny, Nx) of one frequency and one amplitude, with a phase for each row."""
    n_rows, n_columns = image.shape
    wave = np.exp(2j * np.pi * frequency * np.arange(n_columns))
    design = np.column_stack([wave.real, -wave.imag])
    by_row = image @ np.linalg.pinv(design, 1e-6).T @ (1, 1j)

    spectrum = np.abs(fft.fft(by_row, OVERSAMPLING * n_rows))
    advance = np.exp(2j * np.pi * spectrum.argmax() / len(spectrum) * np.arange(n_rows))
    averaged = advance * ndimage.gaussian_filter1d(by_row / advance, ROW_SIGMA)
    if np.abs(averaged).mean() > MIN_ROW_COHERENCE * np.abs(by_row).mean():
        by_row = averaged
    return np.median(np.abs(by_row)) * np.outer(np.exp(1j * np.angle(by_row)), wave).real
