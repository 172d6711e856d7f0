"""Networks as deformation leaves them: glide lines that have zipped into junctions.

Lines wander in their glide planes. Where two pass each other and Frank's rule allows, they are
zipped together over some length, so that the Burgers vectors of every node add up.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.simulation.dislocation import Dislocation
from hyperspy_stereo.simulation.specimens.preparation import CONTINUATION_NM, PreparedFoil
from hyperspy_stereo.simulation.specimens.systems import Glide, choose_glide, glide_systems

MARGIN_NM = 70.0  # around the field, and beyond the faces, in which lines are grown
MAX_CORNERS = 40  # of a line on either side of its start
SHARP_TURN_RAD, SHARP_TURN_PROBABILITY = 1.0, 0.15
CROSS_SLIP_PROBABILITY = 0.1  # at each corner
SCREW_STD_RAD = 0.12  # of the direction of a line about that of its Burgers vector
JUNCTION_LENGTH_NM, JUNCTION_LENGTH_LOG_STD = 25.0, 0.8  # median
MIN_EDGE_NM = 4.0
TIGHTENING_STEPS = 12
CLIMB_DRAG = 3.0  # on a node that leaves the glide plane of an edge, relative to that on glide
SAMPLE_SPACING_NM = 8.0  # of the points at which distances between edges are taken


@dataclass(frozen=True)
class NetworkStyle:
    """What kind of network to grow.

    Attributes
    ----------
    density : float
        Length of line per volume, 1/nm**2.
    edge_length : float
        Median distance between the corners of a line, nm.
    turn_std : float
        Standard deviation of the turn at a corner, rad.
    capture_radius : float
        Distance up to which two lines react, nm.
    reactions : int
        Rounds of reactions; after the first, junctions react too.
    tightening : float
        Distance by which line tension may move a node after each round, nm.
    smoothing : int
        How often the corners are cut off; 2 gives smooth curves.
    screw_fraction : float
        Fraction of the lines that run along their Burgers vector, as in b.c.c. metals.
    """

    density: float
    edge_length: float = 70.0
    turn_std: float = 0.3
    capture_radius: float = 45.0
    reactions: int = 2
    tightening: float = 20.0
    smoothing: int = 0
    screw_fraction: float = 0.0


@dataclass(frozen=True, eq=False)
class _Edge:
    """A straight piece of line between two nodes, and the normal of its glide plane."""

    start: int
    end: int
    burgers: np.ndarray
    normal: np.ndarray

    def reversed(self) -> _Edge:
        return _Edge(self.end, self.start, -self.burgers, self.normal)


def random_network(
    rng: np.random.Generator, foil: PreparedFoil, orientation: FoilOrientation, style: NetworkStyle
) -> list[Dislocation]:
    """Return the arms of a network in a foil, from node to node, face or far beyond the field."""
    size = np.array(foil.specimen.size)
    wanted_length = style.density * size.prod() * foil.specimen.thickness
    nodes: list[np.ndarray] = []
    edges: list[_Edge] = []
    length = 0.0
    while length < wanted_length:
        corners, glides = _wandering_line(rng, foil, orientation, style)
        edges += [
            _Edge(number, number + 1, glide.burgers, glide.normal)
            for number, glide in enumerate(glides, len(nodes))
        ]
        nodes += corners
        points, _ = _samples(np.array(nodes), edges[-len(glides) :])
        in_field = ((points[:, :2] > 0) & (points[:, :2] < size)).all(axis=1)
        length += SAMPLE_SPACING_NM * (in_field & foil.contains(points)).sum()
    for _ in range(style.reactions if edges else 0):
        edges = _after_reactions(rng, nodes, edges, style.capture_radius)
        nodes = list(_tightened(np.array(nodes), edges, style.tightening))

    lines = []
    for numbers, burgers, free_ends in _arms(edges):
        points = np.array([nodes[number] for number in numbers])
        if np.ptp(points, axis=0).max() < 1e-6:  # two junctions that end in the same point
            continue
        for _ in range(style.smoothing):
            points = _with_corners_cut(points)
        lines += foil.cut(Dislocation(_continued(points, free_ends), burgers, extend=False))
    return lines


def _wandering_line(
    rng: np.random.Generator, foil: PreparedFoil, orientation: FoilOrientation, style: NetworkStyle
) -> tuple[list[np.ndarray], list[Glide]]:
    """Return the corners of a line through a random point, and the glide system of each edge."""
    size = np.array(foil.specimen.size)
    position = rng.uniform(-MARGIN_NM / 2, size + MARGIN_NM / 2)
    middle = np.append(position, rng.uniform(*foil.faces_at(*position)))
    first_glide = choose_glide(orientation, rng, visible=0.15)
    is_screw = rng.random() < style.screw_fraction
    first_angle = rng.normal(0, SCREW_STD_RAD) if is_screw else rng.uniform(0, 2 * np.pi)

    def is_in_box(point: np.ndarray) -> bool:
        top, bottom = foil.faces_at(*point[:2])
        low, high = np.array([0, 0, top]), np.append(size, bottom)
        return bool(((point > low - MARGIN_NM) & (point < high + MARGIN_NM)).all())

    halves = []
    for sense in (-1, 1):
        corners, glide, angle = [middle], first_glide, first_angle
        glides: list[Glide] = []
        while is_in_box(corners[-1]) and len(glides) < MAX_CORNERS:
            screw = glide.burgers / np.linalg.norm(glide.burgers)
            direction = np.cos(angle) * screw + np.sin(angle) * np.cross(glide.normal, screw)
            length = style.edge_length * rng.lognormal(0, 0.6)
            corners.append(corners[-1] + sense * length * direction)
            glides.append(glide)
            is_sharp = rng.random() < SHARP_TURN_PROBABILITY
            turn = rng.normal(0, SHARP_TURN_RAD if is_sharp else style.turn_std)
            angle = rng.normal(0, SCREW_STD_RAD) if is_screw and not is_sharp else angle + turn
            if rng.random() < CROSS_SLIP_PROBABILITY:
                glide = _cross_slipped(rng, orientation, glide)
        halves.append((corners, glides))
    (back, back_glides), (forth, forth_glides) = halves
    return back[:0:-1] + forth, back_glides[::-1] + forth_glides


def _cross_slipped(rng: np.random.Generator, orientation: FoilOrientation, glide: Glide) -> Glide:
    """Return any glide system with the same Burgers vector, whose plane faces the same way."""
    both_signs = [each for one in glide_systems(orientation) for each in (one, one.reversed())]
    systems = [system for system in both_signs if system.uvw == glide.uvw]
    chosen = systems[rng.integers(len(systems))]
    normal = chosen.normal if chosen.normal @ glide.normal >= 0 else -chosen.normal
    return Glide(chosen.kind, chosen.plane, chosen.uvw, normal, chosen.burgers)


def _samples(nodes: np.ndarray, edges: list[_Edge]) -> tuple[np.ndarray, np.ndarray]:
    """Return points (n, 3) along edges, without their ends, and the number of the edge of each."""
    starts, ends = nodes[[edge.start for edge in edges]], nodes[[edge.end for edge in edges]]
    counts = np.rint(np.linalg.norm(ends - starts, axis=1) / SAMPLE_SPACING_NM).astype(int)
    owner = np.repeat(np.arange(len(edges)), counts)
    first = np.cumsum(counts) - counts
    fraction = (np.arange(counts.sum()) - first[owner] + 0.5) / counts[owner]
    return starts[owner] + fraction[:, None] * (ends - starts)[owner], owner


def _after_reactions(
    rng: np.random.Generator, nodes: list[np.ndarray], edges: list[_Edge], capture_radius: float
) -> list[_Edge]:
    """Let each edge react once with the nearest one that attracts it; `nodes` grows."""
    points, owner = _samples(np.array(nodes), edges)
    pairs = cKDTree(points).query_pairs(capture_radius, output_type="ndarray")
    distance = np.linalg.norm(points[pairs[:, 0]] - points[pairs[:, 1]], axis=1)
    pairs = pairs[np.lexsort((*pairs.T, distance.round(6)))]
    _, nearest = np.unique(owner[pairs] @ (len(edges), 1), return_index=True)
    reacted: set[int] = set()
    products = []
    for pair in pairs[np.sort(nearest)]:
        numbers = owner[pair].tolist()
        first, second = edges[numbers[0]], edges[numbers[1]]
        if reacted & set(numbers) or {first.start, first.end} & {second.start, second.end}:
            continue
        if zipped := _zipped(rng, nodes, first, second, points[pair], capture_radius):
            reacted.update(numbers)
            products += zipped
    return [edge for number, edge in enumerate(edges) if number not in reacted] + products


def _zipped(
    rng: np.random.Generator,
    nodes: list[np.ndarray],
    first: _Edge,
    second: _Edge,
    nearest: np.ndarray,
    capture_radius: float,
) -> list[_Edge]:
    """Return the edges that two become where they are `nearest` (2, 3); none if they repel."""
    chords = [nodes[edge.end] - nodes[edge.start] for edge in (first, second)]
    tangents = chords / np.linalg.norm(chords, axis=1, keepdims=True)
    if first.burgers @ second.burgers > 0:
        second = second.reversed()
        tangents[1] *= -1
    is_neutral = abs(first.burgers @ second.burgers) < 1e-6
    if tangents[0] @ tangents[1] < -0.3 or (is_neutral and rng.random() < 0.7):
        return []

    # The junction lies on both glide planes, if they meet nearby.
    middle, axis = nearest.mean(axis=0), tangents.sum(axis=0)
    normals = np.array([first.normal, second.normal])
    intersection = np.cross(*normals)
    if np.linalg.norm(intersection) > 0.3:
        shift = np.linalg.pinv(normals) @ ((nearest - middle) * normals).sum(axis=1)
        if np.linalg.norm(shift) < capture_radius:
            middle, axis = middle + shift, intersection * np.copysign(1, intersection @ axis)
    axis = axis / np.linalg.norm(axis)
    room = min(
        min((middle - nodes[edge.start]) @ axis, (nodes[edge.end] - middle) @ axis)
        for edge in (first, second)
    )
    length = JUNCTION_LENGTH_NM * rng.lognormal(0, JUNCTION_LENGTH_LOG_STD)
    length = max(min(length, 2 * room + JUNCTION_LENGTH_NM), MIN_EDGE_NM)
    nodes += [middle - length / 2 * axis, middle + length / 2 * axis]
    start, end = len(nodes) - 2, len(nodes) - 1

    products = []
    for edge in (first, second):
        products.append(_Edge(edge.start, start, edge.burgers, edge.normal))
        products.append(_Edge(end, edge.end, edge.burgers, edge.normal))
    burgers = first.burgers + second.burgers
    if np.linalg.norm(burgers) > 1e-6:  # else the two annihilate along the junction
        normal = np.cross(axis, burgers)
        products.append(_Edge(start, end, burgers, normal / (np.linalg.norm(normal) + 1e-12)))
    return products


def _tightened(nodes: np.ndarray, edges: list[_Edge], distance: float) -> np.ndarray:
    """Return the nodes after line tension has pulled them by up to about `distance`."""
    ends = np.array([(edge.start, edge.end) for edge in edges])
    normals = np.array([edge.normal for edge in edges])
    drag = np.tile(np.eye(3), (len(nodes), 1, 1))
    np.add.at(drag, ends, CLIMB_DRAG * (normals[:, :, None] * normals[:, None])[:, None])
    mobility = np.linalg.inv(drag)
    mobility[np.bincount(ends.ravel(), minlength=len(nodes)) < 2] = 0  # free ends are pinned
    step = distance / TIGHTENING_STEPS
    for _ in range(TIGHTENING_STEPS):
        chords = nodes[ends[:, 1]] - nodes[ends[:, 0]]
        # Short edges pull less, or their nodes would overshoot each other.
        tension = chords / (np.linalg.norm(chords, axis=1, keepdims=True) + 2 * step + MIN_EDGE_NM)
        force = np.zeros_like(nodes)
        np.add.at(force, ends, np.stack([tension, -tension], axis=1))
        nodes = nodes + step * (mobility @ force[..., None])[..., 0]
    return nodes


def _arms(edges: list[_Edge]) -> list[tuple[list[int], np.ndarray, tuple[bool, bool]]]:
    """Chain edges through their corners; return nodes, Burgers vector and which ends are free."""
    leaving = defaultdict(list)
    for number, edge in enumerate(edges):
        leaving[edge.start].append((number, edge))
        leaving[edge.end].append((number, edge.reversed()))
    used: set[int] = set()
    arms = []
    # What is left after the ends and junctions are closed loops.
    for node in sorted(leaving, key=lambda node: len(leaving[node]) == 2):
        for number, edge in leaving[node]:
            chain, burgers = [node], edge.burgers
            while number not in used:
                used.add(number)
                chain.append(edge.end)
                if len(leaving[edge.end]) == 2:
                    number, edge = next(each for each in leaving[edge.end] if each[0] != number)
            if len(chain) > 1:
                free_ends = len(leaving[chain[0]]) == 1, len(leaving[chain[-1]]) == 1
                arms.append((chain, burgers, free_ends))
    return arms


def _with_corners_cut(points: np.ndarray) -> np.ndarray:
    """Return a smoother polyline with the same ends (G. Chaikin, 1974)."""
    chords = np.diff(points, axis=0)
    quarters = points[:-1, None] + chords[:, None] * [[0.25], [0.75]]
    return np.vstack([points[0], quarters.reshape(-1, 3)[1:-1], points[-1]])


def _continued(points: np.ndarray, free_ends: tuple[bool, bool]) -> np.ndarray:
    """Return a polyline whose free ends go on straight, far beyond the field."""
    points = points.copy()
    outwards = points[[0, -1]] - points[[1, -2]]
    outwards *= CONTINUATION_NM / 4 / np.linalg.norm(outwards, axis=1, keepdims=True)
    points[[0, -1]] += outwards * np.array(free_ends)[:, None]
    return points
