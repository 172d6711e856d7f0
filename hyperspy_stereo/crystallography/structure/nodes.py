"""Where lines meet in space, and the segments between those nodes."""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import pairwise, product
from typing import TYPE_CHECKING

import numpy as np
from scipy.cluster.hierarchy import DisjointSet
from scipy.spatial import cKDTree
from scipy.special import expit

from hyperspy_stereo.geometry.polyline import arc_length, loop_diameter, runs, tangents
from hyperspy_stereo.lines.loops import MAX_DIAMETER_PX
from hyperspy_stereo.lines.record.attached_ends import attached_ends
from hyperspy_stereo.lines.record.point_values import COINCIDENT_PX
from hyperspy_stereo.lines.series.nodes import find_crossings, find_nodes
from hyperspy_stereo.lines.series.record import fitted_pixel_size
from hyperspy_stereo.runtime.provenance import is_from_light_field

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

NEAR_PX = 3.5  # within which an end touches a line in the image
MAX_GAP_PX = 7.0  # by which an end may stop short of the line that it points to
END_PX = 8.0  # of a line, that give the direction of its end
NODE_PX = 6.0  # along a line, within which contacts are one node; no arm is shorter
CROSSING_PX = 1.2
MIN_ANGLE_DEG = 25.0  # below it lines run side by side
MIN_DEPTH_SIGMA_PX = 1.5
MAX_SIGMAS = 2.2  # between the depths of an end and of the line that it meets
# Most lines that cross in an image do not meet. Equal depths must be this many times likelier for
# lines that meet than by chance, which takes a sigma far below the thickness of the foil.
CROSSING_ODDS = 12.0
MIN_JUNCTION_PROBABILITY = 0.5
MIN_RING_POINTS, RING_GAP_PX = 8, 4.0
ARM_PX = 15.0  # of an arm, that give its direction and its sigma
FULL_BEND_DEG = 45.0
DEGREES_OF_FREEDOM = 3  # of the errors of depth, which have outliers
# After a logistic regression, `python -m benchmarks lines junctions --fit`, on foils that were
# richer in junctions than most; the first weight is lowered for that.
WEIGHTS = np.array([-2.2, 0.9, 4.9])
# The same for the lines of a scan, by `python -m benchmarks scans junctions --fit`. The last is
# added where the tracing has closed the junction: it saw the lines touch in 3D.
SCAN_WEIGHTS = np.array([-0.78, 0.27, 3.02, -0.07])


@dataclass(frozen=True, eq=False)
class Segment:
    """A path from node `start` to node `end`; a loop without junctions has one node."""

    start: int
    end: int
    points: np.ndarray  # indices of the network's points, in order


@dataclass(frozen=True, eq=False)
class Skeleton:
    """The segments of a network. A node is named by the index of the point at which it lies."""

    segments: list[Segment]
    probability: dict[int, float] = field(default_factory=dict)  # of each junction, that it is one
    features: dict[int, np.ndarray] = field(default_factory=dict)  # from which that follows

    def arms(self) -> dict[int, list[tuple[int, int]]]:
        """Return the segments of each node, with 1 if they leave it and -1 if they arrive."""
        arms: dict[int, list[tuple[int, int]]] = {}
        for number, segment in enumerate(self.segments):
            arms.setdefault(segment.start, []).append((number, 1))
            arms.setdefault(segment.end, []).append((number, -1))
        return arms


