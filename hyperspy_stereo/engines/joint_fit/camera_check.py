"""Flip, side of the focus and rotation of each scan, by how well its lines lie on the first's.

The patterns say how the crystal was tilted on the detector. What that tilt is in the scans depends
on the camera, and only with the right one do the lines of two scans coincide.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from itertools import product
from typing import NamedTuple

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.engines.joint_fit.camera import MIN_OFFSET_DEG, Setup, guess_setup_for_flip
from hyperspy_stereo.engines.joint_fit.registration import (
    SAFE_OVER_CHANCE,
    Curves,
    Pose,
    Registration,
    best_pose,
    register,
)
from hyperspy_stereo.geometry.views import rotate_incidence
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.scan.bands.shared_camera import wrapped

ROTATION_SIGMA_DEG = 0.7  # between two indexed patterns; most of it is that of the scan rotation
TRIAL_ERRORS_DEG = (-10, -5, 0, 5, 10)  # of the offset that two scans have measured
TRIAL_SIGMA_DEG = 3.0  # within which each trial is then adjusted
MIN_GAIN = 1.1  # factor on the shared length, by which an offset must beat the common rotation
MAX_OUTLIER_DEG = 45.0  # scans that measure a larger offset cannot have the same rotation
MIRROR_IN_DEPTH = Pose(np.diag([1.0, 1.0, -1.0]), np.zeros(3))


class TracedScan(NamedTuple):
    """The lines of a scan in its own frame, and its crystal's orientation (3, 3) in that frame."""

    curves: Curves
    orientation: np.ndarray


class Hypothesis(NamedTuple):
    """The flip of the camera, and whether a scan is reversed against the reference scan."""

    flip: bool
    is_reversed: bool


class Trial(NamedTuple):
    """A scan's rotation minus that of the reference in degrees, and how its lines then fit."""

    offset: float
    registration: Registration


class _Pair:
    """A scan and the reference scan, as they were traced under a setup."""

    def __init__(
        self, setup: Setup, scans: Mapping[int, TracedScan], reference: int, index: int
    ) -> None:
        self._setup = setup
        self._reference = reference
        self._index = index
        self._fixed = scans[reference].curves
        self._moving = scans[index].curves
        self.assumed = Hypothesis(setup.flip, bool(setup.is_reversed[[reference, index]].sum() % 2))
        self._rotations, _ = setup.fit_rotations()
        on_detector = [
            _detector_to_scan(self._rotations[number], setup.flip).T @ scans[number].orientation
            for number in (reference, index)
        ]
        self._tilt_on_detector = on_detector[0] @ on_detector[1].T

    def try_hypotheses(self) -> dict[Hypothesis, Trial]:
        """Return the best trial under each hypothesis that is worth trying."""
        offset = self._setup.offsets[self._index] - self._setup.offsets[self._reference]
        as_assumed = self._register(self.assumed, offset)
        own_offset = self._own_offset(self.assumed)
        if np.isnan(own_offset):  # a scan without parallax has the rotation of the others
            return {self.assumed: as_assumed}
        fit = as_assumed.registration
        if offset == 0 and fit.is_significant and fit.shared >= SAFE_OVER_CHANCE * fit.by_chance:
            agrees = abs(own_offset) < MIN_OFFSET_DEG
            return {self.assumed: as_assumed if agrees else self._search(self.assumed)}

        is_given = np.array([camera.is_given for camera in self._setup.cameras])
        flips = [self._setup.flip] if is_given.any() else [False, True]
        sides = [False] if is_given[[self._reference, self._index]].all() else [False, True]
        hypotheses = [Hypothesis(*each) for each in product(flips, sides)]
        return {hypothesis: self._search(hypothesis) for hypothesis in hypotheses}

    def _search(self, hypothesis: Hypothesis) -> Trial:
        """Return the best offset near the measured one, or 0 if that fits about as well."""
        own_offset = self._own_offset(hypothesis)
        starts = own_offset + np.array(TRIAL_ERRORS_DEG)
        _, offset = max(self._adjust(hypothesis, start) for start in starts)
        _, offset = self._adjust(hypothesis, offset)
        common = self._register(hypothesis, 0.0)
        is_seen_by_parallax = abs(wrapped(own_offset - offset)) < abs(own_offset)
        if abs(offset) < MIN_OFFSET_DEG or not is_seen_by_parallax:
            return common
        best = self._register(hypothesis, offset)
        may_be_common = abs(own_offset) < MAX_OUTLIER_DEG
        is_better = best.registration.shared > MIN_GAIN * common.registration.shared
        return common if may_be_common and not is_better else best

    def _adjust(self, hypothesis: Hypothesis, offset: float) -> tuple[float, float]:
        """Return the shared fraction and the offset of the best pose near an offset."""
        tilt = self._tilt(hypothesis, offset)
        pose, shared = best_pose(self._fixed, self._curves(hypothesis), tilt, TRIAL_SIGMA_DEG)
        twist = Rotation.from_matrix(tilt.T @ pose.rotation).as_rotvec(degrees=True)[2]
        return shared, wrapped(offset - twist)

    def _register(self, hypothesis: Hypothesis, offset: float) -> Trial:
        tilt = self._tilt(hypothesis, offset)
        fit = register(self._fixed, self._curves(hypothesis), tilt, ROTATION_SIGMA_DEG)
        return Trial(offset, fit)

    def _own_offset(self, hypothesis: Hypothesis) -> float:
        cameras = self._setup.cameras
        of_reference = cameras[self._reference].rotation_for(hypothesis.flip)
        return wrapped(cameras[self._index].rotation_for(*hypothesis) - of_reference)

    def _curves(self, hypothesis: Hypothesis) -> Curves:
        is_as_traced = hypothesis.is_reversed == self.assumed.is_reversed
        return self._moving if is_as_traced else self._moving.moved(MIRROR_IN_DEPTH)

    def _tilt(self, hypothesis: Hypothesis, offset: float) -> np.ndarray:
        """Return the rotation (3, 3) from the frame of the scan to that of the reference."""
        rotation = self._rotations[self._reference]
        if hypothesis.flip != self._setup.flip:
            rotation = replace(self._setup, flip=hypothesis.flip).own_rotations[self._reference]
        to_reference = _detector_to_scan(rotation, hypothesis.flip)
        to_scan = _detector_to_scan(rotation + offset, hypothesis.flip)
        return to_reference @ self._tilt_on_detector @ to_scan.T


