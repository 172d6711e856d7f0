"""Continues lines beyond their ends by a beam search in space.

A dislocation cannot end within the crystal, so a path gains by reaching a face or another line.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.polylines import POINT_SPACING_PX, Polylines, normalise
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.tracing.evidence import (
    Evidence,
    log_odds_at,
    project_vector,
    vector_at,
)
from hyperspy_stereo.engines.multiview.tracing.linking import AXIS_WEIGHTS, list_ends
from hyperspy_stereo.runtime.compiled import compiled, compiled_part

BEAM_WIDTH = 16
N_TRIALS = 128  # of all paths together, at each step
MAX_STEPS = 30
TURN_SIGMAS_RAD = (0.45, 0.12)  # of alternate trials
END_POINTS = 10  # which tell the views that show an end
MIN_SHOWN_FRACTION = 0.4
NODE_RADIUS_PX = 2.5
N_NEIGHBOURS = 96  # points of other lines at which a path may end
FACE_MARGIN_PX = 1.0
# In log odds.
STEP_COST = 1.0
TURN_COST_PER_RAD = 8.0
ARRIVAL_GAIN = 6.0
MAX_DEFICIT = 12.0  # behind the best path


def grow_lines(lines: Sequence[np.ndarray], evidence: Evidence, faces: Slab) -> list[np.ndarray]:
    """Return the lines with both ends continued as far as unclaimed crests lead."""
    if not lines:
        return []
    stacked = Polylines(lines)
    is_shown = stacked.split(evidence.find_shown(stacked), axis=1)
    remaining = evidence.left_by(lines)
    tips, outwards = list_ends(lines)
    limits = faces.widened(-FACE_MARGIN_PX).depths(tips).T.copy()
    ranks = 1 + np.arange(min(N_NEIGHBOURS, len(stacked.points)))
    _, neighbours = cKDTree(stacked.points * AXIS_WEIGHTS).query(tips * AXIS_WEIGHTS, ranks)
    turns = np.random.default_rng(0).normal(size=(MAX_STEPS, N_TRIALS, 3))
    turns *= np.resize(TURN_SIGMAS_RAD, N_TRIALS)[:, None]
    positions, headings = np.zeros((2, MAX_STEPS + 1, BEAM_WIDTH, 3))
    scores = np.zeros((MAX_STEPS + 1, BEAM_WIDTH))
    beam = positions, headings, scores, np.zeros(scores.shape, np.int64)

    def grow_end(end: int, shown_near_end: np.ndarray) -> np.ndarray:
        shows_end = shown_near_end.mean(axis=1) > MIN_SHOWN_FRACTION
        if shows_end.sum() < 2:
            return np.zeros((0, 3))
        others = stacked.points[neighbours[end, stacked.line[neighbours[end]] != end // 2]]
        positions[0, 0] = tips[end]
        headings[0, 0] = outwards[end]
        views = remaining.levels, evidence.cameras, shows_end * evidence.weights
        path = np.zeros((MAX_STEPS + 1, 3))
        n_steps = _search_path(views, limits[end], others, turns, beam, path)
        added = path[1 : n_steps + 1]
        if n_steps:
            tangents = normalise(added - path[:n_steps])
            remaining.claim(added, tangents, np.repeat(shows_end[:, None], n_steps, axis=1))
        return added

    grown = []
    for number, (points, shown) in enumerate(zip(lines, is_shown, strict=True)):
        before = grow_end(2 * number, shown[:, :END_POINTS])
        after = grow_end(2 * number + 1, shown[:, -END_POINTS:])
        grown.append(np.vstack([before[::-1], points, after]))
    return grown


@compiled(nogil=True, fastmath=True, _nrt=False)
def _search_path(views, limits, others, turns, beam, path):
    """Write the best `path` from the first state of the `beam`, and return its number of steps."""
    positions, headings, scores, parents = beam
    n_paths = 1
    best_score, best_step, best_slot = 0.0, 0, 0
    for step in range(MAX_STEPS):
        n_next, worst = 0, 0
        for parent in range(n_paths):
            x, y, z = vector_at(positions[step], parent)
            u, v, w = vector_at(headings[step], parent)
            has_arrived = not limits[0] < z < limits[1] or _touches(others, x, y, z)
            final_score = scores[step, parent] + ARRIVAL_GAIN * has_arrived
            if final_score > best_score:
                best_score, best_step, best_slot = final_score, step, parent
            if has_arrived or final_score < best_score - MAX_DEFICIT:
                continue
            n_trials = N_TRIALS // n_paths
            for trial in range(n_trials):
                du, dv, dw = vector_at(turns[step], parent * n_trials + trial)
                if trial == 0:
                    du, dv, dw = 0.0, 0.0, 0.0
                length = np.sqrt((u + du) ** 2 + (v + dv) ** 2 + (w + dw) ** 2)
                heading = (u + du) / length, (v + dv) / length, (w + dw) / length
                point = (
                    x + POINT_SPACING_PX * heading[0],
                    y + POINT_SPACING_PX * heading[1],
                    z + POINT_SPACING_PX * heading[2],
                )
                turn = np.sqrt(abs(2 - 2 * (u * heading[0] + v * heading[1] + w * heading[2])))
                score = scores[step, parent] - STEP_COST - TURN_COST_PER_RAD * turn
                score += _log_odds_of_step(views, point, heading)
                if n_next == BEAM_WIDTH and score <= scores[step + 1, worst]:
                    continue
                slot = n_next if n_next < BEAM_WIDTH else worst
                n_next = min(n_next + 1, BEAM_WIDTH)
                scores[step + 1, slot], parents[step + 1, slot] = score, parent
                for axis in range(3):
                    positions[step + 1, slot, axis] = point[axis]
                    headings[step + 1, slot, axis] = heading[axis]
                for slot in range(n_next):
                    if scores[step + 1, slot] < scores[step + 1, worst]:
                        worst = slot
        n_paths = n_next
    for step in range(best_step, -1, -1):
        for axis in range(3):
            path[step, axis] = positions[step, best_slot, axis]
        best_slot = parents[step, best_slot]
    return best_step


@compiled_part(fastmath=True, _nrt=False)
def _touches(others, x, y, z):
    for index in range(len(others)):
        lateral = (others[index, 0] - x) ** 2 + (others[index, 1] - y) ** 2
        if lateral + (AXIS_WEIGHTS[2] * (others[index, 2] - z)) ** 2 < NODE_RADIUS_PX**2:
            return True
    return False


@compiled_part(fastmath=True, _nrt=False)
def _log_odds_of_step(views, point, heading):
    """Return the sum over the views, each by the length that the step has in it."""
    levels, cameras, weights = views
    total = 0.0
    for view in range(len(cameras)):
        if weights[view] > 0:
            dx, dy = project_vector(cameras, view, *heading)
            weight = weights[view] * np.sqrt(dx * dx + dy * dy)
            total += weight * log_odds_at(levels, cameras, view, point, heading)
    return total
