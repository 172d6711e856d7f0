"""How well the one network of a series agrees with all true lines, visible or not.

Only the volume that all scans share counts. `depth`, `right`, `whole`, `length`, `2sig` and `nm`
are those of `line_scores`. A true line of 30 nm or more has its vector if 70 % of it has the right
signed one, and "in part" if one stretch covers a third; a given vector is right if it is so for
70 % of its stretch.

True junctions are the nodes. Those within 15 nm of each other count as one, and are found by one
within 15 nm and 0.15 of the thickness. A knot from which only two branches lead 15 nm away is not
asked for. A reported crossing finds none, and is false unless lines there come within 3 nm.
An end dangles if it is in no junction,
0.12 of the thickness from both faces, and 3 px within all fields.
"""

from __future__ import annotations

from itertools import combinations

import numpy as np
import pandas as pd
from scipy.cluster.hierarchy import fclusterdata
from scipy.optimize import linear_sum_assignment
from scipy.spatial.distance import cdist

from benchmarks.scans.line_scores import (
    JUNCTION_RADIUS_NM,
    WHOLE_TOLERANCE,
    TrueLines,
    aligned_points,
    line_scores,
)
from benchmarks.scans.refinement import MIN_RIGHT, crystal_name, judged, true_vectors
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.crystallography.structure.nodes import Skeleton, find_skeleton
from hyperspy_stereo.crystallography.structure.shapes import MIN_LISTED_PROBABILITY
from hyperspy_stereo.geometry.polyline import loop_diameter
from hyperspy_stereo.lines.loops import MAX_DIAMETER_PX
from hyperspy_stereo.lines.series.answers import list_answers
from hyperspy_stereo.lines.series.open_signs import match_up_to_sign

FRACTIONS = ("depth", "right", "whole", "length", "2sig", "nm")
COUNTS = (
    *("lines", "named", "given", "correct", "partly"),
    *("junctions", "found", "reported", "false"),
    *("crossings", "false_crossings"),
    *("ends", "dangling"),
)
PROBABILITY_BINS = (0.0, 0.25, 0.5, 0.75, 0.9, 1.0)
TOUCH_NM = 3.0  # one scan step
FACE_FRACTION, BORDER_PX = 0.12, 3.0
MIN_STRETCH_POINTS = 3
MIN_SHARED_FRACTION = 0.3  # of a line, for its stated probability to count


def is_shared(points: np.ndarray, truths: list[dict], margin_px: float = 0.0) -> np.ndarray:
    """Return which points (n, 3) of the first scan lie in the fields of all."""
    is_inside = np.ones(len(points), bool)
    for truth in truths:
        to_first = np.array(truth["series"]["to_a"])
        xy = ((points - to_first[:, 3]) @ to_first[:, :3])[:, :2] / truth["step_nm"]
        last = np.subtract(truth["shape"][::-1], 1)
        is_inside &= ((xy >= margin_px) & (xy <= last - margin_px)).all(axis=1)
    return is_inside


def shared_truth(truths: list[dict]) -> dict:
    """Return the truth of the first scan, as if it showed all lines of the shared volume.

    Small loops are not asked for: a series keeps them as they were traced.
    """
    lines = [
        line
        | {"g_dot_b": float(line.get("kind") != "loop")}
        | {"in_field": is_shared(np.array(line["points_nm"]), truths).tolist()}
        for line in truths[0]["lines"]
    ]
    return truths[0] | {"lines": lines}


def in_true_indices(uvw: np.ndarray, network: DislocationNetwork, truth: dict) -> np.ndarray:
    """Return vectors (n, 3) of a network as the truth names them."""
    material = crystal(crystal_name(truth))
    axes = network.crystal_frame.rotated(network.view_geometry.scan_angle).axes.T
    setting, _ = nearest_setting(material, axes, np.array(truth["crystal_to_scan"]))
    return uvw @ material.direct @ axes.T @ setting @ np.linalg.inv(material.direct)


