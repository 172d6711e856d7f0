"""Lines in space as a graph: its pieces and loops, and how far in depth each of them reaches.

With extended persistence, each piece and each loop lives from its lowest point to its highest, and
each branch from its tip to where it meets an older one.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy import sparse
from scipy.sparse.csgraph import connected_components

from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.topology.contacts import Station, find_contacts

MAX_CONTACT_FRACTION = 0.005  # of the size of a network, within which an end touches a line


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
        _, nodes = label_components(contacts, len(points))
        merged = np.column_stack(
            [np.bincount(nodes, axis) / np.bincount(nodes) for axis in points.T]
        )
        edges = np.unique(np.sort(np.column_stack([nodes[starts], nodes[starts + 1]])), axis=0)
        return cls(merged, edges[edges[:, 0] != edges[:, 1]])

    @property
    def length(self) -> float:
        """The length of all lines."""
        starts, stops = self.points[self.edges.T]
        return float(np.linalg.norm(stops - starts, axis=1).sum())

    @property
    def n_junctions(self) -> int:
        """The number of points at which three or more arms meet."""
        return int(np.sum(np.bincount(self.edges.ravel()) > 2))

    @property
    def betti_numbers(self) -> tuple[int, int]:
        """The numbers of connected pieces, and of independent loops."""
        n_pieces, _ = label_components(self.edges, len(self.points))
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


def label_components(pairs: np.ndarray, n_points: int) -> tuple[int, np.ndarray]:
    """Return the number of components that some pairs (n, 2) connect, and that of each point."""
    links = sparse.coo_array((np.ones(len(pairs)), pairs.T), (n_points, n_points))
    return connected_components(links, directed=False)


def _as_diagram(classes: list[tuple[int, tuple[float, float]]]) -> np.ndarray:
    return np.sort(np.reshape([heights for _, heights in classes], (-1, 2)))
