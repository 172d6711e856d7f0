"""What a foil contains, as the network is to find it: cores, small loops, inclusions, regions.

Positions are in px, and depths in px of parallax at the rim of the disc, from the middle of the
foil. `step` is that of the scan in nm, and `cone` the semi-angle of the probe in rad.
"""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from benchmarks.training.light_field.conditions import Conditions
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.simulation.dislocation import Dislocation, StackingFault
from hyperspy_stereo.simulation.specimens.boundaries import grain_of
from hyperspy_stereo.simulation.specimens.deformed import MAX_SPLIT_NM
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil

# The columns of a table of cores. The unit tangent is that in nm; the sign is that of g.b for its
# sense and g along y, or 0. Loops have their normal and their diameter in place of these two.
X, Y, DEPTH, WEIGHT, TANGENT, SIGN, LINE = 0, 1, 2, 3, slice(4, 7), 7, 8
NORMAL, DIAMETER = TANGENT, SIGN
N_CORE_COLUMNS = 9
# Lines with g.b = 0, or in a grain far from the Bragg condition, show faintly at best.
FAINT_WEIGHT = 0.25
MIN_G_DOT_B = 0.1
MAX_GRAIN_DEVIATION = 0.12  # 1/nm, of a grain whose lines show
# Diameters from which a loop is a line, and up to which it has a centre. The ranges overlap, so
# that a loop at the limit is not missed by both.
MIN_TRACED_LOOP_PX, MAX_SMALL_LOOP_PX = 8.0, 11.0
BORDER_PX = 3  # around the field, in which labels are kept
MIN_FOIL_NM = 8.0  # a thinner wedge is partly counted as vacuum
N_DEPTH_SAMPLES = 12  # at which a column is asked for its grain


def apparent_labels(
    conditions: Conditions, shape: tuple[int, int]
) -> tuple[list[np.ndarray], np.ndarray, np.ndarray]:
    """Return the cores of each line, the loops and the faces (2, H, W), as the views show them."""
    foil, step, cone = conditions.foil, conditions.step, conditions.cone
    cores = core_labels(foil, step, cone)
    loops = loop_labels(foil, step, cone)
    for table in (*cores, loops):
        table[:, DEPTH] += conditions.apparent_shift
    if conditions.contrast == "drawn":
        for line in cores:  # all show alike, and none has a side
            line[:, WEIGHT] = 1
            line[:, SIGN] = 0
        loops = loops[:0]
    y, x = step * np.indices(shape)
    faces = (np.array(foil.faces_at(x, y)) - foil.specimen.thickness / 2) * cone / step
    return cores, loops, faces + conditions.apparent_shift


def core_labels(foil: PreparedFoil, step: float, cone: float) -> list[np.ndarray]:
    """Return the table of each line, with points half a pixel apart."""
    specimen = foil.specimen
    lines: list[np.ndarray] = []
    for line in specimen.dislocations:
        if line.closed and line.length / np.pi < MIN_TRACED_LOOP_PX * step:
            continue
        g_dot_b = specimen.beam.g @ line.burgers
        for points in foil.inner_parts(line, 0.5 * step):
            in_field = _is_in_field(foil, points, step)
            if len(points) < 2 or not in_field.any():
                continue
            table = _table(foil, points, step, cone)
            is_strong = (abs(g_dot_b) > MIN_G_DOT_B) & _diffracts(foil, points)
            tangent = np.gradient(points, axis=0)
            table[:, WEIGHT] = np.where(is_strong, 1.0, FAINT_WEIGHT)
            table[:, TANGENT] = tangent / (np.linalg.norm(tangent, axis=1, keepdims=True) + 1e-12)
            table[:, SIGN] = np.sign(g_dot_b) * is_strong
            table[:, LINE] = len(lines)
            lines.append(table[in_field])
    return lines


def loop_labels(foil: PreparedFoil, step: float, cone: float) -> np.ndarray:
    """Return the table of the centres of the small loops."""
    loops = [
        line
        for line in foil.specimen.dislocations
        if line.closed and line.length / np.pi < MAX_SMALL_LOOP_PX * step
    ]
    centres = np.reshape([line.points[:-1].mean(axis=0) for line in loops], (-1, 3))
    table = _table(foil, centres, step, cone)
    for row, line, diffracts in zip(table, loops, _diffracts(foil, centres), strict=True):
        is_strong = diffracts and abs(foil.specimen.beam.g @ line.burgers) > MIN_G_DOT_B
        row[WEIGHT] = 1.0 if is_strong else FAINT_WEIGHT
        row[NORMAL] = _normal_of(line)
        row[DIAMETER] = line.length / np.pi / step
    return table[foil.is_in_grain(centres) & _is_in_field(foil, centres, step)]