def find_skeleton(network: LineSet, min_probability: float = MIN_JUNCTION_PROBABILITY) -> Skeleton:
    """Split the lines of a network at probable junctions, and join those whose ends meet."""
    if network.n_lines == 0:
        return Skeleton([])
    pixel_size = fitted_pixel_size(network)
    points = network.points / pixel_size
    sigma = np.hypot(network.sigma / pixel_size, MIN_DEPTH_SIGMA_PX)
    lines = runs(np.arange(len(points)), network.line_index)
    arc = np.concatenate([arc_length(points[line, :2]) for line in lines])
    exact = list(dict.fromkeys([*_coincident_ends(points, lines), *attached_ends(network)]))
    if network.series is not None:  # all its scans have decided where lines meet
        for members, senses in find_nodes(network):
            exact += product(members[senses != 0].tolist(), members[senses == 0].tolist())
        return _decided_skeleton(
            network.series.junctions, min_probability, exact, points, lines, arc
        )
    contacts = _end_contacts(points, sigma, lines, arc, network.line_index)
    settled = set(np.ravel(exact))
    contacts = [(end, other) for end, other in contacts if end not in settled]
    contacts += _crossings(points, sigma, lines, network.line_index)
    # The ring of a loop that shows as a spot is not resolved, nor what touches it.
    is_spot = np.array([loop_diameter(points[line]) < MAX_DIAMETER_PX for line in lines])
    contacts = [pair for pair in contacts if not is_spot[network.line_index[list(pair)]].any()]
    segments, name_of = _split_at(exact + contacts, points, lines, arc)

    # Arms that share a point were put there on purpose, unless the tracing did it.
    is_traced = is_from_light_field(network.provenance.get("Stereo", {}))
    certain = {name_of[end] for end, _ in exact}
    probability, features, thickness = {}, {}, _thickness(points)
    for node, arms in Skeleton(segments).arms().items():
        if len(arms) > 2:
            paths = [segments[number].points[::sense] for number, sense in arms]
            gap = np.ptp(points[[path[0] for path in paths]], axis=0).max()
            geometry = junction_features(points, sigma, paths, thickness)
            is_closed = gap <= COINCIDENT_PX
            if is_traced and not (is_closed and node in certain):
                features[node] = np.append(geometry, is_closed)
                probability[node] = junction_probability(features[node], SCAN_WEIGHTS)
            elif not is_closed:
                features[node], probability[node] = geometry, junction_probability(geometry)
            else:
                probability[node] = 1.0
    unlikely = {node for node in probability if probability[node] < min_probability}
    if unlikely:
        line_of = network.line_index
        contacts = [
            (one, other)
            for one, other in contacts
            if name_of[one] not in unlikely or line_of[one] == line_of[other]  # a loop stays closed
        ]
        segments, name_of = _split_at(exact + contacts, points, lines, arc)
    probability = {
        name_of[node]: value for node, value in probability.items() if node not in unlikely
    }
    junctions = [node for node, arms in Skeleton(segments).arms().items() if len(arms) > 2]
    return Skeleton(
        segments, {node: probability.get(node, min_probability) for node in junctions}, features
    )


def list_crossings(network: LineSet, skeleton: Skeleton) -> set[int]:
    """Return the nodes at which a series shows that its lines merely pass each other."""
    if network.series is None or not skeleton.probability:
        return set()
    is_crossing = find_crossings(network)
    return {
        node
        for node, arms in skeleton.arms().items()
        if all(is_crossing[skeleton.segments[number].points[::sense][0]] for number, sense in arms)
    }


def _decided_skeleton(
    probability: np.ndarray,
    min_probability: float,
    exact: list[tuple[int, int]],
    points: np.ndarray,
    lines: list[np.ndarray],
    arc: np.ndarray,
) -> Skeleton:
    """Return the skeleton of lines whose ends have the `probability` (N,) of their junction."""
    is_closed = {(int(line[0]), int(line[-1])) for line in lines}
    kept = [
        ends for ends in exact if ends in is_closed or 0 < probability[ends[0]] >= min_probability
    ]
    segments, _ = _split_at(kept, points, lines, arc)
    junctions = [node for node, arms in Skeleton(segments).arms().items() if len(arms) > 2]
    return Skeleton(segments, {node: float(probability[node]) for node in junctions})


