"""Which pieces of traced paths are one line: decided anew wherever lines meet or break off."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import cached_property
from itertools import pairwise

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import bridge
from hyperspy_stereo.image.sampling import nearest_values

MEETING_PX = 2.5  # paths that are nearer to each other cannot be told apart
MIN_PIECE_POINTS = 3
MAX_TRIMMED_POINTS = 6  # at each end of a piece, where it is within a meeting
END_POINTS = 8  # from which the course of a piece at its end is taken
MAX_GAP_PX = 18.0
# How two ends of one line differ in direction, sideways and in depth: standard deviations, of
# which the last two grow with the gap and with the sigma of the ends.
TURN_STD_RAD = 0.35
SIDEWAYS_STD_PX, SIDEWAYS_STD_PER_PX = 1.2, 0.08
DEPTH_STD_BINS, DEPTH_STD_PER_SIGMA = 2.0, 0.8
# Costs are minus logarithms of probabilities: for each px of a gap, more where it shows no core.
GAP_COST, EMPTY_GAP_COST = 0.05, 0.6
CLEAR_PRESENCE = 0.6  # from which a gap does not count as empty
SIGN_TRUST = 0.9  # the probabilities of the sign of g.b are not taken as surer than this
MAX_COST = 1.8  # of a link


@dataclass(frozen=True, eq=False)
class Piece:
    """A stretch of one line."""

    voxels: np.ndarray  # (n, 3): x, y, bin
    sigma: np.ndarray  # (n,) bins
    sign: float  # mean logit that g.b is positive, in the order of the points
    # The paths (n, 2) that lead outwards from the first and the last point, into a meeting.
    before: np.ndarray = field(default_factory=lambda: np.zeros((0, 2)))
    after: np.ndarray = field(default_factory=lambda: np.zeros((0, 2)))

    def reversed(self) -> Piece:
        """Return the same piece in the opposite sense."""
        return Piece(self.voxels[::-1], self.sigma[::-1], -self.sign, self.after, self.before)

    @cached_property
    def course(self) -> np.ndarray:
        """Change (3,) of x, y and depth for each px of its last stretch."""
        chord = self.voxels[-1] - self.voxels[-END_POINTS:][0]
        return chord / max(np.hypot(*chord[:2]), 1e-6)


def is_shared(paths: list[np.ndarray]) -> list[np.ndarray]:
    """Return for each path (n, 2) which of its points are near another path."""
    if not paths:
        return []
    owner = np.repeat(np.arange(len(paths)), [len(path) for path in paths])
    pairs = cKDTree(np.vstack(paths)).query_pairs(MEETING_PX, output_type="ndarray")
    shared = np.zeros(len(owner), bool)
    shared[pairs[owner[pairs[:, 0]] != owner[pairs[:, 1]]]] = True
    return np.split(shared, np.flatnonzero(np.diff(owner)) + 1)


def cut_at_meetings(shared: np.ndarray, jumps: np.ndarray) -> list[tuple[slice, slice]]:
    """Cut a path at its `jumps`, and in the middle of the places where it `is_shared`.

    Return each piece, and the same without those ends that lie within a meeting.
    """
    meetings = np.flatnonzero(np.diff(shared, prepend=False, append=False)).reshape(-1, 2)
    is_inner = (meetings[:, 0] >= MIN_PIECE_POINTS) & (
        meetings[:, 1] <= len(shared) - MIN_PIECE_POINTS
    )
    cuts = np.union1d(jumps, meetings[is_inner].sum(axis=1) // 2).astype(int)
    pieces = []
    for first, last in pairwise([0, *cuts, len(shared)]):
        whole = slice(first, last)
        clear = first + np.flatnonzero(~shared[first:last])
        if len(clear) > MIN_PIECE_POINTS:  # within a meeting, the path may have left its line
            first = clear[0] if clear[0] - first < MAX_TRIMMED_POINTS else first
            last = clear[-1] + 1 if last - clear[-1] <= MAX_TRIMMED_POINTS else last
        if last - first >= MIN_PIECE_POINTS:
            pieces.append((whole, slice(first, last)))
    return pieces


def linked(pieces: list[Piece], presence: np.ndarray) -> list[np.ndarray]:
    """Join pieces end to end, the likeliest pairs first; return the paths (n, 2) of whole lines."""
    if not pieces:
        return []
    # Each piece twice, so that every end is the last point of one.
    ends = [each for piece in pieces for each in (piece.reversed(), piece)]
    tips = np.array([piece.voxels[-1, :2] for piece in ends])
    pairs = cKDTree(tips).query_pairs(MAX_GAP_PX, output_type="ndarray")
    costs = np.array([_cost(ends[one], ends[other], presence) for one, other in pairs])
    partner: dict[int, int] = {}
    for one, other in pairs[np.argsort(costs, kind="stable")][: np.sum(costs < MAX_COST)].tolist():
        is_short_circuit = one // 2 == other // 2 and len(ends[one].voxels) < 2 * END_POINTS
        if one not in partner and other not in partner and not is_short_circuit:
            partner[one], partner[other] = other, one

    paths, used = [], set()
    # What is left after the free ends are closed loops.
    for start in sorted(range(len(ends)), key=lambda end: end in partner):
        parts: list[np.ndarray] = []
        end: int | None = start
        last = start
        while end is not None and end // 2 not in used:
            used.add(end // 2)
            points = ends[end].voxels[::-1, :2]
            parts += [bridge(parts[-1][-1], points[0], 1.0), points] if parts else [points]
            last, end = end ^ 1, partner.get(end ^ 1)
        if parts and end == start:
            parts += [bridge(parts[-1][-1], parts[0][0], 1.0), parts[0][:1]]
        elif parts:  # a line that does not pass through a meeting ends in it
            parts = [ends[start].after[::-1], *parts, ends[last].after]
        if parts:
            paths.append(np.vstack(parts))
    return paths


def _cost(one: Piece, other: Piece, presence: np.ndarray) -> float:
    """Return about minus the logarithm of how likely the last points of two pieces are to meet."""
    gap = other.voxels[-1] - one.voxels[-1]
    length = np.hypot(*gap[:2])
    course = one.course - other.course
    course /= np.hypot(*course[:2]) + 1e-9
    if gap[:2] @ course[:2] < -MEETING_PX:  # they have passed each other
        return np.inf
    turn = np.arccos(np.clip(-one.course[:2] @ other.course[:2], -1, 1))
    cost = 1.5 * np.log1p((turn / TURN_STD_RAD) ** 2)  # Student's t, as lines do have kinks

    sideways = course[0] * gap[1] - course[1] * gap[0]
    cost += 0.5 * (sideways / (SIDEWAYS_STD_PX + SIDEWAYS_STD_PER_PX * length)) ** 2
    sigma = np.hypot(one.sigma[-1], other.sigma[-1])
    depth_std = np.hypot(DEPTH_STD_BINS, DEPTH_STD_PER_SIGMA * sigma)
    cost += 0.5 * ((gap[2] - length * course[2]) / depth_std) ** 2

    fractions = np.arange(int(length) + 2) / (int(length) + 1)
    in_gap = nearest_values(presence, one.voxels[-1, :2] + fractions[:, None] * gap[:2])
    cost += length * (GAP_COST + EMPTY_GAP_COST * (1 - in_gap / CLEAR_PRESENCE).clip(0).mean())
    # Along one line g.b stays the same, and these two run towards each other.
    agreement = -np.tanh(one.sign / 2) * np.tanh(other.sign / 2)
    return float(cost - np.log1p(SIGN_TRUST * agreement))
