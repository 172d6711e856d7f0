"""What a prepared foil has and an ideal crystal lacks: split cores, free faces and ion damage.

These are approximations that make the network tolerant. They are no model to measure against.
"""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.simulation.contrast.systematic_row import RowColumns
from hyperspy_stereo.simulation.dislocation import Dislocation, StackingFault
from hyperspy_stereo.simulation.specimen import Specimen
from hyperspy_stereo.training.recipe.noise import log_uniform

GLIDING_KINDS = ("line", "threading", "pile-up", "dipole", "tangle", "junction")
POINT_SPACING_NM = 5.0
MIN_IMAGE_SLOPE = 0.1  # a line that grazes a face goes on straight
IMAGE_LENGTH_NM = 500.0
TWIST_CORE_NM = 2.0
CLUSTER_RADIUS_NM = 14.0  # beyond it the strain of a defect cluster is left out


def with_split_cores(specimen: Specimen, width: float) -> Specimen:
    """Split each gliding line into two partials `width` nm apart, with their fault."""
    lines, faults = [], list(specimen.faults)
    for line, kind in zip(specimen.dislocations, specimen.kinds, strict=True):
        if kind not in GLIDING_KINDS or line.length < 3 * POINT_SPACING_NM:
            lines.append(line)
            continue
        middle = evenly(line.points, POINT_SPACING_NM)
        tangent = np.gradient(middle, axis=0)
        tangent /= np.linalg.norm(tangent, axis=1, keepdims=True)
        in_plane = np.vstack([tangent, 100 * line.burgers])
        normal = np.linalg.svd(in_plane, full_matrices=False)[2][-1]
        half_width = 0.5 * width * np.cross(normal, tangent)
        edge_part = np.cross(normal, line.burgers) / (2 * np.sqrt(3))
        trailing = Dislocation(middle - half_width, line.burgers / 2 - edge_part, line.extend)
        leading = Dislocation(middle + half_width, line.burgers / 2 + edge_part, line.extend)
        lines += [trailing, leading]
        faults.append(StackingFault(middle - half_width, middle + half_width, trailing.burgers))
    return replace(specimen, dislocations=tuple(lines), kinds=(), faults=tuple(faults))


def with_image_lines(specimen: Specimen) -> Specimen:
    """Continue lines beyond the faces by their mirror images, which frees the faces of shear."""
    lines = []
    for line in specimen.dislocations:
        points = evenly(line.points, POINT_SPACING_NM)
        inside = np.flatnonzero(_is_inside(specimen, points))
        if line.closed or not line.extend or len(inside) < 4:
            lines.append(line)
            continue
        core = points[inside[0] : inside[-1] + 1]
        before = _continuation(core, at_face=inside[0] > 0)
        after = _continuation(core[::-1], at_face=inside[-1] < len(points) - 1)
        # Three lines, because the kinks of a single one would take ten times as long to compute.
        lines += [Dislocation(part, line.burgers, False) for part in (before[::-1], core, after)]
    return replace(specimen, dislocations=tuple(lines), kinds=())


def _is_inside(specimen: Specimen, points: np.ndarray) -> np.ndarray:
    return (points[:, 2] > 0) & (points[:, 2] < specimen.thickness_at(*points[:, :2].T))


def _continuation(points: np.ndarray, at_face: bool) -> np.ndarray:
    """Return the straight line (2, 3) by which a line goes on before its first point."""
    inwards = points[min(len(points) - 1, 6)] - points[0]
    if at_face and abs(inwards[2]) > MIN_IMAGE_SLOPE * np.linalg.norm(inwards):
        outwards = inwards * (1, 1, -1)
    else:
        outwards = points[0] - points[1]
    return points[0] + np.outer([0, IMAGE_LENGTH_NM], outwards / np.linalg.norm(outwards))


def twist_phase(specimen: Specimen, columns: RowColumns) -> np.ndarray:
    """Return g.R gained in each slice (n, ny, nx) from the twist where screws meet a face.

    J. D. Eshelby and A. N. Stroh, Phil. Mag. 42 (1951) 1401.
    """
    depth = (np.arange(columns.n_slices) + 0.5)[:, None, None] * columns.height
    phase = np.zeros((columns.n_slices, *columns.thickness.shape), np.float32)
    gx, gy, _ = columns.row.g
    for line in specimen.dislocations:
        points = evenly(line.points, 1.0)
        for crossing in np.flatnonzero(np.diff(_is_inside(specimen, points))):
            x0, y0, z0 = points[crossing]
            screw = line.burgers[2] * np.sign(points[crossing + 1, 2] - z0)
            dx, dy = columns.x - x0, columns.y[:, None] - y0
            below = np.abs(depth - z0)
            distance = np.sqrt(dx**2 + dy**2 + below**2 + TWIST_CORE_NM**2)
            shear = -screw / (2 * np.pi) * (gy * dx - gx * dy) / (distance * (distance + below))
            phase += columns.height * shear
    return phase


def damage_phase(rng: np.random.Generator, columns: RowColumns) -> np.ndarray:
    """Return g.R gained in each slice (n, ny, nx) from defect clusters under both faces."""
    phase = np.zeros((columns.n_slices, *columns.thickness.shape), np.float32)
    x, y = columns.x, columns.y
    z = np.arange(columns.n_slices + 1) * columns.height
    spacing, usual_radius = log_uniform(rng, 10, 40), log_uniform(rng, 1.2, 3.5)  # nm
    for _ in range(rng.poisson(2 * np.ptp(x) * np.ptp(y) / spacing**2)):
        x0, y0, below = rng.uniform(0, x[-1]), rng.uniform(0, y[-1]), rng.uniform(1, 14)
        thickness = columns.thickness[np.searchsorted(y, y0), np.searchsorted(x, x0)]
        z0 = below if rng.random() < 0.5 else thickness - below
        cut_z, cut_y, cut_x = (
            slice(*np.searchsorted(axis, [centre - CLUSTER_RADIUS_NM, centre + CLUSTER_RADIUS_NM]))
            for axis, centre in ((z, z0), (y, y0), (x, x0))
        )
        dz, dy, dx = np.ix_(z[cut_z] - z0, y[cut_y] - y0, x[cut_x] - x0)
        radius = usual_radius * rng.lognormal(0, 0.25)
        # The field of a centre of pressure, with an axis of its own as that of a loop has.
        axis = columns.row.g_length * 0.08 * radius**2 * rng.normal(0, (0.6, 1.0, 0.6))
        turns = axis[0] * dx + axis[1] * dy + axis[2] * dz
        turns /= (dx**2 + dy**2 + dz**2 + radius**2) ** 1.5
        gained = np.diff(turns, axis=0)
        phase[cut_z.start : cut_z.start + len(gained), cut_y, cut_x] += gained
    return phase