def series_scores(network: DislocationNetwork, truths: list[dict]) -> dict[str, float]:
    """Return the `FRACTIONS` and the `COUNTS` of a network in the frame of the first scan."""
    truth = shared_truth(truths)
    points, _ = aligned_points(network, truth)
    diameters = np.array([loop_diameter(line) for line in network.split_by_line(points)])
    is_small_loop = diameters[network.line_index] < MAX_DIAMETER_PX * truth["step_nm"]
    is_inside = is_shared(points, truths) & ~is_small_loop
    scores = line_scores(_stretches(network, is_inside, network.line_index)[0], truth)

    burgers = np.full(points.shape, np.nan)
    if network.burgers is not None:
        burgers = in_true_indices(network.burgers, network, truth)
    labels = np.column_stack([network.line_index, np.nan_to_num(burgers).round(3)])
    stretches, kept = _stretches(network, is_inside, labels)
    vectors = judged(stretches, truth, np.full(kept.sum(), np.nan), burgers[kept])[0][1]

    skeleton = find_skeleton(network)
    nodes = points[sorted(skeleton.probability)]
    is_crossing = np.zeros(len(nodes), bool)
    if network.burgers is not None:
        is_crossing = (network.junction_table().kind == "crossing").to_numpy()
    junctions = _junction_counts(nodes[~is_crossing], truths)
    do_touch = is_true_junction(nodes[is_crossing & is_shared(nodes, truths)], truths).any(axis=1)
    counts = (
        *vectors,
        *junctions,
        len(do_touch),
        np.sum(~do_touch),
        *_end_counts(skeleton, points, truths),
    )
    return {name: scores[name] for name in FRACTIONS} | dict(zip(COUNTS, counts, strict=True))


def scores_of_refusal(truths: list[dict]) -> dict[str, float]:
    """Return the `series_scores` of an area in which nothing was found."""
    truth = shared_truth(truths)
    scores = {name: line_scores(None, truth)[name] for name in FRACTIONS} | dict.fromkeys(COUNTS, 0)
    n_junctions = _junction_counts(np.zeros((0, 3)), truths)[0]
    return scores | {"lines": TrueLines.of(truth).is_wanted.sum(), "junctions": n_junctions}


def true_candidates(network: DislocationNetwork, truths: list[dict]) -> tuple[np.ndarray, ...]:
    """Return for each line of a series its right candidate or -1, and whether the line counts."""
    truth, numbers = shared_truth(truths), np.full(network.n_lines, -1)
    candidates = in_true_indices(network.series.candidates, network, truth)
    points, _ = aligned_points(network, truth)
    vectors, is_on_line, _ = true_vectors(network, points, truth)
    is_right = (np.abs(vectors[:, None] - candidates).max(axis=2) < 0.01) & is_on_line[:, None]
    for line, of_line in enumerate(network.split_by_line(is_right)):
        if of_line.mean(axis=0).max() >= MIN_RIGHT:
            numbers[line] = of_line.mean(axis=0).argmax()
    shared = [part.mean() for part in network.split_by_line(is_shared(points, truths))]
    return numbers, np.array(shared) > MIN_SHARED_FRACTION


def vector_verdicts(network: DislocationNetwork, truths: list[dict]) -> np.ndarray:
    """Return (lines, 2): the probability of the likeliest vector, and whether it is right."""
    true, counts = true_candidates(network, truths)
    firsts = np.searchsorted(network.line_index, range(network.n_lines))
    probability = network.series.probability[firsts]
    return np.column_stack([probability.max(axis=1), probability.argmax(axis=1) == true])[counts]


def set_verdicts(network: DislocationNetwork, truths: list[dict]) -> list[bool]:
    """Return whether each set of several vectors contains the true one, for the true lines."""
    true, counts = true_candidates(network, truths)
    return [
        match_up_to_sign(answer.vectors, network.series.candidates[[number]]).any()
        for answer, number, is_counted in zip(list_answers(network), true, counts, strict=True)
        if is_counted and number >= 0 and len(answer.vectors) > 1
    ]


