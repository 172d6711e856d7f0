"""The seeking of lines in plain images, whose start is an empty foil and some traced lines."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.arms import Arm
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.seeking.following import Follower, Paths, steps_of
from hyperspy_stereo.engines.joint_fit.seeking.profiles import ProfileLibrary, Profiles
from hyperspy_stereo.engines.joint_fit.seeking.redrawing import DoubtedArm
from hyperspy_stereo.engines.joint_fit.seeking.seeds import Spot
from hyperspy_stereo.engines.joint_fit.seeking.seeker import RANDOM_SEED, Seeker
from hyperspy_stereo.engines.joint_fit.seeking.trials import (
    BONUSES,
    MIN_SCORE,
    Seed,
    Trial,
    arms_of,
    is_new,
)
from hyperspy_stereo.engines.joint_fit.seeking.vector_trials import KnownCourse, try_vectors
from hyperspy_stereo.runtime.threads import in_threads

AREA_PER_SPOT_NM2 = 40.0**2  # of the field, for each spot that a round tries
MIN_UNCLAIMED = 0.4  # fraction of a line's score that the better lines must leave it
MIN_RIVAL = 0.7  # fraction of an arm's score, for a line that is simulated in its place
N_OTHER_VECTORS = 3  # that are tried for an arm: the profiles often put the true one second


class ImageSeeker(Seeker):
    """A seeker with the profiles of images as its templates."""

    may_turn_back = False

    def sketch(self, state: JointState, courses: Sequence[np.ndarray]) -> list[Arm]:
        """Return a line along each distinct course, by the templates alone.

        Nothing has to prove itself, so this works before the imaging is known.
        """
        templates = self._prepare_templates(state)
        residuals = [each.fit.residual.copy() for each in state.simulations]
        follower = Follower(state, templates, residuals, np.random.default_rng(RANDOM_SEED))
        lines = in_threads(lambda course: try_vectors(follower, course).best(1), courses)
        return list(keep_distinct(follower, lines))

    def _library_of(self, scan: PlacedScan) -> ProfileLibrary:
        return ProfileLibrary(scan)

    def _count_spots(self, state: JointState) -> int:
        views = state.scans[0].model.views
        by_area = int(views.is_fitted.sum() * views.step**2 / AREA_PER_SPOT_NM2)
        return max(by_area, super()._count_spots(state))

    def _follow_seeds(
        self,
        state: JointState,
        seeds: Sequence[Seed],
        follower_for: Callable[[int, tuple[int, ...]], Follower],
    ) -> list[Trial]:
        def find_line(number: int) -> tuple[Seed, Paths]:
            return seeds[number], seeds[number].find_line(follower_for(number, ()))

        def find_rivals_of(number: int) -> list[Trial]:
            return find_rivals(follower_for(number, seeds[number].opened), seeds[number])

        opening = [number for number, seed in enumerate(seeds) if seed.opened]
        further = [number for number, seed in enumerate(seeds) if not seed.opened]
        rivals = [trial for trials in in_threads(find_rivals_of, opening) for trial in trials]
        suggestions = in_threads(find_line, further)
        return [*pursue_lines(follower_for(len(seeds), ()), suggestions), *rivals]


# Chooses the trials of plain images, in which many wrong lines explain one dark stripe. The best
# line takes its contrast from the residuals before the next is judged, so that only few lines have
# to be simulated.


def pursue_lines(follower: Follower, suggestions: Sequence[tuple[Seed, Paths]]) -> Iterator[Trial]:
    """Yield further lines, the best first; each is subtracted from the follower's residuals."""
    state = follower.state
    suggestions = sorted(suggestions, key=lambda each: -each[1].scores[0])
    before = [follower.score(line.points[0], line.vectors[0]) for _, line in suggestions]
    for (seed, line), earlier in zip(suggestions, before, strict=True):
        bonus = BONUSES[type(seed)]
        claimed = earlier - follower.score(line.points[0], line.vectors[0])
        min_score = max(MIN_SCORE, MIN_UNCLAIMED * line.scores[0])
        if line.scores[0] - claimed + max(bonus, 0) < min_score:
            continue
        if isinstance(seed, Spot):
            line = KnownCourse(line.points[0]).find_line(follower)
        for arm in arms_of(state, line):
            if _is_new_with_sign(state, arm):
                yield Trial(arm, (), bonus)
                _subtract(follower, arm)


def keep_distinct(follower: Follower, lines: Sequence[Paths]) -> Iterator[Arm]:
    """Yield the lines of which the better ones leave enough; those are subtracted as above."""
    lines = sorted(lines, key=lambda line: -line.scores[0])
    before = [follower.score(line.points[0], line.vectors[0]) for line in lines]
    for line, earlier in zip(lines, before, strict=True):
        left = follower.score(line.points[0], line.vectors[0])
        if earlier > 0 and left > MIN_UNCLAIMED * earlier:
            for arm in arms_of(follower.state, line):
                yield arm
                _subtract(follower, arm)


def _subtract(follower: Follower, arm: Arm) -> None:
    for profiles, residual in zip(follower.templates, follower.residuals, strict=True):
        assert isinstance(profiles, Profiles)
        profiles.subtract(residual, *steps_of(arm.points, arm.vector))


def find_rivals(follower: Follower, seed: Seed) -> list[Trial]:
    """Return the lines that may replace the arm which a seed has opened."""
    state = follower.state
    arm = state.arms[seed.opened[0]]
    lines = [seed.find_line(follower)]
    if isinstance(seed, DoubtedArm):
        lines += _with_other_vectors(follower, arm)
    min_score = max(MIN_RIVAL * follower.score(arm.points, arm.vector), MIN_SCORE)
    rivals = [each for line in lines if line.scores[0] > min_score for each in arms_of(state, line)]
    return [Trial(each, seed.opened, 0.0) for each in rivals if _is_new_with_sign(state, each)]


def _with_other_vectors(follower: Follower, arm: Arm) -> list[Paths]:
    """Return a line along an arm for each of the best other vectors, and for the opposite one."""
    paths = try_vectors(follower, arm.points)
    best_others = paths.pick(paths.vectors != arm.vector).best(N_OTHER_VECTORS).vectors
    opposite = follower.state.vectors.opposite[arm.vector]
    vectors = dict.fromkeys([*best_others, opposite])
    return [
        follower.follow_both_ways(paths.pick(paths.vectors == vector))
        for vector in vectors
        if vector in paths.vectors
    ]


def _is_new_with_sign(state: JointState, arm: Arm) -> bool:
    """Return whether an arm is new; a known line with the opposite vector is another one."""

    def has_same_sign(other: Arm) -> bool:
        distances = np.linalg.norm(arm.points[:, None] - other.points, axis=2)
        closest, nearest = np.unravel_index(distances.argmin(), distances.shape)
        is_reversed = arm.tangents[closest] @ other.tangents[nearest] < 0
        return other.vector == state.vectors.outwards(arm.vector, int(is_reversed))

    either_sign = arm.vector, state.vectors.opposite[arm.vector]
    alike = [each for each in state.arms if each.vector in either_sign and has_same_sign(each)]
    return is_new(state, arm, alike)
