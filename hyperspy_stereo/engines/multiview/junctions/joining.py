"""Joins traced lines at their probable junctions, and names the vectors of the arms."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.junctions.contacts import AXIS_WEIGHTS, NODE_RADIUS_PX
from hyperspy_stereo.engines.multiview.junctions.probability import (
    estimate_probabilities,
    measure_cues,
)
from hyperspy_stereo.engines.multiview.junctions.rebuilding import (
    Stretch,
    count_arms,
    rebuild_lines,
    with_stretches,
)
from hyperspy_stereo.engines.multiview.junctions.sites import Site, find_sites, resolve_product
from hyperspy_stereo.engines.multiview.polylines import MIN_POINTS
from hyperspy_stereo.engines.multiview.visibility.naming import NamedLines

MIN_JUNCTION_PROBABILITY = 0.55  # from which joining its arms gives more right vectors


class JoinedLines(NamedTuple):
    """A `geometry`, its `named` segments, and the probability (M, 2) of a junction at each end."""

    geometry: Geometry
    named: NamedLines
    junctions: np.ndarray


def join_lines(geometry: Geometry, name: Callable[..., NamedLines]) -> JoinedLines:
    """Return the lines from node to node, with their vectors.

    `name` is `name_vectors`, with all arguments bound but the geometry and `may_cut`. Lines
    without vectors get no junctions: by shape alone, most of them would be false.
    """
    if not geometry.lines:
        return JoinedLines(geometry, name(geometry), np.zeros((0, 2)))
    sites = find_sites(geometry.lines)
    probabilities = estimate_probabilities(measure_cues(geometry, sites, name))
    chosen = choose_sites(sites, probabilities)
    resolved = [resolve_product(sites[index]) for index in chosen]
    stretches = rebuild_lines(geometry.lines, [node for nodes in resolved for node in nodes])
    of_nodes = probabilities[chosen].repeat([len(nodes) for nodes in resolved])
    lines, junctions = _chain_stretches(stretches, of_nodes)
    joined = with_stretches(geometry, lines)
    return JoinedLines(joined, *_split_segments(name(joined), junctions))


def choose_sites(sites: Sequence[Site], probabilities: np.ndarray) -> list[int]:
    """Return the indices of the probable sites; of close ones, only that of the most probable."""
    positions = AXIS_WEIGHTS * np.reshape([site.position for site in sites], (-1, 3))
    neighbours = cKDTree(positions).query_ball_point(positions, NODE_RADIUS_PX)
    chosen: set[int] = set()
    for index in np.argsort(-probabilities).tolist():
        is_probable = probabilities[index] >= MIN_JUNCTION_PROBABILITY
        if is_probable and chosen.isdisjoint(neighbours[index]):
            chosen.add(index)
    return sorted(chosen)


def _chain_stretches(
    stretches: Sequence[Stretch], probabilities: np.ndarray
) -> tuple[list[Stretch], list[np.ndarray]]:
    """Return the lines that are named as one, and the probability of a junction at their points.

    A vector must change where three arms meet. Where more meet, the product is too short to be
    resolved, and each parent may go on with its own vector.
    """
    n_arms = count_arms(stretches)
    lines: list[Stretch] = []
    junctions: list[np.ndarray] = []
    for stretch in stretches:
        first, last = stretch.nodes
        own = np.zeros(len(stretch.points))
        own[[0, -1]] = [probabilities[node] if n_arms[node] > 2 else 0 for node in (first, last)]
        is_next = lines and lines[-1].line == stretch.line and lines[-1].nodes[1] == first
        if is_next and n_arms[first] != 3:
            before = lines[-1]
            arcs = np.append(before.arcs, stretch.arcs[1:])
            points = np.vstack([before.points, stretch.points[1:]])
            lines[-1] = Stretch(stretch.line, arcs, points, (before.nodes[0], last))
            junctions[-1] = np.append(junctions[-1], own[1:])
        else:
            lines.append(stretch)
            junctions.append(own)
    return lines, junctions


def _split_segments(
    named: NamedLines, junctions: list[np.ndarray]
) -> tuple[NamedLines, np.ndarray]:
    """Return the segments cut at all junctions, and the probabilities (M, 2) at their ends."""
    origins, spans, at_ends = [], [], []
    for number, (line, (start, stop)) in enumerate(zip(named.line, named.spans, strict=True)):
        nodes = np.flatnonzero(junctions[line])
        ends = np.array([start, stop - 1])
        for side, end in enumerate(ends):  # a change of the vector next to a node belongs into it
            distances = np.abs(nodes - end)
            if 0 < end < len(junctions[line]) - 1 and (distances <= MIN_POINTS).any():
                ends[side] = nodes[distances.argmin()]
        for first, last in pairwise(np.union1d(ends, nodes.clip(*ends))):
            origins.append(number)
            spans.append((first, last + 1))
            at_ends.append(junctions[line][[first, last]])
    split = named._replace(
        line=named.line[origins], spans=np.array(spans), probability=named.probability[origins]
    )
    return split, np.array(at_ends)
