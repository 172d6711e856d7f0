"""Custom crystals: from an orix phase, a .cif file, or lattice parameters and space group."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from functools import lru_cache
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.crystal.indices import direction_label
from hyperspy_stereo.crystal.slip.assumed_vectors import with_burgers_vectors
from hyperspy_stereo.crystal.slip.structure_types import (
    L1_0_AXES,
    MIN_L1_0_RATIO,
    MIN_OCCUPANCY,
    find_symmetry,
)
from hyperspy_stereo.crystal.structure import SAME, Crystal, Site, coincide
from hyperspy_stereo.crystal.symmetry import fitting_setting, laue_operations
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, RecordedWarning

if TYPE_CHECKING:
    from diffpy.structure.spacegroupmod import SpaceGroup
    from orix.crystal_map import Phase


@dataclass(frozen=True)
class CellLimits:
    """Tolerances, and defaults for what a file or a phase leaves out."""

    # Of the cell: images of an atom that differ by less are one atom, typed with two decimals
    rounding: float = 0.015
    assumed_b: float = 0.005  # nm^2, between those of most metals at room temperature
    max_b: float = 0.1  # nm^2; a larger Debye-Waller factor is the placeholder of a program
    max_occupancy: float = 1.05  # a refinement may leave a full site so much above 1
    min_bond_nm: float = 0.1
    likely_angstrom: float = 1.5  # nm; nearly every cell has a shorter edge
    min_edge: float = 1.8  # Angstrom; no crystal has a shorter one, so that such a cell is in nm
    max_b_in_nm2: float = 0.05  # in a cell in nm, a larger Debye-Waller factor is in Angstrom^2


LIMITS = CellLimits()


def _found_symmetry(listed: Crystal) -> tuple[Crystal, str]:
    """Find the space group of a crystal from its atoms."""
    import spglib

    positions = np.array([site.position for site in listed.sites])
    # 0.33 and 0.17 with two digits are a third and a sixth, but further from them than atoms may be
    sixths = np.round(6 * positions) / 6
    typed = np.isclose(positions, positions.round(2), atol=1e-9)
    positions = np.where(typed & (np.abs(positions - sixths) < 0.004), sixths, positions)
    first = coincide(positions, positions).argmax(axis=1)
    mixed: dict[int, list[tuple[str, float]]] = {}  # elements of each position, with occupancies
    for at, site in zip(first.tolist(), listed.sites, strict=True):
        mixed.setdefault(at, []).append((site.element, site.occupancy))
    keys = [tuple(sorted((e, round(share, 2)) for e, share in here)) for here in mixed.values()]
    mixtures = dict(zip(keys, mixed.values(), strict=True))
    numbers = [list(mixtures).index(key) for key in keys]
    found = find_symmetry(listed, positions[list(mixed)], numbers)
    if found is None or found.number == 1:
        note = (
            f"{listed.name} lists its {len(mixed)} atoms in P 1, and they show no symmetry: "
            "Burgers vectors are translations of that cell. If it stands for a disordered crystal, "
            "take crystal_from_lattice(lattice, space_group) with that crystal's cell."
        )
        return listed, note

    # A position in the conventional cell is axes @ position + origin, with those of another cell.
    listed_axes = np.round(12 * found.transformation_matrix) / 12
    operations = spglib.get_symmetry_from_database(found.hall_number) or {}
    rotations = operations["rotations"]
    conventional = operations["translations"][np.trace(rotations, axis1=1, axis2=2) == 3]
    along = (_repeated(conventional, listed_axes) > SAME)[:, None] == np.eye(3, dtype=bool)
    multiple = 1 + along.all(axis=-1).sum(axis=0)  # cells that each edge spans
    axes, origin = listed_axes / multiple, found.origin_shift
    made = _with_cell(listed, found.std_lattice.T @ axes, found.number)
    a, c = np.linalg.norm(found.std_lattice[[0, 2]], axis=1)
    layered = found.number == 123 and len(found.std_types) == 2 and c > MIN_L1_0_RATIO * a
    usual = L1_0_AXES if layered else np.eye(3)
    small = np.linalg.det(axes) < np.linalg.det(usual) - SAME
    if small or not _has_axes(made, np.linalg.inv(axes) @ rotations @ axes):
        axes, origin = usual, np.zeros(3)
        made = _with_cell(listed, found.std_lattice.T @ axes, found.number)
    sites = tuple(
        Site(element, tuple(position.tolist()), occupancy)
        for kind, at in zip(found.std_types, found.std_positions, strict=True)
        for position in _repeated(at[None] - origin, axes)
        for element, occupancy in list(mixtures.values())[kind]
    )
    made = replace(made, sites=sites, debye_waller=listed.debye_waller)
    note = ""
    if not np.allclose(axes, listed_axes):
        steps = np.linalg.solve(listed_axes, axes).T.tolist()
        labels = [direction_label([Fraction(u).limit_denominator(48) for u in s]) for s in steps]
        sizes = [f"{value:.4g}" for value in made.lattice]
        note = (
            f"{listed.name} lists its atoms in P 1, in a cell that hides their symmetry. Zone "
            f"axes, g and Burgers vectors refer to the cell of {found.international} with "
            f"{', '.join(sizes[:3])} nm and {', '.join(sizes[3:])} degrees, whose a, b and c are "
            f"{', '.join(labels)} of the listed cell."
        )
    return made, note


def _repeated(positions: np.ndarray, axes: np.ndarray) -> np.ndarray:
    """Positions of the conventional cell, and all that it repeats, within another cell."""
    back = np.linalg.inv(axes)
    reach = int(np.ceil(np.abs(axes).sum(axis=1).max()))
    whole = np.array(list(product(range(-reach, reach + 1), repeat=3)))
    corners = np.unique((whole @ back.T).round(6) % 1, axis=0)
    inside = (positions @ back.T)[:, None] + corners[None]
    return inside.reshape(-1, 3).round(6) % 1


def _with_cell(listed: Crystal, basis: np.ndarray, space_group: int) -> Crystal:
    """The crystal without atoms in another cell, whose axes are columns in Angstrom."""
    lengths = np.linalg.norm(basis, axis=0)
    cosines = (basis.T @ basis / np.outer(lengths, lengths))[[1, 0, 0], [2, 2, 1]]
    lattice = (*(lengths / 10).round(9), *np.degrees(np.arccos(cosines)).round(6))
    return replace(listed, lattice=lattice, sites=(), space_group=space_group)


def _has_axes(bare: Crystal, rotations: np.ndarray) -> bool:
    """Whether rotations, taken to the axes of a cell, are those of its space group there."""
    whole = np.rint(rotations)
    if not np.allclose(rotations, whole, atol=SAME):
        return False
    proper = np.linalg.det(whole).round()[:, None, None] * whole
    laue = {tuple(map(tuple, matrix)) for matrix in [*proper.tolist(), *(-proper).tolist()]}
    try:
        return laue == set(laue_operations(bare))
    except ValueError:  # the lattice has the symmetry of no setting
        return False


def crystal_from_phase(phase: Phase) -> Crystal:
    """Make a crystal from an orix phase.

    The common structure types are recognised from the atoms, and get their known slip systems.
    Other crystals get Burgers vectors as in `crystal_from_lattice`.
    Debye-Waller factors that are not given are taken as 0.005 nm^2.

    Parameters
    ----------
    phase : orix.crystal_map.Phase
        With a space group and a lattice, in Angstrom or, if an edge is below 1.8, in nm. Its atoms
        are only needed for simulations; those that the space group adds may be missing.

    Raises
    ------
    ValueError
        If the phase has no space group, or no lattice parameters.

    Warns
    -----
    UserWarning
        If the space group is P 1, and the atoms show another in other axes than those of the cell,
        or none.

    Notes
    -----
    Programs list all atoms of a cell in P 1. The space group is then found from the atoms, to
    within 0.001 nm. Zone axes and g refer to the cell as it is listed, except where that is a
    primitive cell of a centred lattice, a multiple of a cell or one of other axes: there they refer
    to the conventional cell of the space group, which the warning gives.

    Examples
    --------
    >>> from diffpy.structure import Lattice, Structure
    >>> from orix.crystal_map import Phase
    >>> iron = Phase("Fe", 229, structure=Structure(lattice=Lattice(2.87, 2.87, 2.87, 90, 90, 90)))
    >>> [family.kind for family in crystal_from_phase(iron).burgers]
    ['1/2<111>', '<100>']
    """
    cell = phase.structure.lattice.cell_parms()
    if phase.space_group is None:
        raise ValueError(
            f"the phase {phase.name!r} has no space group: make it with Phase(name, "
            "space_group=194, structure=...)."
        )
    if np.allclose(cell[:3], 1):  # what orix and diffpy take where nothing is given
        raise ValueError(
            f"the phase {phase.name!r} has no lattice parameters: give it a structure with a "
            "diffpy Lattice(a, b, c, alpha, beta, gamma), in Angstrom."
        )
    # orix rotates the lattice but not the atoms, whose positions still refer to the old one.
    basis = getattr(phase, "_diffpy_lattice", phase.structure.lattice.base)
    positions = [atom.xyz_cartn @ np.linalg.inv(basis) for atom in phase.structure]
    made, note = _crystal(
        phase.name or "phase", cell, phase.space_group, phase.structure, positions
    )
    if note:
        report_doubt(note, RecordedWarning)
    return made


def crystal_from_cif(path: str | Path) -> Crystal:
    """Read a crystal from a .cif file; result and warnings are as in `crystal_from_phase`.

    Parameters
    ----------
    path : str or Path
        Its stem names the crystal.

    Raises
    ------
    FileNotFoundError
        If there is no such file.
    ValueError
        If it is not a .cif file, or names no space group.
    """
    path = Path(path)
    if not path.is_file():
        raise FileNotFoundError(f"there is no file {str(path)!r} (looked in {Path.cwd()}).")
    made, note = _read_cif(path, path.stat().st_mtime_ns)
    if note:
        report_doubt(note, RecordedWarning)
    return made


def crystal_from_lattice(
    lattice: Sequence[float], space_group: int | str, name: str = "crystal"
) -> Crystal:
    """Make a crystal of which only lattice and symmetry are known: enough for directions.

    Parameters
    ----------
    lattice : (a, b, c, alpha, beta, gamma)
        nm and degrees.
    space_group : int or str
        Number, 1 to 230, or symbol such as "P63/mmc".
    name : str
        Name, for messages and records.

    Returns
    -------
    Crystal
        Without atoms, so without extinction distances. Its Burgers vectors are those translations
        of the lattice that gain nothing by splitting into two others (Frank's rule, b^2 against
        b1^2 + b2^2), each gliding on the densest lattice planes that hold it, in hexagonal crystals
        on basal, prism and pyramidal ones. A face-centred cubic lattice is assumed to be that of a
        metal, with Shockley and Frank partials; atoms that are not stacked like that have none.

    Raises
    ------
    ValueError
        If there is no such space group, or the lattice does not have its symmetry.

    Examples
    --------
    >>> titanium = crystal_from_lattice((0.295, 0.295, 0.468, 90, 90, 120), "P63/mmc", "Ti")
    >>> [family.kind for family in titanium.burgers]
    ['1/3<11-20>', '<0001>', '1/3<11-23>']
    """
    from diffpy.structure.spacegroups import get_space_group

    try:
        if isinstance(space_group, str) and not space_group.strip().isdigit():
            group = get_space_group(space_group.replace("_", "").strip())
        else:
            group = get_space_group(int(space_group))
    except (ValueError, TypeError) as error:
        raise ValueError(
            f"space_group={space_group!r}: give its number, 1 to 230, or its symbol such as "
            "'P63/mmc'."
        ) from error
    if np.shape(lattice) == (6,) and min(lattice[:3]) > LIMITS.likely_angstrom:
        report_doubt(
            f"the shortest edge of this cell is {min(lattice[:3]):g} nm: are these Angstrom?",
            CalibrationWarning,
        )
    made = _bare(name, lattice, group)
    return with_burgers_vectors(made, fitting_setting(made, group))


@lru_cache(maxsize=16)
def _read_cif(path: Path, _changed: int) -> tuple[Crystal, str]:
    from diffpy.structure.spacegroups import get_space_group

    from hyperspy_stereo.crystal.cif import read_cif

    atoms, settings, lists_identity_only = read_cif(path)

    def build(group: SpaceGroup) -> tuple[Crystal, str]:
        try:
            return _crystal(path.stem, atoms.lattice.cell_parms(), group, atoms, list(atoms.xyz))
        except ValueError as error:
            raise ValueError(f"{path.name}: {error}") from None

    if lists_identity_only:
        made, note = build(get_space_group(1))
        if settings[0].number % 1000 in (1, made.space_group):  # else it lacks some atoms
            return made, note
    options = [build(group) for group in settings]
    distances = [round(_closest_approach(option), 4) for option, _ in options]
    choice = int(np.argmax(distances))
    made, note = options[choice]
    if distances[choice] < LIMITS.min_bond_nm:
        note += (
            f" In {path.name}, atoms are too close, at {distances[choice]:.3f} nm: their "
            f"positions seem to be of another setting than {settings[0].pdb_name}. Export the "
            "file with its operations of symmetry."
        )
    elif choice > 0:
        note += (
            f" {path.name} does not name the origin of its setting. The second is taken, which "
            "keeps the atoms further apart."
        )
    return made, note.strip()


def _closest_approach(material: Crystal) -> float:
    """Return the shortest distance in nm between well-filled sites, hydrogen apart."""
    sites = [s for s in material.sites if s.occupancy > MIN_OCCUPANCY and s.element != "H"]
    if len(sites) < 2:
        return np.inf
    positions = np.array([site.position for site in sites])
    first, second = np.triu_indices(len(positions), 1)
    steps = (positions[first] - positions[second] + 0.5) % 1 - 0.5
    return float(np.linalg.norm(steps @ material.direct, axis=1).min())


def _crystal(
    name: str, cell: Sequence[float], group: SpaceGroup, atoms: Iterable[Any], positions: list
) -> tuple[Crystal, str]:
    """A crystal from a cell and atoms of diffpy at fractional positions, and a note."""
    is_in_nm = _is_in_nanometres(name, cell[:3])
    edges = cell[:3] if is_in_nm else [length / 10 for length in cell[:3]]
    bare = _bare(name, (*edges, *np.round(cell[3:], 6)), group)
    group = fitting_setting(bare, group)
    factors: dict[str, list[float]] = {}
    sites: list[Site] = []
    for atom, position in zip(atoms, positions, strict=True):
        element = "".join(c for c in atom.element if c.isalpha())  # "Ti4+" is Ti
        b = float(atom.Bisoequiv)
        is_b_in_nm2 = is_in_nm and b < LIMITS.max_b_in_nm2
        factors.setdefault(element, []).append(b if is_b_in_nm2 else b / 100)
        occupancy = float(atom.occupancy)
        if 1 < occupancy <= LIMITS.max_occupancy:
            occupancy = 1.0
        if occupancy != 0:
            site = Site(element, tuple(_on_its_symmetry(position, group)), occupancy)
            sites += _images(site, group, sites)
    mean = {element: float(np.mean(values)) for element, values in factors.items()}
    usable = {element: b for element, b in mean.items() if 0 < b <= LIMITS.max_b}
    debye_waller = dict.fromkeys(mean, LIMITS.assumed_b) | usable
    source = "of the phase" if usable == mean else f"{LIMITS.assumed_b} nm^2 where none is given"
    made = Crystal(name, bare.lattice, sites, bare.space_group, debye_waller, source)
    note = ""
    if made.space_group == 1 and sites:
        made, note = _found_symmetry(made)
    for element, b in mean.items():
        if b > LIMITS.max_b:
            note += (
                f" {name} gives {element} the displacement U = {100 * b / (8 * np.pi**2):.3g} Å² "
                f"(B = {100 * b:.3g} Å²), which is too large for a crystal. A usual Debye-Waller "
                f"factor of B = {100 * LIMITS.assumed_b:g} Å² is taken."
            )
    return with_burgers_vectors(made, group), note.strip()


def _is_in_nanometres(name: str, edges: Sequence[float]) -> bool:
    """Whether the edges of a cell are in nm, and not in Angstrom; both are usual in orix."""
    if 10 * min(edges) < LIMITS.min_edge:
        raise ValueError(
            f"The shortest edge of the cell of {name} is {min(edges):g}, which is too short for "
            "any crystal: give the lattice parameters in Angstrom or in nm."
        )
    return min(edges) < LIMITS.min_edge


def _bare(name: str, lattice: Sequence[float], group: SpaceGroup) -> Crystal:
    """A crystal without atoms; diffpy counts other settings of a space group by thousands."""
    return Crystal(name, lattice, (), group.number % 1000, {})


def _on_its_symmetry(position: Sequence[float], group: SpaceGroup) -> np.ndarray:
    """Move an atom onto the axes and planes that it misses by rounding, as 0.333 does a third."""
    images = np.array([each.R @ position + each.t for each in group.iter_symops()])
    offsets = (images - position + 0.5) % 1 - 0.5
    return position + offsets[np.abs(offsets).max(axis=1) < LIMITS.rounding].mean(axis=0)


def _images(site: Site, group: SpaceGroup, known: list[Site]) -> list[Site]:
    """An atom and its symmetry images, except those that are known already."""
    same = [other.position for other in known if other.element == site.element]
    taken = np.array(same).reshape(-1, 3)
    new = []
    for operation in group.iter_symops():
        position = (operation.R @ site.position + operation.t) % 1
        position = np.where(position > 1 - SAME, 0.0, position)
        if not coincide(position[None], taken).any():
            taken = np.vstack([taken, position])
            new.append(Site(site.element, tuple(position.round(6).tolist()), site.occupancy))
    return new
