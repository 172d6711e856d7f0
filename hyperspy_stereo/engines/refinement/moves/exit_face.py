"""Finds the exit face, without simulating a view.

The tables give each node's height above that face, and the U-Net its depth. The lines are summed
out, and the evidence of their chains is maximised.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from hyperspy_stereo.engines.refinement.chain import log_evidence_of
from hyperspy_stereo.engines.refinement.model import Model
from hyperspy_stereo.engines.refinement.moves.depth_table import DepthTable
from hyperspy_stereo.engines.refinement.objective import Problem
from hyperspy_stereo.runtime.threads import in_threads

MAX_STEPS = 3.0  # of half a sigma of the prior each; a parabola through the costs holds no further


def tuned_plane(problem: Problem, tables: Sequence[DepthTable], bottom: np.ndarray) -> np.ndarray:
    """Move and tilt a `Foil.bottom` to where whole lines suit it best; one number after another."""

    def cost(face: np.ndarray) -> float:
        def evidence(number: int) -> float:
            prior = problem.priors[number]
            log_density = prior.at_nodes(face) + tables[number].at(prior, face)
            return log_evidence_of(log_density, prior.steps)

        total = sum(in_threads(evidence, range(len(tables))))
        return problem.exit_face_cost(face) - total

    lowest = cost(bottom)
    for step in np.diag(problem.exit_face_sigma / 2)[:3]:
        higher, lower = cost(bottom - step), cost(bottom + step)
        curvature = max(higher + lower - 2 * lowest, 1 / 4)  # at least that of the prior
        vertex = np.clip((higher - lower) / (2 * curvature), -MAX_STEPS, MAX_STEPS)
        costs = {0.0: lowest, -1.0: higher, 1.0: lower, vertex: cost(bottom + vertex * step)}
        best = min(costs, key=costs.__getitem__)
        bottom, lowest = bottom + best * step, costs[best]
    return bottom


def with_exit_face(model: Model, bottom: np.ndarray) -> Model:
    """Return a model with another exit face, and the thickness for which the tables hold."""
    foil = model.foil
    return model.with_foil(top=bottom - foil.thickness * (foil.degrees == 0), bottom=bottom)
