"""The seeds of a round of seeking, and the trials that they lead to."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.joint_fit.joint.arms import Arm, resample
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.moves.ends import settle_ends
from hyperspy_stereo.engines.joint_fit.seeking.following import Paths
from hyperspy_stereo.engines.joint_fit.seeking.redrawing import DoubtedArm
from hyperspy_stereo.engines.joint_fit.seeking.seeds import OpenPlace, Spot
from hyperspy_stereo.engines.joint_fit.seeking.vector_trials import KnownCourse

MIN_SCORE = 5.0  # by the templates, of a line that is simulated
SAME_LINE_NM, MIN_NEW_POINTS = 4.5, 3  # a line with fewer points this far from a known one is that
# In the units of the objective: the bonus of a line for each open place at which it begins, and the
# cost of one that only a spot has suggested. Most of those with a lower gain are false.
CLOSING_BONUS, SPOT_COST = 8.0, 8.0

Seed = OpenPlace | Spot | DoubtedArm | KnownCourse
BONUSES = {OpenPlace: CLOSING_BONUS, Spot: -SPOT_COST, DoubtedArm: 0.0, KnownCourse: 0.0}


class Trial(NamedTuple):
    """A suggested arm, the numbers of those that it may replace, and its bonus."""

    arm: Arm
    opened: tuple[int, ...]
    bonus: float


def arms_of(state: JointState, line: Paths) -> list[Arm]:
    """Return the first of some paths as an arm, unless too little of it is in the foil."""
    return settle_ends(state, [Arm(line.points[0], int(line.vectors[0]))])


def is_new(state: JointState, arm: Arm, known: Sequence[Arm]) -> bool:
    """Return whether some of an arm is away from all known arms with its vector of either sign."""
    either_sign = arm.vector, state.vectors.opposite[arm.vector]
    low, high = arm.bounds + np.array([[-SAME_LINE_NM], [SAME_LINE_NM]])
    alike = [
        resample(each.points, SAME_LINE_NM / 2)
        for each in known
        if each.vector in either_sign
        and (each.bounds[0] <= high).all()
        and (each.bounds[1] >= low).all()
    ]
    distances, _ = cKDTree(np.vstack([np.zeros((0, 3)), *alike])).query(arm.points)
    return bool(np.sum(distances > SAME_LINE_NM) >= MIN_NEW_POINTS)


def select_new(state: JointState, seeds: Sequence[Seed], lines: Sequence[Paths]) -> list[Trial]:
    """Return the lines of some seeds that score well and are new, the best first."""
    known, trials = list(state.arms), []
    for seed, line in sorted(zip(seeds, lines, strict=True), key=lambda each: -each[1].scores[0]):
        bonus = BONUSES[type(seed)]
        for arm in arms_of(state, line):
            if line.scores[0] + max(bonus, 0) > MIN_SCORE and is_new(state, arm, known):
                known.append(arm)
                trials.append(Trial(arm, seed.opened, bonus))
    return trials
