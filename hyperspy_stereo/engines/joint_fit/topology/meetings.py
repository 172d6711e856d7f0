"""All ways in which the ends of pieces can meet, with the vectors that conserve b there.

The ends of piece n have the numbers 2 n and 2 n + 1. Costs are minus the logarithm of the odds.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import combinations
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.joint_fit.joint.arms import heading_of
from hyperspy_stereo.engines.joint_fit.joint.vector_set import NO_VECTOR, VectorSet
from hyperspy_stereo.engines.joint_fit.topology.pieces import (
    MAX_CHI2,
    SLIDE_SIGMA_NM,
    Piece,
    end_precision,
)
from hyperspy_stereo.runtime.solvers import solve_symmetric

LINK_COST = 1.0  # of two pieces that were not one line before
KINK_COST, KINK_RAD = 1.2, 0.45  # the cost of a kink grows with the logarithm of its angle
JUNCTION_COSTS = {3: 2.0, 4: 4.5}  # by the number of arms
MISSING_ARM_COST = 8.0  # of two ends whose vectors ask for a third arm
MAX_DEFICIT, MAX_VECTORS = 16.0, 8  # the vectors of a piece that are considered, against its best
# The combinations in a knot grow steeply. So each end is tried only in so many of the closest
# groups of each size, and each group only with so many of its likeliest sets of vectors.
MAX_GROUPS, MAX_CHOICES = 10, 12


class Meeting(NamedTuple):
    """Ends that meet in a point; one end alone leaves the foil or stops within it."""

    ends: tuple[int, ...]
    vectors: tuple[int, ...]  # of their pieces, each in its own sense
    point: np.ndarray
    cost: float
    is_link: bool = False  # whether two pieces are one line


class Ends:
    """The ends of some pieces, with their positions, directions and plausible vectors."""

    def __init__(self, pieces: Sequence[Piece], vectors: VectorSet) -> None:
        self._vectors = vectors
        # With irrational weights, only vectors that add up have checksums that do.
        self._checksums = vectors.uvw @ (1, np.e, np.pi)
        self._log_odds = np.array([piece.log_odds for piece in pieces])
        self.inwards = [piece.points[::sense] for piece in pieces for sense in (1, -1)]
        self.tips = np.array([points[0] for points in self.inwards])
        self.headings = np.array([heading_of(points) for points in self.inwards])
        self._precisions = np.array([end_precision(heading) for heading in self.headings])
        self._plausible = []
        for piece in pieces:
            best = np.argsort(-piece.log_odds, kind="stable")[:MAX_VECTORS]
            self._plausible.append(best[piece.log_odds[best] > piece.log_odds.max() - MAX_DEFICIT])

    def list_meetings(self, costs_alone: np.ndarray) -> Iterator[Meeting]:
        """Yield all possible meetings; each end has a cost if it meets no other."""
        for end, cost in enumerate(costs_alone):
            for vector in self._plausible[end // 2].tolist():
                yield Meeting((end,), (vector,), self.tips[end], cost)
        for ends, point, chi2 in self._find_groups():
            choices = self._list_choices(ends)
            outwards = np.where(np.mod(ends, 2), self._vectors.opposite[choices], choices)
            is_balanced = np.abs(self._checksums[outwards].sum(axis=1)) < 1e-6
            if len(ends) == 2:
                lacks_arm = self._vectors.sums[*outwards.T] != NO_VECTOR
                kinds = [(is_balanced, self._link_cost(*ends), True)]
                kinds.append((lacks_arm, MISSING_ARM_COST, False))
            else:
                for one, other in combinations(outwards.T, 2):  # such lines merely cross
                    is_balanced &= one != self._vectors.opposite[other]
                kinds = [(is_balanced, JUNCTION_COSTS[len(ends)], False)]
            for is_possible, cost, is_link in kinds:
                for vectors in self._likeliest(ends, choices[is_possible]).tolist():
                    yield Meeting(ends, tuple(vectors), point, cost + chi2 / 2, is_link)

    def _list_choices(self, ends: tuple[int, ...]) -> np.ndarray:
        """Return all sets (n, ends) of plausible vectors."""
        grids = np.meshgrid(*(self._plausible[end // 2] for end in ends), copy=False)
        return np.reshape(grids, (len(ends), -1)).T

    def _likeliest(self, ends: tuple[int, ...], choices: np.ndarray) -> np.ndarray:
        log_odds = self._log_odds[[end // 2 for end in ends], choices].sum(axis=1)
        return choices[np.argsort(-log_odds, kind="stable")[:MAX_CHOICES]]

    def _find_groups(self) -> Iterator[tuple[tuple[int, ...], np.ndarray, float]]:
        """Yield the groups of ends that are near enough, with their node and its chi-square."""
        radius = np.sqrt(2 * MAX_CHI2) * SLIDE_SIGMA_NM
        groups = [
            (one, other)
            for one, other in sorted(cKDTree(self.tips).query_pairs(radius))
            if one // 2 != other // 2 or np.array_equal(self.tips[one], self.tips[other])
        ]
        later_partners: list[set[int]] = [set() for _ in self.tips]
        while groups and len(groups[0]) <= max(JUNCTION_COSTS):
            points, chi2 = self._locate_nodes(np.array(groups))
            kept = _closest_groups(groups, chi2)
            for number in kept:
                later_partners[groups[number][0]].add(groups[number][1])
                yield groups[number], points[number], chi2[number]
            groups = [
                (*groups[number], end)
                for number in kept
                for end in sorted(set.intersection(*(later_partners[e] for e in groups[number])))
            ]

    def _locate_nodes(self, groups: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        precisions, tips = self._precisions[groups], self.tips[groups]
        pull = np.einsum("geij,gej->gi", precisions, tips)
        points = solve_symmetric(precisions.sum(axis=1), pull[..., None])[..., 0]
        offsets = tips - points[:, None]
        return points, np.einsum("gei,geij,gej->g", offsets, precisions, offsets)

    def _link_cost(self, one: int, other: int) -> float:
        angle = np.arccos(np.clip(-self.headings[one] @ self.headings[other], -1, 1))
        was_linked = np.array_equal(self.tips[one], self.tips[other])
        return float(KINK_COST * np.log1p((angle / KINK_RAD) ** 2) + LINK_COST * (not was_linked))


def _closest_groups(groups: Sequence[tuple[int, ...]], chi2: np.ndarray) -> list[int]:
    """Return the numbers of the groups that are among the closest ones of any of their ends."""
    counts: Counter[int] = Counter()
    kept = []
    for number in np.argsort(chi2, kind="stable")[: np.sum(chi2 < MAX_CHI2)].tolist():
        if min(counts[end] for end in groups[number]) < MAX_GROUPS:
            counts.update(groups[number])
            kept.append(number)
    return kept
