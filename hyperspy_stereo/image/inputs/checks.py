"""Checks of the images that users give, with errors that say what to do."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning


def image_array(image: np.ndarray, name: str) -> np.ndarray:
    """Return a real 2-D image that is large enough to follow a line in, unchanged."""
    if isinstance(image, np.ma.MaskedArray):
        raise TypeError(
            f"{name} is a masked array, and its mask would be lost: fill it first, for example by "
            f"{name}.filled({name}.mean())."
        )
    if np.iscomplexobj(image):
        raise TypeError(f"{name} is complex; give a real image, for example abs({name}).")
    if image.dtype.names:
        raise TypeError(
            f"{name} is a colour image; give one of its channels, for example "
            f"image.data[{image.dtype.names[0]!r}], or their mean."
        )
    if image.dtype.kind not in "buif":
        raise TypeError(f"{name} has dtype {image.dtype}; give an image of numbers.")
    if image.ndim != 2:
        raise ValueError(f"{name} must be one 2-D image, got an array of shape {image.shape}.")
    if min(image.shape) < 16:
        raise ValueError(
            f"{name} has {image.shape[0]} x {image.shape[1]} pixels; at least 16 x 16 are needed "
            "to follow a line."
        )
    return image


def finite_image(image: np.ndarray, name: str) -> np.ndarray:
    """Refuse pixels that are not numbers: every filter would spread them."""
    if image.dtype.kind == "f" and not np.isfinite(image).all():
        bad = int(np.size(image) - np.isfinite(image).sum())
        raise ValueError(
            f"{name} contains {bad} pixels that are NaN or infinite; replace them first, for "
            "example by numpy.nan_to_num(image, nan=numpy.nanmedian(image)) of each image."
        )
    return image


def warn_if_constant(image: np.ndarray) -> None:
    """Warn of an image of one value; it is not refused, as a series may have a blanked frame."""
    if image.min() == image.max():
        report_doubt(
            f"An image has the value {image.flat[0]:g} in every pixel, and shows nothing: check "
            "that the right file and frame were loaded.",
            ImageQualityWarning,
        )


def has_contrast(image: np.ndarray, name: str) -> None:
    """Refuse an image of one value."""
    if image.min() == image.max():
        raise ValueError(
            f"{name} has the value {image.flat[0]:g} in every pixel, and shows nothing: check that "
            "the right file and frame were loaded."
        )
