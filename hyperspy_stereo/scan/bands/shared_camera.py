"""The rotation and the flip of a camera that has recorded several scans.

A scan measures the direction of its Kikuchi band on the detector and, by its parallax, in the scan.
From one band to the next both directions turn alike, or in opposite senses if the camera is
mirrored: so two bands show the flip, which one alone seldom does.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

MODEL_ERROR_DEG = 1.5  # of a measured rotation, beyond its stated sigma: astigmatism, for example
DEGREES_OF_FREEDOM = 3  # of those errors, which have outliers
STATED_FLIP_COST = 3.0  # minus the logarithm of the odds that a given or measured flip is wrong
MIN_FLIP_MARGIN = 3.0  # in the same unit, by which the bands have to prefer a flip to show it
TRIAL_ROTATIONS = np.arange(-180, 180, 0.05)


class BandDirections(NamedTuple):
    """What one scan has measured; angles are in degrees."""

    in_scan: float
    on_detector: float
    sigma: float
    flip: bool | None  # None if it was only assumed

    def rotation(self, flip: bool) -> float:
        """Return the rotation from detector to scan that follows for a flip."""
        return wrapped(self.in_scan + (self.on_detector if flip else -self.on_detector))


class SharedCamera(NamedTuple):
    """The rotation with its sigma in degrees, the flip, and whether the bands show that."""

    rotation: float
    sigma: float
    flip: bool
    shows_flip: bool


def wrapped(degrees: float, period: float = 360.0) -> float:
    """Return an angle within half a period of 0."""
    return period / 2 - (period / 2 - degrees) % period


def fit_camera(bands: Sequence[BandDirections], is_signed: bool) -> SharedCamera:
    """Return the camera that explains all bands best.

    Unless the side of the focus `is_signed`, each direction in the scan may be the opposite one,
    and the rotation is on the side of the first.
    """
    period = 360.0 if is_signed else 180.0
    sigmas = np.hypot([band.sigma for band in bands], MODEL_ERROR_DEG)
    costs, priors, rotations = {}, {}, {}
    for flip in (False, True):
        measured = np.array([band.rotation(flip) for band in bands])
        deviations = wrapped(TRIAL_ROTATIONS[:, None] - measured, period) / sigmas
        by_trial = np.log1p(deviations**2 / DEGREES_OF_FREEDOM).sum(axis=1)
        best = TRIAL_ROTATIONS[by_trial.argmin()]
        rotations[flip] = wrapped(measured[0] + wrapped(best - measured[0], period))
        costs[flip] = (DEGREES_OF_FREEDOM + 1) / 2 * by_trial.min()
        priors[flip] = STATED_FLIP_COST * sum(band.flip is (not flip) for band in bands)
    shows_flip = abs(costs[True] - costs[False]) > MIN_FLIP_MARGIN
    flip = bool(shows_flip * (costs[False] - costs[True]) + priors[False] - priors[True] > 0)
    shows_flip &= costs[flip] < costs[not flip]
    sigma = float(np.sum(sigmas**-2.0) ** -0.5)
    return SharedCamera(float(rotations[flip]), sigma, flip, bool(shows_flip))
