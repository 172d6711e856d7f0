"""The phase g.R that rays gain from straight segments of dislocations, fast enough to fit with.

Isotropic elasticity (J. P. Hirth and J. Lothe, Theory of Dislocations, 1982, chapter 4), in single
precision. `simulation.contrast.segment_field` has the same fields exactly.
"""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.compiled import compiled, compiled_part
from hyperspy_stereo.simulation.contrast.row_propagation import TILE, VECTORISED, extremes

# The field of a segment fades out between these distances in the image. Further away it only bends
# the foil, and the faces screen it; without a limit the work would grow faster than the area.
FULL_FIELD_NM, FIELD_RADIUS_NM = 45.0, 90.0
SAMPLING_FRACTION = 0.45  # of the distance from a segment: the step at which its field is sampled
CORE_AREA_NM2 = 0.05  # keeps rays through a core finite

f32 = np.float32


def segment_table(
    points: np.ndarray, burgers: np.ndarray, g: np.ndarray, poisson_ratio: float
) -> np.ndarray:
    """Return a row (n - 1, 11) for each step of a polyline (n, 3) with a Burgers vector in nm.

    A row has the start, the end, and the strengths in turns of the three terms of the field: one of
    the solid angle, one of the logarithm, and three of its gradient.
    """
    steps = np.diff(points, axis=0)
    x, y, z = burgers
    edge = (
        steps @ np.array([[0, -z, y], [z, 0, -x], [-y, x, 0]]) / (8 * np.pi * (1 - poisson_ratio))
    )
    lengths = np.sqrt((steps**2).sum(axis=1)) + 1e-6
    table = np.empty((len(steps), 11), f32)
    table[:, :3] = points[:-1]
    table[:, 3:6] = points[1:]
    table[:, 6] = g @ burgers / (2 * np.pi)
    table[:, 7] = (1 - 2 * poisson_ratio) * (edge @ g) / lengths
    table[:, 8:] = edge
    return table


def add_line_phases(
    phase: np.ndarray,
    x: np.ndarray,
    y: np.ndarray,
    slope: np.ndarray,
    first_depth: float,
    height: float,
    segments: np.ndarray,
    g: np.ndarray,
) -> None:
    """Add to `phase` (tiles, n_slices, TILE) the turns that rays gain in each slice.

    The rays pass (x, y) + slope * z, where x and y are (tiles, TILE) in nm. Slices of `height` nm
    begin at `first_depth`; `segments` are rows of `segment_table`.
    """
    sheared = segments.copy()  # until the rays are vertical
    for end in (0, 3):
        sheared[:, end : end + 2] -= segments[:, end + 2, None] * slope
    changes = np.zeros(
        (phase.shape[1] + 1, TILE), f32
    )  # of the phase per slice, from one to the next
    buffers = np.empty(TILE, f32), np.empty((2, TILE), f32), changes
    _add_to_tiles(phase, x, y, first_depth, height, sheared, g, buffers)


@compiled(nogil=True, _nrt=False, **VECTORISED)
def _add_to_tiles(phase, x, y, first_depth, height, segments, g, buffers):
    weight, potential, changes = buffers
    for tile in range(len(phase)):
        _add_segments(
            segments, x[tile], y[tile], first_depth, height, g, weight, potential, changes
        )
        for k in range(phase.shape[1]):
            _add_rows(changes[k], changes[k + 1], phase[tile, k])
        for k in range(len(changes)):
            for i in range(TILE):
                changes[k, i] = 0


@compiled_part(_nrt=False, **VECTORISED)
def _add_segments(segments, x, y, first_depth, height, g, weight, potential, changes):
    n_slices = len(changes) - 1
    left, right = extremes(x)
    for segment in segments:
        gap = max(min(segment[0], segment[3]) - right, left - max(segment[0], segment[3]))
        if gap >= FIELD_RADIUS_NM:
            continue
        lateral = _fade(segment, x, y, weight)
        if lateral >= FIELD_RADIUS_NM:
            continue
        top, bottom = min(segment[2], segment[5]), max(segment[2], segment[5])
        above, below = potential[0], potential[1]
        _phase_at(segment, x, y, f32(first_depth), g, above)
        first = 0
        while first < n_slices:
            depth = first_depth + first * height
            vertical = max(top - depth, depth - bottom, 0.0)
            distance = np.sqrt(lateral * lateral + vertical * vertical)
            stride = min(max(int(SAMPLING_FRACTION * distance / height), 1), n_slices - first)
            _phase_at(segment, x, y, f32(depth + stride * height), g, below)
            _spread(above, below, weight, stride, changes[first], changes[first + stride])
            above, below = below, above
            first += stride


@compiled_part(_nrt=False, **VECTORISED)
def _fade(segment, x, y, weight):
    """Write the weight of a segment's field for each ray; return its least distance from them."""
    start_x, start_y = segment[0], segment[1]
    step_x, step_y = segment[3] - start_x, segment[4] - start_y
    inverse = f32(1.0) / (step_x * step_x + step_y * step_y + f32(1e-6))
    nearest = np.int32(FIELD_RADIUS_NM)  # the least of whole numbers is vector code
    for i in range(len(weight)):
        dx, dy = x[i] - start_x, y[i] - start_y
        along = min(max((dx * step_x + dy * step_y) * inverse, f32(0.0)), f32(1.0))
        dx, dy = dx - along * step_x, dy - along * step_y
        distance = np.sqrt(dx * dx + dy * dy)
        inside = (f32(FIELD_RADIUS_NM) - distance) * f32(1 / (FIELD_RADIUS_NM - FULL_FIELD_NM))
        weight[i] = min(max(inside, f32(0.0)), f32(1.0))
        nearest = min(nearest, np.int32(distance))
    return nearest


