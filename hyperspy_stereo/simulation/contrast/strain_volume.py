"""All that disturbs the lattice of a foil, on a grid through which rays of any slope are sent."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
from scipy import ndimage

from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.simulation.contrast.column_field import displacement_steps, straight_segments
from hyperspy_stereo.simulation.contrast.columns import fault_triangles
from hyperspy_stereo.simulation.contrast.propagation import crossings
from hyperspy_stereo.simulation.contrast.row_propagation import TILE
from hyperspy_stereo.simulation.contrast.smooth_field import strain_on_grid
from hyperspy_stereo.simulation.dislocation import StackingFault
from hyperspy_stereo.simulation.specimen import Boundary
from hyperspy_stereo.simulation.specimens.preparation import Inclusion, PreparedFoil

MAX_COLUMN_SPACING_NM = 1.6
MAX_SUBDIVISION = 4  # columns per step of the scan
# Of the grid for what changes slowly: the lateral strain, and the twist of free faces.
COARSE_SPACING_NM, COARSE_CORE_NM = 6.0, 3.5
MAX_TURNS_BY_GRAINS = 0.6  # in one slice
CLUSTER_RANGE_NM = 12.0  # beyond it the strain of a defect cluster is left out
CLUSTER_DEPTHS_NM = 1.0, 14.0  # below a face
ROUGHNESS_SIGMA_NM = 6.0  # correlation length of the exit face
INCLUSION_RANGE_RADII = 5.0  # beyond it the strain of a precipitate is left out
N_SAMPLED_COLUMNS = 7  # along each side of the grid, in which the tilt of the lattice is taken


@dataclass(frozen=True, eq=False)
class StrainVolume:
    """The change of g.R in each slice of a foil, under a scan and a margin around it.

    Attributes
    ----------
    steps : (rows, levels, 2 or 3, subdivision, columns) float32 ndarray
        Turns that the two vectors of a basis gain along vertical columns. There are `subdivision`
        rows and columns for each step of the scan; the columns are sorted by their place within
        a step, so that those under one row of the scan are neighbours. With cavities, a third
        component is the fraction of the way to the next level that is empty.
    lateral : (rows, levels, 2, columns) float32 ndarray
        What the first vector also gains per radian of slope along x and y, on the scan's grid.
    faces : (2, ny + 2 margin, nx + 2 margin) ndarray
        z of the entrance and the exit face, nm.
    boundary : Boundary or None
        Where the crystal ends.
    depths : (levels,) ndarray
        z of the middle of each slice, nm.
    deviations : (n, 2) ndarray
        Samples of what bending, walls and grains add to the excitation errors of the basis, 1/nm.
    pixel_size : float
        Step of the scan, nm.
    margin : int
        Steps by which the grid exceeds the scan on each side.
    """

    steps: np.ndarray
    lateral: np.ndarray
    faces: np.ndarray
    boundary: Boundary | None
    depths: np.ndarray
    deviations: np.ndarray
    pixel_size: float
    margin: int

    @property
    def slice_height(self) -> float:
        """Distance of the levels, nm."""
        return float(self.depths[1] - self.depths[0])

    @property
    def scan_shape(self) -> tuple[int, int]:
        """Rows and columns of the scan."""
        _, height, width = self.faces.shape
        return height - 2 * self.margin, width - 2 * self.margin


@dataclass(frozen=True, eq=False)
class Rays:
    """The rays of the first position of a scan, one for each incidence."""

    slopes: np.ndarray  # (n, 2), rad
    origins: np.ndarray  # (n, 2): x and y at z = 0, nm

    def __getitem__(self, chosen: np.ndarray) -> Rays:
        return Rays(self.slopes[chosen], self.origins[chosen])

    def at(self, depths: np.ndarray) -> np.ndarray:
        """Return x and y (n, len(depths), 2) in nm."""
        return self.origins[:, None] + self.slopes[:, None] * depths[:, None]


def strain_volume(
    foil: PreparedFoil,
    basis: np.ndarray,
    rays: Rays,
    scan_shape: tuple[int, int],
    pixel_size: float,
    slice_thickness: float,
) -> StrainVolume:
    """Return the strain of a foil wherever the `rays` of a scan cross it.

    `basis` (2, 3) is g and a second vector; `pixel_size` and `slice_thickness` are in nm.
    """
    specimen = foil.specimen
    grains = np.array(specimen.grain_deviations)
    height = min(slice_thickness, MAX_TURNS_BY_GRAINS / max(np.abs(grains).max(), 1e-9))
    # Inclined rays meet the faces beside the scan, where these may be higher or lower.
    margin = 0
    for _ in range(2):
        faces = _rough_faces(foil, scan_shape, pixel_size, margin)
        n_levels = max(int(np.ceil(np.ptp(faces) / height)), 2)
        z = faces.min() + height * np.arange(n_levels + 1)
        margin = int(np.abs(rays.at(z[[0, -1]])).max() / pixel_size) + 2
    faces = _rough_faces(foil, scan_shape, pixel_size, margin).clip(z[0], z[-1])
    depths = z[:-1] + height / 2

    subdivision = min(int(np.ceil(pixel_size / MAX_COLUMN_SPACING_NM)), MAX_SUBDIVISION)
    y, x = (
        pixel_size * (np.arange((size + 2 * margin) * subdivision) / subdivision - margin)
        for size in scan_shape
    )
    lines, faults = foil.sources_of_strain()
    segments = straight_segments(lines)
    steps = displacement_steps(segments, basis, specimen.poisson_ratio, x, y, z)
    add_faults(steps, tabulate_faults(faults), basis, x, y, z)
    steps += (height * foil.bending_at(x, y[:, None])).astype(np.float32)
    deviations = _typical_deviations(steps, height, grains)
    add_grains(steps[:, 0], foil, x, y, depths)
    if foil.cluster_radius:
        _add_clusters(steps[:, 0], foil, float(np.linalg.norm(basis[0])), x, y, z)
    for inclusion in foil.inclusions:
        add_misfit(steps, inclusion, basis, x, y, z)

    coarse = [
        np.arange(axis[0], axis[-1] + COARSE_SPACING_NM, COARSE_SPACING_NM) for axis in (x, y, z)
    ]
    if foil.is_relaxed:
        twist = _twist_of_faces(foil, basis[0], *coarse)
        steps[:, 0] += np.float32(height) * _interpolated(twist, coarse, (x, y, depths))
    gradient = strain_on_grid(segments, basis[0], specimen.poisson_ratio, coarse, COARSE_CORE_NM)
    on_scan = x[::subdivision], y[::subdivision], depths
    lateral = [height * _interpolated(gradient[:, :, axis], coarse, on_scan) for axis in (0, 1)]

    if any(inclusion.emptiness for inclusion in foil.inclusions):
        emptiness = map_emptiness(foil.inclusions, x, y, z[1:])
        steps = np.concatenate([steps, emptiness[:, None]], axis=1)
    by_phase = steps.reshape(*steps.shape[:3], -1, subdivision).transpose(2, 0, 1, 4, 3)
    return StrainVolume(
        _padded_to_tiles(by_phase, scan_shape[1]),
        _padded_to_tiles(np.transpose(lateral, (2, 1, 0, 3)), scan_shape[1]),
        faces,
        foil.boundary,
        depths,
        deviations,
        pixel_size,
        margin,
    )


def smooth_noise(rng: np.random.Generator, shape: Sequence[int], sigma: float) -> np.ndarray:
    """Return periodic noise of unit variance that is blurred by `sigma` px."""
    noise = ndimage.gaussian_filter(rng.normal(size=shape), sigma, mode="wrap")
    return noise / (noise.std() + 1e-12)


def _rough_faces(
    foil: PreparedFoil, scan_shape: tuple[int, int], pixel_size: float, margin: int
) -> np.ndarray:
    y, x = pixel_size * (np.indices(np.add(scan_shape, 2 * margin).tolist()) - margin)
    top, bottom = foil.faces_at(x, y)
    rng = np.random.default_rng([foil.seed, 0])
    noise = smooth_noise(rng, scan_shape, ROUGHNESS_SIGMA_NM / pixel_size)
    bottom = bottom + foil.roughness * np.pad(noise, margin, mode="wrap") * (bottom > top)
    return np.array([top, np.maximum(bottom, top)])


def _typical_deviations(steps: np.ndarray, height: float, grains: np.ndarray) -> np.ndarray:
    """Return the excitation errors (n, 2) that the basis gains over most of some columns."""
    rows, columns = (np.linspace(0, n - 1, N_SAMPLED_COLUMNS).astype(int) for n in steps.shape[2:])
    sampled = np.median(steps[:, :, rows[:, None], columns], axis=0).reshape(2, -1).T / height
    return np.vstack([sampled + np.array([grain, 0]) for grain in grains])


def _padded_to_tiles(volume: np.ndarray, scan_width: int) -> np.ndarray:
    """Return a contiguous copy with room for the last tile of a row, which overhangs the scan."""
    padded = np.zeros((*volume.shape[:-1], volume.shape[-1] + -scan_width % TILE), np.float32)
    padded[..., : volume.shape[-1]] = volume
    return padded


def _interpolated(
    volume: np.ndarray, axes: Sequence[np.ndarray], positions: Sequence[np.ndarray]
) -> np.ndarray:
    """Interpolate a volume (z, y, x) linearly; `axes` and `positions` are x, y and z."""
    to_x, to_y, to_z = (
        np.maximum(1 - np.abs(new[:, None] - old) / COARSE_SPACING_NM, 0).astype(np.float32)
        for old, new in zip(axes, positions, strict=True)
    )
    return to_y @ np.tensordot(to_z, volume.astype(np.float32), 1) @ to_x.T


def tabulate_faults(faults: Sequence[StackingFault]) -> np.ndarray:
    """Return the three corners and the displacement (n, 4, 3) of each triangle of some faults."""
    corners, _ = fault_triangles(faults, np.zeros(3))
    displacements = np.transpose([fault_triangles(faults, axis)[1] for axis in np.eye(3)])
    return np.concatenate([corners, displacements[:, None]], axis=1)


def add_faults(
    steps: np.ndarray,
    triangles: np.ndarray,
    basis: np.ndarray,
    x: np.ndarray,
    y: np.ndarray,
    z: np.ndarray,
) -> None:
    """Add the jump of g.R at the `triangles` of `tabulate_faults`."""
    if not len(triangles):
        return
    heights = np.full(len(x), z[1] - z[0], np.float32)
    corners = triangles[:, :3] - (0, 0, z[0])
    for component, vector in enumerate(basis):
        turns = triangles[:, 3] @ vector
        for row, position in enumerate(y):
            crossed = crossings(corners, turns, x, position, (0.0, 0.0), 0.0, heights, len(steps))
            column, level = crossed[:, :2].T.astype(int)
            np.add.at(steps[:, component, row], (level, column), crossed[:, 2])


def add_grains(
    phase: np.ndarray, foil: PreparedFoil, x: np.ndarray, y: np.ndarray, depths: np.ndarray
) -> None:
    """Add the excitation error of each grain; a voxel on a boundary has its part of both."""
    height = depths[1] - depths[0]
    voxel = np.array([x[1] - x[0], y[1] - y[0], height])
    deviations = foil.specimen.grain_deviations
    phase += np.float32(height * deviations[0])
    for boundary, change in zip(foil.specimen.boundaries, np.diff(deviations), strict=True):
        scaled = boundary.normal / np.linalg.norm(boundary.normal * voxel)
        along_x, along_y, along_z = (
            (scale * (axis - point)).astype(np.float32)
            for scale, axis, point in zip(scaled, (x, y, depths), boundary.point, strict=True)
        )
        beyond = (along_x + along_y[:, None] + 0.5) + along_z[:, None, None]
        phase += np.float32(height * change) * beyond.clip(0, 1)


def _twist_of_faces(
    foil: PreparedFoil, g: np.ndarray, x: np.ndarray, y: np.ndarray, z: np.ndarray
) -> np.ndarray:
    """Return d(g.R)/dz (z, y, x) in turns per nm from the twist where screws meet a face.

    J. D. Eshelby and A. N. Stroh, Phil. Mag. 42 (1951) 1401.
    """
    strain = np.zeros((len(z), len(y), len(x)), np.float32)
    for line in foil.specimen.dislocations:
        points = evenly(line.points, 2.0)
        for crossing in np.flatnonzero(np.diff(foil.contains(points))):
            x0, y0, z0 = points[crossing]
            screw = line.burgers[2] * np.sign(points[crossing + 1, 2] - z0)
            below, dy, dx = _open_grid(np.abs(z - z0), y - y0, x - x0)
            distance = np.sqrt(dx**2 + dy**2 + below**2 + COARSE_CORE_NM**2)
            rotation = (-screw / (2 * np.pi) * (g[1] * dx - g[0] * dy)).astype(np.float32)
            strain += rotation / (distance * (distance + below))
    return strain


def _add_clusters(
    phase: np.ndarray,
    foil: PreparedFoil,
    g_length: float,
    x: np.ndarray,
    y: np.ndarray,
    z: np.ndarray,
) -> None:
    """Add g.R of defect clusters under both faces."""
    rng = np.random.default_rng([foil.seed, 1])
    n_clusters = rng.poisson(2 * np.ptp(x) * np.ptp(y) / foil.cluster_spacing**2)
    positions = rng.uniform((x[0], y[0]), (x[-1], y[-1]), (n_clusters, 2))
    top, bottom = foil.faces_at(*positions.T)
    below = rng.uniform(*CLUSTER_DEPTHS_NM, n_clusters)
    depths = np.where(rng.random(n_clusters) < 0.5, top + below, bottom - below)
    for (x0, y0), z0 in zip(positions, depths, strict=True):
        cut_x, cut_y, cut_z = box_around(np.array([x0, y0, z0]), CLUSTER_RANGE_NM, x, y, z)
        dz, dy, dx = np.ix_(z[cut_z] - z0, y[cut_y] - y0, x[cut_x] - x0)
        radius = foil.cluster_radius * rng.lognormal(0, 0.25)
        # The field of a centre of pressure, with an axis of its own as that of a loop has.
        axis = g_length * 0.08 * radius**2 * rng.normal(0, (0.8, 0.8, 0.6))
        turns = axis[0] * dx + axis[1] * dy + axis[2] * dz
        turns /= (dx**2 + dy**2 + dz**2 + radius**2) ** 1.5
        gained = np.diff(turns, axis=0)
        phase[cut_z.start : cut_z.start + len(gained), cut_y, cut_x] += gained


def box_around(centre: np.ndarray, radius: float, *axes: np.ndarray) -> list[slice]:
    """Return the part of each of the axes x, y and z that is within `radius` of a point."""
    return [
        slice(*np.searchsorted(axis, [middle - radius, middle + radius]))
        for axis, middle in zip(axes, centre, strict=True)
    ]


def add_misfit(
    steps: np.ndarray,
    inclusion: Inclusion,
    basis: np.ndarray,
    x: np.ndarray,
    y: np.ndarray,
    z: np.ndarray,
) -> None:
    """Add g.R of a misfitting sphere (M. F. Ashby and L. M. Brown, Phil. Mag. 8 (1963) 1083)."""
    if not inclusion.misfit:
        return
    x0, y0, z0 = inclusion.centre
    extent = INCLUSION_RANGE_RADII * inclusion.radius
    cut_x, cut_y, cut_z = box_around(inclusion.centre, extent, x, y, z)
    dz, dy, dx = _open_grid(z[cut_z] - z0, y[cut_y] - y0, x[cut_x] - x0)
    squared_radii = (dx**2 + dy**2 + dz**2) / np.float32(inclusion.radius**2)
    squared_radii = squared_radii.clip(1, INCLUSION_RANGE_RADII**2)
    # Less its value at the end of the range, so that the field has no step there.
    strain = inclusion.misfit * (squared_radii**-1.5 - INCLUSION_RANGE_RADII**-3)
    for component, vector in enumerate(basis.astype(np.float32)):
        gained = np.diff(strain * (vector[0] * dx + vector[1] * dy + vector[2] * dz), axis=0)
        steps[cut_z.start : cut_z.start + len(gained), component, cut_y, cut_x] += gained


def map_emptiness(
    inclusions: Sequence[Inclusion], x: np.ndarray, y: np.ndarray, z: np.ndarray
) -> np.ndarray:
    """Return the fraction (z, y, x) of the slices about the depths `z` that does not scatter."""
    height = z[1] - z[0]
    emptiness = np.zeros((len(z), len(y), len(x)), np.float32)
    for inclusion in inclusions:
        x0, y0, z0 = inclusion.centre
        cut_x, cut_y, cut_z = box_around(inclusion.centre, inclusion.radius + height, x, y, z)
        dz, dy, dx = np.ix_(z[cut_z] - z0, y[cut_y] - y0, x[cut_x] - x0)
        half_chord = np.sqrt(np.maximum(inclusion.radius**2 - dx**2 - dy**2, 0))
        overlap = np.minimum(dz + height / 2, half_chord) - np.maximum(dz - height / 2, -half_chord)
        emptiness[cut_z, cut_y, cut_x] += inclusion.emptiness * overlap.clip(0) / height
    return emptiness.clip(max=1)


def _open_grid(*axes: np.ndarray) -> tuple[np.ndarray, ...]:
    return np.ix_(*(axis.astype(np.float32) for axis in axes))
