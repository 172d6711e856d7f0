"""Checks of what users hand to signal methods, with errors that say what to do; progress bars."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import AbstractContextManager, nullcontext
from numbers import Real

import numpy as np

from hyperspy_stereo.geometry.lengths import Length, as_foil_thickness, as_length
from hyperspy_stereo.geometry.views import check_stereo_angle
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.progress import dask_bar, following_dask, running_clock
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning


def real_number(value: object, name: str, unit: str) -> float:
    """Return `value` as a finite float, or raise an error that names it."""
    if isinstance(value, bool | np.bool_) or not isinstance(value, Real | np.number):
        raise TypeError(f"{name} must be a number ({unit}), got {value!r}.")
    number = float(value)
    if not np.isfinite(number):
        raise ValueError(f"{name} must be finite ({unit}), got {value!r}.")
    return number


def method_options(
    method: str, settings: Mapping[str, object], options: Mapping[str, Iterable[str]], call: str
) -> None:
    """Refuse an unknown method or option; say to which method an option belongs."""
    if method not in options:
        raise ValueError(f"method must be one of {tuple(options)}, got {method!r}.")
    for name in settings:
        if name in options[method]:
            continue
        owners = [m for m, names in options.items() if name in names]
        if owners:
            raise ValueError(
                f"{name} is an option of method={owners[0]!r}, but the method is {method!r}: leave "
                f"it out, or call {call}(method={owners[0]!r}, {name}=...)."
            )
        raise TypeError(
            f"{name} is no option of {call}(method={method!r}); there are "
            f"{', '.join(options[method])}."
        )


def stereo_angles(values: Iterable[object]) -> list[float]:
    """Return stereo angles in degrees, and warn if they seem to be in another unit."""
    angles = [real_number(value, "stereo_angle", "degrees") for value in values]
    largest = max(angles, default=1.0)
    as_mrad = f"if it was meant in mrad, give {np.rad2deg(largest / 1000):.3g}."
    if largest >= 90:
        raise ValueError(
            f"stereo_angle is in degrees and lies below 90 degrees, got {largest:g}: {as_mrad}"
        )
    angles = [check_stereo_angle(angle) for angle in angles]
    if largest > 30:
        report_doubt(
            f"stereo_angle is in degrees, and no two images of a foil are {largest:g} degrees "
            f"apart: {as_mrad}",
            CalibrationWarning,
        )
    if largest < 0.3:  # lines in a foil would hardly move by a pixel
        report_doubt(
            f"stereo_angle is in degrees, and {largest:.3g} degrees contain hardly any "
            f"parallax: if it was meant in radians, give {np.rad2deg(largest):.3g}.",
            CalibrationWarning,
        )
    return angles


def number_array(value: object, name: str) -> np.ndarray:
    """Return `value` as an array of floats, or raise an error that names it."""
    try:
        return np.asarray(value, dtype=float)
    except (TypeError, ValueError) as error:
        raise TypeError(f"{name} must be numbers, got {value!r}.") from error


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


def wanted(show: bool | None) -> bool:
    """Whether to show a bar; None takes HyperSpy's preference."""
    import hyperspy.api as hs

    return bool(hs.preferences.General.show_progressbar if show is None else show)


def progress(show: bool | None, minimum: float = 1.0) -> AbstractContextManager:
    """Show a bar while dask computes inside the context, once that took `minimum` seconds."""
    if (of_job := following_dask()) is not None:
        return of_job
    return dask_bar(minimum) if wanted(show) else nullcontext()


def clock(activity: str, show: bool | None = None) -> AbstractContextManager:
    """Show a running clock if the context takes long, as when it compiles."""
    return running_clock(activity, wanted(show))


def line_limits(
    min_confidence: float, min_length: Length | None, foil_thickness: Length | None, units: object
) -> tuple[float, float | None]:
    """Check the arguments that every ``reconstruct()`` of lines has; return the first two."""
    confidence = real_number(min_confidence, "min_confidence", "probability")
    if not 0 <= confidence <= 1:
        raise ValueError(f"min_confidence must lie between 0 and 1, got {confidence:g}.")
    if foil_thickness is not None:
        if as_length(foil_thickness, "foil_thickness", units) <= 0:
            raise ValueError(f"foil_thickness must be above 0, got {foil_thickness!r}.")
        as_foil_thickness(foil_thickness, 0.0, units)
    if min_length is not None:
        min_length = as_length(min_length, "min_length", units)
        if min_length < 0:
            raise ValueError(f"min_length must not be negative, got {min_length:g}.")
    return confidence, min_length