def describe_sets(by_area: list[list[bool]]) -> str:
    """Return how many of the `set_verdicts` of some areas are right."""
    verdicts = np.concatenate(by_area)
    return f"sets of undecided true lines: right {verdicts.mean():.2f} of {len(verdicts)}"


def rival_verdicts(network: DislocationNetwork, truths: list[dict]) -> np.ndarray:
    """Return the same for the second and the third vector, where a table would list them."""
    true, counts = true_candidates(network, truths)
    probability = network.series.probability[
        np.searchsorted(network.line_index, range(network.n_lines))
    ]
    rivals = np.argsort(-probability, axis=1)[:, 1:3]
    verdicts = np.dstack([np.take_along_axis(probability, rivals, 1), rivals == true[:, None]])[
        counts
    ]
    return verdicts[verdicts[..., 0] >= MIN_LISTED_PROBABILITY]


def point_verdicts(network: DislocationNetwork, truths: list[dict]) -> np.ndarray:
    """Return (points, 2): the confidence of each, and whether it is on a true line."""
    truth = shared_truth(truths)
    points, _ = aligned_points(network, truth)
    is_on_line = true_vectors(network, points, truth)[1]
    return np.column_stack([network.confidence, is_on_line])[is_shared(points, truths)]


def junction_verdicts(network: DislocationNetwork, truths: list[dict]) -> np.ndarray:
    """Return (junctions, 2): the probability of each, and whether it is a true one."""
    stated = find_skeleton(network).probability
    points = aligned_points(network, shared_truth(truths))[0][list(stated)]
    is_true = is_true_junction(points, truths).any(axis=1)
    return np.column_stack([list(stated.values()), is_true])[is_shared(points, truths)]


def describe_verdicts(name: str, verdicts: list) -> str:
    """Return how often things were right, for pairs of a stated probability and the outcome."""
    table = pd.DataFrame(verdicts, columns=["stated", "right"])
    groups = table.groupby(pd.cut(table.stated, PROBABILITY_BINS), observed=True)
    cells = [f"{x.stated.mean():.2f}: {x.right.mean():.2f} of {len(x)}" for _, x in groups]
    return f"{name} stated: right  {'  '.join(cells)}"


def true_junctions(truth: dict) -> np.ndarray:
    """Return the nodes (n, 3) of the truth, and the places at which its lines pass each other."""
    nodes = list(truth["junctions_nm"])
    lines = [np.array(line["points_nm"]) for line in truth["lines"] if line["kind"] != "loop"]
    for one, other in combinations([line for line in lines if len(line) > JUNCTION_RADIUS_NM], 2):
        distances = cdist(one, other)
        if distances.min() < TOUCH_NM:
            nodes.append(one[distances.min(axis=1).argmin()])
    return np.reshape(nodes, (-1, 3))


def _count_branches(nodes: np.ndarray, truth: dict) -> int:
    """Return at how many separate places true lines leave the surroundings of some nodes."""
    points = np.vstack([line["points_nm"] for line in truth["lines"] if line["kind"] != "loop"])
    leaving = points[np.abs(cdist(points, nodes).min(axis=1) - JUNCTION_RADIUS_NM) < 1]
    return int(fclusterdata(leaving, TOUCH_NM, "distance").max()) if len(leaving) > 1 else 0


def is_true_junction(points: np.ndarray, truths: list[dict]) -> np.ndarray:
    """Return which points (n, 3) are at which of the true junctions."""
    true = true_junctions(truths[0])
    scale = np.array(
        [JUNCTION_RADIUS_NM, JUNCTION_RADIUS_NM, WHOLE_TOLERANCE * truths[0]["thickness_nm"]]
    )
    return cdist(points / scale, true / scale) < 1


