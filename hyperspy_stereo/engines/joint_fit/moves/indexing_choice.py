"""Tells a crystal from its twin about the zone axis, by the courses of its dislocations.

Both give the same g.b, and the rest of the contrast favours the indexing with which the lines were
fitted. But only in the true one do the lines lie in glide planes, and often along their vectors:
screws have the lowest line energy, and are the slowest lines in b.c.c. and h.c.p. metals.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystallography.likelihood import glide_likelihood
from hyperspy_stereo.engines.joint_fit.joint.arms import Arm
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.engines.joint_fit.topology.pieces import PLANE_SIGMA_NM

MIN_POINTS = 6  # of an arm that is judged, within all images but one
LONG_VECTOR_COST = 2.0  # minus the logarithm of the odds of a vector, per b² of the shortest
# Of the length that runs along its vector, and the mean of 1 - cosine between the two there.
SCREW_FRACTION, SCREW_WIDTH = 0.3, 0.03
CORRELATED_POINTS = 5  # that count as one measurement of a direction


def choose_indexing(state: JointState, rivals: Sequence[Sequence[FoilOrientation]]) -> JointState:
    """Return the state, or its like under the orientations of the images of a likelier rival."""
    if not rivals:
        return state
    states = [state, *(_reindexed(state, foils) for foils in rivals)]
    return max(states, key=lambda each: sum(_log_likelihood(each, arm) for arm in each.arms))


def _reindexed(state: JointState, foils: Sequence[FoilOrientation]) -> JointState:
    """Return a state with other orientations; each arm gets a vector with the same g.b."""
    scans = [
        replace(scan, vectors=VectorSet(foil))
        for scan, foil in zip(state.scans, foils, strict=True)
    ]
    before = np.array([scan.orders for scan in state.scans]).T
    after = np.array([scan.orders for scan in scans]).T
    arms = [
        replace(arm, vector=int(np.abs(after - before[arm.vector]).sum(axis=1).argmin()))
        for arm in state.arms
    ]
    return replace(state, scans=scans, vectors=scans[0].vectors, arms=arms)


def _log_likelihood(state: JointState, arm: Arm) -> float:
    """Return that of the course of an arm against a random one, for any vector with its g.b."""
    vectors, gliding = state.vectors, state.vectors.gliding
    orders = np.array([scan.orders for scan in state.scans]).T
    alike = gliding[(orders[gliding] == orders[arm.vector]).all(axis=1)]
    is_judged = state.count_fitting_scans(arm.points) >= len(state.scans) - 1
    if is_judged.sum() < MIN_POINTS or len(alike) == 0:
        return 0.0

    energies = np.square(vectors.vectors).sum(axis=1)
    weights = np.exp(-LONG_VECTOR_COST * energies[alike] / energies.min())
    points, sigma = arm.points[is_judged], np.array([PLANE_SIGMA_NM])
    by_candidate = glide_likelihood(vectors.candidates, points, sigma, PLANE_SIGMA_NM, False)
    of_planes = np.average(np.tile(by_candidate, 2)[alike], weights=weights)

    shortest = vectors.vectors[alike[weights.argmax()]]
    cosines = np.abs(arm.tangents[is_judged] @ shortest) / np.linalg.norm(shortest)
    of_screws = np.exp((cosines - 1) / SCREW_WIDTH) / SCREW_WIDTH
    of_directions = 1 - SCREW_FRACTION + SCREW_FRACTION * of_screws
    return float(np.log(of_planes) + np.log(of_directions).sum() / CORRELATED_POINTS)