def inclusion_labels(foil: PreparedFoil, step: float, cone: float) -> np.ndarray:
    """Return the table of the centres of precipitates and cavities."""
    centres = np.reshape([inclusion.centre for inclusion in foil.inclusions], (-1, 3))
    table = _table(foil, centres, step, cone)
    table[:, WEIGHT] = np.where(foil.is_in_grain(centres), 1.0, FAINT_WEIGHT)
    return table[foil.contains(centres)]


def region_labels(foil: PreparedFoil, shape: tuple[int, int], step: float) -> np.ndarray:
    """Return how much (3, H, W) each pixel is vacuum, another grain, and under a planar fault."""
    y, x = step * np.indices(shape)
    top, bottom = foil.faces_at(x, y)
    vacuum = 1 - np.minimum((bottom - top) / MIN_FOIL_NM, 1)
    fractions = (np.arange(N_DEPTH_SAMPLES) + 0.5) / N_DEPTH_SAMPLES
    z = top + fractions[:, None, None] * (bottom - top)
    points = np.stack(np.broadcast_arrays(x, y, z), axis=-1).reshape(-1, 3)
    is_usable = foil.is_in_grain(points) & _diffracts(foil, points)
    other_grain = (1 - is_usable.reshape(z.shape).mean(axis=0)) * (1 - vacuum)
    faulted = np.zeros(shape, bool)
    for fault in foil.specimen.faults:
        columns, rows = np.rint(_visible_points(foil, fault, step)[:, :2] / step).astype(int).T
        in_field = (rows >= 0) & (rows < shape[0]) & (columns >= 0) & (columns < shape[1])
        faulted[rows[in_field], columns[in_field]] = True
    faulted |= ndimage.binary_closing(faulted)
    return np.array([vacuum, other_grain, faulted])


def _visible_points(foil: PreparedFoil, fault: StackingFault, step: float) -> np.ndarray:
    """Return points (n, 3) that cover a fault; none if it is a ribbon, a loop's, or invisible."""
    widths = np.linalg.norm(fault.edge_a - fault.edge_b, axis=1)
    phase = foil.specimen.beam.g @ fault.displacement
    if widths[0] < MAX_SPLIT_NM or abs(phase - round(phase)) < MIN_G_DOT_B:
        return np.zeros((0, 3))
    fractions = np.linspace(0, 1, int(1.5 * widths.max() / step) + 2)
    strands = [fault.edge_a + fraction * (fault.edge_b - fault.edge_a) for fraction in fractions]
    points = np.vstack([evenly(strand, 0.7 * step) for strand in strands])
    return points[foil.is_in_grain(points)]


def _table(foil: PreparedFoil, points: np.ndarray, step: float, cone: float) -> np.ndarray:
    """Return a table with the positions and depths of points (n, 3) in nm."""
    table = np.zeros((len(points), N_CORE_COLUMNS))
    table[:, :DEPTH] = points[:, :2] / step
    table[:, DEPTH] = (points[:, 2] - foil.specimen.thickness / 2) * cone / step
    return table


def _is_in_field(foil: PreparedFoil, points: np.ndarray, step: float) -> np.ndarray:
    xy, border = points[:, :2], BORDER_PX * step
    return np.asarray(((xy > -border) & (xy < np.add(foil.specimen.size, border))).all(axis=1))


def _diffracts(foil: PreparedFoil, points: np.ndarray) -> np.ndarray:
    """Return which points lie in a lamella that is near the Bragg condition."""
    specimen = foil.specimen
    deviation = np.array(specimen.grain_deviations)[grain_of(specimen.boundaries, points)]
    return np.abs(deviation) < MAX_GRAIN_DEVIATION


def _normal_of(loop: Dislocation) -> np.ndarray:
    area = np.cross(loop.points[:-1] - loop.points[0], np.diff(loop.points, axis=0)).sum(axis=0)
    return area / (np.linalg.norm(area) + 1e-12)
