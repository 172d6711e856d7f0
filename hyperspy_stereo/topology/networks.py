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
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import arc_length

MAX_CONTACT_FRACTION = 0.005  # of the size of a network, within which an end touches a line
MIN_LOOP_RADII = 4.0  # length of a line between its end and a point at which it touches itself
MAX_SMOOTH_TURN_RAD = 0.7  # a larger turn between two steps is a corner, and no sampled curve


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


class Station(NamedTuple):
    """A position on a `line`, at a length `arc` from its start."""

    line: int
    arc: float


def find_contacts(lines: Sequence[np.ndarray], radius: float) -> list[tuple[Station, Station]]:
    """Return each end with the nearest position on each line (n, 3) that is within a radius."""
    arcs = [arc_length(line) for line in lines]
    ends = [Station(number, arc[side]) for number, arc in enumerate(arcs) for side in (0, -1)]
    tips = np.vstack([line[[0, -1]] for line in lines])
    tree = cKDTree(tips)
    contacts = []
    for number, (line, arc) in enumerate(zip(lines, arcs, strict=True)):
        steps = np.diff(line, axis=0)
        lengths = np.diff(arc)
        sagittas = _estimate_sagittas(steps, lengths)
        nearby = tree.query_ball_point(line[:-1] + steps / 2, lengths / 2 + sagittas + radius)
        for end in sorted(set().union(*nearby)):
            offsets = tips[end] - line[:-1]
            fractions = np.clip(np.sum(offsets * steps, axis=1) / lengths**2, 0, 1)
            distances = np.linalg.norm(offsets - fractions[:, None] * steps, axis=1)
            feet = arc[:-1] + fractions * lengths
            is_touched = distances <= radius + 4 * sagittas * fractions * (1 - fractions)
            if ends[end].line == number:
                is_touched &= np.abs(feet - ends[end].arc) > MIN_LOOP_RADII * radius
            if is_touched.any():
                foot = feet[is_touched][distances[is_touched].argmin()]
                nearer_end = arc[-1] * round(foot / arc[-1])
                is_at_end = abs(foot - nearer_end) <= radius
                contacts.append((ends[end], Station(number, nearer_end if is_at_end else foot)))
    return contacts


def _estimate_sagittas(steps: np.ndarray, lengths: np.ndarray) -> np.ndarray:
    """Return by how much a smooth curve departs from the middle of each of its chords (n, 3)."""
    if len(steps) < 2:
        return np.zeros(1)
    turns = np.linalg.norm(np.diff(steps / lengths[:, None], axis=0), axis=1)
    turns = np.pad(turns * (turns < MAX_SMOOTH_TURN_RAD), 1, mode="edge")
    return lengths * np.minimum(turns[:-1], turns[1:]) / 8
