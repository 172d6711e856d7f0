"""Merged lines cut into arms wherever they may meet in space: there a vector can change."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

import numpy as np
from scipy.cluster.hierarchy import DisjointSet
from scipy.spatial import cKDTree

from hyperspy_stereo.series.matching import Copies

# Lengths are in lateral tolerances. An end meets a line within the first in the image and the
# second in depth, and may stop short of it by the third: contrast is confused near a node.
CONTACT_RADIUS, CONTACT_DEPTH, MAX_GAP = 2.2, 3.5, 3.0
CROSSING_RADIUS, CROSSING_DEPTH = 0.7, 1.5
MIN_CROSSING_DEG = 25.0  # below it, lines run side by side
MIN_ARM_LENGTH = 2.8  # nodes that are nearer along a line are one
MAX_NODE_LENGTH = 8.0  # of a stretch from a node back to it, which is a part of that node


@dataclass(frozen=True, eq=False)
class Arms:
    """Stretches of lines between nodes.

    Attributes
    ----------
    lines : Copies
        A line for each of the n arms; where two continue each other, both have the point between.
    nodes : (n, 2) int ndarray
        The node at the first and at the last point of each; a free end has one of its own.
    origins : (n,) int ndarray
        The line that each was cut from; its arms follow each other in their order and sense.
    """

    lines: Copies
    nodes: np.ndarray
    origins: np.ndarray

    def ends_by_node(self) -> dict[int, list[int]]:
        """Return the ends that meet in each node; those of arm k are numbered 2 k and 2 k + 1."""
        ends: dict[int, list[int]] = {}
        for end, node in enumerate(self.nodes.ravel().tolist()):
            ends.setdefault(node, []).append(end)
        return {node: members for node, members in ends.items() if len(members) > 1}

    def only(self, is_kept: np.ndarray) -> Arms:
        """Return some of the arms."""
        lines = Copies.joined([self.lines[is_kept[self.lines.line_index]]])
        return Arms(lines, self.nodes[is_kept], self.origins[is_kept])

    def with_nodes(self, nodes: Collection[int]) -> Arms:
        """Return the arms with free ends in place of all nodes but some."""
        free = -1 - np.arange(self.nodes.size).reshape(-1, 2)
        return replace(self, nodes=np.where(np.isin(self.nodes, list(nodes)), self.nodes, free))

    def from_end(self, end: int) -> Copies:
        """Return an arm in the sense that leads away from one of its ends."""
        arm = self.lines[self.lines.line_index == end // 2]
        return arm[::-1] if end % 2 else arm

    def were_one_line(self, end: int, other: int) -> bool:
        """Return whether two ends were made by one cut, or are those of a closed line."""
        first, second = sorted((end, other))
        if self.origins[first // 2] != self.origins[second // 2]:
            return False
        return np.array_equal(self.from_end(first).points[0], self.from_end(second).points[0])


def cut_into_arms(lines: Copies, changes: Sequence[int] = ()) -> Arms:
    """Cut lines where another ends or crosses at their depth, and at some `changes`."""
    alone = [(point, point) for point in changes]
    contacts = [*_end_contacts(lines), *_crossings(lines), *alone]
    is_touched = np.isin(np.arange(len(lines.points)), contacts)
    arc, nodes = np.cumsum(lines.steps), DisjointSet(range(len(lines.points)))
    for one, other in contacts:
        nodes.merge(one, other)

    arms = []
    for line in lines.indices:
        if np.array_equal(*lines.points[line[[0, -1]]]):
            nodes.merge(line[0], line[-1])
        stops = np.union1d(line[is_touched[line]], line[[0, -1]])
        groups = np.split(stops, np.flatnonzero(np.diff(arc[stops]) >= MIN_ARM_LENGTH) + 1)
        if len(groups) == 1:  # the whole line is so short, or so crowded
            groups = [stops[:1], stops[-1:]]
        cuts = [line[0], *(group[len(group) // 2] for group in groups[1:-1]), line[-1]]
        for cut, group in zip(cuts, groups, strict=True):
            for stop in group:
                nodes.merge(cut, stop)
        arms += list(pairwise(cuts))

    def is_within_node(first: int, last: int) -> bool:
        is_open = not np.array_equal(lines.points[first], lines.points[last])
        is_short = arc[last] - arc[first] < MAX_NODE_LENGTH
        return bool(is_open and is_short and nodes.connected(first, last))

    arms = [arm for arm in arms if not is_within_node(*arm)] or arms
    parts = [lines[first : last + 1] for first, last in arms]
    named = [[nodes[first], nodes[last]] for first, last in arms]
    origins = lines.line_index[[first for first, _ in arms]]
    return Arms(Copies.joined(parts), np.array(named), origins)


def _end_contacts(lines: Copies) -> list[tuple[int, int]]:
    """Return the ends that meet another line, each with the point at which it does."""
    tree, contacts = cKDTree(lines.points), []
    for line in lines.indices:
        if np.array_equal(*lines.points[line[[0, -1]]]):
            continue
        for end, sense in ((line[0], -1), (line[-1], 1)):
            radius = (CONTACT_DEPTH + MAX_GAP) * lines.lateral
            near = np.array(tree.query_ball_point(lines.points[end], radius))
            near = near[lines.line_index[near] != lines.line_index[end]]
            offsets = (lines.points[near] - lines.points[end]) / lines.lateral
            outwards = sense * lines.tangents[end]
            ahead = np.clip(offsets @ outwards, 0, MAX_GAP)
            misses = offsets - np.outer(ahead, outwards)
            costs = _squared(misses, CONTACT_RADIUS, CONTACT_DEPTH) + (ahead / MAX_GAP) ** 2 / 4
            if len(near) and costs.min() < 1:
                contacts.append((int(end), int(near[costs.argmin()])))
    return contacts


def _crossings(lines: Copies) -> list[tuple[int, int]]:
    """Return the points at which two lines cross at one depth."""
    scale = lines.lateral * np.array([CROSSING_RADIUS, CROSSING_RADIUS, CROSSING_DEPTH])
    one, other = cKDTree(lines.points / scale).query_pairs(1.0, output_type="ndarray").T
    cosines = np.abs((lines.tangents[one] * lines.tangents[other]).sum(axis=1))
    crosses = cosines < np.cos(np.radians(MIN_CROSSING_DEG))
    crosses &= lines.line_index[one] != lines.line_index[other]
    return list(zip(one[crosses].tolist(), other[crosses].tolist(), strict=True))


def _squared(offsets: np.ndarray, radius: float, depth: float) -> np.ndarray:
    return np.square(offsets / (radius, radius, depth)).sum(axis=1)
