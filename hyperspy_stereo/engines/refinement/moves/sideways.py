"""Moves the nodes of a line sideways, by a step of Gauss and Newton."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.engines.refinement.objective import CORRELATED_POSITIONS, State
from hyperspy_stereo.engines.refinement.prior import sideways_precision
from hyperspy_stereo.engines.refinement.tracks import Track
from hyperspy_stereo.runtime.solvers import solve_symmetric

PROBE_NM = 0.7  # of finite differences
MAX_STEP_NM = 2.0  # contrast is linear in no larger move


def moved_sideways(state: State, number: int) -> Track:
    """Return a track whose image lies where the scan has it."""
    track = state.tracks[number]
    if not track.orders.any():
        return track
    window, pooling = state.window(number)
    probe = state.curves_of(track.moved(sideways=PROBE_NM))
    response = (window.contrast_of(probe) - window.present) / PROBE_NM
    stiffness = np.square(response).sum(axis=1) @ pooling / CORRELATED_POSITIONS
    force = np.sum(response * (window.residual - window.present), axis=1) @ pooling
    precision = sideways_precision(len(force))
    step = solve_symmetric(
        np.diag(stiffness) + precision, force / CORRELATED_POSITIONS - precision @ track.sideways
    )
    return track.moved(sideways=step.clip(-MAX_STEP_NM, MAX_STEP_NM))
