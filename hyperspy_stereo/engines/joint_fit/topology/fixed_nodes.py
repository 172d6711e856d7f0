"""Chooses the vectors of arms whose nodes are given, under conservation of b where it can hold."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import product

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.arms import ends_by_node
from hyperspy_stereo.engines.joint_fit.joint.evidence import Evidence
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.topology.meetings import MISSING_ARM_COST, Meeting
from hyperspy_stereo.engines.joint_fit.topology.pieces import arm_log_odds
from hyperspy_stereo.engines.joint_fit.topology.programme import choose_meetings

MAX_COMBINATIONS = 20_000  # of vectors that are tried in one node
KEEPING_BONUS = 100.0  # on the logarithm of the odds of every arm, so that none is dropped


def choose_vectors(
    state: JointState, evidence: Sequence[Evidence], is_fixed: np.ndarray
) -> JointState:
    """Return the state with the likeliest vectors; arms that are fixed keep theirs."""
    if not state.arms:
        return state
    by_arm = zip(state.arms, evidence, strict=True)
    log_odds = np.array([arm_log_odds(arm, table, state.vectors) for arm, table in by_arm])
    ranked = np.argsort(-log_odds, axis=1, kind="stable").tolist()
    for number in np.flatnonzero(is_fixed).tolist():
        ranked[number] = [state.arms[number].vector]
    for of_arm, vectors in zip(log_odds, ranked, strict=True):
        of_arm += KEEPING_BONUS - of_arm[vectors[0]]

    arms = list(state.arms)
    for meeting in choose_meetings(list(_list_meetings(state, ranked)), log_odds):
        for end, vector in zip(meeting.ends, meeting.vectors, strict=True):
            arm, split = arms[end // 2], evidence[end // 2].splits[vector]
            if (vector, split) != (arm.vector, arm.split):
                arms[end // 2] = replace(arm, vector=vector, split=split)
    return state.with_arms(arms)


def _list_meetings(state: JointState, ranked: Sequence[list[int]]) -> Iterator[Meeting]:
    """Yield each end alone, and each node with the sets of the `ranked` vectors that add up."""
    for number, side in product(range(len(state.arms)), range(2)):
        for vector in ranked[number]:
            yield Meeting((2 * number + side,), (vector,), state.arms[number].points[-side], 0.0)
    for members in ends_by_node(state.arms).values():
        numbers, sides = np.transpose(members)
        n_tried = int(MAX_COMBINATIONS ** (1 / len(members)))
        choices = np.array(list(product(*(ranked[number][:n_tried] for number in numbers))))
        is_balanced = np.isclose((1 - 2 * sides) @ state.vectors.uvw[choices], 0).all(axis=1)
        point = state.arms[numbers[0]].points[-sides[0]]
        for vectors in choices[is_balanced].tolist():
            yield Meeting(tuple(2 * numbers + sides), tuple(vectors), point, -MISSING_ARM_COST)
