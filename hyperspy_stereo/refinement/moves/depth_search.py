"""Finds depth and sign anew where a curve fits badly: its contrast repeats, so small steps cannot.

The curve is simulated at many depths and with each sign. Dynamic programming then finds the
smoothest way through these, which may break the curve or leave parts out.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np
from scipy.interpolate import CubicSpline
from scipy.ndimage import binary_dilation, gaussian_filter1d

from hyperspy_stereo.refinement.beams import DEPTHS_PER_EXTINCTION
from hyperspy_stereo.refinement.curves import Curve, turn_cost
from hyperspy_stereo.refinement.glide import MIN_NODES, GlidePlane
from hyperspy_stereo.refinement.judging import START_SIGMA_NM, Judge, node_support
from hyperspy_stereo.refinement.misfit import Fit, Trial, Window
from hyperspy_stereo.refinement.moves.relaxation import relaxed

MAX_DEPTH_STEP_NM = 16.0
MIN_SUPPORT = 0.65  # below it a node is searched for
MIN_SUPPORT_FOR_SIGN = 0.45  # below it other signs are tried too
SMOOTH_TURN_RAD = 0.25  # what the curve's own turns count for at most
SMOOTHNESS = 2.0  # the table knows nothing of slopes, so that turns cost more than in the fit
MIN_NORMAL_Z = 0.15  # a steeper plane says nothing of depths
MAX_PLANE_DISTANCE_NM = 14.0  # mean, in depth, from which a curve is laid into a slip plane
SURE_SUPPORT = 1.0  # above it a line in its slip plane is not tried at other depths
SIGN_SPAN = 0.45  # extinction distances, within which a line of the other sign is tried
MIN_AGREEING = 0.7  # fraction of nodes at the depth of the start; below it other planes are tried
MIN_HOP = 0.3  # extinction distances; nearer depths are found by relaxing
HOP_ALLOWANCES = (0.4, 0.08)  # fractions of its energy that a relaxation may still gain a rival
ABSENT = -1


def search_depths(
    fit: Fit, curve: Curve, judge: Judge, span: float, vectors: Sequence[np.ndarray]
) -> None:
    """Replace a curve by the best one within `span` nm in depth, if that is better.

    `vectors` has a Burgers vector for each possible g.b. A curve that is not in the fit is a
    proposal, whose good parts are added.
    """
    is_new = curve not in fit.curves
    replacing = [] if is_new else [curve]
    step = fit.model.views.step
    window = fit.window(curve.sampled(step), replacing)
    if window is None:
        return
    as_it_is = window.trial([curve]) if is_new else window.current
    support = np.zeros(len(curve.nodes)) if is_new else node_support(window, as_it_is)
    is_doubtful = (support < MIN_SUPPORT) & fit.model.foil.contains(curve.nodes, -2.0)
    if not is_doubtful.any():
        return
    is_free = binary_dilation(is_doubtful, iterations=2)
    if not is_free[window.nearest(curve.nodes)].any():  # others hide these nodes of a steep line
        return

    variants = [curve]
    if support[is_doubtful].min() < MIN_SUPPORT_FOR_SIGN:
        order = round(curve.burgers @ fit.model.row.g)
        others = [b for b in vectors if round(b @ fit.model.row.g) != order]
        variants += [replace(curve, burgers=b, splitting=None) for b in others]
        variants += [replace(each, burgers=-each.burgers, splitting=None) for each in variants]
    offsets, costs = _cost_table(window, variants, is_free, span)
    present = np.bincount(window.nearest(curve.nodes), as_it_is.costs, len(is_free))
    costs[~is_free] = np.inf
    costs[~is_free, 0, len(offsets) // 2] = present[~is_free]
    at_depths = curve.nodes[:, None] + offsets[:, None] * (0, 0, 1)
    is_inside = fit.model.foil.contains(at_depths.reshape(-1, 3)).reshape(at_depths.shape[:2])
    costs += (judge.depth_costs(at_depths) * is_inside)[:, None]

    pieces = []
    for variant, indices, levels in _cheapest_way(costs, curve, offsets, judge):
        shifts = gaussian_filter1d(offsets[levels], 0.6, mode="nearest")
        piece = variants[variant].part(indices).moved(shifts[:, None] * (0, 0, 1))
        if piece.burgers @ fit.model.row.g < 0:
            piece = replace(piece.opposite(), burgers=-piece.burgers)
        pieces.append(fit.model.foil.without_deep_tails(piece))
    is_same = len(pieces) == 1 and np.array_equal(pieces[0].nodes, curve.nodes)
    if is_same and not is_new and pieces[0].burgers is curve.burgers:
        return
    trial = relaxed(window, window.trial(fit.model.foil.tidy(pieces)))
    if judge.cost(trial) < judge.cost(window.current):
        window.accept(trial)


def hop(fit: Fit, curve: Curve, judge: Judge, span: float, vectors: Sequence[np.ndarray]) -> None:
    """Try a whole curve in its slip plane at other depths within `span` nm, and with other signs.

    An extinction distance higher or lower a line looks nearly the same. That it is wrong shows
    only when both have been relaxed.
    """
    window = fit.window_of(curve)
    if window is None:
        return
    is_planar = GlidePlane.of(curve.nodes, fit.model.glide_normals).outside.max() < 0.5
    if is_planar and -window.current.cost > SURE_SUPPORT * window.current.energy:
        return
    laid = _laid_into_plane(curve, fit.model.glide_normals)
    offsets = _offsets(fit, span)
    moves = laid.nodes[:, 2] - curve.nodes[:, 2] + offsets[:, None]
    offsets = offsets[np.abs(moves).max(axis=1) > MIN_HOP * fit.model.row.extinction]
    rivals = [_best_rival(window, [laid], offsets, judge), sign_rival(window, judge, vectors)]
    agreeing = np.mean(np.abs(judge.start.offsets(curve.nodes)) < START_SIGMA_NM)
    if agreeing < MIN_AGREEING:  # a straight line lies in other planes as well
        others = [
            each
            for other in _in_each_plane(curve, fit.model.glide_normals)
            if np.abs(other.nodes - laid.nodes)[:, 2].mean() > MAX_PLANE_DISTANCE_NM / 2
            if np.ptp(other.nodes[:, 2]) < fit.model.foil.thickness
            for each in (other, other.opposite())
        ]
        near = _offsets(fit, SIGN_SPAN * fit.model.row.extinction)
        rivals.append(_best_rival(window, others, near, judge))
    best = min(window.current, *rivals, key=judge.cost)
    window.accept(best)


def sign_rival(window: Window, judge: Judge, vectors: Sequence[np.ndarray]) -> Trial:
    """Return the best curve with another sign or size of g.b in place of the window's."""
    (curve,) = window.replacing
    g = window.fit.model.row.g
    plain = replace(curve, splitting=None)
    rivals = [replace(plain.opposite(), burgers=b) for b in vectors]
    rivals += [replace(plain, burgers=b) for b in vectors if abs((b - curve.burgers) @ g) > 0.5]
    offsets = _offsets(window.fit, SIGN_SPAN * window.fit.model.row.extinction)
    return _best_rival(window, rivals, offsets, judge)


