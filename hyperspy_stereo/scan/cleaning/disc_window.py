"""The part of the detector that the light field needs: as calibrated, or as a sample foretells."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike
from scipy import ndimage

from hyperspy_stereo.image.bad_pixels import filled
from hyperspy_stereo.image.medians import median_of_squares
from hyperspy_stereo.scan.cleaning import detector_faults
from hyperspy_stereo.scan.cleaning.ellipse import disc_radii, fit_ellipse
from hyperspy_stereo.scan.cleaning.frame_reader import FrameReader, read_patterns
from hyperspy_stereo.scan.cleaning.kept_disc import memory_limit
from hyperspy_stereo.scan.direct_reading import untouched_file
from hyperspy_stereo.scan.disc import Disc, fit_disc

if TYPE_CHECKING:
    from dask.array import Array

MAX_RADIUS_PX = 28.0  # larger discs are binned: no view is narrower than a pixel of this one
KEPT_RADIUS = 0.96  # of the disc; no calibration looks further out
# Disc radii by which a sample may misjudge the disc, and how far it may wander unseen.
SAMPLE_ERROR, UNSEEN_WANDER = 0.04, 0.1
CORNER_SIDE = 4  # positions at each corner of a scan, which show how far the disc wanders


def disc_binning(radius: float) -> int:
    """Return how many pixels along each side go into a bin, for a disc of this radius in px."""
    return int(np.ceil(radius / MAX_RADIUS_PX))


def used_radius(disc: Disc, stretch: np.ndarray | None) -> float:
    """Return how far from the centre of a disc its pixels are used, in px."""
    longest = 1.0 if stretch is None else max(np.linalg.norm(stretch, axis=1))
    return KEPT_RADIUS * disc.radius * longest + 1


def window_around(
    centre: ArrayLike,
    half_size: ArrayLike,
    binning: int,
    shape: tuple[int, ...],
    bin_origin: ArrayLike = (0, 0),
) -> tuple[range, range]:
    """Return the rows and columns of a detector (H, W) around a centre (x, y), in whole bins.

    All windows with one `bin_origin` (x, y) have the same bins, so one can be cut from another.
    """
    origin = np.asarray(bin_origin, int) % binning
    first_bin = np.floor((np.subtract(centre, half_size) - origin) / binning).clip(min=0)
    last_bin = np.ceil((np.add(centre, half_size) + 1 - origin) / binning)
    left, top = origin + binning * first_bin.astype(int)
    right, bottom = np.minimum(origin + binning * last_bin.astype(int), shape[::-1])
    return range(top, bottom), range(left, right)


def fits_in_memory(stack: Array, reader: FrameReader, sample: np.ndarray) -> bool:
    """Whether all patterns of a reader may be kept; `sample` has some of their values."""
    is_counts = sample.min() >= 0 and sample.max() < 2**15 and (sample == np.rint(sample)).all()
    n_values = np.prod((*stack.shape[:2], *reader.shape), dtype=float)
    return bool(n_values * (2 if is_counts else 4) <= memory_limit())


def foretold_reader(
    stack: Array,
    sample: np.ndarray,
    ceiling: float,
    known_bad: np.ndarray | None,
    stuck: np.ndarray,
    clean: bool,
) -> FrameReader | None:
    """Return a reader that is likely to contain the calibrated one, if its patterns may be kept.

    A wrong guess changes no result: the disc is then read a second time.
    """
    mean = np.minimum(sample, ceiling).mean(axis=0, dtype=float)
    given_bad = ~np.isfinite(mean) if known_bad is None else ~np.isfinite(mean) | known_bad
    if given_bad.mean() > 0.5:
        return None
    bad = given_bad | stuck
    mean = filled(mean, bad)
    mean -= detector_faults.dark_level(sample, mean, bad, ceiling)
    try:
        disc, stretch = fit_ellipse(mean, fit_disc(mean))
    except ValueError:  # too few electrons; the whole scan may show a disc yet
        return None

    binning = disc_binning(disc.radius)
    margin = SAMPLE_ERROR * disc.radius + _wander(stack, mean, disc)
    window = window_around(disc.centre, used_radius(disc, stretch) + margin, binning, mean.shape)
    faults = (bad, ceiling) if clean else (given_bad, None)
    reader = FrameReader.repairing(*window, binning, *faults)
    return reader if fits_in_memory(stack, reader, reader.read(sample[None, :1])) else None


def _wander(stack: Array, mean: np.ndarray, disc: Disc) -> float:
    """Return how far from its place in `mean` the disc lies in the corners of a scan, in px."""
    if untouched_file(stack) is None:  # a corner would cost a whole chunk
        return UNSEEN_WANDER * disc.radius
    whole = FrameReader(range(mean.shape[0]), range(mean.shape[1]))
    ends = slice(None, CORNER_SIDE), slice(-CORNER_SIDE, None)
    radii = disc_radii(mean.shape, disc, None)

    def centre_of(pattern: np.ndarray) -> np.ndarray:
        smooth = median_of_squares(np.nan_to_num(pattern), 3)
        smooth = ndimage.uniform_filter(smooth, max(int(disc.radius / 8), 1))
        outside = np.quantile(smooth, 0.05)
        inside = np.median(smooth[radii < 0.7])
        return np.argwhere((radii < 2) & (smooth >= (outside + inside) / 2)).mean(axis=0)

    corners = [
        read_patterns(stack[rows, columns], whole, n_blocks=1).mean(axis=(0, 1))
        for rows in ends
        for columns in ends
    ]
    shifts = np.array([centre_of(corner) for corner in corners]) - centre_of(mean)
    return float(np.abs(shifts).max())
