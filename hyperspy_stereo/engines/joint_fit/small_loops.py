"""Small loops show as spots, and are traced as flat rings: the joint fit leaves them alone."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from hyperspy_stereo.engines.joint_fit.matching import MATCH_CHI2, MATCH_DEPTH_FACTOR, Copies
from hyperspy_stereo.geometry.polyline import loop_diameter
from hyperspy_stereo.lines.loops import MAX_DIAMETER_PX
from hyperspy_stereo.runtime.solvers import invert_symmetric, solve_symmetric

LATERAL_SIGMA_NM = 2.5  # of the centre of a loop in the image of one scan


def set_loops_aside(views: Sequence[Copies], step: float) -> tuple[list[Copies], list[Copies]]:
    """Return the other lines of each scan that has any, and each small loop once.

    A loop that several scans show is moved to where they agree. The scan `step` is in nm.
    """
    others: list[Copies] = []
    groups: list[list[Copies]] = []
    for view in views:
        lines = [view[indices] for indices in view.indices if len(indices) > 1]
        loops = [line for line in lines if loop_diameter(line.points) < MAX_DIAMETER_PX * step]
        if len(loops) < len(lines):
            others.append(Copies.joined([line for line in lines if line not in loops]))
        _add_to_groups(loops, groups)
    return others, [_triangulate(group) for group in groups]


def _add_to_groups(loops: Sequence[Copies], groups: list[list[Copies]]) -> None:
    """Add each loop of one scan to the copies that it agrees with best, or begin a group."""
    centres = np.reshape([_centre(group[0]) for group in groups], (-1, 3))
    covariances = np.reshape([_covariance(group[0]) for group in groups], (-1, 3, 3))
    is_free = np.ones(len(groups), bool)
    for loop in loops:
        offsets = centres - _centre(loop)
        precisions = invert_symmetric(covariances + _covariance(loop))
        chi2 = np.where(is_free, np.einsum("ni,nij,nj->n", offsets, precisions, offsets), np.inf)
        if chi2.min(initial=np.inf) < MATCH_CHI2:
            groups[chi2.argmin()].append(loop)
            is_free[chi2.argmin()] = False
        else:
            groups.append([loop])


def _triangulate(copies: Sequence[Copies]) -> Copies:
    precisions = invert_symmetric(np.array([_covariance(copy) for copy in copies]))
    pull = np.einsum("nij,nj->i", precisions, [_centre(copy) for copy in copies])
    centre = solve_symmetric(precisions.sum(axis=0), pull)
    best = max(copies, key=lambda copy: copy.confidence.mean())
    return replace(best, points=best.points + centre - _centre(best))


def _centre(loop: Copies) -> np.ndarray:
    return loop.points[1:].mean(axis=0)


def _covariance(loop: Copies) -> np.ndarray:
    along_beam = MATCH_DEPTH_FACTOR * loop.sigma.mean() * loop.beams[0]
    return LATERAL_SIGMA_NM**2 * np.eye(3) + np.outer(along_beam, along_beam)
