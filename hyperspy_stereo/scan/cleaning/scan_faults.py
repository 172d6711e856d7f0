"""What went wrong from position to position: the order of the patterns, flyback, and vacuum.

All of it is told from thumbnails (Ny, Nx, K): the counts in K coarse bins of each pattern.
"""

from __future__ import annotations

from functools import partial

import numpy as np
from scipy import fft, ndimage, optimize

from hyperspy_stereo.runtime.threads import in_threads, thread_count

MIN_SIDE = 16  # positions; smaller scans are not judged
MAD_TO_STD = 1.4826
MIN_SIGNIFICANCE = 4.0  # standard deviations
MAX_SEQUENCE, MIN_ROW_LENGTH = 2**14, 12  # positions in which the length of a row is sought
MIN_ORDER_SIGNIFICANCE = 6.0
DETAIL_SIGMAS_PX, DETAIL_RADIUS_PX = (0.8, 3.0), 12  # of the band-pass along the rows
# Vacuum is within this fraction of the brightest part of the scan, the foil is darker than the
# second, and vacuum scatters less than the third of what the foil scatters beyond the disc.
VACUUM_PLATEAU, MAX_FOIL_TRANSMISSION, MAX_VACUUM_SCATTERING = 0.95, 0.9, 0.3
MIN_VACUUM_POSITIONS = 25
N_OUTER_COLUMNS = 48  # at either end, which tell how large a usual step is
MAX_STRAY_COLUMNS = 8  # at either end of the rows
N_COMPONENTS = 12  # of the contrast of the bins; further ones add mostly noise
MIN_STEP = 1e-3  # of the contrast; smaller ones are the rounding of a scan without noise
SEAM_SIGMA_PX = 1.5  # of the smoothing along a seam
# The logarithm by which the squared step across a seam exceeds the next one, times the root of the
# number of rows, reaches 5 in sound scans. More rows do not count: a line may run along all.
MIN_SEAM_STRENGTH, MAX_COUNTED_ROWS = 6.2, 100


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


def stray_columns(thumbnails: np.ndarray) -> np.ndarray:
    """Return the columns (Nx,) at either end whose patterns come from elsewhere in their rows.

    A camera that runs freely records them while the probe returns. They show the same specimen as
    the other columns, unlike vacuum or another grain, but do not continue its image.
    """
    contrast = _contrast_of_bright_bins(thumbnails)
    n_columns = contrast.shape[1]
    from_edge = np.minimum(np.arange(n_columns), np.arange(n_columns)[::-1])
    steps = _log_steps_between_columns(contrast[:, from_edge < N_OUTER_COLUMNS])
    is_stray = np.zeros(n_columns, bool)
    is_stray[: _n_columns_before_seam(contrast, steps)] = True
    is_stray[n_columns - _n_columns_before_seam(contrast[:, ::-1], steps[:, ::-1]) :] = True
    return is_stray


def _log_steps_between_columns(contrast: np.ndarray) -> np.ndarray:
    """Return the logarithm (Ny, Nx - 1) of the squared differences of `contrast` (Ny, Nx, K).

    They are summed over its principal components, each relative to its median.
    """
    samples = ndimage.uniform_filter(contrast, (5, 3, 1)).reshape(-1, contrast.shape[2]) - 1
    _, mixtures = np.linalg.eigh(samples.T @ samples)
    components = contrast @ mixtures[:, -N_COMPONENTS:]
    squares = np.diff(ndimage.gaussian_filter1d(components, SEAM_SIGMA_PX, axis=0), axis=1) ** 2
    medians = np.median(squares, axis=(0, 1)) + MIN_STEP**2
    return np.log((squares / medians).sum(axis=2) + 1)


def _n_columns_before_seam(contrast: np.ndarray, steps: np.ndarray) -> int:
    """Return how many of the first columns of `contrast` (Ny, Nx, K) are stray."""
    n_rows, n_columns, _ = contrast.shape
    min_excess = MIN_SEAM_STRENGTH / np.sqrt(min(n_rows, MAX_COUNTED_ROWS))
    for n_stray in range(min(MAX_STRAY_COLUMNS, n_columns // 4), 0, -1):
        across, beside = steps[:, [n_stray - 1]], steps[:, n_stray : n_stray + 2]
        over_next, over_second = np.median(across - beside, axis=0)
        # If positions were doubled, every second step is large.
        is_seam = over_next > min_excess and over_second > min_excess / 2
        if is_seam and _is_mixture(contrast[:, n_stray - 1], contrast[:, n_stray:]):
            return n_stray
    return 0


def _is_mixture(column: np.ndarray, others: np.ndarray) -> bool:
    """Whether the mean pattern of a column (Ny, K) is a mixture of those of others (Ny, n, K)."""
    wanted, patterns = column.mean(axis=0), others.mean(axis=0)
    between_neighbours = np.median(np.linalg.norm(np.diff(patterns, axis=0), axis=1))
    # The last equation makes the weights add up to 1.
    equations = np.vstack([(patterns - wanted).T, np.ones(len(patterns))])
    weights, _ = optimize.nnls(equations, np.append(np.zeros(len(wanted)), 1.0))
    residual = np.linalg.norm(weights @ patterns / weights.sum() - wanted)
    return bool(residual < between_neighbours)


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


def _contrast_of_bright_bins(thumbnails: np.ndarray) -> np.ndarray:
    """Return the bright bins (Ny, Nx, k), each relative to its mean."""
    level = thumbnails.mean(axis=(0, 1))
    bright = level > 0.3 * level.max()
    return thumbnails[..., bright] / level[bright]


def _detail_along_rows(thumbnails: np.ndarray) -> np.ndarray:
    """Return the contrast of the bright bins that is no wider than some positions along x."""
    contrast = _contrast_of_bright_bins(thumbnails)
    impulse = np.pad([1.0], DETAIL_RADIUS_PX)
    fine, coarse = (ndimage.gaussian_filter1d(impulse, sigma) for sigma in DETAIL_SIGMAS_PX)
    band_pass = partial(ndimage.correlate1d, weights=fine - coarse, axis=1)
    detail = np.concatenate(in_threads(band_pass, np.array_split(contrast, thread_count())))
    limit = 3 * detail.std() + 1e-12
    return detail.clip(-limit, limit, out=detail)


def robust_std(values: np.ndarray) -> float:
    """Return the standard deviation of values, as the median deviation tells it."""
    return MAD_TO_STD * float(np.median(np.abs(values - np.median(values))))
