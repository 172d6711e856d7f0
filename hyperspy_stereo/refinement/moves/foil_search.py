"""Finds the faces of the foil and the middle of the band, where small steps cannot.

The contrast repeats with the distance from a face. Each part of the scan is therefore compared at
several depths of that face, and the best plane is laid through them.
"""

from __future__ import annotations

from dataclasses import replace
from itertools import product
from typing import Literal

import numpy as np
from scipy.interpolate import CubicSpline

from hyperspy_stereo.refinement.beams import DEPTHS_PER_EXTINCTION
from hyperspy_stereo.refinement.misfit import Fit

BAND_SHIFTS_MRAD = (0.0, -1.2, 1.2, -2.4, 2.4, -4.0, 4.0)
MAX_SPAN_FRACTION = 0.6  # of the thickness, by which a face may be moved
THICKNESS_SIGMA, WEDGE_SIGMA = 0.09, 0.05  # relative, and as a slope
THICKNESS_PENALTY, MAX_PENALTY = 0.01, 0.04  # fractions of the fit: for one sigma, and at most
CELL_PX = 8  # side of the squares in which depths of a face are compared


def search_exit_face(fit: Fit, span: float, max_slope: float) -> Fit:
    """Look for the exit face within `span` nm and some slope; the entrance tilts along with it."""
    foil = fit.model.foil
    planes, gains = _try_face(fit, "bottom", span, max_slope)
    change = np.pad(planes[gains.argmax()], (0, len(foil.top) - 3))
    tilt = change * (foil.degrees > 0)
    trial = fit.of(model=fit.model.with_foil(top=foil.top + tilt, bottom=foil.bottom + change))
    return trial if trial.gained > fit.gained else fit


def search_entrance_face(fit: Fit, span: float, max_slope: float, thickness: float) -> Fit:
    """Look for the entrance face; it shows so weakly that an even `thickness` is preferred."""
    foil = fit.model.foil
    planes, gains = _try_face(fit, "top", span, max_slope)
    departure = (foil.bottom - foil.top)[:3] - planes - (thickness, 0, 0)
    sigmas = np.array([THICKNESS_SIGMA * thickness, *(WEDGE_SIGMA * foil.size / 2)])
    penalty = (THICKNESS_PENALTY * (departure / sigmas) ** 2).clip(max=MAX_PENALTY)
    best = (gains * (1 - penalty.sum(axis=1))).argmax()
    change = np.pad(planes[best], (0, len(foil.top) - 3))
    return fit.of(model=fit.model.with_foil(top=foil.top + change))


def search_band_centre(fit: Fit) -> Fit:
    """Try the middle of the band at some distances from where the calibration has it."""
    bending = fit.model.foil.bending
    constant = np.eye(len(bending))[0]
    models = [fit.model.with_foil(bending=bending + shift * constant) for shift in BAND_SHIFTS_MRAD]
    return fit.of(model=max(models, key=fit.gained_by))


def _try_face(
    fit: Fit, face: Literal["top", "bottom"], span: float, max_slope: float
) -> tuple[np.ndarray, np.ndarray]:
    """Return moves (n, 3) of a face as planes, and the chi squared that each of them gains."""
    foil, views = fit.model.foil, fit.model.views
    span = min(span, MAX_SPAN_FRACTION * foil.thickness)
    wide = Fit(fit.measurement, replace(fit.model, margin=span + fit.model.margin), fit.curves)
    spacing = fit.model.row.extinction / DEPTHS_PER_EXTINCTION
    offsets = np.linspace(-span, span, 2 * int(np.ceil(span / spacing)) + 1)
    row_column = np.argwhere(np.ones(views.shape, bool))
    cells = np.unique(row_column // CELL_PX @ (views.shape[1], 1), return_inverse=True)[1]

    sums = []
    for offset in offsets:
        moved = {face: getattr(foil, face) + offset * (foil.degrees == 0)}
        simulated = wide.simulate(wide.model.with_foil(**moved))
        overlap = np.einsum("nv,nv->n", simulated, fit.measurement.data)
        power = np.einsum("nv,nv->n", simulated, simulated)
        sums.append([np.bincount(cells, overlap), np.bincount(cells, power)])
    fine_offsets = np.linspace(-span, span, 4 * len(offsets) - 3)
    profiles = CubicSpline(offsets, sums)(fine_offsets)
    basis = foil.basis(views.step * row_column[:, ::-1])
    middles = np.array([np.bincount(cells, basis[:, k]) / np.bincount(cells) for k in (1, 2)])
    return _planes(profiles, fine_offsets, middles, max_slope * views.size.max() / 2)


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
