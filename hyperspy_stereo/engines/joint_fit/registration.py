"""Register networks in 3D that share only some of their lines; the tilt is roughly known."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree
from scipy.spatial.transform import Rotation

from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.runtime.solvers import solve_symmetric
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.runtime.units import METRES

# How far the images of one line under two reflections are apart: each lies beside the core.
MIN_LATERAL_PX, MIN_LATERAL_NM = 1.5, 4.0
MIN_DEPTH_PER_LATERAL = 2.0
DIRECTION_SIGMA_DEG = 14.0
TANGENT_SIGMA_PX = 4.0
MAX_VOTERS = 1500
MAX_REFINED_POINTS = 3000
N_CANDIDATES = 8  # shifts that are refined
WIDENINGS = (2.5, 2.5, 1.8, 1.8, 1.3, 1.3, 1.0, 1.0, 1.0, 1.0)  # of the tolerances, step by step
CORRELATION_LENGTH = 8.0  # lateral tolerances of line that share one error
MIN_SHARED_FRACTION = 0.11  # of the smaller network's length
# Near an expected shift: its error in lateral tolerances, and the least shared fraction.
MAX_DRIFT, MIN_SHARED_NEAR = 4.0, 0.04
AS_GOOD = 0.98  # fraction of the best match, which two refinements of one pose reach
N_CANDIDATES_NEAR, N_DECOYS = 2, 8
MIN_OVER_CHANCE, SAFE_OVER_CHANCE = 1.35, 1.6
# Networks of different areas do not share so much, however well a mirror image happens to fit.
LARGE_FRACTION, LARGE_OVER_CHANCE = 0.3, 1.15


@dataclass(frozen=True, eq=False)
class Pose:
    """A rigid movement, from the frame of a network to the common one."""

    rotation: np.ndarray
    shift: np.ndarray

    def forward(self, points: np.ndarray) -> np.ndarray:
        """Return points (..., 3) of the network in the common frame."""
        return points @ self.rotation.T + self.shift

    def backward(self, points: np.ndarray) -> np.ndarray:
        """Return points (..., 3) of the common frame in that of the network."""
        return (points - self.shift) @ self.rotation

    @property
    def inverse(self) -> Pose:
        """The movement back."""
        return Pose(self.rotation.T, -self.shift @ self.rotation)

    def after(self, other: Pose) -> Pose:
        """Return the movement that `other` and then this one make together."""
        return Pose(self.rotation @ other.rotation, self.forward(other.shift))


@dataclass(frozen=True, eq=False)
class Curves:
    """Points (N, 3) on lines with their unit tangents, and the tolerances of a match."""

    points: np.ndarray
    tangents: np.ndarray
    lateral: float
    axial: float

    @classmethod
    def of_network(cls, network: LineSet) -> Curves:
        """Return the lines of a network, with points about a pixel apart."""
        lines = [evenly(line, network.pixel_size) for line in network.lines]
        lateral = MIN_LATERAL_PX * network.pixel_size
        if network.units in METRES:
            lateral = max(lateral, MIN_LATERAL_NM * METRES["nm"] / METRES[network.units])
        axial = float(np.hypot(MIN_DEPTH_PER_LATERAL * lateral, 1.5 * np.median(network.sigma)))
        tangents = np.concatenate([smooth_tangents(line) for line in lines])
        return cls(np.concatenate(lines), tangents, lateral, axial)

    @property
    def scale(self) -> np.ndarray:
        """Tolerances along x, y and z."""
        return np.array([self.lateral, self.lateral, self.axial])

    def moved(self, pose: Pose) -> Curves:
        """Return the same curves in the common frame."""
        tangents = self.tangents @ pose.rotation.T
        return Curves(pose.forward(self.points), tangents, self.lateral, self.axial)

    def thinned(self, max_points: int) -> Curves:
        """Return evenly chosen points, at least two apart."""
        step = max(len(self.points) // max_points + 1, 2)
        return Curves(self.points[::step], self.tangents[::step], self.lateral, self.axial)

    def nearest(self, points: np.ndarray, tangents: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """Return the distance in tolerances to the nearest parallel point, and its index."""
        return self._tree.query(self._features(points, tangents))

    @cached_property
    def _tree(self) -> cKDTree:
        return cKDTree(self._features(self.points, self.tangents))

    def _features(self, points: np.ndarray, tangents: np.ndarray) -> np.ndarray:
        return np.column_stack([points / self.scale, _direction_features(tangents)])


def smooth_tangents(line: np.ndarray) -> np.ndarray:
    """Return unit vectors along a line (n, 2) or (n, 3)."""
    if len(line) < 2:
        return np.eye(line.shape[1])[: len(line)]
    steps = ndimage.gaussian_filter1d(np.gradient(line, axis=0), TANGENT_SIGMA_PX, axis=0)
    return steps / np.maximum(np.linalg.norm(steps, axis=1, keepdims=True), 1e-300)


def _direction_features(tangents: np.ndarray) -> np.ndarray:
    """Return (N, 2): equal for opposite directions in the image, and small for steep lines."""
    double_angle = 2 * np.arctan2(tangents[:, 1], tangents[:, 0])
    weight = np.minimum(2 * np.hypot(tangents[:, 0], tangents[:, 1]), 1)
    features = np.column_stack([np.cos(double_angle), np.sin(double_angle)])
    return features * weight[:, None] / (2 * np.radians(DIRECTION_SIGMA_DEG))


@dataclass(frozen=True, eq=False)
class Registration:
    """A pose, the fraction of the smaller network that it matches, and what chance matches."""

    pose: Pose
    shared: float
    by_chance: float
    min_shared: float = MIN_SHARED_FRACTION

    @property
    def is_significant(self) -> bool:
        """Whether the networks share more than those of different areas would."""
        over_chance = MIN_OVER_CHANCE if self.shared < LARGE_FRACTION else LARGE_OVER_CHANCE
        return self.shared >= max(self.min_shared, over_chance * self.by_chance)

    def is_confirmed_by(self, anywhere: Registration) -> bool:
        """Whether a pose near an expected one is significant, or no shift `anywhere` is better.

        Parallel lines match in many places, but seldom best at just the expected one.
        """
        return self.is_significant or self.shared >= max(self.min_shared, AS_GOOD * anywhere.shared)


def register(fixed: Curves, moving: Curves, rotation: np.ndarray, sigma: float) -> Registration:
    """Find the pose that lays `moving` on `fixed`, near a `rotation` known to `sigma` degrees."""
    pose, shared = best_pose(fixed, moving, rotation, sigma)
    # Inverted in a point, lines keep their directions and planes, but not their arrangement.
    inverted = Curves(-moving.points, moving.tangents, moving.lateral, moving.axial)
    _, by_chance = best_pose(fixed, inverted, rotation, sigma)
    fraction = max(len(moving.points) / len(fixed.points), 1.0)
    return Registration(pose, fraction * shared, fraction * by_chance)


def register_near(fixed: Curves, moving: Curves, expected: Pose, sigma: float) -> Registration:
    """Find the pose near an expected one, whose depth is open.

    Few shifts are tried, so that chance matches little, and few common lines are significant.
    """
    pose, shared = best_pose(fixed, moving, expected.rotation, sigma, expected.shift)
    inverted_points = 2 * moving.points.mean(axis=0) - moving.points
    inverted = Curves(inverted_points, moving.tangents, moving.lateral, moving.axial)
    by_chance = 0.0
    for angle in np.linspace(0, 2 * np.pi, N_DECOYS, endpoint=False):
        aside = 2 * MAX_DRIFT * fixed.lateral * np.array([np.cos(angle), np.sin(angle), 0])
        _, matched = best_pose(fixed, inverted, expected.rotation, sigma, expected.shift + aside)
        by_chance = max(by_chance, matched)
    fraction = max(len(moving.points) / len(fixed.points), 1.0)
    return Registration(pose, fraction * shared, fraction * by_chance, MIN_SHARED_NEAR)


def best_pose(
    fixed: Curves,
    moving: Curves,
    rotation: np.ndarray,
    sigma: float,
    near: np.ndarray | None = None,
) -> tuple[Pose, float]:
    """Return the best pose (`near` a shift, if given), and the fraction of `moving` it matches."""
    moving = moving.thinned(MAX_REFINED_POINTS)
    rotated = moving.moved(Pose(rotation, np.zeros(3)))

    def try_shift(shift: np.ndarray) -> tuple[Pose, float]:
        pose = _refined(fixed, moving, Pose(rotation, shift), sigma)
        moved = moving.moved(pose)
        distance, _ = fixed.nearest(moved.points, moved.tangents)
        return pose, float(np.exp(-0.5 * distance**2).mean())

    results = in_threads(try_shift, _voted_shifts(fixed, rotated, sigma, near))
    return max(results, key=lambda result: result[1], default=(Pose(rotation, np.zeros(3)), 0.0))


def _voted_shifts(
    fixed: Curves, moving: Curves, sigma: float, near: np.ndarray | None
) -> np.ndarray:
    """Return the shifts (K, 3) that most pairs of parallel points vote for."""
    fixed, moving = fixed.thinned(MAX_VOTERS), moving.thinned(MAX_VOTERS)
    directions = [cKDTree(_direction_features(each.tangents)) for each in (fixed, moving)]
    pairs = directions[0].sparse_distance_matrix(directions[1], 1.0, output_type="ndarray")
    votes = fixed.points[pairs["i"]] - moving.points[pairs["j"]]
    # The error of the rotation smears the votes of a wide field.
    smear = np.radians(sigma) * np.ptp(fixed.points, axis=0).max() / 6
    if near is not None:
        votes = votes[np.hypot(*(votes - near)[:, :2].T) < MAX_DRIFT * fixed.lateral + smear]
    if len(votes) == 0:
        return np.zeros((0, 3))
    cell = np.maximum(fixed.scale, smear)
    cells = np.floor((votes - votes.min(axis=0)) / cell).astype(int)
    counts = np.zeros(cells.max(axis=0) + 1)
    np.add.at(counts, tuple(cells.T), 1)
    peaks = ndimage.gaussian_filter(counts, 0.8) - ndimage.gaussian_filter(counts, 4.0)
    maxima = np.argwhere(peaks == ndimage.maximum_filter(peaks, 5))
    n_candidates = N_CANDIDATES if near is None else N_CANDIDATES_NEAR
    best = maxima[np.argsort(-peaks[tuple(maxima.T)])[:n_candidates]]
    return votes.min(axis=0) + (best + 0.5) * cell


def _refined(fixed: Curves, moving: Curves, pose: Pose, sigma: float) -> Pose:
    """Improve a pose by iterated closest points, across the lines and with a prior on the tilt."""
    nominal = pose.rotation
    spacing = (
        np.median(np.linalg.norm(np.diff(moving.points, axis=0), axis=1))
        if len(moving.points) > 1
        else 1
    )
    evidence = min(spacing / (CORRELATION_LENGTH * fixed.lateral), 1.0)
    prior = np.diag([np.radians(sigma) ** -2] * 3 + [0.0] * 3)
    for widening in WIDENINGS:
        moved = moving.moved(pose)
        distance, nearest = fixed.nearest(moved.points, moved.tangents)
        weight = evidence * np.exp(-0.5 * (distance / widening) ** 2)
        centre = moved.points.mean(axis=0)
        along = fixed.tangents[nearest] / fixed.scale
        along /= np.linalg.norm(along, axis=1, keepdims=True) + 1e-300
        across = (np.eye(3) - along[:, :, None] * along[:, None]) / fixed.scale
        residual = np.einsum("nij,nj->ni", across, fixed.points[nearest] - moved.points)
        by_rotation = np.cross(np.eye(3)[None], (moved.points - centre)[:, None]).swapaxes(1, 2)
        jacobian = np.concatenate([across @ by_rotation, across], axis=2)
        weighted = (jacobian * weight[:, None, None]).reshape(-1, 6)
        so_far = np.append(Rotation.from_matrix(pose.rotation @ nominal.T).as_rotvec(), np.zeros(3))
        damping = np.diag([0.0] * 3 + list(0.05 / fixed.scale**2))
        normal = weighted.T @ jacobian.reshape(-1, 6) + prior + damping
        step = solve_symmetric(normal, weighted.T @ residual.ravel() - prior @ so_far)
        turn = Rotation.from_rotvec(step[:3]).as_matrix()
        pose = Pose(turn @ pose.rotation, turn @ (pose.shift - centre) + centre + step[3:])
    return pose
