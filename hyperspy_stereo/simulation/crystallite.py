"""A nanoparticle atom by atom, with the columns that an image of it shows."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.columns.projection import ProjectedCrystal

#: Atoms of amorphous carbon in a cubic Angstrom.
CARBON = 0.1


@dataclass(frozen=True, eq=False)
class Crystallite:
    """Atoms in Angstrom; x and y from the outer corner of the image, z along the beam.

    Attributes
    ----------
    elements : (N,) array of str
        Chemical symbols.
    atoms : (N, 3) array
        x, y, z.
    columns : (M, 3) array
        x, y and number of atoms of each column of the heaviest element.
    spacing : float
        Distance of the atom planes along the beam.
    debye_waller : dict of str to float
        Debye-Waller factor B of each element, square Angstrom.
    """

    elements: np.ndarray
    atoms: np.ndarray
    columns: np.ndarray
    spacing: float
    debye_waller: dict[str, float]


def random_crystallite(
    crystal: ProjectedCrystal,
    field: float,
    seed: int | list[int],
    *,
    most: int = 12,
    vacancies: float | None = None,
    carbon: float | None = None,
    whole: bool = False,
    steep: bool = False,
    slab: bool = False,
) -> Crystallite:
    """A particle with facets, steps and vacancies, or a part of one that fills the field.

    Parameters
    ----------
    crystal : ProjectedCrystal
        From `hyperspy_stereo.columns.projected`.
    field : float
        Side of the square field in Angstrom.
    seed : int or list of int
        The same seed gives the same particle.
    most : int, default 12
        Largest number of atoms in a column.
    vacancies : float, optional
        Share of atoms that are missing; by default 0 to 5 %.
    carbon : float, optional
        Thickness of the amorphous carbon beneath in Angstrom; by default none for half of the
        particles and up to 30 for the others.
    whole : bool, default False
        Whether the particle lies in the middle, with vacuum around it.
    steep : bool, default False
        Whether the facets around it are parallel to the beam; else some edges are one atom thin.
    slab : bool, default False
        Whether the crystal has no facets, and fills the field.

    Examples
    --------
    >>> from hyperspy_stereo.columns import projected
    >>> from hyperspy_stereo.crystal import crystal
    >>> particle = random_crystallite(projected(crystal("CeO2")), 40.0, seed=0)
    >>> particle.columns.shape[1], bool(particle.columns[:, 2].max() <= 12)
    (3, True)
    """
    rng = np.random.default_rng(seed)
    turn, centre = rng.uniform(0, 2 * np.pi), rng.uniform(0.25, 0.75, 2) * field
    rotation = np.array([[np.cos(turn), np.sin(turn)], [-np.sin(turn), np.cos(turn)]])
    thick = crystal.spacing * rng.uniform(1, most)
    # atoms of a square that holds the rotated field, about the particle's centre
    reach = 1.5 * field
    atom, positions = crystal.filled((-reach, -reach), (reach, reach))
    layers = np.arange(np.ceil(thick / crystal.repeat) + 1) * crystal.repeat
    atoms = np.repeat(positions, len(layers), axis=0)
    atoms[:, 2] += np.tile(layers, len(positions)) - rng.uniform(0, crystal.repeat)
    elements = np.repeat(np.array(crystal.elements)[atom], len(layers))
    x, y = np.round(20 * (atoms[:, :2] + 2 * reach)).astype(int).T
    column = x * 1_000_000 + y

    keep = np.abs(atoms[:, 2] - thick / 2) <= thick / 2
    azimuths = rng.uniform(0, 2 * np.pi, rng.integers(3, 8))
    if whole:
        azimuths, centre = azimuths[0] + np.arange(7) * 2 * np.pi / 7, np.full(2, field / 2)
    for azimuth in () if slab else azimuths:
        slope = 0.0 if steep else rng.normal(0, 0.4)
        distance = rng.uniform(*((0.25, 0.4) if whole else (0.2, 0.9))) * field
        outwards = atoms[:, :2] @ [np.cos(azimuth), np.sin(azimuth)]
        keep &= outwards + slope * (atoms[:, 2] - thick / 2) < distance
    for _ in range(rng.integers(0, 4)):  # steps of the upper or lower surface
        azimuth, where = rng.uniform(0, 2 * np.pi), rng.normal(0, 0.25) * field
        beyond = atoms[:, :2] @ [np.cos(azimuth), np.sin(azimuth)] > where
        depth = atoms[:, 2] if rng.random() < 0.5 else thick - atoms[:, 2]
        keep &= ~beyond | (depth > crystal.spacing * rng.integers(1, 4))
    heavy = elements == crystal.heavy
    if rng.random() < 0.6 and keep[heavy].any() and not heavy.all():
        # surfaces that end with whole shells of the lighter atoms, as those of oxides do
        gap = cKDTree(atoms[heavy & keep]).query(atoms[~heavy], distance_upper_bound=4.0)[0]
        keep[~heavy] = gap < 1.15 * gap.min()
    if vacancies is None:
        vacancies = max(rng.uniform(-0.05, 0.05), 0)
    keep &= rng.random(len(atoms)) >= vacancies

    atoms, elements, column = atoms[keep], elements[keep], column[keep]
    atoms[:, :2] = atoms[:, :2] @ rotation + centre
    heavy = elements == crystal.heavy
    names, inverse, count = np.unique(column[heavy], return_inverse=True, return_counts=True)
    sums = [np.bincount(inverse, values, len(names)) for values in atoms[heavy, :2].T]
    columns = np.column_stack([*(total / count for total in sums), count])
    near = ((atoms[:, :2] >= 0) & (atoms[:, :2] < field)).all(axis=1)
    atoms, elements = atoms[near], elements[near]
    columns = columns[((columns[:, :2] >= 0) & (columns[:, :2] < field)).all(axis=1)]

    if carbon is None:
        carbon = max(rng.uniform(-30, 30), 0)
    if carbon:
        # in two planes: what carbon adds is noise, whatever its depth
        more = rng.uniform(0, field, (rng.poisson(CARBON * carbon * field**2), 3))
        bottom = atoms[:, 2].max() if len(atoms) else 0.0
        more[:, 2] = bottom + crystal.spacing / 2 * rng.integers(1, 3, len(more))
        atoms = np.vstack([atoms, more])
        elements = np.concatenate([elements, np.full(len(more), "C")])
    factors = {"C": 1.0, **crystal.debye_waller}
    return Crystallite(elements, atoms, columns, crystal.spacing / 2, factors)
