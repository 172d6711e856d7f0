"""Networks as evenly spaced points, in units of the tolerance within which two lines are one."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.topology.networks import LineGraph

STEP = 0.5  # between samples, in tolerances


class Tolerance(NamedTuple):
    """How far two points may be apart in the image (`lateral`) and in `depth`, and be the same."""

    lateral: float
    depth: float

    @property
    def scale(self) -> np.ndarray:
        """The tolerance along x, y and z."""
        return np.array([self.lateral, self.lateral, self.depth])


class Samples(NamedTuple):
    """Points along the branches of a network, which run between its junctions and ends."""

    points: np.ndarray  # (n, 3), in tolerances
    edges: np.ndarray  # (m, 2)
    lengths: np.ndarray  # (n,) of line that each point stands for, in the unit of the network
    branches: np.ndarray  # (n,) number of the branch; a junction belongs to one of its arms


def sample_evenly(graph: LineGraph, tolerance: Tolerance) -> Samples:
    """Return the junctions and ends of a network, with points about a `STEP` apart between them."""
    if len(graph.edges) == 0:
        return Samples(np.zeros((0, 3)), np.zeros((0, 2), int), np.zeros(0), np.zeros(0, int))
    paths = list(_walk_branches(graph))
    nodes, ends = np.unique([(path[0], path[-1]) for path in paths], return_inverse=True)
    ends = ends.reshape(-1, 2)
    node_branches = np.empty(len(nodes), int)
    node_branches[ends] = np.arange(len(paths))[:, None]

    points, branches, edges = [graph.points[nodes]], [node_branches], []
    n_points = len(nodes)
    for number, (path, (start, stop)) in enumerate(zip(paths, ends, strict=True)):
        line = graph.points[path]
        arc = arc_length(line / tolerance.scale)
        # Two branches between the same nodes, or a ring, must not collapse to one edge.
        n_steps = max(round(arc[-1] / STEP), 3 if start == stop else 2)
        stations = np.linspace(0, arc[-1], n_steps + 1)[1:-1]
        points.append(np.column_stack([np.interp(stations, arc, axis) for axis in line.T]))
        branches.append(np.full(len(stations), number))
        chain = np.r_[start, n_points + np.arange(len(stations)), stop]
        edges.append(np.column_stack([chain[:-1], chain[1:]]))
        n_points += len(stations)

    all_points, all_edges = np.vstack(points), np.vstack(edges)
    steps = np.linalg.norm(all_points[all_edges[:, 0]] - all_points[all_edges[:, 1]], axis=1)
    lengths = np.bincount(all_edges.ravel(), np.repeat(steps / 2, 2))
    return Samples(all_points / tolerance.scale, all_edges, lengths, np.concatenate(branches))


def _walk_branches(graph: LineGraph) -> Iterator[list[int]]:
    """Yield the points of each path between junctions and ends, and then those of each ring."""
    unvisited: list[list[int]] = [[] for _ in graph.points]
    for one, other in graph.edges.tolist():
        unvisited[one].append(other)
        unvisited[other].append(one)
    is_inner = [len(neighbours) == 2 for neighbours in unvisited]
    for start in np.argsort(is_inner, kind="stable").tolist():
        while unvisited[start]:
            path = [start]
            while len(path) == 1 or (is_inner[path[-1]] and path[-1] != start):
                following = unvisited[path[-1]].pop()
                unvisited[following].remove(path[-1])
                path.append(following)
            yield path
