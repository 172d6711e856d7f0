"""What one image does not show of its foil: the thickness, and the lines with g·b = 0."""

from __future__ import annotations

import re
from typing import Any

import numpy as np
from scipy import ndimage

from hyperspy_stereo.files.cells import read_indices
from hyperspy_stereo.geometry.lengths import FOIL_LIMITS_NM, as_foil_thickness, as_length
from hyperspy_stereo.geometry.points import check_thickness
from hyperspy_stereo.lines.density import MIN_VISIBLE_FRACTION
from hyperspy_stereo.lines.projected.picture import Picture
from hyperspy_stereo.runtime.units import METRES, length_name

MAX_FIELD_DIFFERENCE = 0.05  # relative, between the sides of a map and of its image
MIN_MAPPED_FRACTION = 0.9  # of the valid area, which must have a thickness
MIN_MAP_NM = 8.0  # of the median; less is a thickness in mean free paths, or in µm


class Thickness:
    """The thickness of a foil under a `picture`, and its error, both in some `units`.

    It is given as a length, a map, the result of ``fit_thickness``, or None.
    """

    def __init__(self, thickness: Any, error: Any, units: str, picture: Picture | None) -> None:
        self._map: np.ndarray | None = None
        self._mean = self._error = np.nan
        if hasattr(thickness, "extinction_distance"):
            thickness, error = f"{thickness.thickness} nm", error or f"{thickness.error} nm"
        if is_map(thickness):
            assert picture is not None
            self._map = _resample_map(thickness, units, picture)
            thickness = f"{self._average(picture.is_valid)} {units}"
        if thickness is not None:
            typed = as_foil_thickness(thickness, error, units)
            self._mean, self._error = check_thickness(*typed, units)

    def over(self, is_valid: np.ndarray | None = None) -> tuple[float, float]:
        """Return the mean and its error in the valid pixels of the picture; NaN if not given."""
        is_even = self._map is None or is_valid is None
        return self._mean if is_even else self._average(is_valid), self._error

    def _average(self, is_valid: Any) -> float:
        assert self._map is not None
        values = self._map[is_valid]
        if (fraction := np.isfinite(values).mean()) < MIN_MAPPED_FRACTION:
            raise ValueError(
                f"The map of the thickness covers only {fraction:.0%} of the valid area. Measure "
                "the part that it covers, by roi."
            )
        return float(np.nanmean(values))


def is_map(thickness: Any) -> bool:
    """Return whether a thickness is a signal or an array, and not one length."""
    return hasattr(thickness, "axes_manager") or np.ndim(getattr(thickness, "m", thickness)) > 0


def _resample_map(thickness: Any, units: str, picture: Picture) -> np.ndarray:
    """Return a map in some `units` on the pixels of a picture; NaN where it has no value."""
    values = _read_map(thickness, units)
    step = picture.binning * picture.pixel_size
    sides = step * np.array(picture.grey.shape)
    axes = _list_axes(thickness) if hasattr(thickness, "axes_manager") else []
    centres = [(np.arange(size) + 0.5) / size for size in picture.grey.shape]
    indices = [size * each - 0.5 for size, each in zip(values.shape, centres, strict=True)]
    if axes and all(length_name(axis.units) for axis in axes):
        factors = [METRES[length_name(axis.units) or ""] / METRES[units] for axis in axes]
        map_sides = np.abs([axis.scale * axis.size for axis in axes]) * factors
        if not np.allclose(map_sides, sides, rtol=MAX_FIELD_DIFFERENCE):  # its axes place it
            for n, (axis, factor) in enumerate(zip(axes, factors, strict=True)):
                from_first = sides[n] * centres[n] - picture.pixel_size / 2
                positions = picture.origin[1 - n] + picture.signs[1 - n] * from_first
                indices[n] = (positions / factor - axis.offset) / axis.scale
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
        named = (length_name(word) for word in re.findall(r"\((.*?)\)", quantity))
        unit, thickness = next(filter(None, named), unit), thickness.data
    elif hasattr(thickness, "m_as"):
        thickness = thickness.m_as(unit)
    values = np.squeeze(np.asarray(thickness, float))
    if values.ndim != 2:
        raise ValueError(f"A map of the thickness has two axes; this has the shape {values.shape}.")
    values = np.where(np.isfinite(values), values.clip(0), np.nan)
    median_nm = np.nanmedian(values[values != 0]) * METRES[unit] / METRES["nm"]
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
