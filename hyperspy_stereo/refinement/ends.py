"""Open ends: a dislocation goes on until it meets another, a face, or the border of the scan."""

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

from hyperspy_stereo.geometry.polyline import arc_length, evenly
from hyperspy_stereo.refinement.curves import Curve, normals_of, turn_cost, turns_of, unit
from hyperspy_stereo.refinement.foil import FINE_STEP_NM, NODE_SPACING_NM
from hyperspy_stereo.refinement.glide import MIN_NODES, GlidePlane
from hyperspy_stereo.refinement.judging import Judge
from hyperspy_stereo.refinement.misfit import Fit
from hyperspy_stereo.refinement.relaxation import relaxed

DIRECTION_NM = 24.0  # of a curve that give the direction of its end
GROWTH_NODES, MAX_GROWTHS = 4, 4
# Turns of a continuation in rad: sideways at each of its nodes, and in depth at the first.
SIDEWAYS_TURNS, DEEP_TURNS = (0.08, 0.22), (0.18, 0.45)
GROWTH_WINDOW_NM = 18.0
MAX_GAP_NM, MAX_OVERLAP_NM = 110.0, 45.0
MAX_MISS_NM, MISS_PER_GAP = 8.0, 0.25  # sideways, between two ends that may be joined
DEPTH_WEIGHT = 0.3  # of a miss in depth, which is less well known
MIN_JOIN_COSINE = 0.5
MIN_CORNER_RAD, MIN_ARM_NODES = 0.5, 3
CORNER_GAP_NM = 30.0  # by which two ends may be prolonged to meet
MIN_COMPLETED_NM, MAX_COMPLETION_NM = 50.0, 200.0
COMPLETION_CUTS = (0, 3)  # nodes that are taken off an end first
EXTRAPOLATED_NODES = 9
MAX_OUTSIDE = 0.4  # of its slip plane, up to which a line is continued in that plane
CURVATURE_CHANGES = np.array([-0.003, 0.0, 0.003])  # 1/nm
CUT_BACK_NM = (6.0, 24.0)  # ends are often bent astray


def grow_ends(fit: Fit, judge: Judge) -> None:
    """Prolong every open end for as long as the views ask for it."""
    for curve in list(fit.curves):
        for end in () if curve.closed else (0, 1):
            for _ in range(MAX_GROWTHS):
                if curve.tails[end]:
                    break
                grown = _grown(fit, curve, end, judge)
                is_last = len(grown.nodes) - len(curve.nodes) < GROWTH_NODES - 1
                curve = grown
                if is_last:
                    break


def _grown(fit: Fit, curve: Curve, end: int, judge: Judge) -> Curve:
    """Put the best continuation of one end into the fit; return the curve as it then is."""
    outwards = curve.nodes if end else curve.nodes[::-1]
    tip, direction = outwards[-1], _last_direction(outwards)
    sideways, deep = normals_of(direction)
    plane = GlidePlane.of(outwards, fit.model.glide_normals)
    is_planar = (
        len(outwards) > MIN_NODES and plane.outside[-EXTRAPOLATED_NODES:].max() < MAX_OUTSIDE
    )
    if is_planar:
        direction = unit(direction - (direction @ plane.normal) * plane.normal)
        sideways = np.cross(plane.normal, direction)
    foil = fit.model.foil

    def continuation(side_turn: float, deep_turn: float) -> Curve:
        angles = side_turn * np.arange(1, GROWTH_NODES + 1)[:, None]
        steps = unit(np.cos(angles) * direction + np.sin(angles) * sideways + deep_turn * deep)
        nodes = np.vstack([tip, tip + NODE_SPACING_NM * steps.cumsum(axis=0)])
        outside = np.flatnonzero(~foil.contains(nodes[1:], -FINE_STEP_NM))
        nodes = nodes[: outside[0] + 2] if len(outside) else nodes
        return replace(curve, nodes=nodes, tails=(False, len(outside) > 0))

    def oriented(piece: Curve) -> Curve:
        return piece if end else piece.opposite()

    fan = [continuation(side * SIDEWAYS_TURNS[0], 0.0).sampled(6.0) for side in (-1.5, 0, 1.5)]
    window = fit.window(np.vstack(fan), radius=GROWTH_WINDOW_NM)
    if window is None:
        return curve
    options: dict[tuple[float, float], tuple[float, Curve]] = {}

    def attempt(turns: list[tuple[float, float]]) -> tuple[float, float]:
        pieces = [continuation(*each) for each in turns]
        trials = window.trials([oriented(piece)] for piece in pieces)
        for (side_turn, deep_turn), piece, trial in zip(turns, pieces, trials, strict=True):
            middles = (piece.nodes[1:] + piece.nodes[:-1]) / 2
            costs = np.bincount(window.nearest(middles), trial.costs, len(middles))
            costs += judge.depth_costs(middles) + judge.temperature * turn_cost(np.array(side_turn))
            costs += judge.growth
            totals = costs.cumsum() + 2 * judge.temperature * turn_cost(np.array(deep_turn))
            totals[-1] -= judge.open_end * piece.tails[1]
            options[side_turn, deep_turn] = totals.min(), piece.part(np.arange(totals.argmin() + 2))
        return min(options, key=lambda each: options[each][0])

    deep_turns = [0.0] if is_planar else [0.0, *np.outer((1, -1), DEEP_TURNS).ravel()]
    _, deep_turn = attempt([(0.0, turn) for turn in deep_turns])
    best = attempt([(turn, deep_turn) for turn in np.outer((1, -1), SIDEWAYS_TURNS).ravel()])
    cost, piece = options[best]
    if cost > -judge.noise:
        return curve
    added = window.trial([oriented(piece)])
    window.accept(added)
    nodes = np.vstack([outwards, piece.nodes[1:]])
    grown = oriented(replace(curve, nodes=nodes, tails=(curve.tails[1 - end], piece.tails[1])))
    fit.curves = [each for each in fit.curves if each not in (curve, *added.curves)] + [grown]
    return grown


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
    leaving, arriving = _last_direction(first.nodes), -_last_direction(second.nodes[::-1])
    cosine = float(leaving @ arriving)
    direction = unit(leaving + arriving)
    run = float(gap @ direction)
    miss = float(np.linalg.norm((gap - run * direction) * (1, 1, DEPTH_WEIGHT)))
    is_aligned = cosine > (-0.3 if first is second else MIN_JOIN_COSINE)
    if not is_aligned or run < -MAX_OVERLAP_NM or miss > MAX_MISS_NM + MISS_PER_GAP * abs(run):
        return np.inf
    return abs(run) + 5 * miss + 60 * (1 - cosine)


