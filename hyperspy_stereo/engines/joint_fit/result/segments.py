"""The outcome of the joint fit: lines from node to node, with their vectors and their doubts."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree
from scipy.spatial.distance import cdist
from scipy.special import expit, logit

from hyperspy_stereo.engines.joint_fit.joint.arms import (
    Arm,
    ends_by_node,
    resample,
    with_fine_steps,
)
from hyperspy_stereo.engines.joint_fit.joint.evidence import Evidence
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.result.probabilities import (
    MAX_OPPOSITE_FRACTION,
    MAX_PROBABILITY,
    ON_LINE_FRACTION,
    SeriesCalibration,
    contact_features,
    measure_g_dot_b,
    predict_certainty,
    predict_probability,
    share_probability,
    sigma_terms,
    temper,
    vector_features,
)
from hyperspy_stereo.engines.joint_fit.topology.touching import find_contacts, join_at
from hyperspy_stereo.engines.multiview.notes.orienting import group_images
from hyperspy_stereo.engines.multiview.reconstruction import refit_lines
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.engines.multiview.result import assembly
from hyperspy_stereo.engines.multiview.result.assembly import FITTED_WORKING_PIXEL_NM
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.visibility.naming import name_vectors

MIN_VECTOR_PROBABILITY = 0.88  # from which scans give a vector; over nine in ten are then right
MIN_TOUCH_PROBABILITY = 0.5  # from which lines that keep their vectors are cut at a common node
# Added to the log odds of a fitted vector: a constant, and a factor of its probability by the
# visibility. Both are rough; ``python -m benchmarks scans images second-opinion`` fits them anew.
OPINION_FIT = (-0.2, 3.1)


class Segment(assembly.Segment):
    """A line of the result that comes from the joint fit, in the frame of that fit."""

    @classmethod
    def of_arm(
        cls,
        state: JointState,
        arm: Arm,
        evidence: Evidence,
        probability: np.ndarray,
        calibration: SeriesCalibration,
    ) -> Segment:
        """Return what is known of a fitted arm, at its own few points."""
        terms = sigma_terms(arm, evidence, probability.max())
        g_dot_b = np.round(state.reflections @ state.vectors.uvw.T, 6) + 0.0
        return cls(
            points=arm.points,
            sigma=np.linalg.norm(terms * calibration.joint_sigma_factors, axis=1),
            confidence=float(1 - (1 - ON_LINE_FRACTION) * (1 - probability.max())),
            probability=probability,
            burgers=state.vectors.uvw[arm.vector],
            g_dot_b=measure_g_dot_b(evidence, g_dot_b),
            junctions=np.zeros(2),
        )

    @classmethod
    def without_vector(
        cls, state: JointState, points: np.ndarray, sigma: np.ndarray, confidence: np.ndarray
    ) -> Segment:
        """Return a small loop or a matched line as it was found; its vector is unknown."""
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


class Part(NamedTuple):
    """A stretch of a fitted arm from node to node, which is judged by its own points."""

    arm: Arm
    origin: int  # number of the fitted arm
    features: np.ndarray  # (m, F), the `vector_features` of its points
    junctions: np.ndarray  # (2,), probability of the junction at each end; 0 for none


def list_parts(
    state: JointState, evidence: Sequence[Evidence], calibration: SeriesCalibration
) -> list[Part]:
    """Cut the arms of a fitted state at all probable contacts; the longest part comes first."""
    features = vector_features(state, evidence)
    certainty = predict_certainty(features, calibration)
    arms, origins, junctions = _join_contacts(state.arms, certainty, calibration)
    parts = []
    for arm, origin in zip(arms, origins, strict=True):
        own_points = np.unique(cKDTree(state.arms[origin].points).query(arm.points)[1])
        at_ends = np.array([junctions.get(end, 0.0) for end in arm.ends])
        parts.append(Part(arm, origin, features[origin][own_points], at_ends))
    return sorted(parts, key=lambda part: -part.arm.length)


def list_segments(
    state: JointState,
    evidence: Sequence[Evidence],
    calibration: SeriesCalibration,
    min_probability: float,
    images: Sequence[np.ndarray] = (),
    has_sure_depths: bool = True,
) -> list[Segment]:
    """Return the segments of a state, the longest first; fitted `images` add their visibility."""
    parts = list_parts(state, evidence, calibration)
    arms = [part.arm for part in parts]
    wholes = []
    for part in parts:
        fitted, table = state.arms[part.origin], evidence[part.origin]
        probability = share_probability(state, fitted, table, part.features, calibration)
        wholes.append(Segment.of_arm(state, fitted, table, probability, calibration))
    probabilities = np.reshape([whole.probability for whole in wholes], (-1, len(state.vectors)))
    if images and parts:
        by_visibility = weigh_by_visibility(state, images, [arm.points for arm in arms])
        probabilities = pool_opinions(probabilities, by_visibility)
    probabilities = temper(probabilities, calibration, has_sure_depths)
    is_given = find_given(arms, state.vectors.uvw, probabilities.max(axis=1), min_probability)
    segments = []
    for number, part in enumerate(parts):
        whole = replace(wholes[number], probability=probabilities[number])
        segments.append(whole.along(state, part.arm, is_given[number], part.junctions))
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
    arms: Sequence[Arm], certainty: np.ndarray, calibration: SeriesCalibration
) -> tuple[list[Arm], list[int], dict[int, float]]:
    """Return the arms between all junctions, their origins, and each junction's probability."""
    fine = with_fine_steps(arms)
    contacts, probabilities = [], []
    for contact in find_contacts(fine):
        features = contact_features(contact, certainty)
        probability = float(predict_probability(calibration.contact_fit, features))
        if contact.gap == 0 or probability >= MIN_TOUCH_PROBABILITY:
            contacts.append(contact)
            probabilities.append(probability)
    return *join_at(fine, contacts), dict(enumerate(probabilities))