def _best_rival(window: Window, curves: list[Curve], offsets: np.ndarray, judge: Judge) -> Trial:
    """Return the best of some curves at some `offsets` in depth; relaxed, if it stands a chance."""
    foil = window.fit.model.foil
    # A tail would run out of the window, where it costs nothing.
    moved = (curve.moved(np.array([0, 0, z])) for curve in curves for z in offsets)
    rivals = [foil.tidy([foil.without_deep_tails(curve)]) for curve in moved]
    if not rivals:
        return window.current
    trial = min(window.trials(rivals), key=judge.cost)
    for allowance in HOP_ALLOWANCES:
        if judge.cost(trial) < judge.cost(window.current) + allowance * window.current.energy:
            trial = relaxed(window, trial)
    return trial


def _laid_into_plane(curve: Curve, normals: np.ndarray) -> Curve:
    """Return a curve with the depths of the nearest slip plane, unless that is far or steep."""
    plane = GlidePlane.of(curve.nodes, normals)
    if plane.outside.mean() < 0.55 and len(curve.nodes) > 2 * MIN_NODES:
        if abs(plane.normal[2]) < MIN_NORMAL_Z:
            return curve
        return curve.moved(np.outer(plane.offsets / -plane.normal[2], (0, 0, 1)))
    options = _in_each_plane(curve, normals)
    distances = [np.abs(each.nodes - curve.nodes)[:, 2].mean() for each in options]
    if min(distances, default=np.inf) > MAX_PLANE_DISTANCE_NM:
        return curve
    return options[int(np.argmin(distances))]


def _in_each_plane(curve: Curve, normals: np.ndarray) -> list[Curve]:
    """Return a curve with the depths that each slip plane gives it, but for the steep ones."""
    normals = normals[np.abs(normals[:, 2]) > MIN_NORMAL_Z]
    heights = normals @ curve.nodes.T / normals[:, 2:]
    return [curve.moved(np.outer(np.median(row) - row, (0, 0, 1))) for row in heights]


