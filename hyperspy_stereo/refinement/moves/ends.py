"""Open ends: a dislocation goes on until it meets another, a face, or the border of the scan."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.geometry.polyline import arc_length, evenly
from hyperspy_stereo.refinement.curves import (
    FINE_STEP_NM,
    Curve,
    end_direction,
    normals_of,
    turn_cost,
    unit,
)
from hyperspy_stereo.refinement.foil import NODE_SPACING_NM
from hyperspy_stereo.refinement.glide import MIN_NODES, GlidePlane
from hyperspy_stereo.refinement.judging import Judge
from hyperspy_stereo.refinement.misfit import Fit
from hyperspy_stereo.refinement.moves.relaxation import relaxed

GROWTH_NODES, MAX_GROWTHS = 4, 4
# Turns of a continuation in rad: sideways at each of its nodes, and in depth at the first.
SIDEWAYS_TURNS, DEEP_TURNS = (0.08, 0.22), (0.18, 0.45)
GROWTH_WINDOW_NM = 18.0
MIN_COMPLETED_NM, MAX_COMPLETION_NM = 50.0, 200.0
COMPLETION_CUTS = (0, 3)  # nodes that are taken off an end first
EXTRAPOLATED_NODES = 9
MAX_OUTSIDE = 0.4  # of its slip plane, up to which a line is continued in that plane
KEPT_CURVATURE = 0.8  # fraction of that of an end, which is noisy
CURVATURE_CHANGES = np.array([-0.003, 0.0, 0.003])  # 1/nm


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
    tip, direction = outwards[-1], end_direction(outwards)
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
            prices = judge.growth + judge.temperature * turn_cost(np.array(side_turn))
            contrast = np.bincount(window.nearest(middles), trial.costs, len(middles))
            costs = contrast + judge.depth_costs(middles) + prices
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
    bends = 2 * KEPT_CURVATURE * (curvature @ sideways) + CURVATURE_CHANGES
    return [straight, *(onward(direction, bend * sideways) for bend in bends)]
