"""Cuts, trims and extends lines, so that all arms of a junction end in one point."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.junctions.contacts import AXIS_WEIGHTS, interpolate
from hyperspy_stereo.engines.multiview.junctions.sites import INNER_PX, MIN_ARM_PX, Site
from hyperspy_stereo.engines.multiview.polylines import resample
from hyperspy_stereo.geometry.polyline import arc_length

FREE = -1  # in place of the node of an end
DOUBLE_GAP_PX = 3.5  # within which an arm repeats another arm of its node
MIN_DOUBLE_FRACTION = 0.8


class Stretch(NamedTuple):
    """The `points` (n, 3) that replace some `arcs` (n,) of a `line`, between two `nodes`."""

    line: int
    arcs: np.ndarray
    points: np.ndarray
    nodes: tuple[int, int] = (FREE, FREE)


def with_stretches(geometry: Geometry, stretches: Sequence[Stretch]) -> Geometry:
    """Return a geometry whose lines are the stretches, with what was known of their points."""
    sigmas, is_shown = [], []
    for stretch in stretches:
        along = arc_length(geometry.lines[stretch.line])
        nearest = np.rint(np.interp(stretch.arcs, along, np.arange(len(along)))).astype(int)
        sigmas.append(geometry.sigmas[stretch.line][nearest])
        is_shown.append(geometry.is_shown[stretch.line][:, nearest])
    return replace(
        geometry,
        lines=[stretch.points for stretch in stretches],
        sigmas=sigmas,
        is_shown=is_shown,
        confidence=geometry.confidence[[stretch.line for stretch in stretches]],
    )


def rebuild_lines(lines: Sequence[np.ndarray], nodes: Sequence[Site]) -> list[Stretch]:
    """Return the stretches from node to node, in the order of their lines."""
    stops = defaultdict(list)
    for number, node in enumerate(nodes):
        for line, arc in node.contact.arcs.items():
            stops[line].append((arc, number))
    stretches = []
    for line, points in enumerate(lines):
        along = arc_length(points)
        if line not in stops:
            stretches.append(Stretch(line, along, points))
            continue
        bounds = [(0.0, FREE), *sorted(stops[line]), (along[-1], FREE)]
        for (start, first), (stop, last) in pairwise(bounds):
            if FREE in (first, last) and stop - start < MIN_ARM_PX:
                continue
            # Next to a node, a straight run replaces the corner that the tracing has rounded.
            is_kept = (first == FREE) | (along > start + INNER_PX)
            is_kept &= (last == FREE) | (along < stop - INNER_PX)
            ends = interpolate(points, np.array([start, stop]))
            for end, number in zip(ends, (first, last), strict=True):
                if number != FREE:
                    end[:] = nodes[number].position
            course = resample(np.vstack([ends[0], points[is_kept], ends[1]]))
            arcs = np.linspace(start, stop, len(course))
            stretches.append(Stretch(line, arcs, course, (first, last)))
    return _drop_doubles(stretches)


def count_arms(stretches: Sequence[Stretch]) -> Counter[int]:
    """Return how many stretches end in each node."""
    return Counter(node for stretch in stretches for node in stretch.nodes if node != FREE)


def _drop_doubles(stretches: list[Stretch]) -> list[Stretch]:
    """Remove the second copy of a product that was traced with each of its parents."""
    by_length = sorted(range(len(stretches)), key=lambda index: -len(stretches[index].points))
    at_node: dict[int, list[Stretch]] = defaultdict(list)
    kept = []
    for index in by_length:
        stretch = stretches[index]
        nodes = set(stretch.nodes) - {FREE}
        rivals = [other for node in nodes for other in at_node[node] if nodes <= set(other.nodes)]
        if not any(_repeats(stretch, other) for other in rivals):
            kept.append(index)
            for node in nodes:
                at_node[node].append(stretch)
    return [stretches[index] for index in sorted(kept)]


def _repeats(stretch: Stretch, other: Stretch) -> bool:
    distances, _ = cKDTree(AXIS_WEIGHTS * other.points).query(AXIS_WEIGHTS * stretch.points)
    return bool(np.mean(distances < DOUBLE_GAP_PX) >= MIN_DOUBLE_FRACTION)
