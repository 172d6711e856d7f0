"""The argument ``pixel_size`` of the steps that give a density."""

from __future__ import annotations

from typing import Any

import numpy as np

from hyperspy_stereo.files.axes import refuse_oblong_pixels
from hyperspy_stereo.geometry.lengths import as_pixel_size
from hyperspy_stereo.runtime.units import MAX_PIXEL_NM, METRES, length_name
from hyperspy_stereo.signals import checks
from hyperspy_stereo.signals.steps.detecting import ATTACHED
from hyperspy_stereo.signals.view_stack import ViewStack

MIN_WORKING_PIXEL_NM = 0.04  # lines are about five of these wide


def choose_calibration(views: ViewStack, pixel_size: Any, units: Any) -> tuple[float, str]:
    """Return the given size of a pixel with its unit, or else that of the axes."""
    if pixel_size is None:
        if units is not None:
            raise ValueError(f"units={units!r} was given without a pixel_size: give both, or none.")
        return views._image_axes()
    refuse_oblong_pixels(views)
    return check_pixel_size(pixel_size, units)


def check_pixel_size(pixel_size: Any, units: Any) -> tuple[float, str]:
    """Return the arguments ``pixel_size`` and ``units``, which is nm by default."""
    pixel_size, units = as_pixel_size(pixel_size, units)
    size = checks.real_number(pixel_size, "pixel_size", "nm per px")
    name = length_name("nm" if units is None else units)
    if size <= 0 or name is None:
        raise ValueError(
            f"pixel_size={pixel_size!r} with units={units!r} is no size of a pixel. Give a "
            'positive length, such as "2.5 nm".'
        )
    return size, name


def check_dislocation_pixel(pixel_size: float, units: str, scale: float = 1.0) -> None:
    """Refuse a pixel that cannot show lines which the detector has seen at some scale."""
    if units not in METRES:
        return
    size_nm = pixel_size * METRES[units] / METRES["nm"]
    if size_nm > MAX_PIXEL_NM:
        cause = "no dislocation shows. A file may state the pitch of its camera"
    elif size_nm / min(scale, 1.0) < MIN_WORKING_PIXEL_NM:
        cause = "these lines are as narrow as an atom. Its unit may be wrong"
    else:
        return
    raise ValueError(
        f"With a pixel size of {pixel_size:.4g} {units}, {cause}: give the size of a pixel on the "
        'specimen, such as pixel_size="2.5 nm".'
    )


def calibrate_map(maps: ViewStack, pixel_size: float, units: str) -> None:
    """Give a map, and the maps that travel with it, the size of a pixel."""
    attached = [maps.metadata.get_item(f"Stereo.Detection.{name}") for name in ATTACHED]
    for signal in (maps, *(each for each in attached if each is not None)):
        for axis in signal.axes_manager.signal_axes:
            axis.offset *= pixel_size / abs(axis.scale)
            axis.scale, axis.units = np.copysign(pixel_size, axis.scale), units
