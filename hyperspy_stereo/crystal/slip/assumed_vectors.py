"""Burgers vectors from the lattice alone, for crystals of no known structure type."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from fractions import Fraction
from itertools import product
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.indices import direction_label
from hyperspy_stereo.crystal.slip.structure_types import (
    symmetry_of_atoms,
    vectors_of_structure_type,
)
from hyperspy_stereo.crystal.structure import (
    OCTAHEDRAL,
    PRESETS,
    SAME,
    BurgersFamily,
    Crystal,
    face_centred_families,
)
from hyperspy_stereo.crystal.symmetry import fitting_setting, laue_operations, transformed
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

if TYPE_CHECKING:
    from diffpy.structure.spacegroupmod import SpaceGroup

#: Where a, c and a + c glide in hexagonal metals: basal, prism and pyramidal planes.
HEXAGONAL_PLANES = {
    (1, 1, 0): ((0, 0, 1), (1, 0, 0), (1, 0, 1)),
    (0, 0, 1): ((1, 0, 0),),
    (1, 1, 1): ((1, 0, 1), (1, 1, 2)),
}


def with_burgers_vectors(crystal: Crystal, group: SpaceGroup) -> Crystal:
    """Return a crystal with the vectors of its structure type, or else with assumed ones."""
    families = vectors_of_structure_type(crystal) or _assume_vectors(crystal, group)
    return replace(crystal, burgers=families)


def warn_of_assumed_vectors(crystal: Crystal) -> None:
    """Name the vectors of a crystal, unless they are those of its type or the user's own."""
    if crystal in PRESETS.values() or vectors_of_structure_type(crystal):
        return
    if crystal.burgers != _assume_vectors(crystal, fitting_setting(crystal)):
        return
    labels = [_family_label(crystal, each.uvw) for each in crystal.burgers if not each.partial]
    report_doubt(
        f"The slip systems of {crystal.name} are not known, so its Burgers vectors are assumed to "
        f"be the shortest translations: {', '.join(labels)}. A line with another vector gets a "
        "wrong one. Give your own by dataclasses.replace(crystal(...), burgers=[BurgersFamily("
        "kind, uvw, planes)]), with both names from hyperspy_stereo.crystal.structure.",
        CalibrationWarning,
    )


def _assume_vectors(crystal: Crystal, group: SpaceGroup) -> tuple[BurgersFamily, ...]:
    operations, centres = laue_operations(crystal), _find_centres(crystal, group)
    if len(centres) == 4 and len(operations) in (24, 48):
        # The partials of f.c.c. metals need their stacking.
        if not crystal.sites or crystal.face_centred:
            return face_centred_families()
        return (BurgersFamily("perfect", (0.5, 0.5, 0), OCTAHEDRAL),)
    return _stable_translations(crystal, centres, operations)


def _find_centres(crystal: Crystal, group: SpaceGroup) -> list[np.ndarray]:
    """Return the translations within the cell; the atoms may have more than the space group."""
    symmetry = symmetry_of_atoms(crystal)
    if symmetry is None:
        return [each.t for each in group.iter_symops() if np.allclose(each.R, np.eye(3))]
    is_translation = (symmetry.rotations == np.eye(3)).all(axis=(1, 2))
    return list(symmetry.translations[is_translation].round(9) % 1)


def _family_label(crystal: Crystal, uvw: tuple) -> str:
    return direction_label(uvw, crystal.hexagonal).replace("[", "<").replace("]", ">")


def _stable_translations(
    crystal: Crystal, centres: list[np.ndarray], operations: Sequence
) -> tuple[BurgersFamily, ...]:
    """Families of lattice translations that satisfy Frank's rule, shortest first."""
    whole = np.array(list(product((-2, -1, 0, 1), repeat=3)))
    steps = np.vstack([whole + centre for centre in centres])
    steps = steps[np.abs(steps).max(axis=1).round(6) <= 1]
    steps = steps[np.abs(steps).max(axis=1) > SAME]
    vectors = steps @ crystal.direct
    products = vectors @ vectors.T
    squares = np.diag(products)
    # b = b1 + b2 gains by splitting if b1 . b2 = b1 . b - b1^2 is positive.
    stable = (products - squares[None, :] <= 1e-6 * squares[:, None]).all(axis=1)
    families: dict[tuple, float] = {}
    for step, square in zip(steps[stable], squares[stable], strict=True):
        u, v, w = (Fraction(float(index)).limit_denominator(6) for index in step)
        families[max(transformed(operation, (u, v, w)) for operation in operations)] = float(square)
    simple = crystal.hexagonal and len(centres) == 1
    return tuple(
        BurgersFamily(
            _family_label(crystal, uvw),
            uvw,
            (simple and HEXAGONAL_PLANES.get(uvw)) or (_densest_plane(crystal, centres, uvw),),
        )
        for uvw in sorted(families, key=lambda uvw: (round(families[uvw], 8), uvw))
    )


def _densest_plane(crystal: Crystal, centres: list[np.ndarray], uvw: tuple) -> tuple[int, ...]:
    """The lattice planes that hold a direction and lie furthest apart, and so are densest."""
    planes = np.array([hkl for hkl in product(range(3, -4, -1), repeat=3) if any(hkl)])
    planes = planes[np.abs(planes @ np.array(uvw, dtype=float)) < SAME]
    # Only whole multiples of the reciprocal lattice stand for planes: (100) of b.c.c. is (200).
    phases = planes @ np.transpose(centres)
    planes = planes[(np.abs(phases - np.round(phases)) < SAME).all(axis=1)]
    lengths = np.linalg.norm(planes @ crystal.reciprocal, axis=1)
    plane = planes[np.argmin(lengths.round(9))]
    return tuple((plane // np.gcd.reduce(plane)).tolist())
