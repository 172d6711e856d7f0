"""Fits the foil under given lines: its exit face and bending, and how it is imaged."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache

import numpy as np

from hyperspy_stereo.engines.refinement.misfit import Fit
from hyperspy_stereo.engines.refinement.model import BENDING_MRAD, Model
from hyperspy_stereo.engines.refinement.objective import CORRELATED_POSITIONS, State, imaging_prior
from hyperspy_stereo.engines.refinement.views import scan_positions
from hyperspy_stereo.runtime.threads import in_threads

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
    """Take one step of Gauss and Newton for the exit face, the bending and the settings."""
    problem = state.problem
    exit_face = state.model.foil.bottom - problem.traced_foil.bottom, problem.exit_face_sigma
    prior = {"bottom": exit_face, **imaging_prior(state.model)}
    linearised = LinearisedFoil(state.fit, {name: sigmas for name, (_, sigmas) in prior.items()})
    departure, sigma = np.concatenate([*map(np.array, prior.values()), [[0], [np.inf]]], axis=1)
    precision = CORRELATED_POSITIONS / sigma**2
    normal = linearised.normal + np.diag(precision)
    step = np.linalg.lstsq(normal, linearised.force - precision * departure, rcond=None)[0]
    return state.changed(model=step_foil(state.model, list(prior), step))


class LinearisedFoil:
    """The normal equations of a fit for some attributes of its foil, and last for its gain.

    `sigmas` has the prior standard deviations of the numbers of each attribute.
    """

    def __init__(self, fit: Fit, sigmas: dict[str, np.ndarray]) -> None:
        model, foil = fit.model, fit.model.foil
        basis = foil.basis(scan_positions(model.views.shape, model.views.step)).astype(np.float32)

        def derivative_by(name: str) -> tuple[np.ndarray, np.ndarray]:
            size = PROBE_SIGMAS * sigmas[name][:2].min()
            probe = size if name in model.settings else size * (foil.degrees == 0)
            probed = model.with_foil(**{name: getattr(foil, name) + probe})
            return fit.change_by(probed, changes_waves=name != "blur") / size, basis[
                :, : len(sigmas[name])
            ]

        by_gain = fit.whitened(fit.simulated), basis[:, :1]
        #: The derivative by each number is a response (N, R) times one of some functions (N, K).
        self.derivatives = [*in_threads(derivative_by, sigmas), by_gain]
        self.normal = np.block(
            [[_product(*one, *other) for other in self.derivatives] for one in self.derivatives]
        )
        forces = [_product(*one, fit.residual, basis[:, :1]) for one in self.derivatives]
        self.force = np.vstack(forces)[:, 0]


def step_foil(model: Model, names: Sequence[str], step: np.ndarray) -> Model:
    """Add the numbers of a `step` to some attributes of the foil, in their order."""
    changes, first = {}, 0
    for name in names:
        value = getattr(model.foil, name)
        changes[name] = value + step[first : first + np.size(value)]
        first += np.size(value)
        if name in model.settings:
            _, lowest, highest = model.settings[name]
            changes[name] = float(changes[name].clip(lowest, highest)[0])
    return model.with_foil(**changes)


def _product(
    images: np.ndarray, functions: np.ndarray, other_images: np.ndarray, other_functions: np.ndarray
) -> np.ndarray:
    """Return the scalar products (K, L) of images (N, R) times functions (N, K), and of others."""
    by_position = np.einsum("nr,nr->n", images, other_images)
    return functions.T @ (by_position[:, None] * other_functions)
