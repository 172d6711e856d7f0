"""Lets new lines compete with the present ones for the contrast, point by point.

The contrasts of lines are taken to add up. Each line is switched on or off along its length, and a
new line is accepted if the objective is lower once its rivals have given way to it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.arms import LOOSE, Arm, keep_stretches
from hyperspy_stereo.engines.joint_fit.joint.evidence import NOISE_ERROR, traced_log_odds
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.joint.windows import ScanWindow
from hyperspy_stereo.engines.joint_fit.matching import best_states

# Costs in the units of the objective: of a point, of an end of a stretch, and of a loose end.
POINT_COST, SWITCH_COST, LOOSE_COST = 0.2, 5.0, 4.0
MIN_GAIN = 5.0  # of a new line, which is the best of many trials
BLOCK_POSITIONS = 16
MIN_RIVALRY = 0.05  # overlap of two contrasts, relative to the power of the weaker


@dataclass(frozen=True, eq=False)
class Contender:
    """An arm with its contrast in all scans, whose positions are numbered one scan after another.

    Attributes
    ----------
    arm : Arm
        The line, with m points.
    pixels, contrast, pooling : (n,), (n, R), (n, m) ndarray
        Its positions, what it adds to them, and their weights for each point.
    costs : (m,) ndarray
        Minus the logarithm of the odds of each point, without the contrast.
    """

    arm: Arm
    pixels: np.ndarray
    contrast: np.ndarray
    pooling: np.ndarray
    costs: np.ndarray

    @cached_property
    def blocks(self) -> frozenset[int]:
        """The runs of positions that it touches; lines without a common one are no rivals."""
        return frozenset(np.unique(self.pixels // BLOCK_POSITIONS).tolist())

    @classmethod
    def of(
        cls,
        state: JointState,
        arm: Arm,
        windows: Sequence[ScanWindow],
        contrasts: Sequence[np.ndarray],
    ) -> Contender:
        """Return an arm that has some `contrasts` in its `windows`."""
        offsets = np.cumsum([0, *(len(scan.measurement.data) for scan in state.scans)])
        pixels = [offsets[each.number] + each.window.rays.pixels for each in windows]
        n_points = len(arm.points)
        traced = np.sum([traced_log_odds(scan, arm)[arm.vector] for scan in state.scans], axis=0)
        costs = POINT_COST + NOISE_ERROR * (state.prior_of(arm).cost / n_points - traced)
        costs[[0, -1]] += LOOSE_COST * np.equal(arm.ends, LOOSE)
        return cls(
            arm,
            np.concatenate([np.zeros(0, int), *pixels]),
            _stack_scans(state, contrasts),
            np.vstack([np.zeros((0, n_points), np.float32), *(each.pooling for each in windows)]),
            costs,
        )


class Competition:
    """The lines that are switched on, at first those of a state, and their residual."""

    def __init__(self, state: JointState) -> None:
        self._state = state
        self.present = state.side_by_side(_present_contender, range(len(state.arms)))
        self._residual = _stack_scans(state, [each.fit.residual for each in state.simulations])
        self._is_on = {each: np.ones(len(each.costs), bool) for each in self.present}

    def residuals(self, opened: Sequence[int]) -> list[np.ndarray]:
        """Return the residual (N, R) of each scan without some of the `present` arms."""
        residual = self._residual.copy()
        for each in (self.present[number] for number in opened):
            residual[each.pixels] += self._shown(each, self._is_on[each])
        shapes = np.array([scan.measurement.data.shape for scan in self._state.scans])
        by_scan = np.split(residual, np.cumsum(shapes[:-1, 0]))
        return [each[:, :n_rows] for each, n_rows in zip(by_scan, shapes[:, 1], strict=True)]

    def without(
        self, opened: Sequence[int], common: list[np.ndarray], components: list[np.ndarray]
    ) -> list[np.ndarray]:
        """Return the `residuals` in some components, from those with no arm opened."""
        residuals = [each.copy() for each in common] if opened else common
        for line in (self.present[number] for number in opened):
            shown, pixels = self._shown(line, self._is_on[line]), line.pixels
            for residual, matrix in zip(residuals, components, strict=True):
                is_own = (pixels >= 0) & (pixels < len(residual))
                residual[pixels[is_own]] += shown[is_own, : len(matrix)] @ matrix
                pixels = pixels - len(residual)
        return residuals

    def challenge(self, newcomer: Contender, bonus: float = 0.0) -> bool:
        """Admit a line if that is a gain, with the `bonus` of what it closes; return whether."""
        rivals = self._find_rivals(newcomer)
        self._is_on[newcomer] = np.zeros(len(newcomer.costs), bool)
        before = {each: self._is_on[each] for each in [*rivals, newcomer]}
        gain = self._switch(newcomer, ~before[newcomer])
        # A line that gains as a whole keeps its faint stretches, which may close the network.
        yielding = rivals if gain + bonus > MIN_GAIN else [*rivals, newcomer]
        for each in [*yielding, *rivals]:
            gain += self._switch(each, self._best_points(each))
        if gain + bonus > MIN_GAIN and self._is_on[newcomer].any():
            return True
        for each, is_on in before.items():
            self._switch(each, is_on)
        del self._is_on[newcomer]
        return False

    @property
    def arms(self) -> list[Arm]:
        """The stretches that are switched on; a node that has lost arms may be left with one."""
        return [
            arm for each, is_on in self._is_on.items() for arm in keep_stretches(each.arm, is_on)
        ]

    def _find_rivals(self, newcomer: Contender) -> list[Contender]:
        """Return the lines that explain some of the same contrast, the strongest rival first."""
        overlaps, power = {}, np.square(newcomer.contrast).sum()
        for each in self._is_on:
            if each.blocks.isdisjoint(newcomer.blocks):
                continue
            _, own, new = np.intersect1d(each.pixels, newcomer.pixels, True, return_indices=True)
            overlap = np.vdot(each.contrast[own], newcomer.contrast[new])
            if overlap > MIN_RIVALRY * min(power, np.square(each.contrast).sum()):
                overlaps[each] = overlap
        return sorted(overlaps, key=overlaps.__getitem__, reverse=True)

    def _best_points(self, line: Contender) -> np.ndarray:
        residual = self._residual[line.pixels] + self._shown(line, self._is_on[line])
        by_position = np.sum(line.contrast * (residual - line.contrast / 2), axis=1)
        gains = by_position @ line.pooling / self._state.correlated_positions - line.costs
        return best_states(np.column_stack([0 * gains, gains]), SWITCH_COST) == 1

    def _switch(self, line: Contender, is_on: np.ndarray) -> float:
        """Switch some points of a line on, and the others off; return the gain."""
        was_on, self._is_on[line] = self._is_on[line], is_on
        change = is_on.astype(np.float32) - was_on
        added = self._shown(line, change)
        lowered_misfit = np.vdot(added, self._residual[line.pixels] - added / 2)
        of_contrast = lowered_misfit / self._state.correlated_positions
        self._residual[line.pixels] -= added
        n_new_ends = np.count_nonzero(np.diff(is_on)) - np.count_nonzero(np.diff(was_on))
        return float(of_contrast - change @ line.costs - SWITCH_COST * n_new_ends)

    @staticmethod
    def _shown(line: Contender, weights: np.ndarray) -> np.ndarray:
        return (line.pooling @ weights)[:, None] * line.contrast


def _present_contender(state: JointState, number: int) -> Contender:
    windows = state.windows(state.arms[number].points, [number])
    return Contender.of(state, state.arms[number], windows, [w.window.present for w in windows])


def _stack_scans(state: JointState, images: Sequence[np.ndarray]) -> np.ndarray:
    """Return images (n, R) one below the other, with as many rows of the disc as any scan has."""
    n_rows = max(scan.measurement.data.shape[1] for scan in state.scans)
    padded = [np.pad(image, ((0, 0), (0, n_rows - image.shape[1]))) for image in images]
    return np.vstack([np.zeros((0, n_rows), np.float32), *padded], dtype=np.float32)
