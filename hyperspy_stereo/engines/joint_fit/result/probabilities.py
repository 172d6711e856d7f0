"""From the joint fit to stated probabilities and errors, by regressions on simulated series.

The posterior of the fit knows nothing of a wrong course, and is too sure. So its figures only enter
regressions, which are part of the `Calibration` of the weights, or of that of images. A vector
counts as right if it is so for 70 % of its line, at the true depth.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree
from scipy.special import logsumexp, softmax

from hyperspy_stereo.engines.joint_fit.joint.arms import LOOSE, Arm, ends_by_node, with_fine_steps
from hyperspy_stereo.engines.joint_fit.joint.evidence import (
    Evidence,
    best_gain,
    smooth_move_precision,
)
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.result.image_calibration import ImageCalibration
from hyperspy_stereo.engines.joint_fit.topology.pieces import arm_log_odds
from hyperspy_stereo.engines.joint_fit.topology.touching import Contact
from hyperspy_stereo.engines.light_field.calibration import Calibration, predicted
from hyperspy_stereo.runtime.solvers import invert_symmetric

STRETCH_POINTS = 5  # over which a part of a line may disagree with its vector
CROWDED_NM = 10.0  # from another line, within which the two share their contrast
WIDE_GAP_NM = 5.0  # between two lines; a still wider gap speaks no more against their junction
MAX_PROBABILITY = 0.99  # some hundred examples cannot support more
# Of the lines without the chosen vector in the development series, the first fraction has another
# one along its length. The second is that of their points which still lie on some true line.
RIVAL_FRACTION, ON_LINE_FRACTION = 0.12, 0.7
MAX_RIVAL_RATIO = 0.5  # of the probability of the chosen vector
RIVAL_TEMPERATURE = 3.0
MAX_OPPOSITE_FRACTION = 0.95  # of the probability of the chosen sign
MIN_ORDER_ODDS = 2.0  # logarithm, by which one scan must prefer a g.b for it to count as measured
# Of a depth that the contrast does not hold: its sigma, and that of its change from point to point.
TRACED_SIGMA_NM, TRACED_STEP_NM = 12.0, 2.0
MIN_SIGMA_NM = 0.2  # a smaller sigma of the posterior makes a line no surer
MIN_DIP_COSINE = 0.4  # a steep line errs more in depth, up to the inverse of this

# The regressions are too sure on series that they were not fitted to. These are their
# probabilities, and the fractions that were right there.
HELD_FOR_SCANS = (0, 0.38, 0.64, 0.92, 0.97, 1), (0, 0.38, 0.5, 0.7, 0.93, 0.97)
HELD_WITHOUT_TEXTURE = (0, 0.35, 0.63, 0.83, 1), (0, 0.2, 0.38, 0.5, 0.79)

SeriesCalibration = Calibration | ImageCalibration


def predict_probability(regression: tuple[float, ...], features: np.ndarray) -> np.ndarray:
    """Return the probabilities (...) that a regression gives for some features (F, ...).

    The link is the complementary log-log, as a logistic one promises too much around 60 %.
    """
    return -MAX_PROBABILITY * np.expm1(-np.exp(predicted(regression, features)))


def vector_features(state: JointState, evidence: Sequence[Evidence]) -> list[np.ndarray]:
    """Return for each arm what tells whether it is there and has its vector, point by point (m, F).

    Any stretch of the arm is judged by the mean of its points.
    """
    nodes, features = ends_by_node(state.arms), []
    for arm, table, is_crowded in zip(state.arms, evidence, _find_crowded(state.arms), strict=True):
        log_odds = arm_log_odds(arm, table, state.vectors)
        margin = log_odds[arm.vector] - logsumexp(np.delete(log_odds, arm.vector))
        n_open = sum(end == LOOSE or len(nodes.get(end, ())) == 2 for end in arm.ends)

        of_all_scans = np.sum([table.overlap, table.energy], axis=1)
        overlap, energy = ndimage.uniform_filter1d(of_all_scans, STRETCH_POINTS)
        # A line that runs through an unseen junction disagrees with its vector on one side.
        agrees = best_gain(overlap, energy).argmax(axis=0) == arm.vector
        support = np.clip(overlap[arm.vector] / (energy[arm.vector] + 1e-9) - 1, 0, 1)
        traced = np.tanh(table.traced[:, arm.vector].sum(axis=0))
        log_sigma = np.log(_posterior_sigma(arm, table).clip(MIN_SIGMA_NM))

        columns = np.arcsinh(margin), n_open, agrees, support**2, traced, log_sigma, is_crowded
        are_images = state.scans[0].cores is None
        of_images = _image_features(state, arm, log_odds) if are_images else ()
        features.append(np.column_stack(np.broadcast_arrays(*columns, *of_images)))
    return features


def _image_features(state: JointState, arm: Arm, log_odds: np.ndarray) -> tuple[float, ...]:
    """Return the odds of the sign of a vector, those of ±b, and the residual of the whole fit."""
    chosen, opposite = arm.vector, state.vectors.opposite[arm.vector]
    of_others = logsumexp(np.delete(log_odds, [chosen, opposite]))
    unsigned = logsumexp(log_odds[[chosen, opposite]]) - of_others
    explained = np.mean([np.clip(each.fit.explained, 0, 1) for each in state.simulations])
    return np.arcsinh(log_odds[chosen] - log_odds[opposite]), np.arcsinh(unsigned), 1 - explained


def share_probability(
    state: JointState,
    arm: Arm,
    evidence: Evidence,
    features: np.ndarray,
    calibration: SeriesCalibration,
) -> np.ndarray:
    """Return the probabilities (K,) of all vectors, for a stretch of an arm with some features.

    What they lack of 1 is the probability that the line is wrong.
    """
    log_odds = arm_log_odds(arm, evidence, state.vectors)
    (certainty,) = predict_certainty([features], calibration)
    measured = {arm.vector: certainty}
    if isinstance(calibration, ImageCalibration):
        unsigned = predict_probability(calibration.unsigned_fit, features.mean(axis=0))
        opposite = int(state.vectors.opposite[arm.vector])
        measured[opposite] = np.clip(unsigned - certainty, 0, MAX_OPPOSITE_FRACTION * certainty)
    log_odds[list(measured)] = -np.inf
    rivals = RIVAL_FRACTION * (1 - sum(measured.values())) * softmax(log_odds / RIVAL_TEMPERATURE)
    # The regression may doubt the chosen vector, but does not rank it below the others.
    probability = np.minimum(rivals, MAX_RIVAL_RATIO * certainty)
    probability[list(measured)] = list(measured.values())
    return probability


def temper(
    probability: np.ndarray, calibration: SeriesCalibration, has_sure_depths: bool
) -> np.ndarray:
    """Return the probabilities (M, K) of vectors as they hold for this kind of record.

    The depths in images are sure if a texture has registered them and no check has failed.
    """
    are_images = isinstance(calibration, ImageCalibration)
    if are_images and has_sure_depths:
        return probability
    certainty = probability.max(axis=1, keepdims=True)
    held = np.interp(certainty, *(HELD_WITHOUT_TEXTURE if are_images else HELD_FOR_SCANS))
    of_rivals = np.minimum(probability, MAX_OPPOSITE_FRACTION * held)
    return np.where(probability == certainty, held, of_rivals)


def predict_certainty(features: Sequence[np.ndarray], calibration: SeriesCalibration) -> np.ndarray:
    """Return the probability of the chosen vector of each stretch, from its features (m, F)."""
    regression = calibration.segment_fit
    return np.array([predict_probability(regression, each.mean(axis=0)) for each in features])


def vector_probabilities(
    state: JointState,
    evidence: Sequence[Evidence],
    calibration: SeriesCalibration,
    is_by_hand: np.ndarray,
) -> np.ndarray:
    """Return the probabilities (arms, K) of all vectors, for arms that are not cut any further.

    Arms whose vectors were chosen by hand get the probabilities that the scans alone give.
    """
    arms = list(state.arms)
    for number in np.flatnonzero(is_by_hand).tolist():
        likeliest = arm_log_odds(arms[number], evidence[number], state.vectors).argmax()
        arms[number] = replace(arms[number], vector=int(likeliest))
    state = state.with_arms(arms)
    features = vector_features(state, evidence)
    probabilities = np.zeros((len(arms), len(state.vectors)))
    for number, arm in enumerate(arms):
        probabilities[number] = share_probability(
            state, arm, evidence[number], features[number], calibration
        )
    return probabilities


def contact_features(contact: Contact, certainty: np.ndarray) -> np.ndarray:
    """Return what tells whether lines meet, given the probability (arms,) of each chosen vector."""
    of_members = certainty[[number for number, _ in contact.members]]
    return np.array([min(contact.gap, WIDE_GAP_NM), np.log(of_members.min())])


def measure_g_dot_b(evidence: Evidence, g_dot_b: np.ndarray) -> np.ndarray:
    """Return the g.b (S,) that each scan gives an arm by itself, among values (S, K); or NaN."""
    gains = best_gain(evidence.overlap.sum(axis=2), evidence.energy.sum(axis=2))
    best = np.take_along_axis(g_dot_b, gains.argmax(axis=1, keepdims=True), axis=1)
    of_others = np.where(g_dot_b == best, -np.inf, gains).max(axis=1)
    return np.where(gains.max(axis=1) - of_others > MIN_ORDER_ODDS, best[:, 0], np.nan)


def sigma_terms(arm: Arm, evidence: Evidence, certainty: float) -> np.ndarray:
    """Return the terms (m, 3) of the error of an arm's depths, whose squares add up.

    They are the sigma of the posterior in nm, the doubt of the line, and 1 for the error of the
    exit face.
    """
    return np.column_stack(np.broadcast_arrays(_posterior_sigma(arm, evidence), 1 - certainty, 1.0))


def _posterior_sigma(arm: Arm, evidence: Evidence) -> np.ndarray:
    """Return the standard deviations (m,) in nm with which the contrast holds an arm's depths."""
    prior = smooth_move_precision(len(arm.points), TRACED_SIGMA_NM, TRACED_STEP_NM)
    covariance = invert_symmetric(evidence.stiffness + prior)
    downwards = np.hstack([np.diag(normals[:, 2]) for normals in evidence.normals])
    dip_cosine = np.hypot(*arm.tangents[:, :2].T).clip(MIN_DIP_COSINE)
    return np.sqrt(np.sum(downwards @ covariance * downwards, axis=1)) / dip_cosine**2


def _find_crowded(arms: Sequence[Arm]) -> list[np.ndarray]:
    """Return for each arm which of its points (m,) are near another arm."""
    if not arms:
        return []
    paths = [arm.points for arm in with_fine_steps(arms)]
    owners = np.repeat(np.arange(len(paths)), [len(path) for path in paths])
    tree, crowded = cKDTree(np.vstack(paths)), []
    for number, arm in enumerate(arms):
        neighbours = tree.query_ball_point(arm.points, CROWDED_NM)
        crowded.append(np.array([np.any(owners[near] != number) for near in neighbours]))
    return crowded
