"""What went wrong from position to position: the dose, the order of the patterns, and vacuum.

All of it is told from thumbnails (Ny, Nx, K): the counts in K coarse bins of each pattern.
"""

from __future__ import annotations

import numpy as np
from scipy import fft, ndimage

MIN_SIDE = 16  # positions; smaller scans are not judged
MAD_TO_STD = 1.4826
# Relative changes of the dose: rms from row to row and from position to position, of one row, and
# of the first or last columns. Smaller ones do no harm, or may be the specimen's.
MIN_ROW_FLICKER, MIN_POSITION_FLICKER, MIN_ROW_JUMP, MIN_FLYBACK = 0.004, 0.01, 0.05, 0.1
MIN_SIGNIFICANCE = 4.0  # standard deviations
MAX_COARSE_ROUGHNESS = 1.5
N_SEGMENTS = 8  # of a row, of which most must agree on its dose
ROW_TREND_SIGMA, POSITION_TREND_SIGMA = 8.0, 2.5  # px; slower changes are left to the specimen
MAX_FLYBACK_COLUMNS = 4
MAX_SEQUENCE, MIN_ROW_LENGTH = 2**14, 12  # positions in which the length of a row is sought
MIN_ORDER_SIGNIFICANCE = 6.0
# Vacuum is within this fraction of the brightest part of the scan, the foil is darker than the
# second, and vacuum scatters less than the third of what the foil scatters beyond the disc.
VACUUM_PLATEAU, MAX_FOIL_TRANSMISSION, MAX_VACUUM_SCATTERING = 0.95, 0.9, 0.3
MIN_VACUUM_POSITIONS = 25


def row_dose(thumbnails: np.ndarray) -> np.ndarray:
    """Return the relative dose (Ny,) of each row; ones if it is steady.

    The current changes all bins along the whole row alike, and the specimen does not.
    """
    n_rows, n_columns, _ = thumbnails.shape
    starts = np.linspace(0, n_columns, N_SEGMENTS + 1).astype(int)[:-1]
    sums = np.add.reduceat(thumbnails, starts, axis=1, dtype=float).reshape(n_rows, -1)
    level = np.median(sums, axis=0)
    sums = sums[:, level > 0.3 * level.max()]
    recorded = np.flatnonzero((sums > 0).mean(axis=1) > 0.9)
    dose = np.ones(n_rows)
    if len(recorded) < MIN_SIDE or not sums.size:
        return dose
    steps = np.diff(np.log(np.maximum(sums[recorded], 1e-3 * level.max())), axis=0)
    step = np.median(steps, axis=1)
    error = 1.25 * _robust_std(steps - step[:, None]) / np.sqrt(steps.shape[1])
    profile = np.concatenate([[0.0], np.cumsum(step)])
    # Of white flicker the second difference is sqrt(6) times as large, and its error 2 times.
    flicker = _robust_std(np.diff(step)) / np.sqrt(6)
    if flicker > max(MIN_ROW_FLICKER, MIN_SIGNIFICANCE * error / np.sqrt(2)):
        trend = ndimage.gaussian_filter1d(profile, ROW_TREND_SIGMA, mode="nearest")
        dose[recorded] = np.exp(profile - trend)
        return dose
    jump = profile - ndimage.median_filter(profile, 5, mode="mirror")
    beside = np.maximum(np.abs(np.roll(jump, 1)), np.abs(np.roll(jump, -1)))
    is_single = np.abs(jump) > np.maximum(
        max(MIN_ROW_JUMP, 2 * MIN_SIGNIFICANCE * error), 5 * beside
    )
    dose[recorded] = np.exp(jump * is_single)
    return dose


def flyback_columns(total: np.ndarray) -> np.ndarray:
    """Return the columns (Nx,) at either end of the rows whose counts (Ny, Nx) jump."""
    profile = np.median(total, axis=0)
    is_flyback = np.zeros(len(profile), bool)
    for columns in (np.arange(len(profile)), np.arange(len(profile))[::-1]):
        outer, inner = np.split(columns[: 2 * MAX_FLYBACK_COLUMNS], 2)
        level = np.median(profile[inner])
        noise = 1.25 * _robust_std(np.diff(total[:, inner], axis=1)) / np.sqrt(2 * len(total))
        limit = max(MIN_FLYBACK * level, MIN_SIGNIFICANCE * noise, 3 * np.ptp(profile[inner]))
        is_flyback[outer] = np.cumprod(np.abs(profile[outer] - level) > limit) * (level > 0)
    return is_flyback


