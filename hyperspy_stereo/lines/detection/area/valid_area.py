"""The valid area of a micrograph: the part of the specimen that could show a line."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.lines.detection.area.blank_areas import (
    MIN_FOIL_FRACTION,
    find_filled_patches,
    find_holes,
)
from hyperspy_stereo.lines.detection.area.drawings import find_drawings
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.neural.tiles import binned, unbinned

BLANK_SEARCH_SIDE_PX = 256  # at least, after binning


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


def _exclude(causes: np.ndarray, binned_mask: np.ndarray, binning: int, cause: Cause) -> None:
    if binned_mask.any():
        causes[unbinned(binned_mask, binning, causes.shape) & (causes == Cause.NONE)] = cause