def check_setup(setup: Setup, scans: Mapping[int, TracedScan], is_signed: bool) -> Setup:
    """Return a setup as the lines that were traced under it correct it.

    `scans` are those that show lines, by their index. What the lines leave open stays as the bands
    suggest it.
    """
    reference, *others = scans
    pairs = [_Pair(setup, scans, reference, index) for index in others]
    trials = dict(zip(others, in_threads(_Pair.try_hypotheses, pairs), strict=True))
    winners = {index: _find_winner(trials[index]) for index in others}
    flips = {winner.flip for winner in winners.values() if winner is not None}
    if flips == {not setup.flip}:
        setup = guess_setup_for_flip(setup.cameras, not setup.flip, is_signed)

    offsets = setup.offsets.copy()
    is_reversed = setup.is_reversed.copy()
    shows_flip = setup.shows_flip
    for index, winner in winners.items():
        if winner is None or winner.flip != setup.flip:
            continue
        offsets[index] = offsets[reference] + trials[index][winner].offset
        is_reversed[index] = is_reversed[reference] ^ winner.is_reversed
        has_beaten_other_flip = any(hypothesis.flip != winner.flip for hypothesis in trials[index])
        shows_flip |= has_beaten_other_flip and len(flips) == 1
    return Setup(setup.cameras, setup.flip, offsets, is_reversed, shows_flip).with_likelier_sides()


def _find_winner(trials: Mapping[Hypothesis, Trial]) -> Hypothesis | None:
    """Return the hypothesis that fits clearly better than chance and than all others, if any."""
    *rivals, best = sorted(trials, key=lambda hypothesis: trials[hypothesis].registration.shared)
    fit = trials[best].registration
    by_chance = max([fit.by_chance, *(trials[rival].registration.shared for rival in rivals)])
    return best if replace(fit, by_chance=by_chance).is_significant else None


def _detector_to_scan(rotation: float, flip: bool) -> np.ndarray:
    matrix = np.eye(3)
    matrix[:2, :2] = rotate_incidence(np.eye(2), rotation, flip=flip).T
    return matrix
