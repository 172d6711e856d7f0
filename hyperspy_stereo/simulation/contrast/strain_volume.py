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
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil

MAX_COLUMN_SPACING_NM = 1.6
MAX_SUBDIVISION = 4  # columns per step of the scan
# Of the grid for what changes slowly: the lateral strain, and the twist of free faces.
COARSE_SPACING_NM, COARSE_CORE_NM = 6.0, 3.5
MAX_TURNS_BY_GRAINS = 0.6  # in one slice
CLUSTER_RANGE_NM = 12.0  # beyond it the strain of a defect cluster is left out
CLUSTER_DEPTHS_NM = 1.0, 14.0  # below a face
ROUGHNESS_SIGMA_NM = 6.0  # correlation length of the exit face


@dataclass(frozen=True, eq=False)
class StrainVolume:
    """The change of g.R in each slice of a foil, under a scan and a margin around it.

    Attributes
    ----------
    steps : (rows, levels, 2, subdivision, columns) float32 ndarray
        Turns that the two vectors of a basis gain along vertical columns. There are `subdivision`
        rows and columns for each step of the scan; the columns are sorted by their place within
        a step, so that those under one row of the scan are neighbours.
    lateral : (rows, levels, 2, columns) float32 ndarray
        What the first vector also gains per radian of slope along x and y, on the scan's grid.
    faces : (2, ny, nx) ndarray
        z of the entrance and the exit face under the scan, nm.
    slope : (2,) ndarray
        dz/dx and dz/dy of the faces.
    depths : (levels,) ndarray
        z of the middle of each slice, nm.
    deviations : ndarray
        The extremes of what bending and grains add to the excitation error of g, 1/nm.
    pixel_size : float
        Step of the scan, nm.
    margin : int
        Steps by which the grid exceeds the scan on each side.
    """

    steps: np.ndarray
    lateral: np.ndarray
    faces: np.ndarray
    slope: np.ndarray
    depths: np.ndarray
    deviations: np.ndarray
    pixel_size: float
    margin: int

    @property
    def slice_height(self) -> float:
        """Distance of the levels, nm."""
        return float(self.depths[1] - self.depths[0])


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
    faces = _rough_faces(foil, scan_shape, pixel_size)
    grains = np.array(specimen.grain_deviations)
    height = min(slice_thickness, MAX_TURNS_BY_GRAINS / max(np.abs(grains).max(), 1e-9))
    # Inclined rays meet tilted faces at other depths than vertical ones.
    extremes = np.array([faces.min(), faces.max()])
    room = np.abs(rays.at(extremes) @ foil.slope).max() * 1.1
    n_levels = max(int(np.ceil((np.ptp(extremes) + 2 * room) / height)), 2)
    z = extremes[0] - room + height * np.arange(n_levels + 1)
    depths = z[:-1] + height / 2

    margin = int(np.abs(rays.at(z[[0, -1]])).max() / pixel_size) + 2
    subdivision = min(int(np.ceil(pixel_size / MAX_COLUMN_SPACING_NM)), MAX_SUBDIVISION)
    y, x = (
        pixel_size * (np.arange((size + 2 * margin) * subdivision) / subdivision - margin)
        for size in scan_shape
    )
    lines, faults = foil.sources_of_strain()
    segments = straight_segments(lines)
    steps = displacement_steps(segments, basis, specimen.poisson_ratio, x, y, z)
    _add_faults(steps, faults, basis, x, y, z)
    bend = specimen.deviation_at(x, y[:, None])
    steps[:, 0] += (height * bend).astype(np.float32)
    _add_grains(steps[:, 0], foil, x, y, depths)
    if foil.cluster_radius:
        _add_clusters(steps[:, 0], foil, float(np.linalg.norm(basis[0])), x, y, z)

    coarse = [
        np.arange(axis[0], axis[-1] + COARSE_SPACING_NM, COARSE_SPACING_NM) for axis in (x, y, z)
    ]
    if foil.is_relaxed:
        twist = _twist_of_faces(foil, basis[0], *coarse)
        steps[:, 0] += np.float32(height) * _interpolated(twist, coarse, (x, y, depths))
    gradient = strain_on_grid(segments, basis[0], specimen.poisson_ratio, coarse, COARSE_CORE_NM)
    on_scan = x[::subdivision], y[::subdivision], depths
    lateral = [height * _interpolated(gradient[:, :, axis], coarse, on_scan) for axis in (0, 1)]

    by_phase = steps.reshape(n_levels, 2, len(y), -1, subdivision).transpose(2, 0, 1, 4, 3)
    return StrainVolume(
        _padded_to_tiles(by_phase, scan_shape[1]),
        _padded_to_tiles(np.transpose(lateral, (2, 1, 0, 3)), scan_shape[1]),
        faces,
        foil.slope,
        depths,
        np.add.outer(grains, [bend.min(), 0, bend.max()]).ravel(),
        pixel_size,
        margin,
    )


def smooth_noise(rng: np.random.Generator, shape: Sequence[int], sigma: float) -> np.ndarray:
    """Return periodic noise of unit variance that is blurred by `sigma` px."""
    noise = ndimage.gaussian_filter(rng.normal(size=shape), sigma, mode="wrap")
    return noise / (noise.std() + 1e-12)


def _rough_faces(foil: PreparedFoil, scan_shape: tuple[int, int], pixel_size: float) -> np.ndarray:
    y, x = pixel_size * np.indices(scan_shape)
    top, bottom = foil.faces_at(x, y)
    rng = np.random.default_rng([foil.seed, 0])
    bottom += foil.roughness * smooth_noise(rng, scan_shape, ROUGHNESS_SIGMA_NM / pixel_size)
    return np.array([top, np.maximum(bottom, top)])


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


def _add_faults(
    steps: np.ndarray,
    faults: Sequence[StackingFault],
    basis: np.ndarray,
    x: np.ndarray,
    y: np.ndarray,
    z: np.ndarray,
) -> None:
    if not faults:
        return
    heights = np.full(len(x), z[1] - z[0], np.float32)
    for component, vector in enumerate(basis):
        corners, turns = fault_triangles(faults, vector)
        corners[..., 2] -= z[0]
        for row, position in enumerate(y):
            crossed = crossings(corners, turns, x, position, (0.0, 0.0), 0.0, heights, len(steps))
            column, level = crossed[:, :2].T.astype(int)
            np.add.at(steps[:, component, row], (level, column), crossed[:, 2])


def _add_grains(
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
            below, dy, dx = np.ix_(*map(np.float32, (np.abs(z - z0), y - y0, x - x0)))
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
        cut_z, cut_y, cut_x = (
            slice(*np.searchsorted(axis, [centre - CLUSTER_RANGE_NM, centre + CLUSTER_RANGE_NM]))
            for axis, centre in ((z, z0), (y, y0), (x, x0))
        )
        dz, dy, dx = np.ix_(z[cut_z] - z0, y[cut_y] - y0, x[cut_x] - x0)
        radius = foil.cluster_radius * rng.lognormal(0, 0.25)
        # The field of a centre of pressure, with an axis of its own as that of a loop has.
        axis = g_length * 0.08 * radius**2 * rng.normal(0, (0.8, 0.8, 0.6))
        turns = axis[0] * dx + axis[1] * dy + axis[2] * dz
        turns /= (dx**2 + dy**2 + dz**2 + radius**2) ** 1.5
        gained = np.diff(turns, axis=0)
        phase[cut_z.start : cut_z.start + len(gained), cut_y, cut_x] += gained
