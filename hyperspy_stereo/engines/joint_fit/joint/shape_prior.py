"""What is known of the course of a line: it is straight but for kinks, and keeps to glide planes.

Both are Student's distributions, which least squares fit by reweighting.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.joint_fit.joint.arms import SPACING_NM

BEND_RAD = 0.08  # from one step to the next
BEND_EXPONENT = 1.5
OFF_PLANE_RAD = 0.12  # of a step from its glide plane
OFF_PLANE_EXPONENT = 0.5
PLANE_STEPS = 7  # over which a line keeps one plane


class ShapePrior(NamedTuple):
    """Minus the logarithm of the prior of m points, and the quadratic form that touches it."""

    cost: float
    precision: np.ndarray  # (3 m, 3 m)


def shape_prior(points: np.ndarray, glide_normals: np.ndarray) -> ShapePrior:
    """Return the prior of points (m, 3) that are `SPACING_NM` apart."""
    identity = np.eye(len(points))
    to_bends = np.diff(identity, 2, axis=0) / (BEND_RAD * SPACING_NM)
    bends = np.square(to_bends @ points).sum(axis=1) / 2
    cost = BEND_EXPONENT * np.log1p(bends).sum()
    precision = np.kron(to_bends.T * (BEND_EXPONENT / (1 + bends)) @ to_bends, np.eye(3))
    if len(glide_normals):
        normals = nearest_planes(points, glide_normals) / (OFF_PLANE_RAD * SPACING_NM)
        to_climbs = np.diff(identity, axis=0)[:, :, None] * normals[:, None]
        to_climbs = to_climbs.reshape(len(normals), -1)
        climbs = np.square(to_climbs @ points.ravel()) / 2
        cost += OFF_PLANE_EXPONENT * np.log1p(climbs).sum()
        precision += to_climbs.T * (OFF_PLANE_EXPONENT / (1 + climbs)) @ to_climbs
    return ShapePrior(float(cost), precision)


def nearest_planes(points: np.ndarray, glide_normals: np.ndarray) -> np.ndarray:
    """Return for each step of a line the normal (m - 1, 3) of the plane that it follows best."""
    climbs = np.abs(np.diff(points, axis=0) @ glide_normals.T)
    return glide_normals[ndimage.uniform_filter1d(climbs, PLANE_STEPS, axis=0).argmin(axis=1)]
