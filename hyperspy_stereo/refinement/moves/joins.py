"""Joins curves whose ends meet, and parts them at the corners of junctions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import cache, partial
from itertools import pairwise

import numpy as np
from scipy.interpolate import CubicHermiteSpline
from scipy.ndimage import uniform_filter1d
from scipy.signal import find_peaks
from scipy.spatial import cKDTree
from scipy.spatial.distance import cdist

from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.refinement.curves import (
    FINE_STEP_NM,
    Curve,
    end_direction,
    turns_of,
    unit,
)
from hyperspy_stereo.refinement.foil import NODE_SPACING_NM
from hyperspy_stereo.refinement.judging import Judge
from hyperspy_stereo.refinement.misfit import Fit
from hyperspy_stereo.refinement.moves.relaxation import relaxed

MAX_GAP_NM, MAX_OVERLAP_NM = 110.0, 45.0
MAX_MISS_NM, MISS_PER_GAP = 8.0, 0.25  # sideways, between two ends that may be joined
DEPTH_WEIGHT = 0.3  # of a miss in depth, which is less well known
MIN_JOIN_COSINE, MIN_CLOSING_COSINE = 0.5, -0.3  # between the ends of two curves, and of one
MISS_PRICE, TURN_PRICE_NM = 5.0, 60.0  # in the order of the joins, as lengths of a gap
CUT_BACK_NM = (6.0, 24.0)  # ends are often bent astray
CORNER_GAP_NM = 30.0  # by which two ends may be prolonged to meet
MIN_CORNER_RAD, MIN_ARM_NODES = 0.5, 3


def join_ends(fit: Fit, judge: Judge, with_corners: bool = False) -> None:
    """Join the end of one curve to the beginning of another, or to its own, if that is better."""
    refused: set[tuple[Curve, Curve]] = set()
    known_distance = cache(partial(_join_distance, fit=fit, with_corners=with_corners))
    while True:
        heads = cKDTree([curve.nodes[0] for curve in fit.curves] or np.zeros((0, 3)))
        pairs = [
            (first, fit.curves[k])
            for first in fit.curves
            for k in heads.query_ball_point(first.nodes[-1], MAX_GAP_NM)
            if (first, fit.curves[k]) not in refused
        ]
        distances = {pair: known_distance(*pair) for pair in pairs}
        refused |= {pair for pair, distance in distances.items() if distance == np.inf}
        if all(pair in refused for pair in distances):
            return
        first, second = min(distances, key=distances.__getitem__)
        refused.add((first, second))
        options = []
        if _bridge_distance(first, second) < np.inf:
            options += [_bridged(first, second, cut) for cut in CUT_BACK_NM]
        if with_corners and (corner := _cornered(first, second)) is not None:
            options.append(corner)
        replacing = [first] if first is second else [first, second]
        junction = np.array([first.nodes[-1], second.nodes[0]])
        points = np.vstack([each.sampled(fit.model.views.step) for each in (*options, *replacing)])
        radius = np.linalg.norm(junction[1] - junction[0]) / 2 + 3 * NODE_SPACING_NM
        is_near = np.linalg.norm(points - junction.mean(axis=0), axis=1) < radius
        window = fit.window(np.vstack([points[is_near], junction]), replacing)
        if window is None:
            continue
        trial = min(window.trials(fit.model.foil.tidy([each]) for each in options), key=judge.cost)
        excess = judge.cost(trial) - judge.cost(window.current)
        if 0 < excess < 2 * judge.node_energy:
            trial = relaxed(window, trial)
        if judge.cost(trial) < judge.cost(window.current):
            window.accept(trial)


def _join_distance(first: Curve, second: Curve, fit: Fit, with_corners: bool) -> float:
    """Return how badly the end of `first` meets the beginning of `second`, nm; inf if not."""
    gap = second.nodes[0] - first.nodes[-1]
    is_too_short = first is second and len(first.nodes) < 5
    if first.closed or second.closed or is_too_short or gap @ gap > MAX_GAP_NM**2:
        return np.inf
    other_order = abs((first.burgers - second.burgers) @ fit.model.row.g) > 0.5
    if other_order or (first.tails[1] and second.tails[0]):
        return np.inf
    distance = _bridge_distance(first, second)
    if distance == np.inf and with_corners and _cornered(first, second) is not None:
        return 2 * MAX_GAP_NM + float(np.linalg.norm(gap))
    return distance


def _bridge_distance(first: Curve, second: Curve) -> float:
    """Return how badly two ends line up, nm; inf if they do not."""
    gap = second.nodes[0] - first.nodes[-1]
    leaving, arriving = end_direction(first.nodes), -end_direction(second.nodes[::-1])
    cosine = float(leaving @ arriving)
    direction = unit(leaving + arriving)
    run = float(gap @ direction)
    miss = float(np.linalg.norm((gap - run * direction) * (1, 1, DEPTH_WEIGHT)))
    is_aligned = cosine > (MIN_CLOSING_COSINE if first is second else MIN_JOIN_COSINE)
    if not is_aligned or run < -MAX_OVERLAP_NM or miss > MAX_MISS_NM + MISS_PER_GAP * abs(run):
        return np.inf
    return abs(run) + MISS_PRICE * miss + TURN_PRICE_NM * (1 - cosine)


def _bridged(first: Curve, second: Curve, cut_back: float) -> Curve:
    """Return two curves as one, with a smooth bridge between their ends, which are cut back."""
    before, after = first.sampled(FINE_STEP_NM), second.sampled(FINE_STEP_NM)
    overlap = max((before[-1] - after[0]) @ end_direction(before), 0.0)
    n_cut = int((overlap / 2 + cut_back) / FINE_STEP_NM)
    before = before[: max(len(before) - n_cut, 4)]
    if first is second:
        before = after = before[min(n_cut, len(before) - 4) :]
    else:
        after = after[min(n_cut, len(after) - 4) :]
    distance = np.linalg.norm(after[0] - before[-1])
    directions = distance * np.array([end_direction(before), -end_direction(after[::-1])])
    spline = CubicHermiteSpline([0, 1], [before[-1], after[0]], directions)
    bridge = spline(np.linspace(0, 1, int(distance / FINE_STEP_NM) + 3)[1:-1])
    if first is second:
        return replace(first, nodes=np.vstack([before, bridge]), closed=True, tails=(False, False))
    longer = max(first, second, key=lambda curve: curve.length)
    tails = first.tails[0], second.tails[1]
    return replace(longer, nodes=np.vstack([before, bridge, after]), tails=tails)


def _cornered(first: Curve, second: Curve) -> Curve | None:
    """Return two curves as one with a corner, as at a junction whose third arm is invisible."""
    if first is second:
        return None
    arms = []
    for outwards in (first.nodes, second.nodes[::-1]):
        beyond = outwards[-1] + CORNER_GAP_NM * end_direction(outwards)
        arms.append(evenly(np.vstack([outwards, beyond]), FINE_STEP_NM))
    n_near = int((CORNER_GAP_NM + MAX_OVERLAP_NM) / FINE_STEP_NM)
    starts = [max(len(arm) - n_near, 6) for arm in arms]
    tips = [arm[start:] * (1, 1, DEPTH_WEIGHT) for arm, start in zip(arms, starts, strict=True)]
    distances = cdist(*tips)
    if distances.size == 0 or distances.min() > MAX_MISS_NM:
        return None
    i, j = np.add(np.unravel_index(distances.argmin(), distances.shape), starts)
    corner = (arms[0][i] + arms[1][j]) / 2
    nodes = np.vstack([arms[0][: i - 3], corner, arms[1][: j - 3][::-1]])
    longer = max(first, second, key=lambda curve: curve.length)
    return replace(longer, nodes=nodes, tails=(first.tails[0], second.tails[1]))


def cut_at_corners(curves: Sequence[Curve]) -> list[Curve]:
    """Cut curves where they turn sharply: the arms of a junction differ in plane and vector."""
    pieces = []
    for curve in curves:
        turns = np.linalg.norm(uniform_filter1d(turns_of(curve), 3, axis=0), axis=1)
        excess = np.zeros(0) if curve.closed else 3 * (turns - np.median(turns))
        corners, _ = find_peaks(excess, MIN_CORNER_RAD, distance=MIN_ARM_NODES)
        sharpness = np.linalg.norm(turns_of(curve), axis=1)
        corners = [k - 1 + sharpness[k - 1 : k + 2].argmax() for k in corners]
        last = len(curve.nodes) - 1
        limits = [0, *(k for k in corners if MIN_ARM_NODES <= k <= last - MIN_ARM_NODES), last]
        pieces += [curve.part(np.arange(start, stop + 1)) for start, stop in pairwise(limits)]
    return pieces