def _split_at(
    contacts: list[tuple[int, int]], points: np.ndarray, lines: list[np.ndarray], arc: np.ndarray
) -> tuple[list[Segment], dict[int, int]]:
    """Return the segments between contacts, and the node that each end or contact belongs to."""
    nodes = DisjointSet([int(end) for line in lines for end in line[[0, -1]]])
    for one, other in contacts:
        nodes.add(one)
        nodes.add(other)
        nodes.merge(one, other)
    is_stop = np.zeros(len(points), bool)
    is_stop[list(nodes)] = True
    for line in lines:
        stops = line[is_stop[line]].tolist()
        for one, other in pairwise(stops):
            is_whole_line = len(stops) == 2
            if not is_whole_line and _distance(points, arc, one, other) < NODE_PX:
                nodes.merge(one, other)

    name_of: dict[int, int] = {}
    inner_contacts = {other for _, other in contacts}
    for members in nodes.subsets():
        name_of |= dict.fromkeys(members, min(members & inner_contacts or members))
    segments = []
    for line in lines:
        stops = line[is_stop[line]].tolist()
        is_within_one_node = len({name_of[stop] for stop in stops}) == 1
        if is_within_one_node and loop_diameter(points[line]) > 0:  # a loop, however small
            segments.append(Segment(name_of[stops[0]], name_of[stops[0]], line))
            continue
        for one, other in pairwise(stops):
            if name_of[one] != name_of[other] or arc[other] - arc[one] >= 2 * NODE_PX:
                segments.append(Segment(name_of[one], name_of[other], np.arange(one, other + 1)))
    return _joined_end_to_end(segments), name_of


def _distance(points: np.ndarray, arc: np.ndarray, one: int, other: int) -> float:
    """Return the distance along a line; depth counts little, as it is the least certain."""
    return float(np.hypot(arc[other] - arc[one], (points[other, 2] - points[one, 2]) / 4))


def _coincident_ends(points: np.ndarray, lines: list[np.ndarray]) -> list[tuple[int, int]]:
    """Return the pairs of ends that are at one position, as in the network of a simulation."""
    ends = np.unique([line[[0, -1]] for line in lines])
    pairs = cKDTree(points[ends]).query_pairs(COINCIDENT_PX / 2)
    return [(int(ends[one]), int(ends[other])) for one, other in sorted(pairs)]


def _end_contacts(
    points: np.ndarray,
    sigma: np.ndarray,
    lines: list[np.ndarray],
    arc: np.ndarray,
    line_index: np.ndarray,
) -> list[tuple[int, int]]:
    """Return the ends that meet a line, each with the point at which it does."""
    tree, contacts = cKDTree(points[:, :2]), []
    direction = np.concatenate([tangents(points[line]) for line in lines])
    is_inner = np.concatenate(
        [np.minimum(arc[line], arc[line[-1]] - arc[line]) > NODE_PX for line in lines]
    )
    for line in lines:
        first, last = int(line[0]), int(line[-1])
        is_closed = np.hypot(*(points[first, :2] - points[last, :2])) <= RING_GAP_PX
        is_level = (
            abs(points[first, 2] - points[last, 2]) <= MAX_SIGMAS * sigma[[first, last]].sum()
        )
        if len(line) >= MIN_RING_POINTS and arc[last] > 4 * RING_GAP_PX and is_closed and is_level:
            contacts.append((last, first))
            continue
        for end in (first, last):
            behind = line[np.abs(np.abs(arc[line] - arc[end]) - END_PX).argmin()]
            outwards = points[end] - points[behind]
            outwards /= max(np.hypot(*outwards[:2]), 1e-9)
            near = np.array(tree.query_ball_point(points[end, :2], MAX_GAP_PX))
            near = near[line_index[near] != line_index[end]]
            step = points[near] - points[end]
            ahead = np.maximum(step[:, :2] @ outwards[:2], 0)
            miss = step - ahead[:, None] * outwards
            sideways = np.hypot(miss[:, 0], miss[:, 1]) / NEAR_PX
            in_depth = np.abs(miss[:, 2]) / (MAX_SIGMAS * np.hypot(sigma[near], sigma[end]))
            cost = sideways**2 + in_depth**2 + 0.3 * (ahead / MAX_GAP_PX) ** 2
            # A line that runs into another at a glancing angle is mostly lost beside it.
            is_glancing = np.abs(direction[near] @ outwards[:2]) > np.cos(np.radians(MIN_ANGLE_DEG))
            cost[is_inner[near] & is_glancing] = np.inf
            if len(near) and cost.min() < 1:
                contacts.append((end, int(near[cost.argmin()])))
    return contacts


