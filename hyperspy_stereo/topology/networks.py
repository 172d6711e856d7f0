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

from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.topology.contacts import Station, find_contacts
from hyperspy_stereo.topology.diagrams import content, relative, sliced_wasserstein

MAX_CONTACT_FRACTION = 0.005  # of the size of a network, within which an end touches a line
N_DEPTH_SAMPLES = 2000  # along all lines, at which two networks are brought to one depth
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
    def of_lines(cls, lines: Sequence[np.ndarray], radius: float) -> LineGraph:
        """Connect polylines (n, 3) wherever an end is within a `radius` of a line."""
        lines = [line[np.diff(arc_length(line), prepend=-1) > 0] for line in lines]
        lines = [line for line in lines if len(line) > 1]
        if not lines:
            return cls(np.zeros((0, 3)), np.zeros((0, 2), int))
        size = float(np.linalg.norm(np.ptp(np.vstack(lines), axis=0)))
        radius = min(radius, MAX_CONTACT_FRACTION * size)
        lines, contacts = _insert_contacts(lines, find_contacts(lines, radius), radius)
        points = np.vstack(lines)
        owners = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
        starts = np.flatnonzero(np.diff(owners) == 0)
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
    if len(graph.edges) == 0 or len(reference.edges) == 0:
        return graph
    points, weights = _sample_edges(graph)
    targets, _ = _sample_edges(reference)
    _, nearest = cKDTree(targets[:, :2]).query(points[:, :2])
    offsets = targets[nearest, 2] - points[:, 2]
    order = np.argsort(offsets)
    median = offsets[order[np.searchsorted(weights[order].cumsum(), weights.sum() / 2)]]
    return graph._replace(points=graph.points + np.array([0, 0, median]))


def _sample_edges(graph: LineGraph) -> tuple[np.ndarray, np.ndarray]:
    """Return close points (n, 3) on all edges, and the length that each point stands for."""
    starts, stops = graph.points[graph.edges.T]
    lengths = np.linalg.norm(stops - starts, axis=1)
    counts = 1 + (N_DEPTH_SAMPLES * lengths / lengths.sum()).astype(int)
    edge = np.repeat(np.arange(len(counts)), counts)
    fractions = (counts.cumsum()[edge] - np.arange(len(edge)) - 0.5) / counts[edge]
    return starts[edge] + fractions[:, None] * (stops - starts)[edge], (lengths / counts)[edge]


def _insert_contacts(
    lines: Sequence[np.ndarray], contacts: list[tuple[Station, Station]], radius: float
) -> tuple[list[np.ndarray], np.ndarray]:
    """Return the lines with a point at each contact, and the pairs (n, 2) of these points."""
    feet: list[list[float]] = [[] for _ in lines]
    for _, station in contacts:
        feet[station.line].append(station.arc)
    arcs, resampled = [], []
    for line, own_feet in zip(lines, feet, strict=True):
        arc = arc_length(line)
        # A point between two contacts of one node would close a tiny loop.
        is_clear = (np.abs(arc[:, None] - own_feet) > radius).all(axis=1)
        arcs.append(np.unique([0, *arc[is_clear], *own_feet, arc[-1]]))
        resampled.append(np.column_stack([np.interp(arcs[-1], arc, axis) for axis in line.T]))
    firsts = np.cumsum([0, *map(len, arcs)])
    indices = [
        firsts[station.line] + np.searchsorted(arcs[station.line], station.arc)
        for contact in contacts
        for station in contact
    ]
    return resampled, np.array(indices, int).reshape(-1, 2)


def _components(pairs: np.ndarray, n_points: int) -> tuple[int, np.ndarray]:
    links = sparse.coo_array((np.ones(len(pairs)), pairs.T), (n_points, n_points))
    return connected_components(links, directed=False)


def _as_diagram(classes: list[tuple[int, tuple[float, float]]]) -> np.ndarray:
    return np.sort(np.reshape([heights for _, heights in classes], (-1, 2)))
