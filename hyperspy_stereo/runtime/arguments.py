"""Checks of the arguments that users type, with errors that name them."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Mapping
from numbers import Real
from typing import Any

import numpy as np


def real_number(value: object, name: str, unit: str) -> float:
    """Return `value` as a finite float, or raise an error that names it."""
    if isinstance(value, bool | np.bool_) or not isinstance(value, Real | np.number):
        raise TypeError(f"{name} must be a number ({unit}), got {value!r}.")
    number = float(value)
    if not np.isfinite(number):
        raise ValueError(f"{name} must be finite ({unit}), got {value!r}.")
    return number


def number_array(value: object, name: str) -> np.ndarray:
    """Return `value` as an array of floats, or raise an error that names it."""
    try:
        return np.asarray(value, dtype=float)
    except (TypeError, ValueError) as error:
        raise TypeError(f"{name} must be numbers, got {value!r}.") from error


def method_options(
    method: str, settings: Mapping[str, object], options: Mapping[str, Iterable[str]], call: str
) -> None:
    """Refuse an unknown method, or an option of another method."""
    if method not in options:
        raise ValueError(f"method must be one of {tuple(options)}, got {method!r}.")
    for name in settings:
        if name in options[method]:
            continue
        owner = next(other for other, names in options.items() if name in names)
        raise ValueError(
            f"{name} is an option of method={owner!r}, but the method is {method!r}: leave it out, "
            f"or call {call}(method={owner!r}, {name}=...)."
        )


def collect_options(method: Callable, arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Return the keyword-only `arguments` of a call of a method that are not their defaults."""
    defaults = inspect.unwrap(method).__kwdefaults__
    return {
        name: arguments[name]
        for name, default in defaults.items()
        if type(arguments[name]) is not type(default) or arguments[name] != default
    }
