"""Gives the curves of each view their depths in all other views, the clearest curves first.

Each point of a curve is a ray through the foil. Dynamic programming over depth and slope finds the
stretch with the highest odds; the slope matters, since it sets the line's direction in each view.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.engines.multiview.cameras import back_project, beam_directions, stereo_angles
from hyperspy_stereo.engines.multiview.polylines import MIN_POINTS, Polylines, resample
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.tracing.evidence import (
    LEVELS_PER_NAT,
    Evidence,
    direction_index,
    project_vector,
    vector_at,
)
from hyperspy_stereo.runtime.compiled import compiled, compiled_part
from hyperspy_stereo.runtime.threads import in_threads

PARALLAX_STEP_PX = 1.0  # between the depths that are tried, in the view that is tilted most
MAX_DEPTH_STEP_PX = 2.5
MAX_DEPTHS = 800
MAX_SLOPE = 6  # steps of depth from one point to the next
N_SLOPES = 2 * MAX_SLOPE + 1
# Costs, in log odds.
POINT_COST = 0.4
SLOPE_COST = 0.04  # per point and step of slope
BEND_COST = 2.0  # per step by which the slope changes
PIECE_COST = 5.0
REFLECTION_COST = 0.6  # per point, for each further reflection that is taken to show it
OWN_LOG_ODDS = 2.0  # that a curve should have in its own view
MIN_OPEN_LOG_ODDS = 1.0  # of a point of a curve that no line explains yet
RANK_PRIOR_POINTS = 10  # added to the length of a piece, so that long pieces come first
RANK_FRACTION = 0.6  # of the best rank, down to which one round accepts pieces
MIN_RANK_STEP = 0.3
MAX_LOST_FRACTION = 0.1  # of a piece's score, beyond which it is lifted again


class _Piece(NamedTuple):
    """The best `stretch` of a `curve` of one `view`, in space."""

    view: int
    curve: np.ndarray
    stretch: slice
    score: float
    points: np.ndarray
    tangents: np.ndarray
    is_shown: np.ndarray
    log_odds: np.ndarray

    @property
    def rank(self) -> float:
        return (self.score - PIECE_COST) / (len(self.points) + RANK_PRIOR_POINTS)


def lift_curves(
    curves: Sequence[Sequence[np.ndarray]],
    evidence: Evidence,
    faces: Slab,
    min_rank: float,
    known: Sequence[np.ndarray] = (),
) -> list[np.ndarray]:
    """Return pieces of lines (n, 3) for the curves of each view, beyond the `known` lines.

    The rank of a piece is about its log odds per point.
    """
    remaining = evidence.left_by(known)
    lift = partial(_lift_in_view, evidence=evidence, remaining=remaining, faces=faces)
    open_curves = [list(in_view) for in_view in curves]
    waiting: list[_Piece] = []
    accepted = []
    while waiting or any(open_curves):
        for pieces in in_threads(lambda job: lift(*job), enumerate(open_curves)):
            waiting += [piece for piece in pieces if piece.rank > min_rank]
        waiting.sort(key=lambda piece: piece.rank)
        best_rank = waiting[-1].rank if waiting else 0.0
        threshold = min(RANK_FRACTION * best_rank, best_rank - MIN_RANK_STEP)
        open_curves = [[] for _ in curves]
        while waiting and waiting[-1].rank >= threshold:
            piece = waiting.pop()
            lost = piece.log_odds - remaining.read(piece.points, piece.tangents)
            if lost.sum() > MAX_LOST_FRACTION * piece.score:
                open_curves[piece.view].append(piece.curve)
                continue
            remaining.claim(piece.points, piece.tangents, piece.is_shown)
            accepted.append(piece.points)
            ends = piece.curve[: piece.stretch.start], piece.curve[piece.stretch.stop :]
            open_curves[piece.view] += [end for end in ends if len(end) >= MIN_POINTS]
    return accepted


def _lift_in_view(
    view: int, curves: list[np.ndarray], evidence: Evidence, remaining: Evidence, faces: Slab
) -> list[_Piece]:
    """Return the best piece of each curve of one view that is not yet explained."""
    if not curves:
        return []
    cameras = evidence.cameras
    parallax = np.sin(stereo_angles(cameras)[view]).max()
    depth_step = PARALLAX_STEP_PX / max(parallax, PARALLAX_STEP_PX / MAX_DEPTH_STEP_PX)
    ray = depth_step * beam_directions(cameras[view])
    flat = Polylines(curves)
    starts = back_project(cameras[view], flat.points)
    before, after = flat.neighbours(-1), flat.neighbours(1)
    steps = (starts[after] - starts[before]) / (after - before)[:, None]
    top, bottom = np.rint(faces.crossings(starts, ray)).astype(np.int64)
    n_depths = np.clip(bottom - top + 1, 1, MAX_DEPTHS)
    own_log_odds = remaining.read(starts, steps)[view]
    gains = np.minimum(own_log_odds - OWN_LOG_ODDS, 0) - POINT_COST
    open_curves = np.flatnonzero(flat.sum(own_log_odds > MIN_OPEN_LOG_ODDS) >= MIN_POINTS)

    spans = np.column_stack([flat.starts, flat.starts + flat.sizes])[open_curves].astype(np.int64)
    scores = np.zeros(len(spans))
    depths = np.zeros(len(starts))
    table_shape = N_SLOPES, n_depths.max()  # the loops over depths become vector code
    buffers = (
        np.zeros((evidence.groups.max() + 1, *table_shape), np.float32),
        np.zeros((flat.sizes.max() + 1, *table_shape), np.float32),
        np.zeros(n_depths.max(), np.uint64),
    )
    levels = remaining.levels
    views = levels.reshape(-1), levels.shape, cameras, evidence.groups, evidence.weights
    rays = starts, steps, ray, top, n_depths
    _find_best_paths(views, view, rays, gains, buffers, spans, scores, depths)

    is_piece = (scores > PIECE_COST) & (spans[:, 1] - spans[:, 0] >= MIN_POINTS)
    points = starts + depths[:, None] * ray
    lifted = Polylines([_without_steps(points[first:stop]) for first, stop in spans[is_piece]])
    is_shown = evidence.find_shown(lifted)
    is_shown[view] = True
    in_space = zip(
        lifted.split(lifted.points),
        lifted.split(lifted.tangents),
        lifted.split(is_shown, axis=1),
        lifted.split(remaining.read(lifted.points, lifted.tangents), axis=1),
        strict=True,
    )
    pieces = []
    for index, arrays in zip(np.flatnonzero(is_piece), in_space, strict=True):
        number = open_curves[index]
        stretch = slice(*(spans[index] - flat.starts[number]))
        pieces.append(_Piece(view, curves[number], stretch, scores[index], *arrays))
    return pieces


def _without_steps(points: np.ndarray) -> np.ndarray:
    smooth = points.copy()
    smooth[1:-1] = (points[:-2] + points[1:-1] + points[2:]) / 3
    return resample(smooth)


@compiled(nogil=True, fastmath=True, _nrt=False)
def _find_best_paths(views, source, rays, gains, buffers, spans, scores, depths):
    """Narrow each of the `spans` of points to its best stretch; write its score and its depths."""
    top, n_depths = rays[3], rays[4]
    by_group, totals, pixels = buffers
    bent = totals[-1]
    for curve in range(len(spans)):
        first = spans[curve, 0]
        best_point, best_depth, best_slope = first, 0, 0
        for point in range(first, spans[curve, 1]):
            now = totals[point - first]
            _sum_along_ray(views, source, rays, point, pixels, by_group, now)
            for slope in range(N_SLOPES):
                row = now[slope]
                gain = np.float32(gains[point] - SLOPE_COST * abs(slope - MAX_SLOPE))
                for depth in range(n_depths[point]):
                    row[depth] += gain
                if point > first:
                    lag = top[point] - top[point - 1] - slope + MAX_SLOPE
                    later = row[max(-lag, 0) : n_depths[point]]
                    earlier = bent[slope, max(lag, 0) : n_depths[point - 1]]
                    for depth in range(min(len(later), len(earlier))):
                        later[depth] += earlier[depth]
                for depth in range(n_depths[point]):
                    if row[depth] > scores[curve]:
                        scores[curve] = row[depth]
                        best_point, best_depth, best_slope = point, depth, slope
            _allow_bends(now, bent)

        point, depth, slope = best_point, best_depth, best_slope
        best_total = scores[curve]
        while best_total > 0:
            depths[point] = top[point] + depth
            depth += top[point] - top[point - 1] - slope + MAX_SLOPE
            point -= 1
            if point < first or not 0 <= depth < n_depths[point]:
                break
            best_total, later_slope = 0.0, slope
            for trial in range(N_SLOPES):
                total = totals[point - first, trial, depth] - BEND_COST * abs(trial - later_slope)
                if total > best_total:
                    best_total, slope = total, trial
        spans[curve, 0], spans[curve, 1] = point + 1, best_point + 1


@compiled_part(fastmath=True, _nrt=False)
def _sum_along_ray(views, source, rays, point, pixels, by_group, log_odds):
    """Write the `log_odds` of each slope and depth of one ray; `by_group` is left at 0.

    Another reflection than that of the source may hide the line, and so only speaks for it.
    """
    levels, (_, height, width, n_directions), cameras, groups, weights = views
    starts, steps, ray, top, n_depths = rays
    for view in range(len(cameras)):
        if view == source:
            continue
        x, y = project_vector(cameras, view, *vector_at(starts, point))
        step_x, step_y = project_vector(cameras, view, *vector_at(steps, point))
        ray_x, ray_y = project_vector(cameras, view, ray[0], ray[1], ray[2])
        n_inside, stop = 0, 0
        for depth in range(n_depths[point]):
            column = x + cameras[view, 0, 3] + (top[point] + depth) * ray_x + 0.5
            row = y + cameras[view, 1, 3] + (top[point] + depth) * ray_y + 0.5
            if 0 <= column < width and 0 <= row < height:
                pixels[n_inside] = ((view * height + int(row)) * width + int(column)) * n_directions
                n_inside += 1
                stop = depth + 1
        weight = np.float32(weights[view] / LEVELS_PER_NAT)
        for slope in range(N_SLOPES):
            rise = slope - MAX_SLOPE
            in_direction = levels[direction_index(step_x + rise * ray_x, step_y + rise * ray_y) :]
            sums = by_group[groups[view], slope, stop - n_inside :]
            for index in range(n_inside):
                sums[index] += weight * np.float32(in_direction[pixels[index]])
    for slope in range(N_SLOPES):
        total, sums = log_odds[slope], by_group[groups[source], slope]
        for depth in range(n_depths[point]):
            total[depth] = sums[depth]
            sums[depth] = 0
        for group in range(len(by_group)):
            sums = by_group[group, slope]
            for depth in range(n_depths[point]):
                total[depth] += max(sums[depth] - np.float32(REFLECTION_COST), np.float32(0))
                sums[depth] = 0


@compiled_part(fastmath=True, _nrt=False)
def _allow_bends(totals, bent):
    """Write for each slope the best total of any slope less the bend, or 0 for a new start."""
    cost = np.float32(BEND_COST)
    for depth in range(totals.shape[1]):
        bent[0, depth] = max(totals[0, depth], np.float32(0))
    for slope in range(1, N_SLOPES):
        for depth in range(totals.shape[1]):
            total = max(totals[slope, depth], np.float32(0))
            bent[slope, depth] = max(total, bent[slope - 1, depth] - cost)
    for slope in range(N_SLOPES - 2, -1, -1):
        for depth in range(totals.shape[1]):
            bent[slope, depth] = max(bent[slope, depth], bent[slope + 1, depth] - cost)
