"""Leads free ends to where they leave the foil or the fields, and continues their strain beyond.

A free face relaxes the strain of a line much as its mirror image would. A face under a stiff layer
does not. Both are tried.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.arms import (
    FINE_STEP_NM,
    LEAVING,
    LOOSE,
    Arm,
    heading_of,
    resample,
)
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.refinement.curves import unit

MAX_EXTENSION_NM = 30.0  # by which an end is led straight on to where it leaves
MIN_ARM_NM = 10.0  # within the foil, of a line that meets no other
MIN_LOOP_NM = 32.0  # of a closed line; a shorter one has too few points to keep an area
TAIL_NM = 80.0  # by which a line is simulated beyond that


def choose_relaxation(state: JointState) -> JointState:
    """Settle all ends, with relaxed faces or without, whichever has the lower objective."""
    states = [replace(state, is_relaxed=is_relaxed) for is_relaxed in (False, True)]
    states = [each.with_arms(settle_ends(each, each.arms)) for each in states]
    return min(states, key=lambda each: each.objective)


def settle_ends(state: JointState, arms: Sequence[Arm]) -> list[Arm]:
    """Settle each arm, and drop those of which too little is left."""
    kept = []
    for arm in arms:
        if arm.ends[0] == arm.ends[1] >= 0 and arm.length < MIN_LOOP_NM:
            continue
        settled = settle_arm(state, arm, MAX_EXTENSION_NM)
        n_within = state.contains(resample(settled.points, FINE_STEP_NM)).sum()
        if max(arm.ends) >= 0 or FINE_STEP_NM * n_within >= MIN_ARM_NM:
            kept.append(settled)
    return kept


def settle_arm(state: JointState, arm: Arm, max_extension: float) -> Arm:
    """Cut or extend free ends to where they leave, if they do so nearby; lay all points evenly."""
    points, ends = resample(arm.points, FINE_STEP_NM), list(arm.ends)
    tails: list[np.ndarray | None] = [None, None]
    for side in range(2):
        if ends[side] < 0:
            points, tails[side] = _settle_start(state, points, max_extension)
            ends[side] = LOOSE if tails[side] is None else LEAVING
        points = points[::-1]
    return Arm(resample(points), arm.vector, (ends[0], ends[1]), arm.split, tuple(tails))


def _settle_start(
    state: JointState, points: np.ndarray, max_extension: float
) -> tuple[np.ndarray, np.ndarray | None]:
    """Return a polyline that begins where it enters, and its tail; None if it begins within."""
    distances = np.arange(max_extension, 0, -FINE_STEP_NM)
    extended = np.vstack([points[0] + np.outer(distances, heading_of(points)), points])
    is_within = state.contains(extended)
    first_within = len(distances) + is_within[len(distances) :].argmax()
    outside = np.flatnonzero(~is_within[:first_within])
    if len(outside) == 0:
        return points, None
    points = extended[outside[-1] :]
    heading = heading_of(points)
    if state.is_relaxed and state.faces.clearance(points[0]) < 0:
        normal = unit(state.faces.normals[int(points[0, 2] > state.faces.middle(points[0]))])
        heading = 2 * (heading @ normal) * normal - heading
    return points, TAIL_NM * heading
