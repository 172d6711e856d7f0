"""Binning of an image, and the parts of it that show no specimen."""

from __future__ import annotations

from functools import reduce

import numpy as np
from scipy import ndimage as ndi

from hyperspy_stereo.image.bad_pixels import filled
from hyperspy_stereo.image.burnt_in import (
    burnt_in,
    distinct_strips,
    drawn_bars,
    may_bear_drawings,
)
from hyperspy_stereo.image.margins import blank_margins, widened

# Images are read finely, as narrow lines need it. Their contrast is judged and fitted coarsely.
MAX_FINE_STEP_NM = 2.2
MIN_FINE_SIDE_PX = 512
MAX_STEP_NM = 4.5
MIN_SIDE_PX = 64
MIN_DRAWN_SIDE_PX = 640  # of the sample in which drawings are sought; they grow with an image
MAX_FILLED_SIDE_PX = 256  # a larger image is filled from a binned copy
MIN_VALID_FRACTION = 0.75  # of the original pixels in a valid binned one
MAX_BAR_FRACTION = 0.1  # of an image; more is an even background
SMOOTHING_PX = 1.0

# A hole is measured against the contrast from the brightest to the dark parts of the image.
HOLE_TOLERANCE = 0.06  # within which vacuum is even
MIN_HOLE_GAP = 0.15  # by which nearly all of the foil is darker than vacuum
MAX_BRIGHT_FOIL_FRACTION = 0.02
MIN_HOLE_RADIUS_PX = 4
HOLE_EDGE_PX = 3
MIN_HOLE_FRACTION = 0.01
MIN_FOIL_FRACTION = 0.25

BACKGROUND_PX = 15  # side of the median filter that removes lines
BACKGROUND_STRIDE_PX = 2
TAIL_QUANTILE = 0.005
MAX_JUDGED_SIDE_PX = 256


