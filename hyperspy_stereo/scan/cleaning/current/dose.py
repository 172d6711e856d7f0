"""Changes of the probe current during a scan, told apart from the contrast of the specimen.

All of it is told from thumbnails (Ny, Nx, K): the counts in K coarse bins of each pattern.
"""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.scan.cleaning.scan_faults import MIN_SIDE, MIN_SIGNIFICANCE, robust_std

# Relative changes of the dose: rms from row to row and from position to position, of one row, and
# of the first or last columns. Smaller ones do no harm, or may be the specimen's.
MIN_ROW_FLICKER, MIN_POSITION_FLICKER, MIN_ROW_JUMP, MIN_FLYBACK = 0.004, 0.01, 0.05, 0.1
MAX_COARSE_ROUGHNESS = 1.5
N_SEGMENTS = 8  # of a row, of which most must agree on its dose
ROW_TREND_SIGMA = 8.0  # rows; slower changes are left to the specimen
MAX_FLYBACK_COLUMNS = 4
MIN_JUMP = 0.03  # relative change of the current within a row
JUMP_SIGNIFICANCE = 6.0  # standard deviations, as every position is tested
JUMP_WINDOW = 4  # positions that are averaged on either side of a jump
JUMP_DURATION = 16  # positions, in most of which a jump must still show
MIN_SURE_FRACTION = 0.6  # of a jump, that comes within one position and stays
STREAK_LENGTH = 11  # positions
MIN_STREAKS, MIN_STREAK_RATIO = 0.01, 2.5  # contrast, and relative to that along the columns
SPECIMEN_WEIGHT = 3.0  # of its total variation, in units of the flicker


def row_dose(thumbnails: np.ndarray, is_unsteady: bool = False) -> np.ndarray:
    """Return the relative dose (Ny,) of each row; ones if it is steady.

    The current changes all bins along the whole row alike, and the specimen does not. If it is
    known to be unsteady, all such changes count.
    """
    n_rows, n_columns, _ = thumbnails.shape
    cuts = np.linspace(0, n_columns, N_SEGMENTS + 1).astype(int)[1:-1]
    sums = np.hstack([part.sum(axis=1, dtype=float) for part in np.split(thumbnails, cuts, axis=1)])
    level = np.median(sums, axis=0)
    sums = sums[:, level > 0.3 * level.max()]
    recorded = np.flatnonzero((sums > 0).mean(axis=1) > 0.9)
    dose = np.ones(n_rows)
    if len(recorded) < MIN_SIDE or not sums.size:
        return dose
    steps = np.diff(np.log(np.maximum(sums[recorded], 1e-3 * level.max())), axis=0)
    step = np.median(steps, axis=1)
    error = 1.25 * robust_std(steps - step[:, None]) / np.sqrt(steps.shape[1])
    profile = np.concatenate([[0.0], np.cumsum(step)])
    # Of white flicker the second difference is sqrt(6) times as large, and its error 2 times.
    flicker = robust_std(np.diff(step)) / np.sqrt(6)
    if is_unsteady or flicker > max(MIN_ROW_FLICKER, MIN_SIGNIFICANCE * error / np.sqrt(2)):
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
        noise = 1.25 * robust_std(np.diff(total[:, inner], axis=1)) / np.sqrt(2 * len(total))
        limit = max(MIN_FLYBACK * level, MIN_SIGNIFICANCE * noise, 3 * np.ptp(profile[inner]))
        is_flyback[outer] = np.cumprod(np.abs(profile[outer] - level) > limit) * (level > 0)
    return is_flyback


def dose_within_rows(thumbnails: np.ndarray) -> np.ndarray:
    """Return the relative dose (Ny, Nx) along each row; ones in rows without a jump.

    A jump of the current is a step in all bins at one position, which the rows beside it lack.
    """
    level = thumbnails.mean(axis=(0, 1))
    bright = thumbnails[..., level > 0.3 * level.max()]
    total = bright.sum(axis=2, dtype=float)
    is_recorded = total > 0.2 * np.median(total)
    steps = _steps_unlike_other_rows(total)
    limit = max(MIN_JUMP, JUMP_SIGNIFICANCE * robust_std(steps))
    size = np.abs(steps)
    is_jump = (size > limit) & (size == ndimage.maximum_filter(size, (3, 2 * JUMP_WINDOW + 1)))
    is_jump[:2] = is_jump[-2:] = False  # they have no rows on one side to compare with
    is_jump &= ndimage.minimum_filter1d(is_recorded, 2 * JUMP_WINDOW + 1, axis=1)
    if is_jump.any():
        # The specimen shows at other positions in other parts of the disc, and with other signs.
        for quarter in np.array_split(bright, min(4, bright.shape[2]), axis=2):
            own_steps = _steps_unlike_other_rows(quarter.sum(axis=2, dtype=float))
            is_jump &= own_steps * steps > 0.5 * steps**2
        # Under a small probe a dislocation changes all of the disc alike. If the current does
        # jump, though, it may also return soon, so one sure jump vouches for the others.
        residual = _less_other_rows(_logarithm(total))
        is_jump &= any(
            _is_abrupt_and_lasting(residual[row] / steps[row, column], column)
            for row, column in np.argwhere(is_jump)
        )
    log_dose = np.cumsum(np.where(is_jump, steps, 0.0), axis=1)
    return np.exp(log_dose - np.median(log_dose, axis=1, keepdims=True))


