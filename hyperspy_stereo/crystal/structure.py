"""Crystals: lattice, atoms, thermal vibration and Burgers vectors, with a few presets."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.indices import as_fractions

if TYPE_CHECKING:
    from pathlib import Path

    from orix.crystal_map import Phase


FACE_CENTRES = ((0.0, 0.0, 0.0), (0.5, 0.5, 0.0), (0.5, 0.0, 0.5), (0.0, 0.5, 0.5))
OCTAHEDRAL = ((1, 1, 1),)  # the glide planes of f.c.c. stackings
SAME = 1e-3  # of a cell: atoms nearer than this are one
MAX_ATOM_VOLUME_NM3 = 1.5  # diamond, typed in Angstrom, would have 5.7, and caesium has 0.12


def coincide(first: np.ndarray, second: np.ndarray) -> np.ndarray:
    """(n, m) whether fractional positions are the same, up to a translation of the lattice."""
    step = first[:, None] - second[None]
    return (np.abs(step - np.round(step)) < SAME).all(axis=-1)


@dataclass(frozen=True)
class Site:
    """An atom of the unit cell.

    Attributes
    ----------
    element : str
        Chemical symbol, such as "Ti".
    position : tuple of float
        Fractional coordinates.
    occupancy : float
        Share of the cells in which this element sits here, 0..1. A random alloy has several sites
        at one position.
    """

    element: str
    position: tuple[float, float, float]
    occupancy: float = 1.0


@dataclass(frozen=True)
class BurgersFamily:
    """Burgers vectors that are equivalent by symmetry, and the planes on which they glide.

    Parameters
    ----------
    kind : str
        Name of the type, such as "ordinary" or "shockley".
    uvw : sequence of int or Fraction
        One of the vectors, in units of the lattice vectors.
    planes : sequence of (h, k, l)
        One plane of each family on which it glides; may be empty.
    partial : bool, default False
        True if the vector bounds a stacking fault; such vectors are not fitted.

    Examples
    --------
    >>> BurgersFamily("perfect", (1 / 2, 1 / 2, 0), planes=[(1, 1, 1)]).partial
    False
    """

    kind: str
    uvw: tuple[Fraction, Fraction, Fraction]
    planes: tuple[tuple[int, int, int], ...] = ()
    partial: bool = False

    def __init__(
        self,
        kind: str,
        uvw: Sequence[float | Fraction],
        planes: Sequence[Sequence[int]] = (),
        partial: bool = False,
    ) -> None:
        object.__setattr__(self, "kind", kind)
        object.__setattr__(self, "uvw", tuple(Fraction(u).limit_denominator(48) for u in uvw))
        object.__setattr__(self, "planes", tuple(tuple(int(h) for h in p) for p in planes))
        object.__setattr__(self, "partial", partial)


@dataclass(frozen=True)
class Crystal:
    """A crystal, with all that the simulation of contrast needs.

    Parameters
    ----------
    name : str
        Name, for messages and records.
    lattice : (a, b, c, alpha, beta, gamma)
        Lattice parameters in nm and degrees.
    sites : sequence of Site
        All atoms of the cell, not only the asymmetric ones; none if only directions are asked for.
    space_group : int
        Number in the International Tables, 1..230; its Laue class makes the equivalent Burgers
        vectors and planes, so that a cell larger than the standard one may be used.
    debye_waller : mapping of str to float
        Debye-Waller factor B = 8 pi^2 <u^2> of each element in nm^2; 1 Angstrom^2 is 0.01 nm^2.
    debye_waller_source : str
        Where B comes from.
    burgers : sequence of BurgersFamily, optional
        Types of Burgers vectors with their glide planes.
    poisson_ratio : float, default 0.3
        Of the elastically isotropic medium that stands for the crystal.
    elastic_constants : mapping of str to float, optional
        Independent stiffnesses of the single crystal in GPa, such as ``{"c11": 168.3, ...}``.
    elastic_source : str, optional
        Where the elastic constants and the lattice parameters come from.

    Raises
    ------
    ValueError
        If the lattice, an occupancy, a Debye-Waller factor, the space group or Poisson's ratio
        is invalid, or an element has no Debye-Waller factor.

    Notes
    -----
    The Cartesian frame of the crystal is that of orix: x along a, z along c*.

    Examples
    --------
    >>> copper = face_centred_cubic("Cu", 0.3615, {"Cu": 1.0}, {"Cu": 0.0055}, poisson_ratio=0.34)
    >>> float(round(copper.volume, 4)), copper.phase.point_group.name
    (0.0472, 'm-3m')
    """

    name: str
    lattice: tuple[float, float, float, float, float, float]
    sites: tuple[Site, ...]
    space_group: int
    debye_waller: tuple[tuple[str, float], ...]
    debye_waller_source: str = ""
    burgers: tuple[BurgersFamily, ...] = ()
    poisson_ratio: float = 0.3
    elastic_constants: tuple[tuple[str, float], ...] = ()
    elastic_source: str = ""

    def __init__(
        self,
        name: str,
        lattice: Sequence[float],
        sites: Sequence[Site],
        space_group: int,
        debye_waller: Mapping[str, float] | Iterable[tuple[str, float]],
        debye_waller_source: str = "",
        burgers: Sequence[BurgersFamily] = (),
        poisson_ratio: float = 0.3,
        elastic_constants: Mapping[str, float] | Iterable[tuple[str, float]] = (),
        elastic_source: str = "",
    ) -> None:
        factors = dict(debye_waller)
        object.__setattr__(self, "name", name)
        object.__setattr__(self, "lattice", tuple(float(p) for p in lattice))
        object.__setattr__(self, "sites", tuple(sites))
        object.__setattr__(self, "space_group", space_group)
        object.__setattr__(self, "debye_waller", tuple((e, float(b)) for e, b in factors.items()))
        object.__setattr__(self, "debye_waller_source", debye_waller_source)
        object.__setattr__(self, "burgers", tuple(burgers))
        object.__setattr__(self, "poisson_ratio", poisson_ratio)
        object.__setattr__(self, "elastic_constants", tuple(dict(elastic_constants).items()))
        object.__setattr__(self, "elastic_source", elastic_source)
        _check(self)

    def __hash__(self) -> int:
        # Crystals are keys of many caches, and fractions are slow to hash.
        return hash((self.name, self.lattice))

    @property
    def elements(self) -> tuple[str, ...]:
        """Elements in the order in which the sites name them."""
        return tuple(dict.fromkeys(site.element for site in self.sites))

    @cached_property
    def hexagonal(self) -> bool:
        """True if a = b, alpha = beta = 90 and gamma = 120 degrees: four indices make sense."""
        a, b, _, *angles = self.lattice
        return bool(np.isclose(a, b) and np.allclose(angles, (90, 90, 120)))

    @cached_property
    def packing(self) -> str | None:
        """Face-centred packing: "f.c.c.", "diamond", "rock salt", "fluorite", "other" or None."""
        if self.hexagonal or not self.sites:
            return None
        positions = np.array([site.position for site in self.sites], float)
        same = coincide(positions, positions)
        first = same.argmax(axis=1) == np.arange(len(positions))
        positions = positions[first & (same @ [site.occupancy for site in self.sites] > 0.5)]
        for centre in FACE_CENTRES[1:]:
            if not coincide(positions + centre, positions).any(axis=1).all():
                return None
        if len(positions) in (0, 4):
            return "f.c.c." if len(positions) else None
        quarters = 4 * (positions - positions[0])
        whole = np.round(quarters)
        if len(positions) not in (8, 12) or np.abs(quarters - whole).max() > 4 * SAME:
            return "other"
        if len(positions) == 12:  # in half-Heusler alloys, three elements take these sites
            return "fluorite" if len(self.elements) == 2 else "other"
        return "diamond" if (whole % 2).any() else "rock salt"

    @property
    def face_centred(self) -> bool:
        """True if the atoms, whatever their elements, are stacked as in f.c.c. or diamond."""
        return self.packing in ("f.c.c.", "diamond")

    @cached_property
    def direct(self) -> np.ndarray:
        """Lattice vectors a, b, c in the rows, nm, in the Cartesian frame of the crystal."""
        a, b, c = self.lattice[:3]
        cos_a, cos_b, cos_g = np.cos(np.radians(self.lattice[3:]))
        sin_g = np.sqrt(1 - cos_g**2)
        y = (cos_a - cos_b * cos_g) / sin_g
        rows = [[a, 0, 0], [b * cos_g, b * sin_g, 0]]
        rows.append([c * cos_b, c * y, c * np.sqrt(1 - cos_b**2 - y**2)])
        # cos(90 degrees) is not quite zero in floating point
        return _frozen(np.where(np.abs(rows) < 1e-15, 0.0, rows))

    @cached_property
    def reciprocal(self) -> np.ndarray:
        """Reciprocal lattice vectors a*, b*, c* in the rows, 1/nm (no factor 2 pi)."""
        return _frozen(np.linalg.inv(self.direct).T)

    @cached_property
    def volume(self) -> float:
        """Volume of the unit cell, nm^3."""
        return float(np.linalg.det(self.direct))

    @property
    def phase(self) -> Phase:
        """The crystal as an orix ``Phase`` (lattice parameters in Angstrom, as orix has them)."""
        return _phase(self)

    def plane_indices(self, hkl: Sequence[int]) -> tuple[int, int, int]:
        """Three integer indices of a plane or reflection, from hkl or, if hexagonal, hkil.

        Raises
        ------
        ValueError
            If they are not integers, all zero, or four whose first three do not add up to zero.

        Examples
        --------
        >>> crystal("GaN").plane_indices((1, 1, -2, 0))
        (1, 1, 0)
        """
        values = as_fractions(hkl, "hkl", self.hexagonal)
        if any(h.denominator != 1 for h in values):
            raise ValueError(f"hkl must be whole numbers; got {tuple(hkl)}.")
        return int(values[0]), int(values[1]), int(values[-1])

    def direction_indices(
        self, uvw: Sequence[float | Fraction]
    ) -> tuple[Fraction, Fraction, Fraction]:
        """Three indices of a direction as exact fractions, from uvw or, if hexagonal, UVTW.

        Errors are as in `plane_indices`, but fractions are allowed.

        Examples
        --------
        >>> [str(u) for u in crystal("GaN").direction_indices((1, 1, -2, 3))]
        ['3', '3', '3']
        """
        u, v, *rest = as_fractions(uvw, "uvw", self.hexagonal)
        return (u, v, rest[0]) if len(rest) == 1 else (2 * u + v, u + 2 * v, rest[1])


def face_centred_cubic(
    name: str,
    a: float,
    occupancy: Mapping[str, float],
    debye_waller: Mapping[str, float],
    debye_waller_source: str = "",
    poisson_ratio: float = 0.3,
) -> Crystal:
    """Make a face-centred cubic element or alloy, with perfect, Shockley and Frank vectors.

    Parameters
    ----------
    name, debye_waller, debye_waller_source, poisson_ratio
        As in :class:`Crystal`.
    a : float
        Lattice parameter in nm.
    occupancy : mapping of str to float
        Share of each element; the shares add up to 1.

    Raises
    ------
    ValueError
        If the shares do not add up to 1, or see `Crystal`.

    Examples
    --------
    >>> face_centred_cubic("Au", 0.4078, {"Au": 1.0}, {"Au": 0.0063}).elements
    ('Au',)
    """
    total = sum(occupancy.values())
    if not np.isclose(total, 1):
        raise ValueError(f"the shares of the elements must add up to 1; got {total:.4g}.")
    sites = [Site(e, centre, share) for centre in FACE_CENTRES for e, share in occupancy.items()]
    return Crystal(
        name,
        (a, a, a, 90, 90, 90),
        sites,
        225,
        debye_waller,
        debye_waller_source,
        face_centred_families(),
        poisson_ratio,
    )


def face_centred_families() -> tuple[BurgersFamily, ...]:
    """Burgers vectors of f.c.c. crystals: perfect 1/2<110>, Shockley 1/6<112>, Frank 1/3<111>."""
    return (
        BurgersFamily("perfect", (1 / 2, 1 / 2, 0), OCTAHEDRAL),
        BurgersFamily("shockley", (1 / 6, 1 / 6, 1 / 3), OCTAHEDRAL, partial=True),
        BurgersFamily("frank", (1 / 3, 1 / 3, 1 / 3), partial=True),
    )


def crystal(name: str | Path | Phase | Crystal) -> Crystal:
    """Look up a preset crystal, or make one of your own.

    Parameters
    ----------
    name : str, Path, orix Phase or Crystal
        A name in any case: "TiAl" ("γ-TiAl", "gamma-TiAl"), "GaN", "CrMnFeCoNi" ("Cantor"), "Al",
        "Ni", "Cu", "Fe" ("α-Fe"), "austenitic steel", "W", "Mg", "Ti", "Zr", "SrTiO3", "Si", "Pt",
        "Au", "Pb" or "CeO2"; a .cif file; or a phase, with its space group and lattice. A `Crystal`
        is returned unchanged, so that functions take any of these. The result's
        ``debye_waller_source`` and ``elastic_source`` say where its constants come from.

    Raises
    ------
    ValueError
        If there is no such preset, or a file or phase says too little.
    FileNotFoundError
        If there is no such file.

    Examples
    --------
    >>> crystal("γ-TiAl").lattice[:3]
    (0.4005, 0.4005, 0.407)
    """
    if isinstance(name, Crystal):
        return name
    if hasattr(name, "space_group") and hasattr(name, "structure"):
        from hyperspy_stereo.crystal.own import crystal_from_phase

        return crystal_from_phase(name)
    key = str(name).strip().casefold()
    if key.endswith(".cif"):
        from hyperspy_stereo.crystal.own import crystal_from_cif

        return crystal_from_cif(name)
    key = ALIASES.get(key, key)
    if key not in PRESETS:
        names = ", ".join(preset.name for preset in PRESETS.values())
        raise ValueError(
            f"no preset crystal is called {name!r}: there are {names}. For another one give a .cif "
            "file, an orix Phase, or crystal_from_lattice(lattice, space_group)."
        )
    return PRESETS[key]


def _frozen(array: np.ndarray) -> np.ndarray:
    array.flags.writeable = False
    return array


def _check(material: Crystal) -> None:
    lattice = np.array(material.lattice)
    if lattice.shape != (6,) or not (lattice > 0).all() or (lattice[3:] >= 180).any():
        raise ValueError(
            "lattice must be (a, b, c, alpha, beta, gamma), nm and degrees, all above zero; got "
            f"{material.lattice}."
        )
    if lattice[:3].max() > 10:
        raise ValueError(f"lattice {material.lattice[:3]} is too large: lengths are in nm.")
    if not np.isfinite(material.direct).all():
        raise ValueError(f"no cell has the angles {material.lattice[3:]} degrees.")
    volume_per_atom = material.volume / len(material.sites) if material.sites else 0.0
    if volume_per_atom > MAX_ATOM_VOLUME_NM3:
        raise ValueError(
            f"lattice {material.lattice[:3]} leaves {volume_per_atom:.3g} nm^3 for each atom, "
            "which no crystal does: lengths are in nm, and 1 Angstrom is 0.1 nm."
        )
    if not all(0 < site.occupancy <= 1 for site in material.sites):
        raise ValueError("each site must have an occupancy in (0, 1].")
    missing = set(material.elements) - set(dict(material.debye_waller))
    if missing:
        raise ValueError(f"debye_waller says nothing about {', '.join(sorted(missing))}.")
    for element, factor in material.debye_waller:
        if not 0 <= factor <= 0.1:
            raise ValueError(
                f"the Debye-Waller factor of {element} must be 0 to 0.1 nm^2 (1 Angstrom^2 is 0.01 "
                f"nm^2); got {factor}."
            )
    if material.space_group not in range(1, 231):
        raise ValueError(f"space_group must be 1..230; got {material.space_group!r}.")
    if not -1 < material.poisson_ratio < 0.5:
        raise ValueError(f"Poisson's ratio lies in (-1, 0.5); got {material.poisson_ratio!r}.")


@lru_cache(maxsize=64)
def _phase(material: Crystal) -> Phase:
    from diffpy.structure import Atom, Lattice, Structure
    from orix.crystal_map import Phase

    factors = dict(material.debye_waller)
    lengths = [10 * length for length in material.lattice[:3]]
    atoms = [Atom(s.element, s.position, occupancy=s.occupancy) for s in material.sites]
    for atom in atoms:
        atom.Bisoequiv = 100 * factors[atom.element]
    structure = Structure(atoms=atoms, lattice=Lattice(*lengths, *material.lattice[3:]))
    return Phase(name=material.name, space_group=material.space_group, structure=structure)


# Debye-Waller factors are for room temperature, rounded. "Peng 1996" is L.-M. Peng, G. Ren,
# S. L. Dudarev, M. J. Whelan, Acta Cryst. A52 (1996) 456: B of elemental crystals up to 280 K.
_PENG = "L.-M. Peng et al., Acta Cryst. A52 (1996) 456"


_CANTOR = ("Cr", "Mn", "Fe", "Co", "Ni")
_TETRAHEDRAL = [(x, y, z) for x in (0.25, 0.75) for y in (0.25, 0.75) for z in (0.25, 0.75)]


def _metal(element: str, a: float, debye_waller: float, nu: float, source: str) -> Crystal:
    return face_centred_cubic(element, a, {element: 1.0}, {element: debye_waller}, source, nu)


_CRC = "CRC Handbook of Chemistry and Physics, 98th ed., as tabulated in PyDislocDyn (D. Blaschke)"
_BASAL, _PRISM, _FIRST_PYRAMIDAL, _SECOND_PYRAMIDAL = (0, 0, 1), (1, 0, 0), (1, 0, 1), (1, 1, 2)


def _at_room_temperature(b_at_280_k: float) -> tuple[float, str]:
    """Return B in nm^2 at 300 K and its source, from Peng's value in Angstrom^2."""
    source = f"{b_at_280_k} A^2 at 280 K in {_PENG}, extrapolated to 300 K"
    return round(b_at_280_k * 300 / 280 / 100, 4), source


