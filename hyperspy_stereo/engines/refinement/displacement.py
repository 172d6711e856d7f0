"""The phase g.R that rays gain from straight segments of dislocations, fast enough to fit with.

Isotropic elasticity (J. P. Hirth and J. Lothe, Theory of Dislocations, 1982, chapter 4), in single
precision. `simulation.contrast.segment_field` has the same fields exactly.
"""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.engines.refinement.kernels.segment_phase import (
    END_X,
    END_Y,
    END_Z,
    GRADIENT_X,
    LENGTH,
    LOGARITHM,
    SOLID_ANGLE,
    START_X,
    START_Y,
    START_Z,
    add_segment,
)
from hyperspy_stereo.runtime.compiled import compiled, compiled_part
from hyperspy_stereo.simulation.contrast.row_propagation import TILE, VECTORISED, extremes

# The field of a segment fades out between these distances in the image. Further away it only bends
# the foil, and the faces screen it; without a limit the work would grow faster than the area.
FULL_FIELD_NM, FIELD_RADIUS_NM = 45.0, 90.0
SAMPLING_FRACTION = 0.45  # of the distance from a segment: the step at which its field is sampled
# Consecutive segments are replaced by their chord up to this fraction of the distance from a tile.
# That changes the contrast by about 2 %; with 0, every segment counts by itself.
CHORD_FRACTION = 0.6
# Of the length of those segments. The chord of a loop or a hairpin would shrink to nothing, and the
# strength of its logarithm grow without limit.
MIN_CHORD_FRACTION = 0.5
SHEAR_MARGIN_NM = 45.0  # more than the slope of the rays can move a segment in the image

f32 = np.float32
Box = tuple[float, float, float, float]  # lowest and highest x, lowest and highest y, in nm


def segment_table(
    points: np.ndarray, burgers: np.ndarray, g: np.ndarray, poisson_ratio: float
) -> np.ndarray:
    """Return a row (n - 1, 11) for each step of a polyline (n, 3) with a Burgers vector in nm.

    A row has the start, the end, and the strengths in turns of the three terms of the field: one of
    the solid angle, one of the logarithm, and three of its gradient.
    """
    table = np.empty((len(points) - 1, LENGTH), f32)  # the length is added after shearing
    # Copies of one type, for which the kernel is compiled once.
    arrays = [np.array(each, float, order="C") for each in (points, burgers, g)]
    _fill_table(*arrays, poisson_ratio, table)
    return table


@compiled(_nrt=False)
def _fill_table(
    points: np.ndarray, burgers: np.ndarray, g: np.ndarray, poisson_ratio: float, table: np.ndarray
) -> None:
    for number in range(len(table)):
        start, end, row = points[number], points[number + 1], table[number]
        squared_length = screw = edge_along_g = 0.0
        for i in range(3):
            j, k = (i + 1) % 3, (i + 2) % 3
            edge = (end[j] - start[j]) * burgers[k] - (end[k] - start[k]) * burgers[j]
            edge /= 8 * np.pi * (1 - poisson_ratio)
            row[START_X + i] = start[i]
            row[END_X + i] = end[i]
            row[GRADIENT_X + i] = edge
            squared_length += (end[i] - start[i]) ** 2
            screw += g[i] * burgers[i] / (2 * np.pi)
            edge_along_g += g[i] * edge
        row[SOLID_ANGLE] = screw
        row[LOGARITHM] = (1 - 2 * poisson_ratio) * edge_along_g / (np.sqrt(squared_length) + 1e-6)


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
    sheared = np.empty((len(segments), LENGTH + 1), f32)
    n_near = _shear_near_segments(segments, x, y, slope, sheared)

    n_levels = phase.shape[1] + 1
    chord = np.empty(LENGTH + 1, f32)
    weight = np.empty(TILE, f32)
    samples = np.empty(n_levels, np.int64), np.empty(n_levels, f32), np.empty(n_levels, f32)
    changes = np.zeros((n_levels, TILE), f32)  # of the phase per slice, from one to the next
    buffers = chord, weight, samples, changes
    _add_to_tiles(phase, x, y, first_depth, height, sheared[:n_near], g, CHORD_FRACTION, buffers)


@compiled(nogil=True, _nrt=False, **VECTORISED)
def _shear_near_segments(
    segments: np.ndarray, x: np.ndarray, y: np.ndarray, slope: np.ndarray, sheared: np.ndarray
) -> int:
    """Write the segments near the rays, sheared until these are vertical; return their number."""
    left, right, low, high = _bounding_box(x[0], y[0])
    for tile in range(1, len(x)):
        box = _bounding_box(x[tile], y[tile])
        left, right = min(left, box[0]), max(right, box[1])
        low, high = min(low, box[2]), max(high, box[3])

    n_near = 0
    for segment in segments:
        if _gap(segment, (left, right, low, high)) < FIELD_RADIUS_NM + SHEAR_MARGIN_NM:
            row = sheared[n_near]
            for i in range(LENGTH):
                row[i] = segment[i]
            for axis in range(2):
                row[START_X + axis] -= row[START_Z] * slope[axis]
                row[END_X + axis] -= row[END_Z] * slope[axis]
            row[LENGTH] = _span(row, row)
            n_near += 1
    return n_near


