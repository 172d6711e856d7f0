"""Fits the poses of all networks together, to the lines that any two of them share.

Two reflections often share only parallel lines, along which either can slide. A third, which shares
other lines with each of them, holds both.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import permutations

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.engines.joint_fit.matching import (
    MATCH_CHI2,
    MATCH_CORRELATION,
    Copies,
    match_lines,
    precision_of,
)
from hyperspy_stereo.engines.joint_fit.registration import Pose
from hyperspy_stereo.runtime.solvers import invert_symmetric

WIDENINGS = (2.5, 2.0, 1.5, 1.0, 1.0, 1.0)  # of the tolerance, round by round
SHIFT_SIGMA = 5.0  # lateral tolerances about the shift that a network has got by itself


def adjust_poses(
    views: Sequence[Copies], poses: Sequence[Pose], nominal: Sequence[np.ndarray], sigma: float
) -> tuple[list[Pose], np.ndarray]:
    """Return better poses, and the largest standard deviation of each shift within the image.

    The `views` are in their own frames, and the first stays where it is. The `nominal` rotations
    are known to `sigma` degrees.
    """
    poses, lateral, centre = list(poses), views[0].lateral, views[0].points.mean(axis=0)
    # The unknowns of each pose: a small rotation about the centre, and a shift in tolerances.
    prior = np.tile([np.radians(sigma) ** -2] * 3 + [SHIFT_SIGMA**-2] * 3, len(poses) - 1)
    so_far = np.zeros((len(poses) - 1, 6))
    for widening in WIDENINGS:
        turns = [pose.rotation @ each.T for pose, each in zip(poses, nominal, strict=True)]
        so_far[:, :3] = Rotation.from_matrix(turns[1:]).as_rotvec()
        placed = [lines.moved(pose) for lines, pose in zip(views, poses, strict=True)]
        placed = [replace(lines, lateral=widening * lateral) for lines in placed]
        normal, gradient = _normal_equations(placed, centre, lateral)
        covariance = invert_symmetric(normal[6:, 6:] + np.diag(prior))
        steps = (covariance @ (gradient[6:] - prior * so_far.ravel())).reshape(-1, 6)
        so_far += steps
        for number, step in enumerate(steps, 1):
            turn, pose = Rotation.from_rotvec(step[:3]).as_matrix(), poses[number]
            shift = turn @ (pose.shift - centre) + centre + lateral * step[3:]
            poses[number] = Pose(turn @ pose.rotation, shift)
    in_image = [covariance[x : x + 2, x : x + 2] for x in range(3, len(covariance), 6)]
    return poses, lateral * np.sqrt(np.append(0, np.linalg.eigvalsh(in_image)[:, -1]))


def _normal_equations(
    views: list[Copies], centre: np.ndarray, unit: float
) -> tuple[np.ndarray, np.ndarray]:
    """Return matrix and right side for the six unknowns of each view, with shifts in a `unit`."""
    normal, gradient = np.zeros((len(views), 6, len(views), 6)), np.zeros((len(views), 6))
    for one, other in permutations(range(len(views)), 2):
        lines, others = views[one], views[other]
        matches = match_lines(lines, others)
        own, partners = matches.is_matched, matches.partners[matches.is_matched]
        along_beam = lines.depth_sigma[own, None] * lines.beams[own]
        covariance = invert_symmetric(precision_of(others, partners))
        covariance += along_beam[:, :, None] * along_beam[:, None]
        # Each pair of copies comes twice.
        weights = lines.steps[own] / (2 * MATCH_CORRELATION) / (1 + matches.chi2[own] / MATCH_CHI2)
        precision = weights[:, None, None] * invert_symmetric(covariance)

        arms = (lines.points[own] - centre) / lines.lateral
        by_rotation = np.cross(np.eye(3), arms[:, None]).swapaxes(1, 2)
        by_shift = np.tile(np.eye(3) * unit / lines.lateral, (len(arms), 1, 1))
        jacobian = np.concatenate([by_rotation, by_shift], axis=2)
        offsets = (others.points[partners] - lines.points[own]) / lines.lateral
        block = np.einsum("nia,nij,njb->ab", jacobian, precision, jacobian, optimize=True)
        force = np.einsum("nia,nij,nj->a", jacobian, precision, offsets, optimize=True)
        for row, sense in ((one, 1), (other, -1)):
            gradient[row] += sense * force
            normal[row, :, one] += sense * block
            normal[row, :, other] -= sense * block
    return normal.reshape(gradient.size, -1), gradient.ravel()
