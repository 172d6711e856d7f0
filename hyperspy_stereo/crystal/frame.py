"""The axes of a crystal in the frame of a result, without the rest of its structure."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, replace
from fractions import Fraction
from itertools import compress, product, zip_longest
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
MAX_INDEX_SUM = 0.02  # of u, v and t in rounded decimals, relative to the largest index
INDEX_DIGITS = 5  # of the stored vectors
DIRECTION_TOLERANCE = 1e-3  # relative, of vectors that are equal, parallel or perpendicular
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
    `slip_vectors` has, for each of these planes, one sign of the vectors [uvw] that glide on it.
    Without them, a vector glides on every slip plane that contains it.
    """

    name: str
    cell: np.ndarray
    hexagonal: bool = False
    slip_planes: tuple[tuple[int, ...], ...] = ()
    slip_vectors: tuple[tuple[tuple[float, ...], ...], ...] = ()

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
        return cls(material.name, cell, material.hexagonal).with_slip_of(material)

    @classmethod
    def from_list(cls, values: list[Any]) -> CrystalFrame:
        """Return the frame of `to_list`; where older files lack slip systems, a preset has them."""
        name, cell, hexagonal, *rows = values
        planes = tuple(tuple(row[:3]) for row in rows)
        vectors = tuple(tuple(map(tuple, row[3:])) for row in rows if row[3:])
        frame = cls(name, np.array(cell), bool(hexagonal), planes, vectors)
        if vectors or name.casefold() not in PRESETS:
            return frame
        of_preset = frame.with_slip_of(PRESETS[name.casefold()])
        return of_preset if planes in ((), of_preset.slip_planes) else frame

    def with_slip_of(self, material: Crystal) -> CrystalFrame:
        """Return the frame with the slip systems of a crystal."""
        by_plane = defaultdict(list)
        for system in slip_systems(material, [family.kind for family in material.burgers]):
            uvw = tuple(round(float(index), INDEX_DIGITS) for index in system.burgers)
            by_plane[tuple(map(int, system.plane))].append(uvw)
        vectors = tuple(map(tuple, by_plane.values()))
        return replace(self, slip_planes=tuple(by_plane), slip_vectors=vectors)

    def rotated(self, degrees: float) -> CrystalFrame:
        """Return the frame after a rotation about the beam, from x towards y."""
        cos, sin = np.cos(np.radians(degrees)), np.sin(np.radians(degrees))
        return replace(self, cell=self.cell @ np.array([[cos, sin, 0], [-sin, cos, 0], [0, 0, 1]]))

    def to_list(self) -> list[Any]:
        """Return the frame as plain values for a file."""
        systems = zip_longest(self.slip_planes, self.slip_vectors, fillvalue=())
        rows = [[*plane, *map(list, vectors)] for plane, vectors in systems]
        return [self.name, self.cell.tolist(), int(self.hexagonal), *rows]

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
        if not (are_numbers and np.isfinite(indices).all() and indices.any()):
            raise ValueError(f"{name} needs indices [uvw], such as (1, 1, 0); {uvw!s} was given.")
        if len(indices) == 4:
            if abs(indices[:3].sum()) > MAX_INDEX_SUM * np.abs(indices).max():
                raise ValueError(
                    f"The first three of four indices must add up to zero, and those of {name} "
                    f"{tuple(indices.tolist())} do not. Write a bar as a minus sign."
                )
            indices = np.append(indices[:2] - indices[2], indices[3])
        vector = indices @ self.cell
        return vector / np.linalg.norm(vector)

    def glide_planes(self, uvw: np.ndarray) -> tuple[tuple[int, ...], ...]:
        """Return the slip planes (hkl) of a vector, or else those of the vectors parallel to it."""
        tolerance = DIRECTION_TOLERANCE * np.linalg.norm(uvw)
        if not self.slip_vectors:
            return tuple(hkl for hkl in self.slip_planes if abs(uvw @ hkl) < tolerance)
        systems = zip(self.slip_planes, self.slip_vectors, strict=True)
        planes = [hkl for hkl, vectors in systems for _ in vectors]
        listed = np.vstack(self.slip_vectors)
        lengths = np.linalg.norm(listed, axis=1)
        is_parallel = np.linalg.norm(np.cross(listed, uvw), axis=1) < tolerance * lengths
        is_same = is_parallel & (np.abs(lengths - np.linalg.norm(uvw)) < tolerance)
        return tuple(dict.fromkeys(compress(planes, is_same if is_same.any() else is_parallel)))

    def glide_normals(self, burgers: np.ndarray) -> np.ndarray:
        """Return the unit normals (K, 3) of the slip planes of a vector (x, y, z)."""
        to_indices = np.linalg.inv(self.cell)
        normals = np.reshape(self.glide_planes(burgers @ to_indices), (-1, 3)) @ to_indices.T
        return normals / np.linalg.norm(normals, axis=1, keepdims=True)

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