def position_dose(thumbnails: np.ndarray) -> np.ndarray:
    """Return the relative dose (Ny, Nx) of each position; ones if it varies by shot noise alone."""
    even, odd = (thumbnails[..., first::2].sum(axis=2, dtype=float) for first in (0, 1))
    total = even + odd
    level = np.median(total)
    if not min(np.median(even), np.median(odd)) > 0:
        return np.ones(total.shape)

    def roughness(image: np.ndarray) -> float:
        return _robust_std(np.diff(np.diff(image, 2, axis=0), 2, axis=1)) / 6

    shot_noise = roughness(even / np.median(even) - odd / np.median(odd)) / 2
    flicker = roughness(total / level)
    # Flicker is as rough between every second position; a specimen is much rougher there.
    is_white = roughness(total[::2, ::2] / level) < MAX_COARSE_ROUGHNESS * flicker
    if flicker < max(MIN_POSITION_FLICKER, 2 * shot_noise) or not is_white:
        return np.ones(total.shape)
    recorded = total > 0.02 * level
    coverage = ndimage.gaussian_filter(1.0 * recorded, POSITION_TREND_SIGMA)
    trend = ndimage.gaussian_filter(total * recorded, POSITION_TREND_SIGMA)
    return np.where(recorded, total * coverage / np.maximum(trend, 1e-12), 1.0)


def is_serpentine(thumbnails: np.ndarray) -> bool:
    """Whether each row resembles the mirror image of the next far more than the next itself."""
    detail = _detail_along_rows(thumbnails)
    direct = np.einsum("yxk,yxk->y", detail[1:], detail[:-1])
    mirrored = np.einsum("yxk,yxk->y", detail[1:], detail[:-1, ::-1])
    error = direct.std() / np.sqrt(len(direct)) + 1e-12
    return bool(mirrored.mean() > max(3 * abs(direct.mean()), MIN_ORDER_SIGNIFICANCE * error))


def true_row_length(thumbnails: np.ndarray) -> int | None:
    """Return after how many positions the patterns resemble each other, if not after one row."""
    n_rows, n_columns, _ = thumbnails.shape
    cut = max(n_rows - max(MAX_SEQUENCE // n_columns, MIN_SIDE), 0) // 2
    sequence = np.concatenate(_detail_along_rows(thumbnails[cut : n_rows - cut]))
    spectra = fft.rfft(sequence, fft.next_fast_len(2 * len(sequence)), axis=0)
    correlation = fft.irfft((np.abs(spectra) ** 2).sum(axis=1))[: len(sequence) // 8 + 1]
    best = MIN_ROW_LENGTH + int(correlation[MIN_ROW_LENGTH:].argmax())
    chance = _robust_std(correlation)
    is_clear = correlation[best] > max(MIN_ORDER_SIGNIFICANCE * chance, 0.05 * correlation[0])
    are_unrelated = correlation[n_columns] < min(MIN_SIGNIFICANCE * chance, 0.4 * correlation[best])
    return best if is_clear and are_unrelated else None


def find_vacuum(bright_field: np.ndarray, scattered: np.ndarray | None) -> np.ndarray:
    """Return the positions (Ny, Nx) without a specimen, from the counts in the disc and beyond it.

    A crystal off the Bragg condition is bright too, but it scatters. If nothing is known about
    that, no position counts as vacuum.
    """
    nowhere = np.zeros(bright_field.shape, bool)
    smooth = ndimage.gaussian_filter(ndimage.median_filter(bright_field, 3), 1.0)
    plateau = np.sort(smooth, axis=None)[-MIN_VACUUM_POSITIONS]
    vacuum = ndimage.binary_opening(smooth > VACUUM_PLATEAU * plateau, iterations=2)
    foil = smooth < MAX_FOIL_TRANSMISSION * plateau
    if scattered is None or min(vacuum.sum(), foil.sum()) < MIN_VACUUM_POSITIONS:
        return nowhere
    if not scattered[vacuum].mean() < MAX_VACUUM_SCATTERING * np.median(scattered[foil]):
        return nowhere
    # The probe blurs the edge, which lies where half of it has left the foil.
    halfway = (plateau + np.median(smooth[foil])) / 2
    return ndimage.binary_dilation(vacuum, iterations=4, mask=smooth > halfway)


def _detail_along_rows(thumbnails: np.ndarray) -> np.ndarray:
    """Return the contrast of the bright bins that is no wider than some positions along x."""
    level = thumbnails.mean(axis=(0, 1))
    bright = level > 0.3 * level.max()
    contrast = thumbnails[..., bright] / level[bright]
    fine, coarse = (ndimage.gaussian_filter1d(contrast, sigma, axis=1) for sigma in (0.8, 3.0))
    detail = fine - coarse
    limit = 3 * detail.std() + 1e-12
    return detail.clip(-limit, limit)


def _robust_std(values: np.ndarray) -> float:
    return MAD_TO_STD * float(np.median(np.abs(values - np.median(values))))
