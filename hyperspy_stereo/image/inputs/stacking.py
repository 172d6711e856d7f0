"""Single images put together as one stack of views."""

from __future__ import annotations

from itertools import pairwise
from typing import Any

import numpy as np
from hyperspy.signals import BaseSignal

from hyperspy_stereo.files.axes import length_unit, pixel_along, restore_pixel_sizes
from hyperspy_stereo.files.pictures import without_channels
from hyperspy_stereo.geometry.lengths import Length, as_pixel_size
from hyperspy_stereo.image.inputs.checks import finite_image, image_array
from hyperspy_stereo.runtime.arguments import real_number
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import sources_of
from hyperspy_stereo.runtime.units import METRES, known_pixel_size
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning


def as_list(images) -> list:
    """Single images of a list, a stack or a signal of a stack."""
    if isinstance(images, BaseSignal):
        if images.axes_manager.navigation_dimension != 1:
            raise ValueError(
                "images must be a list of 2-D images or one stack with a single navigation axis, "
                f"got {images}."
            )
        return [images.inav[i] for i in range(images.axes_manager.navigation_size)]
    if hasattr(images, "ndim") and images.ndim != 3:
        raise ValueError(
            f"images must be a list of 2-D images or one stack (N, H, W), got shape {images.shape}."
        )
    if not isinstance(images, list | tuple | np.ndarray) and not hasattr(images, "dask"):
        raise TypeError(
            f"images must be a list of 2-D images or one stack (N, H, W), got {images!r}."
        )
    return list(images)


def stacked(images: dict, pixel_size: Length | None, units: str | None) -> dict[str, Any]:
    """Check and stack named images: the arguments of a StereoPair without directions."""
    arrays, signals = {}, {}
    for name, image in images.items():
        if isinstance(image, BaseSignal):
            if image.axes_manager.signal_dimension != 2:
                raise ValueError(f"{name} must be an image with two signal axes, got {image}.")
            signals[name] = image._deepcopy_with_new_data(image.data)
            restore_pixel_sizes(signals[name])
            for axis in signals[name].axes_manager.signal_axes:
                length_unit(axis.units, name)
            array = image.data
        elif hasattr(image, "dask") or isinstance(image, np.ma.MaskedArray):
            array = image
        elif hasattr(image, "__array__") or isinstance(image, list | tuple):
            try:
                array = np.asarray(image)
            except ValueError as error:
                raise ValueError(f"{name} is no image: its rows differ in length.") from error
        else:
            raise TypeError(
                f"{name} must be a signal or an array, got {type(image).__name__}; load a file "
                "first, for example hs.load('a.dm4')."
            )
        while array.ndim > 2 and len(array) == 1:  # a series of one image, as many files hold
            array = array[0]
        arrays[name] = image_array(without_channels(array, name), name)
        if not hasattr(array, "dask"):
            finite_image(array, name)
    _same_grid({name: array.shape for name, array in arrays.items()}, signals)
    for (name, image), (following, other) in pairwise(arrays.items()):
        if hasattr(image, "dask") or hasattr(other, "dask"):  # not read, but known by their names
            same = getattr(image, "name", None) == getattr(other, "name", "")
        else:
            same = np.array_equal(image, other) and image.min() < image.max()
        if same:
            report_doubt(
                f"{name} and {following} are the same image, and the same view twice contains no "
                "depth: is a file loaded twice?",
                ImageQualityWarning,
            )
    data = np.stack(list(arrays.values()))  # a dask array if any of them is one
    first = next(iter(signals.values()), None)
    metadata = {} if first is None else first.metadata.as_dictionary()
    for own in ("_HyperSpy", "Stereo"):  # of that image alone, such as how it was registered
        metadata.pop(own, None)
    if sources := [source for name in signals for source in sources_of(images[name])]:
        metadata["Stereo"] = {"sources": "\n".join(dict.fromkeys(sources))}
    return {
        "data": data,
        "axes": _axes(first, data.shape, pixel_size, units),
        "metadata": metadata,
        "original_metadata": {} if first is None else first.original_metadata.as_dictionary(),
        "attributes": {"_lazy": hasattr(data, "dask")},
    }