def _offsets(fit: Fit, span: float) -> np.ndarray:
    spacing = min(fit.model.row.extinction / DEPTHS_PER_EXTINCTION, MAX_DEPTH_STEP_NM)
    n_each_side = round(span / spacing)
    return spacing * np.arange(-n_each_side, n_each_side + 1)


def _cost_table(
    window: Window, variants: list[Curve], is_free: np.ndarray, span: float
) -> tuple[np.ndarray, np.ndarray]:
    """Return offsets (K,) in depth, and the cost (nodes, variants, K) of the free nodes at each."""
    nodes = variants[0].nodes
    in_part = is_free[window.nearest(nodes)]
    part = window if in_part.mean() > 0.8 else window.part(in_part)
    owner = part.nearest(nodes)
    offsets = _offsets(window.fit, span)
    alternatives = [[each.moved(np.array([0, 0, z]))] for each in variants for z in offsets]
    costs = [np.bincount(owner, trial.costs, len(nodes)) for trial in part.trials(alternatives)]
    table = np.reshape(np.transpose(costs), (len(nodes), len(variants), -1))
    fine_offsets = np.linspace(offsets[0], offsets[-1], 2 * len(offsets) - 1)
    return fine_offsets, CubicSpline(offsets, table, axis=2)(fine_offsets)


def _cheapest_way(
    costs: np.ndarray, curve: Curve, offsets: np.ndarray, judge: Judge
) -> list[tuple[int, np.ndarray, np.ndarray]]:
    """Return the variant, the nodes and their levels in `offsets` of each piece of the best way.

    A state is a variant with the levels of the last two nodes, so that turns can be priced.
    """
    n_nodes, n_variants, n_levels = costs.shape
    steps = np.diff(curve.nodes, axis=0)
    rises = steps[:, 2, None, None] + offsets - offsets[:, None]
    runs = np.maximum(np.hypot(steps[:, 0], steps[:, 1]), 2.0)[:, None, None]
    inclinations = np.arctan2(rises, runs)  # (steps, level before, level after)
    rounding = (offsets[1] - offsets[0]) / 2 / np.linalg.norm(steps, axis=1).mean()
    weight = SMOOTHNESS * judge.temperature

    def end_price(node: int) -> float:
        is_end = {0: curve.tails[0], n_nodes - 1: curve.tails[1]}.get(node, False)
        return 0.0 if is_end or (curve.closed and node in (0, n_nodes - 1)) else judge.open_end

    # `finished[i]` is the least cost of the nodes before i, with no piece left open.
    finished, last_state = np.zeros(n_nodes + 1), np.full(n_nodes + 1, ABSENT)
    totals = np.full((n_variants, n_levels, n_levels), np.inf)
    origins = np.full((n_nodes, *totals.shape), ABSENT)
    for node in range(1, n_nodes):
        turns = np.abs(inclinations[node - 1] - inclinations[max(node - 2, 0)][:, :, None])
        present_turn = abs(inclinations[node - 1, 0, 0] - inclinations[max(node - 2, 0), 0, 0])
        turns = np.minimum(turns, np.abs(turns - present_turn) + SMOOTH_TURN_RAD)
        continued = totals[..., None] + weight * turn_cost(np.maximum(turns - rounding, 0))
        begun = (finished[node - 1] + end_price(node - 1) + costs[node - 1])[:, :, None]
        first_turn = inclinations[node - 1] - inclinations[node - 1, 0, 0]
        begun = begun + 0.5 * weight * turn_cost(first_turn)
        best = continued.min(axis=1)
        origins[node] = np.where(best < begun, continued.argmin(axis=1), ABSENT)
        totals = np.minimum(best, begun) + costs[node][:, None]
        finished[node + 1] = min(finished[node], totals.min() + end_price(node))
        if finished[node + 1] < finished[node]:
            last_state[node + 1] = totals.argmin()

    pieces, node = [], n_nodes - 1
    while node > 0:
        if last_state[node + 1] != ABSENT:
            variant, before, level = np.unravel_index(last_state[node + 1], totals.shape)
            levels = [level, before]
            while (origin := origins[node, variant, levels[-1], levels[-2]]) != ABSENT:
                levels.append(origin)
                node -= 1
            node -= 1
            pieces.append((int(variant), node + np.arange(len(levels)), np.array(levels[::-1])))
        node -= 1
    return pieces
