"""Nodal data files of ParaDiS and ExaDiS, ``.data``: a graph whose lengths are multiples of b."""

from __future__ import annotations

import re
from collections import defaultdict
from itertools import islice, pairwise
from textwrap import wrap
from typing import TYPE_CHECKING

import numpy as np
from scipy import sparse
from scipy.ndimage import uniform_filter1d
from scipy.sparse.linalg import splu

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystallography.formats.lattice import (
    LINE_LENGTH,
    description_lines,
    enclosing_box,
    nanometres_per_unit,
    network_of,
    numbers,
    read_description,
)
from hyperspy_stereo.crystallography.structure.nodes import find_skeleton
from hyperspy_stereo.geometry.polyline import arc_length, loop_diameter, periodic_parts
from hyperspy_stereo.lines.loops import MAX_DIAMETER_PX
from hyperspy_stereo.lines.record.signs import describe_open_signs, describe_signs
from hyperspy_stereo.lines.series.open_signs import (
    has_doubted_signs,
    lines_with_open_sign,
    vectors_up_to_sign,
)
from hyperspy_stereo.lines.series.record import fitted_pixel_size
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, RecordedWarning

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import AnyLines, LineSet

FREE, PINNED = 0, 7  # the only constraints that mean the same to every program
MAX_IMBALANCE = 1e-6  # of the Burgers vectors at a free node, in units of b
MIN_SINE = 0.05  # between b and a segment, below which that is a screw without a plane of its own
NODE_SPACING_PX = 8.0
MIN_NODE_SPACING_B = 20.0
COMMON_SIGN = (
    "A .data file cannot say +/-b, so its signs are those of the assumed calibration. They may all "
    "be reversed together, which reverses the glide under an applied stress."
)

Arms = dict[int, dict[int, np.ndarray]]  # node, its neighbour, b from the first to the second
SMOOTHED_POINTS = 5
MIN_SEGMENTS_OF_LOOP = 6
CROSS_SLIP_CHI2 = 12.0  # that a change to another plane must gain
DAMPING = 1e-10  # relative: the constraints around a loop depend on each other
N_REFINEMENTS = 3


