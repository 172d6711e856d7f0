"""Which polyhedron a particle is, from the thickness that its counted columns give."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import product

import numpy as np
from scipy import ndimage as ndi
from scipy.optimize import least_squares

from hyperspy_stereo.columns.counting import particles_among
from hyperspy_stereo.columns.lattice import find_lattice
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

NO_SHAPE = "none of these"
MIN_COLUMNS = 15
MIN_MARGIN_ANGSTROM = 1.5  # between a whole particle and the edge of the image
BLUR = 0.7  # of the thickness, in cube roots of the volume of an atom: it hides the lattice
GRID_SIDE = 64  # largest number of samples across a particle
COUNT_SIGMA = 0.05  # relative error that all counts share
MAX_MISFIT = 0.07  # relative to the thickness, beyond the errors of the counts
MAX_TWINNED_MISFIT = 0.14  # the columns of twins overlap, and are counted less well
ROUGHNESS = 0.02  # the same misfit that the atomic steps of a perfect polyhedron leave
#: Independent features of an outline. Errors of a shape are not those of single columns, so the
#: evidence does not grow with the number of these.
DEGREES_OF_FREEDOM = 12
LATTICE_ODDS = 20.0  # by which one lattice speaks against twinned shapes, and none for them
TRUNCATION_ODDS = 2.0  # against a shape, for each of its proportions that is fitted
MIN_ON_LATTICE = 0.9  # fraction of the atoms of a single crystal
ON_LATTICE_ANGSTROM = 0.5

GOLDEN = (1 + 5**0.5) / 2
CUBE_FACES = np.vstack([np.eye(3), -np.eye(3)])
OCTAHEDRON_FACES = np.array(list(product((1, -1), repeat=3))) / 3**0.5
_OTHER_FACES = np.array(list(product([0], (1 / GOLDEN, -1 / GOLDEN), (GOLDEN, -GOLDEN)))) / 3**0.5
ICOSAHEDRON_FACES = np.vstack([OCTAHEDRON_FACES, *(np.roll(_OTHER_FACES, k, 1) for k in range(3))])
ICOSAHEDRON_AXES = ((0, 0, 1), (1, 1, 1), (0, GOLDEN, 1))  # twofold, threefold, fivefold
DECAHEDRON_AXES = ((0, 0, 1), (0, 1, 0))  # fivefold, and along the columns of one side


def _pentagon(azimuth_deg: float, elevation_deg: float) -> np.ndarray:
    """Return five unit vectors around the z axis."""
    azimuth = np.deg2rad(azimuth_deg + 72 * np.arange(5))
    elevation = np.deg2rad(elevation_deg)
    radial = np.cos(elevation) * np.column_stack([np.cos(azimuth), np.sin(azimuth)])
    return np.column_stack([radial, np.full(5, np.sin(elevation))])


@dataclass(frozen=True, eq=False)
class Polyhedron:
    """Faces at distance 1 from the centre, and further sets of faces that truncate them."""

    faces: np.ndarray  # (F, 3) unit normals
    truncations: tuple[np.ndarray, ...] = ()
    distances: tuple[tuple[float, float], ...] = ()  # smallest and largest of each truncation
    twinned_axes: tuple[tuple[float, ...], ...] = ()  # along which a twinned particle shows columns


POLYHEDRA = {
    "cube": Polyhedron(CUBE_FACES),
    "octahedron": Polyhedron(OCTAHEDRON_FACES),
    # From the cuboctahedron, at 0.87, to well beyond the regular form, at 1.15.
    "truncated octahedron": Polyhedron(OCTAHEDRON_FACES, (CUBE_FACES,), ((0.8, 1.4),)),
    # With Ino's {100} faces, and with cut corners in place of Marks's notches.
    "decahedron": Polyhedron(
        np.vstack([_pentagon(0, 52.6), _pentagon(0, -52.6)]),
        (_pentagon(0, 0), _pentagon(36, 0)),
        ((0.8, 1.65), (0.9, 2.05)),
        DECAHEDRON_AXES,
    ),
    "icosahedron": Polyhedron(ICOSAHEDRON_FACES, twinned_axes=ICOSAHEDRON_AXES),
}
ELLIPSOID_AXES = ((0.5, 2.0), (0.3, 2.0))  # range of the second and third, relative to the first

#: Thickness of a body of size 1, from points (2, N), the width of its edges, and its proportions.
Chords = Callable[[np.ndarray, float, np.ndarray], np.ndarray]


def check_particle(positions: np.ndarray, field: np.ndarray) -> None:
    """Refuse columns that are not one particle, and warn if a field of this size cuts it."""
    if len(positions) < MIN_COLUMNS:
        raise ValueError(
            f"{len(positions)} counted columns show no shape; it takes {MIN_COLUMNS} or more."
        )
    if (number := particles_among(positions)) > 1:
        raise ValueError(
            f"the columns form {number} separate particles: crop the map to one with isig[...]."
        )
    if np.minimum(positions, field - positions).min() < MIN_MARGIN_ANGSTROM:
        report_doubt(
            "The columns reach the edge of the image, whose outline may be taken for that of the "
            "particle. Give an image that shows all of it.",
            ImageQualityWarning,
        )


def compare_shapes(
    positions: np.ndarray,
    atoms: np.ndarray,
    atoms_sigma: np.ndarray,
    atom_volume: float,
    zone_axis: Sequence[int],
) -> dict[str, tuple[float, float]]:
    """Return the probability and the relative misfit of each polyhedron, and of `NO_SHAPE`.

    Each is fitted to the map of thickness by its centre, size, truncation and rotation about the
    beam. `NO_SHAPE` wins if an ellipsoid fits better, whose misfit it has, or if nothing fits.

    Parameters
    ----------
    positions : (N, 2) array
        x and y of the columns, Angstrom.
    atoms, atoms_sigma : (N,) array
        Number of atoms of each column, and its standard deviation.
    atom_volume : float
        Volume of the crystal for each counted atom, cubic Angstrom.
    zone_axis : sequence of int
        Direction of the beam in the cubic crystal.
    """
    thickness = _ThicknessMap.of(positions, atoms, atoms_sigma, atom_volume)
    is_single_crystal = _is_single_crystal(positions, atoms)
    misfits, priors = {}, []
    for name, body in POLYHEDRA.items():
        views = [partial(_chords, body, axis) for axis in body.twinned_axes or [zone_axis]]
        misfits[name] = min(thickness.misfit(view, body.distances) for view in views)
        odds = LATTICE_ODDS if bool(body.twinned_axes) == is_single_crystal else 1.0
        priors.append(1 / (odds * TRUNCATION_ODDS ** len(body.truncations)))
    misfits[NO_SHAPE] = thickness.misfit(_ellipsoid_chords, ELLIPSOID_AXES)

    errors = np.array(list(misfits.values()))
    max_misfit = MAX_MISFIT if is_single_crystal else MAX_TWINNED_MISFIT
    errors[-1] = min(errors[-1], np.hypot(max_misfit, thickness.noise))
    evidence = np.array([*priors, 1.0]) * np.hypot(errors, ROUGHNESS) ** -DEGREES_OF_FREEDOM
    probabilities = (evidence / evidence.sum()).tolist()
    return {name: (probabilities[k], misfit) for k, (name, misfit) in enumerate(misfits.items())}


def _is_single_crystal(positions: np.ndarray, atoms: np.ndarray) -> bool:
    lattice = find_lattice(positions)
    if lattice is None:
        return False
    distance = np.linalg.norm(positions - lattice.nearest(positions)[1], axis=1)
    return bool(np.average(distance < ON_LATTICE_ANGSTROM, weights=atoms) > MIN_ON_LATTICE)


@dataclass(frozen=True, eq=False)
class _ThicknessMap:
    """The blurred thickness of a particle around its centre of mass; lengths in grid steps."""

    values: np.ndarray  # (M, M)
    noise: float  # norm of the errors that the counts cause, over that of the values

    @classmethod
    def of(
        cls, positions: np.ndarray, atoms: np.ndarray, atoms_sigma: np.ndarray, atom_volume: float
    ) -> _ThicknessMap:
        """Spread the volume of each column by a Gaussian, whose width is the step of the grid."""
        offsets = positions - np.average(positions, axis=0, weights=atoms)
        radius = np.linalg.norm(offsets, axis=1).max()
        step = max(BLUR * atom_volume ** (1 / 3), 2 * radius / GRID_SIDE)
        half = int(radius / step) + 5
        distance = np.arange(-half, half + 1) - offsets.T[..., None] / step
        along_x, along_y = np.exp(-(distance**2) / 2) / np.sqrt(2 * np.pi)
        values = (along_y.T * atoms) @ along_x
        variance = (along_y.T**2 * atoms_sigma**2) @ along_x**2
        noise = np.sqrt(variance.sum()) / np.linalg.norm(values)
        return cls(values * atom_volume / step**3, float(noise))

    def misfit(self, chords: Chords, ranges: Sequence[tuple[float, float]]) -> float:
        """Fit a body with proportions within `ranges`; return the relative norm of the residual."""
        side = len(self.values)
        points = np.indices((side, side)).reshape(2, -1)[::-1] - side // 2
        norm = np.linalg.norm(self.values)

        def projection(params: np.ndarray) -> np.ndarray:
            x, y, angle, size = params[:4]
            rotation = np.array([[np.cos(angle), np.sin(angle)], [-np.sin(angle), np.cos(angle)]])
            in_body = rotation @ (points - [[x], [y]]) / size
            return size * chords(in_body, 1 / size, params[5:]).reshape(side, side)

        def residual(params: np.ndarray) -> np.ndarray:
            count_error = params[4]
            model = (1 + count_error) * ndi.gaussian_filter(projection(params), 1.0)
            prior = ROUGHNESS * count_error / COUNT_SIGMA / np.sqrt(DEGREES_OF_FREEDOM)
            return np.append((model - self.values) / norm, prior)

        low, high = np.reshape(ranges, (-1, 2)).T
        starts = []
        for fraction in (0.15, 0.5, 0.85) if ranges else (0.0,):
            start = np.r_[0, 0, 0, side / 5, 0, low + fraction * (high - low)]
            start[3] *= (self.values.sum() / projection(start).sum()) ** (1 / 3)
            starts += [np.r_[0, 0, angle, start[3:]] for angle in np.deg2rad(range(0, 360, 10))]
        start = min(starts, key=lambda params: float(np.linalg.norm(residual(params))))
        bounds = np.r_[[-np.inf] * 3, 0.1, -0.5, low], np.r_[[np.inf] * 4, 0.5, high]
        fit = least_squares(residual, start, bounds=bounds, x_scale="jac", ftol=1e-3, max_nfev=20)
        return float(np.linalg.norm(fit.fun))


def _chords(
    body: Polyhedron, axis: Sequence[float], points: np.ndarray, edge: float, distances: np.ndarray
) -> np.ndarray:
    """Return the thickness of a polyhedron along `axis` at points (2, N)."""
    beam = np.divide(axis, np.linalg.norm(axis))
    across = np.cross(beam, np.eye(3)[np.abs(beam).argmin()])
    across /= np.linalg.norm(across)
    faces = [body.faces, *body.truncations]
    normals = np.vstack(faces) @ np.column_stack([across, np.cross(beam, across), beam])
    distance = np.repeat([1.0, *distances], [len(each) for each in faces])
    clearance = distance[:, None] - normals[:, :2] @ points
    slope = normals[:, 2:]
    is_upper, is_lower = slope[:, 0] > 1e-3, slope[:, 0] < -1e-3
    top = (clearance[is_upper] / slope[is_upper]).min(axis=0)
    bottom = (clearance[is_lower] / slope[is_lower]).max(axis=0)
    # Faces along the beam cover a part of a sample, so that the fit can move them smoothly.
    inside = clearance[~is_upper & ~is_lower].min(axis=0, initial=np.inf)
    return np.maximum(top - bottom, 0) * np.clip(inside / edge + 0.5, 0, 1)


def _ellipsoid_chords(points: np.ndarray, edge: float, axes: np.ndarray) -> np.ndarray:
    """Return the thickness of an ellipsoid with half-axes of 1 along x, and `axes` along y, z."""
    return 2 * axes[1] * np.sqrt(np.maximum(1 - points[0] ** 2 - (points[1] / axes[0]) ** 2, 0))