def _crossings(
    points: np.ndarray, sigma: np.ndarray, lines: list[np.ndarray], line_index: np.ndarray
) -> list[tuple[int, int]]:
    """Return the points at which lines cross in the image and, beyond chance, at one depth."""
    pairs = cKDTree(points[:, :2]).query_pairs(CROSSING_PX, output_type="ndarray")
    one, other = pairs[line_index[pairs[:, 0]] != line_index[pairs[:, 1]]].T
    direction = np.concatenate([tangents(points[line]) for line in lines])
    cosine = np.abs((direction[one] * direction[other]).sum(axis=1))
    difference_sigma = np.hypot(sigma[one], sigma[other])
    deviation = (points[one, 2] - points[other, 2]) / difference_sigma
    density = np.exp(-0.5 * deviation**2) / (np.sqrt(2 * np.pi) * difference_sigma)
    meet = (density * _thickness(points) > CROSSING_ODDS) & (
        cosine < np.cos(np.radians(MIN_ANGLE_DEG))
    )
    return list(zip(one[meet].tolist(), other[meet].tolist(), strict=True))


def _thickness(points: np.ndarray) -> float:
    """Return the range of depths, px; lines in one plane, as in a boundary, do not show it."""
    return max(float(np.ptp(points[:, 2])), 0.3 * float(np.ptp(points[:, :2], axis=0).min()))


def _joined_end_to_end(segments: list[Segment]) -> list[Segment]:
    """Remove the nodes at which one segment merely continues another."""
    remaining = dict(enumerate(segments))
    successor = DisjointSet(remaining)
    for node, arms in Skeleton(segments).arms().items():
        numbers = {successor[number] for number, _ in arms}
        if len(arms) != 2 or len(numbers) != 2:
            continue
        before, after = (remaining.pop(number) for number in sorted(numbers))
        before = before if before.end == node else _reversed(before)
        after = after if after.start == node else _reversed(after)
        successor.merge(*numbers)
        path = np.concatenate([before.points, after.points])
        remaining[successor[min(numbers)]] = Segment(before.start, after.end, path)
    return sorted(remaining.values(), key=lambda segment: segment.points.min())


def _reversed(segment: Segment) -> Segment:
    return Segment(segment.end, segment.start, segment.points[::-1])


def junction_features(
    points: np.ndarray, sigma: np.ndarray, arms: list[np.ndarray], thickness: float
) -> np.ndarray:
    """Return what tells a junction from lines that touch by chance. All of it is geometry.

    Parameters
    ----------
    points : numpy.ndarray of shape (N, 3)
        Points of the network, px.
    sigma : numpy.ndarray of shape (N,)
        Error of their depths, px.
    arms : list of numpy.ndarray
        Indices of the points of each arm, from the node outwards.
    thickness : float
        Range of depths at which lines pass each other by chance, px.

    Returns
    -------
    numpy.ndarray of shape (3,)
        A constant 1, the log likelihood ratio of the depths, and the bend from 0 to 1.
    """
    arcs = [arc_length(points[arm, :2]) for arm in arms]
    stubs = [arm[: np.searchsorted(arc, ARM_PX) + 1] for arm, arc in zip(arms, arcs, strict=True)]
    x, y, _ = np.array([points[stub[-1]] - points[stub[0]] for stub in stubs]).T
    azimuths = np.sort(np.degrees(np.arctan2(y, x)))
    openings = np.diff(azimuths, append=azimuths[0] + 360)
    # The tensions of the arms balance, so that none runs straight on and not all lie on one side.
    # A line that merely crosses another, or fades near it, leaves it straight.
    off_straight = np.abs((azimuths[:, None] - azimuths) % 360 - 180)
    bend = off_straight.min() if openings.max() < 180 else 0.0

    difference = np.ptp([points[arm[0], 2] for arm in arms])
    error = np.sqrt(2 * np.mean([np.median(sigma[stub]) ** 2 for stub in stubs]))
    at_best = np.log(thickness / (np.sqrt(2 * np.pi) * error))
    misfit = (DEGREES_OF_FREEDOM + 1) / 2 * np.log1p((difference / error) ** 2 / DEGREES_OF_FREEDOM)
    return np.array([1.0, at_best - misfit, min(bend / FULL_BEND_DEG, 1.0)])


def junction_probability(features: np.ndarray, weights: np.ndarray = WEIGHTS) -> float:
    """Return the probability of a junction with these `junction_features`."""
    return float(expit(features @ weights))
