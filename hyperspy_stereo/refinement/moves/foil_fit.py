"""Fits the foil under given lines: its exit face and bending, and how it is imaged."""

from __future__ import annotations

from functools import cache

import numpy as np

from hyperspy_stereo.refinement.foil import Foil
from hyperspy_stereo.refinement.model import Model
from hyperspy_stereo.refinement.objective import (
    BENDING_MRAD,
    CORRELATED_POSITIONS,
    SETTINGS,
    State,
)
from hyperspy_stereo.refinement.views import scan_positions
from hyperspy_stereo.threads import in_threads

PROBE_SIGMAS = 0.1  # of the priors: the steps of finite differences


def with_centred_band(state: State) -> State:
    """Try the middle of the band on either side of where the calibration has it.

    In a narrow disc the calibration may have taken an edge of the band for its middle.
    """
    fit, model = state.fit, state.model
    data, present = fit.whitened(fit.measurement.data), fit.whitened(fit.simulated)

    def shifted(mrad: float) -> Model:
        return model.with_foil(bending=model.foil.bending + mrad * (model.foil.degrees == 0))

    @cache
    def likeness(mrad: float) -> float:
        trial = present + fit.change_by(shifted(mrad)) if mrad else present
        return float(np.sum(trial * data) / (np.linalg.norm(trial) + 1e-9))

    half_width = 1e3 * model.row.band_width / 2
    best = 0.0
    for shifts in ([0, -half_width, half_width], BENDING_MRAD * np.linspace(-1, 1, 5)):
        trials = np.add(best, shifts).tolist()
        best = trials[np.argmax(in_threads(likeness, trials))]
    return state.changed(model=shifted(best))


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

    def response_to(name: str) -> np.ndarray:
        size = PROBE_SIGMAS * unknowns[name][1][:2].min()
        probe = size if name in SETTINGS else size * (foil.degrees == 0)
        probed = model.with_foil(**{name: getattr(foil, name) + probe})
        return fit.change_by(probed) / size

    responses = in_threads(response_to, unknowns)
    responses.append(fit.whitened(fit.simulated))  # the gain follows
    sizes = [*(len(sigmas) for _, sigmas in unknowns.values()), 1]
    departure, sigma = np.concatenate([*map(np.array, unknowns.values()), [[0], [np.inf]]], axis=1)

    # The derivative of each number is one of the responses times one function of the basis.
    derivatives = [(each, basis[:, :size]) for each, size in zip(responses, sizes, strict=True)]
    normal = np.block([[_product(*one, *other) for other in derivatives] for one in derivatives])
    force = np.vstack([_product(*one, fit.residual, basis[:, :1]) for one in derivatives])[:, 0]
    precision = CORRELATED_POSITIONS / sigma**2
    normal = normal + np.diag(precision)
    step = np.linalg.lstsq(normal, force - precision * departure, rcond=None)[0]

    steps = dict(zip(unknowns, np.split(step, np.cumsum(sizes)), strict=False))
    changes = {name: getattr(foil, name) + steps[name] for name in unknowns}
    for name, (_, lowest, highest) in SETTINGS.items():
        changes[name] = float(changes[name].clip(lowest, highest)[0])
    return state.changed(model=model.with_foil(**changes))


def _product(
    images: np.ndarray, functions: np.ndarray, other_images: np.ndarray, other_functions: np.ndarray
) -> np.ndarray:
    """Return the scalar products (K, L) of images (N, R) times functions (N, K), and of others."""
    by_position = np.einsum("nr,nr->n", images, other_images)
    return functions.T @ (by_position[:, None] * other_functions)
