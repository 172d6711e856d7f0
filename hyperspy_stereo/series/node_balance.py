"""What the nodes of a network say of the vectors of their arms, and which arms belong together.

Vectors that leave a node sum to zero. But arms that seem to meet may be lines that pass each other,
or lack a partner that no reflection has shown. So every way of sorting them into groups is weighed:
a pair is one line, a larger group is a junction, and a single arm says nothing.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import reduce
from itertools import combinations
from typing import NamedTuple

import numpy as np
from scipy.special import softmax

from hyperspy_stereo.series.arms import Arms

Group = tuple[int, ...]  # of ends, as `Arms.ends_by_node` numbers them

# The prior odds of a group. Two arms are more often one line if they were traced as one, and if
# they run straight on.
ODDS_BY_SIZE = {1: 0.4, 3: 0.5, 4: 0.1}
TRACED_ODDS, UNTRACED_ODDS, BENT_FACTOR, STRAIGHT_DEG = 3.0, 1.0, 0.15, 30.0
DIRECTION_LENGTH = 5.0  # lateral tolerances of an arm, which give its direction at a node
MAX_ARMS = 6  # of a knot, only the longest are weighed
N_ROUNDS = 6


class Balance(NamedTuple):
    """The probabilities (arms, K) of the vectors, and that of each group of ends, by node."""

    probability: np.ndarray
    groups: dict[int, dict[Group, float]]


def balance_nodes(arms: Arms, log_odds: np.ndarray, uvw: np.ndarray) -> Balance:
    """Pass messages between the arms, whose vectors `uvw` (K, 3) have `log_odds` (arms, K).

    The second half of the vectors is the opposite of the first.
    """
    closes = {size: _closing(uvw, size) for size in range(2, max(ODDS_BY_SIZE) + 1)}
    lengths = np.bincount(arms.lines.line_index, arms.lines.steps)
    nodes = {
        node: _Node(arms, sorted(sorted(ends, key=lambda end: -lengths[end // 2])[:MAX_ARMS]))
        for node, ends in arms.ends_by_node().items()
    }
    messages = np.zeros((2 * len(log_odds), len(uvw)))  # to each end, for the sense of its arm
    groups = {}

    def outwards(values: np.ndarray, end: int) -> np.ndarray:
        return np.roll(values, len(uvw) // 2) if end % 2 else values

    for _ in range(N_ROUNDS):
        for name, node in nodes.items():
            incoming = {
                end: outwards(softmax(log_odds[end // 2] + messages[end ^ 1]), end)
                for end in node.ends
            }
            outgoing, groups[name] = node.weigh(incoming, closes)
            for end, likelihood in outgoing.items():
                messages[end] = outwards(np.log(likelihood / likelihood.mean()), end)
    return Balance(softmax(log_odds + messages[::2] + messages[1::2], axis=1), groups)


def direction_at(arms: Arms, end: int) -> np.ndarray:
    """Return the unit vector in which an arm leaves one of its ends."""
    arm = arms.from_end(end)
    last = np.searchsorted(np.cumsum(arm.steps), DIRECTION_LENGTH).clip(1, len(arm.points) - 1)
    chord = arm.points[last] - arm.points[0]
    return chord / max(float(np.linalg.norm(chord)), 1e-300)


class _Node:
    """The ends that meet in a node, and all ways of grouping them."""

    def __init__(self, arms: Arms, ends: list[int]) -> None:
        self.ends = ends
        self._groupings = list(_groupings(tuple(ends)))
        all_groups = {group for grouping in self._groupings for group in grouping}
        self._odds = {
            group: _odds_of_pair(arms, *group) if len(group) == 2 else ODDS_BY_SIZE[len(group)]
            for group in sorted(all_groups)
        }

    def weigh(
        self, incoming: dict[int, np.ndarray], closes: dict[int, np.ndarray]
    ) -> tuple[dict[int, np.ndarray], dict[Group, float]]:
        """Return the likelihood of each end's outward vector, and the probability of each group."""
        to_end, weights = {}, {}
        for group, odds in self._odds.items():
            for end in group:
                others = [incoming[other] for other in group if other != end]
                is_alone = np.ones_like(incoming[end])
                to_end[group, end] = odds * reduce(np.dot, others, closes.get(len(group), is_alone))
            weights[group] = to_end[group, group[0]] @ incoming[group[0]] + 1e-12

        of_groupings = np.array([np.prod([weights[g] for g in each]) for each in self._groupings])
        probability = dict.fromkeys(weights, 0.0)
        for grouping, value in zip(self._groupings, of_groupings / of_groupings.sum(), strict=True):
            for group in grouping:
                probability[group] += value
        outgoing = {end: 0 * incoming[end] for end in self.ends}
        for (group, end), likelihood in to_end.items():
            outgoing[end] += probability[group] / weights[group] * likelihood
        return outgoing, probability


def _odds_of_pair(arms: Arms, end: int, other: int) -> float:
    cosine = np.clip(-direction_at(arms, end) @ direction_at(arms, other), -1, 1)
    straightness = np.exp(-0.5 * (np.degrees(np.arccos(cosine)) / STRAIGHT_DEG) ** 2)
    odds = TRACED_ODDS if arms.were_one_line(end, other) else UNTRACED_ODDS
    return float(odds * (BENT_FACTOR + (1 - BENT_FACTOR) * straightness))


def _groupings(ends: Group) -> Iterator[tuple[Group, ...]]:
    """Yield all partitions of some ends into groups of the sizes that are weighed."""
    if not ends:
        yield ()
        return
    for n_others in range(max(ODDS_BY_SIZE)):
        for others in combinations(ends[1:], n_others):
            rest = tuple(end for end in ends[1:] if end not in others)
            for grouping in _groupings(rest):
                yield (ends[0], *others), *grouping


def _closing(uvw: np.ndarray, size: int) -> np.ndarray:
    """Return (K, ..., K) which vectors of a group sum to zero, relative to how often any do.

    A group that contains a pair of opposite vectors is no junction.
    """
    indices = np.indices((len(uvw),) * size, sparse=True)
    closes = np.abs(sum(uvw[index] for index in indices)).max(axis=-1) < 1e-6
    for one, other in combinations(indices, 2) if size > 2 else ():
        closes &= np.abs(one - other) != len(uvw) // 2
    return closes / (closes.mean() or 1.0)
