"""Lengths as users type them: a bare number, a text such as "150 nm", or a pint quantity."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.geometry.points import as_number
from hyperspy_stereo.runtime.arguments import real_number
from hyperspy_stereo.runtime.units import METRES, length_name

if TYPE_CHECKING:
    from pint import Quantity

type Length = "float | str | Quantity"

FOIL_LIMITS_NM = (1.0, 1e4)  # from a few atoms to what a beam of 1 MeV passes
# pint alone would read "1,5 nm" as 15 nm, and "2 A" as a current.
NUMBER_AND_UNIT = re.compile(r"\s*([-+]?(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?)\s*([^\W\d]+)\s*")


def has_unit(value: object) -> bool:
    """Return whether a value is a text or a quantity, and not a bare number."""
    return isinstance(value, str) or hasattr(value, "magnitude")


def split_length(value: Any, name: str) -> tuple[float, str]:
    """Return the number and the unit of a text or a quantity; the unit is "px" or in `METRES`."""
    import pint

    if not isinstance(value, str):
        number = as_number(value.magnitude, name, "a length")
        unit = f"{value.units:D}"  # whichever format the user's registry prints
    elif match := NUMBER_AND_UNIT.fullmatch(value):
        number, unit = as_number(float(match[1]), name, "a length"), match[2]
    else:
        raise TypeError(f'{name} must be a number, or a length such as "2.5 nm"; got {value!r}.')
    if unit in ("px", "pixel", "pixels"):
        return number, "px"
    if known := length_name(unit):
        return number, known
    try:
        return float(pint.get_application_registry().Quantity(number, unit).m_as("nm")), "nm"
    except pint.PintError:
        raise ValueError(f'{name} is {value!r}, whose unit is no length such as "nm".') from None


def as_length(value: Any, name: str, units: object) -> float:
    """Return a length in some `units`, which a bare number is taken to have."""
    wanted = length_name(units) or "px"
    if not has_unit(value):
        return as_number(value, name, wanted)
    number, unit = split_length(value, name)
    if unit == wanted:
        return number
    if wanted == "px":
        raise ValueError(
            f"{name} is {value}, but the data have no pixel size. Give that first, for example "
            'as pixel_size="2.5 nm", or as the step of a scan.'
        )
    if unit == "px":
        raise ValueError(f'{name} is {value}: give it as a length, such as "20 {wanted}".')
    return float(f"{number * METRES[unit] / METRES[wanted]:.12g}")  # 0.15 µm are exactly 150 nm


def as_lengths(values: Any, name: str, units: object) -> Any:
    """Return one length or several; those that have a unit become numbers in `units`."""
    if isinstance(values, list | tuple) or np.ndim(getattr(values, "magnitude", 0)):
        return [as_length(each, name, units) if has_unit(each) else each for each in values]
    return as_length(values, name, units) if has_unit(values) else values


def as_pixel_size(pixel_size: Any, units: Any) -> tuple[Any, Any]:
    """Return the arguments ``pixel_size`` and ``units``, with any unit of the first moved over."""
    if not has_unit(pixel_size):
        return pixel_size, units
    if length_name(units):
        return as_length(pixel_size, "pixel_size", units), units
    return split_length(pixel_size, "pixel_size")


def as_foil_thickness(thickness: Length, error: Length, units: object) -> tuple[float, float]:
    """Return a typed thickness and its error in `units`; refuse bare numbers that no foil has."""
    value = as_length(thickness, "The thickness", units)
    sigma = as_length(error, "The error of the thickness", units)
    unit = length_name(units)
    if unit is None or value <= 0:
        return value, sigma
    lowest, highest = FOIL_LIMITS_NM
    if not has_unit(thickness) and not lowest <= value * METRES[unit] / METRES["nm"] <= highest:
        example = f"{value:g} nm" if lowest <= value <= highest else "150 nm"
        raise ValueError(
            f"The thickness {value:g} is in the unit of the data, and no foil is {value:g} {unit} "
            f'thick. Give it with its unit, such as "{example}".'
        )
    if sigma > value:
        raise ValueError(
            f"The error of the thickness, {sigma:g} {unit}, exceeds the thickness of {value:g} "
            f'{unit}. Give both with their unit, such as "150 nm" and "20 nm".'
        )
    return value, sigma


def check_pixel_size(pixel_size: Any, units: Any) -> tuple[float, str]:
    """Return the arguments ``pixel_size`` and ``units``, which is nm by default."""
    pixel_size, units = as_pixel_size(pixel_size, units)
    size = real_number(pixel_size, "pixel_size", "nm per px")
    name = length_name("nm" if units is None else units)
    if size <= 0 or name is None:
        raise ValueError(
            f"pixel_size={pixel_size!r} with units={units!r} is no size of a pixel. Give a "
            'positive length, such as "2.5 nm".'
        )
    return size, name
