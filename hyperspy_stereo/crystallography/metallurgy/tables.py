"""The tables of whole dislocations, and of the places at which they meet."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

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
CROSSING, UNNAMED = "crossing", "junction"
COPLANAR, GLISSILE, LOMER, HIRTH, CUBE_EDGE = "coplanar", "glissile", "Lomer", "Hirth", "<100>"
ARM_SIGMA_DEG = 7.0  # by which an arm near its node leaves its plane, besides the error
MAX_CHI2, MIN_MARGIN = 12.0, 4.0  # of a name that is given, and against the next name
MAX_PRODUCT_DEG = 15.0  # between a measured product and the intersection of its parents' planes
FACE_DIAGONAL, BODY_DIAGONAL, EDGE = (0, 1, 1), (1, 1, 1), (0, 0, 1)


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


# The names of junctions, from the vectors and the planes of their three arms. Three vectors
# 1/2<110> that add up lie in one {111} plane, and each has a second glide plane. In a coplanar
# junction all arms lie in the common plane. In a glissile one, one arm comes from its second plane.
# In a Lomer lock two arms do, and the third runs along the intersection of those planes (J. P.
# Hirth and J. Lothe, Theory of Dislocations, 2nd ed., 1982, chapter 22).


class Reaction(NamedTuple):
    """The `kind` of a junction, and the number of the arm that is its `product`, if planes tell."""

    kind: str = UNNAMED
    product: int | None = None


def name_junction(vectors: np.ndarray, arms: Sequence[Course], frame: CrystalFrame) -> Reaction:
    """Return the reaction of three vectors (3, 3) that add up, and their arms."""
    sizes = np.sort(np.abs(vectors), axis=1)
    directions = sorted(map(tuple, (sizes / sizes[:, 2:]).round(2).tolist()))
    if frame.hexagonal:
        directions = []
    if directions == [EDGE, BODY_DIAGONAL, BODY_DIAGONAL]:
        return Reaction(CUBE_EDGE)
    if directions == [EDGE, FACE_DIAGONAL, FACE_DIAGONAL]:
        return Reaction(HIRTH)
    common = np.cross(arms[0].burgers, arms[1].burgers)
    common /= np.linalg.norm(common) or 1.0
    is_octahedral = directions == 3 * [FACE_DIAGONAL]
    second_planes = []
    for uvw in vectors:
        planes = np.reshape(frame.glide_planes(uvw), (-1, 3))
        normals = frame.glide_normals(uvw @ frame.cell)
        if is_octahedral:  # the names refer to {111}, also where a vector has further planes
            normals = normals[(np.abs(planes) == 1).all(axis=1)]
        is_common = np.isclose(np.abs(normals @ common), 1)
        if not is_common.any():
            return Reaction()
        second_planes.append(normals[~is_common])

    in_common = np.array([_chi2(arm, common[None]) for arm in arms])
    in_second = np.array(list(map(_chi2, arms, second_planes, strict=True)))
    misfits = {Reaction(COPLANAR): in_common.sum()}
    with_one_outside = in_common.sum() - in_common + in_second
    if is_octahedral and all(len(each) == 1 for each in second_planes):
        product = _find_glissile_product(arms, int(with_one_outside.argmin()))
        misfits[Reaction(GLISSILE, product)] = with_one_outside.min()
        as_lock = [_lock_chi2(arms, np.vstack(second_planes), lock) for lock in range(3)]
        misfits[Reaction(LOMER, int(np.argmin(as_lock)))] = min(as_lock)
    else:
        misfits[Reaction()] = with_one_outside.min()
    best, second, *_ = sorted(misfits, key=misfits.__getitem__)
    is_clear = misfits[best] < MAX_CHI2 and misfits[second] - misfits[best] > MIN_MARGIN
    return best if is_clear else Reaction()


def runs_along_both_planes(arms: Sequence[Course], product: int) -> bool:
    """Return whether the product of a glissile junction is parallel to the vector of a parent."""
    parents = np.delete([arm.burgers for arm in arms], product, axis=0)
    cosine = np.abs(parents @ arms[product].direction).max()
    return bool(cosine > np.cos(np.radians(MAX_PRODUCT_DEG)))


def _find_glissile_product(arms: Sequence[Course], outside: int) -> int:
    """Return the arm along which both planes meet: parallel to the vector of the arm `outside`."""
    others = [number for number in range(3) if number != outside]
    return max(others, key=lambda number: abs(arms[number].direction @ arms[outside].burgers))


def _chi2(arm: Course, normals: np.ndarray) -> float:
    """Return the misfit of an arm to the best of some planes (n, 3)."""
    return min(
        (
            arm.angle_from(each) ** 2 / (arm.error_from(each) ** 2 + ARM_SIGMA_DEG**2)
            for each in normals
        ),
        default=np.inf,
    )


def _lock_chi2(arms: Sequence[Course], second_planes: np.ndarray, lock: int) -> float:
    """Return the misfit of all arms if that with a number is a Lomer dislocation."""
    intersection = np.cross(*np.delete(second_planes, lock, axis=0))
    cube_plane = np.cross(intersection, arms[lock].burgers)
    normals = second_planes.copy()
    normals[lock] = cube_plane / np.linalg.norm(cube_plane)
    return sum(map(_chi2, arms, normals[:, None], strict=True))
