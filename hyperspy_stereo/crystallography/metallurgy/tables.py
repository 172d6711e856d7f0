"""The tables of whole dislocations, and of the places at which they meet."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
import pandas as pd

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.crystallography.metallurgy import character
from hyperspy_stereo.crystallography.metallurgy.dislocations import (
    INDEX_TOLERANCE,
    Dislocation,
    End,
    Pieces,
)
from hyperspy_stereo.crystallography.metallurgy.glide import Course, frame_with_planes, judge_glide
from hyperspy_stereo.crystallography.metallurgy.junction_names import (
    CROSSING,
    UNNAMED,
    name_junction,
)
from hyperspy_stereo.crystallography.structure.nodes import find_skeleton
from hyperspy_stereo.crystallography.structure.shapes import path_label, path_vector
from hyperspy_stereo.crystallography.structure.table_display import as_table
from hyperspy_stereo.geometry.pixel_size import METRES
from hyperspy_stereo.geometry.polyline import arc_length, point_lengths
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.series.open_signs import unsigned_label
from hyperspy_stereo.lines.series.record import fitted_pixel_size

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork

ARM_NM = 80.0  # of each arm, by which a junction is named; further out it may have cross-slipped
DISLOCATION_COLUMNS = (
    *("lines", "burgers", "length", "plane", "plane_error"),
    *("off_plane", "glide", "screw", "edge"),
)
JUNCTION_COLUMNS = ("x", "y", "z", "lines", "reaction", "balanced", "probability", "kind")


def dislocation_table(network: DislocationNetwork) -> pd.DataFrame:
    """See `DislocationNetwork.dislocation_table`."""
    frame, labels = frame_with_planes(network, "dislocation_table"), np.array(labels_of(network))
    pixel_size, rows = fitted_pixel_size(network), []
    for each in Pieces(network, find_skeleton(network)).dislocations():
        points, glide = network.points[each.points], judge_glide(network, each, frame)
        row = {
            "lines": tuple(dict.fromkeys(labels[network.line_index[each.points]].tolist())),
            "burgers": _vector_label(network, each, frame),
            "length": arc_length(points)[-1],
            "plane": plane_label(glide.plane, frame.hexagonal) if glide.plane else "",
            "plane_error": glide.plane_error,
            "off_plane": glide.off_plane,
            "glide": glide.verdict,
        }
        if row["burgers"] and row["length"]:
            angles = character.character_along(points, each.uvw @ frame.cell, pixel_size)
            lengths = point_lengths(points, np.zeros(len(points), int))
            row["screw"] = np.average(angles < character.MAX_SCREW_DEG, weights=lengths)
            row["edge"] = np.average(angles > character.MIN_EDGE_DEG, weights=lengths)
        rows.append(row)
    table = as_table(pd.DataFrame(rows, columns=DISLOCATION_COLUMNS), network.units)
    if frame is not network.crystal_frame:
        table.attrs["glide_planes"] = " ".join(map(plane_label, frame.slip_planes))
    return table


def _vector_label(
    network: DislocationNetwork, dislocation: Dislocation, frame: CrystalFrame
) -> str:
    assert network.burgers is not None
    if np.isnan(network.burgers[dislocation.points]).all():
        return unsigned_label(dislocation.uvw, frame)
    return frame.vector_label(dislocation.uvw)


def junction_table(network: DislocationNetwork) -> pd.DataFrame:
    """See `DislocationNetwork.junction_table`."""
    frame, skeleton = frame_with_planes(network, "junction_table"), find_skeleton(network)
    pieces, labels, rows = Pieces(network, skeleton), labels_of(network), []
    for node, probability in sorted(skeleton.probability.items()):
        ends = _product_last(network, pieces, pieces.at_node[node], frame)
        paths = [pieces.path_from(end) for end in ends]
        outwards = np.array([path_vector(network, path) for path in paths])
        is_balanced = None if np.isnan(outwards).any() else _adds_up(outwards)
        kind = _kind_of(network, pieces, ends, frame)
        if kind == CROSSING:
            passing = [pieces.path_from(end) for end in ends if end < pieces.partners[end]]
            reaction = " crosses ".join(path_label(network, path, frame) or "?" for path in passing)
        else:
            terms = [path_label(network, path, frame, sense=-1) or "?" for path in paths[:-1]]
            reaction = f"{' + '.join(terms)} → {path_label(network, paths[-1], frame) or '?'}"
        position = network.view_geometry.upright(network.points[node])
        lines = tuple(labels[network.line_index[path[1]]] for path in paths)
        rows.append((*position, lines, reaction, is_balanced, probability, kind))
    table = pd.DataFrame(rows, columns=JUNCTION_COLUMNS).astype({"balanced": "boolean"})
    return as_table(table, network.units)


def _product_last(
    network: DislocationNetwork, pieces: Pieces, ends: list[End], frame: CrystalFrame
) -> list[End]:
    """Sort arms such that the last is the product: of the longest vector, the shortest arm."""
    sizes = np.linalg.norm(np.array([pieces.vector_from(end) for end in ends]) @ frame.cell, axis=1)
    is_long = sizes > (1 + INDEX_TOLERANCE) * sizes.min()
    lengths = np.array([arc_length(network.points[pieces.path_from(end)])[-1] for end in ends])
    return [ends[number] for number in np.lexsort([-lengths, is_long])]


def _adds_up(vectors: np.ndarray) -> bool:
    return np.allclose(vectors.sum(axis=0), 0, atol=INDEX_TOLERANCE)


def _kind_of(
    network: DislocationNetwork, pieces: Pieces, ends: list[End], frame: CrystalFrame
) -> str:
    if all(end in pieces.partners for end in ends):
        return CROSSING
    arms = [pieces.join(pieces.chain_from(end)) for end in ends]
    vectors = np.array([arm.uvw for arm in arms])
    unsure = np.flatnonzero(np.isnan(vectors[:, 0]))
    if len(unsure) == 1:  # if the others add up to its likeliest vector, they confirm that
        (number,) = unsure
        vectors[number] = pieces.likeliest_from(ends[number])
        arms[number] = Dislocation(arms[number].points, vectors[number])
    if len(arms) != 3 or not _adds_up(vectors) or not vectors.any(axis=1).all():
        return UNNAMED
    has_scale = network.units in METRES
    max_length = ARM_NM * METRES["nm"] / METRES[network.units] if has_scale else np.inf
    return name_junction(
        vectors, [Course.of(network, arm, frame, max_length) for arm in arms], frame
    )
