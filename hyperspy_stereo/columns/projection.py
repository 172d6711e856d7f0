"""A crystal seen along a zone axis: where its columns stand and what they are made of."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from fractions import Fraction
from functools import cached_property, lru_cache
from itertools import product

import numpy as np

from hyperspy_stereo.crystal.structure import Crystal


@dataclass(frozen=True, eq=False)
class ProjectedCrystal:
    """Atoms of one projected cell, in Angstrom; z runs along the beam.

    Attributes
    ----------
    cell : (2, 2) array
        The two shortest vectors by which the picture repeats, in the rows.
    repeat : float
        Period along the beam.
    elements : tuple of str
        Element of each atom.
    atoms : (N, 3) array
        Their x, y and z.
    debye_waller : dict of str to float
        Debye-Waller factor B of each element, square Angstrom.
    """

    cell: np.ndarray
    repeat: float
    elements: tuple[str, ...]
    atoms: np.ndarray
    debye_waller: dict[str, float]

    @cached_property
    def heavy(self) -> str:
        """Element of the columns that are counted: the heaviest one."""
        return max(self.elements, key=atomic_number)

    @property
    def spacing(self) -> float:
        """Distance along the beam between the atoms of a column that is counted."""
        mine = np.array([element == self.heavy for element in self.elements])
        places = self.atoms[mine, :2]
        same = (np.linalg.norm(self._nearest(places - places[0]), axis=1) < 0.1).sum()
        return self.repeat / float(same)

    @property
    def atom_volume(self) -> float:
        """Volume of the crystal for each atom that is counted, cubic Angstrom."""
        return float(abs(np.linalg.det(self.cell)) * self.repeat / self.elements.count(self.heavy))

    def columns(self, element: str | None = None) -> np.ndarray:
        """(N, 2) positions of the columns with an element, by default the one that is counted."""
        element = element or self.heavy
        found: list[np.ndarray] = []
        for own, (x, y, _) in zip(self.elements, self.atoms, strict=True):
            place = np.array([x, y])
            near = [np.linalg.norm(self._nearest(place - other)) < 0.1 for other in found]
            if own == element and not any(near):
                found.append(place)
        return np.array(found)

    def filled(self, low: Sequence[float], high: Sequence[float]) -> tuple[np.ndarray, np.ndarray]:
        """Atoms of all cells within a rectangle: number of each in `atoms`, and its x, y and z."""
        corners = np.array(list(product(*zip(low, high, strict=True)))) @ np.linalg.inv(self.cell)
        ranges = [
            np.arange(np.floor(start) - 1, np.ceil(stop) + 1)
            for start, stop in zip(corners.min(0), corners.max(0), strict=True)
        ]
        cells = np.stack(np.meshgrid(*ranges, indexing="ij"), -1).reshape(-1, 2) @ self.cell
        places = cells[:, None] + self.atoms[:, :2]
        inside = ((places >= low) & (places < high)).all(axis=-1)
        cell, atom = np.nonzero(inside)
        return atom, np.column_stack([places[cell, atom], self.atoms[atom, 2]])

    def _nearest(self, shifts: np.ndarray) -> np.ndarray:
        """The shortest of the shifts that differ by whole cells."""
        shares = shifts @ np.linalg.inv(self.cell)
        return (shares - np.round(shares)) @ self.cell


def atomic_number(element: str) -> int:
    """Atomic number of a chemical symbol."""
    from diffsims.utils.lobato_scattering_params import ATOMIC_SCATTERING_PARAMS_LOBATO

    return list(ATOMIC_SCATTERING_PARAMS_LOBATO).index(element) + 1


@lru_cache(maxsize=32)
def projected(crystal: Crystal, zone_axis: tuple[int, ...] = (1, 1, 0)) -> ProjectedCrystal:
    """Project a crystal along a zone axis.

    Parameters
    ----------
    crystal : Crystal
        From `hyperspy_stereo.crystal.crystal`.
    zone_axis : tuple of int
        Direction of the beam, three indices or four of a hexagonal crystal.

    Raises
    ------
    ValueError
        If the indices are not a direction, or the atoms of the crystal are not known.

    Examples
    --------
    >>> from hyperspy_stereo.crystal import crystal
    >>> platinum = projected(crystal("Pt"))
    >>> [round(float(v), 2) for v in (*np.linalg.norm(platinum.cell, axis=1), platinum.spacing)]
    [2.77, 3.92, 2.77]
    """
    if not crystal.sites:
        raise ValueError(
            f"the atoms of {crystal.name} are not known: read it from a .cif file, or make a "
            "Crystal with its sites."
        )
    axis = np.array([float(Fraction(u)) for u in crystal.direction_indices(zone_axis)])
    lattice = 10 * crystal.direct
    beam = axis @ lattice
    repeat = float(np.linalg.norm(beam))
    beam = beam / repeat
    numbers = np.array([n for n in product(range(-4, 5), repeat=3) if any(n)])
    vectors = numbers @ lattice
    flat = vectors - np.outer(vectors @ beam, beam)
    length = np.linalg.norm(flat, axis=1)
    order = np.argsort(length, kind="stable")
    order = order[length[order] > 0.05]
    first = flat[order[0]]
    sine = np.linalg.norm(np.cross(flat[order], first), axis=1) / (length[order] * length[order[0]])
    second = flat[order[np.argmax(sine > 0.1)]]
    x = first / np.linalg.norm(first)
    frame = np.array([x, np.cross(beam, x), beam])
    if second @ frame[1] < 0:
        second = -second
    cell = np.array([first, second]) @ frame[:2].T
    places = np.array([site.position for site in crystal.sites], float)
    # whole cells away, since a column's atoms may lie in several of them
    shifts = np.array(list(product(range(-3, 4), repeat=3)))
    atoms = ((places[:, None] + shifts) @ lattice @ frame.T).reshape(-1, 3)
    site = np.repeat(np.arange(len(places)), len(shifts))
    shares = atoms[:, :2] @ np.linalg.inv(cell)
    inside = ((shares > -1e-4) & (shares < 1 - 1e-4)).all(axis=1)
    inside &= (atoms[:, 2] > -1e-4) & (atoms[:, 2] < repeat - 1e-4)
    elements = tuple(crystal.sites[k].element for k in site[inside])
    debye_waller = {element: 100 * factor for element, factor in crystal.debye_waller}
    return ProjectedCrystal(cell, repeat, elements, atoms[inside], debye_waller)