def data_text(network: LineSet) -> str:
    """Return the text of a file on the crystal's axes, with few nodes that lie in slip planes.

    Lines of unknown vector are left out, with a warning. So are those with a ±b of their own: the
    sign decides which way a line glides. The open sign of scans is common to all lines, which
    therefore still fit together, and are written.
    """
    nanometres = nanometres_per_unit(network, ".data")
    frame = network.crystal_frame
    is_sign_common = has_doubted_signs(network)
    burgers = vectors_up_to_sign(network) if is_sign_common else network.burgers
    if burgers is None or frame is None or np.isnan(burgers).all():
        if lines_with_open_sign(network):
            raise ValueError(
                "A .data file needs signed Burgers vectors, and this network knows its vectors "
                "only as ±b: write a .ca file, which gives them their likelier sign."
            )
        raise ValueError(
            "A .data file needs Burgers vectors, and this network knows none: save the network of "
            "reconstruct_series(), or write a .ca file."
        )
    if is_sign_common:
        report_doubt(COMMON_SIGN, CalibrationWarning)
    vectors = burgers @ frame.cell
    magnitude = float(np.nanmin(np.linalg.norm(vectors, axis=1)))
    measured = _measured_arms(network, vectors)
    if not any(measured.values()):
        raise ValueError("No line of known Burgers vector has a length: write a .ca file instead.")
    pixel_size = fitted_pixel_size(network)
    spacing = max(NODE_SPACING_PX * pixel_size, MIN_NODE_SPACING_B * magnitude / nanometres)
    lateral = np.full(len(network.points), pixel_size)
    variance = np.column_stack([lateral, lateral, np.hypot(network.sigma, lateral)]) ** 2

    paths = []
    arms: Arms = defaultdict(dict)
    planes: dict[tuple[int, int], np.ndarray] = {}  # normal of each segment that has a slip plane
    chains = [chain if chain[1] <= chain[-2] else chain[::-1] for chain in _chains(measured)]
    for chain in sorted(chains, key=lambda chain: chain[1]):  # in the order of the lines
        vector = measured[chain[0]][chain[1]]
        path = np.array(chain)[thinned(network.points[chain], spacing, chain[0] == chain[-1])]
        paths.append(path.tolist())
        for one, other in pairwise(paths[-1]):
            _connect(arms, one, other, vector / magnitude)
        # The errors of a small loop exceed its size: it would be flattened into one slip plane.
        is_spot = loop_diameter(network.points[chain]) < MAX_DIAMETER_PX * pixel_size
        if not is_spot and len(normals := frame.glide_normals(vector)):
            chosen = choose_planes(network.points[path], variance[path], normals)
            planes.update(zip(pairwise(paths[-1]), chosen, strict=True))
    segments = np.array(list(planes))
    points = project_nodes(network.points, variance, segments, np.array(list(planes.values())))
    nodes = list(dict.fromkeys(node for path in paths for node in path))
    movement = _report_movement(network, np.linalg.norm(points - network.points, axis=1)[nodes])

    tag = {node: number for number, node in enumerate(nodes)}
    axes = frame.axes
    positions = points @ axes.T * nanometres / magnitude
    low, high = enclosing_box(positions[nodes])
    lines = [_as_ranges([tag[node] for node in path]) for path in paths]
    treatment = COMMON_SIGN if is_sign_common else "They are left out."
    signs = [describe_signs(network), *describe_open_signs(network, treatment)]
    rows = [
        f"# burgMag = {magnitude * METRES['nm']:.12g}",
        *(f"# {part}" for part in wrap(" ".join(signs), LINE_LENGTH)),
        "# The convention is FS/RH, for the sense from a node to its neighbour.",
        f"# {movement}",
    ]
    rows += ["# The axes are those of the crystal: useLabFrame is not needed."]
    for name, axis in zip("XYZ", np.eye(3), strict=True):
        rows.append(f"# labFrame{name}Dir = [ {numbers(axis)} ]")
    rows += description_lines(network, "#", burgers_nm=magnitude, lines=lines, axes=axes.tolist())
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
            normal = planes.get((node, neighbour), planes.get((neighbour, node)))
            if normal is None:
                normal = _glide_normal(vector, points[neighbour] - points[node])
            rows.append(f"  0,{tag[neighbour]} {numbers((axes @ vector).round(12))}")
            rows.append(f"  {numbers((axes @ normal).round(12))}")
    return "\n".join(rows) + "\n"


def _measured_arms(network: LineSet, vectors: np.ndarray) -> Arms:
    """Return the graph of all steps whose vector (nm) is known; nodes are indices of points."""
    has_step = np.append(np.diff(network.line_index) == 0, False)
    _warn_of_unknown(network, has_step & np.isnan(vectors[:, 0]))
    arms: Arms = defaultdict(dict)
    for segment in find_skeleton(network).segments:
        nodes = [segment.start, *segment.points[1:-1].tolist(), segment.end]
        vector = np.full(3, np.nan)
        for (one, other), ends in zip(pairwise(segment.points), pairwise(nodes), strict=True):
            first = min(one, other)
            # A gap between two lines keeps the vector of the step before it.
            if abs(other - one) == 1 and has_step[first]:
                vector = (other - one) * vectors[first]
            if np.isfinite(vector).all():
                _connect(arms, *ends, vector)
    return arms


def _report_movement(network: LineSet, distances: np.ndarray) -> str:
    """Return how far nodes were moved, and warn of it if that is more than a pixel."""
    movement = (
        f"Nodes were moved into slip planes by {np.median(distances):.3g} {network.units} in the "
        f"median, and by up to {distances.max():.3g} {network.units}."
    )
    if distances.max() > fitted_pixel_size(network):
        message = f"{movement} A .ca or .vtp file keeps the lines as they were measured."
        report_doubt(message, RecordedWarning)
    return movement


