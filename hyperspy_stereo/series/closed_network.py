"""The outcome of the joint fit: lines from node to node, with their vectors and their doubts."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
from scipy.spatial import cKDTree
from scipy.special import expit

from hyperspy_stereo.light_field.calibration import Calibration, predicted
from hyperspy_stereo.series.joint.arms import LOOSE, Arm, ends_by_node, resample, with_fine_steps
from hyperspy_stereo.series.joint.evidence import Evidence
from hyperspy_stereo.series.joint.state import JointState
from hyperspy_stereo.series.matching import Copies
from hyperspy_stereo.series.probabilities import (
    contact_features,
    measure_g_dot_b,
    sigma_terms,
    vector_probabilities,
)
from hyperspy_stereo.series.topology.touching import find_contacts, join_at

MIN_VECTOR_PROBABILITY = 0.6  # from which a vector is given; chosen on the development half
MIN_TOUCH_PROBABILITY = 0.7  # from which lines that keep their vectors are cut at a common node
FADING_NM = 15.0  # from a face, within which a line may just have faded


@dataclass(frozen=True, eq=False)
class Segment:
    """A line of the result, for S scans and K vectors; lengths are in nm.

    Attributes
    ----------
    points, sigma : (m, 3), (m,) ndarray
        Positions in the frame of the fit, and the standard deviations of their depths.
    confidence : float
        Probability that the line is there.
    probability : (K,) ndarray
        Probability of each vector.
    burgers : (3,) ndarray
        Indices of the chosen vector; NaN if it is unsure.
    g_dot_b : (S,) ndarray
        What each scan gives by itself; NaN if that is unsure.
    junctions : (2,) ndarray
        Probability of the junction at each end; 0 for none.
    is_open : (2,) bool ndarray
        Whether b is not conserved at each end, within the crystal that all scans show.
    """

    points: np.ndarray
    sigma: np.ndarray
    confidence: float
    probability: np.ndarray
    burgers: np.ndarray
    g_dot_b: np.ndarray
    junctions: np.ndarray
    is_open: np.ndarray

    @classmethod
    def of_loop(cls, loop: Copies, state: JointState) -> Segment:
        """Return a small loop as it was traced; nothing is known of its vector."""
        return cls(
            points=loop.points,
            sigma=loop.sigma,
            confidence=float(loop.confidence.mean()),
            probability=np.zeros(len(state.vectors)),
            burgers=np.full(3, np.nan),
            g_dot_b=np.full(len(state.scans), np.nan),
            junctions=np.zeros(2),
            is_open=np.zeros(2, bool),
        )


def list_segments(
    state: JointState,
    evidence: Sequence[Evidence],
    reflections: np.ndarray,
    calibration: Calibration,
    min_probability: float,
) -> list[Segment]:
    """Return the segments of a fitted state, the longest first; `reflections` (S, 3) are hkl."""
    probability = vector_probabilities(state, evidence, calibration)
    certainty = probability.max(axis=1)
    arms, origins, junctions = _join_contacts(state.arms, certainty, calibration)
    is_given = certainty[origins] >= min_probability
    unbalanced = _find_unbalanced_nodes(arms, state.vectors.uvw)
    for node, numbers in unbalanced.items():
        if node in junctions and is_given[numbers].all():  # they cannot all be right
            is_given[min(numbers, key=lambda n: (certainty[origins[n]], arms[n].length))] = False

    g_dot_b = np.round(reflections @ state.vectors.uvw.T, 6) + 0.0
    segments = []
    for number in np.argsort([-arm.length for arm in arms], kind="stable"):
        arm, origin = arms[number], origins[number]
        fitted = state.arms[origin]
        points = resample(arm.points, state.scans[0].model.views.step)
        terms = sigma_terms(fitted, evidence[origin], certainty[origin])
        sigma = np.linalg.norm(terms * calibration.joint_sigma_factors, axis=1)
        lacks_arm = np.isin(arm.ends, [LOOSE, *unbalanced])
        segment = Segment(
            points=points,
            sigma=sigma[cKDTree(fitted.points).query(points)[1]],
            confidence=float(probability[origin].sum()),
            probability=probability[origin],
            burgers=np.where(is_given[number], state.vectors.uvw[arm.vector], np.nan),
            g_dot_b=measure_g_dot_b(evidence[origin], g_dot_b),
            junctions=np.array([junctions.get(end, 0.0) for end in arm.ends]),
            is_open=lacks_arm & _is_interior(state, points[[0, -1]]),
        )
        segments.append(segment)
    return segments


def _join_contacts(
    arms: Sequence[Arm], certainty: np.ndarray, calibration: Calibration
) -> tuple[list[Arm], list[int], dict[int, float]]:
    """Return the arms between all junctions, their origins, and each junction's probability."""
    fine = with_fine_steps(arms)
    contacts, probabilities = [], []
    for contact in find_contacts(fine):
        log_odds = predicted(calibration.joint_junction_fit, contact_features(contact, certainty))
        if contact.gap == 0 or expit(log_odds) >= MIN_TOUCH_PROBABILITY:
            contacts.append(contact)
            probabilities.append(float(expit(log_odds)))
    return *join_at(fine, contacts), dict(enumerate(probabilities))


def _find_unbalanced_nodes(arms: Sequence[Arm], uvw: np.ndarray) -> dict[int, list[int]]:
    """Return the nodes whose vectors do not add up, each with the numbers of its arms."""
    unbalanced = {}
    for node, ends in ends_by_node(arms).items():
        outwards = [(1 - 2 * side) * uvw[arms[number].vector] for number, side in ends]
        if not np.allclose(np.sum(outwards, axis=0), 0):
            unbalanced[node] = [number for number, _ in ends]
    return unbalanced


def _is_interior(state: JointState, points: np.ndarray) -> np.ndarray:
    is_fitted = state.count_fitting_scans(points) == len(state.scans)
    return is_fitted & (state.faces.clearance(points) > FADING_NM)
