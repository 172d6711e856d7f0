"""Which planes and Burgers vectors the dislocations of a foil have, in the specimen frame."""

from __future__ import annotations

from dataclasses import dataclass
from fractions import Fraction
from functools import lru_cache
from itertools import combinations

import numpy as np

from hyperspy_stereo.crystal.burgers import burgers_vectors, slip_systems
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.simulation.dislocation import Dislocation, StackingFault

# Lines with an absolute g.b above this count as visible; perfect ones then have 1 or more.
VISIBLE = 0.5

# how often types of glide dislocations occur; the others count 1
_SHARES = {
    "super 101": 0.7,
    "super 112": 0.25,
    "c": 0.25,
    "a+c": 0.3,
    "<0001>": 0.25,
    "1/3<11-23>": 0.3,
}


@dataclass(frozen=True, eq=False)
class Glide:
    """A glide plane with a Burgers vector, or the habit plane of a loop with its own."""

    # Type of the Burgers vector, such as "ordinary".
    kind: str
    # Indices h, k, l of the plane; zeros where it has none of its own.
    plane: tuple[int, int, int]
    # Burgers vector in units of the lattice vectors.
    uvw: tuple[Fraction, Fraction, Fraction]
    # (3,): Unit normal of the plane in the specimen frame.
    normal: np.ndarray
    # (3,): Burgers vector in nm in the specimen frame.
    burgers: np.ndarray

    def reversed(self) -> Glide:
        """The same with the opposite Burgers vector."""
        u, v, w = self.uvw
        return Glide(self.kind, self.plane, (-u, -v, -w), self.normal, -self.burgers)


@dataclass(frozen=True, eq=False)
class Arrangement:
    """Dislocations that belong together, and the faults between them."""

    # "line", "threading", "loop", "helix", "pile-up", "dipole", "dissociated", "junction",
    # "network", "tangle" or "interface".
    kind: str
    # Lines; the frame is that of `Specimen`.
    dislocations: tuple[Dislocation, ...]
    # Faulted strips.
    faults: tuple[StackingFault, ...] = ()


@lru_cache(maxsize=32)
def glide_systems(orientation: FoilOrientation) -> tuple[Glide, ...]:
    """Glide systems of the perfect dislocations of a foil, with only one of b and -b.

    Parameters
    ----------
    orientation : FoilOrientation
        Crystal and how it lies in the foil.

    Raises
    ------
    ValueError
        If the crystal has no glide systems.

    Examples
    --------
    >>> len(glide_systems(FoilOrientation("Al", zone_axis=(1, 1, 0), g=(0, 0, 2))))
    12
    """
    systems = slip_systems(orientation.crystal)
    if not systems:
        raise ValueError(
            f"{orientation.crystal.name} has no glide systems: give its BurgersFamily a plane."
        )
    normal, burgers = orientation.plane_normal, orientation.burgers
    return tuple(
        Glide(s.kind, s.plane, s.burgers, normal(s.plane), burgers(s.burgers)) for s in systems
    )


@lru_cache(maxsize=32)
def loop_systems(orientation: FoilOrientation) -> tuple[Glide, ...]:
    """Habit planes of prismatic loops with their Burgers vectors, which lie out of the plane.

    Perfect loops are pure edge, on the plane perpendicular to b (``plane`` is (0, 0, 0)). Faulted
    ones (b not a translation of the lattice and without a glide plane: Frank loops) lie on the
    close-packed plane that is nearest to that: {111}, or (0001) of a hexagonal lattice.

    Parameters
    ----------
    orientation : FoilOrientation
        Crystal and how it lies in the foil.

    Examples
    --------
    >>> foil = FoilOrientation("Al", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> sorted({system.kind for system in loop_systems(foil)})
    ['frank', 'perfect']
    """
    glissile = {family.kind for family in orientation.crystal.burgers if family.planes}
    planes = close_packed_planes(orientation.crystal)
    normals = {hkl: orientation.plane_normal(hkl) for hkl in planes}
    found = []
    for vector in burgers_vectors(orientation.crystal):
        if not vector.partial:
            b = orientation.burgers(vector.uvw)
            found.append(Glide(vector.kind, (0, 0, 0), vector.uvw, b / np.linalg.norm(b), b))
        elif vector.kind not in glissile:
            b = orientation.burgers(vector.uvw)
            plane = max(normals, key=lambda hkl: abs(normals[hkl] @ b))
            found.append(Glide(vector.kind, plane, vector.uvw, normals[plane], b))
    return tuple(found)


def close_packed_planes(material: Crystal) -> tuple[tuple[int, int, int], ...]:
    """Close-packed planes: (0001) of hexagonal crystals, else the four {111}."""
    if material.hexagonal:
        return ((0, 0, 1),)
    return ((1, 1, 1), (-1, 1, 1), (1, -1, 1), (1, 1, -1))


def grown_along_c(material: Crystal) -> bool:
    """Whether a crystal occurs as layers grown along c, whose lines thread them along it."""
    return material.hexagonal and material.space_group == 186


@lru_cache(maxsize=32)
def triads(orientation: FoilOrientation) -> tuple[tuple[Glide, Glide, Glide], ...]:
    """Sets of three Burgers vectors of one glide plane that add up to zero."""
    planes: dict[tuple[int, int, int], list[Glide]] = {}
    for system in glide_systems(orientation):
        planes.setdefault(system.plane, []).append(system)
    found = []
    for systems in planes.values():
        for a, b, c in combinations(systems, 3):
            for i, j in ((1, 1), (1, -1), (-1, 1), (-1, -1)):
                if np.abs(a.burgers + i * b.burgers + j * c.burgers).max() < 1e-9:
                    found.append((a, b if i > 0 else b.reversed(), c if j > 0 else c.reversed()))
    return tuple(found)


def choose_glide(
    orientation: FoilOrientation,
    rng: np.random.Generator,
    visible: float = 0.75,
    systems: tuple[Glide, ...] | None = None,
) -> Glide:
    """Draw a glide system, more often one that is visible."""
    systems = glide_systems(orientation) if systems is None else systems
    # planes that lie nearly in the foil hold no lines that cross it
    flat = np.cos(np.radians(12))
    weights = np.array(
        [_SHARES.get(s.kind, 1.0) * (0.15 if abs(s.normal[2]) > flat else 1.0) for s in systems]
    )
    if rng.random() < visible:
        g = orientation.g_vector()
        shown = np.array([abs(g @ s.burgers) > VISIBLE for s in systems])
        weights = weights * shown if shown.any() else weights
    system = systems[rng.choice(len(systems), p=weights / weights.sum())]
    return system if rng.random() < 0.5 else system.reversed()


def one_of_each_vector(systems: tuple[Glide, ...]) -> tuple[Glide, ...]:
    """One system for each Burgers vector, so that types count by their number of vectors."""
    return tuple({system.uvw: system for system in systems}.values())
