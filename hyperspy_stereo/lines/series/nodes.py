"""The places at which the lines of a series end, alone or on each other."""

from __future__ import annotations

from collections import Counter
from itertools import product
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.record.point_values import COINCIDENT_PX
from hyperspy_stereo.lines.series.record import fitted_pixel_size, is_by_geometry

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

INDEX_TOLERANCE = 1e-3
HEADING_PX = 3.0, 12.0  # from a node, between which an arm has its direction; nearer, it was bent
AXIS_WEIGHTS = np.array([1, 1, 0.3])  # of x, y and z in a direction, as depths are less certain
MAX_CROSSING_TURN_DEG = 20.0  # nine in ten stretches of fitted lines turn by less
MAX_RESOLVED_ARMS = 4  # of a junction in micrographs; more belong to several nodes
MIN_RESOLVED_PROBABILITY = 0.9  # below it, a fifth or more of the junctions are false
UNRESOLVED = "unresolved"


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
        return 2 * len(self.senses) - int(np.count_nonzero(self.senses))

    def excess(self, burgers: np.ndarray) -> np.ndarray:
        """Return the sum of the vectors (N, 3) that lead away, which is 0 if b is conserved."""
        return self.senses @ burgers[self.points]

    def keeps_vectors(self, burgers: np.ndarray) -> bool:
        """Return whether every line that comes in goes on with its own vector (N, 3)."""
        outwards = (self.senses[:, None] * burgers[self.points]).round(3)
        return np.array_equal(outwards[np.lexsort(outwards.T)], -outwards[np.lexsort(-outwards.T)])


def can_add_up(vectors: np.ndarray, has_open_sign: np.ndarray) -> bool:
    """Return whether vectors (n, 3) add up to zero, with either sign for some of them (n,)."""
    signs = np.array(list(product(*[(1, -1) if is_open else (1,) for is_open in has_open_sign])))
    return bool((np.abs(signs @ vectors) < INDEX_TOLERANCE).all(axis=1).any())


def find_nodes(network: LineSet) -> list[Node]:
    """Return a node for each position at which any line ends."""
    is_first = np.diff(network.line_index, prepend=-1) != 0
    senses = is_first.astype(int) - np.roll(is_first, -1)
    tolerance = COINCIDENT_PX * network.pixel_size
    ends = network.points[senses != 0]
    # Few points have the x of an end, and a tree of all points would delay each correction.
    x = network.points[:, 0]
    x_of_ends = np.append(np.sort(ends[:, 0]), np.inf)
    nearby = np.flatnonzero(x_of_ends[np.searchsorted(x_of_ends, x - tolerance)] <= x + tolerance)
    groups = cKDTree(network.points[nearby]).query_ball_point(ends, tolerance, return_sorted=True)
    distinct = [nearby.take(group) for group in sorted(set(map(tuple, groups)))]
    return [Node(points, senses[points]) for points in distinct]


def is_unresolved(network: LineSet, point: int, n_arms: int) -> bool:
    """Return whether a series leaves open if the arms of the node at a point join, or how."""
    if network.series is None or n_arms <= 2:
        return False
    is_knot = n_arms > MAX_RESOLVED_ARMS and is_by_geometry(network)
    return is_knot or network.series.junctions[point] < MIN_RESOLVED_PROBABILITY


def find_crossings(network: LineSet) -> np.ndarray:
    """Return which points (N,) of a series are in nodes at which lines merely pass each other.

    Each line keeps its vector there, and its direction. A kink shows that lines have reacted,
    also if their product is too short to be seen.
    """
    is_crossing = np.zeros(len(network.points), bool)
    if is_by_geometry(network):  # it gives no node to lines that pass each other
        return is_crossing
    vectors = np.nan_to_num(likeliest_vectors(network))
    lines = network.lines
    for node in find_nodes(network):
        if node.n_branches > 3 and node.keeps_vectors(vectors):
            ends = zip(network.line_index[node.points], node.senses, strict=True)
            arms = [lines[line][::sense] for line, sense in ends if sense]
            turn = _measure_turn(arms, fitted_pixel_size(network))
            is_crossing[node.points] = turn < MAX_CROSSING_TURN_DEG
    return is_crossing


def find_cuts(network: LineSet) -> list[Node]:
    """Return the nodes at which a series has cut a line because its visibility changes there."""
    if network.series is None:
        return []
    return [
        node
        for node in find_nodes(network)
        if node.n_branches == len(set(network.line_index[node.points])) == 2
        and not network.series.junctions[node.points].any()
    ]


def find_forks(network: LineSet) -> np.ndarray:
    """Return which points (N,) of a series are in nodes that some vector does not pass through.

    At the other nodes of three or more arms, each arm has a partner with the same ±b.
    """
    vectors = np.nan_to_num(likeliest_vectors(network)).round(3)
    is_fork = np.zeros(len(network.points), bool)
    for node in find_nodes(network):
        if node.n_branches > 2:
            of_ends = vectors[node.points[node.senses != 0]]
            n_arms = Counter(max(tuple(uvw), tuple(-uvw)) for uvw in of_ends)
            is_fork[node.points] = any(count % 2 for count in n_arms.values())
    return is_fork


def _measure_turn(arms: list[np.ndarray], pixel_size: float) -> float:
    """Return the largest angle by which an arm turns into its straightest continuation, degrees."""
    chords = []
    for arm in arms:
        along = arc_length(arm) / pixel_size
        limits = np.minimum(HEADING_PX, (along[-1] / 4, along[-1]))
        inner, outer = np.transpose([np.interp(limits, along, axis) for axis in arm.T])
        chords.append(AXIS_WEIGHTS * (outer - inner))
    headings = chords / (np.linalg.norm(chords, axis=1, keepdims=True) + 1e-300)
    cosine = np.max(-headings @ headings.T, axis=1).min()
    return float(np.degrees(np.arccos(np.clip(cosine, -1, 1))))


def find_open_nodes(network: LineSet) -> list[Node]:
    """Return the nodes that a series has marked as open."""
    if network.series is None or network.series.is_open is None:
        return []
    open_points = set(np.flatnonzero(network.series.is_open).tolist())
    return [node for node in find_nodes(network) if open_points.intersection(node.points.tolist())]


def find_incomplete_nodes(network: LineSet) -> list[Node]:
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


def likeliest_vectors(network: LineSet) -> np.ndarray:
    """Return the vector (N, 3) at each point, also if it is unsure; NaN if it was never fitted."""
    series = network.series
    assert series is not None and network.burgers is not None
    if len(series.candidates) == 0:
        return network.burgers
    likeliest = series.candidates[series.probability.argmax(axis=1)]
    likeliest = np.where(series.probability.any(axis=1, keepdims=True), likeliest, np.nan)
    return np.where(np.isnan(network.burgers), likeliest, network.burgers)
