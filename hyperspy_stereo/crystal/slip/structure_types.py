"""The common structure types, recognised from the atoms, and the slip systems of each.

Ordered alloys follow M. Yamaguchi and Y. Umakoshi, Prog. Mater. Sci. 34 (1990) 1; perovskite
follows P. Gumbsch et al., Phys. Rev. Lett. 87 (2001) 085505; wurtzite follows S. Srinivasan et al.,
Appl. Phys. Lett. 83 (2003) 5187; and all others follow J. P. Hirth and J. Lothe, Theory of
Dislocations, 2nd ed. (1982), chapters 9 to 12.

Superpartials count as whole dislocations: fundamental reflections show them as lines of their own,
and do not show the antiphase boundary between them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, NamedTuple

import numpy as np

from hyperspy_stereo.crystal.packings import bond_length
from hyperspy_stereo.crystal.structure import (
    PRESETS,
    BurgersFamily,
    Crystal,
    coincide,
    face_centred_families,
)
from hyperspy_stereo.crystal.symmetry import laue_operations, transformed

TOLERANCE_NM = 0.001  # above the rounding of coordinates, below what atoms move in a phase
MIN_OCCUPANCY = 0.5  # emptier positions are those of interstitials
CLOSE_PACKED_FRACTION = 0.55  # of the volume, in touching spheres; it is 0.74 without distortion
COMMON_DENOMINATOR = 144  # of the indices of a plane in another cell
#: L1_0 crystals are indexed as f.c.c. ones, in a cell twice as large as that of their space group;
#: with a ratio c/a of 1, not of 1.41, their smaller cell would be that of B2.
L1_0_AXES = np.array([[1, -1, 0], [1, 1, 0], [0, 0, 1]])
MIN_L1_0_RATIO = 1.2


class StructureType(NamedTuple):
    """How a structure is recognised, and its Burgers vectors in its usual cell."""

    space_group: int
    n_atoms: tuple[int, ...]  # of each species in the cell of the space group, ascending
    burgers: tuple[BurgersFamily, ...]
    min_axial_ratio: float = 0.0  # c/a
    min_packing_fraction: float = 0.0


_CUBE, _DODECAHEDRAL, _OCTAHEDRAL = (1, 0, 0), (1, 1, 0), (1, 1, 1)
_BASAL, _PRISM, _PYRAMIDAL, _SECOND_PYRAMIDAL = (0, 0, 1), (1, 0, 0), (1, 0, 1), (1, 1, 2)
_HEXAGONAL = (
    BurgersFamily("1/3<11-20>", (1, 1, 0), [_BASAL, _PRISM, _PYRAMIDAL]),
    BurgersFamily("<0001>", (0, 0, 1), [_PRISM]),
    BurgersFamily("1/3<11-23>", (1, 1, 1), [_PYRAMIDAL, _SECOND_PYRAMIDAL]),
)
_WURTZITE = tuple(
    replace(family, planes=of_preset.planes)
    for family, of_preset in zip(_HEXAGONAL, PRESETS["gan"].burgers, strict=False)
)
_L1_2 = (
    BurgersFamily("1/2<110>", (0.5, 0.5, 0), [_OCTAHEDRAL, _CUBE]),
    BurgersFamily("<100>", (1, 0, 0), [_DODECAHEDRAL]),
    BurgersFamily("<110>", (1, 1, 0), [_OCTAHEDRAL, _CUBE]),
    *face_centred_families()[1:],
)
_D0_19 = (
    BurgersFamily("1/6<11-20>", (0.5, 0.5, 0), [_PRISM, _BASAL]),
    BurgersFamily("<0001>", (0, 0, 1), [_PRISM]),
    BurgersFamily("1/6<11-26>", (0.5, 0.5, 1), [(1, 1, 1), (2, 0, 1)]),
    BurgersFamily("1/3<11-20>", (1, 1, 0), [_PRISM, _BASAL]),
)
_PEROVSKITE = (
    BurgersFamily("<100>", (1, 0, 0), [_DODECAHEDRAL, _CUBE]),
    BurgersFamily("<110>", (1, 1, 0), [_DODECAHEDRAL]),
)
_B2 = (*_PEROVSKITE, BurgersFamily("<111>", (1, 1, 1), [_DODECAHEDRAL, (1, 1, 2)]))
# In these weakly ordered B2 alloys, <111> splits in two. The others, such as NiAl, glide by <100>.
SPLIT_B2_ALLOYS = ({"Cu", "Zn"}, {"Fe", "Al"}, {"Fe", "Co"}, {"Ag", "Mg"})
_SPLIT_B2 = (BurgersFamily("1/2<111>", (0.5, 0.5, 0.5), [_DODECAHEDRAL, (1, 1, 2)]), *_B2)
_ROCK_SALT = (BurgersFamily("perfect", (0.5, 0.5, 0), [_DODECAHEDRAL]),)
# Less ionic crystals of that type glide on a further plane: their cations, anions, and that plane.
ROCK_SALT_PLANES = (
    ({"Pb", "Sn"}, {"S", "Se", "Te"}, _CUBE),
    ({"Ti", "Zr", "Hf", "V", "Nb", "Ta", "U"}, {"C", "N"}, _OCTAHEDRAL),
)

STRUCTURE_TYPES = {
    "f.c.c.": StructureType(225, (4,), face_centred_families()),
    "b.c.c.": StructureType(229, (2,), PRESETS["fe"].burgers),
    "h.c.p.": StructureType(194, (2,), _HEXAGONAL),
    "L1_2": StructureType(221, (1, 3), _L1_2, min_packing_fraction=CLOSE_PACKED_FRACTION),
    "L1_0": StructureType(
        123, (1, 1), PRESETS["tial"].burgers, MIN_L1_0_RATIO, CLOSE_PACKED_FRACTION
    ),
    "B2": StructureType(221, (1, 1), _B2),
    "D0_19": StructureType(194, (2, 6), _D0_19, min_packing_fraction=CLOSE_PACKED_FRACTION),
    "rock salt": StructureType(225, (4, 4), _ROCK_SALT),
    "fluorite": StructureType(225, (4, 8), PRESETS["ceo2"].burgers),
    "diamond": StructureType(227, (8,), face_centred_families()),
    "zinc blende": StructureType(216, (4, 4), face_centred_families()),
    "wurtzite": StructureType(186, (2, 2), _WURTZITE),
    "perovskite": StructureType(221, (1, 1, 3), _PEROVSKITE),
}


def find_symmetry(material: Crystal, positions: np.ndarray, species: Sequence[int]) -> Any:
    """Return spglib's data set of some atoms in the cell of a crystal; None if it finds none."""
    import spglib

    cell = (10 * material.direct).tolist(), positions.tolist(), list(species)
    try:
        return spglib.get_symmetry_dataset(cell, symprec=10 * TOLERANCE_NM)
    except getattr(spglib, "SpglibError", ()):  # versions that do not return None
        return None


