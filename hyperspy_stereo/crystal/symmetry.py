"""Symmetry operations of a crystal on the axes of its own lattice."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from fractions import Fraction
from functools import lru_cache
from typing import TYPE_CHECKING

import numpy as np

if TYPE_CHECKING:
    from diffpy.structure.spacegroupmod import SpaceGroup

    from hyperspy_stereo.crystal.structure import Crystal


@lru_cache(maxsize=64)
def laue_operations(material: Crystal) -> tuple[tuple[tuple[int, ...], ...], ...]:
    """Operations of the Laue class as integer matrices that act on uvw."""
    rotations = {
        tuple(map(tuple, np.round(np.linalg.det(op.R) * op.R).astype(int).tolist()))
        for op in fitting_setting(material).iter_symops()
    }
    return tuple(
        tuple(tuple(sign * index for index in row) for row in rotation)
        for sign in (1, -1)
        for rotation in sorted(rotations)
    )


@lru_cache(maxsize=64)
def proper_rotations(material: Crystal) -> np.ndarray:
    """Return the rotations (n, 3, 3) of the Laue class, in the Cartesian frame of the crystal."""
    basis = material.direct.T
    operations = basis @ np.array(laue_operations(material)) @ np.linalg.inv(basis)
    return operations[np.linalg.det(operations) > 0]


def nearest_setting(
    material: Crystal, matrix: np.ndarray, other: np.ndarray
) -> tuple[np.ndarray, float]:
    """Return the equivalent of an orientation that is nearest to another, and the angle in degrees.

    Both are matrices (3, 3) that take vectors of the crystal to the specimen.
    """
    settings = matrix @ proper_rotations(material)
    cosines = ((settings * other).sum(axis=(1, 2)) - 1) / 2
    return settings[cosines.argmax()], float(np.degrees(np.arccos(min(cosines.max(), 1))))


def transformed[Exact: (int, Fraction)](
    operation: Iterable[Sequence[int]], indices: tuple[Exact, Exact, Exact]
) -> tuple[Exact, Exact, Exact]:
    """Indices after a symmetry operation, given by the rows of its matrix."""
    u, v, w = (dot(row, indices) for row in operation)
    return u, v, w


def dot[Exact: (int, Fraction)](first: Sequence[int], second: tuple[Exact, Exact, Exact]) -> Exact:
    """Exact product of three integer indices and three others, such as g.b."""
    (h, k, i), (u, v, w) = first, second
    return h * u + k * v + i * w


def fitting_setting(material: Crystal, first: SpaceGroup | None = None) -> SpaceGroup:
    """Setting of the crystal's space group whose axes are those of its lattice."""
    from diffpy.structure.spacegroups import SpaceGroupList

    settings = [group for group in SpaceGroupList if group.number % 1000 == material.space_group]
    basis = material.direct.T
    for group in settings if first is None else [first, *settings]:
        rotations = basis @ np.array([op.R for op in group.iter_symops()]) @ np.linalg.inv(basis)
        if np.allclose(rotations @ rotations.transpose(0, 2, 1), np.eye(3), atol=2e-3):
            return group
    raise ValueError(
        f"the lattice {material.lattice} of {material.name} does not have the symmetry of "
        f"space group {material.space_group}."
    )
