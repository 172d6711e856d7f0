"""Lines that run side by side are matched together: they tend to lie at one depth."""

from __future__ import annotations

import numpy as np
from scipy import sparse
from scipy.ndimage import gaussian_filter1d
from scipy.spatial import cKDTree

from hyperspy_stereo.lines.tracing import Chains

POINTS_PER_VOTE = 4
RADIUS_PX = 45.0
PARALLEL_DEG = 20.0  # sigma of the angle between lines of one pile-up or bundle
DISPARITY_SIGMA_PX = 2.5  # by which such neighbours differ
RIVAL_PX = 3.0  # beyond this, another disparity belongs to another counterpart
CERTAIN_COST = 8.0  # by which the best rival must be worse for a vote to count in full
HALF_VOTES = 4.0  # number of votes at which neighbours have half of their weight


def neighbour_costs(chains: Chains, marginals: np.ndarray, step: float) -> np.ndarray:
    """Return a cost (N, L) from 0 to 1 for disparities that parallel neighbours do not have.

    A line that takes its neighbour's counterpart is off by the spacing of the two, and breaks
    their order. `marginals` (N, L) are the costs so far, of labels `step` px apart.
    """
    voters = np.arange(0, len(chains), POINTS_PER_VOTE)
    if len(voters) < 2:
        return np.zeros(marginals.shape, np.float32)
    weights = _weights_between(chains, voters)
    votes = weights @ _votes(marginals[voters], chains.real[voters], step)
    votes = gaussian_filter1d(votes, DISPARITY_SIGMA_PX / step, axis=1, mode="constant")
    votes *= np.sqrt(2 * np.pi) * DISPARITY_SIGMA_PX / step
    support = votes / (votes + HALF_VOTES)
    costs = support.max(axis=1, keepdims=True) - support
    nearest_voter = np.arange(len(chains)) // POINTS_PER_VOTE
    return costs.astype(np.float32)[nearest_voter]


def _votes(marginals: np.ndarray, is_detected: np.ndarray, step: float) -> np.ndarray:
    """Return (M, L): each point's certainty at its best label, and 0 at the others."""
    best = marginals.argmin(axis=1)
    is_rival = np.abs(np.arange(marginals.shape[1]) - best[:, None]) * step > RIVAL_PX
    margin = np.where(is_rival, marginals, CERTAIN_COST).min(axis=1)
    votes = np.zeros(marginals.shape, np.float32)
    votes[np.arange(len(best)), best] = is_detected * np.minimum(margin / CERTAIN_COST, 1)
    return votes


def _weights_between(chains: Chains, voters: np.ndarray) -> sparse.csr_array:
    """Return (M, M): how much points of different lines count for each other."""
    points, tangents, line = chains.points[voters], chains.tangent[voters], chains.line[voters]
    pairs = cKDTree(points).query_pairs(RADIUS_PX, output_type="ndarray")
    one, other = pairs[line[pairs[:, 0]] != line[pairs[:, 1]]].T
    distance = np.linalg.norm(points[one] - points[other], axis=1)
    cosine = np.abs((tangents[one] * tangents[other]).sum(axis=1))
    angle = np.degrees(np.arccos(np.minimum(cosine, 1)))
    weight = (1 - distance / RADIUS_PX) * np.exp(-0.5 * (angle / PARALLEL_DEG) ** 2)
    upper = sparse.csr_array((weight.astype(np.float32), (one, other)), shape=(len(voters),) * 2)
    return upper + upper.T
