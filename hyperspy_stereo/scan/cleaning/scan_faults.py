"""What went wrong from position to position: the order of the patterns, and vacuum.

All of it is told from thumbnails (Ny, Nx, K): the counts in K coarse bins of each pattern.
"""

from __future__ import annotations

import numpy as np
from scipy import fft, ndimage

MIN_SIDE = 16  # positions; smaller scans are not judged
MAD_TO_STD = 1.4826
MIN_SIGNIFICANCE = 4.0  # standard deviations
MAX_SEQUENCE, MIN_ROW_LENGTH = 2**14, 12  # positions in which the length of a row is sought
MIN_ORDER_SIGNIFICANCE = 6.0
# Vacuum is within this fraction of the brightest part of the scan, the foil is darker than the
# second, and vacuum scatters less than the third of what the foil scatters beyond the disc.
VACUUM_PLATEAU, MAX_FOIL_TRANSMISSION, MAX_VACUUM_SCATTERING = 0.95, 0.9, 0.3
MIN_VACUUM_POSITIONS = 25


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
    chance = robust_std(correlation)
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


def robust_std(values: np.ndarray) -> float:
    """Return the standard deviation of values, as the median deviation tells it."""
    return MAD_TO_STD * float(np.median(np.abs(values - np.median(values))))
