"""What one image does not show of its foil: the thickness, and the lines with g·b = 0."""

from __future__ import annotations

import re
from typing import Any

import numpy as np
from scipy import ndimage

from hyperspy_stereo.files.cells import read_indices
from hyperspy_stereo.geometry.lengths import (
    FOIL_LIMITS_NM,
    as_foil_thickness,
    as_length,
    has_unit,
    split_length,
)
from hyperspy_stereo.geometry.points import check_thickness
from hyperspy_stereo.lines.density import MIN_VISIBLE_FRACTION
from hyperspy_stereo.lines.projected.picture import Picture
from hyperspy_stereo.runtime.units import METRES, length_name

MAX_FIELD_DIFFERENCE = 0.05  # relative, between the sides of a map and of its image
MIN_MAPPED_FRACTION = 0.9  # of the valid area, which must have a thickness
MIN_MAP_NM = 8.0  # of the median; less is a thickness in mean free paths, or in µm

MIN_RELATIVE_ERROR = 0.0025  # of a thickness; a smaller error was typed in another unit
UNIT_OF_QUANTITY = re.compile(r"(?:[(\[/,]|\bin\b)\s*(?:in )?([^\W\d]+)\s*(?:[)\]]|$)")


class Thickness:
    """The thickness of a foil under a `picture`, and its error, both in some `units`.

    It is given as a length, a map, the result of ``fit_thickness``, or None.
    """

    def __init__(self, thickness: Any, error: Any, units: str, picture: Picture | None) -> None:
        self.map: np.ndarray | None = None  # on the pixels of the picture
        self._mean = self._error = np.nan
        if hasattr(thickness, "extinction_distance"):
            thickness, error = f"{thickness.thickness} nm", error or f"{thickness.error} nm"
        if is_map(thickness):
            assert picture is not None
            self.map = _resample_map(thickness, units, picture)
            thickness = f"{average_map(self.map, picture.is_valid)} {units}"
        if thickness is not None:
            typed = read_thickness(thickness, error, units)
            self._mean, self._error = check_thickness(*typed, units)

    def over(self, is_valid: np.ndarray | None = None) -> tuple[float, float]:
        """Return the mean and its error in the valid pixels of the picture; NaN if not given."""
        if self.map is None or is_valid is None:
            return self._mean, self._error
        return average_map(self.map, is_valid), self._error


def read_thickness(thickness: Any, error: Any, units: str) -> tuple[float, float]:
    """Return a typed thickness and its error in some `units`; refuse a slip in either unit.

    Lines in space show their own depths, but nothing in one image would contradict such a slip.
    """
    value, sigma = as_foil_thickness(thickness, error, units)
    if units not in METRES or value <= 0:
        return value, sigma
    if not FOIL_LIMITS_NM[0] <= value * METRES[units] / METRES["nm"] <= FOIL_LIMITS_NM[1]:
        raise ValueError(f"The thickness is {thickness}, which no foil has: check its unit.")
    has_other_unit = has_unit(thickness) and split_length(thickness, "The thickness")[1] != units
    is_ambiguous = has_other_unit and not has_unit(error)
    if sigma > 0 and (is_ambiguous or sigma < MIN_RELATIVE_ERROR * value):
        raise ValueError(
            f"The thickness of {value:g} {units} would have an error of {sigma:g} {units}. Give "
            'the unit of the error, such as "20 nm".'
        )
    return value, sigma


def average_map(thickness: np.ndarray, is_valid: np.ndarray) -> float:
    """Return the mean of a map of the thickness in a mask, nearly all of which it must cover."""
    values = thickness[is_valid]
    if (fraction := np.isfinite(values).mean()) < MIN_MAPPED_FRACTION:
        raise ValueError(
            f"The map of the thickness covers only {fraction:.0%} of the valid area, without its "
            "zeros and gaps. Measure the part that it covers, by roi. If its axes misplace a map "
            "that shows the field of the image, give its .data in nm."
        )
    return float(np.nanmean(values, dtype=float))


def is_map(thickness: Any) -> bool:
    """Return whether a thickness is a signal or an array, and not one length."""
    return hasattr(thickness, "axes_manager") or np.ndim(getattr(thickness, "m", thickness)) > 0


