"""The angle between a line and its Burgers vector, point by point."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.series.depthless import lacks_depth
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.record import fitted_pixel_size

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

MAX_SCREW_DEG, MIN_EDGE_DEG = 30.0, 60.0  # a line between these is mixed
HALF_CHORD_PX = 4.0  # before and after a point: the chord evens out the noise of the depths


def measure_character(network: LineSet) -> np.ndarray:
    """Return the degrees (N,) from 0 for a screw to 90 for an edge; NaN without a vector."""
    assert network.crystal_frame is not None
    vectors = network.split_by_line(vectors_up_to_sign(network) @ network.crystal_frame.cell)
    size = fitted_pixel_size(network)
    angles = [character_along(*each, size) for each in zip(network.lines, vectors, strict=True)]
    return np.where(lacks_depth(network), np.nan, np.concatenate([np.zeros(0), *angles]))


def character_along(points: np.ndarray, burgers: np.ndarray, pixel_size: float) -> np.ndarray:
    """Return the degrees (n,) of one line (n, 3), for one vector or for that at each point."""
    along = arc_length(points)
    stations = along + HALF_CHORD_PX * pixel_size * np.array([[-1], [1]])
    before, after = np.stack([np.interp(stations, along, axis) for axis in points.T], axis=-1)
    chords = after - before
    across = np.linalg.norm(np.cross(chords, burgers), axis=1)
    angles = np.degrees(np.arctan2(across, np.abs(np.sum(chords * burgers, axis=1))))
    return np.where(chords.any(axis=1), angles, np.nan)
