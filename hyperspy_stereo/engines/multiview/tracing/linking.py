"""Joins pieces of lines whose ends continue each other."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy.cluster.hierarchy import DisjointSet
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.polylines import POINT_SPACING_PX, normalise, resample
from hyperspy_stereo.engines.multiview.tracing.evidence import Evidence

AXIS_WEIGHTS = np.array([1, 1, 0.4])  # of x, y and z in a distance, as depths are less certain
DIRECTION_POINTS = 4  # over which the direction of an end is taken
MAX_GAP_PX = 22.0
MAX_OVERLAP_PX = 9.0
MAX_UNSEEN_GAP_PX = 8.0  # a longer gap must show in two views
# A link costs 1 for each of these.
OFFSET_PX = 1.6
OFFSET_PER_GAP = 0.1
TURN_RAD = 0.65
GAP_PX = 7.0
MAX_LINK_COST = 6.0
N_GAP_SAMPLES = 6


def list_ends(lines: Sequence[np.ndarray]) -> tuple[np.ndarray, np.ndarray]:
    """Return positions and outward directions (2 L, 3); line k starts at the end 2 k."""
    ends = [line[::sense][: DIRECTION_POINTS + 1] for line in lines for sense in (1, -1)]
    tips = np.reshape([end[0] for end in ends], (-1, 3))
    inner = np.reshape([end[-1] for end in ends], (-1, 3))
    return tips, normalise(tips - inner)


def link_pieces(pieces: Sequence[np.ndarray], evidence: Evidence) -> list[np.ndarray]:
    """Return the lines that the cheapest links make of some pieces."""
    tips, outwards = list_ends(pieces)
    partners: dict[int, int] = {}
    joined = DisjointSet(range(len(pieces)))
    for one, other in _rank_links(tips, outwards, evidence).tolist():
        if one not in partners and other not in partners and joined.merge(one // 2, other // 2):
            partners[one] = other
            partners[other] = one

    def from_end(end: int) -> np.ndarray:
        return pieces[end // 2][:: -1 if end % 2 else 1]

    lines, last_ends = [], set()
    for first_end in range(len(tips)):
        if first_end in partners or first_end in last_ends:
            continue
        points, far_end = from_end(first_end), first_end ^ 1
        while far_end in partners:
            entry = partners[far_end]
            points = _join(points, from_end(entry), -outwards[entry])
            far_end = entry ^ 1
        last_ends.add(far_end)
        lines.append(points)
    return lines


def _rank_links(tips: np.ndarray, outwards: np.ndarray, evidence: Evidence) -> np.ndarray:
    """Return the pairs (n, 2) of ends that may be linked, the cheapest first."""
    pairs = cKDTree(tips * AXIS_WEIGHTS).query_pairs(MAX_GAP_PX, output_type="ndarray")
    one, other = pairs.T
    headings = normalise(outwards * AXIS_WEIGHTS)
    chords = tips[other] - tips[one]
    axes = normalise(headings[one] - headings[other])
    gaps = np.sum(chords * AXIS_WEIGHTS * axes, axis=1)
    offsets = np.linalg.norm(chords * AXIS_WEIGHTS - gaps[:, None] * axes, axis=1)
    turns = np.arccos(np.clip(-np.sum(headings[one] * headings[other], axis=1), -1, 1))
    costs = (offsets / (OFFSET_PX + OFFSET_PER_GAP * np.abs(gaps))) ** 2
    costs += (turns / TURN_RAD) ** 2 + np.abs(gaps) / GAP_PX

    fractions = np.linspace(0, 1, N_GAP_SAMPLES)
    log_odds = [evidence.read(tips[one] + fraction * chords, chords) for fraction in fractions]
    is_seen = np.count_nonzero(np.sum(log_odds, axis=0) >= 0, axis=0) >= 2
    is_allowed = (costs < MAX_LINK_COST) & (gaps > -MAX_OVERLAP_PX)
    is_allowed &= is_seen | (gaps < MAX_UNSEEN_GAP_PX)
    return pairs[is_allowed][np.argsort(costs[is_allowed])]


def _join(first: np.ndarray, second: np.ndarray, direction: np.ndarray) -> np.ndarray:
    """Return two pieces as one line, without the points in which they overlap."""
    forwards = AXIS_WEIGHTS * normalise(AXIS_WEIGHTS * direction)
    while min(len(first), len(second)) > 2:
        if (second[0] - first[-1]) @ forwards >= POINT_SPACING_PX:
            break
        first = first[:-1]
        second = second[1:]
    return resample(np.vstack([first, second]))