def symmetry_of_atoms(material: Crystal) -> Any:
    """Return `find_symmetry` of a crystal, in which each mixture of elements is one species."""
    mixtures = _filled_positions(material)
    kinds = list(mixtures.values())
    species = [kinds.index(mixture) for mixture in kinds]
    return find_symmetry(material, np.array(list(mixtures)), species) if mixtures else None


def vectors_of_structure_type(material: Crystal) -> tuple[BurgersFamily, ...]:
    """Return the Burgers vectors of a crystal in its own cell; none unless its type is known."""
    symmetry = symmetry_of_atoms(material)
    name = None if symmetry is None else _recognise(material, symmetry)
    if name is None:
        return ()
    families = STRUCTURE_TYPES[name].burgers
    main_elements = {max(mixture)[1] for mixture in _filled_positions(material).values()}
    if name == "B2" and main_elements in SPLIT_B2_ALLOYS:
        families = _SPLIT_B2
    for cations, anions, plane in ROCK_SALT_PLANES:
        if name == "rock salt" and main_elements & cations and main_elements & anions:
            families = (replace(families[0], planes=(plane, _DODECAHEDRAL)),)
    to_usual = symmetry.transformation_matrix
    if name == "L1_0":
        to_usual = np.linalg.solve(L1_0_AXES, to_usual)

    operations = laue_operations(material)
    if len(np.unique([*symmetry.rotations, *-symmetry.rotations], axis=0)) > len(operations):
        return ()  # its named space group would not give all vectors of a family
    if any(np.allclose(to_usual, operation) for operation in operations):
        return families
    return tuple(_in_other_cell(family, to_usual, operations) for family in families)


def _filled_positions(material: Crystal) -> dict[tuple, list[tuple[float, str]]]:
    """Return occupancy and element of the sites at each position that is mostly filled."""
    if not material.sites:
        return {}
    positions = np.array([site.position for site in material.sites])
    mixtures = {}
    for is_here in np.unique(coincide(positions, positions), axis=0):
        sites = [material.sites[index] for index in np.flatnonzero(is_here)]
        if sum(site.occupancy for site in sites) > MIN_OCCUPANCY:
            mixture = sorted((round(site.occupancy, 2), site.element) for site in sites)
            mixtures[sites[0].position] = mixture
    return mixtures


def _recognise(material: Crystal, symmetry: Any) -> str | None:
    """Return the name of a crystal's structure type."""
    n_atoms = tuple(sorted(Counter(symmetry.std_types).values()))
    a, _, c = np.linalg.norm(symmetry.std_lattice, axis=1)
    for name, kind in STRUCTURE_TYPES.items():
        if (kind.space_group, kind.n_atoms) == (symmetry.number, n_atoms):
            is_dense = _packing_fraction(material) >= kind.min_packing_fraction
            return name if is_dense and c / a >= kind.min_axial_ratio else None
    return None


def _packing_fraction(material: Crystal) -> float:
    positions = _filled_positions(material)
    sites = tuple(site for site in material.sites if site.position in positions)
    sphere_volume = np.pi / 6 * bond_length(replace(material, sites=sites)) ** 3
    return len(positions) * sphere_volume / material.volume


def _in_other_cell(family: BurgersFamily, to_usual: np.ndarray, operations: tuple) -> BurgersFamily:
    """Return a family in the cell whose directions `to_usual` (3, 3) takes to the usual cell."""
    u, v, w = np.linalg.solve(to_usual, np.array(family.uvw, float)).round(9).tolist()
    uvw = max(transformed(operation, (u, v, w)) for operation in operations)
    planes = np.reshape(family.planes, (-1, 3)) @ to_usual
    whole = np.rint(COMMON_DENOMINATOR * planes).astype(int)
    reduced = [hkl // np.gcd.reduce(hkl) for hkl in whole]
    return BurgersFamily(family.kind, uvw, reduced, family.partial)
