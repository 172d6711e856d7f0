"""Images with their contrast stretched, for pictures."""

from __future__ import annotations

import numpy as np
from numpy.typing import ArrayLike


def stretch(
    image: ArrayLike, percentiles: tuple[float, float] = (0.5, 99.5), gamma: float = 1.0
) -> np.ndarray:
    """Scale an image to 0..1 by percentiles, so that hot pixels do not set the contrast.

    Parameters
    ----------
    image : array-like of shape (H, W)
        NaN is left out and becomes 0.
    percentiles : (float, float)
        Of the finite pixels; they become 0 and 1. A constant image becomes 0.5.
    gamma : float
        Exponent after scaling; below 1 brightens dark areas.

    Raises
    ------
    ValueError
        If the image is not 2-D, or holds no finite pixel.

    Examples
    --------
    >>> stretch([[0.0, 5.0, 10.0]], (0, 100))
    array([[0. , 0.5, 1. ]])
    """
    data = np.asarray(image, dtype=np.float64)
    if data.ndim != 2:
        raise ValueError(f"An image has two dimensions; an array of shape {data.shape} was given.")
    finite = np.isfinite(data)
    if not finite.any():
        raise ValueError("The image is empty, or contains no finite pixel.")
    low, high = np.percentile(data[finite], percentiles)
    if high <= low:
        return np.where(finite, 0.5, 0.0)
    scaled = np.clip((np.where(finite, data, low) - low) / (high - low), 0, 1)
    return scaled**gamma


def to_grey_levels(image: np.ndarray) -> np.ndarray:
    """Return a finite image with its contrast stretched, as bytes."""
    return np.rint(255 * stretch(image)).astype(np.uint8)