def _resample_map(thickness: Any, units: str, picture: Picture) -> np.ndarray:
    """Return a map in some `units` on the pixels of a picture; NaN where it has no value."""
    values = _read_map(thickness, units).astype(np.float32)
    step = picture.binning * picture.pixel_size
    sides = step * np.array(picture.grey.shape)
    axes = _list_axes(thickness) if hasattr(thickness, "axes_manager") else []
    centres = [(np.arange(size) + 0.5) / size for size in picture.grey.shape]
    indices = [size * each - 0.5 for size, each in zip(values.shape, centres, strict=True)]
    if axes and all(length_name(axis.units) for axis in axes):
        factors = [METRES[length_name(axis.units) or ""] / METRES[units] for axis in axes]
        for n, (axis, factor) in enumerate(zip(axes, factors, strict=True)):
            if abs(axis.scale) * factor > sides[n]:
                raise ValueError(
                    f"One pixel of the map of the thickness, {abs(axis.scale):g} {axis.units}, is "
                    "larger than the image. Calibrate the map, or give the thickness as a length."
                )
            from_first = sides[n] * centres[n] - picture.pixel_size / 2
            positions = picture.origin[1 - n] + picture.signs[1 - n] * from_first
            by_axes = (positions / factor - axis.offset) / axis.scale
            # A map of the same field fills it, whether its axes count from centres or corners.
            if np.abs(by_axes - indices[n]).max() > MAX_FIELD_DIFFERENCE * axis.size + 0.5:
                indices[n] = by_axes
    elif not np.isclose(np.divide(*values.shape), np.divide(*sides), rtol=MAX_FIELD_DIFFERENCE):
        raise ValueError(
            f"The map of the thickness has {values.shape[::-1]} px and no pixel size, so it must "
            "show the same field as the image, which has another shape."
        )
    grid = np.meshgrid(*indices, indexing="ij")
    return ndimage.map_coordinates(values, grid, order=0, mode="grid-constant", cval=np.nan)


def _list_axes(signal: Any) -> list[Any]:
    """Return y and x, which eXSpy gives as the navigation axes."""
    axes = (*signal.axes_manager.navigation_axes, *signal.axes_manager.signal_axes)
    return [axis for axis in axes[::-1] if axis.size > 1]


def _read_map(thickness: Any, units: str) -> np.ndarray:
    unit = "nm"
    if hasattr(thickness, "axes_manager"):
        quantity = str(thickness.metadata.get_item("Signal.quantity", ""))
        named = (length_name(word) for word in UNIT_OF_QUANTITY.findall(quantity))
        unit, thickness = next(filter(None, named), unit), thickness.data
    elif hasattr(thickness, "m_as"):
        thickness = thickness.m_as(unit)
    if hasattr(thickness, "compute"):
        thickness = thickness.compute()
    values = np.squeeze(np.ma.filled(np.ma.asarray(thickness, float), np.nan))
    if values.ndim != 2:
        raise ValueError(f"A map of the thickness has two axes; this has the shape {values.shape}.")
    # A scan that was stopped leaves zeros, and so does a fit that has failed.
    values = np.where(np.isfinite(values) & (values > 0), values, np.nan)
    median_nm = np.nanmedian(values) * METRES[unit] / METRES["nm"]
    if not MIN_MAP_NM < median_nm < FOIL_LIMITS_NM[1]:
        raise ValueError(
            f"The map of the thickness has a median of {median_nm:.3g} nm, which no foil has. Give "
            "it in nm: multiply a relative thickness, t/λ, by the mean free path."
        )
    return values * as_length(f"1 {unit}", "The thickness", units)


def find_visible_fraction(crystal: Any, g: Any) -> float:
    """Return the fraction of a crystal's Burgers vectors that a g shows; NaN without both."""
    if crystal is None and g is None:
        return np.nan
    if crystal is None or g is None:
        raise ValueError('The invisible lines need both, such as crystal="Ni" and g=(2, 0, 0).')
    from hyperspy_stereo.crystal import burgers, structure

    fraction = burgers.visible_fraction(structure.crystal(crystal), read_reflection(g))
    return fraction if fraction >= MIN_VISIBLE_FRACTION else np.nan


def read_reflection(g: Any) -> tuple[int, ...]:
    """Return indices that may be typed as a text."""
    try:
        indices = read_indices(g) if isinstance(g, str) else tuple(g)
    except ValueError, TypeError:
        indices = ()
    if not any(indices):
        raise ValueError(f'g is {g!r}: give three or four indices, such as (2, 0, 0) or "1 -1 1".')
    return indices
