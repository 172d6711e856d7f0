"""The places at which the lines of a series end, alone or on each other."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.lines.record.point_values import COINCIDENT_PX

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork


class Node(NamedTuple):
    """The `points` of a network that coincide, and the `senses` of their lines there.

    The sense is 1 for a line that begins in the node, -1 for one that ends, and 0 for one that
    passes.
    """

    points: np.ndarray
    senses: np.ndarray

    @property
    def n_branches(self) -> int:
        """In how many directions lines lead away."""
        return int(np.sum(2 - np.abs(self.senses)))

    def excess(self, burgers: np.ndarray) -> np.ndarray:
        """Return the sum of the vectors (N, 3) that lead away, which is 0 if b is conserved."""
        return self.senses @ burgers[self.points]

    def is_crossing(self, burgers: np.ndarray) -> bool:
        """Return whether every line that comes in goes on with its own vector (N, 3)."""
        outwards = (self.senses[:, None] * burgers[self.points]).round(3)
        return np.array_equal(outwards[np.lexsort(outwards.T)], -outwards[np.lexsort(-outwards.T)])


def find_nodes(network: DislocationNetwork) -> list[Node]:
    """Return a node for each position at which any line ends."""
    is_first = np.diff(network.line_index, prepend=-1) != 0
    senses = is_first.astype(int) - np.roll(is_first, -1)
    tolerance = COINCIDENT_PX * network.pixel_size
    groups = cKDTree(network.points).query_ball_point(network.points[senses != 0], tolerance)
    distinct = sorted({tuple(sorted(group)) for group in groups})
    return [Node(points, senses[points]) for points in map(np.array, distinct)]


def find_open_nodes(network: DislocationNetwork) -> list[Node]:
    """Return the nodes that a series has marked as open."""
    if network.series is None or network.series.is_open is None:
        return []
    return [node for node in find_nodes(network) if network.series.is_open[node.points].any()]


def find_incomplete_nodes(network: DislocationNetwork) -> list[Node]:
    """Return the open nodes of a series, and junctions that have lost an arm, also near a face."""
    series = network.series
    if series is None or series.is_open is None:
        return []
    return [
        node
        for node in find_nodes(network)
        if series.is_open[node.points].any()
        or (node.n_branches == 2 and series.junctions[node.points].any())
    ]


def likeliest_vectors(network: DislocationNetwork) -> np.ndarray:
    """Return the vector (N, 3) at each point, also if it is unsure; NaN if it was never fitted."""
    series = network.series
    assert series is not None and network.burgers is not None
    if len(series.candidates) == 0:
        return network.burgers
    likeliest = series.candidates[series.probability.argmax(axis=1)]
    likeliest = np.where(series.probability.any(axis=1, keepdims=True), likeliest, np.nan)
    return np.where(np.isnan(network.burgers), likeliest, network.burgers)
