"""The depth along a traced path: what all its points agree on, and how sure that is.

The network judges each pixel by its surroundings. A whole line knows more: it lies near a plane, so
that it is straight in depth where it is straight in the image, and it ends on a face of the foil.
Depths are in bins of the volume.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
from scipy import linalg, ndimage

from hyperspy_stereo.engines.light_field.calibration import Calibration
from hyperspy_stereo.engines.light_field.cores import CoreVolume
from hyperspy_stereo.engines.light_field.paths.tracing import DEPTH_GRADIENT, SIGN_GRADIENT
from hyperspy_stereo.runtime.compiled import compiled, compiled_part

# Neighbouring pixels share most of what they know: each counts as this fraction of a measurement.
PIXEL_EVIDENCE = 0.3
CROSSING_WEIGHT = 0.1  # of a pixel that another line passes, too
# Standard deviation of the change of depth from one pixel to the next, beside the expected slope:
# in bins, and as a fraction of that slope.
DEPTH_STEP_BINS, SLOPE_ERROR = 0.6, 0.5
# A path may have strayed onto another line: it is cut where its depth jumps by this many bins.
JUMP_PROBABILITY, JUMP_BINS = 1e-2, 3.0
MAX_EXPONENT = 60  # of a Gaussian; tinier numbers are slow
MODE_WIDTH_BINS = 5.0  # beyond it a depth belongs to another line
MIN_VARIANCE_BINS = 0.2  # that of one bin, and what is left of the network's errors
# Standard deviations of the change of slope (nm per nm) from one pixel to the next: of a straight
# line, and for each radian by which it turns in the image.
STRAIGHT_STD, TURN_STD = 0.01, 3.0
KINK_SIGMAS = 2.0  # beyond it a change of slope is a kink, and is held back less
# Where the views say little, the network falls back on the middle of the foil. Along a line that
# pull does not average out as noise does, so this much of it is undone.
PRIOR_CORRECTION, MAX_PULL = 0.4, 0.5
FACE_STD_BINS = 1.5  # of a free end about the nearer face; one that is far from both is left alone
N_ITERATIONS = 4
MIN_SIGMA_BINS = 0.3


@dataclass(frozen=True, eq=False)
class Section:
    """The volume along a path."""

    xy: np.ndarray  # (n, 2) px, about 1 px apart
    presence: np.ndarray  # (n,) number of cores that is expected at any depth
    profiles: np.ndarray  # (n, bins) probability of each depth
    slopes: np.ndarray  # (n, bins) bins by which a line at each depth goes down to the next point
    faces: np.ndarray  # (2, n) depth of the entrance and the exit face
    signs: np.ndarray  # (n, bins) logit that g.b is positive for this sense, and g along y
    calibration: Calibration

    @classmethod
    def along(cls, xy: np.ndarray, cores: CoreVolume, directions: np.ndarray) -> Section:
        """Cut a volume and its `directions_of` along a path (n, 2)."""
        n_bins, height, width = cores.probability.shape
        position = xy.clip(0, (width - 1, height - 1))
        corner = np.minimum(position.astype(int), (width - 2, height - 2))
        profiles = np.full((len(xy), n_bins), 1e-5)
        for step in ((0, 0), (0, 1), (1, 0), (1, 1)):
            x, y = (corner + step).T
            weight = (1 - np.abs(position - corner - step)).prod(axis=1)
            profiles += weight[:, None] * cores.probability[:, y, x].T
        presence = profiles.sum(axis=1)
        x, y = np.rint(position).astype(int).T
        tangent = np.gradient(xy, axis=0)[:, None]
        slopes, signs = (
            (directions[y, x, :, channels] * tangent)
            .sum(axis=2)
            .repeat(cores.bins_per_plane, axis=1)
            for channels in (DEPTH_GRADIENT, SIGN_GRADIENT)
        )
        along_path = cores.faces[:, y, x]
        top, bottom = along_path
        in_bins = (along_path - cores.first_depth) / cores.bin_depth
        is_inside = top != bottom  # `cores.inside` would compare the whole field for each path
        faces = np.where(is_inside, in_bins, [[-0.5], [n_bins - 0.5]])
        profiles /= presence[:, None]
        return cls(xy, presence, profiles, slopes, faces, signs, cores.calibration)

    def _posterior(self, jump: float) -> np.ndarray:
        """Return the probabilities (n, bins) of the depth of each point, given all others."""
        bins = np.arange(self.profiles.shape[1], dtype=np.float32)
        halves = self.slopes.astype(np.float32) / 2
        slopes = halves[:-1, None, :] + halves[1:, :, None]
        std = np.sqrt(DEPTH_STEP_BINS**2 + (SLOPE_ERROR * slopes) ** 2)  # hypot is much slower
        # From the bin of the last axis to that of the middle one.
        transitions = np.exp(
            -0.5 * np.minimum(((bins[:, None] - bins - slopes) / std) ** 2, MAX_EXPONENT)
        )
        transitions = transitions * DEPTH_STEP_BINS / std + jump
        evidence = self.profiles**PIXEL_EVIDENCE
        forward, backward = np.ones_like(evidence), np.ones_like(evidence)
        _pass_messages(np.ascontiguousarray(transitions), evidence, forward, backward)
        posterior = forward * evidence * backward
        return posterior / posterior.sum(axis=1, keepdims=True)

    def jumps(self) -> np.ndarray:
        """Return the points at which the path goes on along a line at another depth."""
        depth = self._posterior(JUMP_PROBABILITY).argmax(axis=1)
        slopes = self.slopes[np.arange(len(depth)), depth]
        unexpected = np.diff(depth) - (slopes[:-1] + slopes[1:]) / 2
        return np.flatnonzero(np.abs(unexpected) >= JUMP_BINS) + 1

    def changes_of_sign(self, min_logit: float) -> np.ndarray:
        """Return the points at which the path goes on along a line with the opposite g.b."""
        logit = ndimage.gaussian_filter1d((self.signs * self.profiles).sum(axis=1), 2.0)
        changes = np.flatnonzero(logit[1:] * logit[:-1] < 0) + 1
        sureness = np.array([np.abs(stretch).max() for stretch in np.split(logit, changes)])
        return changes[np.minimum(sureness[:-1], sureness[1:]) > min_logit]

    def fitted_depth(
        self, bins_per_px: float, is_shared: np.ndarray, free_ends: Sequence[int] = ()
    ) -> np.ndarray:
        """Return the depth (n,) of the curve through the probable depths that bends least.

        Parameters
        ----------
        bins_per_px : float
            The depth that is as long as a pixel.
        is_shared : (n,) bool ndarray
            Where another line passes.
        free_ends : sequence of int
            The points at which the line ends within the scan, and not on another line.
        """
        depth = self._posterior(1e-12) @ np.arange(self.profiles.shape[1])
        turn = np.linalg.norm(np.diff(self.xy, 2, axis=0), axis=1)
        bend_std = bins_per_px * np.hypot(STRAIGHT_STD, TURN_STD * turn)
        stiffness = bend_std**-2
        for iteration in range(N_ITERATIONS):
            measured, weights = self._measurements(depth)
            weights *= np.where(is_shared, CROSSING_WEIGHT, 1)
            pulls = weights * measured
            for end in free_ends if iteration else ():
                face = self.faces[np.abs(self.faces[:, end] - depth[end]).argmin(), end]
                weight = 1 / (FACE_STD_BINS**2 + (face - depth[end]) ** 2 / 4)
                weights[end] += weight
                pulls[end] += weight * face
            depth = _stiff_curve(weights, pulls, stiffness)
            stiffness = 1 / (bend_std**2 + (np.diff(depth, 2) / KINK_SIGMAS) ** 2)
        return depth

    def _measurements(self, depth: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """Return the depth (n,) that each pixel gives a line near `depth`, and its weight."""
        bins = np.arange(self.profiles.shape[1])
        squares = ((bins - depth[:, None]) / MODE_WIDTH_BINS) ** 2
        mode = self.profiles * np.exp(-0.5 * np.minimum(squares**2, MAX_EXPONENT)) + 1e-12
        mass = mode.sum(axis=1)
        mean = mode @ bins / mass
        variance = (mode * (bins - mean[:, None]) ** 2).sum(axis=1) / mass + MIN_VARIANCE_BINS
        top, bottom = self.faces
        middle, foil_variance = (top + bottom) / 2, (bottom - top) ** 2 / 12
        pull = (PRIOR_CORRECTION * variance / foil_variance).clip(max=MAX_PULL)
        weights = PIXEL_EVIDENCE * (1 - pull) * mass * self.presence.clip(max=1) / variance
        return middle + (mean - middle) / (1 - pull), weights + 1e-6

    def _own_profiles(self, depth: np.ndarray) -> np.ndarray:
        """Return the probabilities (n, bins) of the depth, without the lines that cross."""
        distance = np.abs(np.arange(self.profiles.shape[1]) - depth[:, None])
        is_near = distance < MODE_WIDTH_BINS
        near = (self.profiles * is_near).sum(axis=1) + 1e-9
        # What exceeds one core belongs to another line, and lies elsewhere.
        far = np.maximum(np.minimum(1 / self.presence, 1) - near, 0)
        kept = np.where(is_near, 1, (far / np.maximum(1 - near, 1e-9))[:, None])
        return self.profiles * kept / (near + far)[:, None]

    def sigma(self, depth: np.ndarray) -> np.ndarray:
        """Return the standard deviation (n,) of a fitted depth."""
        distance = np.arange(self.profiles.shape[1]) - depth[:, None]
        variance = (self._own_profiles(depth) * distance**2).sum(axis=1)
        of_line = self.calibration.sigma_scale * ndimage.gaussian_filter1d(np.sqrt(variance), 2.0)
        of_scale = self.calibration.scale_error * (depth - self.faces.mean(axis=0))
        return np.sqrt(of_line**2 + of_scale**2 + MIN_SIGMA_BINS**2)

    def sign(self, depth: np.ndarray) -> float:
        """Return the mean logit that g.b is positive, for the order of the points (FS/RH)."""
        nearest = np.rint(depth).astype(int).clip(0, self.signs.shape[1] - 1)
        return float(self.signs[np.arange(len(depth)), nearest].mean())

    def probability_within(self, depth: np.ndarray, tolerance: float) -> np.ndarray:
        """Return the probability (n,) that a fitted depth is right within a `tolerance`."""
        distance = np.abs(np.arange(self.profiles.shape[1]) - depth[:, None])
        return (self._own_profiles(depth) * (tolerance + 0.5 - distance).clip(0, 1)).sum(axis=1)


@compiled(_nrt=False, fastmath=True, error_model="numpy")
def _pass_messages(transitions, evidence, forward, backward):
    """Write what the points before and after each say of its depth; both (n, bins) begin as 1."""
    n_points, n_bins = evidence.shape
    for point in range(1, n_points):
        for target in range(n_bins):
            total = 0.0
            for source in range(n_bins):
                belief = forward[point - 1, source] * evidence[point - 1, source]
                total += transitions[point - 1, target, source] * belief
            forward[point, target] = total
        _normalise(forward[point])
    for point in range(n_points - 2, -1, -1):
        for target in range(n_bins):
            backward[point, target] = 0
        for source in range(n_bins):
            belief = backward[point + 1, source] * evidence[point + 1, source]
            for target in range(n_bins):
                backward[point, target] += transitions[point, source, target] * belief
        _normalise(backward[point])


@compiled_part(_nrt=False, fastmath=True, error_model="numpy")
def _normalise(message):
    total = 0.0
    for value in message:
        total += value
    for index in range(len(message)):
        message[index] /= total


def _stiff_curve(weights: np.ndarray, pulls: np.ndarray, stiffness: np.ndarray) -> np.ndarray:
    """Minimise weighted squared errors and second differences; `pulls` are weights times values."""
    bands = np.zeros((3, len(weights)))  # the diagonal of the normal equations, and two below it
    bands[0] = weights + np.convolve(stiffness, [1, 4, 1])
    bands[1, :-1] = np.convolve(stiffness, [-2, -2])
    bands[2, :-2] = stiffness
    return linalg.solveh_banded(bands, pulls, lower=True, check_finite=False)
