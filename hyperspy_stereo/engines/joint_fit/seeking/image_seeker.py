"""The seeking of lines in plain images, whose start is an empty foil and some traced lines."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.arms import Arm
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.seeking.following import Follower, Paths
from hyperspy_stereo.engines.joint_fit.seeking.profiles import ProfileLibrary
from hyperspy_stereo.engines.joint_fit.seeking.pursuit import (
    find_rivals,
    keep_distinct,
    pursue_lines,
)
from hyperspy_stereo.engines.joint_fit.seeking.seeker import RANDOM_SEED, Seeker
from hyperspy_stereo.engines.joint_fit.seeking.trials import Seed, Trial
from hyperspy_stereo.engines.joint_fit.seeking.vector_trials import try_vectors
from hyperspy_stereo.runtime.threads import in_threads

AREA_PER_SPOT_NM2 = 40.0**2  # of the field, for each spot that a round tries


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
