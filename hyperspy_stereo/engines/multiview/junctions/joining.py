"""Joins traced lines at their probable junctions, and names the vectors of the arms."""

from __future__ import annotations

from bisect import bisect
from collections.abc import Callable, Sequence
from itertools import combinations, pairwise
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree
from scipy.special import expit

from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.junctions.contacts import AXIS_WEIGHTS, NODE_RADIUS_PX
from hyperspy_stereo.engines.multiview.junctions.rebuilding import (
    Stretch,
    count_arms,
    rebuild_lines,
    with_stretches,
)
from hyperspy_stereo.engines.multiview.junctions.sites import Arm, Site, find_sites, resolve_product
from hyperspy_stereo.engines.multiview.polylines import MIN_POINTS, normalise
from hyperspy_stereo.engines.multiview.visibility.naming import NamedLines
from hyperspy_stereo.geometry.polyline import arc_length

MIN_JUNCTION_PROBABILITY = 0.55  # from which joining its arms gives more right vectors
WEIGHTS = {
    "constant": 1.96,
    "deflection": 1.64,  # of the straightest way through the site
    "balance": 2.6,  # probability that three of the vectors can add up
    "sameness": -1.8,  # probability that the two most different arms have one vector
    "steepness": -2.37,  # of the arms: the tracing bends ends along the beam
    "clearance": 0.84,  # from the faces, at which lines may end by themselves
    "gap": -0.22,
}
DEFLECTION_ERROR_RAD = 0.1
FULL_CLEARANCE_PX = 15.0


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


# The probability that lines have reacted at a site, and do not merely pass each other. At a
# junction the tensions of the arms balance, so that no line runs straight on, and so do their
# Burgers vectors. The weights of these cues come from ``python -m benchmarks fields junctions``.


def estimate_probabilities(cues: np.ndarray) -> np.ndarray:
    """Return the probability (n,) of a junction for each row of `measure_cues`."""
    return expit(cues @ list(WEIGHTS.values()))


def measure_cues(
    geometry: Geometry, sites: Sequence[Site], name: Callable[..., NamedLines]
) -> np.ndarray:
    """Return the cues (n, F) of the `WEIGHTS`; they are NaN if the images give no vectors."""
    cues = np.full((len(sites), len(WEIGHTS)), np.nan)
    if not sites:
        return cues
    stretches = _cut_at_sites(geometry, sites)
    named = name(with_stretches(geometry, stretches), may_cut=False)
    if not named.probability.any():
        return cues
    unsigned = np.add(*np.split(named.probability, 2, axis=1))
    unsigned /= unsigned.sum(axis=1, keepdims=True) + 1e-12
    first, second, third = _find_reactions(named.candidates)
    starts = [(stretch.line, stretch.arcs[0]) for stretch in stretches]

    for row, site in zip(cues, sites, strict=True):
        vectors = unsigned[[bisect(starts, (arm.line, arm.arc)) - 1 for arm in site.arms]]
        deflection = min(_measure_deflection(*pair) for pair in combinations(site.arms, 2))
        chords = np.array([arm.points[-1] - site.contact.position for arm in site.arms])
        top, bottom = geometry.faces.depths(site.position[None])[:, 0]
        clearance = min(site.position[2] - top, bottom - site.position[2])
        row[:] = (
            1,
            np.log(deflection + DEFLECTION_ERROR_RAD),
            max(np.sum(a[first] * b[second] * c[third]) for a, b, c in combinations(vectors, 3)),
            min(a @ b for a, b in combinations(vectors, 2)),
            np.sort(np.abs(normalise(chords)[:, 2]))[2],
            np.clip(clearance / FULL_CLEARANCE_PX, 0, 1),
            site.contact.gap,
        )
    return cues


def _cut_at_sites(geometry: Geometry, sites: Sequence[Site]) -> list[Stretch]:
    """Return the stretches between all sites in their order, so that each arm is named alone."""
    arcs = [arc_length(line) for line in geometry.lines]
    cuts: list[list[int]] = [[] for _ in arcs]
    for site in sites:
        for line, arc in site.contact.arcs.items():
            cuts[line].append(int(np.abs(arcs[line] - arc).argmin()))
    stretches = []
    for line, points in enumerate(geometry.lines):
        starts = [0]
        for cut in sorted(cuts[line]):
            if starts[-1] + MIN_POINTS <= cut < len(points) - MIN_POINTS:
                starts.append(cut)
        for start, last in pairwise([*starts, len(points) - 1]):
            stretches.append(Stretch(line, arcs[line][start : last + 1], points[start : last + 1]))
    return stretches


def _find_reactions(candidates: np.ndarray) -> np.ndarray:
    """Return the indices (3, n) of all vectors of the first half that add up with some signs."""
    sums = candidates[:, None, None] + candidates[:, None] + candidates
    signed = np.argwhere(np.isclose(sums, 0).all(axis=3))
    return np.unique(signed % (len(candidates) // 2), axis=0).T


def _measure_deflection(one: Arm, other: Arm) -> float:
    """Return by how much a line would turn from one arm into another, about in rad."""
    bridge = normalise(AXIS_WEIGHTS * (one.points[0] - other.points[0]))
    return float(np.linalg.norm(one.heading - bridge) + np.linalg.norm(other.heading + bridge))