def _is_abrupt_and_lasting(profile: np.ndarray, column: int) -> bool:
    """Tell whether most of a step of height 1 comes at once, just before `column`, and stays."""
    before = profile[max(column - JUMP_DURATION, 0) : column]
    after = profile[column : column + JUMP_DURATION]
    abrupt_part = after[0] - before[-1]
    lasting_part = np.median(after) - np.median(before)
    return bool(min(abrupt_part, lasting_part) > MIN_SURE_FRACTION)


def _logarithm(counts: np.ndarray) -> np.ndarray:
    return np.log(np.maximum(counts, 1e-3 * np.median(counts)))


def _less_other_rows(image: np.ndarray) -> np.ndarray:
    """Subtract from each row what the two rows on either side of it predict."""
    return ndimage.correlate1d(image, np.array([1, -4, 6, -4, 1]) / 6, axis=0, mode="mirror")


def _steps_unlike_other_rows(counts: np.ndarray) -> np.ndarray:
    """Return by how much the logarithm rises just before each position, less that in other rows."""
    logarithm = _logarithm(counts)
    windows = np.lib.stride_tricks.sliding_window_view(logarithm, JUMP_WINDOW, axis=1)
    # A single bright position is no step, so the extremes of each window are left out.
    levels = (windows.sum(axis=2) - windows.min(axis=2) - windows.max(axis=2)) / (JUMP_WINDOW - 2)
    after, before = levels[:, JUMP_WINDOW:], levels[:, :-JUMP_WINDOW]
    # Of neighbours that give the same step, the one at which the counts change wins.
    direct = np.diff(logarithm, axis=1)[:, JUMP_WINDOW - 1 : 1 - JUMP_WINDOW]
    steps = np.zeros(counts.shape)
    steps[:, JUMP_WINDOW : 1 - JUMP_WINDOW] = 0.8 * (after - before) + 0.2 * direct
    return _less_other_rows(steps)


def streak_contrast(total: np.ndarray) -> float:
    """Return the contrast of streaks along the rows of counts (Ny, Nx); 0 if there are none.

    Jumps that are too small to be found one by one leave them. A specimen has as many along y.
    """
    relative = total / np.median(total)

    def contrast_of(image: np.ndarray) -> float:
        across = np.diff(image, 2, axis=0) / np.sqrt(6)
        along = ndimage.median_filter(across, (1, STREAK_LENGTH), mode="mirror")
        return float(np.quantile(np.abs(along), 0.9))

    along_rows = contrast_of(relative)
    is_streaked = along_rows > max(MIN_STREAKS, MIN_STREAK_RATIO * contrast_of(relative.T))
    return along_rows if is_streaked else 0.0


def position_dose(thumbnails: np.ndarray) -> np.ndarray:
    """Return the relative dose (Ny, Nx) of each position; ones if it varies by shot noise alone.

    What several neighbouring positions have in common, such as a particle, is left to the specimen.
    """
    from skimage.restoration import denoise_tv_chambolle

    even, odd = (thumbnails[..., first::2].sum(axis=2, dtype=float) for first in (0, 1))
    total = even + odd
    if not min(np.median(even), np.median(odd)) > 0:
        return np.ones(total.shape)
    total /= np.median(total)
    shot_noise = _roughness(even / np.median(even) - odd / np.median(odd)) / 2
    flicker = _roughness(total)
    # Flicker is as rough between every second position; most specimens are much rougher there.
    is_white = _roughness(total[::2, ::2]) < MAX_COARSE_ROUGHNESS * flicker
    if flicker < max(MIN_POSITION_FLICKER, 2 * shot_noise) or not is_white:
        return np.ones(total.shape)
    is_recorded = total > 0.02
    total = np.where(is_recorded, total, ndimage.median_filter(total, 5))
    weight = SPECIMEN_WEIGHT * flicker
    flattened = denoise_tv_chambolle(total, weight, eps=1e-5)
    # A second pass gives back the contrast that the first has taken from small features
    # (S. Osher et al., Multiscale Model. Simul. 4 (2005) 460).
    specimen = denoise_tv_chambolle(2 * total - flattened, weight, eps=1e-5)
    return np.where(is_recorded, total / np.maximum(specimen, 1e-12), 1.0)


def is_current(dose: np.ndarray, scattered: np.ndarray | None) -> bool | None:
    """Tell whether a supposed dose (Ny, Nx) is that of the probe; None if nothing decides it.

    A higher current adds to the counts beyond the disc as to those in it. A thinner specimen
    brightens the disc too, but scatters less.
    """
    if scattered is None or not np.median(scattered) > 0:
        return None
    change = _finest_detail(dose)
    response = _finest_detail(scattered / np.median(scattered))
    slope = np.sum(change * response) / np.sum(change**2)
    # Neighbouring values of the detail share their noise, which doubles the error.
    error = 2 * np.std(response - slope * change) / np.sqrt(np.sum(change**2))
    if abs(slope - 0.5) < 2 * error:
        return None
    return bool(slope > 0.5)


def _finest_detail(image: np.ndarray) -> np.ndarray:
    """Return second differences along both axes, scaled so that white noise keeps its size."""
    return np.diff(np.diff(image, 2, axis=0), 2, axis=1) / 6


def _roughness(image: np.ndarray) -> float:
    return robust_std(_finest_detail(image))
