"""Elongated, oriented line filters of several widths, in units of the image's own noise.

A line is darker than *both* of its sides. The filter averages along a short piece of line, compares
its middle with each side, and keeps the smaller difference. The flank of a step (a lamella's edge)
therefore gives no response, whereas a second derivative (Sato, Frangi) takes it for a faint line.
Averaging along the line gains the square root of its length in signal-to-noise ratio.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import fft
from scipy import ndimage as ndi

from hyperspy_stereo.image.ground import high_pass
from hyperspy_stereo.neural.tiles import binned


@dataclass(frozen=True)
class RidgeFilter:
    """The shape of the filters, and how their noise is estimated."""

    side: float = 2.5  # distance of the sides from the middle, in sigmas of the line
    smooth: float = 0.7  # smoothing across the line, in sigmas of the line
    block: int = 48  # px, block of the local noise estimate
    # In a crowded image more than half of the pixels respond to some line, so the median absolute
    # response measures lines, not noise; the smaller responses are still those of noise.
    quiet: float = 0.25  # quantile of the absolute response
    quiet_to_sigma: float = 1.1 * 3.1383  # Gaussian, with a margin for its larger scatter
    rounds: int = 3  # in which lines are excluded from the noise estimate
    clear: float = 0.03  # share of the image that must remain for the noise estimate


FILTER = RidgeFilter()


MAD = 1.4826  # median absolute value to standard deviation, Gaussian
SURE = 8.0  # score above which a response is certainly a line


def _noise_level(responses: np.ndarray) -> np.ndarray:
    """Standard deviation of a filter's responses to noise (last axis), robust against lines."""
    # Sorting is ten times faster than np.quantile on the many small blocks.
    ordered = np.sort(np.abs(responses))
    below, share = np.divmod(np.array([FILTER.quiet, 0.5]) * (ordered.shape[-1] - 1), 1)
    low, high = (ordered.take(below.astype(int) + k, axis=-1, mode="clip") for k in (0, 1))
    return ((low + share * (high - low)) * (FILTER.quiet_to_sigma, MAD)).min(axis=-1)


@dataclass(frozen=True)
class OrientedResponse:
    """Strongest filter at each pixel."""

    score: np.ndarray
    angle: np.ndarray
    sigma: np.ndarray


def flatten(image: np.ndarray, width: float) -> np.ndarray:
    """Subtract the local mean (over a sigma of ``width`` px) and scale the spread to 1."""
    detail = high_pass(image, width)
    spread = MAD * float(np.median(np.abs(detail)))
    return detail / (spread if spread > 0 else 1.0)


def level_rows(image: np.ndarray) -> np.ndarray:
    """Remove scan-line noise: long stretches of rows that are too bright or too dark."""
    image = np.asarray(image, dtype=np.float32)
    offsets = []
    for axis in (0, 1):
        detail = image - ndi.median_filter(image, size=(9, 1) if axis == 0 else (1, 9))
        limit = 2.5 * MAD * float(np.median(np.abs(detail))) or 1.0
        size = min(129, image.shape[1 - axis])
        offsets.append(
            ndi.uniform_filter1d(np.clip(detail, -limit, limit), size, axis=1 - axis, mode="mirror")
        )
    if np.std(offsets[0]) < 1.5 * np.std(offsets[1]):
        return image
    return image - offsets[0]


def _local_noise(even: np.ndarray, total: float, live: np.ndarray) -> np.ndarray:
    """Noise of a filter at each pixel, smoothed over blocks; at least a third of the total."""
    height, width = even.shape[-2:]
    ny, nx = max(1, round(height / FILTER.block)), max(1, round(width / FILTER.block))
    rows = np.linspace(0, height, ny + 1).astype(int)
    cols = np.linspace(0, width, nx + 1).astype(int)
    grid = np.empty((ny, nx), np.float32)
    for i in range(ny):
        for j in range(nx):
            block = slice(rows[i], rows[i + 1], 2), slice(cols[j], cols[j + 1], 2)
            here = even[(slice(None), *block)][:, live[block]]
            grid[i, j] = _noise_level(here.ravel()) if here.shape[1] > 20 else total
    grid = ndi.gaussian_filter(grid, 1.0, mode="nearest")
    return np.maximum(_stretched(grid, (height, width)), total / 3)


