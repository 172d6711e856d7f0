"""The outcome of the joint fit: lines from node to node, with their vectors and their doubts."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np
from scipy.spatial import cKDTree
from scipy.special import expit

from hyperspy_stereo.light_field.calibration import Calibration, predicted
from hyperspy_stereo.series.joint.arms import Arm, ends_by_node, resample, with_fine_steps
from hyperspy_stereo.series.joint.evidence import Evidence
from hyperspy_stereo.series.joint.state import JointState
from hyperspy_stereo.series.result.probabilities import (
    contact_features,
    measure_g_dot_b,
    sigma_terms,
    vector_probabilities,
)
from hyperspy_stereo.series.topology.touching import find_contacts, join_at

MIN_VECTOR_PROBABILITY = 0.6  # from which a vector is given; chosen on the development half
MIN_TOUCH_PROBABILITY = 0.7  # from which lines that keep their vectors are cut at a common node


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
    """

    points: np.ndarray
    sigma: np.ndarray
    confidence: float
    probability: np.ndarray
    burgers: np.ndarray
    g_dot_b: np.ndarray
    junctions: np.ndarray

    @classmethod
    def of_arm(
        cls,
        state: JointState,
        arm: Arm,
        evidence: Evidence,
        probability: np.ndarray,
        calibration: Calibration,
    ) -> Segment:
        """Return what is known of a fitted arm, at its own few points."""
        terms = sigma_terms(arm, evidence, probability.max())
        g_dot_b = np.round(state.reflections @ state.vectors.uvw.T, 6) + 0.0
        return cls(
            points=arm.points,
            sigma=np.linalg.norm(terms * calibration.joint_sigma_factors, axis=1),
            confidence=float(probability.sum()),
            probability=probability,
            burgers=state.vectors.uvw[arm.vector],
            g_dot_b=measure_g_dot_b(evidence, g_dot_b),
            junctions=np.zeros(2),
        )

    @classmethod
    def of_loop(
        cls, state: JointState, points: np.ndarray, sigma: np.ndarray, confidence: np.ndarray
    ) -> Segment:
        """Return a small loop as it was traced; nothing is known of its vector."""
        return cls(
            points=points,
            sigma=sigma,
            confidence=float(confidence.mean()),
            probability=np.zeros(len(state.vectors)),
            burgers=np.full(3, np.nan),
            g_dot_b=np.full(len(state.scans), np.nan),
            junctions=np.zeros(2),
        )

    def along(self, state: JointState, part: Arm, is_given: bool, junctions: np.ndarray) -> Segment:
        """Return a part with a point at each scan step, and with the vector if that `is_given`."""
        step = min(state.scans[0].model.views.step, part.length / 2)  # one point is in no node
        points = resample(part.points, max(step, 1e-9))
        return replace(
            self,
            points=points,
            sigma=self.sigma[cKDTree(self.points).query(points)[1]],
            burgers=np.where(is_given, self.burgers, np.nan),
            junctions=junctions,
        )


def list_segments(
    state: JointState,
    evidence: Sequence[Evidence],
    calibration: Calibration,
    min_probability: float,
) -> list[Segment]:
    """Return the segments of a fitted state, the longest first."""
    probability = vector_probabilities(state, evidence, calibration)
    certainty = probability.max(axis=1)
    by_arm = zip(state.arms, evidence, probability, strict=True)
    fitted = [Segment.of_arm(state, *each, calibration) for each in by_arm]
    parts, origins, junctions = _join_contacts(state.arms, certainty, calibration)
    is_given = find_given(parts, state.vectors.uvw, certainty[origins], min_probability)
    segments = []
    for number in np.argsort([-part.length for part in parts], kind="stable"):
        part, whole = parts[number], fitted[origins[number]]
        at_ends = np.array([junctions.get(end, 0.0) for end in part.ends])
        segments.append(whole.along(state, part, is_given[number], at_ends))
    return segments


def find_given(
    arms: Sequence[Arm], uvw: np.ndarray, certainty: np.ndarray, min_probability: float
) -> np.ndarray:
    """Return which arms get their vector: the probable ones, unless a junction contradicts."""
    is_given = certainty >= min_probability
    for ends in ends_by_node(arms).values():
        numbers, sides = np.transpose(ends)
        excess = (1 - 2 * sides) @ uvw[[arms[number].vector for number in numbers]]
        if len(ends) > 2 and is_given[numbers].all() and not np.allclose(excess, 0):
            is_given[min(numbers, key=lambda n: (certainty[n], arms[n].length))] = False
    return is_given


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
