"""Fits the foil under given lines: its faces and bending, and how it is imaged."""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import product
from typing import Literal

import numpy as np
from scipy.interpolate import CubicSpline
from scipy.ndimage import correlate1d

from hyperspy_stereo.refinement.curves import Curve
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
BAND_SHIFTS_MRAD = (0.0, -1.2, 1.2, -2.4, 2.4, -4.0, 4.0)
DEPTHS_PER_EXTINCTION = 4.5
MAX_SPAN_FRACTION = 0.6  # of the thickness, by which a face may be moved
THICKNESS_ERROR, USUAL_WEDGE = 0.09, 0.05  # standard deviations: relative, and as a slope
THICKNESS_PENALTY, MAX_PENALTY = 0.01, 0.04  # fractions of the fit: for one of them, and at most
CELL_PX = 8  # side of the squares in which positions of a face are compared
POSITIONS_PER_CHUNK = 2048


@dataclass(frozen=True)
class _Setting:
    usual: float
    sigma: float
    limits: tuple[float, float]


SETTINGS = {
    "elastic": _Setting(1.0, 0.07, (1 / 1.2, 1.2)),
    "absorptive": _Setting(1.0, 0.1, (1 / 1.2, 1.2)),
    "angular_scale": _Setting(1.0, 0.06, (0.75, 1.3)),
    "channelling": _Setting(0.5, 0.5, (0.0, 1.0)),
    "astigmatism": _Setting(0.0, 40.0, (-120.0, 120.0)),
    "plasmons": _Setting(0.3, 0.2, (0.0, 0.8)),
    "blur": _Setting(0.15, 0.15, (0.0, 0.6)),
}


@dataclass(frozen=True, eq=False)
class _Unknown:
    """K parameters that change the views by `response` (N, V) times a column of `basis` (N, K)."""

    response: np.ndarray
    basis: np.ndarray
    departure: np.ndarray  # (K,), from the usual values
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

    upper = response(DEPTH_STEP_NM, top=foil.top + DEPTH_STEP_NM * constant)
    lower = response(DEPTH_STEP_NM, bottom=foil.bottom + DEPTH_STEP_NM * constant)
    bent = response(BENDING_STEP_MRAD, bending=foil.bending + BENDING_STEP_MRAD * constant)
    not_constant = 1 - constant
    thickness = foil.bottom - foil.top
    if model.entrance_spread:  # it is not known, and stays parallel to the exit face
        upper = np.zeros_like(upper)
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
        unknowns[name] = single(changed, value - setting.usual, setting.sigma)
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
    return tilted(fit.curves, model, steps["tilt"])


def tilted(curves: list[Curve], model: Model, tilt: np.ndarray) -> tuple[list[Curve], Model]:
    """Lower lines and faces together by `tilt` (2,) nm at the right and the lower border."""
    foil = model.foil
    plane = np.pad(tilt, (1, len(foil.top) - 3))
    moved = [curve.moved(np.outer(foil.basis(curve.nodes) @ plane, (0, 0, 1))) for curve in curves]
    return moved, model.with_foil(top=foil.top + plane, bottom=foil.bottom + plane)


def search_face(
    fit: Fit, face: Literal["top", "bottom"], span: float, max_slope: float, usual_thickness: float
) -> Fit:
    """Look for a face within `span` nm and some slope; the entrance tilts along with the exit.

    The contrast repeats with the distance from a face, so that small steps cannot find it. Each
    part of the scan is compared at several depths, and the best plane is laid through them. The
    entrance shows so weakly that a foil without wedge and of `usual_thickness` is preferred.
    """
    foil, views = fit.model.foil, fit.model.views
    span = min(span, MAX_SPAN_FRACTION * foil.thickness)
    wide = Fit(fit.measurement, replace(fit.model, margin=span + fit.model.margin), fit.curves)
    spacing = fit.model.row.extinction / DEPTHS_PER_EXTINCTION
    offsets = np.linspace(-span, span, 2 * int(np.ceil(span / spacing)) + 1)
    constant = np.eye(len(foil.top))[0]
    row_column = np.argwhere(np.ones(views.shape, bool))
    cells = np.unique(row_column // CELL_PX @ (views.shape[1], 1), return_inverse=True)[1]

    sums = []
    for offset in offsets:
        moved = {face: getattr(foil, face) + offset * constant}
        simulated = wide.simulate(wide.model.with_foil(**moved))
        products = (np.einsum("nv,nv->n", simulated, x) for x in (fit.measurement.data, simulated))
        sums.append([np.bincount(cells, each) for each in products])
    fine_offsets = np.linspace(-span, span, 4 * len(offsets) - 3)
    basis = foil.basis(views.step * row_column[:, ::-1])
    middles = np.array([np.bincount(cells, basis[:, k]) / np.bincount(cells) for k in (1, 2)])
    max_tilt = max_slope * views.size.max() / 2
    profiles = CubicSpline(offsets, sums)(fine_offsets)
    planes, likeness = _planes(profiles, fine_offsets, middles, max_tilt)
    if face == "top":
        departure = (foil.bottom - foil.top)[:3] - planes - (usual_thickness, 0, 0)
        sigmas = np.array([THICKNESS_ERROR * usual_thickness, *(USUAL_WEDGE * views.size / 2)])
        penalty = (THICKNESS_PENALTY * (departure / sigmas) ** 2).clip(max=MAX_PENALTY)
        likeness *= 1 - penalty.sum(axis=1)
    plane = planes[likeness.argmax()]

    change = np.pad(plane, (0, len(constant) - 3))
    if face == "top":
        model = fit.model.with_foil(top=foil.top + change)
    else:
        tilt = change * (1 - constant)
        model = fit.model.with_foil(top=foil.top + tilt, bottom=foil.bottom + change)
    trial = fit.of(model=model)
    return trial if face == "top" or trial.gained > fit.gained else fit


def _planes(
    sums: np.ndarray, offsets: np.ndarray, middles: np.ndarray, max_tilt: float
) -> tuple[np.ndarray, np.ndarray]:
    """Return offsets and tilts (n, 3) of planes, and the chi squared that is gained along each.

    `sums` (offsets, 2, cells) are the products of the simulation with the views and with itself;
    `middles` (2, cells) are x and y from -1 to 1.
    """
    step, cells = offsets[1] - offsets[0], np.arange(sums.shape[2])
    unknown = sums.mean(axis=0, keepdims=True)  # beyond the span
    sums = np.concatenate([unknown, sums, unknown])
    tilts = np.arange(-int(max_tilt / step), int(max_tilt / step) + 1)
    planes, gains = [], []
    for tilt in product(tilts, repeat=2):
        levels = np.arange(1, len(offsets) + 1)[:, None] + np.rint(tilt @ middles).astype(int)
        overlap, power = sums[levels.clip(0, len(sums) - 1), :, cells].sum(axis=1).T
        gains.append(overlap * np.abs(overlap) / np.maximum(power, 1e-9))
        planes.append(np.column_stack([offsets, np.tile(step * np.array(tilt), (len(offsets), 1))]))
    return np.vstack(planes), np.concatenate(gains)


def search_band_centre(fit: Fit) -> Fit:
    """Try the middle of the band at some distances from where the calibration has it."""
    bending = fit.model.foil.bending
    constant = np.eye(len(bending))[0]
    models = [fit.model.with_foil(bending=bending + shift * constant) for shift in BAND_SHIFTS_MRAD]
    return fit.of(model=max(models, key=fit.gained_by))