def _stretched(grid: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Interpolate a coarse grid of cells linearly between their centres, at each pixel."""
    parts = []
    for n, cells in zip(shape, grid.shape, strict=True):
        position = np.clip((np.arange(n) + 0.5) * cells / n - 0.5, 0, cells - 1)
        distance = np.abs(position[:, None] - np.arange(cells))
        parts.append(np.maximum(1 - distance, 0).astype(np.float32))
    return parts[0] @ grid @ parts[1].T


MAX_DECAY = 30.0  # exponent; far smaller numbers are subnormal in float32, and very slow


def filter_bank(
    image: np.ndarray, sigma: float, length: float
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Even and odd responses of all orientations of one width: (T, H, W) each, and angles (T,)."""
    height, width = image.shape
    pad = int(np.ceil(2.5 * length + FILTER.side * sigma))
    pad = min(pad, min(height, width) - 1)
    padded = np.pad(image, pad, mode="reflect")
    shape = [fft.next_fast_len(n, real=True) for n in padded.shape]
    spectrum = fft.rfft2(padded, shape)
    fy = fft.fftfreq(shape[0])[:, None].astype(np.float32)
    fx = fft.rfftfreq(shape[1])[None].astype(np.float32)
    n_angles = int(np.clip(np.ceil(np.pi * length / (1.3 * max(sigma, 0.8))), 12, 32))
    angles = np.arange(n_angles) * np.pi / n_angles
    even = np.empty((n_angles, height, width), np.float32)
    odd = np.empty_like(even)
    inner = (slice(pad, pad + height), slice(pad, pad + width))
    for k, angle in enumerate(angles):
        along = fx * np.float32(np.cos(angle)) + fy * np.float32(np.sin(angle))
        across = fy * np.float32(np.cos(angle)) - fx * np.float32(np.sin(angle))
        decay = 2 * np.pi**2 * ((length * along) ** 2 + (FILTER.smooth * sigma * across) ** 2)
        smooth = spectrum * np.exp(-np.minimum(decay, MAX_DECAY))
        phase = 2 * np.pi * FILTER.side * sigma * across
        even[k] = fft.irfft2(smooth * (np.cos(phase) - 1), shape)[inner]
        odd[k] = fft.irfft2(smooth * (1j * np.sin(phase)), shape)[inner]
    return even, odd, angles


def _noise_scale(even: np.ndarray, live: np.ndarray) -> np.ndarray:
    """Standard deviation of each filter in noise: (T, H, W)."""
    per_angle = _noise_level(even[:, ::3, ::3][:, live[::3, ::3]])
    total = float(np.median(per_angle)) or 1.0
    noise = _local_noise(even, total, live)
    # orientations along which the noise itself is aligned (scan lines) need more contrast
    return np.maximum(per_angle / total, 1.0).astype(np.float32)[:, None, None] * noise


def _one_width(
    image: np.ndarray, sigma: float, length: float, live: np.ndarray
) -> tuple[np.ndarray, np.ndarray]:
    """Score and angle of the best orientation at each pixel."""
    even, odd, angles = filter_bank(image, sigma, length)
    strength = even - np.abs(odd)
    scale = _noise_scale(even, live)
    reach = int(np.ceil(FILTER.side * sigma + length / 2))
    lines = np.zeros(image.shape, bool)
    for _ in range(FILTER.rounds):
        # Clear lines and their surroundings say nothing about the noise.
        before, lines = lines, (strength > SURE * scale).any(axis=0)
        if np.array_equal(lines, before):
            break
        clear = live & (ndi.distance_transform_edt(~lines) > reach)
        if clear.sum() < max(400, FILTER.clear * live.sum()):
            break
        scale = np.minimum(scale, _noise_scale(even, clear))
    score = strength / scale
    return score.max(axis=0), angles[score.argmax(axis=0)].astype(np.float32)


def oriented_response(
    image: np.ndarray, sigmas: tuple[float, ...], live: np.ndarray | None = None
) -> OrientedResponse:
    """Best response over widths and orientations to dark lines on a brighter background."""
    if len(sigmas) == 0:
        raise ValueError("sigmas is empty; give at least one line width in px, such as (1.5,).")
    live = np.ones(image.shape, bool) if live is None or live.sum() < 400 else live
    inner = tuple(slice(n) for n in image.shape)  # binning may have padded the border
    best = OrientedResponse(*np.full((3, *image.shape), -np.inf, np.float32))
    for sigma in sigmas:
        factor = 1 if sigma < 2 else 2 if sigma < 4 else 4
        factor = factor if min(image.shape) >= 24 * factor else 1
        length = max(6.0, 2.5 * sigma)
        valid = binned(live.astype(np.float32), factor) > 0.5
        score, angle = _one_width(binned(image, factor), sigma / factor, length / factor, valid)
        if factor > 1:
            angle = angle.repeat(factor, axis=0).repeat(factor, axis=1)
            score, angle = _stretched(score, angle.shape)[inner], angle[inner]
        better = score > best.score
        best.score[better], best.angle[better] = score[better], angle[better]
        best.sigma[better] = sigma
    return best


def thin_ridges(found: OrientedResponse, low: float) -> np.ndarray:
    """(H, W) mask of pixels whose score is at least ``low`` and maximal across their line."""
    score = ndi.gaussian_filter(found.score, 0.7)
    ys, xs = np.nonzero(found.score >= low)
    angle = found.angle[ys, xs]
    nx, ny = -np.sin(angle), np.cos(angle)
    here = score[ys, xs]
    keep = np.ones(len(ys), bool)
    for side in (-1.0, 1.0):
        there = ndi.map_coordinates(
            score, [ys + side * ny, xs + side * nx], order=1, mode="nearest"
        )
        keep &= here >= there
    ridge = np.zeros(score.shape, bool)
    ridge[ys[keep], xs[keep]] = True
    return ridge
