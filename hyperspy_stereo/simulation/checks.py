"""Checks of what users give; their errors say what is needed and what was given."""

from __future__ import annotations

from typing import Any

import numpy as np

from hyperspy_stereo.geometry.lengths import as_lengths


def require(fits: object, name: str, wanted: str, given: object) -> None:
    """Raise an error unless an argument is what it must be."""
    if not fits:
        raise ValueError(f"{name} must be {wanted}; got {given!r}.")


def check_type(value: object, cls: type, name: str, example: str) -> None:
    """Raise a TypeError unless an argument is of a class."""
    if not isinstance(value, cls):
        raise TypeError(f"{name} must be a {cls.__name__}, such as {example}; got {value!r}.")


def number(value: Any, name: str) -> float:
    """Return a number as float; text and booleans are refused."""
    if isinstance(value, bool) or not isinstance(value, int | float | np.number):
        raise TypeError(f"{name} must be a number; got {value!r}.")
    return float(value)


def bounded(value: Any, name: str, unit: str, low: float = -np.inf, high: float = np.inf) -> float:
    """Return a finite number within limits."""
    limits = f"from {low:g} to {high:g}" if high < np.inf else f"finite and at least {low:g}"
    limits = "finite" if low == -np.inf else limits
    found = number(as_lengths(value, name, unit) if unit == "nm" else value, name)
    require(np.isfinite(found) and low <= found <= high, name, f"{limits}, in {unit}", value)
    return found


def is_whole(value: Any, least: float = 0) -> bool:
    """Whether a value is an integer of at least `least`."""
    whole = isinstance(value, int | np.integer) and not isinstance(value, bool)
    return whole and bool(value >= least)


def finite(values: Any, name: str, wanted: str, *shapes: tuple[int | None, ...]) -> np.ndarray:
    """A read-only copy of values as finite floats; None in a shape is any length above 0."""
    try:
        array = np.array(values, dtype=float)
    except (TypeError, ValueError) as error:
        raise ValueError(f"{name} must be {wanted}; got {values!r}.") from error
    fits = any(
        len(shape) == array.ndim
        and all(n == m if n is not None else m > 0 for n, m in zip(shape, array.shape, strict=True))
        for shape in shapes
    )
    if not fits or not np.isfinite(array).all():
        given = "numbers that are not finite" if fits else f"shape {array.shape}"
        raise ValueError(f"{name} must be {wanted}, all finite; got {given}.")
    array.flags.writeable = False
    return array


def poissons_ratio(value: Any) -> float:
    """Return Poisson's ratio of an isotropic crystal."""
    ratio = number(value, "poisson_ratio")
    require(-1 < ratio < 0.5, "poisson_ratio", "between -1 and 0.5 (0.3 for most metals)", value)
    return ratio
