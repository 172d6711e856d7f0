"""Finds the exit face, without simulating a view.

The tables give each node's height above that face, and the U-Net its depth. The lines are summed
out, and the evidence of their chains is maximised.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import product

import numpy as np

from hyperspy_stereo.refinement.chain import log_evidence_of
from hyperspy_stereo.refinement.model import Model
from hyperspy_stereo.refinement.moves.depths import DepthTable
from hyperspy_stereo.refinement.objective import Problem
from hyperspy_stereo.threads import in_threads

SEARCH_SIGMAS = 3.0  # of the prior, within which the face is looked for
LINE_EVIDENCE = 0.5  # the U-Net errs alike on neighbouring lines, so that each counts this much


def best_plane(
    problem: Problem, tables: Sequence[DepthTable], beliefs: Sequence[np.ndarray]
) -> np.ndarray:
    """Try all planes, and return the `Foil.bottom` that suits the nodes best, each by itself."""
    traced, sigma = problem.traced_foil, problem.exit_face_sigma[0]
    moves = sigma * np.linspace(-2 * SEARCH_SIGMAS, 2 * SEARCH_SIGMAS, 49)

    def evidence_of_nodes(number: int) -> np.ndarray:
        faces = traced.bottom + np.outer(moves, traced.degrees == 0)
        likelihoods = (np.exp(tables[number].at(problem.priors[number], face)) for face in faces)
        return np.log([(each * beliefs[number]).sum(axis=(1, 2)) + 1e-30 for each in likelihoods])

    evidence = np.hstack(in_threads(evidence_of_nodes, range(len(tables))))
    basis = np.vstack([prior.basis[:, :3] for prior in problem.priors])
    offsets = moves[np.abs(moves) <= SEARCH_SIGMAS * sigma]
    planes = np.array(list(product(offsets, offsets[::2], offsets[::2])))
    index = np.rint((planes @ basis.T - moves[0]) / (moves[1] - moves[0])).astype(int)
    totals = evidence[index.clip(0, len(moves) - 1), np.arange(len(basis))].sum(axis=1)
    best = (LINE_EVIDENCE * totals - np.square(planes / sigma).sum(axis=1) / 2).argmax()
    return traced.bottom + np.pad(planes[best], (0, len(traced.bottom) - 3))


def tuned_plane(problem: Problem, tables: Sequence[DepthTable], bottom: np.ndarray) -> np.ndarray:
    """Move and tilt a `Foil.bottom` to where whole lines suit it best; one number after another."""

    def cost(face: np.ndarray) -> float:
        def evidence(number: int) -> float:
            prior = problem.priors[number]
            log_density = prior.at_nodes(face) + tables[number].at(prior, face)
            return log_evidence_of(log_density, prior.steps)

        total = sum(in_threads(evidence, range(len(tables))))
        return problem.exit_face_cost(face) - LINE_EVIDENCE * total

    lowest = cost(bottom)
    for step in np.diag(problem.exit_face_sigma / 2)[:3]:
        higher, lower = cost(bottom - step), cost(bottom + step)
        curvature = max(higher + lower - 2 * lowest, 1 / 4)  # at least that of the prior
        vertex = np.clip((higher - lower) / (2 * curvature), -SEARCH_SIGMAS, SEARCH_SIGMAS)
        costs = {0.0: lowest, -1.0: higher, 1.0: lower, vertex: cost(bottom + vertex * step)}
        best = min(costs, key=costs.__getitem__)
        bottom, lowest = bottom + best * step, costs[best]
    return bottom


def with_exit_face(model: Model, bottom: np.ndarray) -> Model:
    """Return a model with another exit face; the entrance face shows too little to tilt alone."""
    return model.with_foil(top=np.r_[model.foil.top[0], bottom[1:]], bottom=bottom)
