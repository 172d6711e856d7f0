"""Which stretches of a line other reflections show too, and the depth that this gives it.

A point is known well across the beam of its own recording, and poorly along it. Two copies of a
line that were seen from different directions therefore correct each other's depths.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import NamedTuple

import numpy as np
from scipy import linalg, ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.joint_fit.registration import Pose
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.runtime.solvers import invert_symmetric, solve_symmetric

# Lengths are in lateral tolerances (`registration.Curves`), which are about 5 nm.
LATERAL_SIGMA = 0.4  # of a line in its image
MIN_DEPTH_SIGMA = 0.8
MATCH_LATERAL_SIGMA = 0.6  # between the images of one line: each lies beside the core
MATCH_DEPTH_FACTOR = 1.5  # on the stated sigma of a depth, whose errors have long tails
DIRECTION_SIGMA_RAD = 0.22
TANGENT_SIGMA = 1.2
DEPTH_SQUEEZE, N_NEIGHBOURS = 0.25, 24  # in the search for points that may be copies
# A point counts for a match if its chi-square is below the first, and no more against it than with
# the second. Beginning or ending a match costs as much as this length of perfect ones gains.
MATCH_CHI2, MAX_CHI2, SWITCH_LENGTH = 7.0, 18.0, 1.2
DEPTH_CORRELATION, MATCH_CORRELATION = 14.0, 4.0  # lengths of line that share one error
UNMATCHED = -1


@dataclass(frozen=True, eq=False)
class Copies:
    """Lines in the common frame; each array has a row for each point.

    Attributes
    ----------
    points, beams : (N, 3) ndarray
        Positions, and the unit vectors along which they have their `sigma`.
    sigma, confidence : (N,) ndarray
        As in a network.
    line_index : (N,) int ndarray
        Number of the line; the points of each are in order.
    lateral : float
        The lateral tolerance, in the unit of the points.
    """

    points: np.ndarray
    beams: np.ndarray
    sigma: np.ndarray
    confidence: np.ndarray
    line_index: np.ndarray
    lateral: float

    @classmethod
    def joined(cls, parts: Sequence[Copies]) -> Copies:
        """Return the lines of all parts, numbered anew."""
        arrays = {name: np.concatenate([getattr(p, name) for p in parts]) for name in _PER_POINT}
        starts = np.concatenate([np.diff(part.line_index, prepend=-1) != 0 for part in parts])
        copies = cls(**arrays, line_index=np.cumsum(starts) - 1, lateral=parts[0].lateral)
        for name in ("tangents", "steps"):  # the parts have them already
            vars(copies)[name] = np.concatenate([getattr(part, name) for part in parts])
        return copies

    def __getitem__(self, chosen: np.ndarray | slice) -> Copies:
        names = (*_PER_POINT, "line_index")
        return replace(self, **{name: getattr(self, name)[chosen] for name in names})

    def moved(self, pose: Pose) -> Copies:
        """Return the lines after a movement."""
        return replace(self, points=pose.forward(self.points), beams=self.beams @ pose.rotation.T)

    @property
    def indices(self) -> list[np.ndarray]:
        """The indices of the points of each line."""
        return np.split(np.arange(len(self.points)), np.flatnonzero(np.diff(self.line_index)) + 1)

    @cached_property
    def tangents(self) -> np.ndarray:
        """Unit vectors (N, 3) along the lines."""
        return np.concatenate([_tangents(self.points[each], self.lateral) for each in self.indices])

    @cached_property
    def steps(self) -> np.ndarray:
        """The length (N,) that each point stands for, in lateral tolerances."""
        arcs = [arc_length(self.points[each]) / self.lateral for each in self.indices]
        return np.concatenate([np.gradient(arc) if len(arc) > 1 else arc for arc in arcs])

    @property
    def depth_sigma(self) -> np.ndarray:
        """`sigma` in lateral tolerances, of which no depth is surer."""
        return np.maximum(self.sigma / self.lateral, MIN_DEPTH_SIGMA)


_PER_POINT = ("points", "beams", "sigma", "confidence")


class Matches(NamedTuple):
    """For each point of some lines: its copy among others, or `UNMATCHED`, and their chi-square."""

    partners: np.ndarray
    chi2: np.ndarray

    @property
    def is_matched(self) -> np.ndarray:
        """Which points have a copy."""
        return self.partners != UNMATCHED


def match_lines(lines: Copies, others: Copies) -> Matches:
    """Return the stretches on which lines run along others, within the errors of both."""
    partners, chi2 = np.full(len(lines.points), UNMATCHED), np.full(len(lines.points), MAX_CHI2)
    if len(others.points) == 0:
        return Matches(partners, chi2)
    near, of_near = near_points(lines, others)
    for line in lines.indices:
        owners = others.line_index[near[line]]
        numbers = np.unique(owners[of_near[line] < MATCH_CHI2])
        if len(numbers) == 0:
            continue
        # (points, other lines, neighbours)
        by_owner = np.where(owners[:, None] == numbers[:, None], of_near[line, None], np.inf)
        gains = 1 - by_owner.min(axis=2).clip(max=MAX_CHI2) / MATCH_CHI2
        gains *= lines.steps[line, None]
        gains[[0, -1]] -= SWITCH_LENGTH / 2
        states = best_states(np.column_stack([gains, np.zeros(len(line))]), SWITCH_LENGTH)
        of_state = by_owner[np.arange(len(line)), states.clip(max=len(numbers) - 1)]
        is_matched = (states < len(numbers)) & np.isfinite(of_state).any(axis=1)
        matched, of_state = line[is_matched], of_state[is_matched]
        partners[matched] = near[matched, of_state.argmin(axis=1)]
        chi2[matched] = of_state.min(axis=1)
    return Matches(partners, chi2)


def near_points(lines: Copies, others: Copies) -> tuple[np.ndarray, np.ndarray]:
    """Return the points (N, k) of others that may be copies of each, and their chi-square."""
    beam = lines.beams.mean(axis=0) + others.beams.mean(axis=0)
    beam /= np.linalg.norm(beam)
    squeeze = np.eye(3) - (1 - DEPTH_SQUEEZE) * np.outer(beam, beam)
    ranks = np.arange(min(N_NEIGHBOURS, len(others.points))) + 1
    near = cKDTree(others.points @ squeeze).query(lines.points @ squeeze, ranks)[1]

    own = _outer(MATCH_DEPTH_FACTOR * lines.depth_sigma[:, None] * lines.beams)
    theirs = _outer(MATCH_DEPTH_FACTOR * others.depth_sigma[:, None] * others.beams)
    theirs += _outer(others.steps[:, None] / 2 * others.tangents)
    covariance = MATCH_LATERAL_SIGMA**2 * np.eye(3) + own[:, None] + theirs[near]
    offsets = (others.points[near] - lines.points[:, None]) / lines.lateral
    chi2 = (offsets * solve_symmetric(covariance, offsets[..., None])[..., 0]).sum(axis=-1)

    # Slopes in depth are as unsure as depths, so that they count as little.
    own_direction, their_direction = _unit(lines.tangents @ squeeze), others.tangents @ squeeze
    cosine = np.einsum("ni,nki->nk", own_direction, _unit(their_direction)[near])
    return near, chi2 + (1 - cosine**2) / DIRECTION_SIGMA_RAD**2


def triangulated(lines: Copies, views: Sequence[Copies]) -> tuple[Copies, np.ndarray]:
    """Return lines moved along their beams to where other `views` show them, and how many do."""
    precision, force = np.zeros(len(lines.points)), np.zeros(len(lines.points))
    n_views = np.zeros(len(lines.points))
    for others in views:
        matches = match_lines(lines, others)
        own, partners = matches.is_matched, matches.partners[matches.is_matched]
        offsets = (others.points[partners] - lines.points[own]) / lines.lateral
        pull = np.einsum("nij,nj->ni", precision_of(others, partners), lines.beams[own])
        pull /= 1 + matches.chi2[own, None] / MATCH_CHI2
        precision[own] += (pull * lines.beams[own]).sum(axis=1)
        force[own] += (pull * offsets).sum(axis=1)
        n_views += own

    moves, sigma = np.zeros(len(force)), lines.sigma.copy()
    for line in lines.indices:
        if len(line) > 1 and precision[line].any():
            steps, prior_sigma = lines.steps[line], lines.depth_sigma[line]
            moves[line] = _smooth_move(steps, prior_sigma, precision[line], force[line])
            width = MATCH_CORRELATION / steps.mean() / 2
            gained = ndimage.gaussian_filter1d(precision[line], width, mode="nearest")
            sigma[line] /= np.sqrt(1 + gained * prior_sigma**2)
    points = lines.points + lines.lateral * moves[:, None] * lines.beams
    return replace(lines, points=points, sigma=sigma), n_views


def precision_of(lines: Copies, chosen: np.ndarray) -> np.ndarray:
    """Return the inverse covariance (n, 3, 3) of the offset from another line to some points."""
    covariance = _outer(lines.depth_sigma[chosen, None] * lines.beams[chosen])
    covariance += _outer(DEPTH_CORRELATION * lines.tangents[chosen])  # it may slide along the line
    return invert_symmetric(covariance + 2 * LATERAL_SIGMA**2 * np.eye(3))


def _smooth_move(
    steps: np.ndarray, sigma: np.ndarray, precision: np.ndarray, force: np.ndarray
) -> np.ndarray:
    """Return the likeliest move of a line's points, whose errors are alike over some length."""
    correlation = np.exp(-np.maximum(steps[1:] + steps[:-1], 1e-3) / 2 / DEPTH_CORRELATION)
    stiffness = 1 / (1 - correlation**2)
    weights = steps / MATCH_CORRELATION
    diagonal = weights * precision * sigma**2
    diagonal[0] += 1
    diagonal[1:] += stiffness
    diagonal[:-1] += stiffness * correlation**2
    bands = np.array([np.append(0, -stiffness * correlation), diagonal])
    return sigma * linalg.solveh_banded(bands, weights * force * sigma)


