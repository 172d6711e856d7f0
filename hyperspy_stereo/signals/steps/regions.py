"""From an image or a tomogram to its regions of equal lattice or texture."""

from __future__ import annotations

import numpy as np
from hyperspy.signals import BaseSignal

from hyperspy_stereo.files.pictures import without_colour
from hyperspy_stereo.geometry.lengths import Length, as_length
from hyperspy_stereo.image.bad_pixels import without_outliers
from hyperspy_stereo.image.inputs.checks import finite_image, has_contrast, image_array
from hyperspy_stereo.image.local_spectra import MIN_WINDOW_PX, default_window
from hyperspy_stereo.scan.regions import Regions
from hyperspy_stereo.scan.texture_regions import find_texture_regions


def texture_regions(
    signal: BaseSignal, ndim: int, number: int, window: Length | None, ignore_rotation: bool
) -> Regions:
    """See `Micrograph.regions`; `ndim` is 2 for an image and 3 for a volume."""
    if not isinstance(number, int | np.integer) or not 2 <= number <= 20:
        raise ValueError(f"number must be a whole number of regions from 2 to 20, got {number!r}.")
    values = _checked_values(signal, ndim)
    window_px = default_window(values) if window is None else _window_in_px(signal, window)
    return find_texture_regions(values, number, window_px, ignore_rotation)


def _checked_values(signal: BaseSignal, ndim: int) -> np.ndarray:
    """Return the data of one image or volume, with a mean of 0 and a variance of 1."""
    name = "image" if ndim == 2 else "tomogram"
    if signal.data.ndim != ndim:
        raise ValueError(
            f"Regions are found in one {name} with {ndim} axes, but the data have the shape "
            f"{signal.data.shape}: take one frame by inav[...]."
        )
    values = np.asarray(without_colour(signal.data))
    if ndim == 2:
        image_array(values, "The image")
    if min(values.shape) < MIN_WINDOW_PX[ndim]:
        raise ValueError(
            f"The {name} has the shape {values.shape}, but a spectrum needs at least "
            f"{MIN_WINDOW_PX[ndim]} px along each axis."
        )
    has_contrast(finite_image(values, f"The {name}"), f"The {name}")
    values = without_outliers(values)
    return ((values - values.mean(dtype=float)) / values.std(dtype=float)).astype(np.float32)


def _window_in_px(signal: BaseSignal, window: Length) -> float:
    axis = signal.axes_manager.signal_axes[0]
    units = axis.units if isinstance(axis.units, str) else "px"
    window = as_length(window, "window", units)
    window_px = round(window / abs(axis.scale))
    smallest, largest = MIN_WINDOW_PX[signal.data.ndim], min(signal.data.shape)
    if not smallest <= window_px <= largest:
        raise ValueError(
            f"window is {window:g} {units}, or {window_px} px; it must be between {smallest} and "
            f"{largest} px. Give it in the unit of the axes."
        )
    return window_px
