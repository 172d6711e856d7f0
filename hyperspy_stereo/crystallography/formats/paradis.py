"""Nodal data files of ParaDiS and ExaDiS, ``.data``: a graph whose lengths are multiples of b."""

from __future__ import annotations

import warnings
from collections import defaultdict
from itertools import pairwise
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystallography.formats.lattice import (
    SIGN_NOTE,
    description_lines,
    enclosing_box,
    nanometres_per_unit,
    network_of,
    numbers,
    read_description,
)
from hyperspy_stereo.crystallography.structure.nodes import find_skeleton
from hyperspy_stereo.crystallography.structure.shapes import path_vector
from hyperspy_stereo.geometry.pixel_size import METRES
from hyperspy_stereo.geometry.polyline import runs

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork

FREE, PINNED = 0, 7  # the only constraints that mean the same to every program
MAX_IMBALANCE = 1e-6  # of the Burgers vectors at a free node, in units of b
MIN_SINE = 0.05  # between b and a segment, below which that is a screw without a plane of its own

Arms = dict[int, dict[int, np.ndarray]]  # node, its neighbour, b from the first to the second


def data_text(network: DislocationNetwork) -> str:
    """Return the text of a file; lines of unknown vector are left out, with a warning."""
    nanometres = nanometres_per_unit(network, ".data")
    if network.burgers is None or network.crystal_frame is None or np.isnan(network.burgers).all():
        raise ValueError(
            "A .data file needs Burgers vectors, and this network knows none: save the network of "
            "hyperspy_stereo.crystal.combine_reflections(networks, foils), or write a .ca file."
        )
    in_space = network.burgers @ network.crystal_frame.cell
    magnitude = float(np.nanmin(np.linalg.norm(in_space, axis=1)))
    has_step = np.append(np.diff(network.line_index) == 0, False)
    is_known = has_step & np.isfinite(in_space[:, 0])
    _warn_of_unknown(network, has_step & ~is_known)

    # Points at one position are one node, as both ends of a loop are.
    positions, node_of = np.unique(network.points, axis=0, return_inverse=True)
    paths = [
        np.append(run, run[-1] + 1) for run in runs(np.flatnonzero(is_known), network.line_index)
    ]
    arms: Arms = defaultdict(dict)
    for step in np.flatnonzero(is_known):
        _connect(arms, node_of[step], node_of[step + 1], in_space[step] / magnitude)
    for one, other, uvw in _links(network):
        _connect(arms, node_of[one], node_of[other], uvw @ network.crystal_frame.cell / magnitude)

    in_order = dict.fromkeys(node_of[np.concatenate(paths)].tolist()) | dict.fromkeys(arms)
    tag = {node: number for number, node in enumerate(in_order)}
    positions = positions * nanometres / magnitude
    low, high = enclosing_box(positions[list(tag)])
    lines = [_as_ranges([tag[node] for node in node_of[path]]) for path in paths]
    rows = [f"# burgMag = {magnitude * METRES['nm']:.12g}", f"# {SIGN_NOTE}"]
    in_crystal = np.linalg.inv(network.crystal_frame.cell)
    for name, axis in zip("XYZ", in_crystal, strict=True):
        rows.append(f"# labFrame{name}Dir = [ {numbers(axis / np.linalg.norm(axis))} ]")
    rows += description_lines(network, "#", burgers_nm=magnitude, lines=lines)
    rows += ["dataFileVersion = 4", "numFileSegments = 1"]
    for name, corner in (("min", low), ("max", high)):
        rows += [f"{name}Coordinates = [", *numbers(corner).split(), "]"]
    rows += [f"nodeCount = {len(tag)}", "dataDecompType = 2"]
    rows += ["dataDecompGeometry = [", "1", "1", "1", "]"]
    rows += ["domainDecomposition =", f"0 {numbers(low)} {numbers(high)}", "nodalData ="]
    for node, number in tag.items():
        own = arms[node]
        is_balanced = len(own) > 1 and np.abs(sum(own.values())).max() < MAX_IMBALANCE
        constraint = FREE if is_balanced else PINNED
        rows.append(f"0,{number} {numbers(positions[node])} {len(own)} {constraint}")
        for neighbour, vector in own.items():
            normal = _glide_normal(vector, positions[neighbour] - positions[node])
            rows += [f"  0,{tag[neighbour]} {numbers(vector)}", f"  {numbers(normal)}"]
    return "\n".join(rows) + "\n"


