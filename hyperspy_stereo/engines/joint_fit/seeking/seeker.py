"""One round of seeking: lines are suggested by the templates, simulated, and put to competition."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

import numpy as np
from scipy import linalg
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.joint_fit.joint.arms import SPACING_NM, Arm, resample
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.joint.windows import choose_split
from hyperspy_stereo.engines.joint_fit.joint.workers import on_workers
from hyperspy_stereo.engines.joint_fit.moves.ends import settle_ends
from hyperspy_stereo.engines.joint_fit.moves.geometry import POINT_STEP_NM, limit_moves
from hyperspy_stereo.engines.joint_fit.seeking.competition import Competition, Contender
from hyperspy_stereo.engines.joint_fit.seeking.following import Follower, Paths
from hyperspy_stereo.engines.joint_fit.seeking.profiles import ProfileLibrary, Profiles
from hyperspy_stereo.engines.joint_fit.seeking.redrawing import DoubtedArm
from hyperspy_stereo.engines.joint_fit.seeking.seeds import (
    OpenPlace,
    Spot,
    find_open_places,
    find_spots,
)
from hyperspy_stereo.engines.joint_fit.seeking.templates import TemplateLibrary, Templates
from hyperspy_stereo.engines.joint_fit.seeking.trials import CLOSING_BONUS, Seed, Trial, select_new
from hyperspy_stereo.runtime.solvers import solve_symmetric
from hyperspy_stereo.runtime.threads import in_threads

LINE_PER_SPOT_NM = 200.0  # length of the present lines for each spot that a round tries
MIN_SPOTS = 6
SAME_PLACE_NM = 12.0  # within which a seed has been tried before
N_POLISHING_STEPS = 2
MAX_BRIDGE_NM = 90.0  # of a straight arm between two open places
MAX_STRAIGHT_NM = 140.0  # of one from an open place to a face or a border
TRIED_FACTOR = 0.65  # on the power of a spot for each earlier trial: the search is a random one
POLISHING_FACTOR = 1.3  # on a step of Gauss and Newton, which falls short
RANDOM_SEED = 0


class Seeker:
    """Seeks lines round by round, and remembers where it has looked."""

    may_turn_back = True  # see `Follower`

    def __init__(self, state: JointState) -> None:
        self._tried_spots: list[Spot] = []
        self._n_rounds = 0
        self.renew_templates(state)

    def renew_templates(self, state: JointState) -> None:
        """Take over the imaging of a state; until then the templates keep the earlier one."""
        self._libraries = [self._library_of(scan) for scan in state.scans]

    def seek(self, state: JointState, known: Sequence[Seed] = ()) -> list[Arm]:
        """Return the arms of a state with those that were found, and without those they replace.

        Lines are sought at open places, at unexplained spots, and at any `known` seeds.
        """
        competition, places = Competition(state), list(find_open_places(state))
        trials = [Trial(arm, (), 2 * CLOSING_BONUS) for arm in _find_bridges(state, places)]
        seeds = [*places, *self._choose_spots(state), *known]
        trials += self._suggest(state, competition, seeds)
        trials += [Trial(arm, (), CLOSING_BONUS) for arm in _continue_straight(state, places)]
        return _compete(state, competition, trials)

    def redraw(self, state: JointState) -> list[Arm]:
        """Return the arms of a state, at other depths wherever those fit better."""
        competition = Competition(state)
        seeds = list(_find_doubted_arms(state, competition))
        return _compete(state, competition, self._suggest(state, competition, seeds))

    def _suggest(
        self, state: JointState, competition: Competition, seeds: Sequence[Seed]
    ) -> list[Trial]:
        """Return the new lines that the templates find at some seeds, the best first."""
        self._n_rounds += 1
        templates = self._prepare_templates(state)
        components = [each.components for each in templates]
        common = [a @ b for a, b in zip(competition.residuals(()), components, strict=True)]

        def follower_for(number: int, opened: tuple[int, ...]) -> Follower:
            residuals = competition.without(opened, common, components)
            rng = np.random.default_rng([self._n_rounds, number, RANDOM_SEED])
            return Follower(state, templates, residuals, rng, self.may_turn_back)

        return self._follow_seeds(state, seeds, follower_for)

    def _follow_seeds(
        self,
        state: JointState,
        seeds: Sequence[Seed],
        follower_for: Callable[[int, tuple[int, ...]], Follower],
    ) -> list[Trial]:
        """Return the trials of some seeds; each gets a follower by its number and opened arms."""

        def find_line(number: int) -> Paths:
            return seeds[number].find_line(follower_for(number, seeds[number].opened))

        return select_new(state, seeds, in_threads(find_line, range(len(seeds))))

    def _library_of(self, scan: PlacedScan) -> TemplateLibrary | ProfileLibrary:
        return TemplateLibrary(scan.model)

    def _prepare_templates(self, state: JointState) -> list[Templates | Profiles]:
        simulations = state.simulations
        return in_threads(
            lambda n: self._libraries[n].prepare(state.scans[n], simulations[n].fit),
            range(len(state.scans)),
        )

    def _choose_spots(self, state: JointState) -> list[Spot]:
        """Return the strongest spots; the arm at a spot is opened at every other trial."""
        spots = []
        for number in range(len(state.scans)):
            earlier = [each.xy for each in self._tried_spots if each.scan == number]
            tried = cKDTree(np.reshape(earlier, (-1, 2)))
            for spot in find_spots(state, number):
                n_trials = len(tried.query_ball_point(spot.xy, SAME_PLACE_NM))
                opened = () if n_trials % 2 else spot.opened
                spots.append(Spot(number, spot.xy, spot.power * TRIED_FACTOR**n_trials, opened))
        chosen = sorted(spots, key=lambda spot: -spot.power)[: self._count_spots(state)]
        self._tried_spots += chosen
        return chosen

    def _count_spots(self, state: JointState) -> int:
        return max(int(sum(arm.length for arm in state.arms) / LINE_PER_SPOT_NM), MIN_SPOTS)


def _compete(state: JointState, competition: Competition, trials: Sequence[Trial]) -> list[Arm]:
    """Return the arms that are left after each trial has challenged them."""
    for trial, contender in zip(trials, on_workers(state, _polish, trials), strict=True):
        competition.challenge(contender, trial.bonus)
    return competition.arms


def _find_doubted_arms(state: JointState, competition: Competition) -> Iterator[DoubtedArm]:
    """Yield every arm that any scan shows, with the scan that shows it best."""
    limits = np.cumsum([len(scan.measurement.data) for scan in state.scans])
    for number, line in enumerate(competition.present):
        if len(line.pixels):
            scans = np.searchsorted(limits, line.pixels, side="right")
            power = np.bincount(scans, np.square(line.contrast).sum(axis=1))
            yield DoubtedArm(int(power.argmax()), (number,))


def _find_bridges(state: JointState, places: Sequence[OpenPlace]) -> Iterator[Arm]:
    """Yield the straight arms that would close two open places at once."""
    tree = cKDTree(np.reshape([place.point for place in places], (-1, 3)))
    for first, second in sorted(tree.query_pairs(MAX_BRIDGE_NM) - tree.query_pairs(SAME_PLACE_NM)):
        one, other = places[first], places[second]
        if one.vector == state.vectors.opposite[other.vector]:
            yield Arm(resample(np.array([one.point, other.point])), one.vector)


def _continue_straight(state: JointState, places: Sequence[OpenPlace]) -> Iterator[Arm]:
    """Yield lines that run straight on until they leave: the templates miss faint lines."""
    distances = np.arange(0, MAX_STRAIGHT_NM, SPACING_NM)
    for place in places:
        points = place.point + np.outer(distances, place.heading)
        first_outside = state.contains(points).argmin()
        if first_outside > 1:
            yield from settle_ends(state, [Arm(points[: first_outside + 1], place.vector)])


def _polish(state: JointState, trial: Trial) -> Contender:
    """Fit a suggested arm to the full simulation, in place of the arms with some numbers."""
    arm, opened, _ = trial
    windows = state.windows(arm.points, opened)
    arm, contrasts = choose_split(arm, windows, state.split_width)
    for _ in range(N_POLISHING_STEPS):
        to_points = np.hstack([linalg.block_diag(*normals[:, :, None]) for normals in arm.normals])
        prior = state.prior_of(arm).precision
        damping = np.diag(np.tile(POINT_STEP_NM**-2, len(arm.points)))
        matrix = to_points.T @ (prior + damping) @ to_points
        force = -to_points.T @ prior @ arm.points.ravel()
        for each, contrast in zip(windows, contrasts, strict=True):
            of_scan = each.normal_equations(each.responses(arm, contrast), contrast)
            matrix += of_scan[0]
            force += of_scan[1]
        moves = POLISHING_FACTOR * (to_points @ solve_symmetric(matrix, force)).reshape(-1, 3)
        arm = replace(arm, points=arm.points + limit_moves(moves))
        contrasts = [each.contrasts([arm])[0] for each in windows]
    return Contender.of(state, arm, windows, contrasts)