def fine_binning_for(shape: tuple[int, ...], pixel_size: float) -> int:
    """Return the binning with which an image is read; the pixel size is in nm."""
    by_step = int(MAX_FINE_STEP_NM / pixel_size + 1e-6)
    return max(1, min(by_step, min(shape) // MIN_FINE_SIDE_PX))


def binning_for(shape: tuple[int, ...], pixel_size: float) -> int:
    """Return the binning with which contrast is fitted; the pixel size is in nm."""
    by_step = int(MAX_STEP_NM / pixel_size + 1e-6)
    return max(1, min(by_step, min(shape) // MIN_SIDE_PX))


def binned(image: np.ndarray, binning: int) -> np.ndarray:
    """Return the means of square blocks, without the remainder at the right and the bottom."""
    height, width = np.array(image.shape) // binning
    image = image[: height * binning, : width * binning].astype(np.float32, copy=False)
    rows = reduce(np.add, (image[first::binning] for first in range(binning)))
    return reduce(np.add, (rows[:, first::binning] for first in range(binning))) / binning**2


def unbinned(image: np.ndarray, binning: int, shape: tuple[int, ...]) -> np.ndarray:
    """Return a binned image in its former shape, by repeating its pixels."""
    rows = np.minimum(np.arange(shape[0]) // binning, image.shape[0] - 1)
    columns = np.minimum(np.arange(shape[1]) // binning, image.shape[1] - 1)
    return image[rows][:, columns]


def find_drawings(image: np.ndarray, other: np.ndarray | None) -> np.ndarray:
    """Return the mask of bars, text, data strips, margins, and pixels that are no numbers.

    Text is recognised by standing at the same position in an `other` image of the same shape.
    """
    is_drawn = ~np.isfinite(image)
    image = _finite(image)
    stride = min(image.shape) // MIN_DRAWN_SIDE_PX
    if stride > 1:
        sample = np.s_[::stride, ::stride]
        in_sample = find_drawings(image[sample].copy(), None if other is None else other[sample])
        if in_sample.any():
            is_drawn |= unbinned(widened(in_sample), stride, image.shape)
        return is_drawn
    is_drawn |= widened(blank_margins(image)) | distinct_strips(image)
    bars = drawn_bars(image, _noise(image))
    if bars.mean() < MAX_BAR_FRACTION:
        is_drawn |= bars
    if other is not None and may_bear_drawings(image, other := _finite(other)):
        is_drawn |= burnt_in(image, other, saturated=False)
    return is_drawn


def bin_and_mask(
    image: np.ndarray, is_masked: np.ndarray, binning: int
) -> tuple[np.ndarray, np.ndarray]:
    """Return the binned image, with masked pixels filled in, and where it is valid."""
    if not is_masked.any():
        means = binned(image, binning)
        return means.astype(np.float32), np.ones(means.shape, bool)
    weight = binned(~is_masked, binning)
    is_valid = weight >= MIN_VALID_FRACTION
    means = binned(np.where(is_masked, 0, image), binning) / np.maximum(weight, MIN_VALID_FRACTION)
    if is_valid.all() or not is_valid.any():
        return means.astype(np.float32), is_valid
    if min(means.shape) <= MAX_FILLED_SIDE_PX:
        return filled(means, ~is_valid).astype(np.float32), is_valid
    halved, _ = bin_and_mask(means, ~is_valid, 2)
    filling = unbinned(ndi.uniform_filter(halved, 3), 2, means.shape)
    return np.where(is_valid, means, filling).astype(np.float32), is_valid


def find_holes(image: np.ndarray) -> np.ndarray:
    """Return the mask of vacuum: even areas with a sharp edge, far brighter than all of the foil.

    The bright side of a bend contour or a fringe fades into the rest, and so is no hole.
    """
    nothing = np.zeros(image.shape, bool)
    smooth = ndi.gaussian_filter(image, SMOOTHING_PX)
    dark, vacuum = np.quantile(smooth, [0.1, 1 - MIN_HOLE_FRACTION / 2])
    contrast = vacuum - dark
    is_bright = smooth > vacuum - HOLE_TOLERANCE * contrast
    is_core = ndi.distance_transform_edt(is_bright) > MIN_HOLE_RADIUS_PX
    if is_bright.all() or not is_core.any():
        return nothing
    bright_areas = ndi.binary_propagation(is_core, mask=is_bright)
    is_hole = ndi.distance_transform_edt(~bright_areas) <= HOLE_EDGE_PX
    if bright_areas.mean() < MIN_HOLE_FRACTION or is_hole.mean() > 1 - MIN_FOIL_FRACTION:
        return nothing
    is_bright_foil = smooth[~is_hole] > vacuum - MIN_HOLE_GAP * contrast
    # The edge is sharp if the foil is already dark right beside it.
    is_rim = ndi.binary_dilation(is_hole) & ~is_hole
    is_sharp = np.median(smooth[is_rim]) < (vacuum + np.median(smooth[~is_hole])) / 2
    has_lines = ndi.binary_fill_holes(is_hole).sum() > is_hole.sum()
    if is_bright_foil.mean() > MAX_BRIGHT_FOIL_FRACTION or has_lines or not is_sharp:
        return nothing
    return is_hole


def bright_to_dark(image: np.ndarray, is_valid: np.ndarray) -> float:
    """Return how far the brightest details stand out of the background, over the darkest."""
    smooth = ndi.gaussian_filter(image, SMOOTHING_PX)
    stride = -(-max(image.shape) // MAX_JUDGED_SIDE_PX)
    sample = smooth[::stride, ::stride]
    coarse = sample[::BACKGROUND_STRIDE_PX, ::BACKGROUND_STRIDE_PX]
    coarse = ndi.median_filter(coarse, BACKGROUND_PX // BACKGROUND_STRIDE_PX)
    positions = np.indices(sample.shape) / BACKGROUND_STRIDE_PX
    detail = sample - ndi.map_coordinates(coarse, positions, order=1, mode="nearest")
    low, high = np.quantile(
        detail[is_valid[::stride, ::stride]], [TAIL_QUANTILE, 1 - TAIL_QUANTILE]
    )
    resolution = max(1e-6 * np.ptp(sample), np.finfo(np.float32).tiny)
    return float(max(high, resolution) / max(-low, resolution))


def _finite(image: np.ndarray) -> np.ndarray:
    is_finite = np.isfinite(image)
    return image if is_finite.all() else np.where(is_finite, image, np.median(image[is_finite]))


def _noise(image: np.ndarray) -> float:
    """Return about the standard deviation of a pixel, from the differences between neighbours."""
    rows = image[:: -(-len(image) // MAX_JUDGED_SIDE_PX)]
    return float(np.median(np.abs(np.diff(rows, axis=1))))