def true_density(truths: list[dict]) -> float:
    """Return the density of all lines in the shared volume, in 1/m**2."""
    first = truths[0]
    size = np.append(first["step_nm"] * np.array(first["shape"][::-1]), first["thickness_nm"])
    # The foil is taken as level, which it is within 5 degrees.
    shared = is_shared(size * np.random.default_rng(0).random((20_000, 3)), truths).mean()
    length = sum(sum(line["in_field"]) for line in shared_truth(truths)["lines"])
    return 1e18 * length / (shared * first["grain_volume_nm3"])


def _stretches(
    network: DislocationNetwork, chosen: np.ndarray, labels: np.ndarray
) -> tuple[DislocationNetwork, np.ndarray]:
    """Return a line for each run of chosen points with one label, and which points these have."""
    is_change = np.diff(np.column_stack([labels, chosen]), axis=0).any(axis=1)
    run = np.append(0, np.cumsum(is_change))
    kept = chosen & (np.bincount(run)[run] >= MIN_STRETCH_POINTS)
    values = {name: getattr(network, name)[kept] for name in ("points", "sigma", "confidence")}
    line_index = np.unique(run[kept], return_inverse=True)[1]
    return network.replaced(line_index=line_index, **values), kept


def _junction_counts(reported: np.ndarray, truths: list[dict]) -> tuple[int, int, int, int]:
    """Return the numbers of true, found, reported and false junctions."""
    true = np.reshape(truths[0]["junctions_nm"], (-1, 3))
    groups = (
        fclusterdata(true, JUNCTION_RADIUS_NM, "distance") if len(true) > 1 else np.ones(len(true))
    )
    members = groups[:, None] == np.unique(groups)
    meets = is_true_junction(reported, truths)[:, : len(true)] @ members
    is_resolved = [_count_branches(true[group], truths[0]) > 2 for group in members.T]
    wanted = meets[:, is_shared(true, truths) @ members & np.array(is_resolved, bool)]
    n_found = wanted[linear_sum_assignment(wanted, maximize=True)].sum()
    counts = is_shared(reported, truths)
    return wanted.shape[1], n_found, counts.sum(), (counts & ~meets.any(axis=1)).sum()


def _end_counts(skeleton: Skeleton, points: np.ndarray, truths: list[dict]) -> tuple[int, int]:
    """Return how many ends the segments have in the shared volume, and how many of them dangle."""
    is_inside, first = is_shared(points, truths), truths[0]
    n_ends = sum(
        np.diff(is_inside[segment.points], prepend=False, append=False).sum()
        for segment in skeleton.segments
        if segment.start != segment.end
    )
    tips = points[[node for node, arms in skeleton.arms().items() if len(arms) == 1]]
    return n_ends, is_interior(tips[is_shared(tips, truths, BORDER_PX)], first).sum()


def is_interior(points: np.ndarray, truth: dict) -> np.ndarray:
    """Return which points (n, 3) within the field of a scan are far from both true faces."""
    columns, rows = np.rint(points[:, :2] / truth["step_nm"]).astype(int).T
    top, bottom = np.array(truth["faces_nm"])[:, rows, columns]
    return (
        np.minimum(points[:, 2] - top, bottom - points[:, 2])
        > FACE_FRACTION * truth["thickness_nm"]
    )


def score_row(name: str, rows: list[dict[str, float]]) -> str:
    """Return the means of the fractions of some areas, and their counts together."""
    means = {key: np.nanmean([row[key] for row in rows]) for key in FRACTIONS}
    total = {key: int(sum(row[key] for row in rows)) for key in COUNTS}
    fractions = "  ".join(f"{key} {value:.{1 + (key != 'nm')}f}" for key, value in means.items())
    return (
        f"{name:16s} {fractions}  b {total['named'] / max(total['lines'], 1):.2f} of "
        f"{total['lines']} ({total['correct'] / max(total['given'], 1):.2f} of {total['given']})  "
        f"in part {total['partly'] / max(total['lines'], 1):.2f}  "
        f"crossings {total['crossings']}, false {total['false_crossings']}  "
        f"junctions {total['found']} of {total['junctions']}, false {total['false']} of "
        f"{total['reported']}  dangling {total['dangling'] / max(total['ends'], 1):.3f}"
    )
