"""Follows a line through the residuals of all scans, by a beam search with the templates."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.seeking.profiles import Profiles
from hyperspy_stereo.engines.joint_fit.seeking.templates import Templates
from hyperspy_stereo.engines.refinement.curves import unit

STEP_NM, MAX_STEPS = 16.0, 25
N_PATHS = 8  # that are followed at once
N_TURNS, TURN_RAD = 12, 0.13  # random small turns of each path at a step
N_KINKING, N_KINKS = 2, 64  # the best paths try so many courses of their vector too
MIN_KINK_COSINE = 0.2
# Costs in the units of the objective: of a step, of its turn, and of an end within the crystal.
STEP_COST, TURN_COST, LOOSE_COST = 0.1, 1.3, 3.0
MAX_LOSS = 5.0  # against the best path so far, at which a path is given up
OFF_PLANE_FRACTION = 0.25  # of the courses that are tried


def turn_cost(cosines: np.ndarray) -> np.ndarray:
    """Return the cost of the turns between steps, whose angles have some cosines."""
    return TURN_COST * np.log1p((1 - cosines) / TURN_RAD**2)


def steps_of(points: np.ndarray, vector: int) -> tuple[np.ndarray, np.ndarray]:
    """Return the segments (m - 1, 2, 3) of a polyline, and the vector of each."""
    return np.stack([points[:-1], points[1:]], axis=1), np.full(len(points) - 1, vector)


class Paths(NamedTuple):
    """Polylines (n, m, 3) that grow at their last point, with their vectors and scores (n,)."""

    points: np.ndarray
    vectors: np.ndarray
    scores: np.ndarray

    def pick(self, chosen: np.ndarray) -> Paths:
        """Return some of the paths."""
        return Paths(*(values[chosen] for values in self))

    def best(self, count: int) -> Paths:
        """Return the paths with the highest scores, the best first."""
        return self.pick(np.argsort(-self.scores, kind="stable")[:count])


@dataclass(frozen=True, eq=False)
class Follower:
    """Judges segments by the `residuals` of all scans, in the components of their `templates`."""

    state: JointState
    templates: Sequence[Templates | Profiles]
    residuals: Sequence[np.ndarray]
    rng: np.random.Generator
    may_turn_back: bool = True  # if a path does, one image counts the same contrast twice

    def judge(self, segments: np.ndarray, vectors: np.ndarray) -> Paths:
        """Return segments (n, 2, 3) with their gains in all scans."""
        by_scan = zip(self.templates, self.residuals, strict=True)
        gains = [each.gains(residual, segments, vectors) for each, residual in by_scan]
        return Paths(segments, vectors, np.sum(gains, axis=0))

    def score(self, points: np.ndarray, vector: int) -> float:
        """Return the gain of a polyline in all scans."""
        return float(self.judge(*steps_of(points, vector)).scores.sum())

    def draw_courses(self, vectors: np.ndarray) -> np.ndarray:
        """Draw a direction (n, 3) for each of some vectors, mostly within a glide plane."""
        directions = self.rng.normal(size=(len(vectors), 3))
        is_gliding = self.rng.random(len(vectors)) > OFF_PLANE_FRACTION
        for vector in np.unique(vectors):
            planes = self.state.vectors.glide_normals(vector)
            chosen = np.flatnonzero(is_gliding & (vectors == vector))
            if len(planes):
                normals = planes[self.rng.integers(len(planes), size=len(chosen))]
                directions[chosen] = np.cross(directions[chosen], normals)
        return unit(directions)

    def follow(self, paths: Paths) -> Paths:
        """Return the one best continuation of any of some paths, which may be none."""
        best, best_total = paths.best(1), -np.inf
        for _ in range(MAX_STEPS):
            is_within = self.state.contains(paths.points[:, -1])
            totals = paths.scores - LOOSE_COST * is_within
            if totals.max() > best_total:
                best, best_total = paths.pick(totals.argmax(keepdims=True)), totals.max()
            paths = paths.pick(is_within & (paths.scores > best.scores[0] - MAX_LOSS))
            if len(paths.scores) == 0:
                break
            paths = self._step(paths)
        return best

    def follow_both_ways(self, segments: Paths) -> Paths:
        """Return the one best line through any of some segments."""
        points, vectors, scores = self.follow(segments)
        return self.follow(Paths(points[:, ::-1], self.state.vectors.opposite[vectors], scores))

    def _step(self, paths: Paths) -> Paths:
        headings = unit(paths.points[:, -1] - paths.points[:, -2])
        numbers = np.arange(len(headings))
        turning, kinking = numbers.repeat(N_TURNS), numbers[:N_KINKING].repeat(N_KINKS)
        turned = unit(headings[turning] + self.rng.normal(0, TURN_RAD, (len(turning), 3)))
        directions = np.vstack([headings, turned, self.draw_courses(paths.vectors[kinking])])
        parents = np.concatenate([numbers, turning, kinking])
        cosines = np.sum(directions * headings[parents], axis=1)
        is_forward = cosines > MIN_KINK_COSINE

        points, vectors, scores = paths.pick(parents[is_forward])
        tips = points[:, -1] + STEP_NM * directions[is_forward]
        costs = STEP_COST + turn_cost(cosines[is_forward])
        if not self.may_turn_back:
            distances = np.linalg.norm(points[..., :2] - tips[:, None, :2], axis=2)
            costs[distances[:, :-1].min(axis=1) < distances[:, -1]] = np.inf
        points = np.concatenate([points, tips[:, None]], axis=1)
        gains = self.judge(points[:, -2:], vectors).scores
        return Paths(points, vectors, scores + gains - costs).best(N_PATHS)