def _body_centred_metal(
    element: str, a: float, b_at_280_k: float, poisson_ratio: float, **stiffness: float
) -> Crystal:
    """Return a b.c.c. element; its <100> dislocations are the products of junctions."""
    debye_waller, source = _at_room_temperature(b_at_280_k)
    return Crystal(
        name=element,
        lattice=(a, a, a, 90, 90, 90),
        sites=[Site(element, (0.0, 0.0, 0.0)), Site(element, (0.5, 0.5, 0.5))],
        space_group=229,
        debye_waller={element: debye_waller},
        debye_waller_source=source,
        burgers=(
            BurgersFamily("1/2<111>", (1 / 2, 1 / 2, 1 / 2), ((1, 1, 0), (1, 1, 2))),
            BurgersFamily("<100>", (1, 0, 0), ((1, 1, 0),)),
        ),
        poisson_ratio=poisson_ratio,
        elastic_constants=stiffness,
        elastic_source=_CRC,
    )


def _hexagonal_metal(
    element: str, a: float, c: float, b_at_280_k: float, poisson_ratio: float, **stiffness: float
) -> Crystal:
    """Return an h.c.p. element."""
    debye_waller, source = _at_room_temperature(b_at_280_k)
    return Crystal(
        name=element,
        lattice=(a, a, c, 90, 90, 120),
        sites=[Site(element, (1 / 3, 2 / 3, 0.25)), Site(element, (2 / 3, 1 / 3, 0.75))],
        space_group=194,
        debye_waller={element: debye_waller},
        debye_waller_source=source,
        burgers=(
            BurgersFamily("a", (1, 0, 0), (_BASAL, _PRISM, _FIRST_PYRAMIDAL)),
            BurgersFamily("c", (0, 0, 1), (_PRISM,)),
            BurgersFamily("a+c", (1, 0, 1), (_FIRST_PYRAMIDAL, _SECOND_PYRAMIDAL)),
            BurgersFamily("shockley", (1 / 3, -1 / 3, 0), (_BASAL,), partial=True),
            BurgersFamily("frank", (0, 0, 1 / 2), partial=True),
            BurgersFamily("frank-shockley", (2 / 3, 1 / 3, 1 / 2), partial=True),
        ),
        poisson_ratio=poisson_ratio,
        elastic_constants=stiffness,
        elastic_source=_CRC,
    )


