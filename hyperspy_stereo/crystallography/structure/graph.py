"""A network as a graph of nodes and segments."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import networkx as nx
import numpy as np

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystallography.structure.nodes import Skeleton, find_skeleton, list_crossings
from hyperspy_stereo.crystallography.structure.shapes import describe_path, judge_points
from hyperspy_stereo.geometry.affine import apply_affine
from hyperspy_stereo.geometry.polyline import point_lengths
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.nodes import UNRESOLVED, find_cuts, find_forks, is_unresolved
from hyperspy_stereo.lines.series.record import is_by_geometry
from hyperspy_stereo.lines.threading_foil import reliable_surfaces

CUT = "cut"
RIM_PX = 4.0  # within which a line ends at the edge of the images
SURFACE_FRACTION = 0.12  # of the thickness: images of lines fade before they reach a surface


def network_graph(
    network: LineSet, frame: CrystalFrame | None, min_probability: float
) -> nx.MultiGraph:
    """See `DislocationNetwork.graph`."""
    if not 0 <= min_probability <= 1:
        raise ValueError(f"min_probability must be from 0 to 1; {min_probability!r} was given.")
    skeleton, cuts = _close_cuts(network, find_skeleton(network, min_probability))
    graph = nx.MultiGraph(units=network.units, loops=[])
    arms = skeleton.arms()
    numbers = {point: number for number, point in enumerate(sorted(arms))}
    faces = None if is_by_geometry(network) else _faces(network)
    crossings = list_crossings(network, skeleton)
    is_fork = None if network.series is None else find_forks(network)
    for point, number in numbers.items():
        degree = len(arms[point])
        if point in cuts:
            kind = CUT
        elif point not in crossings and is_unresolved(network, point, degree):
            kind = UNRESOLVED
        elif degree > 2:
            kind = "crossing" if point in crossings else "junction"
        else:
            kind = _kind_of_end(network, point, faces) if degree == 1 else "loop"
        graph.add_node(
            number,
            kind=kind,
            position=network.points[point].copy(),
            sigma=float(network.sigma[point]),
        )
        if degree > 2:
            graph.nodes[number]["probability"] = skeleton.probability[point]
        if degree > 2 and is_fork is not None:
            graph.nodes[number]["is_fork"] = bool(is_fork[point])
    glides = None if network.series is None else judge_points(network, frame)
    for segment in skeleton.segments:
        start, end = numbers[segment.start], numbers[segment.end]
        attributes = describe_path(network, segment.points, frame, glides)
        attributes["points"] = network.points[segment.points]
        attributes["lines"] = tuple(np.unique(network.line_index[segment.points]).tolist())
        graph.add_edge(start, end, start=start, **attributes)
        if start == end:
            graph.graph["loops"].append(_loop(attributes))
    return graph


def _close_cuts(network: LineSet, skeleton: Skeleton) -> tuple[Skeleton, set[int]]:
    """Return a skeleton in which both sides of each cut end in one node, and those nodes."""
    arms = skeleton.arms()
    pairs = [node.points.tolist() for node in find_cuts(network)]
    partners = {
        second: first
        for first, second in pairs
        if len(arms.get(first, ())) == len(arms.get(second, ())) == 1
    }
    segments = [
        replace(
            each, start=partners.get(each.start, each.start), end=partners.get(each.end, each.end)
        )
        for each in skeleton.segments
    ]
    return replace(skeleton, segments=segments), set(partners.values())


def _faces(network: LineSet) -> tuple[float, float]:
    """Return the depths of both surfaces: fitted where possible, else those of the outer points."""
    if (surfaces := reliable_surfaces(network)) is not None:
        return surfaces.lower, surfaces.upper
    if network.n_lines == 0:
        return 0.0, 0.0
    low, high = np.quantile(network.points[:, 2], [0.005, 0.995])
    spare = max(network.foil_thickness - (high - low), 0) / 2
    return float(low - spare), float(high + spare)


def _kind_of_end(network: LineSet, point: int, faces: tuple[float, float] | None) -> str:
    xy = network.points[point, :2] / network.pixel_size
    in_scan = apply_affine(network.to_scan, xy[None])[0]
    fields = [(xy, network.image_shape), (in_scan, network.scan_shape)]
    series = network.series
    if series is not None:  # parallax alone may lose a line at the edge of any image
        n_limiting = len(series.shapes) if is_by_geometry(network) else 1
        fields += [(series.positions[point, n], tuple(series.shapes[n])) for n in range(n_limiting)]
    for position, shape in fields:
        if shape is not None and min(*position, *(np.subtract(shape[::-1], 1) - position)) < RIM_PX:
            return "edge"
    if faces is None:  # they are inclined and bent, and the series has compared its ends with them
        assert series is not None and series.is_open is not None
        return "free" if series.is_open[point] else "surface"
    low, high = faces
    tolerance = np.hypot(SURFACE_FRACTION * (high - low), network.sigma[point])
    depth = network.points[point, 2]
    return "surface" if min(depth - low, high - depth) <= tolerance else "free"


def _loop(segment: dict[str, Any]) -> dict[str, Any]:
    """Return centre, diameter and plane of a closed segment."""
    points = segment["points"]
    weights = point_lengths(points, np.zeros(len(points), int))
    centre = np.average(points, axis=0, weights=weights)
    radius = np.average(np.linalg.norm(points - centre, axis=1), weights=weights)
    shared = ("lines", "normal", "plane", "plane_error", "burgers")
    return {"centre": centre, "diameter": 2 * float(radius)} | {key: segment[key] for key in shared}
