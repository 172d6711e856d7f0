"""Moves the nodes of curves to where their contrast fits best, by Gauss-Newton steps."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy.linalg import block_diag

from hyperspy_stereo.refinement.curves import (
    TURN_COST,
    USUAL_TURN_RAD,
    Curve,
    bending_cost,
    normals_of,
    turns_of,
)
from hyperspy_stereo.refinement.glide import GlidePlane
from hyperspy_stereo.refinement.misfit import Fit, Trial, Window

# Lengths are given sideways and in depth; a node of a steep line gets something in between.
PROBE_NM = np.array([0.6, 1.5])  # of finite differences
MAX_MOVE_NM = np.array([2.5, 9.0])
DAMPING = 0.04  # fraction of the stiffness of a node that holds it where it is
N_STEPS = 2
STEP_FRACTIONS = (1.0, 0.4)
MIN_GAIN = 10.0  # chi squared; a step that gains less is the last


class Linearised:
    """How the contrast of some curves changes as each node moves in the two directions across it.

    Every second node is moved at once, and what changes near each of them is put down to it.
    """

    def __init__(self, window: Window, trial: Trial) -> None:
        nodes = np.vstack([curve.nodes for curve in trial.curves])
        tangents = np.vstack([curve.tangents for curve in trial.curves])
        self.directions = np.stack(normals_of(tangents), axis=1)  # (n, 2, 3)
        probes = self.lengths(PROBE_NM)
        groups = np.arange(len(nodes)) % 2
        moves = [(group, way) for group in (0, 1) for way in (0, 1)]
        shifts = probes[..., None] * self.directions
        moved = [
            _moved(trial.curves, shifts[:, way] * (groups == group)[:, None])
            for group, way in moves
        ]

        self.parameters = np.empty((len(window.residual), len(moves)), int)
        self.responses = np.empty((len(moves), *trial.contrast.shape), np.float32)
        for k, ((group, way), probe) in enumerate(zip(moves, window.trials(moved), strict=True)):
            members = np.flatnonzero(groups == group)
            node = members[window.nearest(nodes[members])]
            self.parameters[:, k] = 2 * node + way
            self.responses[k] = (probe.contrast - trial.contrast) / probes[node, way, None]
        self.stiffness = np.zeros((2 * len(nodes), 2 * len(nodes)))
        by_position = self.responses.swapaxes(0, 1)
        products = by_position @ by_position.swapaxes(1, 2)
        np.add.at(self.stiffness, (self.parameters[:, :, None], self.parameters[:, None]), products)

    def lengths(self, sideways_and_deep: np.ndarray) -> np.ndarray:
        """Return the length (n, 2) along each direction that is one unit sideways or in depth."""
        return 1 / np.linalg.norm(self.directions / sideways_and_deep[[0, 0, 1]], axis=2)

    def forces(self, residual: np.ndarray) -> np.ndarray:
        """Return half the fall of chi squared per nm (2 n,), for a residual of the window."""
        projections = np.einsum("knv,nv->nk", self.responses, residual)
        return np.bincount(self.parameters.ravel(), projections.ravel(), len(self.stiffness))

    def change(self, moves: np.ndarray) -> np.ndarray:
        """Return how the contrast (n, V) changes by some moves (2 n,) in nm."""
        return np.einsum("knv,nk->nv", self.responses, moves[self.parameters].astype(np.float32))

    def with_shape(self, curves: Sequence[Curve], fit: Fit) -> tuple[np.ndarray, np.ndarray]:
        """Return the stiffness with that of `shape_cost`, and the forces of that cost."""
        second = block_diag(*map(_second_differences, curves))
        # Turns (3 n) per nm of each move (2 n).
        turning = np.einsum("ij,jwc->icjw", second, self.directions).reshape(3 * len(second), -1)
        turns = np.vstack([turns_of(curve) for curve in curves])
        softening = np.hypot(1, np.linalg.norm(turns, axis=1) / USUAL_TURN_RAD).repeat(3)
        weighted = turning.T * TURN_COST / (2 * USUAL_TURN_RAD**2 * softening)
        stiffness, forces = weighted @ turning, -weighted @ turns.ravel()

        planes = [GlidePlane.of(curve.nodes, fit.model.glide_normals) for curve in curves]
        normals = np.vstack([np.tile(plane.normal, (len(plane.offsets), 1)) for plane in planes])
        leaving = block_diag(*np.einsum("nwc,nc->nw", self.directions, normals))
        # A plane moves along with the mean of its nodes.
        springs = [np.diag(k) - np.outer(k, k) / k.sum() for k in (p.stiffness for p in planes)]
        weighted = leaving.T @ block_diag(*springs)
        stiffness += weighted @ leaving
        forces -= weighted @ np.concatenate([plane.offsets for plane in planes])

        held = DAMPING * np.diag(self.stiffness) + 1 / self.lengths(MAX_MOVE_NM).ravel() ** 2
        stiffness = self.stiffness + fit.temperature * stiffness + np.diag(held)
        return stiffness, fit.temperature * forces


def shape_cost(curves: Sequence[Curve], fit: Fit) -> float:
    """Return what curves pay for their turns and for leaving their slip planes."""
    planes = (GlidePlane.of(curve.nodes, fit.model.glide_normals) for curve in curves)
    return fit.temperature * (sum(map(bending_cost, curves)) + sum(plane.cost for plane in planes))


def relaxed(window: Window, trial: Trial) -> Trial:
    """Return a trial after some steps, which all use the same derivatives."""
    if not trial.curves:
        return trial
    linear = Linearised(window, trial)
    limits = linear.lengths(MAX_MOVE_NM)

    def cost(each: Trial) -> float:
        return each.cost + shape_cost(each.curves, window.fit)

    for _ in range(N_STEPS):
        stiffness, shape_forces = linear.with_shape(trial.curves, window.fit)
        forces = linear.forces(window.residual - trial.contrast) + shape_forces
        moves = np.linalg.solve(stiffness, forces)
        if moves @ forces < MIN_GAIN * window.fit.temperature:
            break
        moves = np.clip(moves.reshape(-1, 2), -limits, limits)
        shifts = np.einsum("nw,nwc->nc", moves, linear.directions)
        for fraction in STEP_FRACTIONS:
            stepped = window.trial(_moved(trial.curves, fraction * shifts))
            if cost(stepped) < cost(trial):
                trial = stepped
                break
        else:
            break
    return trial


def relax_all(fit: Fit, drop_harmful: bool = False) -> Fit:
    """Relax one curve after the other; on request, drop those that then still raise the misfit."""
    for curve in list(fit.curves):
        if (window := fit.window_of(curve)) is not None:
            trial = relaxed(window, window.current)
            window.accept(window.trial([]) if drop_harmful and trial.cost > 0 else trial)
    return fit.of()


def _moved(curves: Sequence[Curve], shifts: np.ndarray) -> list[Curve]:
    ends = np.cumsum([len(curve.nodes) for curve in curves])
    return [curve.moved(part) for curve, part in zip(curves, np.split(shifts, ends), strict=False)]


def _second_differences(curve: Curve) -> np.ndarray:
    """Return the matrix (n, n) from small moves of the nodes in nm to their turns in rad."""
    identity = np.eye(len(curve.nodes))
    second = np.roll(identity, 1, axis=1) - 2 * identity + np.roll(identity, -1, axis=1)
    if not curve.closed:
        second[[0, -1]] = 0
    return second * (len(curve.points) - 1) / curve.length
