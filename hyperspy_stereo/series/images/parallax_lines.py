"""Lines that stay as their pairs have matched them, because the model cannot improve on them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.series.images.matched_pairs import MatchedPair
from hyperspy_stereo.series.joint.arms import Arm, resample, with_fine_steps
from hyperspy_stereo.series.joint.evidence import weigh_vectors
from hyperspy_stereo.series.joint.placed_scan import PlacedScan
from hyperspy_stereo.series.joint.state import JointState
from hyperspy_stereo.series.joint_search import name_vectors
from hyperspy_stereo.series.matching import Copies
from hyperspy_stereo.series.merging import merge_lines
from hyperspy_stereo.series.moves.ends import settle_arm
from hyperspy_stereo.series.moves.face_search import enclose_points
from hyperspy_stereo.series.moves.imaging_search import search_imaging

MIN_CONFIDENCE = 0.5  # mean probability of the match, along a line that is kept
MIN_LINE_NM, MIN_FURTHER_LINE_NM = 20.0, 40.0  # the second for lines beside a fitted network
EXPLAINED_NM = 10.0  # in an image, from a matched line to the arm that explains it


def merge_pairs(state: JointState, pairs: Sequence[MatchedPair]) -> list[Copies]:
    """Return each line of all pairs once, as far as two of the images are fitted there."""
    lines = [line for pair in pairs for line in _stretches(pair.lines, MIN_LINE_NM, state)]
    if len(pairs) < 2 or not lines:
        return lines
    by_pair = [list(_stretches(pair.lines, MIN_LINE_NM, state)) for pair in pairs]
    merged = merge_lines([Copies.joined(each) for each in by_pair if each], keeps_order=False)
    return [merged[indices] for indices in merged.indices if len(indices) > 1]


def find_unexplained(state: JointState, pairs: Sequence[MatchedPair]) -> list[Copies]:
    """Return the matched lines that are away from all arms in both images of their pair."""
    known = [arm.points for arm in with_fine_steps(state.arms)]
    further = []
    for pair in pairs:
        is_free = state.contains(pair.lines.points)
        for number in pair.images:
            is_free &= _distances(state.scans[number], pair.lines.points, known) > EXPLAINED_NM
        stretches = list(_stretches(pair.lines, MIN_FURTHER_LINE_NM, state, is_free))
        known += [line.points for line in stretches]
        further += stretches
    return further


def simulate_as_matched(
    state: JointState, lines: Sequence[Copies], has_face: np.ndarray
) -> JointState:
    """Return a state with an arm on each line, and the vectors and imaging that suit them."""
    if not lines:
        return state
    points = np.vstack([line.points for line in lines])
    state = enclose_points(state, points, points, ~has_face)
    visible = int(np.abs(np.abs(state.scans[0].orders) - 1).argmin())
    arms = [settle_arm(state, Arm(resample(line.points), visible), 0.1) for line in lines]
    state = state.with_arms(arms)
    evidence = state.side_by_side(weigh_vectors, range(len(arms)))
    return search_imaging(name_vectors(state, evidence))


def _distances(scan: PlacedScan, points: np.ndarray, lines: list[np.ndarray]) -> np.ndarray:
    """Return how far points (n, 3) are from some lines in one image."""
    tree = cKDTree(scan.pose.backward(np.vstack([np.zeros((0, 3)), *lines]))[:, :2])
    return tree.query(scan.pose.backward(points)[:, :2])[0]


def _stretches(
    lines: Copies, min_length: float, state: JointState, is_free: np.ndarray | bool = True
) -> Iterator[Copies]:
    """Yield the runs of free points that two images show, if they are long and sure enough."""
    is_kept = is_free & (state.count_fitting_scans(lines.points) >= 2)
    for indices in lines.indices:
        kept = indices[is_kept[indices]]
        for run in np.split(kept, np.flatnonzero(np.diff(kept) > 1) + 1):
            is_long = len(run) > 1 and arc_length(lines.points[run, :2])[-1] >= min_length
            if is_long and lines.confidence[run].mean() >= MIN_CONFIDENCE:
                yield lines[run]