def _same_grid(shapes: dict[str, tuple], signals: dict[str, BaseSignal]) -> None:
    """Refuse images that differ in size or calibration."""
    scales = {
        name: [pixel_along(axis) for axis in signal.axes_manager.signal_axes]
        for name, signal in signals.items()
    }
    if len(set(shapes.values())) > 1:
        large, small = (most(shapes, key=lambda n: np.prod(shapes[n])) for most in (max, min))
        times = np.divide(shapes[large], shapes[small])
        pixels = scales.get(large, []) + scales.get(small, [])
        known = [size * METRES[unit] for size, unit in pixels if unit != "px"]
        same_pixels = len(scales) > 1 and known and np.isclose(min(known), max(known), atol=0)
        advice = (
            "bring them to one pixel size by rebin(), where they differ in it, and then crop them "
            "to the area that both show."
        )
        if times[0] == times[1] == round(times[0]) and not same_pixels:
            advice = (
                f"if both show the same area, {large} was binned less. Bin it as well: "
                f"{large}.rebin(scale=({times[0]:.0f}, {times[0]:.0f})) of a signal."
            )
        listed = ", ".join(f"{n}: {s[1]} x {s[0]}" for n, s in shapes.items())
        raise ValueError(f"the images differ in size ({listed} px): {advice}")
    reference = next(iter(scales.values()), [])
    for name, scale in scales.items():
        for (size, unit), (size0, unit0) in zip(scale, reference, strict=True):
            if not np.isclose(size * _ratio(unit, unit0), size0, rtol=1e-3, atol=0):
                raise ValueError(
                    f"the images differ in calibration ({next(iter(scales))}: {size0:g} {unit0}, "
                    f"{name}: {size:g} {unit} per px): give both the same magnification or "
                    "calibration before pairing them."
                )


def _ratio(unit: str, other: str) -> float:
    """How many `other` one `unit` is; NaN between px and a length."""
    return 1.0 if unit == other else METRES.get(unit, np.nan) / METRES.get(other, np.nan)


def _axes(
    first: BaseSignal | None, shape: tuple, pixel_size: Length | None, units: str | None
) -> list[dict]:
    """Axes of a stack of views, from a signal's calibration or from what the user says."""
    if units is not None and (not isinstance(units, str) or not units):
        raise TypeError(f"units must be text such as 'nm', got {units!r}.")
    pixel_size, units = as_pixel_size(pixel_size, units)
    units = None if units is None else length_unit(units, "the pair")
    size = None
    if pixel_size is not None:
        size = real_number(pixel_size, "pixel_size", "units of `units` per px")
        if size <= 0:
            raise ValueError(f"pixel_size must be above 0, got {size:g}.")
        if units is None:
            units = "px" if first is None else pixel_along(first.axes_manager.signal_axes[0])[1]
            report_doubt(
                f"pixel_size={size:g} was given without its unit, and lengths are labelled "
                f'"{units}": give units="nm" or another length as well.',
                CalibrationWarning,
            )
        if units != "px" and not known_pixel_size(size, units):
            raise ValueError(
                f"pixel_size={size:g} {units} cannot be the size of a pixel in an image of a foil: "
                "check the unit, and give for example pixel_size='2.5 nm'."
            )
    scale, offset = (size or 1.0, size or 1.0), (0.0, 0.0)
    image_axes = [] if first is None else list(first.axes_manager.signal_axes[::-1])  # y, x
    known = [pixel_along(axis)[1] for axis in image_axes]
    if known and "px" not in known:
        # "px" alone asks for nothing: it is what uncalibrated images have.
        units = known[1] if units is None or (size is None and units == "px") else units
        ratios = [_ratio(unit, units) for unit in known]
        scale, offset = (
            (getattr(image_axes[0], name) * ratios[0], getattr(image_axes[1], name) * ratios[1])
            for name in ("scale", "offset")
        )
        if not np.isclose(abs(scale[1]), size or abs(scale[1]), rtol=1e-3, atol=0):
            raise ValueError(
                f"the images are calibrated as {image_axes[1].scale:g} {known[1]}/px but "
                f"pixel_size={size:g} {units} was given: leave pixel_size out, or correct the "
                "images' axes."
            )
    elif size is None and units not in (None, "px"):
        scales = [axis.scale for axis in image_axes]
        if scales and scales != [1, 1] and all(known_pixel_size(one, units) for one in scales):
            scale = (scales[0], scales[1])
        else:
            raise ValueError(
                f'units="{units}" was given, but the images have no pixel size: give it with its '
                'unit, such as pixel_size="2.5 nm".'
            )
    image = [
        {"name": name, "size": n, "scale": step, "offset": start, "units": units or "px"}
        for name, n, step, start in zip("yx", shape[1:], scale, offset, strict=True)
    ]
    return [{"name": "view", "size": shape[0], "navigate": True}, *image]