@compiled(nogil=True, _nrt=False, **VECTORISED)
def _add_to_tiles(
    phase: np.ndarray,
    x: np.ndarray,
    y: np.ndarray,
    first_depth: float,
    height: float,
    segments: np.ndarray,
    g: np.ndarray,
    chord_fraction: float,
    buffers: tuple,
) -> None:
    chord, weight, samples, changes = buffers
    n_slices = phase.shape[1]
    for tile in range(len(phase)):
        box = _bounding_box(x[tile], y[tile])
        number = 0
        while number < len(segments):
            gap = _gap(segments[number], box)
            if gap >= FIELD_RADIUS_NM:
                number += 1
                continue
            number = _join_into_chord(segments, number, box, gap, chord_fraction, chord)
            lateral = _fade(chord, x[tile], y[tile], weight)
            if lateral < FIELD_RADIUS_NM:
                count = _choose_samples(chord, lateral, first_depth, height, n_slices, samples)
                add_segment(chord, x[tile], y[tile], g, weight, samples, count, changes)

        # The running sum of the changes is the phase of each slice.
        for k in range(n_slices):
            _add_rows(changes[k], changes[k + 1], phase[tile, k])
        for k in range(len(changes)):
            for i in range(TILE):
                changes[k, i] = 0


@compiled_part(_nrt=False, **VECTORISED)
def _join_into_chord(
    segments: np.ndarray, first: int, box: Box, gap: float, fraction: float, chord: np.ndarray
) -> int:
    """Write the chord of the `first` segment and of those that continue it; return the next one.

    The chord stays shorter than a `fraction` of its distance from the box; `gap` is that of the
    first segment.
    """
    for i in range(LENGTH + 1):
        chord[i] = segments[first, i]
    logarithm_times_length = chord[LOGARITHM] * chord[LENGTH]
    path_length = chord[LENGTH]
    for number in range(first + 1, len(segments)):
        segment = segments[number]
        is_same_line = (
            segment[START_X] == chord[END_X]
            and segment[START_Y] == chord[END_Y]
            and segment[START_Z] == chord[END_Z]
            and segment[SOLID_ANGLE] == chord[SOLID_ANGLE]
        )
        if not is_same_line:
            return number
        gap = min(gap, _gap(segment, box))
        if chord[LENGTH] + segment[LENGTH] >= fraction * gap:
            return number
        path_length += segment[LENGTH]
        if _span(chord, segment) < MIN_CHORD_FRACTION * path_length:
            return number
        for axis in range(3):
            chord[END_X + axis] = segment[END_X + axis]
            chord[GRADIENT_X + axis] += segment[GRADIENT_X + axis]
        logarithm_times_length += segment[LOGARITHM] * segment[LENGTH]
        chord[LENGTH] = _span(chord, chord)
        chord[LOGARITHM] = logarithm_times_length / (chord[LENGTH] + f32(1e-6))
    return len(segments)


@compiled(inline="always", **VECTORISED)
def _choose_samples(
    segment: np.ndarray,
    lateral: np.int32,
    first_depth: float,
    height: float,
    n_slices: int,
    samples: tuple[np.ndarray, np.ndarray, np.ndarray],
) -> int:
    """Write the `samples` of `add_segment`, which are sparser far from it; return their number.

    The segment is `lateral` nm from the nearest ray.
    """
    first_slices, depths, fractions = samples
    top = min(segment[START_Z], segment[END_Z])
    bottom = max(segment[START_Z], segment[END_Z])
    first_slices[0] = 0
    depths[0] = first_depth
    fractions[0] = 0
    count = 1
    first = 0
    while first < n_slices:
        depth = first_depth + first * height
        vertical = max(top - depth, depth - bottom, 0.0)
        distance = np.sqrt(f32(lateral * lateral + vertical * vertical))
        stride = min(max(int(SAMPLING_FRACTION / height * distance), 1), n_slices - first)
        first_slices[count] = first
        depths[count] = depth + stride * height
        fractions[count] = f32(1) / f32(stride)
        first += stride
        count += 1
    return count


@compiled_part(_nrt=False, **VECTORISED)
def _bounding_box(x: np.ndarray, y: np.ndarray) -> Box:
    return extremes(x) + extremes(y)


@compiled_part(_nrt=False, **VECTORISED)
def _span(first: np.ndarray, last: np.ndarray) -> float:
    """Return the distance from the start of one segment to the end of another, nm."""
    dx = last[END_X] - first[START_X]
    dy = last[END_Y] - first[START_Y]
    dz = last[END_Z] - first[START_Z]
    return np.sqrt(dx**2 + dy**2 + dz**2)


@compiled_part(_nrt=False, **VECTORISED)
def _gap(segment: np.ndarray, box: Box) -> float:
    """Return the distance in the image between a box and the bounding box of a segment, nm."""
    left, right, low, high = box
    x = segment[START_X], segment[END_X]
    y = segment[START_Y], segment[END_Y]
    dx = max(min(x[0], x[1]) - right, left - max(x[0], x[1]), f32(0))
    dy = max(min(y[0], y[1]) - high, low - max(y[0], y[1]), f32(0))
    return np.sqrt(dx * dx + dy * dy)


@compiled_part(_nrt=False, **VECTORISED)
def _fade(segment: np.ndarray, x: np.ndarray, y: np.ndarray, weight: np.ndarray) -> np.int32:
    """Write the weight of a segment's field for each ray; return its least distance from them."""
    start_x, start_y = segment[START_X], segment[START_Y]
    step_x, step_y = segment[END_X] - start_x, segment[END_Y] - start_y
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
def _add_rows(row: np.ndarray, first_sum: np.ndarray, second_sum: np.ndarray) -> None:
    for i in range(len(row)):
        first_sum[i] += row[i]
        second_sum[i] += row[i]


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
