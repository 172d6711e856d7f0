"""The axes of a crystal in the frame of a result, without the rest of its structure."""

from __future__ import annotations

from dataclasses import dataclass, replace
from fractions import Fraction
from itertools import product
from math import gcd, lcm
from typing import TYPE_CHECKING, Any

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.crystal.burgers import slip_systems
from hyperspy_stereo.crystal.indices import (
    LARGEST_DENOMINATOR,
    direction_label,
    is_positive,
    plane_label,
)
from hyperspy_stereo.crystal.structure import PRESETS, Crystal

if TYPE_CHECKING:
    from hyperspy_stereo.crystal.orientation import FoilOrientation

MAX_INDEX = 2  # more indices fit anything
FITTING_SIGMAS = 2.45  # 95 % of directions, which have two angles, are within this
FRACTION_TOLERANCE = 1e-4  # of an index that a file gives in decimals
MAX_ERROR_DEG = 15.0  # beyond it no indices are given
ORIENTATION_ERROR_DEG = 2.0  # of a nominal orientation

_INDICES = np.array(
    [
        indices
        for indices in product(range(-MAX_INDEX, MAX_INDEX + 1), repeat=3)
        if gcd(*indices) == 1 and is_positive(indices)
    ]
)


@dataclass(frozen=True, eq=False)
class CrystalFrame:
    """A crystal's `name`, and its `cell` (3, 3): rows a, b, c in the specimen frame, in nm.

    `slip_planes` are the indices (hkl) of all planes on which its dislocations glide.
    """

    name: str
    cell: np.ndarray
    hexagonal: bool = False
    slip_planes: tuple[tuple[int, ...], ...] = ()

    @classmethod
    def of_foil(cls, foil: FoilOrientation) -> CrystalFrame:
        """Return the frame of a crystal as it lies in a foil."""
        if not hasattr(foil, "matrix"):
            raise TypeError(
                f"foil is a {type(foil).__name__}: give a FoilOrientation(crystal, zone_axis, g, "
                "azimuth) of hyperspy_stereo.crystal."
            )
        material = foil.crystal
        cell = material.direct @ foil.matrix.T
        return cls(material.name, cell, material.hexagonal, _slip_planes(material))

    @classmethod
    def from_list(cls, values: list[Any]) -> CrystalFrame:
        """Return the frame of `to_list`; where older files lack slip planes, a preset has them."""
        name, cell, hexagonal, *planes = values
        if not planes and name.casefold() in PRESETS:
            planes = list(_slip_planes(PRESETS[name.casefold()]))
        return cls(name, np.array(cell), bool(hexagonal), tuple(map(tuple, planes)))

    def rotated(self, degrees: float) -> CrystalFrame:
        """Return the frame after a rotation about the beam, from x towards y."""
        cos, sin = np.cos(np.radians(degrees)), np.sin(np.radians(degrees))
        return replace(self, cell=self.cell @ np.array([[cos, sin, 0], [-sin, cos, 0], [0, 0, 1]]))

    def to_list(self) -> list[Any]:
        """Return the frame as plain values for a file."""
        return [self.name, self.cell.tolist(), int(self.hexagonal), *map(list, self.slip_planes)]

    @property
    def axes(self) -> np.ndarray:
        """The crystal's Cartesian axes (x along a, z along c*) as rows, in the specimen frame."""
        a, b, _ = self.cell
        c_star = np.cross(a, b)
        axes = np.array([a, np.cross(c_star, a), c_star])
        return axes / np.linalg.norm(axes, axis=1, keepdims=True)

    def direction(self, uvw: ArrayLike, name: str = "direction") -> np.ndarray:
        """Return the unit vector of three indices, or of four in a hexagonal crystal."""
        indices = np.asarray(uvw)
        shapes = [(3,), (4,)] if self.hexagonal else [(3,)]
        are_numbers = indices.shape in shapes and indices.dtype.kind in "iuf"
        if are_numbers and len(indices) == 4:
            indices = np.append(indices[:2] - indices[2], indices[3])
        if not (are_numbers and np.isfinite(indices).all() and indices.any()):
            raise ValueError(f"{name} needs indices [uvw], such as (1, 1, 0); {uvw!s} was given.")
        vector = indices @ self.cell
        return vector / np.linalg.norm(vector)

    def glide_normals(self, burgers: np.ndarray) -> np.ndarray:
        """Return the unit normals (K, 3) of the slip planes that contain a vector (x, y, z)."""
        normals = np.reshape(self.slip_planes, (-1, 3)) @ np.linalg.inv(self.cell).T
        normals /= np.linalg.norm(normals, axis=1, keepdims=True)
        return normals[np.abs(normals @ burgers) < 1e-4 * np.linalg.norm(burgers)]

    def vector_label(self, uvw: np.ndarray) -> str:
        """Return a label such as 1/2[1-10], or 0.577[111] without a small fraction; "" for NaN."""
        if np.isnan(uvw).any():
            return ""
        exact = _fractions(uvw)
        if np.allclose(np.array(exact, float), uvw, rtol=0, atol=FRACTION_TOLERANCE):
            return direction_label(exact, self.hexagonal)
        ratios = _fractions(uvw / np.abs(uvw).max())
        multiple = lcm(*(ratio.denominator for ratio in ratios))
        whole = direction_label([ratio * multiple for ratio in ratios], self.hexagonal)
        factor, _, indices = whole.partition("[")
        return f"{np.abs(uvw).max() / multiple * Fraction(factor or 1):.3g}[{indices}"

    def nearest_plane(self, normal: np.ndarray, error_deg: float) -> str:
        """Return the simplest (hkl) that fits a normal within its error; "" if none does."""
        indices = _simplest(np.linalg.inv(self.cell).T, normal, error_deg)
        return "" if indices is None else plane_label(indices, self.hexagonal)

    def nearest_direction(self, direction: np.ndarray, error_deg: float) -> str:
        """Return the simplest [uvw] that fits a direction within its error; "" if none does."""
        indices = _simplest(self.cell, direction, error_deg)
        return "" if indices is None else direction_label(indices, self.hexagonal)


def _fractions(values: np.ndarray) -> list[Fraction]:
    return [Fraction(float(value)).limit_denominator(LARGEST_DENOMINATOR) for value in values]


def _slip_planes(material: Crystal) -> tuple[tuple[int, ...], ...]:
    systems = slip_systems(material, [family.kind for family in material.burgers])
    return tuple(dict.fromkeys(tuple(map(int, system.plane)) for system in systems))


def _simplest(basis: np.ndarray, unit_vector: np.ndarray, error_deg: float) -> list[int] | None:
    if not error_deg <= MAX_ERROR_DEG:
        return None
    vectors = _INDICES @ basis
    lengths = np.linalg.norm(vectors, axis=1)
    angles = np.degrees(np.arccos(np.minimum(np.abs(vectors @ unit_vector) / lengths, 1)))
    fitting = np.flatnonzero(angles <= FITTING_SIGMAS * np.hypot(error_deg, ORIENTATION_ERROR_DEG))
    if len(fitting) == 0:
        return None
    # Among those that fit, a simpler one may be somewhat farther off.
    cost = lengths[fitting] * (angles[fitting] + error_deg + ORIENTATION_ERROR_DEG)
    return _INDICES[fitting[cost.argmin()]].tolist()
