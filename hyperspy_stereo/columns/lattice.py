"""The lattice that columns stand on, and the strain around each."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage as ndi
from scipy.spatial import cKDTree
from skimage.feature import peak_local_max

FIRST_COLUMNS = 800  # that are compared all against all


@dataclass(frozen=True, eq=False)
class Lattice:
    """A two-dimensional lattice with one or more columns in its cell, in Angstrom.

    Attributes
    ----------
    origin : (2,) array
        x and y of a corner of a cell.
    cell : (2, 2) array
        Two shortest lattice vectors in the rows.
    basis : (M, 2) array
        Positions of the columns in the cell, as shares of its vectors.
    """

    origin: np.ndarray
    cell: np.ndarray
    basis: np.ndarray

    def nearest(self, places: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """The site next to each position: (N, 3) whole numbers (cell and column), and (N, 2)."""
        shares = (places - self.origin) @ np.linalg.inv(self.cell)
        away = shares[:, None] - self.basis
        cells = np.round(away)
        gap = np.linalg.norm((away - cells) @ self.cell, axis=-1)
        best = gap.argmin(axis=1)
        rows = np.arange(len(places))
        index = np.column_stack([cells[rows, best], best]).astype(int)
        return index, self.at(index)

    def at(self, index: np.ndarray) -> np.ndarray:
        """(N, 2) positions of sites: cell along both vectors, and number of the column in it."""
        return self.origin + (index[:, :2] + self.basis[index[:, 2]]) @ self.cell

    def around(self, places: np.ndarray, reach: float) -> np.ndarray:
        """(N, 3) sites no further than `reach` from any of the positions."""
        index = np.unique(self.nearest(places)[0], axis=0)
        span = int(np.ceil(reach / np.linalg.norm(self.cell, axis=1).min())) + 1
        steps = np.stack(np.meshgrid(*[np.arange(-span, span + 1)] * 2), -1).reshape(-1, 2)
        cells = np.unique((index[:, None, :2] + steps).reshape(-1, 2), axis=0)
        columns = np.arange(len(self.basis))
        sites = np.column_stack([np.repeat(cells, len(columns), 0), np.tile(columns, len(cells))])
        near = cKDTree(places).query(self.at(sites))[0] <= reach
        return sites[near]


def find_lattice(
    places: np.ndarray,
    weights: np.ndarray | None = None,
    tolerance: float = 0.5,
    least: float = 0.5,
) -> Lattice | None:
    """Find the lattice that most of the positions stand on.

    Parameters
    ----------
    places : (N, 2) array
        x and y in Angstrom.
    weights : (N,) array, optional
        Confidence in each of them.
    tolerance : float
        Largest distance of a column from its site, Angstrom.
    least : float
        Share of the positions that must stand on the lattice, and more than chance would explain.

    Returns
    -------
    Lattice or None
        None where fewer positions, or fewer than six, share one.

    Examples
    --------
    >>> grid = np.stack(np.meshgrid(np.arange(8) * 3.0, np.arange(8) * 4.0), -1).reshape(-1, 2)
    >>> np.abs(find_lattice(grid).cell).round(3).tolist()
    [[3.0, 0.0], [0.0, 4.0]]
    """
    places = np.asarray(places, float)
    weights = np.ones(len(places)) if weights is None else np.asarray(weights, float)
    if len(places) < 6:
        return None
    # The cell is found in the middle, and refined on more and more columns: its error adds up.
    from_middle = np.linalg.norm(places - np.median(places, axis=0), axis=1)
    rank = np.argsort(np.argsort(from_middle, kind="stable"))
    first = rank < FIRST_COLUMNS
    cell = _vectors(places[first], weights[first])
    if cell is None:
        return None
    lattice = _folded(places[first], weights[first], cell, tolerance)
    n_doublings = max(int(np.ceil(np.log2(len(places) / FIRST_COLUMNS))), 0)
    for doublings in [0] * 6 + list(range(1, n_doublings + 1)):
        index, sites = lattice.nearest(places)
        on = np.linalg.norm(places - sites, axis=1) < tolerance
        on &= rank < FIRST_COLUMNS * 2**doublings
        if on.sum() < 6:
            return None
        root = np.sqrt(weights[on])[:, None]
        shares = np.column_stack([index[on, :2] + lattice.basis[index[on, 2]], np.ones(on.sum())])
        fit = np.linalg.lstsq(root * shares, root * places[on], rcond=None)[0]
        if np.linalg.matrix_rank(shares) < 3 or abs(np.linalg.det(fit[:2])) < 1:
            return None
        lattice = Lattice(fit[2], fit[:2], lattice.basis)
    on = np.linalg.norm(places - lattice.nearest(places)[1], axis=1) < tolerance
    # positions all over the plane hit a site by chance
    chance = len(lattice.basis) * np.pi * tolerance**2 / abs(np.linalg.det(lattice.cell))
    share = weights[on].sum() / weights.sum()
    clear = chance + 6 * np.sqrt(max(chance * (1 - chance), 0) / len(places))
    return lattice if share > max(least, clear) else None


def _vectors(places: np.ndarray, weights: np.ndarray) -> np.ndarray | None:
    """The two shortest vectors by which the positions repeat, from the differences of all pairs."""
    step, reach = 0.1, 14.0  # Angstrom
    pairs = cKDTree(places).query_pairs(reach, output_type="ndarray")
    if not len(pairs):
        return None
    away = places[pairs[:, 1]] - places[pairs[:, 0]]
    both = np.vstack([away, -away])
    edges = np.arange(-reach, reach + step, step)
    size = np.tile(weights[pairs].prod(axis=1), 2)
    counts = np.histogram2d(both[:, 0], both[:, 1], (edges, edges), weights=size)[0]
    counts = ndi.gaussian_filter(counts, 0.3 / step)
    peaks = peak_local_max(counts, min_distance=int(1 / step), exclude_border=True)
    vectors = (peaks - (len(edges) - 2) / 2) * step
    strength = counts[peaks[:, 0], peaks[:, 1]]
    length = np.linalg.norm(vectors, axis=1)
    in_range = (length > 1.2) & (length < reach - 1)
    vectors, strength, length = vectors[in_range], strength[in_range], length[in_range]
    if len(vectors) < 2:
        return None
    # far neighbours are fewer, since the particle ends
    strength = strength / (1 - 0.6 * length / reach)
    strong = strength > 0.6 * np.sort(strength)[-min(4, len(strength))]
    vectors, length = vectors[strong], length[strong]
    order = np.argsort(length, kind="stable")
    first = vectors[order[0]]
    for k in order[1:]:
        cross = abs(first[0] * vectors[k][1] - first[1] * vectors[k][0])
        if cross > 0.4 * length[order[0]] * length[k]:
            cell = np.array([first, vectors[k]])
            cell *= np.where(cell[:, :1] < -1e-9, -1, 1)
            return cell if np.linalg.det(cell) > 0 else cell * [[1], [-1]]
    return None


def _folded(places: np.ndarray, weights: np.ndarray, cell: np.ndarray, tolerance: float) -> Lattice:
    """The columns of a cell: where the positions gather when all cells are folded into one."""
    shares = (places @ np.linalg.inv(cell)) % 1
    basis: list[np.ndarray] = []
    left, full = weights.copy(), 0.0
    away = shares[:, None] - shares
    gap = np.linalg.norm((away - np.round(away)) @ cell, axis=-1)
    near = gap < tolerance
    while True:
        crowd = near @ left
        best = int(crowd.argmax())
        if basis and crowd[best] < 0.5 * full:
            break
        own = near[best] & (left > 0)
        shift = shares[own] - shares[best]
        middle = shares[best] + np.average(shift - np.round(shift), axis=0, weights=left[own])
        full = full or crowd[best]
        basis.append(middle)
        left = np.where(gap[best] < 2 * tolerance, 0, left)
        if not left.any() or len(basis) == 8:
            break
    origin = basis[0] @ cell
    return Lattice(origin, cell, (np.array(basis) - basis[0]) % 1)


def strain(lattice: Lattice, places: np.ndarray) -> np.ndarray:
    """(N, 3) strain e_xx, e_yy, e_xy around each column; NaN where it has too few neighbours."""
    sites = lattice.nearest(places)[1]
    moved = places - sites
    found = np.full((len(places), 3), np.nan)
    radius = 1.6 * np.linalg.norm(lattice.cell, axis=1).max()
    tree = cKDTree(sites)
    for k, near in enumerate(tree.query_ball_point(sites, radius)):
        shifts = sites[near] - sites[k]
        if len(near) > 4 and np.linalg.matrix_rank(shifts, tol=0.5) == 2:
            given = np.column_stack([shifts, np.ones(len(near))])
            slopes = np.linalg.lstsq(given, moved[near], rcond=None)[0]
            found[k] = slopes[0, 0], slopes[1, 1], (slopes[0, 1] + slopes[1, 0]) / 2
    return found
