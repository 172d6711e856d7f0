"""Burgers vectors, glide systems and g.b of a crystal, by symmetry and in exact fractions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from fractions import Fraction
from functools import lru_cache
from itertools import permutations, product
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.indices import direction_label, is_positive, plane_label
from hyperspy_stereo.crystal.structure import BurgersFamily, Crystal, crystal
from hyperspy_stereo.crystal.symmetry import dot, laue_operations, transformed

if TYPE_CHECKING:
    import pandas as pd

LONG_VECTOR_WEIGHT = 0.25  # how often a vector such as <c+a> occurs, against one of the shortest


Direction = tuple[Fraction, Fraction, Fraction]
Plane = tuple[int, int, int]


@dataclass(frozen=True)
class BurgersVector:
    """A Burgers vector of a crystal."""

    # Its type, such as "ordinary".
    kind: str
    # Components along the lattice vectors.
    uvw: Direction
    # nm, in the Cartesian frame of the crystal (x along a, z along c*).
    cartesian: tuple[float, float, float]
    # True if it bounds a stacking fault.
    partial: bool
    # Such as "1/2[110]"; four indices if the lattice is hexagonal.
    label: str

    @property
    def length(self) -> float:
        """Length in nm."""
        return float(np.linalg.norm(self.cartesian))

    def visible(self, g: Plane) -> bool:
        """Whether a screw with this vector shows contrast in a reflection."""
        return abs(dot(g, self.uvw)) > (Fraction(1, 3) if self.partial else 0)


@dataclass(frozen=True)
class SlipSystem:
    """A glide plane and a Burgers vector in it."""

    # Type of the Burgers vector.
    kind: str
    # Three indices h, k, l of the plane.
    plane: Plane
    # Components u, v, w of the Burgers vector; h u + k v + l w = 0.
    burgers: Direction
    # Such as "1/2[1-10](111)".
    label: str


def burgers_vectors(
    material: str | Crystal, kind: str | Sequence[str] | None = None
) -> list[BurgersVector]:
    """All Burgers vectors of a crystal, with both signs; family by family, in the crystal's order.

    Parameters
    ----------
    material : str or Crystal
        Crystal, or the name of a preset.
    kind : str or sequence of str, optional
        Only these types; all by default.

    Raises
    ------
    ValueError
        If the crystal has no Burgers vectors of that type.

    Notes
    -----
    In L1_0 crystals only the first two indices may be exchanged, <uvw], which is what the Laue
    class 4/mmm does (G. Hug, A. Loiseau, P. Veyssiere, Phil. Mag. A 57 (1988) 499).

    Examples
    --------
    >>> [b.label for b in burgers_vectors("TiAl", "ordinary")]
    ['1/2[110]', '1/2[1-10]', '1/2[-110]', '1/2[-1-10]']
    >>> len(burgers_vectors("TiAl", "super 101")), len(burgers_vectors("GaN", "a+c"))
    (8, 12)
    """
    material = crystal(material)
    return [b for family in _families(material, kind) for b in _vectors(material, family)]


def g_dot_b_table(
    material: str | Crystal,
    g_list: Sequence[Sequence[int]],
    kind: str | Sequence[str] | None = None,
) -> pd.DataFrame:
    """Tabulate g.b of each Burgers vector for some reflections.

    Parameters
    ----------
    material, kind
        As in :func:`burgers_vectors`.
    g_list : sequence of (h, k, l) or (h, k, i, l)
        Reflections.

    Returns
    -------
    pandas.DataFrame
        One row for each Burgers vector, only one of b and -b, indexed by its label. Columns:
        ``kind``; ``length`` in nm; for each reflection its g.b, as "(002)", rounded to 4 digits;
        and "visible (002)", False where a screw of this Burgers vector has no contrast: g.b = 0,
        or, for partials, an absolute g.b of at most 1/3.

    Raises
    ------
    ValueError
        If a reflection is not three or four valid indices, or there is no such type.

    Notes
    -----
    P. B. Hirsch et al., Electron Microscopy of Thin Crystals (1977), chapter 7 (the rule for
    partials holds for small s). A line that is not a screw may keep a residual contrast at g.b = 0
    where g.(b x u) is not 0.

    Examples
    --------
    >>> table = g_dot_b_table("TiAl", [(0, 0, 2)], kind=["ordinary", "super 101", "super 112"])
    >>> table.groupby("kind")["(002)"].agg(lambda gb: abs(gb).max()).to_dict()
    {'ordinary': 0.0, 'super 101': 2.0, 'super 112': 2.0}
    """
    import pandas as pd

    material = crystal(material)
    reflections = [material.plane_indices(g) for g in g_list]
    vectors = [b for b in burgers_vectors(material, kind) if is_positive(b.uvw)]
    table = pd.DataFrame(
        {"kind": [b.kind for b in vectors], "length": [round(b.length, 4) for b in vectors]},
        index=pd.Index([b.label for b in vectors], name="b"),
    )
    for hkl in reflections:
        label = plane_label(hkl, material.hexagonal)
        table[label] = [round(float(dot(hkl, b.uvw)), 4) for b in vectors]
        table[f"visible {label}"] = [b.visible(hkl) for b in vectors]
    return table


def slip_systems(
    material: str | Crystal, kind: str | Sequence[str] | None = None
) -> list[SlipSystem]:
    """All glide systems of a crystal; planes and vectors have a positive first non-zero index.

    Parameters
    ----------
    material, kind
        As in :func:`burgers_vectors`, with the same errors; by default only perfect dislocations.

    Examples
    --------
    >>> systems = slip_systems("Al")
    >>> len(systems), systems[0].label
    (12, '1/2[10-1](111)')
    """
    material = crystal(material)
    families = [each for each in _families(material, kind) if kind is not None or not each.partial]
    return [system for family in families for system in _systems(material, family)]


def dissociate(
    material: str | Crystal, burgers: Sequence[float | Fraction], plane: Sequence[int]
) -> tuple[Direction, Direction]:
    """Split a perfect Burgers vector into its two Shockley partials on a {111} plane.

    Parameters
    ----------
    material : str or Crystal
        Crystal whose sites form an f.c.c. lattice (f.c.c., diamond, L1_0), or the name of a preset.
    burgers : (u, v, w)
        Perfect Burgers vector (FS/RH), such as (1/2, -1/2, 0).
    plane : (h, k, l)
        Plane of the type {111} that contains it.

    Returns
    -------
    leading, trailing : tuple of Fraction
        Partials with leading + trailing = b exactly. With the line sense u and the normal n of the
        plane as given, the leading one lies on the side n x u and the trailing one on the other;
        the fault between them is then intrinsic. Changing the sign of n, or those of b and u,
        leaves their positions unchanged.

    Raises
    ------
    ValueError
        If the crystal has no f.c.c. stacking, the plane is not a {111}, or b is not one that splits
        into two Shockley partials there.

    Notes
    -----
    The rule is Thompson's (J. P. Hirth, J. Lothe, Theory of Dislocations, 2nd ed. (1982), chapter
    10), stated without the tetrahedron: the half crystal on the side of n is moved by +b of the
    leading partial (or -b of the trailing one) relative to the other, and an intrinsic fault is a
    move from one hollow of the layer below to the next, never onto its atoms. A `StackingFault`
    with the trailing partial as `edge_a` and the leading one as `edge_b` has the displacement of
    the trailing partial.

    Examples
    --------
    >>> leading, trailing = dissociate("Al", (0.5, -0.5, 0), (1, 1, 1))
    >>> [str(u) for u in leading], [str(u) for u in trailing]
    (['1/6', '-1/3', '1/6'], ['1/3', '-1/6', '-1/6'])
    """
    material = crystal(material)
    b = material.direction_indices(burgers)
    normal = material.plane_indices(plane)
    if not material.face_centred or {abs(h) for h in normal} != {1}:
        raise ValueError(
            "only {111} planes of f.c.c. stackings (f.c.c., diamond, L1_0) split dislocations into "
            f"Shockley partials here; got {plane_label(normal)} of {material.name}."
        )
    # The three neighbours of an atom in the next layer, projected along the normal, are the steps
    # from one hollow to the next.
    neighbours = [r for r in product((-1, 0, 1), repeat=3) if r.count(0) == 1]
    above = np.array([r for r in neighbours if np.dot(normal, r) == 2]) * Fraction(1, 2)
    steps = above - above.sum(axis=0) / 3
    splits = {tuple(p - q): (tuple(p), tuple(-q)) for p, q in permutations(steps, 2)}
    if b not in splits:
        fitting = ", ".join(map(direction_label, splits))
        raise ValueError(
            f"{direction_label(b)} does not split into two Shockley partials on "
            f"{plane_label(normal)}; those that do: {fitting}."
        )
    return splits[b]


def _families(material: Crystal, kind: str | Sequence[str] | None) -> tuple[BurgersFamily, ...]:
    if kind is None:
        return material.burgers
    wanted = [kind] if isinstance(kind, str) else list(kind)
    known = {family.kind: family for family in material.burgers}
    missing = [name for name in wanted if name not in known]
    if missing:
        raise ValueError(
            f"{material.name} has no Burgers vectors of the type {missing[0]!r}; its types are: "
            f"{', '.join(known) or 'none'}."
        )
    return tuple(known[name] for name in wanted)


@lru_cache(maxsize=256)
def _vectors(material: Crystal, family: BurgersFamily) -> tuple[BurgersVector, ...]:
    images = {transformed(operation, family.uvw) for operation in laue_operations(material)}
    return tuple(
        BurgersVector(
            family.kind,
            uvw,
            tuple((np.array(uvw, dtype=float) @ material.direct).tolist()),
            family.partial,
            direction_label(uvw, material.hexagonal),
        )
        for uvw in sorted(images, reverse=True)
    )


@lru_cache(maxsize=256)
def _systems(material: Crystal, family: BurgersFamily) -> tuple[SlipSystem, ...]:
    vectors = [b for b in _vectors(material, family) if is_positive(b.uvw)]
    operations, found = laue_operations(material), []
    for hkl in family.planes:
        # the indices of a plane transform with the inverse operation, which is in the group as well
        images = {transformed(zip(*operation, strict=True), hkl) for operation in operations}
        for plane, b in product(sorted(filter(is_positive, images), reverse=True), vectors):
            if dot(plane, b.uvw) == 0:
                label = b.label + plane_label(plane, material.hexagonal)
                found.append(SlipSystem(family.kind, plane, b.uvw, label))
    return tuple(found)


def visible_fraction(material: Crystal, *reflections: Sequence[int]) -> float:
    """Return the fraction of the glide dislocations of a crystal that any of some g shows.

    Equivalent Burgers vectors count alike, and the longer kinds by `LONG_VECTOR_WEIGHT`.
    """
    vectors = np.array(sorted({system.burgers for system in slip_systems(material)}), float)
    if len(vectors) == 0:
        return 0.0
    lengths = np.linalg.norm(vectors @ material.direct, axis=1)
    weights = np.where(lengths < 1.05 * lengths.min(), 1.0, LONG_VECTOR_WEIGHT)
    products = vectors @ np.transpose([material.plane_indices(g) for g in reflections])
    return float(np.average((np.abs(products) > 1e-6).any(axis=1), weights=weights))
