"""The argument ``pixel_size`` of the steps that give a density."""

from __future__ import annotations

from typing import Any

import numpy as np

from hyperspy_stereo.files.axes import refuse_oblong_pixels
from hyperspy_stereo.geometry.lengths import check_pixel_size
from hyperspy_stereo.signals.steps.detecting import ATTACHED
from hyperspy_stereo.signals.view_stack import ViewStack


def choose_calibration(views: ViewStack, pixel_size: Any, units: Any) -> tuple[float, str]:
    """Return the given size of a pixel with its unit, or else that of the axes."""
    if pixel_size is None:
        if units is not None:
            raise ValueError(f"units={units!r} was given without a pixel_size: give both, or none.")
        return views._image_axes()
    refuse_oblong_pixels(views)
    return check_pixel_size(pixel_size, units)


def calibrate_map(maps: ViewStack, pixel_size: float, units: str) -> None:
    """Give a map, and the maps that travel with it, the size of a pixel."""
    attached = [maps.metadata.get_item(f"Stereo.Detection.{name}") for name in ATTACHED]
    for signal in (maps, *(each for each in attached if each is not None)):
        for axis in signal.axes_manager.signal_axes:
            axis.offset *= pixel_size / abs(axis.scale)
            axis.scale, axis.units = np.copysign(pixel_size, axis.scale), units
