"""Binning of the images of a series, as they are kept in memory and for the fit of contrast."""

from __future__ import annotations

from functools import reduce

import numpy as np
from scipy import ndimage as ndi

from hyperspy_stereo.image.bad_pixels import filled
from hyperspy_stereo.neural.tiles import unbinned

# Images are read finely, as narrow lines need it. Their contrast is judged and fitted coarsely.
MAX_FINE_STEP_NM = 2.2
MIN_FINE_SIDE_PX = 512
MAX_STEP_NM = 4.5
MIN_SIDE_PX = 64
MAX_FILLED_SIDE_PX = 256  # a larger image is filled from a binned copy
MIN_VALID_FRACTION = 0.75  # of the original pixels in a valid binned one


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
