"""Where a traced line runs on through a node, and changes its Burgers vector."""

from __future__ import annotations

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.polylines import MIN_POINTS, Polylines
from hyperspy_stereo.engines.multiview.visibility.arrangement import DEPTH_WEIGHTS, NODE_RADIUS_PX

# In the log likelihood of single points, which are far from independent:
CUT_COST = 70.0
NODE_CUT_COST = 10.0  # at a kink, or beside another line
KINK_RAD = 0.15, 0.5  # from a smooth line to a kink
KINK_POINTS = 2  # before and after a point, between which the line turns
N_NEIGHBOURS = 12  # points among which another line is sought


def cut_lines(lines: Polylines, log_likelihood: np.ndarray) -> Polylines:
    """Return the same points as segments, for the `log_likelihood` (N, C) of each candidate."""
    scaled = lines.points * DEPTH_WEIGHTS
    distances, nearest = cKDTree(scaled).query(scaled, min(N_NEIGHBOURS, len(scaled)))
    distances[lines.line[nearest] == lines.line[:, None]] = np.inf
    nearness = np.interp(distances.min(axis=1), (NODE_RADIUS_PX / 3, NODE_RADIUS_PX), (1, 0))
    before = lines.tangents[lines.neighbours(-KINK_POINTS)]
    after = lines.tangents[lines.neighbours(KINK_POINTS)]
    sharpness = np.interp(np.linalg.norm(after - before, axis=1), KINK_RAD, (0, 1))
    costs = CUT_COST + (NODE_CUT_COST - CUT_COST) * np.maximum(nearness, sharpness)

    segments = []
    for indices in lines.split(np.arange(len(costs))):
        cuts = _find_changes(log_likelihood[indices], costs[indices])
        segments += np.split(lines.points[indices], cuts)
    return Polylines(segments)


def _find_changes(log_likelihood: np.ndarray, costs: np.ndarray) -> list[int]:
    """Return the points at which the likeliest sequence of candidates changes (Viterbi)."""
    regrets = np.zeros_like(log_likelihood)  # of the best path to each candidate, against the best
    for point, cost in enumerate(costs):
        regret = np.minimum(regrets[point - 1], cost) - log_likelihood[point]
        regrets[point] = regret - regret.min()

    bounds = [len(costs)]
    candidate = regrets[-1].argmin()
    for point in range(len(costs) - 1, MIN_POINTS - 1, -1):
        if regrets[point - 1, candidate] > costs[point]:
            candidate = regrets[point - 1].argmin()
            if bounds[-1] - point >= MIN_POINTS:
                bounds.append(point)
    return bounds[:0:-1]
