"""Images without tilts that could not be placed on the others, and the lines that they show.

Such an image lies beside the placed ones in the plane of the network. Its lines may be the same
dislocations once more, so that they count for no density and no class.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.record import is_in_each_field

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet


def find_placed_images(network: LineSet) -> np.ndarray:
    """Return which recordings (S,) of a series are placed on each other."""
    if (is_placed := SeriesMetadata(network).is_placed) is not None:
        return np.array(is_placed, bool)
    n_recordings = 0 if network.series is None else len(network.series.steps)
    return np.ones(n_recordings, bool)


def name_unplaced_images(network: LineSet) -> list[str]:
    """Return the names of the images that are not placed."""
    unplaced = np.flatnonzero(~find_placed_images(network)).tolist()
    return [SeriesMetadata(network).names[index] for index in unplaced]


def find_unplaced_lines(network: LineSet) -> np.ndarray:
    """Return which lines (n_lines,) are seen only in an image that is not placed."""
    is_placed = find_placed_images(network)
    if network.series is None or is_placed.all():
        return np.zeros(network.n_lines, bool)
    is_inside = is_in_each_field(network.series.positions, network.series.shapes)
    is_in_unplaced = is_inside[:, ~is_placed].any(axis=1)
    return np.bincount(network.line_index, is_in_unplaced, network.n_lines) > 0
