"""The phase g.R of one straight segment along the rays of a tile: the inner loop of `displacement`.

The rays are vertical. The cut of the segment lies above it, so that no ray crosses the cut.
"""

from __future__ import annotations

import math

from hyperspy_stereo.simulation.contrast.lanes import (
    APPROXIMATE,
    LANES,
    Code,
    FloatArray,
    Index,
    IndexArray,
    Lanes,
    generated,
    where,
)
from hyperspy_stereo.simulation.contrast.row_propagation import TILE

# Where the row of a segment has its ends in nm, the strengths in turns of the three terms of its
# field (the solid angle, the logarithm, and the gradient, which is a vector), and its length in nm.
START_X, START_Y, START_Z, END_X, END_Y, END_Z = range(6)
SOLID_ANGLE, LOGARITHM, GRADIENT_X, GRADIENT_Y, GRADIENT_Z, LENGTH = range(6, 12)

CORE_AREA_NM2 = 0.05  # keeps rays through a core finite
MIN_SQUARED_DISTANCE_NM2 = 1e-6  # keeps rays through an end finite

# Abramowitz and Stegun, 4.4.47 and 4.1.43; the highest power comes first.
ARCTAN_SERIES = 0.0208351, -0.085133, 0.180141, -0.3302995, 0.999866
LOG_SERIES = 0.03215845, -0.13606275, 0.28947478, -0.49190896, 0.99949556


@generated(APPROXIMATE)
def add_segment(
    code: Code,
    segment: FloatArray,
    x: FloatArray,
    y: FloatArray,
    g: FloatArray,
    weight: FloatArray,
    samples: tuple[IndexArray, FloatArray, FloatArray],
    count: Index,
    changes: FloatArray,
) -> None:
    """Sample the phase of a segment at some depths, and spread it over the slices between them.

    Parameters
    ----------
    segment : (12,) array
        Row of the segment, with its length.
    x, y, weight : (TILE,) array
        Position of each ray in nm, and the factor on its phase.
    g : (3,) array
        Reflection in 1/nm.
    samples : (array, array, array)
        For each interval of slices, its first slice, the depth of its lower end in nm, and one over
        its number of slices. The first interval has the factor 0, and only gives the depth at
        which the second begins.
    count : int
        Number of intervals.
    changes : (n_slices + 1, TILE) array
        By how much the turns per slice differ from those of the slice above; it is added to.
    """
    first_slices, depths, fractions = samples
    lanes = range(0, TILE, LANES)
    fields = {lane: _FieldAlongRays(segment, x.lanes(lane), y.lanes(lane), g) for lane in lanes}
    phase_above = {lane: code.variable() for lane in lanes}
    rate_above = {lane: code.variable() for lane in lanes}
    with code.loop(0, count) as interval:
        start_below = segment.repeated(START_Z) - depths.repeated(interval)
        end_below = segment.repeated(END_Z) - depths.repeated(interval)
        change = changes.starting_at(first_slices[interval] * TILE)
        for lane in lanes:
            phase = fields[lane].phase_at(start_below, end_below)
            fraction = weight.lanes(lane) * fractions.repeated(interval)
            rate = (phase - phase_above[lane].lanes) * fraction
            change.add(lane, rate - rate_above[lane].lanes)
            phase_above[lane].lanes = phase
            rate_above[lane].lanes = rate


class _FieldAlongRays:
    """The field of a segment along some rays; what does not depend on depth is computed once.

    The vectors a and b lead from a point of a ray to the start and to the end of the segment.
    """

    def __init__(self, segment: FloatArray, x: Lanes, y: Lanes, g: FloatArray) -> None:
        self.segment = segment
        self.g = g
        ax, ay = segment.repeated(START_X) - x, segment.repeated(START_Y) - y
        bx, by = segment.repeated(END_X) - x, segment.repeated(END_Y) - y
        # The lateral parts of products of vectors.
        self.a_dot_a = ax * ax + ay * ay + MIN_SQUARED_DISTANCE_NM2
        self.b_dot_b = bx * bx + by * by + MIN_SQUARED_DISTANCE_NM2
        self.a_dot_b = ax * bx + ay * by
        self.a_cross_b = ax * by - ay * bx
        self.g_dot_a = g.repeated(0) * ax + g.repeated(1) * ay
        self.g_dot_b = g.repeated(0) * bx + g.repeated(1) * by
        self.edge_dot_a = segment.repeated(GRADIENT_X) * ax + segment.repeated(GRADIENT_Y) * ay

    def phase_at(self, az: Lanes, bz: Lanes) -> Lanes:
        """Return g.R in turns at the depth `az` nm above the start and `bz` nm above the end."""
        segment = self.segment
        a = (self.a_dot_a + az * az).sqrt()
        b = (self.b_dot_b + bz * bz).sqrt()
        half_solid_angle = _arctan2(self.a_cross_b, (a + az) * (b + bz) + self.a_dot_b)

        ab = a * b
        closeness = (ab + self.a_dot_b + az * bz).at_least(2 * CORE_AREA_NM2)
        inverse = 1 / (closeness * ab)  # one division serves both terms below
        perimeter = a + b + segment.repeated(LENGTH)
        logarithm = _log(perimeter * perimeter * ab * 0.5 * inverse)

        gz = self.g.repeated(2)
        along_g = (self.g_dot_a + gz * az) * b + (self.g_dot_b + gz * bz) * a
        gradient = (self.edge_dot_a + segment.repeated(GRADIENT_Z) * az) * along_g * inverse
        return (
            gradient
            + segment.repeated(SOLID_ANGLE) * half_solid_angle
            + segment.repeated(LOGARITHM) * logarithm
        )


def _arctan2(y: Lanes, x: Lanes) -> Lanes:
    """Return the angle of (x, y) to 1e-4 rad."""
    width, height = abs(x), abs(y)
    is_steep = width < height
    ratio = where(is_steep, width, height) / width.at_least(height + 1e-20)
    angle = (ratio * ratio).polynomial(*ARCTAN_SERIES) * ratio
    angle = where(is_steep, math.pi / 2 - angle, angle)
    angle = where(x < 0, math.pi - angle, angle)
    return angle * where(y < 0, -1, 1)


def _log(x: Lanes) -> Lanes:
    """Return the natural logarithm of positive values to 1e-4."""
    mantissa, exponent = x.mantissa_and_exponent()
    return (mantissa - 1).polynomial(*LOG_SERIES, exponent * math.log(2))