# Weighs the vectors of a contrast fit against the visibility of its lines. The fit errs where its
# model of the foil is off, and the visibility where lines are crowded. A vector on which the two
# agree is therefore surer than either says.


def pool_opinions(by_contrast: np.ndarray, by_visibility: np.ndarray) -> np.ndarray:
    """Return the probabilities (M, K) of a fit with both opinions; the likeliest vectors stay."""
    chosen = np.arange(len(by_contrast)), by_contrast.argmax(axis=1)
    constant, factor = OPINION_FIT
    log_odds = logit(by_contrast[chosen]) + constant + factor * by_visibility[chosen]
    certainty = expit(log_odds).clip(max=MAX_PROBABILITY)
    pooled = by_contrast * ((1 - certainty) / (1 - by_contrast[chosen]))[:, None]
    pooled = np.minimum(pooled, MAX_OPPOSITE_FRACTION * certainty[:, None])
    pooled[chosen] = certainty
    return pooled


def weigh_by_visibility(
    state: JointState, images: Sequence[np.ndarray], lines: Sequence[np.ndarray]
) -> np.ndarray:
    """Return the probabilities (M, K) of the vectors of a state, for lines in its frame."""
    recorded, cameras = [], []
    for scan, image in zip(state.scans, images, strict=True):
        step = scan.model.views.step
        recorded.append(RecordedImage("", image, np.isfinite(image), step, 1, image.shape, "", []))
        cameras.append(np.column_stack([scan.pose.rotation.T, scan.pose.backward(np.zeros(3))])[:2])
    foils = [scan.vectors.orientation for scan in state.scans]
    depths = np.vstack(lines)[:, 2]
    faces = Slab.between(depths.min(), depths.max() + FITTED_WORKING_PIXEL_NM, np.zeros(2))
    groups = group_images(state.reflections @ foils[0].crystal.reciprocal)
    geometry = refit_lines(
        recorded, np.array(cameras), groups, faces, lines, FITTED_WORKING_PIXEL_NM
    )
    modes = [image.mode for image in recorded]
    named = name_vectors(geometry, foils, modes, state.vectors.orientation.matrix, may_cut=False)
    return named.probability[:, cdist(state.vectors.uvw, named.candidates).argmin(axis=1)]
