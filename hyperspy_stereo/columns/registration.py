"""How a crystal lies in an image whose lattice is known."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache
from itertools import product

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.columns.lattice import Lattice, find_lattice
from hyperspy_stereo.columns.projection import ProjectedCrystal

#: Largest difference of lengths between the lattice of the image and that of the crystal.
LARGEST_STRAIN = 0.06


@dataclass(frozen=True, eq=False)
class Placement:
    """The crystal's frame in the image: its point p is at ``origin + p @ matrix``."""

    matrix: np.ndarray
    origin: np.ndarray
    strain: float  # largest relative difference of lengths between the two lattices

    def to_image(self, places: np.ndarray) -> np.ndarray:
        """(N, 2) positions of the crystal, in Angstrom of the image."""
        return self.origin + places @ self.matrix

    def to_crystal(self, places: np.ndarray) -> np.ndarray:
        """(N, 2) positions of the image, in the crystal's frame."""
        return (places - self.origin) @ np.linalg.inv(self.matrix)


def placed(crystal: ProjectedCrystal, lattice: Lattice) -> Placement:
    """Lay a crystal over the lattice of an image with the least strain; ties are arbitrary."""
    own = _own_lattice(crystal)
    best: Placement | None = None
    changes = np.array(list(product((-2, -1, 0, 1, 2), repeat=4))).reshape(-1, 2, 2)
    size = np.abs(np.linalg.det(changes)).round()
    # of a particle one or two planes thick every other column may be missing
    for change in (*changes[size == 1], *changes[size == 2]):
        matrix = np.linalg.inv(change @ own.cell) @ lattice.cell
        strain = float(np.abs(np.linalg.svd(matrix)[1] - 1).max())
        if best is None or strain < best.strain - 1e-3:
            best = Placement(matrix, lattice.origin - own.origin @ matrix, strain)
    assert best is not None
    if len(own.basis) > 1:
        # the columns of a cell differ: begin the cell at the one that lays all others on columns
        starts = [lattice.at(np.array([[0, 0, k]]))[0] for k in range(len(lattice.basis))]
        corners = own.at(np.array([[0, 0, k] for k in range(len(own.basis))]))
        options = [
            Placement(sign * best.matrix, start - own.origin @ (sign * best.matrix), best.strain)
            for start in starts
            for sign in (1, -1)
        ]

        def misfit(option: Placement) -> float:
            places = option.to_image(corners)
            return float(np.linalg.norm(places - lattice.nearest(places)[1], axis=1).sum())

        best = min(options, key=misfit)
    return best


def mismatch(lattice: Lattice, placement: Placement) -> str:
    """Why the crystal is not that of the image; empty if it may be."""
    if placement.strain <= LARGEST_STRAIN:
        return ""
    cell = ", ".join(f"{n:.3g}" for n in np.linalg.norm(lattice.cell, axis=1))
    return (
        f"the lattice of the image ({cell} Angstrom) is {placement.strain:.0%} off that of the "
        "crystal: give the right crystal and zone_axis, or correct the pixel size."
    )


def columns_around(
    crystal: ProjectedCrystal, placement: Placement, places: np.ndarray
) -> tuple[np.ndarray, list[tuple[str, ...]]]:
    """The positions and then all other columns near them, with the atoms in a period of each."""
    reach = 1.1 * np.linalg.norm(crystal.cell, axis=1).min()
    around = placement.to_crystal(places)
    atom, atoms = crystal.filled(around.min(axis=0) - reach, around.max(axis=0) + reach)
    in_image, elements = placement.to_image(atoms[:, :2]), np.array(crystal.elements)[atom]
    groups = sorted({tuple(same) for same in cKDTree(in_image).query_ball_point(in_image, 0.1)})
    sites = in_image[[group[0] for group in groups]]
    kinds = [tuple(sorted(elements[list(group)].tolist())) for group in groups]
    heavy = np.flatnonzero([crystal.heavy in kind for kind in kinds])
    own = heavy[cKDTree(sites[heavy]).query(places)[1]]
    others = np.setdiff1d(np.flatnonzero(cKDTree(places).query(sites)[0] < reach), own)
    return np.vstack([places, sites[others]]), [kinds[k] for k in (*own, *others)]


@lru_cache(maxsize=8)
def _own_lattice(crystal: ProjectedCrystal) -> Lattice:
    """The lattice of the crystal's heavy columns, with the smallest cell."""
    reach = 5 * np.linalg.norm(crystal.cell, axis=1).max()
    atom, places = crystal.filled((-reach, -reach), (reach, reach))
    heavy = np.array([crystal.elements[k] == crystal.heavy for k in atom])
    places = np.unique(np.round(places[heavy, :2], 3), axis=0)
    found = find_lattice(places)
    assert found is not None  # it is a lattice
    return found