# Poisson's ratios are Hill's averages of the elastic constants. Slip systems are from memory.
_STRUCTURAL_MATERIALS = (
    replace(
        _metal("Cu", 0.36146, 0.0056, 0.345, _at_room_temperature(0.526)[1]),
        elastic_constants=(("c11", 168.3), ("c12", 121.2), ("c44", 75.7)),
        elastic_source=_CRC,
    ),
    _body_centred_metal("Fe", 0.28665, 0.310, 0.30, c11=226.0, c12=140.0, c44=116.0),
    replace(
        face_centred_cubic(
            "austenitic steel",
            0.3592,
            {"Fe": 0.71, "Cr": 0.19, "Ni": 0.10},
            dict.fromkeys(("Fe", "Cr", "Ni"), 0.0057),
            f"assumed for all elements: that of f.c.c. Fe, {_at_room_temperature(0.533)[1]}",
            poisson_ratio=0.30,
        ),
        elastic_constants=(("c11", 204.6), ("c12", 137.7), ("c44", 126.2)),
        elastic_source=(
            "type 304: H. M. Ledbetter, phys. stat. sol. (a) 85 (1984) 89, as tabulated in DAMASK; "
            "lattice parameter from memory"
        ),
    ),
    _body_centred_metal("W", 0.31652, 0.153, 0.28, c11=522.39, c12=204.37, c44=160.58),
    _hexagonal_metal(
        "Mg", 0.32094, 0.52107, 1.731, 0.29, c11=59.5, c12=26.12, c13=21.805, c33=61.55, c44=16.35
    ),
    _hexagonal_metal(
        "Ti", 0.29506, 0.46835, 0.491, 0.32, c11=162.4, c12=92.0, c13=69.0, c33=180.7, c44=46.7
    ),
    _hexagonal_metal(
        "Zr", 0.32316, 0.51475, 0.543, 0.33, c11=143.4, c12=72.8, c13=65.3, c33=164.8, c44=32.0
    ),
    Crystal(
        name="SrTiO3",
        lattice=(0.3905, 0.3905, 0.3905, 90, 90, 90),
        sites=(
            Site("Sr", (0.0, 0.0, 0.0)),
            Site("Ti", (0.5, 0.5, 0.5)),
            *(Site("O", position) for position in FACE_CENTRES[1:]),
        ),
        space_group=221,
        debye_waller={"Sr": 0.0062, "Ti": 0.0044, "O": 0.0073},
        debye_waller_source="from memory: X-ray diffraction at room temperature",
        burgers=(
            BurgersFamily("<110>", (1, 1, 0), ((1, 1, 0),)),
            BurgersFamily("<100>", (1, 0, 0), ((1, 0, 0), (1, 1, 0))),
        ),
        poisson_ratio=0.23,
        elastic_constants={"c11": 317.0, "c12": 102.0, "c44": 123.0},
        elastic_source="from memory: ultrasonic measurements at room temperature",
    ),
)
_PRESETS = (
    Crystal(
        name="TiAl",
        lattice=(0.4005, 0.4005, 0.407, 90, 90, 90),
        sites=[Site(*site) for site in zip(("Ti", "Ti", "Al", "Al"), FACE_CENTRES, strict=True)],
        space_group=123,
        debye_waller={"Ti": 0.0050, "Al": 0.0060},
        debye_waller_source=(
            f"Ti as in the element ({_PENG}: 0.491 A^2 at 280 K); Al, bound more stiffly than in "
            "the element (0.746 A^2), assumed 0.60 A^2"
        ),
        burgers=(
            BurgersFamily("ordinary", (1 / 2, 1 / 2, 0), OCTAHEDRAL),
            BurgersFamily("super 101", (1, 0, 1), OCTAHEDRAL),
            BurgersFamily("super 112", (1 / 2, 1 / 2, 1), OCTAHEDRAL),
            BurgersFamily("shockley", (1 / 6, 1 / 6, 1 / 3), OCTAHEDRAL, partial=True),
            # the two parts of an ordinary dislocation; the fault between them is complex
            BurgersFamily("shockley csf", (1 / 3, 1 / 6, 1 / 6), OCTAHEDRAL, partial=True),
        ),
        poisson_ratio=0.24,
    ),
    Crystal(
        name="GaN",
        lattice=(0.3189, 0.3189, 0.5185, 90, 90, 120),
        sites=(
            Site("Ga", (1 / 3, 2 / 3, 0.0)),
            Site("Ga", (2 / 3, 1 / 3, 0.5)),
            Site("N", (1 / 3, 2 / 3, 0.377)),
            Site("N", (2 / 3, 1 / 3, 0.877)),
        ),
        space_group=186,
        debye_waller={"Ga": 0.0030, "N": 0.0040},
        debye_waller_source=(
            "rounded up from lattice dynamics, 0.27 (Ga) and 0.29 A^2 (N) at 300 K: M. Schowalter "
            "et al., Acta Cryst. A65 (2009) 227"
        ),
        burgers=(
            BurgersFamily("a", (1, 0, 0), ((0, 0, 1), (1, 0, 0), (1, 0, 1))),
            BurgersFamily("c", (0, 0, 1), ((1, 0, 0), (1, 1, 0))),
            BurgersFamily("a+c", (1, 0, 1), ((1, 0, 0), (1, 0, 1), (1, 1, 2))),
            BurgersFamily("shockley", (1 / 3, -1 / 3, 0), ((0, 0, 1),), partial=True),
            BurgersFamily("frank", (0, 0, 1 / 2), partial=True),
            BurgersFamily("frank-shockley", (2 / 3, 1 / 3, 1 / 2), partial=True),
        ),
        poisson_ratio=0.20,
    ),
    face_centred_cubic(
        "CrMnFeCoNi",
        0.3597,
        dict.fromkeys(_CANTOR, 0.2),
        dict.fromkeys(_CANTOR, 0.0045),
        f"assumed: between f.c.c. Fe (0.533 A^2) and Ni (0.340 A^2) at 280 K in {_PENG}, one value "
        "for all elements",
        poisson_ratio=0.26,
    ),
    _metal(
        "Al",
        0.405,
        0.0086,
        0.347,
        f"0.746 A^2 at 280 K in {_PENG}; measured values near 300 K go up to 0.86 A^2",
    ),
    _metal("Ni", 0.3524, 0.0037, 0.31, f"0.340 A^2 at 280 K in {_PENG}, extrapolated to 300 K"),
    Crystal(
        name="Si",
        lattice=(0.5431, 0.5431, 0.5431, 90, 90, 90),
        sites=[Site("Si", (x + d, y + d, z + d)) for d in (0, 0.25) for x, y, z in FACE_CENTRES],
        space_group=227,
        debye_waller={"Si": 0.0046},
        debye_waller_source=f"0.463 A^2 at 280 K, {_PENG}",
        burgers=face_centred_families(),
        poisson_ratio=0.22,
    ),
    _metal("Pt", 0.3924, 0.0037, 0.38, f"0.37 A^2 near 300 K, {_PENG}"),
    _metal("Au", 0.4078, 0.0062, 0.42, f"0.62 A^2 near 300 K, {_PENG}"),
    _metal("Pb", 0.4951, 0.021, 0.44, "rounded from X-ray diffraction near 300 K, 2.1 A^2"),
    Crystal(
        name="CeO2",
        lattice=(0.5411, 0.5411, 0.5411, 90, 90, 90),
        sites=[Site("Ce", at) for at in FACE_CENTRES] + [Site("O", at) for at in _TETRAHEDRAL],
        space_group=225,
        debye_waller={"Ce": 0.0035, "O": 0.0045},
        debye_waller_source="rounded from neutron diffraction near 300 K, 0.3 to 0.5 A^2",
        burgers=(BurgersFamily("perfect", (1 / 2, 1 / 2, 0), ((1, 0, 0),)),),
    ),
)
PRESETS = {preset.name.casefold(): preset for preset in _PRESETS + _STRUCTURAL_MATERIALS}

ALIASES = {
    "γ-tial": "tial",
    "gamma-tial": "tial",
    "gamma tial": "tial",
    "cantor": "crmnfeconi",
    "cocrfemnni": "crmnfeconi",
    "aluminium": "al",
    "nickel": "ni",
    "silicon": "si",
    "platinum": "pt",
    "gold": "au",
    "ceria": "ceo2",
    "copper": "cu",
    "iron": "fe",
    "α-fe": "fe",
    "alpha-fe": "fe",
    "austenite": "austenitic steel",
    "304": "austenitic steel",
    "tungsten": "w",
    "magnesium": "mg",
    "titanium": "ti",
    "zirconium": "zr",
    "strontium titanate": "srtio3",
}
