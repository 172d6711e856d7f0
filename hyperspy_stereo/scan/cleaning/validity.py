"""Whether a calibration still holds for data that were cropped, computed with, or replaced."""

from __future__ import annotations

import zlib
from typing import TYPE_CHECKING

import numpy as np
from scipy import ndimage

from hyperspy_stereo.scan.cleaning.detector_faults import MIN_DARK_FRACTION
from hyperspy_stereo.scan.cleaning.ellipse import disc_radii
from hyperspy_stereo.scan.cleaning.record import CleanScan
from hyperspy_stereo.scan.cleaning.scan_faults import robust_std
from hyperspy_stereo.scan.cleaning.survey import middle_of_scan, sample_of
from hyperspy_stereo.scan.disc import Disc

if TYPE_CHECKING:
    from dask.array import Array

SAMPLE_SHAPE, CHECKSUM_SHAPE = (2, 8), (2, 4)  # positions
MAX_LEVEL_RATIO = 1.4  # of the disc to what is expected; a crop differs from the whole scan too
DARKEST_FRACTION = 0.08  # of the detector
MIN_IMAGE_CORRELATION = 0.8  # of two bright-field images of one recording, which share its noise
COMPARED_RADIUS, DETAIL_SIGMAS = 0.8, (0.05, 0.3)  # disc radii
# The fraction of its detail by which the pattern of a part of one grain differs from that of the
# whole, as a few lines strain a small part. From the development half of the proving ground.
PART_SIDES, PART_DIFFERENCES = (8, 16, 32, 48), (0.75, 0.55, 0.35, 0.25)
MAX_DISC_ERROR = 0.02  # disc radii
MIN_DIFFERENCE = 0.005  # relative to the level of the disc; even discs differ by so much


def checksum_of_sample(stack: np.ndarray | Array) -> int:
    """Return a number that changes with the shape of a stack and the patterns in its middle."""
    if stack.ndim == 4:
        sample = sample_of(stack, CHECKSUM_SHAPE)
    else:
        sample = np.asarray(stack[tuple(n // 2 for n in stack.shape[:-2])])
    shape = np.array(stack.shape, "<i8").tobytes()
    return zlib.crc32(np.nan_to_num(sample).astype("<f4").tobytes(), zlib.crc32(shape))


def discs_agree(one: Disc, other: Disc) -> bool:
    """Whether two fits may be of one disc, at one position on the detector."""
    shift = np.hypot(*np.subtract(one.centre, other.centre))
    return bool(shift + abs(one.radius - other.radius) < MAX_DISC_ERROR * one.radius)


def images_agree(old: np.ndarray | None, new: np.ndarray | None) -> bool:
    """Whether two bright-field images may be of one recording; also if either is missing."""
    if old is None or new is None:
        return True
    if old.shape != new.shape:
        return False
    is_even = not (np.ptp(old) > 0 and np.ptp(new) > 0)
    return is_even or bool(np.corrcoef(old.ravel(), new.ravel())[0, 1] > MIN_IMAGE_CORRELATION)


def patterns_agree(
    old: np.ndarray, new: np.ndarray, disc: Disc, bad: np.ndarray | None, n_positions: int
) -> bool:
    """Whether `new`, the mean of so many positions, has the bands and lines of an `old` pattern."""
    if old.shape != new.shape:
        return False
    is_used = (disc_radii(new.shape, disc, None) < COMPARED_RADIUS) & np.isfinite(old + new)
    if bad is not None:
        is_used &= ~bad
    if not (is_used.any() and old[is_used].mean() > 0 and new[is_used].mean() > 0):
        return False
    old, new = (np.where(is_used, each / each[is_used].mean(), 0.0) for each in (old, new))
    sigmas = [fraction * disc.radius for fraction in DETAIL_SIGMAS]
    old_detail, new_detail = (_detail(each, is_used, sigmas) for each in (old, new))

    # The contrast of a band changes with the thickness, and its place does not.
    factor = max(new_detail @ old_detail, 0.0) / (old_detail @ old_detail + 1e-30)
    difference = np.mean((new_detail - factor * old_detail) ** 2)
    has_neighbours = ndimage.binary_erosion(is_used)
    noise = robust_std(ndimage.laplace(new - old)[has_neighbours]) if has_neighbours.any() else 0.0
    # The Laplacian multiplies the variance of white noise by 20, and smoothing divides it.
    noise_variance = noise**2 / 20 / max(4 * np.pi * sigmas[0] ** 2, 1.0)
    fraction = np.interp(np.sqrt(n_positions), PART_SIDES, PART_DIFFERENCES)
    allowed = fraction**2 * np.mean(new_detail**2) + MIN_DIFFERENCE**2
    return bool(difference < allowed + 2 * noise_variance)


def _detail(pattern: np.ndarray, is_used: np.ndarray, sigmas: list[float]) -> np.ndarray:
    """Return the used pixels (n,) of a pattern that is 0 elsewhere, between two widths in px."""
    fine, coarse = (
        ndimage.gaussian_filter(pattern, sigma)[is_used]
        / ndimage.gaussian_filter(1.0 * is_used, sigma)[is_used]
        for sigma in sigmas
    )
    return fine - coarse


def levels_hold(stack: np.ndarray | Array, scan: CleanScan) -> bool:
    """Compare a few patterns with the dark level and the brightness that were recorded."""
    cleaning = scan.cleaning
    if not cleaning.enabled or cleaning.bright_field is None or cleaning.bright_field.mean() <= 0:
        return True
    sample = np.minimum(sample_of(stack, SAMPLE_SHAPE), cleaning.spike_ceiling or np.inf)
    pattern = sample.mean(axis=0) - cleaning.dark_level
    brightness = cleaning.bright_field[middle_of_scan(stack.shape, SAMPLE_SHAPE)].mean()
    is_good = ~scan.bad_pixels & np.isfinite(pattern)
    in_disc = is_good & (disc_radii(pattern.shape, scan.disc, scan.stretch) < 1)
    darkest = is_good & (scan.pattern <= np.quantile(scan.pattern, DARKEST_FRACTION))
    if not (brightness > 0 and in_disc.any() and darkest.any()):
        return True

    level = scan.pattern[in_disc].mean()
    ratio = pattern[in_disc].mean() / level * cleaning.bright_field.mean() / brightness
    background = scan.pattern[darkest].mean()
    # The background may double or vanish from one part of a specimen to another.
    tolerance = MIN_DARK_FRACTION / 2 * level + abs(background)
    is_floor_kept = abs(pattern[darkest].mean() - background) < tolerance
    return bool(is_floor_kept and 1 / MAX_LEVEL_RATIO < ratio < MAX_LEVEL_RATIO)
