"""Finds the distance between the partials, which all lines of a foil share."""

from __future__ import annotations

from bisect import bisect
from dataclasses import replace

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.joint.windows import choose_split

WIDTHS_NM = (2.5, 4.5, 6.5, 9.0)  # wider partials are traced apart
USUAL_WIDTH_NM = 4.5


def choose_split_width(state: JointState) -> JointState:
    """Split the cores more and more, for as long as that lowers the objective."""
    if not state.vectors.can_split:
        return state
    signs = [np.sign(arm.split) for arm in state.arms]
    if not state.split_width:
        signs = state.side_by_side(_choose_order, range(len(state.arms)))
    best = state
    for width in WIDTHS_NM[bisect(WIDTHS_NM, state.split_width) :]:
        arms = [
            replace(arm, split=sign * width) for arm, sign in zip(state.arms, signs, strict=True)
        ]
        proposal = replace(state, arms=arms, split_width=width)
        if proposal.objective >= best.objective:
            break
        best = proposal
    return best


def _choose_order(state: JointState, number: int) -> float:
    """Return the sign of `Arm.split` with which an arm fits better."""
    arm = state.arms[number]
    split_arm, _ = choose_split(arm, state.windows(arm.points, [number]), USUAL_WIDTH_NM)
    return float(np.sign(split_arm.split))
