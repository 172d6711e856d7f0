"""Where lines are sought: where b is not conserved, and where a scan has unexplained contrast."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree
from skimage.feature import peak_local_max

from hyperspy_stereo.engines.joint_fit.joint.arms import LOOSE, ends_by_node, heading_of
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.seeking.following import (
    N_PATHS,
    TURN_RAD,
    Follower,
    Paths,
    turn_cost,
)
from hyperspy_stereo.engines.refinement.curves import unit
from hyperspy_stereo.engines.refinement.views import scan_positions

SEGMENT_NM, LONG_SEGMENT_NM = 26.0, 44.0  # of the first trials, and of the best ones
JITTER_NM = 3.0  # of a trial about its seed
N_NODE_TRIALS, MIN_START_COSINE = 900, -0.3
# Trials through a spot: so many courses are drawn, and those along the residual's ridge are tried
# at depths some nm apart. The best of them in that scan are judged by all scans.
N_COURSES, N_ALONG_RIDGE, DEPTH_STEP_NM = 900, 220, 8.0
# The best trials are varied at random: how many, how often each, and by how many nm in each round.
N_PARENTS, N_VARIANTS, VARIATIONS_NM = 20, 10, (2.0, 1.3)
DEPTH_VARIATION = 1.7  # relative to that in the image
OTHER_VECTOR_FRACTION = 0.25  # of the variants
NOISE_SIGMA_PX = 0.6  # of a blur that suppresses noise more than lines
CLEAR_FACTOR = 1.3
SPOT_SIGMA_NM, SPOT_DISTANCE_NM = 4.0, 18.0
MIN_SPOT_POWER = 1.7  # of the residual, relative to the usual one
OPENING_NM = 9.0  # an arm this near to a spot in the image may be the wrong explanation of it
MAX_OTHER_MATTER = 0.5  # probability by the U-Net that a spot is an inclusion, a fault or a border


@dataclass(frozen=True, eq=False)
class OpenPlace:
    """A `point` from which conservation asks for an arm with some `vector`."""

    point: np.ndarray
    vector: int
    heading: np.ndarray  # of the loose end, or against the pull of the arms of the node
    opened: tuple[int, ...] = ()

    def find_line(self, follower: Follower) -> Paths:
        """Return the best line that begins here."""
        vectors = np.full(N_NODE_TRIALS, self.vector)
        starts = self.point + follower.rng.normal(0, JITTER_NM, (N_NODE_TRIALS, 3))
        courses = follower.draw_courses(vectors)
        # Every third trial runs nearly straight on from the very point.
        courses[::3] = unit(self.heading + follower.rng.normal(0, TURN_RAD, courses[::3].shape))
        starts[::3] = self.point
        segments = np.stack([starts, starts + SEGMENT_NM * courses], axis=1)
        cosines = courses @ self.heading
        scores = follower.judge(segments, vectors).scores - turn_cost(cosines)
        trials = Paths(segments, vectors, scores).pick(cosines > MIN_START_COSINE)
        return follower.follow(trials.best(2 * N_PATHS))


@dataclass(frozen=True, eq=False)
class Spot:
    """A position `xy` in nm of one `scan`, and the arms that are `opened` to doubt there."""

    scan: int
    xy: np.ndarray
    power: float
    opened: tuple[int, ...] = ()

    def find_line(self, follower: Follower) -> Paths:
        """Return the best line whose image passes here."""
        scan, rng = follower.state.scans[self.scan], follower.rng
        vectors = rng.choice(follower.state.vectors.gliding, N_COURSES)
        directions = follower.draw_courses(vectors)
        xy = self.xy + rng.normal(0, JITTER_NM, (N_COURSES, 2))
        power = self._power_along(follower, xy, unit((directions @ scan.pose.rotation)[:, :2]))

        top, bottom = scan.model.foil.faces(self.xy[None])[:, 0]
        levels = np.arange(top, max(bottom, top + DEPTH_STEP_NM), DEPTH_STEP_NM)
        chosen = np.tile(np.argsort(-power)[:N_ALONG_RIDGE], len(levels))
        depths = levels.repeat(N_ALONG_RIDGE) + DEPTH_STEP_NM * rng.random(len(chosen))
        middles = scan.pose.forward(np.column_stack([xy[chosen], depths]))
        halves = directions[chosen, None] * [[-0.5], [0.5]]
        templates, residual = follower.templates[self.scan], follower.residuals[self.scan]
        gains = templates.gains(residual, middles[:, None] + SEGMENT_NM * halves, vectors[chosen])

        best = np.argsort(-gains)[: templates.n_judged]
        segments = middles[best, None] + LONG_SEGMENT_NM * halves[best]
        trials = follower.judge(segments, vectors[chosen[best]])
        return follower.follow_both_ways(_improve(follower, trials))

    def _power_along(self, follower: Follower, xy: np.ndarray, along: np.ndarray) -> np.ndarray:
        views = follower.state.scans[self.scan].model.views
        offsets = np.linspace(-SEGMENT_NM, SEGMENT_NM, 11)[:, None, None]
        x, y = np.rint((xy + offsets * along) / views.step).astype(int).T
        pixels = np.ravel_multi_index((y, x), views.shape, mode="clip")
        return np.linalg.norm(follower.residuals[self.scan][pixels], axis=2).sum(axis=1)


def _improve(follower: Follower, trials: Paths) -> Paths:
    """Return the best of some segments, after a few rounds of random variation."""
    rng = follower.rng
    for sigma in VARIATIONS_NM:
        parents = trials.best(N_PARENTS)
        segments, vectors, _ = parents.pick(np.arange(N_PARENTS).repeat(N_VARIANTS))
        others = rng.choice(len(follower.state.vectors), len(vectors))
        is_other = rng.random(len(vectors)) < OTHER_VECTOR_FRACTION
        moves = rng.normal(0, sigma, segments.shape) * (1, 1, DEPTH_VARIATION)
        moves[is_other] = 0
        variants = follower.judge(segments + moves, np.where(is_other, others, vectors))
        trials = Paths(*map(np.concatenate, zip(parents, variants, strict=True)))
    return trials.best(N_PATHS)


def find_open_places(state: JointState) -> Iterator[OpenPlace]:
    """Yield the loose ends, and the nodes that lack an arm."""
    vectors = state.vectors
    for arm in state.arms:
        for side in np.flatnonzero(np.equal(arm.ends, LOOSE)).tolist():
            points = arm.from_end(side)
            yield OpenPlace(points[0], vectors.outwards(arm.vector, 1 - side), heading_of(points))
    for ends in ends_by_node(state.arms).values():
        inwards = [vectors.outwards(state.arms[number].vector, 1 - side) for number, side in ends]
        if len(ends) == 2 and (missing := vectors.sums[*inwards]) >= 0:
            one, other = (state.arms[number].from_end(side) for number, side in ends)
            yield OpenPlace(one[0], int(missing), unit(heading_of(one) + heading_of(other)))


def find_spots(state: JointState, number: int) -> Iterator[Spot]:
    """Yield the peaks of the residual of one scan, each with the arm that is nearest, if any."""
    scan, fit = state.scans[number], state.simulations[number].fit
    views = scan.model.views
    residual = (fit.residual / fit.weights).reshape(*views.shape, -1)
    residual = ndimage.gaussian_filter(residual, (NOISE_SIGMA_PX, NOISE_SIGMA_PX, 0))
    power = ndimage.gaussian_filter(np.square(residual).mean(axis=2), SPOT_SIGMA_NM / views.step)
    power = power.ravel() / np.median(power.ravel()[views.is_fitted])

    positions = scan_positions(views.shape, views.step)
    points = np.vstack([np.zeros((0, 3)), *(arm.points for arm in state.arms)])
    owners = np.repeat(np.arange(len(state.arms)), [len(arm.points) for arm in state.arms])
    tree = cKDTree(scan.pose.backward(points)[:, :2])
    distances, nearest = tree.query(positions, distance_upper_bound=OPENING_NM)
    core, other_matter = scan.core_and_other_matter(positions)
    # The model errs most on its own lines, so that a spot beside all of them means more.
    power *= np.where(np.isfinite(distances), 1, CLEAR_FACTOR + core)
    power *= views.is_fitted & (other_matter < MAX_OTHER_MATTER)
    distance_px = max(round(SPOT_DISTANCE_NM / views.step), 1)
    peaks = peak_local_max(
        power.reshape(views.shape), distance_px, MIN_SPOT_POWER, exclude_border=1
    )
    for peak in peaks @ (views.shape[1], 1):
        opened = (int(owners[nearest[peak]]),) if np.isfinite(distances[peak]) else ()
        yield Spot(number, positions[peak], float(power[peak]), opened)
