"""The tables of whole dislocations, and of the places at which they meet."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
import pandas as pd
from scipy.spatial.distance import cdist

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.crystallography.metallurgy import character
from hyperspy_stereo.crystallography.metallurgy.dislocations import (
    INDEX_TOLERANCE,
    Dislocation,
    End,
    Pieces,
)
from hyperspy_stereo.crystallography.metallurgy.glide import (
    Course,
    frame_with_planes,
    judge_glide,
    warn_of_unknown_planes,
)
from hyperspy_stereo.crystallography.metallurgy.junction_names import (
    CROSSING,
    GLISSILE,
    Reaction,
    name_junction,
    runs_along_both_planes,
)
from hyperspy_stereo.crystallography.structure.nodes import find_skeleton, list_crossings
from hyperspy_stereo.crystallography.structure.shapes import path_label, path_vector
from hyperspy_stereo.crystallography.structure.table_display import as_table
from hyperspy_stereo.geometry.polyline import arc_length, point_lengths
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.series.nodes import UNRESOLVED, can_add_up, is_unresolved
from hyperspy_stereo.lines.series.open_signs import unsigned_label
from hyperspy_stereo.lines.series.record import Choice, choices_of, fitted_pixel_size
from hyperspy_stereo.runtime.units import METRES

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

ARM_NM = 80.0  # of each arm, by which a junction is named; further out it may have cross-slipped
MIN_ARM_PROBABILITY = 0.8  # of the ±b of each arm of a junction that is named
DISLOCATION_COLUMNS = (
    *("lines", "burgers", "length", "plane", "plane_error"),
    *("off_plane", "glide", "screw", "edge"),
)
JUNCTION_COLUMNS = ("x", "y", "z", "lines", "reaction", "balanced", "probability", "kind")


def dislocation_table(network: LineSet) -> pd.DataFrame:
    """See `DislocationNetwork.dislocation_table`."""
    frame, labels = frame_with_planes(network, "dislocation_table"), np.array(labels_of(network))
    warn_of_unknown_planes(frame)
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


def _vector_label(network: LineSet, dislocation: Dislocation, frame: CrystalFrame) -> str:
    assert network.burgers is not None
    if np.isnan(network.burgers[dislocation.points]).all():
        return unsigned_label(dislocation.uvw, frame)
    return frame.vector_label(dislocation.uvw)


def junction_table(network: LineSet) -> pd.DataFrame:
    """See `DislocationNetwork.junction_table`."""
    frame, skeleton = frame_with_planes(network, "junction_table"), find_skeleton(network)
    warn_of_unknown_planes(frame)
    pieces, labels, rows = Pieces(network, skeleton), labels_of(network), []
    crossings = list_crossings(network, skeleton)
    for node, probability in sorted(skeleton.probability.items()):
        ends = _product_last(network, pieces, pieces.at_node[node], frame)
        kind, product_arm = _name_node(network, pieces, ends, frame)
        if product_arm is not None:
            ends.append(ends.pop(product_arm))
        paths = [pieces.path_from(end) for end in ends]
        outwards = np.array([path_vector(network, path) for path in paths])
        is_balanced = None if np.isnan(outwards).any() else _adds_up(outwards)
        do_all_pass = all(end in pieces.partners for end in ends)
        if node in crossings or (do_all_pass and network.series is None):
            kind = CROSSING
        if kind != CROSSING and is_unresolved(network, node, len(ends)):
            kind, reaction, is_balanced = UNRESOLVED, f"{len(ends)} arms come close", None
        elif do_all_pass:
            verb = " crosses " if kind == CROSSING else " meets "
            passing = [pieces.path_from(end) for end in ends if end < pieces.partners[end]]
            reaction = verb.join(path_label(network, path, frame) or "?" for path in passing)
        else:
            terms = [path_label(network, path, frame, sense=-1) or "?" for path in paths[:-1]]
            reaction = f"{' + '.join(terms)} → {path_label(network, paths[-1], frame) or '?'}"
        position = network.view_geometry.upright(network.points[node])
        lines = tuple(labels[network.line_index[path[1]]] for path in paths)
        rows.append((*position, lines, reaction, is_balanced, probability, kind))
    table = pd.DataFrame(rows, columns=JUNCTION_COLUMNS).astype({"balanced": "boolean"})
    return as_table(table, network.units)


def _product_last(
    network: LineSet, pieces: Pieces, ends: list[End], frame: CrystalFrame
) -> list[End]:
    """Sort arms such that the last is the product: of the longest vector, the shortest arm."""
    sizes = np.linalg.norm(np.array([pieces.vector_from(end) for end in ends]) @ frame.cell, axis=1)
    is_long = sizes > (1 + INDEX_TOLERANCE) * sizes.min()
    lengths = np.array([arc_length(network.points[pieces.path_from(end)])[-1] for end in ends])
    return [ends[number] for number in np.lexsort([-lengths, is_long])]


def _adds_up(vectors: np.ndarray) -> bool:
    return np.allclose(vectors.sum(axis=0), 0, atol=INDEX_TOLERANCE)


def _is_sure(network: LineSet, path: np.ndarray, uvw: np.ndarray) -> bool:
    """Return whether the vector of an arm is known well enough to name a junction."""
    series = network.series
    if np.isnan(uvw).any() or not uvw.any():
        return False
    if series is None or choices_of(series)[path[1]] == Choice.HAND:
        return True
    is_either = cdist(series.candidates, [uvw, -uvw]).min(axis=1) < INDEX_TOLERANCE
    return bool(series.probability[path[1]] @ is_either >= MIN_ARM_PROBABILITY)


def _name_node(network: LineSet, pieces: Pieces, ends: list[End], frame: CrystalFrame) -> Reaction:
    paths = [pieces.path_from(end) for end in ends]
    vectors = np.array([pieces.vector_from(end) for end in ends])
    are_sure = all(_is_sure(network, path, uvw) for path, uvw in zip(paths, vectors, strict=True))
    has_open_sign = np.isnan([path_vector(network, path)[0] for path in paths])
    if len(ends) != 3 or not are_sure or not can_add_up(vectors, has_open_sign):
        return Reaction()
    arms = [
        Dislocation(pieces.join(pieces.chain_from(end)).points, uvw)
        for end, uvw in zip(ends, vectors, strict=True)
    ]
    has_scale = network.units in METRES
    max_length = ARM_NM * METRES["nm"] / METRES[network.units] if has_scale else np.inf
    courses = [Course.of(network, arm, frame, max_length) for arm in arms]
    reaction = name_junction(vectors, courses, frame)
    if reaction.kind == GLISSILE and network.series is not None:
        # One arm at a wrong depth makes a coplanar junction or a lock look glissile.
        assert reaction.product is not None
        return reaction if runs_along_both_planes(courses, reaction.product) else Reaction()
    return reaction