def _warn_of_unknown(network: LineSet, is_unknown: np.ndarray) -> None:
    if count := len(np.unique(network.line_index[is_unknown])):
        unknown = "unknown or has an open sign" if lines_with_open_sign(network) else "unknown"
        report_doubt(
            f"{count} of {network.n_lines} lines are left out, wholly or in part: their Burgers "
            f"vector is {unknown}, which a .data file cannot say. A .ca or .vtp file keeps them.",
            RecordedWarning,
        )


def _connect(arms: Arms, one: int, other: int, vector: np.ndarray) -> None:
    if one != other:
        arms[int(one)][int(other)] = arms[int(one)].get(int(other), 0) + vector
        arms[int(other)][int(one)] = -arms[int(one)][int(other)]
        if np.abs(arms[int(one)][int(other)]).max() < MAX_IMBALANCE:  # they annihilate
            del arms[int(one)][int(other)], arms[int(other)][int(one)]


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


def read_data(cls: type[AnyLines], text: str) -> AnyLines:
    """Return the network of a file; that of another program is in units of b, on cubic axes.

    Its box is taken as periodic: a line that leaves it is cut, and goes on at the opposite face.
    """
    head, found, body = text.partition("nodalData")
    if not found:
        raise ValueError("it has no nodalData, or was cut short")
    description, frame = read_description(head.splitlines())
    if description and not text.endswith(("\n", "\r")):
        raise ValueError("it was cut short, and ends within a line")
    rows = [row.partition("#")[0] for row in body.splitlines()[1:]]
    words = iter(" ".join(rows).replace(",", " ").split())

    def take(count: int) -> np.ndarray:
        values = list(islice(words, count))
        if len(values) < count:
            raise ValueError("it was cut short, or has fewer nodes than its nodeCount")
        return np.array(values, float)

    count = int(head.partition("nodeCount")[2].replace("=", " ").split()[0])
    records = {}
    for _ in range(count):
        domain, index, *position, n_arms, _ = take(7)
        if (domain, index) in records:
            raise ValueError(f"two nodes have the tag {domain:g},{index:g}; give each its own")
        records[domain, index] = position, take(8 * int(n_arms)).reshape(-1, 8)
    if next(words, None) is not None:
        raise ValueError(f"it has more nodes than its nodeCount of {count}; correct that number")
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
    axes = np.array(description.get("axes", np.eye(3)))
    box = None if description else _box(head)
    lines = []
    for path in paths or _chains(arms):
        vectors = np.array([arms[one].get(other, np.zeros(3)) for one, other in pairwise(path)])
        uvw = magnitude * vectors @ axes @ np.linalg.inv(frame.cell)
        parts = [(positions[path], np.arange(len(uvw)))]
        if box is not None:
            parts = _folded(positions[path], *box)
        for points, steps in parts:
            lines.append(np.column_stack([scale * points @ axes, uvw[[*steps, steps[-1]]]]))
    pixel_size = description.get("pixel_size", 1.0)
    network = network_of(cls, lines, frame, units=units, pixel_size=pixel_size)
    if box is not None:
        network.note(periodic_box=box)
    return network


def _box(head: str) -> np.ndarray | None:
    """Return the low and the high corner (2, 3) that a header gives."""
    corners = [re.search(rf"{name}Coordinates\s*=\s*\[([^]]*)]", head) for name in ("min", "max")]
    values = [corner[1].split() for corner in corners if corner]
    return np.array(values, float) if len(values) == 2 else None


def _folded(
    points: np.ndarray, low: np.ndarray, high: np.ndarray
) -> list[tuple[np.ndarray, np.ndarray]]:
    """Return the parts of a path in a periodic box, whose steps lead to the nearest image."""
    period = high - low
    jumps = np.rint(np.diff(points, axis=0, prepend=points[:1]) / period)
    return periodic_parts(points - jumps.cumsum(axis=0) * period, period, low, high)


def _chains(arms: Arms) -> list[list[int]]:
    """Return the paths between ends, junctions and changes of the vector, and then the loops."""
    is_inner = {
        node: len(own) == 2 and np.abs(sum(own.values())).max() < MAX_IMBALANCE
        for node, own in arms.items()
    }
    unused = {node: set(own) for node, own in arms.items()}
    chains = []
    for start in sorted(arms, key=is_inner.__getitem__):
        while unused[start]:
            path = [start]
            while unused[path[-1]] and (len(path) == 1 or is_inner[path[-1]]):
                following = unused[path[-1]].pop()
                unused[following].discard(path[-1])
                path.append(following)
            chains.append(path)
    return chains


