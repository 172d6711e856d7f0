"""The argument ``pixel_size`` of the steps that give a density."""

from __future__ import annotations

from typing import Any

import numpy as np

from hyperspy_stereo.geometry.pixel_size import length_name
from hyperspy_stereo.signals import checks
from hyperspy_stereo.signals.steps.detecting import ATTACHED
from hyperspy_stereo.signals.view_stack import ViewStack


def choose_calibration(views: ViewStack, pixel_size: Any, units: Any) -> tuple[float, str]:
    """Return the given size of a pixel with its unit, or else that of the axes."""
    if pixel_size is None:
        if units is not None:
            raise ValueError(f"units={units!r} was given without a pixel_size: give both, or none.")
        return views._image_axes()
    return check_pixel_size(pixel_size, units)


def check_pixel_size(pixel_size: Any, units: Any) -> tuple[float, str]:
    """Return the arguments ``pixel_size`` and ``units``, which is nm by default."""
    size = checks.real_number(pixel_size, "pixel_size", "nm per px")
    name = length_name("nm" if units is None else units)
    if size <= 0 or name is None:
        raise ValueError(
            f"pixel_size={pixel_size!r} with units={units!r} is no size of a pixel. Give a "
            'positive number in nm, or with a unit of length such as units="µm".'
        )
    return size, name


def calibrate_map(maps: ViewStack, pixel_size: float, units: str) -> None:
    """Give a map, and the maps that travel with it, the size of a pixel."""
    attached = [maps.metadata.get_item(f"Stereo.Detection.{name}") for name in ATTACHED]
    for signal in (maps, *(each for each in attached if each is not None)):
        for axis in signal.axes_manager.signal_axes:
            axis.offset *= pixel_size / abs(axis.scale)
            axis.scale, axis.units = np.copysign(pixel_size, axis.scale), units
