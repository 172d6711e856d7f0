"""The strain under one tile of a field that is too large for a single volume."""

from __future__ import annotations

from dataclasses import dataclass, field

import numpy as np
from numpy.polynomial.polynomial import polyvander

from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.simulation.contrast.column_field import (
    chebyshev_nodes,
    displacement_steps,
    distance_in_image,
    straight_segments,
)
from hyperspy_stereo.simulation.contrast.row_propagation import TILE
from hyperspy_stereo.simulation.contrast.strain_volume import (
    COARSE_CORE_NM,
    add_faults,
    box_around,
    tabulate_faults,
)
from hyperspy_stereo.simulation.specimens.preparation import POINT_SPACING_NM, PreparedFoil

SHAPE_TOLERANCE_NM = 0.9  # by which curved lines are straightened
NEAR_MARGIN_NM = 35.0  # around a tile, within which segments are summed in every slice
MAX_DISTANCE_NM = 1200.0  # of the segments that strain a tile
N_FAR_SLICES = 5  # in which the field of the other segments is taken
TWIST_RADIUS_NM = 50.0  # around the end of a line, within which the twist of a face fades


@dataclass(frozen=True, eq=False)
class StrainSources:
    """The dislocations and faults of a foil as tables, in nm.

    Attributes
    ----------
    segments : (n, 3, 3) ndarray
        Start, end and Burgers vector of each straight segment.
    outcrops : (m, 2, 3) ndarray
        Position of each line's end on a relaxed face, and its Burgers vector for a downward sense.
    poisson_ratio : float
        Poisson's ratio of the isotropic crystal.
    faults : (k, 4, 3) ndarray
        Corners and displacement of each triangle of the stacking faults.
    """

    segments: np.ndarray
    outcrops: np.ndarray
    poisson_ratio: float
    faults: np.ndarray = field(default_factory=lambda: np.zeros((0, 4, 3)))

    @classmethod
    def of_foil(cls, foil: PreparedFoil) -> StrainSources:
        """Collect the lines and the stacking faults of a foil."""
        outcrops = []
        for line in foil.specimen.dislocations if foil.is_relaxed else ():
            points = evenly(line.points, POINT_SPACING_NM)
            for crossing in np.flatnonzero(np.diff(foil.contains(points))):
                sense = np.sign(points[crossing + 1, 2] - points[crossing, 2])
                outcrops.append([points[crossing], sense * line.burgers])
        lines, faults = foil.sources_of_strain()
        return cls(
            segments=straight_segments(lines, SHAPE_TOLERANCE_NM),
            outcrops=np.reshape(outcrops, (-1, 2, 3)),
            poisson_ratio=foil.specimen.poisson_ratio,
            faults=tabulate_faults(faults),
        )

    def remount(self, to_first: np.ndarray) -> StrainSources:
        """Return the sources in the frame from which the rigid map `to_first` (3, 4) leads here."""
        rotation, origin = to_first[:, :3], to_first[:, 3]
        segments = (self.segments - np.outer([1, 1, 0], origin)) @ rotation
        outcrops = (self.outcrops - np.outer([1, 0], origin)) @ rotation
        faults = (self.faults - np.outer([1, 1, 1, 0], origin)) @ rotation
        return StrainSources(segments, outcrops, self.poisson_ratio, faults)

    def sum_steps(
        self, basis: np.ndarray, x: np.ndarray, y: np.ndarray, z: np.ndarray
    ) -> np.ndarray:
        """Return the `displacement_steps` of a tile, in which distant segments cost little."""
        centre = x.mean(), y.mean()
        radius = np.hypot(np.ptp(x), np.ptp(y)) / 2
        segments = self.segments[distance_in_image(self.segments, centre) < MAX_DISTANCE_NM]
        clipped = _clip_to_depths(segments, z[0] - NEAR_MARGIN_NM, z[-1] + NEAR_MARGIN_NM)
        is_near = distance_in_image(clipped, centre) < radius + NEAR_MARGIN_NM
        steps = displacement_steps(segments[is_near], basis, self.poisson_ratio, x, y, z, TILE)

        x_nodes, to_x = chebyshev_nodes(x)
        y_nodes, to_y = chebyshev_nodes(y)
        nodes = x_nodes, y_nodes, np.linspace(z[0], z[-1], N_FAR_SLICES + 1)
        far_steps = displacement_steps(segments[~is_near], basis, self.poisson_ratio, *nodes)
        steps += to_y @ np.tensordot(_subdivide_slices(len(steps)), far_steps, 1) @ to_x.T

        outcrop_distance = np.linalg.norm(self.outcrops[:, 0, :2] - centre, axis=1)
        for position, burgers in self.outcrops[outcrop_distance < radius + TWIST_RADIUS_NM]:
            _add_twist(steps[:, 0], position, burgers[2] * basis[0], x, y, z)

        corners = self.faults[:, :3]
        is_before = corners.max(axis=1) < (x[0], y[0], z[0])
        is_beyond = corners.min(axis=1) > (x[-1], y[-1], z[-1])
        add_faults(steps, self.faults[~(is_before | is_beyond).any(axis=1)], basis, x, y, z)
        return steps


def _clip_to_depths(segments: np.ndarray, top: float, bottom: float) -> np.ndarray:
    """Return the ends (n, 2, 3) of the part of each segment that is between two depths."""
    start = segments[:, :1]
    chord = segments[:, 1:2] - start
    fractions = ([top, bottom] - start[..., 2]) / (chord[..., 2] + 1e-9)
    return start + fractions.clip(0, 1)[..., None] * chord


def _subdivide_slices(n_slices: int) -> np.ndarray:
    """Return the matrix from the steps of a polynomial in `N_FAR_SLICES` to those in `n_slices`."""
    coarse = np.diff(polyvander(np.linspace(-1, 1, N_FAR_SLICES + 1), N_FAR_SLICES), axis=0)
    fine = np.diff(polyvander(np.linspace(-1, 1, n_slices + 1), N_FAR_SLICES), axis=0)
    return (fine[:, 1:] @ np.linalg.inv(coarse[:, 1:])).astype(np.float32)


def _add_twist(
    phase: np.ndarray,
    position: np.ndarray,
    screw_times_g: np.ndarray,
    x: np.ndarray,
    y: np.ndarray,
    z: np.ndarray,
) -> None:
    """Add the Eshelby twist around the point where a line meets a face."""
    height = z[1] - z[0]
    depths = z[:-1] + height / 2
    cut_x, cut_y, cut_z = box_around(position, TWIST_RADIUS_NM, x, y, depths)
    offsets = np.abs(depths[cut_z] - position[2]), y[cut_y] - position[1], x[cut_x] - position[0]
    below, dy, dx = np.ix_(*(each.astype(np.float32) for each in offsets))
    distance = np.sqrt(dx**2 + dy**2 + below**2 + COARSE_CORE_NM**2)
    rotation = height * (screw_times_g[0] * dy - screw_times_g[1] * dx) / (2 * np.pi)
    fading = np.maximum(1 - (distance / TWIST_RADIUS_NM) ** 2, 0)
    twist = rotation.astype(np.float32) * fading / (distance * (distance + below))
    phase[cut_z, cut_y, cut_x] += twist
