"""One crystal, one holder and one camera length that give each pattern one of its readings.

Unlike the search of typed notes, this one knows neither the families nor the holder's axis. So it
scores some ten thousand starts, and refines the best of them side by side.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.engines.multiview.notes.indexings import unit
from hyperspy_stereo.engines.multiview.patterns.readings import (
    Readings,
    add_equivalents,
    beams_along_band,
    orient_row,
)

# Costs are negative log-likelihoods.
MISFIT_COST = 12.0  # of a pattern that is left without a reading
OTHER_LENGTH_COST = 6.0  # of a pattern at a camera length of its own
WRONG_CALIBRATION_COST = 5.0
LIKELY_COST = 2.0  # up to which a reading is tried at any camera length
RIVAL_COST = 4.5  # above the best, within which a solution is not excluded
CALIBRATION_SIGMA = 0.05  # relative
N_AXES = 30  # directions of the holder's axis among the starts, around the full circle
N_ROLLS = 60  # rotations of the crystal about a row, likewise
N_PIVOTS = 3  # patterns whose rows give the starts
N_PIVOT_READINGS = 5  # of each of these patterns
N_REFINED = 400  # starts
WIDENINGS = (3.0, 2.0, 1.0, 1.0)  # of the sigmas of angles, in each step of the refinement
LENGTH_WIDENING = 1.5  # while the camera length rests on one pattern
MAX_SIGMA_RAD = 0.5  # of what the patterns leave free
MIN_BETA_RANGE_DEG = 1.0
SAME_ORIENTATION_DEG = 8.0
MAX_SOLUTIONS = 12


class Observation(NamedTuple):
    """A systematic row at one setting of the holder."""

    readings: Readings
    holder_angles: np.ndarray  # alpha and beta, degrees
    step: complex  # in 1/nm if the patterns are calibrated, and else in any common unit
    lean: float  # expected z of the row's unit vector, for a step of 1/nm
    sigmas: np.ndarray  # of rotations about the row, its normal and the beam, rad; of log(length)


class Solution(NamedTuple):
    """The crystal and the holder that were fitted to n observations."""

    crystal_to_cradle: np.ndarray
    holder_axis: float  # degrees
    beta_sign: float
    scale: float  # 1/nm for the unit of the steps
    readings: Readings  # one for each observation
    fits: np.ndarray  # (n,) whether that reading is within the errors
    has_common_length: np.ndarray  # (n,) whether it fits, and does so at the common camera length
    misfits: np.ndarray  # (n,) between the measured and the fitted row, degrees
    axis_sigma: float  # degrees
    tilt_sigma: float  # of the first beam in the crystal, degrees
    cost: float

    def matrices(self, holder_angles: np.ndarray) -> np.ndarray:
        """Return the rotations (n, 3, 3) from the crystal to the pattern at some angles (n, 2)."""
        alpha, beta = holder_angles.T
        axis = np.full(len(alpha), self.holder_axis)
        euler = np.column_stack([axis, alpha, self.beta_sign * beta])
        return Rotation.from_euler("ZXY", euler, degrees=True).as_matrix() @ self.crystal_to_cradle


class _Trials(NamedTuple):
    crystal_to_cradle: np.ndarray  # (m, 3, 3)
    axis: np.ndarray  # rad
    beta_sign: np.ndarray
    log_scale: np.ndarray

    def select(self, chosen: np.ndarray) -> _Trials:
        return _Trials(*(values[chosen] for values in self))


def find_solutions(
    observations: Sequence[Observation], rotations: np.ndarray, is_calibrated: bool
) -> list[Solution]:
    """Return the best solution and its rivals; `rotations` are the symmetries of the crystal.

    A solution and its mirror image, with the holder's axis and every g reversed, count as one.
    """
    expanded = [
        each._replace(readings=add_equivalents(each.readings, rotations)) for each in observations
    ]
    trials = _find_starts(observations, expanded, rotations, is_calibrated)
    expanded = [_keep_near_scale(each, np.unique(trials.log_scale)) for each in expanded]
    for widening in WIDENINGS:
        trials, covariances = _refine(trials, expanded, widening)
    costs = _total_costs(trials, expanded, 1.0, is_calibrated)

    to_rows = np.stack([_cradle_to_row(each, trials) for each in observations], axis=1)
    matrices = to_rows @ trials.crystal_to_cradle[:, None]
    is_open = costs < costs.min() + RIVAL_COST
    solutions: list[Solution] = []
    while is_open.any() and len(solutions) < MAX_SOLUTIONS:
        best = np.where(is_open, costs, np.inf).argmin()
        trial = trials.select(np.array([best]))
        solutions.append(_describe(trial, expanded, covariances[best], costs[best]))
        is_open &= largest_angles(matrices, matrices[best], rotations) > SAME_ORIENTATION_DEG
    return solutions


def largest_angles(matrices: np.ndarray, other: np.ndarray, rotations: np.ndarray) -> np.ndarray:
    """Return by how many degrees (m,) m sets of orientations differ from an `other` (n, 3, 3).

    All n orientations share one symmetry of the crystal, and may be those of the mirror image.
    """
    settings = other @ rotations[:, None]
    settings = np.concatenate([settings, np.diag([-1, -1, 1]) @ settings])
    traces = np.einsum("mnij,snij->msn", matrices, settings).min(axis=2).max(axis=1)
    return np.degrees(np.arccos(np.clip((traces - 1) / 2, -1, 1)))


def _find_starts(
    observations: Sequence[Observation],
    expanded: list[Observation],
    rotations: np.ndarray,
    is_calibrated: bool,
) -> _Trials:
    """Lay the likely readings of a few patterns on their rows, under every axis of the holder."""
    has_beta = np.ptp([each.holder_angles[1] for each in observations]) > MIN_BETA_RANGE_DEG
    axes = 2 * np.pi * np.arange(N_AXES) / N_AXES
    signs = [1.0, -1.0] if has_beta else [1.0]
    starts, costs = [], []
    for pivot in observations[:N_PIVOTS]:
        steps = np.unique(pivot.readings.steps, axis=0)
        log_scales = np.log(np.linalg.norm(steps, axis=1) / abs(pivot.step))
        bounds = is_calibrated * _calibration_costs(log_scales)
        for each in observations:
            of_lengths = _length_costs(each, log_scales, LENGTH_WIDENING)
            bounds += (each.readings.costs + of_lengths).min(axis=1)
        likely = np.argsort(bounds)[:N_PIVOT_READINGS]
        for index in likely[bounds[likely] < bounds.min() + 2 * RIVAL_COST]:
            to_row = orient_row(steps[index], beams_along_band(steps[index], rotations, N_ROLLS))
            roll, axis, sign = map(np.ravel, np.meshgrid(range(len(to_row)), axes, signs))
            trials = _Trials(to_row[roll], axis, sign, np.full(len(roll), log_scales[index]))
            to_cradle = _cradle_to_row(pivot, trials).transpose(0, 2, 1)
            starts.append(trials._replace(crystal_to_cradle=to_cradle @ to_row[roll]))
            at_scale = [_keep_near_scale(each, log_scales[[index]]) for each in expanded]
            costs.append(_total_costs(starts[-1], at_scale, WIDENINGS[0], is_calibrated))
    trials = _Trials(*map(np.concatenate, zip(*starts, strict=True)))
    return trials.select(np.argsort(np.concatenate(costs))[:N_REFINED])


def _keep_near_scale(observation: Observation, log_scales: np.ndarray) -> Observation:
    """Return an observation with its likeliest readings, and those of about the right length."""
    readings = observation.readings
    is_near = (
        _length_costs(observation, log_scales, LENGTH_WIDENING).min(axis=0) < OTHER_LENGTH_COST
    )
    return observation._replace(readings=readings.select(is_near | (readings.costs < LIKELY_COST)))


def _cradle_to_row(observation: Observation, trials: _Trials) -> np.ndarray:
    """Return the rotations (m, 3, 3) to the frame with x along the row and z along the beam."""
    senses = observation.holder_angles * np.array([[1, 1], [1, -1]])
    tilts = Rotation.from_euler("XY", senses, degrees=True).as_matrix()
    x, y, z = tilts[(trials.beta_sign < 0).astype(int)].transpose(1, 0, 2)
    in_plane = (x + 1j * y) * np.exp(1j * (trials.axis - np.angle(observation.step)))[:, None]
    return np.stack([in_plane.real, in_plane.imag, z], axis=1)


def _calibration_costs(log_scales: np.ndarray) -> np.ndarray:
    return np.minimum((log_scales / CALIBRATION_SIGMA) ** 2 / 2, WRONG_CALIBRATION_COST)


def _length_costs(observation: Observation, log_scales: np.ndarray, widening: float) -> np.ndarray:
    needed = np.log(np.linalg.norm(observation.readings.steps, axis=1) / abs(observation.step))
    errors = (needed - log_scales[:, None]) / (widening * observation.sigmas[3])
    return np.minimum(errors**2 / 2, OTHER_LENGTH_COST)


def _reading_costs(observation: Observation, trials: _Trials, widening: float) -> np.ndarray:
    """Return the cost (m, n) of each of n readings under each of m trials."""
    steps, _, beams, own_costs = observation.readings
    to_row = _cradle_to_row(observation, trials) @ trials.crystal_to_cradle
    x, y, z = np.ascontiguousarray(to_row.transpose(1, 0, 2), np.float32)
    directions, beams = unit(steps).T.astype(np.float32), beams.T.astype(np.float32)
    leans = (observation.lean * np.linalg.norm(steps, axis=1)).astype(np.float32)
    of_roll, of_lean, of_azimuth, _ = (0.5 / (widening * observation.sigmas) ** 2).tolist()

    costs = of_lean * (z @ directions - leans) ** 2
    costs += of_azimuth * (y @ directions) ** 2
    costs += of_roll * (y @ beams) ** 2
    is_reversed = np.minimum(x @ directions, z @ beams) < 0
    costs += np.float32(MISFIT_COST) * is_reversed
    log_scales = trials.log_scale if np.ptp(trials.log_scale) else trials.log_scale[:1]
    costs += own_costs + _length_costs(observation, log_scales, min(widening, LENGTH_WIDENING))
    return costs


def _total_costs(
    trials: _Trials, observations: list[Observation], widening: float, is_calibrated: bool
) -> np.ndarray:
    costs = is_calibrated * _calibration_costs(trials.log_scale)
    for observation in observations:
        costs += _reading_costs(observation, trials, widening).min(axis=1, initial=MISFIT_COST)
    return costs


def _assign(
    observation: Observation, trials: _Trials, widening: float
) -> tuple[Readings, np.ndarray, np.ndarray]:
    """Return the best reading under each trial, its residuals (m, 4), and which of them count."""
    costs = _reading_costs(observation, trials, widening)
    readings = observation.readings.select(costs.argmin(axis=1))
    to_row = _cradle_to_row(observation, trials) @ trials.crystal_to_cradle
    lengths = np.linalg.norm(readings.steps, axis=1)
    _, azimuth, lean = np.einsum("mij,mj->im", to_row, unit(readings.steps))
    roll = (to_row[:, 1] * readings.beams).sum(axis=1)
    stretch = trials.log_scale - np.log(lengths / abs(observation.step))
    residuals = np.column_stack([-roll, observation.lean * lengths - lean, azimuth, stretch])

    is_used = np.repeat(costs.min(axis=1, keepdims=True) < MISFIT_COST, 4, axis=1)
    is_used[:, 0] &= readings.beams.any(axis=1)
    is_used[:, 3] &= (stretch / (widening * observation.sigmas[3])) ** 2 / 2 < OTHER_LENGTH_COST
    return readings, residuals, is_used


def _refine(
    trials: _Trials, observations: list[Observation], widening: float
) -> tuple[_Trials, np.ndarray]:
    """Take a Gauss-Newton step in rotation, axis and scale; also return covariances (m, 5, 5)."""
    count = len(trials.axis)
    information = np.tile(np.eye(5) / MAX_SIGMA_RAD**2, (count, 1, 1))
    gradient = np.zeros((count, 5, 1))
    jacobian = np.zeros((count, 4, 5))
    jacobian[:, 2, 3] = jacobian[:, 3, 4] = 1
    for observation in observations:
        _, residuals, is_used = _assign(observation, trials, widening)
        jacobian[:, :3, :3] = _cradle_to_row(observation, trials)
        weighted = jacobian.transpose(0, 2, 1) * (is_used / observation.sigmas**2)[:, None]
        information += weighted @ jacobian
        gradient += weighted @ residuals[..., None]
    covariances = np.linalg.inv(information)
    change = -(covariances @ gradient)[..., 0]
    rotated = Rotation.from_rotvec(change[:, :3]).as_matrix() @ trials.crystal_to_cradle
    axis, log_scale = trials.axis + change[:, 3], trials.log_scale + change[:, 4]
    return _Trials(rotated, axis, trials.beta_sign, log_scale), covariances


def _describe(
    trial: _Trials, observations: list[Observation], covariance: np.ndarray, cost: float
) -> Solution:
    assigned = [_assign(observation, trial, 1.0) for observation in observations]
    readings, residuals, is_used = zip(*assigned, strict=True)
    _, lean, azimuth, _ = np.concatenate(residuals).T
    _, fits, _, has_common_length = np.concatenate(is_used).T
    across_beam = _cradle_to_row(observations[0], trial)[0, :2]
    tilt_variance = np.linalg.eigvalsh(across_beam @ covariance[:3, :3] @ across_beam.T).max()
    return Solution(
        crystal_to_cradle=trial.crystal_to_cradle[0],
        holder_axis=float(np.degrees(trial.axis[0]) + 180) % 360 - 180,
        beta_sign=float(trial.beta_sign[0]),
        scale=float(np.exp(trial.log_scale[0])),
        readings=Readings(*map(np.concatenate, zip(*readings, strict=True))),
        fits=fits,
        has_common_length=has_common_length,
        misfits=np.degrees(np.hypot(lean, azimuth)),
        axis_sigma=float(np.degrees(np.sqrt(covariance[3, 3]))),
        tilt_sigma=float(np.degrees(np.sqrt(tilt_variance))),
        cost=float(cost),
    )