def _bridged(first: Curve, second: Curve, cut_back: float) -> Curve:
    """Return two curves as one, with a smooth bridge between their ends, which are cut back."""
    before, after = first.sampled(FINE_STEP_NM), second.sampled(FINE_STEP_NM)
    overlap = max((before[-1] - after[0]) @ _last_direction(before), 0.0)
    n_cut = int((overlap / 2 + cut_back) / FINE_STEP_NM)
    before = before[: max(len(before) - n_cut, 4)]
    if first is second:
        before = after = before[min(n_cut, len(before) - 4) :]
    else:
        after = after[min(n_cut, len(after) - 4) :]
    distance = np.linalg.norm(after[0] - before[-1])
    directions = distance * np.array([_last_direction(before), -_last_direction(after[::-1])])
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
        beyond = outwards[-1] + CORNER_GAP_NM * _last_direction(outwards)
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


def complete_ends(fit: Fit, judge: Judge) -> None:
    """Lead every open end on to a face or the border, in the plane of its line, if the views agree.

    Near the entrance face and behind other lines a dislocation shows too faintly to be followed
    step by step.
    """
    for curve in sorted(fit.curves, key=lambda each: -each.length):
        for end in () if curve.closed or curve.length < MIN_COMPLETED_NM else (0, 1):
            curve = _completed(fit, curve, end, judge)


def _completed(fit: Fit, curve: Curve, end: int, judge: Judge) -> Curve:
    """Put the best way out of the foil of one end into the fit; return the curve as it then is."""
    foil = fit.model.foil
    outwards = curve if end else curve.opposite()
    options = []
    is_in_plane = GlidePlane.of(outwards.nodes, fit.model.glide_normals).outside < 0.3
    n_astray = int(is_in_plane[::-1].argmax())
    cuts = set() if outwards.tails[1] else set(COMPLETION_CUTS)
    if n_astray > 1 and is_in_plane.sum() > MIN_NODES:
        cuts = {0 if cuts else n_astray + 1, n_astray + 1}
    for n_cut in (n for n in sorted(cuts) if len(curve.nodes) - n >= 4):
        kept = outwards.nodes[: len(curve.nodes) - n_cut]
        for onward in _extrapolations(kept, fit.model.glide_normals):
            outside = np.flatnonzero(~foil.contains(onward, -FINE_STEP_NM))
            if len(outside):
                nodes = np.vstack([kept, onward[: outside[0] + 1]])
                option = replace(outwards, nodes=nodes, tails=(outwards.tails[0], True))
                options.append(option if end else option.opposite())
    if not options:
        return curve
    n_same = max(len(curve.nodes) - max(cuts) - 1, 0)
    changed = [(each.nodes if end else each.nodes[::-1])[n_same:] for each in (curve, *options)]
    points = np.vstack([evenly(nodes, fit.model.views.step) for nodes in changed])
    window = fit.window(points, [curve])
    if window is None:
        return curve
    trial = min(window.trials([option] for option in options), key=judge.cost)
    trial = relaxed(window, relaxed(window, trial))
    if judge.cost(trial) >= judge.cost(window.current):
        return curve
    window.accept(trial)
    return trial.curves[0]


def _extrapolations(nodes: np.ndarray, glide_normals: np.ndarray) -> list[np.ndarray]:
    """Return some smooth continuations of nodes (n, 3), in their slip plane if they have one."""
    recent = nodes[-EXTRAPOLATED_NODES:]
    arc = arc_length(recent)
    curvature, direction, _ = np.polyfit(arc - arc[-1], recent, 2)
    steps = NODE_SPACING_NM * np.arange(0.5, MAX_COMPLETION_NM / NODE_SPACING_NM)[:, None]

    def onward(first: np.ndarray, bend: np.ndarray) -> np.ndarray:
        return nodes[-1] + NODE_SPACING_NM * unit(unit(first) + steps * bend).cumsum(axis=0)

    straight = onward(recent[-1] - recent[0], np.zeros(3))
    plane = GlidePlane.of(nodes, glide_normals)
    if plane.outside[-EXTRAPOLATED_NODES:].mean() > MAX_OUTSIDE:
        return [straight, onward(direction, 2 * curvature), onward(direction, np.zeros(3))]
    direction -= (direction @ plane.normal) * plane.normal
    sideways = np.cross(plane.normal, unit(direction))
    bends = 2 * (curvature @ sideways) * 0.8 + CURVATURE_CHANGES
    return [straight, *(onward(direction, bend * sideways) for bend in bends)]


def _last_direction(points: np.ndarray) -> np.ndarray:
    fine = evenly(points[-16:], FINE_STEP_NM)
    return unit(fine[-1] - fine[max(len(fine) - 1 - int(DIRECTION_NM / FINE_STEP_NM), 0)])
