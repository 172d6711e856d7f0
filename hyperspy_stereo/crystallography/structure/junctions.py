"""The probability that lines which touch in the image meet in space."""

from __future__ import annotations

import numpy as np
from scipy.special import expit

from hyperspy_stereo.geometry.polyline import arc_length

ARM_PX = 15.0  # of an arm, that give its direction and its sigma
FULL_BEND_DEG = 45.0
DEGREES_OF_FREEDOM = 3  # of the errors of depth, which have outliers
# After a logistic regression, `python -m benchmarks lines junctions --fit`, on foils that were
# richer in junctions than most; the first weight is lowered for that.
WEIGHTS = np.array([-2.2, 0.9, 4.9])
# The same for the lines of a scan, by `python -m benchmarks scans junctions --fit`. The last is
# added where the tracing has closed the junction: it saw the lines touch in 3D.
SCAN_WEIGHTS = np.array([-0.78, 0.27, 3.02, -0.07])


def junction_features(
    points: np.ndarray, sigma: np.ndarray, arms: list[np.ndarray], thickness: float
) -> np.ndarray:
    """Return what tells a junction from lines that touch by chance. All of it is geometry.

    Parameters
    ----------
    points : numpy.ndarray of shape (N, 3)
        Points of the network, px.
    sigma : numpy.ndarray of shape (N,)
        Error of their depths, px.
    arms : list of numpy.ndarray
        Indices of the points of each arm, from the node outwards.
    thickness : float
        Range of depths at which lines pass each other by chance, px.

    Returns
    -------
    numpy.ndarray of shape (3,)
        A constant 1, the log likelihood ratio of the depths, and the bend from 0 to 1.
    """
    arcs = [arc_length(points[arm, :2]) for arm in arms]
    stubs = [arm[: np.searchsorted(arc, ARM_PX) + 1] for arm, arc in zip(arms, arcs, strict=True)]
    x, y, _ = np.array([points[stub[-1]] - points[stub[0]] for stub in stubs]).T
    azimuths = np.sort(np.degrees(np.arctan2(y, x)))
    openings = np.diff(azimuths, append=azimuths[0] + 360)
    # The tensions of the arms balance, so that none runs straight on and not all lie on one side.
    # A line that merely crosses another, or fades near it, leaves it straight.
    off_straight = np.abs((azimuths[:, None] - azimuths) % 360 - 180)
    bend = off_straight.min() if openings.max() < 180 else 0.0

    difference = np.ptp([points[arm[0], 2] for arm in arms])
    error = np.sqrt(2 * np.mean([np.median(sigma[stub]) ** 2 for stub in stubs]))
    at_best = np.log(thickness / (np.sqrt(2 * np.pi) * error))
    misfit = (DEGREES_OF_FREEDOM + 1) / 2 * np.log1p((difference / error) ** 2 / DEGREES_OF_FREEDOM)
    return np.array([1.0, at_best - misfit, min(bend / FULL_BEND_DEG, 1.0)])


def junction_probability(features: np.ndarray, weights: np.ndarray = WEIGHTS) -> float:
    """Return the probability of a junction with these `junction_features`."""
    return float(expit(features @ weights))
