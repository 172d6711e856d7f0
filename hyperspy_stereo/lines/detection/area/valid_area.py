"""The valid area of a micrograph: the part of the specimen that could show a line."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.image.burnt_in import (
    burnt_in,
    distinct_strips,
    drawn_bars,
    may_bear_drawings,
    picture_rows,
)
from hyperspy_stereo.image.margins import blank_margins, widened
from hyperspy_stereo.image.smoothing import gaussian
from hyperspy_stereo.lines.detection.area.blank_areas import (
    MIN_FOIL_FRACTION,
    find_filled_patches,
    find_holes,
)
from hyperspy_stereo.lines.detection.area.lettering import find_lettering
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.neural.tiles import binned, unbinned

BLANK_SEARCH_SIDE_PX = 256  # at least, after binning
MIN_SAMPLE_SIDE_PX = 640  # of the sample in which drawings are sought; they grow with an image
MAX_BAR_FRACTION = 0.1  # of an image; more is an even background
MAX_NOISE_ROWS = 256
MIN_GAP_PX = 9  # between drawings; a narrower strip of the specimen shows no line
FILLING_SIGMA_PX = 8.0


def find_excluded_area(
    image: np.ndarray,
    other: np.ndarray | None = None,
    *,
    drawings: bool = True,
    holes: bool = True,
    device: str | None = None,
) -> np.ndarray:
    """Return the `Cause` (H, W) for which each pixel is excluded; it is 0 in the valid area.

    Parameters
    ----------
    image : (H, W) ndarray
        The micrograph, which may contain NaN.
    other : (H, W) ndarray, optional
        Another image of the same series. Faint text is recognised by standing in both.
    drawings : bool
        Whether to seek lettering, data strips and margins, which a summed scan cannot have.
    holes : bool
        Whether to seek vacuum and opaque parts.
    device : str, optional
        Where the network for lettering runs.
    """
    causes = np.zeros(image.shape, np.uint8)
    has_data = np.isfinite(image)
    if not has_data.any():
        return causes + np.uint8(Cause.NO_DATA)
    image = fill_missing(image)
    if drawings:
        other = None if other is None else fill_missing(other)
        causes[find_drawings(image, other, device)] = Cause.DRAWING
    causes[~has_data] = Cause.NO_DATA

    binning = max(min(image.shape) // BLANK_SEARCH_SIDE_PX, 1)
    small = binned(image, binning, crop=True).astype(np.float32)  # unsigned has no negative
    is_valid = binned(causes, binning, crop=True) == 0
    is_patch = find_filled_patches(small) & is_valid
    _exclude(causes, is_patch, binning, Cause.NO_DATA)
    if holes:
        is_valid &= ~is_patch
        is_blank = find_holes(small, is_valid) | find_holes(-small, is_valid)
        if np.count_nonzero(is_valid & ~is_blank) >= MIN_FOIL_FRACTION * is_valid.sum():
            _exclude(causes, is_blank, binning, Cause.BLANK)
    return causes


def exclude_invalid(image: np.ndarray, is_valid: np.ndarray) -> np.ndarray:
    """Return the map of causes for an image whose valid pixels are known, as a scan's are."""
    if np.shape(is_valid) != image.shape:
        raise ValueError(f"valid has shape {np.shape(is_valid)}, the image {image.shape}.")
    return np.where(is_valid & np.isfinite(image), Cause.NONE, Cause.NO_DATA).astype(np.uint8)


def with_rim(causes: np.ndarray, width: int) -> np.ndarray:
    """Return a map of causes in which the excluded areas are wider by some pixels."""
    if not causes.any():
        return causes
    return np.where(causes, causes, ndimage.maximum_filter(causes, 2 * width + 1))


def exclude_outside(causes: np.ndarray, region: np.ndarray | None) -> np.ndarray:
    """Return a map of causes in which all is excluded that is outside the mask of a region."""
    return causes if region is None else np.where(region, causes, np.uint8(Cause.OUTSIDE_ROI))


def fill_missing(image: np.ndarray) -> np.ndarray:
    """Return an image with its median in place of NaN and of infinite values."""
    has_data = np.isfinite(image)
    if has_data.all():
        return image
    return np.where(has_data, image, np.median(image[has_data]) if has_data.any() else 0)


def blur_filling(image: np.ndarray, is_dead: np.ndarray) -> np.ndarray:
    """Return an image whose dead areas, which repeat the pixels of their edge, have no streaks."""
    if not is_dead.any():
        return image
    return np.where(is_dead, gaussian(image, FILLING_SIGMA_PX), image)


def _exclude(causes: np.ndarray, binned_mask: np.ndarray, binning: int, cause: Cause) -> None:
    if binned_mask.any():
        causes[unbinned(binned_mask, binning, causes.shape) & (causes == Cause.NONE)] = cause


def find_drawings(
    image: np.ndarray, other: np.ndarray | None = None, device: str | None = None
) -> np.ndarray:
    """Return the mask of lettering, data strips and margins in a finite image.

    Faint text is also recognised by standing at the same position in an `other` image of the same
    shape, which may be the image itself.
    """
    stride = max(min(image.shape) // MIN_SAMPLE_SIDE_PX, 1)
    sample = np.s_[::stride, ::stride]
    is_drawn = _find_plain_areas(image[sample], None if other is None else other[sample])
    if stride > 1:
        is_drawn = widened(is_drawn)
    rows = picture_rows(is_drawn)
    is_drawn[rows] |= find_lettering(binned(image, stride)[rows], device)
    if is_drawn.any():
        gap = max(MIN_GAP_PX // stride, 1) | 1
        is_drawn = ndimage.minimum_filter(ndimage.maximum_filter(is_drawn, gap), gap)
    return unbinned(is_drawn, stride, image.shape)


def _find_plain_areas(image: np.ndarray, other: np.ndarray | None) -> np.ndarray:
    """Return the margins, strips, bars and rows of text, which all have one grey level."""
    image = np.ascontiguousarray(image)
    is_drawn = distinct_strips(image)
    if other is not None and may_bear_drawings(image, other):
        is_drawn |= burnt_in(image, other, saturated=False)
    rows = picture_rows(is_drawn)
    is_drawn[rows] |= widened(blank_margins(image[rows]))
    bars = drawn_bars(image[rows], _noise(image[rows]))
    if bars.mean() < MAX_BAR_FRACTION:
        is_drawn[rows] |= bars
    return is_drawn


def _noise(image: np.ndarray) -> float:
    """Return about the standard deviation of a pixel, from the differences between neighbours."""
    rows = image[:: -(-len(image) // MAX_NOISE_ROWS)]
    return float(np.median(np.abs(np.diff(rows, axis=1))))