def _warn_of_unknown(network: DislocationNetwork, is_unknown: np.ndarray) -> None:
    if count := len(np.unique(network.line_index[is_unknown])):
        warnings.warn(
            f"{count} of {network.n_lines} lines are left out, wholly or in part: their Burgers "
            "vector is unknown, which a .data file cannot say. A .ca or .vtp file keeps them.",
            UserWarning,
            stacklevel=5,
        )


def _connect(arms: Arms, one: int, other: int, vector: np.ndarray) -> None:
    if one != other:
        arms[int(one)][int(other)] = arms[int(one)].get(int(other), 0) + vector
        arms[int(other)][int(one)] = -arms[int(one)][int(other)]


def _links(network: DislocationNetwork) -> list[tuple[int, int, np.ndarray]]:
    """Return the gaps between ends of lines and the nodes that they meet, with their vectors."""
    links = []
    is_line_end = (
        np.diff(network.line_index, prepend=-1) + np.diff(network.line_index, append=-1) != 0
    )
    for segment in find_skeleton(network).segments:
        uvw = path_vector(network, segment.points)
        path = [segment.start, *segment.points.tolist(), segment.end]
        for one, other in pairwise(path):
            is_gap = network.line_index[one] != network.line_index[other] or (
                abs(one - other) > 1 and is_line_end[one] and is_line_end[other]
            )
            if is_gap and np.isfinite(uvw).all():
                links.append((one, other, uvw))
    return links


def _glide_normal(vector: np.ndarray, sense: np.ndarray) -> np.ndarray:
    """Return the normal of b and the sense; both arms of a segment get the same."""
    normal = np.cross(vector, sense)
    size = np.linalg.norm(normal)
    is_screw = size <= MIN_SINE * np.linalg.norm(vector) * np.linalg.norm(sense)
    if is_screw:  # any plane that contains b
        normal = np.cross(vector, np.eye(3)[np.abs(vector).argmin()])
        normal *= np.sign(normal[np.abs(normal).argmax()])
    return normal / (np.linalg.norm(normal) or 1.0)


def _as_ranges(tags: list[int]) -> list[list[int]]:
    """Return the first and the last number of each run of consecutive ones."""
    parts = np.split(np.array(tags), np.flatnonzero(np.diff(tags) != 1) + 1)
    return [[int(part[0]), int(part[-1])] for part in parts]


def read_data(cls: type[DislocationNetwork], text: str) -> DislocationNetwork:
    """Return the network of a file; that of another program is in units of b, on cubic axes."""
    head, found, body = text.partition("nodalData")
    if not found or not text.endswith(("\n", "\r")):
        raise ValueError("it has no nodalData, or was cut short")
    description, frame = read_description(head.splitlines())
    rows = [row.partition("#")[0] for row in body.splitlines()[1:]]
    words = iter(" ".join(rows).replace(",", " ").split())

    def take(count: int) -> np.ndarray:
        return np.array([next(words) for _ in range(count)], float)

    count = int(head.partition("nodeCount")[2].replace("=", " ").split()[0])
    records = {}
    for _ in range(count):
        domain, index, *position, n_arms, _ = take(7)
        records[domain, index] = position, take(8 * int(n_arms)).reshape(-1, 8)
    node_of = {name: number for number, name in enumerate(records)}
    positions = np.array([position for position, _ in records.values()])
    arms = {
        node_of[name]: {node_of[arm[0], arm[1]]: arm[2:5] for arm in own}
        for name, (_, own) in records.items()
    }
    paths = [
        [node for first, last in line for node in range(first, last + 1)]
        for line in description.get("lines", [])
    ]
    frame = frame or CrystalFrame("crystal", np.eye(3))
    magnitude, units = description.get("burgers_nm", 1.0), description.get("units", "b")
    scale = magnitude * METRES["nm"] / METRES.get(units, METRES["nm"])
    lines = []
    for path in paths or _chains(arms):
        vectors = [arms[one].get(other, np.zeros(3)) for one, other in pairwise(path)]
        uvw = magnitude * np.array([*vectors, vectors[-1]]) @ np.linalg.inv(frame.cell)
        lines.append(np.column_stack([scale * positions[path], uvw]))
    return network_of(cls, lines, frame, units=units, pixel_size=description.get("pixel_size", 1.0))


def _chains(arms: Arms) -> list[list[int]]:
    """Return the paths between ends and junctions, and then the loops."""
    unused = {node: set(own) for node, own in arms.items()}
    chains = []
    for start in sorted(arms, key=lambda node: len(arms[node]) == 2):
        while unused[start]:
            path = [start]
            while unused[path[-1]] and (len(path) == 1 or len(arms[path[-1]]) == 2):
                following = unused[path[-1]].pop()
                unused[following].discard(path[-1])
                path.append(following)
            chains.append(path)
    return chains
