"""The persistent homology of lines in space, as a plane sweeps through them in many directions.

The diagrams of all directions determine a shape (K. Turner, S. Mukherjee and D. M. Boyer,
Information and Inference 3 (2014) 310). With extended persistence, each piece and each loop lives
from its lowest point to its highest, and each branch from its tip to where it meets an older one.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import product
from typing import NamedTuple

import numpy as np
from scipy import sparse
from scipy.sparse.csgraph import connected_components
from scipy.spatial import cKDTree

from hyperspy_stereo.topology.diagrams import content, relative, sliced_wasserstein

# An end touches a line within this fraction of the usual step, and of the size of the network.
CONTACT_STEPS, MAX_CONTACT_FRACTION = 0.75, 0.005
_TOWARDS_NEIGHBOURS = np.array([each for each in product((-1, 0, 1), repeat=3) if each > (0, 0, 0)])
DIRECTIONS = _TOWARDS_NEIGHBOURS / np.linalg.norm(_TOWARDS_NEIGHBOURS, axis=1, keepdims=True)


class Sweep(NamedTuple):
    """The diagrams (n, 2) of one direction, each with the lower height first."""

    pieces: np.ndarray
    loops: np.ndarray
    lower_branches: np.ndarray
    upper_branches: np.ndarray


class LineGraph(NamedTuple):
    """The `points` (n, 3) of some lines, of which those in contact are one, and `edges` (m, 2)."""

    points: np.ndarray
    edges: np.ndarray

    @classmethod
    def of_lines(cls, lines: Sequence[np.ndarray]) -> LineGraph:
        """Connect polylines (n, 3) wherever an end lies on another line, or on its own start."""
        lines = [line for line in lines if np.ptp(line, axis=0).any()]
        if not lines:
            return cls(np.zeros((0, 3)), np.zeros((0, 2), int))
        points = np.vstack(lines)
        owners = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
        starts = np.flatnonzero(np.diff(owners) == 0)
        step = np.median(np.linalg.norm(points[starts + 1] - points[starts], axis=1))
        size = np.linalg.norm(np.ptp(points, axis=0))
        contacts = _find_contacts(
            points, owners, min(CONTACT_STEPS * step, MAX_CONTACT_FRACTION * size)
        )
        _, nodes = _components(contacts, len(points))
        merged = np.column_stack(
            [np.bincount(nodes, axis) / np.bincount(nodes) for axis in points.T]
        )
        edges = np.unique(np.sort(np.column_stack([nodes[starts], nodes[starts + 1]])), axis=0)
        return cls(merged, edges[edges[:, 0] != edges[:, 1]])

    @property
    def betti_numbers(self) -> tuple[int, int]:
        """The numbers of connected pieces, and of independent loops."""
        n_pieces, _ = _components(self.edges, len(self.points))
        return n_pieces, len(self.edges) - len(self.points) + n_pieces

    def sweep(self, direction: np.ndarray) -> Sweep:
        """Return the extended persistence of the height along a direction."""
        from gudhi import SimplexTree

        heights = self.points @ direction
        if len(heights) == 0 or np.ptp(heights) == 0:
            return Sweep(*np.zeros((4, 0, 2)))
        tree = SimplexTree()
        tree.insert_batch(np.arange(len(heights))[None], heights)
        tree.insert_batch(self.edges.T, heights[self.edges].max(axis=1))
        tree.extend_filtration()
        lower, upper, rising, falling = tree.extended_persistence()
        pieces = [each for each in rising + falling if each[0] == 0]
        loops = [each for each in rising + falling if each[0] == 1]
        return Sweep(*map(_as_diagram, (pieces, loops, lower, upper)))


def compare_graphs(one: LineGraph, other: LineGraph) -> float:
    """Return the fraction of their diagrams in which two networks differ, from 0 to 1."""
    totals = np.zeros(3)
    for direction in DIRECTIONS:
        for first, second in zip(one.sweep(direction), other.sweep(direction), strict=True):
            totals += sliced_wasserstein(first, second), content(first), content(second)
    return float(relative(*totals))


def align_depths(graph: LineGraph, reference: LineGraph) -> LineGraph:
    """Move a network to the depth of the lines that have the same images: z has no origin."""
    if len(graph.points) == 0 or len(reference.points) == 0:
        return graph
    _, nearest = cKDTree(reference.points[:, :2]).query(graph.points[:, :2])
    offset = np.median(reference.points[nearest, 2] - graph.points[:, 2])
    return graph._replace(points=graph.points + np.array([0, 0, offset]))


def _find_contacts(points: np.ndarray, owners: np.ndarray, radius: float) -> np.ndarray:
    """Return pairs (n, 2) of an end and the nearest point of each line that it touches."""
    is_first = np.diff(owners, prepend=-1) != 0
    is_end = is_first | np.roll(is_first, -1)
    ends, contacts = np.flatnonzero(is_end), []
    for end, neighbours in zip(
        ends, cKDTree(points).query_ball_point(points[ends], radius), strict=True
    ):
        near = np.array(neighbours)
        near = near[(near != end) & (is_end[near] | (owners[near] != owners[end]))]
        near = near[np.argsort(np.linalg.norm(points[near] - points[end], axis=1))]
        contacts += [(end, point) for point in near[np.unique(owners[near], return_index=True)[1]]]
    return np.array(contacts, int).reshape(-1, 2)


def _components(pairs: np.ndarray, n_points: int) -> tuple[int, np.ndarray]:
    links = sparse.coo_array((np.ones(len(pairs)), pairs.T), (n_points, n_points))
    return connected_components(links, directed=False)


def _as_diagram(classes: list[tuple[int, tuple[float, float]]]) -> np.ndarray:
    return np.sort(np.reshape([heights for _, heights in classes], (-1, 2)))
