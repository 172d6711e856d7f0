"""The lines of a pair as smooth curves in space, without parts whose depth no match can tell."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cached_property
from typing import NamedTuple

import numpy as np
from scipy.special import softmax

from hyperspy_stereo.geometry.polyline import arc_length, runs, tangents
from hyperspy_stereo.geometry.views import parallax_axis, projection_matrices
from hyperspy_stereo.lines.density import ALONG_PARALLAX
from hyperspy_stereo.lines.line_set import AnyLines, LineSet
from hyperspy_stereo.lines.matches import is_ring
from hyperspy_stereo.lines.selection import selected_part

# A line has a depth if it crosses the parallax at this angle, over this length or this fraction.
MIN_CROSSING_DEG, MIN_CROSSING_PX, MIN_CROSSING_FRACTION = 15.0, 15.0, 0.1
DEFAULT_MIN_LENGTH_PX = 10.0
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


def cut_at_jumps(network: AnyLines, min_length: float | None) -> AnyLines:
    """Cut the lines where their depth would have to jump: there a match has changed its line."""
    if network.n_lines == 0:
        return network
    matches = _list_matches(network)
    shortest = DEFAULT_MIN_LENGTH_PX if min_length is None else min_length / network.pixel_size
    is_kept = np.ones(len(network.points), bool)
    waiting = _list_lines(network)
    while waiting:
        line = waiting.pop()
        jump = _model_line(network, matches, line).find_jump()
        if jump is None:
            continue
        is_kept[line[jump]] = False
        for piece in (line[:jump], line[jump + 1 :]):
            if len(piece) > 1 and arc_length(matches.positions[piece])[-1] >= shortest:
                waiting.append(piece)
            else:
                is_kept[piece] = False
    return network if is_kept.all() else selected_part(network, is_kept, "low confidence")


def drop_lines_along_parallax(network: AnyLines) -> AnyLines:
    """Leave out the lines that only slide along themselves from one view to the other."""
    if network.n_lines == 0:
        return network
    positions = _list_matches(network).positions
    axis = parallax_axis(network.incidence)
    is_kept = np.ones(len(positions), bool)
    for line in _list_lines(network):
        sines = sine_to_parallax(positions[line], axis)
        fraction = np.mean(sines > np.sin(np.radians(MIN_CROSSING_DEG)))
        length = fraction * arc_length(positions[line])[-1]
        is_kept[line] = fraction >= MIN_CROSSING_FRACTION or length >= MIN_CROSSING_PX
    return network if is_kept.all() else selected_part(network, is_kept, ALONG_PARALLAX)


def smooth_depths(network: AnyLines) -> AnyLines:
    """Return the network with a smooth depth along each line; its first view stays as it is."""
    if network.n_lines == 0:
        return network
    # The errors of wide lines, which were fitted in binned images, are alike over more pixels.
    binning = 1 if network.fit is None else network.fit.binning
    matches = MatchedCurve(*(values / binning for values in _list_matches(network)))
    fits = [_model_line(network, matches, line).fit() for line in _list_lines(network)]
    disparity, sigma = np.concatenate(fits, axis=1)

    depth_per_px = binning * network.pixel_size / network.view_geometry.disparity_per_depth
    matrices, _ = projection_matrices(network.incidence, network.geometry, network.image_centre)
    ray = np.cross(*matrices[0])
    change = depth_per_px * (disparity - matches.disparity)
    points = network.points + np.outer(change, ray / ray[2])
    smooth = network.replaced(points=points, sigma=abs(depth_per_px) * sigma)
    if network.fit is not None:
        smooth.fit = replace(
            network.fit,
            lines=smooth.split_by_line(smooth.points / smooth.pixel_size),
            sigma=smooth.split_by_line(smooth.sigma / smooth.pixel_size),
        )
    return smooth


def _list_lines(network: LineSet) -> list[np.ndarray]:
    return runs(np.arange(len(network.points)), network.line_index)


def _list_matches(network: LineSet) -> MatchedCurve:
    """Return all points of a network as the first view shows them, in px."""
    per_length = network.view_geometry.disparity_per_depth / network.pixel_size
    positions = np.vstack(network.reproject(network.incidence[0]))
    disparity = per_length * network.points[:, 2]
    return MatchedCurve(positions, disparity, abs(per_length) * network.sigma)


def _model_line(network: LineSet, matches: MatchedCurve, line: np.ndarray) -> CurveModel:
    curve = MatchedCurve(*(values[line] for values in matches))
    per_depth = abs(network.view_geometry.disparity_per_depth)
    return CurveModel.of_curve(curve, parallax_axis(network.incidence), per_depth)


# The disparity along a matched line as one smooth curve: a Gaussian process of its arc length. The
# prior is a glide plane, from which line tension lets the line depart only gently. The matches of
# each line decide how far it departs. All lengths are in px of the first view.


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