@compiled_part(_nrt=False, **VECTORISED)
def _spread(above, below, weight, n_slices, change_at_first, change_after_last):
    """Share the phase between two depths evenly among their slices."""
    fraction = f32(1.0) / f32(n_slices)
    for i in range(len(weight)):
        gained = (below[i] - above[i]) * weight[i] * fraction
        change_at_first[i] += gained
        change_after_last[i] -= gained


@compiled_part(_nrt=False, **VECTORISED)
def _add_rows(row, first_sum, second_sum):
    for i in range(len(row)):
        first_sum[i] += row[i]
        second_sum[i] += row[i]


@compiled_part(_nrt=False, **VECTORISED)
def _phase_at(segment, x, y, z, g, out):
    """Write g.R of a segment in turns at (x, y, z). The cut lies above it, so no ray crosses it."""
    start_x, start_y, end_x, end_y = segment[0], segment[1], segment[3], segment[4]
    az, bz = segment[2] - z, segment[5] - z
    length = np.sqrt((end_x - start_x) ** 2 + (end_y - start_y) ** 2 + (bz - az) ** 2)
    screw, logarithmic = segment[6], segment[7]
    edge_x, edge_y, edge_z = segment[8], segment[9], segment[10]
    gx, gy, gz = g[0], g[1], g[2]
    for i in range(TILE):
        # a and b lead from the point to the two ends.
        ax, ay, bx, by = start_x - x[i], start_y - y[i], end_x - x[i], end_y - y[i]
        a = np.sqrt(ax * ax + ay * ay + (az * az + f32(1e-6)))
        b = np.sqrt(bx * bx + by * by + (bz * bz + f32(1e-6)))
        lateral_dot = ax * bx + ay * by
        half_solid_angle = _arctan2(ax * by - ay * bx, (a + az) * (b + bz) + lateral_dot)
        closeness = max(a * b + lateral_dot + az * bz, f32(2 * CORE_AREA_NM2))
        inverse = f32(1.0) / (closeness * a * b)
        perimeter = a + b + length
        logarithm = _log(f32(0.5) * perimeter * perimeter * inverse * a * b)
        along_g = (gx * ax + gy * ay + gz * az) * b + (gx * bx + gy * by + gz * bz) * a
        gradient = (edge_x * ax + edge_y * ay + edge_z * az) * along_g * inverse
        out[i] = screw * half_solid_angle + logarithmic * logarithm + gradient


@compiled(inline="always", **VECTORISED)
def _arctan2(y, x):
    """The angle to 1e-4, as vector code (Abramowitz and Stegun, 4.4.47)."""
    ratio = min(abs(x), abs(y)) / (max(abs(x), abs(y)) + f32(1e-20))
    square = ratio * ratio
    series = f32(0.0208351) * square - f32(0.0851330)
    series = series * square + f32(0.1801410)
    series = series * square - f32(0.3302995)
    angle = (series * square + f32(0.9998660)) * ratio
    angle = f32(np.pi / 2) - angle if abs(x) < abs(y) else angle
    angle = f32(np.pi) - angle if x < 0 else angle
    return -angle if y < 0 else angle


@compiled(inline="always", **VECTORISED)
def _log(value):
    """The natural logarithm to 1e-4, as vector code (Abramowitz and Stegun, 4.1.43)."""
    bits = f32(value).view(np.int32)
    exponent = f32(np.int32(np.int32(bits >> 23) - np.int32(127)))
    excess = np.int32((bits & 0x007FFFFF) | 0x3F800000).view(f32) - f32(1.0)
    series = f32(0.03215845) * excess - f32(0.13606275)
    series = series * excess + f32(0.28947478)
    series = series * excess - f32(0.49190896)
    return exponent * f32(np.log(2.0)) + (series * excess + f32(0.99949556)) * excess


@compiled(nogil=True, _nrt=False, **VECTORISED)
def add_fault_phases(phase, x, y, slope, first_depth, height, triangles):
    """Add the jumps at stacking faults; a row of `triangles` has three corners, then g.R in turns.

    R moves the side from which the corners run clockwise (with y down) as seen along the beam. The
    other arguments are those of `add_line_phases`.
    """
    for triangle in triangles:
        z = triangle[2], triangle[5], triangle[8]
        corner_x, corner_y = _sheared(triangle, 0, slope[0]), _sheared(triangle, 1, slope[1])
        ux, uy = corner_x[1] - corner_x[0], corner_y[1] - corner_y[0]
        vx, vy = corner_x[2] - corner_x[0], corner_y[2] - corner_y[0]
        area = ux * vy - uy * vx
        if abs(area) < 1e-6:
            continue
        left, right = min(corner_x), max(corner_x)
        for tile in range(len(phase)):
            for i in range(TILE):
                if not left <= x[tile, i] <= right:
                    continue
                dx, dy = x[tile, i] - corner_x[0], y[tile, i] - corner_y[0]
                u, v = (dx * vy - dy * vx) / area, (ux * dy - uy * dx) / area
                if u >= 0 and v >= 0 and u + v < 1:
                    depth = z[0] + u * (z[1] - z[0]) + v * (z[2] - z[0])
                    k = int(np.floor((depth - first_depth) / height))
                    if 0 <= k < phase.shape[1]:
                        phase[tile, k, i] += triangle[9] if area > 0 else -triangle[9]


@compiled(inline="always", **VECTORISED)
def _sheared(triangle, axis, slope):
    """Return x (axis 0) or y of the three corners, as they lie along rays of some slope."""
    first, second = triangle[axis] - slope * triangle[2], triangle[axis + 3] - slope * triangle[5]
    return first, second, triangle[axis + 6] - slope * triangle[8]
