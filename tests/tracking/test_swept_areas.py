"""Areas and speeds of lines that move in space."""

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.tracking.time_series import TimeSeries

S = np.linspace(0, 1, 201)
CIRCLE = np.cos(2 * np.pi * S), np.sin(2 * np.pi * S)
MOVES = {  # before, after, area, speed
    "bows into an S": ((100 * S, 0, 0), (100 * S, 5 * np.sin(2 * np.pi * S), 0), 318, 3.1),
    "pivots": ((100 * S, 0, 0), (100 * S, 10 * S - 5, 0), 250, 2.5),
    "inclined": ((0, 90 * S, 90 * S), (5, 90 * S, 90 * S), 636, 5),
    "sinks": ((100 * S, 0, 0), (100 * S, 0, 7), 700, 7),
    "loop moves": (
        (40 * CIRCLE[0], 40 * CIRCLE[1], 0),
        (40 * CIRCLE[0] + 3, 40 * CIRCLE[1], 0),
        480,
        1.91,
    ),
    "loop grows": (
        (20 * CIRCLE[0], 0, 20 * CIRCLE[1]),
        (24 * CIRCLE[0], 0, 24 * CIRCLE[1]),
        553,
        4,
    ),
    "half is lost": ((100 * S, 0, 0), (50 - 50 * S, 4, 0), 200, 4),
}


def line(coordinates):
    points = np.column_stack(np.broadcast_arrays(*coordinates))
    return DislocationNetwork(points, np.zeros(len(points)), units="nm", pixel_size=2.0)


@pytest.mark.parametrize("name", MOVES)
def test_area_and_speed(name):
    before, after, area, speed = MOVES[name]
    moved = TimeSeries([line(before), line(after)]).link().iloc[1]
    assert (moved.swept, moved.speed) == pytest.approx((area, speed), rel=0.025)
