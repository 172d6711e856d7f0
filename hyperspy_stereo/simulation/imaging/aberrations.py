"""Aberrations of the probe, as the distance by which each ray misses its place."""

from __future__ import annotations

import re
from collections.abc import Mapping

import numpy as np

Aberrations = Mapping[str, float | tuple[float, float]]


def ray_displacement(incidence: np.ndarray, aberrations: Aberrations) -> np.ndarray:
    """Return the displacement (n, 2) in nm of rays of `incidence` (n, 2) in rad.

    It is the gradient of the sum of Cnm theta**(n + 1) cos(m (phi - phi_nm)) / (n + 1), with
    `aberrations` such as ``{"C12": (8.0, 30.0), "C50": 1e6}``: magnitudes in nm, each with its
    azimuth in the scan in degrees, or 0 (O. L. Krivanek et al., Ultramicroscopy 78 (1999) 1).
    """
    size = np.hypot(*incidence.T)
    direction = np.arctan2(incidence[:, 1], incidence[:, 0])
    displacement = np.zeros(len(incidence), complex)
    for name, value in aberrations.items():
        order, symmetry = _order_and_symmetry(name)
        numbers = np.ravel(np.asarray(value, float))
        if len(numbers) not in (1, 2) or not np.isfinite(numbers).all():
            raise ValueError(
                f"The aberration {name} is {value!r}: give its magnitude in nm, or (magnitude, "
                "azimuth in degrees)."
            )
        azimuth = np.deg2rad(numbers[1]) if len(numbers) == 2 else 0.0
        phase = symmetry * (direction - azimuth)
        radial_and_tangential = np.cos(phase) - 1j * symmetry / (order + 1) * np.sin(phase)
        displacement += numbers[0] * size**order * radial_and_tangential * np.exp(1j * direction)
    return np.column_stack([displacement.real, displacement.imag])


def _order_and_symmetry(name: str) -> tuple[int, int]:
    digits = re.fullmatch(r"C([1-7])([0-8])", str(name))
    order, symmetry = (int(digits[1]), int(digits[2])) if digits else (0, 0)
    if not digits or symmetry > order + 1 or (order + symmetry) % 2 == 0:
        raise ValueError(
            f"{name!r} is no aberration: use Krivanek's names Cnm, such as 'C12' (astigmatism), "
            "'C21' (coma), 'C30' (spherical) or 'C56'."
        )
    return order, symmetry
