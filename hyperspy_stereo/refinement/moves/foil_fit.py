"""Fits the foil under given lines: its exit face and bending, and how it is imaged."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.refinement.foil import Foil
from hyperspy_stereo.refinement.objective import (
    BENDING_MRAD,
    CORRELATED_POSITIONS,
    SETTINGS,
    State,
)
from hyperspy_stereo.refinement.views import scan_positions

PROBE_SIGMAS = 0.1  # of the priors: the steps of finite differences


def with_centred_band(state: State) -> State:
    """Try the middle of the band on either side of where the calibration has it."""
    fit, model = state.fit, state.model
    shifts = BENDING_MRAD * np.outer(np.linspace(-1, 1, 5), model.foil.degrees == 0)
    models = [model.with_foil(bending=model.foil.bending + shift) for shift in shifts]
    data = fit.whitened(fit.measurement.data)

    def likeness(trial: np.ndarray) -> float:
        return float(np.sum(trial * data) / (np.linalg.norm(trial) + 1e-9))

    trials = (fit.whitened(fit.simulated) + fit.change_by(each) for each in models)
    return state.changed(model=models[np.argmax([likeness(trial) for trial in trials])])


def with_fitted_foil(state: State) -> State:
    """Take one step of Gauss and Newton for the exit face, the bending and the `SETTINGS`."""
    fit, model, foil, problem = state.fit, state.model, state.model.foil, state.problem
    basis = foil.basis(scan_positions(model.views.shape, model.views.step)).astype(np.float32)
    # For each attribute: its departures from what the prior expects, and their sigmas.
    unknowns = {
        "bottom": (foil.bottom - problem.traced_foil.bottom, problem.exit_face_sigma),
        "bending": (foil.bending, problem.bending_sigma),
    }
    for name, (sigma, _, _) in SETTINGS.items():
        unknowns[name] = np.array([getattr(foil, name) - getattr(Foil, name)]), np.array([sigma])

    responses = []
    for name, (_, sigmas) in unknowns.items():
        size = PROBE_SIGMAS * sigmas[0]
        probe = size if name in SETTINGS else size * (foil.degrees == 0)
        probed = model.with_foil(**{name: getattr(foil, name) + probe})
        responses.append(fit.change_by(probed) / size)
    responses.append(fit.whitened(fit.simulated))  # the gain follows
    sizes = [*(len(sigmas) for _, sigmas in unknowns.values()), 1]
    departure, sigma = np.concatenate([*map(np.array, unknowns.values()), [[0], [np.inf]]], axis=1)

    # The derivative of each number is one of the responses times one function of the basis.
    owner, functions = np.repeat(range(len(sizes)), sizes), np.hstack([basis[:, :n] for n in sizes])
    by_position = np.stack(responses, axis=1)
    products = by_position @ by_position.swapaxes(1, 2)
    normal = np.array(
        [functions[:, k] @ (products[:, owner[k], owner] * functions) for k in range(len(owner))]
    )
    force = np.sum((by_position @ fit.residual[..., None])[:, owner, 0] * functions, axis=0)
    precision = CORRELATED_POSITIONS / sigma**2
    normal = normal + np.diag(precision)
    step = np.linalg.lstsq(normal, force - precision * departure, rcond=None)[0]

    steps = dict(zip(unknowns, np.split(step, np.cumsum(sizes)), strict=False))
    changes = {name: getattr(foil, name) + steps[name] for name in unknowns}
    for name, (_, lowest, highest) in SETTINGS.items():
        changes[name] = float(changes[name].clip(lowest, highest)[0])
    return state.changed(model=model.with_foil(**changes))
