"""Cuts arms into pieces wherever the network may branch, or a vector may change."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.crystallography.likelihood import glide_likelihood
from hyperspy_stereo.engines.joint_fit.joint.arms import (
    FINE_STEP_NM,
    Arm,
    even_stations,
    heading_of,
    interpolate,
)
from hyperspy_stereo.engines.joint_fit.joint.evidence import Evidence
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.geometry.polyline import arc_length

MIN_PIECE_NM = 9.0
# Standard deviations of an end: along x, y and z, and along its line, as contrast is confused near
# a node.
END_SIGMA_NM = np.array([3.0, 3.0, 5.0])
SLIDE_SIGMA_NM = 11.0
MAX_CHI2 = 11.0  # of ends that may meet
MAX_CROSSING_SIGMAS = 2.0
PLANE_SIGMA_NM = 3.0  # of a fitted line about its glide plane
# Minus the logarithm of the odds of each nm of a line with the shortest vector. It grows with b²,
# as the energy of the line does.
COST_PER_NM = 0.015
LOCK_COST = 2.5  # the same for a piece with the vector of a lock


@dataclass(frozen=True, eq=False)
class Piece:
    """Points (n, 3) of an arm, and two values (K,) for each vector."""

    points: np.ndarray
    log_odds: np.ndarray  # against no line
    splits: np.ndarray


def cut_into_pieces(
    arms: Sequence[Arm], evidence: Sequence[Evidence], vectors: VectorSet
) -> list[Piece]:
    """Return the pieces of all arms in their order and sense."""
    stations = [even_stations(arm.points, FINE_STEP_NM) for arm in arms]
    lines = [interpolate(arm.points, at) for arm, at in zip(arms, stations, strict=True)]
    pieces = []
    for number, wishes in enumerate(_find_contacts(lines)):
        table, at = evidence[number], stations[number]
        changes = np.flatnonzero(np.diff(table.likeliest_vectors())) + 0.5
        cuts = [0, len(at) - 1]
        for wish in [*wishes, *np.searchsorted(at, changes)]:
            if FINE_STEP_NM * np.abs(np.subtract(cuts, wish)).min() >= MIN_PIECE_NM:
                cuts.append(int(wish))
        cuts.sort()
        limits = np.array([-np.inf, *at[cuts[1:-1]], np.inf])
        before_limits = np.clip(limits[:, None] - np.arange(len(arms[number].points)) + 0.5, 0, 1)
        for (first, last), weights in zip(
            pairwise(cuts), np.diff(before_limits, axis=0), strict=True
        ):
            points = lines[number][first : last + 1]
            log_odds = table.log_odds(weights) + prior_log_odds(points, vectors)
            pieces.append(Piece(points, log_odds, table.splits))
    return pieces


def arm_log_odds(arm: Arm, evidence: Evidence, vectors: VectorSet) -> np.ndarray:
    """Return the logarithm of the odds of each vector (K,) for a whole arm."""
    return evidence.log_odds(np.ones(len(arm.points))) + prior_log_odds(arm.points, vectors)


def prior_log_odds(points: np.ndarray, vectors: VectorSet) -> np.ndarray:
    """Return what the glide planes and the energy of a line say of each vector (K,)."""
    is_loop = np.array_equal(points[0], points[-1])
    sigma = np.array([PLANE_SIGMA_NM])
    glide = glide_likelihood(vectors.candidates, points, sigma, PLANE_SIGMA_NM, is_loop)
    energies = np.square(vectors.vectors).sum(axis=1)
    cost = COST_PER_NM * arc_length(points)[-1] * energies / energies.min()
    cost += LOCK_COST * ~np.isin(np.arange(len(vectors)), vectors.gliding)
    return np.tile(np.log(glide / glide.max()), 2) - cost


def end_precision(heading: np.ndarray) -> np.ndarray:
    """Return the inverse covariance (3, 3) of the node that an end belongs to."""
    return np.linalg.inv(np.diag(END_SIGMA_NM**2) + SLIDE_SIGMA_NM**2 * np.outer(heading, heading))


def _find_contacts(lines: Sequence[np.ndarray]) -> list[list[int]]:
    """Return for each line the points at which another ends or crosses, the closest first."""
    points = np.vstack(lines)
    owners = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    tree, contacts = cKDTree(points), []
    for number, line in enumerate(lines):
        for inwards in (line, line[::-1]):
            near = np.array(tree.query_ball_point(inwards[0], np.sqrt(MAX_CHI2) * SLIDE_SIGMA_NM))
            offsets = points[near] - inwards[0]
            chi2 = np.sum(offsets @ end_precision(heading_of(inwards)) * offsets, axis=1)
            for other in set(owners[near[chi2 < MAX_CHI2]]) - {number}:
                best = np.where(owners[near] == other, chi2, np.inf).argmin()
                contacts.append((chi2[best], near[best]))

    scaled = points / END_SIGMA_NM
    pairs = cKDTree(scaled).query_pairs(MAX_CROSSING_SIGMAS, output_type="ndarray")
    pairs = pairs[owners[pairs[:, 0]] != owners[pairs[:, 1]]]
    chi2 = np.square(scaled[pairs[:, 0]] - scaled[pairs[:, 1]]).sum(axis=1)
    order = np.argsort(chi2, kind="stable")
    for closest in order[np.unique(owners[pairs[order]], axis=0, return_index=True)[1]]:
        contacts += [(chi2[closest], point) for point in pairs[closest]]

    by_line: list[list[int]] = [[] for _ in lines]
    for _, point in sorted(contacts):
        by_line[owners[point]].append(int(point - np.searchsorted(owners, owners[point])))
    return by_line