def thinned(points: np.ndarray, spacing: float, is_loop: bool) -> np.ndarray:
    """Return the indices of points (n, 3) that are about `spacing` apart, with both ends."""
    # Noise in depth would lengthen the line.
    arc = arc_length(uniform_filter1d(points, min(SMOOTHED_POINTS, len(points) // 3 + 1), axis=0))
    n_segments = max(round(arc[-1] / spacing), MIN_SEGMENTS_OF_LOOP if is_loop else 2)
    targets = np.linspace(0, arc[-1], n_segments + 1)
    inner = np.rint(np.interp(targets[1:-1], arc, np.arange(len(arc)))).astype(int)
    return np.unique([0, *inner, len(points) - 1])


def choose_planes(points: np.ndarray, variance: np.ndarray, normals: np.ndarray) -> np.ndarray:
    """Return the normal (n - 1, 3) of each segment: that of one plane, or a few after cross-slip.

    Parameters
    ----------
    points : numpy.ndarray of shape (n, 3)
        Nodes of a line with one Burgers vector.
    variance : numpy.ndarray of shape (n, 3)
        Variance of each coordinate.
    normals : numpy.ndarray of shape (K, 3)
        Unit normals of the slip planes that contain the Burgers vector.
    """
    heights = (points - points.mean(axis=0)) @ normals.T
    weights = 1 / (variance @ normals.T**2)
    moments = np.stack([weights, weights * heights, weights * heights**2], axis=1)
    sums = np.concatenate([np.zeros_like(moments[:1]), moments.cumsum(axis=0)])

    # Dynamic programming: the least chi-square up to each node, by the plane that comes next.
    n_points, n_planes = heights.shape
    cost = np.zeros((n_points, n_planes))
    best_start = np.zeros((n_points, n_planes), int)
    best_plane = np.zeros((n_points, n_planes), int)
    ending = np.zeros(n_planes)
    for stop in range(1, n_points):
        weight, first, second = (sums[stop + 1] - sums[:stop]).swapaxes(0, 1)
        total = cost[:stop] + second - first**2 / weight
        best_start[stop] = total.argmin(axis=0)
        ending = total.min(axis=0)
        on_another_plane = np.where(np.eye(n_planes, dtype=bool), np.inf, ending)
        best_plane[stop] = on_another_plane.argmin(axis=1)
        cost[stop] = on_another_plane.min(axis=1) + CROSS_SLIP_CHI2

    chosen = np.empty((n_points - 1, 3))
    stop, plane = n_points - 1, int(ending.argmin())
    while stop > 0:
        start = best_start[stop, plane]
        chosen[start:stop] = normals[plane]
        stop, plane = start, best_plane[start, plane]
    return chosen


def project_nodes(
    points: np.ndarray, variance: np.ndarray, segments: np.ndarray, normals: np.ndarray
) -> np.ndarray:
    """Move nodes (N, 3) as little as their `variance` (N, 3) allows, until segments are in plane.

    `segments` (S, 2) are pairs of nodes, and `normals` (S, 3) those of their planes.
    """
    if len(segments) == 0:
        return points
    rows = np.repeat(np.arange(len(segments)), 6)
    columns = 3 * segments[:, :, None] + np.arange(3)
    values = np.stack([-normals, normals], axis=1)
    constraints = sparse.csr_matrix(
        (values.ravel(), (rows, columns.ravel())), shape=(len(segments), points.size)
    )
    response = sparse.diags(variance.ravel()) @ constraints.T
    damping = DAMPING * variance.max() * sparse.identity(len(segments))
    solver = splu((constraints @ response + damping).tocsc())
    coordinates = points.ravel()
    for _ in range(N_REFINEMENTS):
        coordinates = coordinates - response @ solver.solve(constraints @ coordinates)
    return coordinates.reshape(-1, 3)
