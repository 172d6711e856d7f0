"""The disparity along a matched line as one smooth curve: a Gaussian process of its arc length.

The prior is a glide plane, from which line tension lets the line depart only gently. The matches of
each line decide how far it departs. All lengths are in px of the first view.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

import numpy as np
from scipy.special import softmax

from hyperspy_stereo.geometry.polyline import arc_length, tangents
from hyperspy_stereo.lines.matches import is_ring

SAMPLE_PX = 5.0  # of line, whose matches are averaged into one sample
MAX_SAMPLES = 200  # of one line; those of a longer one are farther apart
# The prior, in px of depth.
PLANE_SLOPE = 2.0  # rms rise of a glide plane for each px in the image
BEND_LENGTH_PX = 60.0  # along a line, over which it departs from its plane
BEND_AMPLITUDES_PX = np.array([1.0, 4.0, 12.0, 36.0])
BEND_PROBABILITIES = np.array([0.4, 0.3, 0.2, 0.1])
# The errors, in px of disparity.
OFFSET_SIGMA_PX = 100.0  # leaves the mean disparity of a line free
MIN_SIGMA_PX = 0.03
# Of a stated sigma, which also covers rare errors and those that a whole line shares. Smoothing by
# all of it would flatten the true bends of clear lines.
LOCAL_FRACTION = 0.5
ROW_ERROR_PX = 0.05  # across the parallax; at a shallow angle, it moves a match far along it
MIN_SINE = 0.03  # of that angle
ERROR_LENGTH_PX = 15.0  # along a line, over which the errors of matches are alike
INDEPENDENT_FRACTION = 0.2  # of their variance, which is not alike
# From the error of the curve back to such a sigma. Two of them then cover 95 % of the errors in the
# development scenes of `benchmarks lines joint-fit`.
SIGMA_FACTOR = 2.6
MIN_JUMP_PX, MIN_JUMP_SIGMAS = 2.0, 8.0
MIN_PIECE_SAMPLES = 2  # on either side of a jump


class MatchedCurve(NamedTuple):
    """The n points of one line in the first view, with their disparities and errors."""

    positions: np.ndarray  # (n, 2)
    disparity: np.ndarray
    sigma: np.ndarray


def sine_to_parallax(positions: np.ndarray, axis: np.ndarray) -> np.ndarray:
    """Return the sine (n,) of the angle between a line (n, 2) and the unit vector `axis`."""
    return np.abs(tangents(positions) @ (-axis[1], axis[0]))


@dataclass(frozen=True, eq=False)
class CurveModel:
    """The samples of one line, with the covariances of its prior and of its errors."""

    arc: np.ndarray  # (n,) of the points
    positions: np.ndarray  # (n, 2), about their mean
    weights: np.ndarray  # (m, n): each sample is a weighted mean of points
    samples: np.ndarray  # (m,) disparities, about `mean`
    mean: float
    noise: np.ndarray  # (m, m)
    per_depth: float  # px of disparity for each px of depth

    @classmethod
    def of_curve(cls, curve: MatchedCurve, axis: np.ndarray, per_depth: float) -> CurveModel:
        """Return the model of a line, whose parallax runs along the unit vector `axis`."""
        arc = arc_length(curve.positions)
        sine = sine_to_parallax(curve.positions, axis).clip(MIN_SINE, 1)
        local_sigma = LOCAL_FRACTION * curve.sigma.clip(min=MIN_SIGMA_PX)
        variance = local_sigma**2 + ROW_ERROR_PX**2 * (1 / sine**2 - 1)

        n_samples = int(np.clip(round(arc[-1] / SAMPLE_PX), 1, MAX_SAMPLES))
        _, sample = np.unique((n_samples * arc / (arc[-1] + 1e-6)).astype(int), return_inverse=True)
        weights = (sample == np.arange(sample[-1] + 1)[:, None]) / variance
        weights /= weights.sum(axis=1, keepdims=True)

        sigma = np.sqrt(weights @ variance)
        stations = weights @ arc
        correlation = np.exp(-np.abs(stations[:, None] - stations) / ERROR_LENGTH_PX)
        correlation += INDEPENDENT_FRACTION * (np.eye(len(sigma)) - correlation)
        mean = float(curve.disparity.mean())
        positions = curve.positions - curve.positions.mean(axis=0)
        samples = weights @ curve.disparity - mean
        noise = correlation * np.outer(sigma, sigma)
        return cls(arc, positions, weights, samples, mean, noise, per_depth)

    def _prior(self, arc: np.ndarray, positions: np.ndarray) -> np.ndarray:
        """Return the covariances (amplitudes, k, m) of the disparities at k points and samples."""
        separation = np.abs(arc[:, None] - self.weights @ self.arc)
        if is_ring(self.positions):  # the chord of a circle, so that both ends get one depth
            diameter = self.arc[-1] / np.pi
            separation = diameter * np.sin(separation / diameter)
        distance = np.sqrt(5) * separation / BEND_LENGTH_PX
        matern = (1 + distance + distance**2 / 3) * np.exp(-distance)
        plane = PLANE_SLOPE**2 * positions @ (self.weights @ self.positions).T
        bends = BEND_AMPLITUDES_PX[:, None, None] ** 2 * matern
        return OFFSET_SIGMA_PX**2 + self.per_depth**2 * (plane + bends)

    @cached_property
    def _solution(self) -> tuple[np.ndarray, np.ndarray]:
        """For each amplitude, the inverse covariance of the samples and its log evidence."""
        prior = self._prior(self.weights @ self.arc, self.weights @ self.positions)
        covariances = prior + self.noise
        precisions = np.linalg.inv(covariances)
        misfits = precisions @ self.samples @ self.samples
        log_determinants = np.linalg.slogdet(covariances).logabsdet
        return precisions, np.log(BEND_PROBABILITIES) - (misfits + log_determinants) / 2

    def fit(self) -> tuple[np.ndarray, np.ndarray]:
        """Return the disparity (n,) at each point, and its standard deviation."""
        precisions, log_evidence = self._solution
        covariances = self._prior(self.arc, self.positions)
        gains = covariances @ precisions
        disparities = gains @ self.samples

        plane = PLANE_SLOPE**2 * (self.positions**2).sum(axis=1)
        prior = OFFSET_SIGMA_PX**2 + self.per_depth**2 * (plane + BEND_AMPLITUDES_PX[:, None] ** 2)
        variances = prior - (gains * covariances).sum(axis=2)
        probabilities = softmax(log_evidence)
        disparity = probabilities @ disparities
        variance = probabilities @ (variances + (disparities - disparity) ** 2)
        return self.mean + disparity, SIGMA_FACTOR * np.sqrt(variance.clip(min=0))

    def find_jump(self) -> int | None:
        """Return the first point behind the clearest step of the disparity, if there is one."""
        n_samples = len(self.samples)
        firsts = np.arange(MIN_PIECE_SAMPLES, n_samples - MIN_PIECE_SAMPLES + 1)
        if len(firsts) == 0:
            return None
        precisions, log_evidence = self._solution
        steps = 1.0 * (np.arange(n_samples) >= firsts[:, None])
        information = ((steps @ precisions) * steps).sum(axis=2)
        heights = steps @ precisions @ self.samples / information
        gains = np.where(np.abs(heights) > MIN_JUMP_PX, heights**2 * information / 2, -np.inf)
        with_step = (log_evidence[:, None] + gains).max(axis=0)
        if with_step.max() - log_evidence.max() < MIN_JUMP_SIGMAS**2 / 2:
            return None
        return int(np.flatnonzero(self.weights[firsts[with_step.argmax()]])[0])
