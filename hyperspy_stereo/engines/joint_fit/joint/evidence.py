"""What all scans say of each Burgers vector, point by point along an arm."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.arms import SPACING_NM, Arm
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import MARGIN_NM, PlacedScan
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.joint.windows import ScanWindow, choose_split
from hyperspy_stereo.engines.joint_fit.matching import best_states
from hyperspy_stereo.engines.refinement.calibration import VECTOR_MODEL_ERROR
from hyperspy_stereo.runtime.solvers import solve_symmetric

WINDOW_NM = 19.0  # the edge components of a vector show beside a line
MIN_AMPLITUDE = 0.4  # a line that is a little misplaced shows less than its simulated contrast
NOISE_ERROR = 0.5  # in the units of the objective: noise is less correlated than those errors are
ERROR_LENGTH_NM = 40.0  # of a line that shares one error of the model
TRUSTED_PER_POINT = 0.8  # logarithm of odds by the contrast, beyond which they grow slowly
N_RIVALS = 3  # vectors that may each move the line to where they fit best
# In scans, no move saves a rival below this fraction of the best gain, and this far behind it.
HOPELESS_FRACTION, HOPELESS_LOG_ODDS = 0.6, 12.0
ADAPTATION_NM, ADAPTATION_STEP_NM = 3.0, 0.8  # sigmas of that move, and of its change per point
CHANGE_COST = 4.0  # minus the logarithm of the odds that the vector changes at a point
# Logarithms of odds for each point that a U-Net sees: for any line, and for a vector that the
# reflection shows, with the presence at which those are even.
LINE_WEIGHT, SHOWN_WEIGHT, EVEN_PRESENCE = 1.5, 1.2, 0.3
IMAGE_WEIGHT = 0.5  # in place of the second, for the detector of lines in a plain image
SIGN_WEIGHT, SIGN_SCALE = 0.6, 3.0  # for its sign; the U-Net's logit counts no more beyond this


@dataclass(frozen=True, eq=False)
class Evidence:
    """Tables of an arm with m points, for S scans and K vectors.

    Attributes
    ----------
    overlap, energy : (S, K, m) ndarray
        The `ScanWindow.scores` of each vector, reduced by the error of the model.
    traced : (S, K, m) ndarray
        Logarithm of the odds of each vector against no line, by the U-Net of each scan.
    splits : (K,) ndarray
        The `Arm.split` with which each vector fits best.
    stiffness : (2 m, 2 m) ndarray
        Precision with which the contrast holds the points along their two normals.
    normals : (2, m, 3) ndarray
        Those normals.
    """

    overlap: np.ndarray
    energy: np.ndarray
    traced: np.ndarray
    splits: np.ndarray
    stiffness: np.ndarray
    normals: np.ndarray

    def log_odds(self, weights: np.ndarray) -> np.ndarray:
        """Return those of the vectors (K,) against no line, for points with some `weights` (m,)."""
        overlap, energy, traced = np.sum([self.overlap, self.energy, self.traced], axis=1) @ weights
        gains, scale = best_gain(overlap, energy), TRUSTED_PER_POINT * weights.sum() + 1e-9
        # A line has adapted to its vector, and may merely patch an error of the model: large
        # differences are less sure than they seem.
        of_best = scale * np.arcsinh(gains.max() / scale)
        return of_best - scale * np.arcsinh((gains.max() - gains) / scale) + traced

    def support(self, vector: int) -> float:
        """Return the fraction of the contrast of a vector that the scans confirm."""
        return float(self.overlap[:, vector].sum() / (self.energy[:, vector].sum() + 1e-9) - 1)

    def likeliest_vectors(self) -> np.ndarray:
        """Return the vector (m,) at each point, which changes rarely; K stands for no line."""
        gains = best_gain(self.overlap.sum(axis=0), self.energy.sum(axis=0))
        gains = np.pad(gains + self.traced.sum(axis=0), ((0, 1), (0, 0)))
        return best_states(gains.T, CHANGE_COST)


def best_gain(overlap: np.ndarray, energy: np.ndarray) -> np.ndarray:
    """Return by how much a contrast lowers the objective, at the amplitude that suits it."""
    amplitude = np.clip(overlap / (2 * energy + 1e-9), MIN_AMPLITUDE, 1)
    return amplitude * overlap - amplitude**2 * energy


def model_error(energy: float, length: float) -> float:
    """Return the misfit that changes the odds of a line by e: strong contrast has large errors."""
    shared_energy = energy * ERROR_LENGTH_NM / max(length, ERROR_LENGTH_NM)
    return NOISE_ERROR + VECTOR_MODEL_ERROR * shared_energy


def weigh_vectors(state: JointState, number: int) -> Evidence:
    """Simulate an arm with every vector in every scan."""
    arm, n_vectors = state.arms[number], len(state.vectors)
    windows = state.windows(arm.points, [number], WINDOW_NM)
    by_vector = [each.contrasts_by_vector(arm) for each in windows]
    scores = np.zeros((2, len(state.scans), n_vectors, len(arm.points)))
    for each, contrasts in zip(windows, by_vector, strict=True):
        scores[:, each.number] = each.scores(contrasts)

    totals = best_gain(*scores.sum(axis=(1, 3)))
    error = model_error(scores[1, :, totals.argmax()].sum(), arm.length)
    along_line = best_states(best_gain(*scores.sum(axis=1)).T / error, CHANGE_COST)
    splits, stiffness = np.zeros(n_vectors), {}
    rivals = np.argsort(-totals)[:N_RIVALS]
    if state.scans[0].cores is not None:  # in plain images, a shift mimics another vector well
        hopeless = min(HOPELESS_FRACTION * totals.max(), totals.max() - HOPELESS_LOG_ODDS * error)
        rivals = rivals[totals[rivals] > hopeless]
    for vector in {arm.vector, *rivals, *along_line}:
        rival = replace(arm, vector=vector, split=0.0)
        own = [contrasts[vector] for contrasts in by_vector]
        if state.split_width:
            rival, own = choose_split(rival, windows, state.split_width)
        adapted, stiffness[vector] = _adapt(rival, windows, own)
        splits[vector] = rival.split
        for each, contrast in zip(windows, adapted, strict=True):
            scores[:, each.number, vector] = each.scores(contrast)
    overlap, energy = scores / error
    traced = np.array([traced_log_odds(scan, arm) for scan in state.scans])
    return Evidence(overlap, energy, traced, splits, stiffness[arm.vector] / error, arm.normals)


def _adapt(
    arm: Arm, windows: Sequence[ScanWindow], contrasts: Sequence[np.ndarray]
) -> tuple[list[np.ndarray], np.ndarray]:
    """Return the contrasts of an arm after one step towards its best place, and its stiffness.

    Another vector moves the image much as a shift does, but no shift suits all scans.
    """
    n_points = len(arm.points)
    stiffness, force, responses = np.zeros((2 * n_points, 2 * n_points)), np.zeros(2 * n_points), []
    for each, contrast in zip(windows, contrasts, strict=True):
        responses.append(each.responses(arm, contrast))
        matrix, own_force = each.normal_equations(responses[-1], contrast)
        stiffness += matrix
        force += own_force
    prior = smooth_move_precision(n_points, ADAPTATION_NM, ADAPTATION_STEP_NM)
    moves = solve_symmetric(stiffness + prior, force).reshape(2, -1)
    adapted = [
        contrast + np.einsum("an,anr->nr", moves @ each.pooling.T, response)
        for each, contrast, response in zip(windows, contrasts, responses, strict=True)
    ]
    return adapted, stiffness


def smooth_move_precision(n_points: int, sigma: float, step_sigma: float) -> np.ndarray:
    """Return the precision (2 m, 2 m) of a move along both normals, and of its change per point."""
    changes = np.diff(np.eye(n_points), axis=0) / step_sigma
    return np.kron(np.eye(2), np.eye(n_points) / sigma**2 + changes.T @ changes)


def traced_log_odds(scan: PlacedScan, arm: Arm) -> np.ndarray:
    """Return what the U-Net of a scan says for each vector against no line, (K, m)."""
    tangents = arm.tangents @ scan.pose.rotation
    steps = arm.length / (len(arm.points) * SPACING_NM)
    weights = steps * np.hypot(*tangents[:, :2].T) * (scan.margin(arm.points) > MARGIN_NM)
    if scan.cores is None:  # a line in a plain image may be at any depth, and says less
        presence = np.nan_to_num(scan.visibility(arm.points, arm.tangents), nan=EVEN_PRESENCE)
        return np.outer(scan.orders != 0, IMAGE_WEIGHT * weights * (presence - EVEN_PRESENCE))
    presence, hidden, logit = scan.cores.read_along(scan.pose.backward(arm.points), tangents)
    logit *= np.sign(scan.cores.across_band @ scan.model.row.g[:2])
    shown = SHOWN_WEIGHT * (1 - hidden) * (presence - EVEN_PRESENCE)
    sign = SIGN_WEIGHT * presence * np.tanh(logit / SIGN_SCALE)
    by_vector = np.outer(scan.orders != 0, shown) + np.outer(np.sign(scan.orders), sign)
    return weights * (LINE_WEIGHT * presence + by_vector)
