"""Places the networks of one area in the frame of the first, or says why that cannot be done."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.engines.joint_fit.adjustment import adjust_poses
from hyperspy_stereo.engines.joint_fit.matching import Copies
from hyperspy_stereo.engines.joint_fit.reflections import reflection_label
from hyperspy_stereo.engines.joint_fit.registration import (
    SAFE_OVER_CHANCE,
    Curves,
    Pose,
    Registration,
    register,
    register_near,
)
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning

MAX_SPARSE_LINES = 3  # so few fit some lines of another network by chance
MAX_SHIFT_SIGMA = 1.0  # lateral tolerances; a shift that is less certain gets a warning
UNMOVED = Pose(np.eye(3), np.zeros(3))


class Origin(NamedTuple):
    """What is known of the recordings, and how messages speak of them."""

    names: Sequence[str]
    rotation_sigma: float  # degrees, between any two orientations
    min_placed: int  # with fewer, sparse ones are refused and not left out
    advice: str  # for recordings that do not overlap


@dataclass(frozen=True, eq=False)
class Reflection:
    """A network by its `number` among the given ones, and its pose in the frame of the first."""

    number: int
    network: LineSet
    foil: FoilOrientation
    curves: Curves
    pose: Pose

    def copies(self, lateral: float) -> Copies:
        """Return its lines in the common frame."""
        return copies_of(self.network, lateral).moved(self.pose)


def copies_of(network: LineSet, lateral: float) -> Copies:
    """Return the lines of a network in its own frame."""
    beams = np.tile([0.0, 0.0, 1.0], (len(network.points), 1))
    values = network.sigma, network.confidence, network.line_index
    return Copies(network.points, beams, *values, lateral)


def common_lateral(reflections: Sequence[Reflection]) -> float:
    """Return the lateral tolerance within which the lines of any two are the same."""
    return max(reflection.curves.lateral for reflection in reflections)


def registered(
    networks: Sequence[LineSet],
    foils: list[FoilOrientation],
    origin: Origin,
    shifts: np.ndarray | None = None,
) -> list[Reflection]:
    """Register each network to all that are registered already, the clearest first; then adjust.

    One with too few lines to be placed is left out with a warning. With `shifts` (networks, 2) all
    are placed: by their common lines if these agree, else as given.
    """
    placing = _Placing(networks, foils, origin, shifts)
    while placing.waiting and placing.place_next():
        pass
    numbers, to_first = sorted(placing.poses), placing.poses[0].inverse
    poses = [to_first.after(placing.poses[number]) for number in numbers]
    if len(numbers) > 1 and placing.are_all_matched:
        lateral = max(placing.curves[number].lateral for number in numbers)
        views = [copies_of(networks[number], lateral) for number in numbers]
        nominal = [foils[0].matrix @ foils[number].matrix.T for number in numbers]
        poses, sigmas = adjust_poses(views, poses, nominal, origin.rotation_sigma)
        if sigmas.max() > MAX_SHIFT_SIGMA * lateral:
            report_doubt(
                f"{placing.name(numbers[sigmas.argmax()])} shares only few or parallel lines with "
                f"the others, so that its position is uncertain by {sigmas.max():.2g} "
                f"{networks[0].units}. A further reflection or a larger field of view would fix "
                "it.",
                AlignmentWarning,
            )
    return [
        Reflection(number, networks[number], foils[number], placing.curves[number], pose)
        for number, pose in zip(numbers, poses, strict=True)
    ]


class NoOverlapError(ValueError):
    """The lines of the network with some `number` fit those of no other."""

    def __init__(self, message: str, number: int = 0) -> None:
        super().__init__(message)
        self.number = number


class _Placing:
    """The poses so far, in the frame of the network that the others were first tried on."""

    def __init__(
        self,
        networks: Sequence[LineSet],
        foils: list[FoilOrientation],
        origin: Origin,
        shifts: np.ndarray | None,
    ) -> None:
        self._networks, self._foils, self._origin, self._shifts = networks, foils, origin, shifts
        self.curves = [Curves.of_network(network) for network in networks]
        self._anchor, self.poses = 0, {0: UNMOVED}
        self.are_all_matched = True

    @property
    def waiting(self) -> list[int]:
        """The numbers of those that have no pose yet."""
        return [number for number in range(len(self._networks)) if number not in self.poses]

    def name(self, number: int) -> str:
        """Return what a message calls a network."""
        return f"{self._origin.names[number]}, g = {reflection_label(self._foils[number])},"

    def place_next(self) -> bool:
        """Place the network that fits most clearly; return False if the others are left out."""
        is_free = self._shifts is None
        trials = {number: self._register(number, is_free) for number in self.waiting}
        number = max(trials, key=lambda key: trials[key].shared - trials[key].by_chance)
        best = trials[number]
        if best.is_significant:
            self.poses[number] = best.pose
            if is_free and best.shared < SAFE_OVER_CHANCE * best.by_chance:
                self._warn(
                    f"The registration of {self.name(number)} is uncertain: {_figures(best)}. "
                    "Compare the result with the images before you trust its Burgers vectors."
                )
            return True
        if not is_free:
            self.poses[number], self.are_all_matched = self._expected(number), False
            return True
        return self._begin_elsewhere() or self._place_unmoved(trials) or self._give_up(number, best)

    def _register(self, number: int, is_free: bool) -> Registration:
        moved = [self.curves[placed].moved(pose) for placed, pose in self.poses.items()]
        lateral, _, axial = np.maximum(self.curves[self._anchor].scale, self.curves[number].scale)
        points = np.concatenate([each.points for each in moved])
        fixed = Curves(points, np.concatenate([each.tangents for each in moved]), lateral, axial)
        expected, sigma = self._expected(number), self._origin.rotation_sigma
        if is_free:
            return register(fixed, self.curves[number], expected.rotation, sigma)
        return register_near(fixed, self.curves[number], expected, sigma)

    def _expected(self, number: int) -> Pose:
        """Return the pose of a network that was only tilted, and moved by the given shifts."""
        rotation = self._foils[self._anchor].matrix @ self._foils[number].matrix.T
        middle = _middle(self._networks[number])
        if self._shifts is not None:
            middle[:2] += self._shifts[number] - self._shifts[self._anchor] @ rotation[:2, :2]
        return Pose(rotation, _middle(self._networks[self._anchor]) - rotation @ middle)

    def _begin_elsewhere(self) -> bool:
        """If the first fits no other, but these fit each other, go on from them; return so."""
        if len(self.poses) > 1 or self._anchor != 0 or len(self._networks) < 3:
            return False
        self._anchor, self.poses = 1, {1: UNMOVED}
        if any(self._register(number, True).is_significant for number in self.waiting[1:]):
            return True
        self._anchor, self.poses = 0, {0: UNMOVED}
        return False

    def _place_unmoved(self, anywhere: dict[int, Registration]) -> bool:
        """Place a network whose few common lines agree with no shift; return whether one does."""
        for number, rival in anywhere.items():
            if (unmoved := self._register(number, False)).is_confirmed_by(rival):
                self.poses[number] = unmoved.pose
                self._warn(
                    f"{self.name(number)} has few lines in common with the others. The scan is "
                    "registered on these few lines, because their positions fit a specimen that "
                    "was not moved. Compare the result with the images."
                )
                return True
        return False

    def _give_up(self, number: int, best: Registration) -> bool:
        """Leave the waiting networks out if they are sparse, and else refuse them."""
        is_sparse = all(self._networks[each].n_lines <= MAX_SPARSE_LINES for each in self.waiting)
        if not (is_sparse and 0 in self.poses and len(self.poses) >= self._origin.min_placed):
            raise NoOverlapError(
                f"{self.name(number)} does not overlap with the others: {_figures(best)}. "
                f"{self._origin.advice}",
                number,
            )
        names = " and ".join(self._origin.names[each] for each in self.waiting)
        self._warn(
            f"There are too few lines to register {names}, which is left out: {_figures(best)}. "
            "Record a larger field of view, or use a higher dose."
        )
        return False

    def _warn(self, message: str) -> None:
        report_doubt(message, AlignmentWarning)


def _figures(registration: Registration) -> str:
    shared, by_chance = registration.shared, registration.by_chance
    return f"{shared:.0%} of the length can be matched, and {by_chance:.0%} by chance"


def _middle(network: LineSet) -> np.ndarray:
    """Return the centre of a network's images (else the origin), at the middle of its depths."""
    centre = (0.0, 0.0) if network.image_shape is None else network.image_centre
    depth = np.quantile(network.points[:, 2], [0.05, 0.95]).mean()
    return np.append(np.multiply(centre, network.pixel_size), depth)
