"""Fits the foil under given lines: its faces and bending, and how it is imaged."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy.ndimage import correlate1d

from hyperspy_stereo.refinement.curves import Curve
from hyperspy_stereo.refinement.foil import Foil
from hyperspy_stereo.refinement.misfit import Fit
from hyperspy_stereo.refinement.model import Model

PRIOR_WEIGHT = 12.0  # chi squared of one standard deviation: errors of the model add to the noise
# Standard deviations of the polynomials by degree (0, 1, and higher), before the views are seen.
FACE_SIGMA_NM = (100.0, 30.0, 1.5)
THICKNESS_SIGMA_NM = (100.0, 4.0, 0.7)
BENDING_SIGMA_MRAD = (5.0, 3.0, 0.5)
COLUMN_BENDING_SIGMA_MRAD, SHIFT_SIGMA_NM = 1.0, 2.0
TILT_STEP_NM = 20.0
DERIVATIVE = np.array([1, -8, 0, 8, -1]) / 12
DEPTH_STEP_NM, BENDING_STEP_MRAD = 1.5, 0.2  # of finite differences
MAX_FACE_MOVE_NM = 8.0
STEP_FRACTIONS = (1.0, 0.35)
POSITIONS_PER_CHUNK = 2048


@dataclass(frozen=True)
class _Setting:
    """How far an attribute of `Foil` may depart from its default."""

    sigma: float
    limits: tuple[float, float]


SETTINGS = {
    "elastic": _Setting(0.07, (1 / 1.2, 1.2)),
    "absorptive": _Setting(0.1, (1 / 1.2, 1.2)),
    "angular_scale": _Setting(0.06, (0.75, 1.3)),
    "channelling": _Setting(0.5, (0.0, 1.0)),
    "astigmatism": _Setting(40.0, (-120.0, 120.0)),
    "plasmons": _Setting(0.2, (0.0, 0.8)),
    "blur": _Setting(0.15, (0.0, 0.6)),
}


@dataclass(frozen=True, eq=False)
class _Unknown:
    """K parameters that change the views by `response` (N, V) times a column of `basis` (N, K)."""

    response: np.ndarray
    basis: np.ndarray
    departure: np.ndarray  # (K,), from the values that are expected
    sigma: np.ndarray  # (K,)


def step_foil(fit: Fit, with_settings: bool = False) -> Fit:
    """Take one Gauss-Newton step for the foil; return a fit that is no worse.

    `with_settings` frees `SETTINGS` too.
    """
    unknowns = _unknowns(fit, with_settings)
    steps = _solve(unknowns, fit.residual)
    largest = max(np.abs(steps[name]).max() for name in ("faces", "thickness"))
    for fraction in STEP_FRACTIONS:
        scale = fraction * min(1.0, MAX_FACE_MOVE_NM / (largest + 1e-9))
        trial = fit.of(*_stepped(fit, {name: scale * step for name, step in steps.items()}))
        if trial.gained > fit.gained:
            return trial
    return fit


def _unknowns(fit: Fit, with_settings: bool) -> dict[str, _Unknown]:
    model, foil, views = fit.model, fit.model.foil, fit.model.views
    positions = views.step * np.argwhere(np.ones(views.shape, bool))[:, ::-1]
    basis, degree = foil.basis(positions), np.minimum(foil.degrees, 2)
    constant = np.eye(len(degree))[0]

    def response(size: float, **changes: np.ndarray | float) -> np.ndarray:
        return (fit.simulate(model.with_foil(**changes)) - fit.simulated) / size

    lower = response(DEPTH_STEP_NM, bottom=foil.bottom + DEPTH_STEP_NM * constant)
    bent = response(BENDING_STEP_MRAD, bending=foil.bending + BENDING_STEP_MRAD * constant)
    not_constant = 1 - constant
    thickness = foil.bottom - foil.top
    if model.entrance_spread:  # it is not known, and stays parallel to the exit face
        upper = np.zeros_like(lower)
    else:
        upper = response(DEPTH_STEP_NM, top=foil.top + DEPTH_STEP_NM * constant)
    unknowns = {
        "faces": _Unknown(
            upper + lower, basis, foil.bottom * not_constant, np.take(FACE_SIGMA_NM, degree)
        ),
        "thickness": _Unknown(
            -upper, basis, thickness * not_constant, np.take(THICKNESS_SIGMA_NM, degree)
        ),
        "bending": _Unknown(bent, basis, foil.bending, np.take(BENDING_SIGMA_MRAD, degree)),
    }

    def single(image: np.ndarray, departure: float, sigma: float) -> _Unknown:
        return _Unknown(image, basis[:, :1], np.array([departure]), np.array([sigma]))

    images = fit.simulated.reshape(*views.shape, -1)
    gradients = [
        correlate1d(images, DERIVATIVE / views.step, axis, mode="nearest").reshape(bent.shape)
        for axis in (1, 0)
    ]
    n_columns, n_rows = views.across.shape
    for column, in_column in enumerate(np.eye(n_columns, dtype=np.float32).repeat(n_rows, axis=1)):
        offset = foil.column_bending[column]
        unknowns[f"bending {column}"] = single(bent * in_column, offset, COLUMN_BENDING_SIGMA_MRAD)
        for axis, gradient in enumerate(gradients):
            shift = single(gradient * in_column, foil.column_shifts[column, axis], SHIFT_SIGMA_NM)
            unknowns[f"shift {column} {axis}"] = shift
    # A tilt of lines and faces together leaves the contrast as it is, and shows by parallax alone.
    slopes = (views.slopes - views.slopes.mean(axis=0)).repeat(n_rows, axis=0).astype(np.float32)
    parallax = gradients[0] * slopes[:, 0] + gradients[1] * slopes[:, 1]
    unknowns["tilt"] = _Unknown(parallax, basis[:, 1:3], np.zeros(2), np.full(2, TILT_STEP_NM))
    for name, setting in SETTINGS.items() if with_settings else ():
        value, size = getattr(foil, name), setting.sigma / 5
        changed = response(size, **{name: value + size})
        unknowns[name] = single(changed, value - getattr(Foil, name), setting.sigma)
    return unknowns


def _solve(unknowns: dict[str, _Unknown], residual: np.ndarray) -> dict[str, np.ndarray]:
    """Return the step of each unknown that lowers the linearised misfit most."""
    precision = PRIOR_WEIGHT / np.concatenate([each.sigma for each in unknowns.values()]) ** 2
    normal = np.diag(precision)
    descent = -precision * np.concatenate([each.departure for each in unknowns.values()])
    for first in range(0, len(residual), POSITIONS_PER_CHUNK):
        chunk = slice(first, first + POSITIONS_PER_CHUNK)
        rows = [
            (each.response[chunk] * function[:, None]).ravel()
            for each in unknowns.values()
            for function in each.basis[chunk].T.astype(np.float32)
        ]
        jacobian = np.array(rows)
        normal += jacobian @ jacobian.T
        descent += jacobian @ residual[chunk].ravel()
    ends = np.cumsum([len(each.sigma) for each in unknowns.values()])
    return dict(zip(unknowns, np.split(np.linalg.solve(normal, descent), ends[:-1]), strict=True))


def _stepped(fit: Fit, steps: dict[str, np.ndarray]) -> tuple[list[Curve], Model]:
    foil = fit.model.foil
    columns = range(len(foil.column_bending))
    shifts = [[steps[f"shift {column} {axis}"][0] for axis in (0, 1)] for column in columns]
    settings = {
        name: float(np.clip(getattr(foil, name) + steps[name][0], *setting.limits))
        for name, setting in SETTINGS.items()
        if name in steps
    }
    model = fit.model.with_foil(
        top=foil.top + steps["faces"] - steps["thickness"],
        bottom=foil.bottom + steps["faces"],
        bending=foil.bending + steps["bending"],
        column_bending=foil.column_bending + [steps[f"bending {column}"][0] for column in columns],
        column_shifts=foil.column_shifts + shifts,
        **settings,
    )
    return _tilted(fit.curves, model, steps["tilt"])


def _tilted(curves: list[Curve], model: Model, tilt: np.ndarray) -> tuple[list[Curve], Model]:
    """Lower lines and faces together by `tilt` (2,) nm at the right and the lower border."""
    foil = model.foil
    plane = np.pad(tilt, (1, len(foil.top) - 3))
    moved = [curve.moved(np.outer(foil.basis(curve.nodes) @ plane, (0, 0, 1))) for curve in curves]
    return moved, model.with_foil(top=foil.top + plane, bottom=foil.bottom + plane)