def best_states(gains: np.ndarray, switch_cost: float) -> np.ndarray:
    """Return the column of `gains` (n, k) to take in each row, by Viterbi's algorithm."""
    states, totals = np.arange(gains.shape[1]), gains[0]
    origins = np.zeros(gains.shape, int)
    for row in range(1, len(gains)):
        is_switch = totals < totals.max() - switch_cost
        origins[row] = np.where(is_switch, totals.argmax(), states)
        totals = totals[origins[row]] - switch_cost * is_switch + gains[row]
    best = np.full(len(gains), totals.argmax())
    for row in range(len(gains) - 1, 0, -1):
        best[row - 1] = origins[row, best[row]]
    return best


def _tangents(points: np.ndarray, lateral: float) -> np.ndarray:
    if len(points) < 2:
        return np.eye(3)[: len(points)]
    spacing = arc_length(points)[-1] / (len(points) - 1) + 1e-9 * lateral
    width = min(TANGENT_SIGMA * lateral / spacing, len(points))
    return _unit(ndimage.gaussian_filter1d(np.gradient(points, axis=0), width, axis=0))


def _unit(vectors: np.ndarray) -> np.ndarray:
    return vectors / np.maximum(np.linalg.norm(vectors, axis=-1, keepdims=True), 1e-300)


def _outer(vectors: np.ndarray) -> np.ndarray:
    return vectors[..., :, None] * vectors[..., None, :]
