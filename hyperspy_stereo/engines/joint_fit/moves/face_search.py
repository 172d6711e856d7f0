"""Searches all nearby planes for a face.

Contrast repeats with the distance of a line from either face, so small steps cannot find one. But
each position depends on its own thickness alone: a few parallel faces tell how every plane fits.
"""

from __future__ import annotations

from dataclasses import replace
from itertools import product

import numpy as np
from scipy.interpolate import CubicSpline

from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.refinement.views import scan_positions

OFFSETS_NM = np.linspace(-36, 36, 13)  # of the faces that are simulated
FINE_OFFSETS_NM = np.linspace(-36, 36, 73)
TRIAL_TERMS_NM = np.linspace(-30, 30, 21)  # of a plane: in the middle, and at the borders
MAX_MEASURED_OFFSET_NM = 12.0  # of the middle of a face from where its texture puts it
N_CELLS = 12  # along each side of the area, within which a plane has one offset
# Faces that only the lines give. Each lies the first distance beyond the lines if one ends within
# the second distance of their extreme, and else the third.
FADING_NM, ENDING_NM, UNSEEN_NM = 2.0, 12.0, 25.0
BEYOND_FACE_FRACTION = 0.004  # of the length of the lines
MAX_THICKNESS_RATIO = 2.5  # between a measured thickness that is used and the fitted one
ENCLOSING_SIGMA_NM = 12.0  # of each term of the plane of such a face


def enclose_points(
    state: JointState, points: np.ndarray, ends: np.ndarray, is_moved: np.ndarray
) -> JointState:
    """Move some faces (2,) to just beyond points (n, 3) of lines, which have `ends` (m, 3)."""
    if len(points) == 0 or not is_moved.any():
        return state
    faces = state.faces
    terms, sigmas = faces.terms.copy(), faces.plane_sigmas.copy()
    for side in np.flatnonzero(is_moved):
        outwards = 2 * side - 1
        beyond, of_ends = (
            outwards * (each[:, 2] - faces.basis(each) @ terms[side]) for each in (points, ends)
        )
        extreme = np.quantile(beyond, 1 - BEYOND_FACE_FRACTION)
        has_end = np.any(np.abs(of_ends - extreme) < ENDING_NM)
        terms[side, 0] += outwards * (extreme + (FADING_NM if has_end else UNSEEN_NM))
        sigmas[side] = ENCLOSING_SIGMA_NM
    expected = np.where(is_moved[:, None], terms, faces.expected)
    return state.with_faces(replace(faces, terms=terms, expected=expected, plane_sigmas=sigmas))


def impose_thickness(state: JointState, thickness: float, is_moved: np.ndarray) -> JointState:
    """Move some faces (2,) alike, until the foil has a thickness in nm under the first scan."""
    faces, present = state.faces, state.scans[0].model.foil.thickness
    if not 1 / MAX_THICKNESS_RATIO < thickness / present < MAX_THICKNESS_RATIO:
        return state  # the result warns of it
    terms, expected = faces.terms.copy(), faces.expected.copy()
    terms[:, 0] += (thickness - present) * is_moved * (-1, 1) / is_moved.sum()
    expected[:, 0] = terms[:, 0]
    return state.with_faces(replace(faces, terms=terms, expected=expected))


def search_face(state: JointState, side: int, is_measured: bool = False) -> JointState:
    """Shift and tilt the entrance (0) or the exit face (1), if that lowers the objective.

    A face that `is_measured` by its texture stays on its fringe: lines that are still at wrong
    depths may prefer the next one.
    """
    numbers = range(len(state.scans))
    gains = np.sum(state.side_by_side(lambda _, n: _gains_by_cell(state, n, side), numbers), axis=0)
    gains = CubicSpline(OFFSETS_NM, gains)(FINE_OFFSETS_NM)

    centres = (2 * np.arange(N_CELLS) + 1) / N_CELLS - 1
    basis = np.array([(1, x, y) for x in centres for y in centres])
    planes = np.array(list(product(TRIAL_TERMS_NM, repeat=3)))
    if is_measured:
        planes = planes[np.abs(planes[:, 0]) <= MAX_MEASURED_OFFSET_NM]
    levels = np.rint(np.interp(planes @ basis.T, FINE_OFFSETS_NM[[0, -1]], (0, len(gains) - 1)))
    totals = gains[levels.astype(int), np.arange(len(basis))].sum(axis=1)
    departures = state.faces.departures[side, :3] + planes
    totals -= departures**2 @ state.faces.precision[side, :3] / 2

    change = np.zeros_like(state.faces.terms)
    change[side, :3] = planes[totals.argmax()]
    if not change.any():
        return state
    proposal = state.with_faces(state.faces.moved(change))
    return proposal if proposal.objective < state.objective else state


def _gains_by_cell(state: JointState, number: int, side: int) -> np.ndarray:
    """Return by how much each of the offsets lowers the misfit of one scan, (offsets, cells)."""
    scan, faces, fit = state.scans[number], state.faces, state.simulations[number].fit
    views, measurement = scan.model.views, scan.measurement
    xy = scan_positions(views.shape, views.step)
    on_face = scan.pose.forward(np.column_stack([xy, scan.model.foil.faces(xy)[side]]))
    indices = (N_CELLS * (on_face[:, :2] - faces.corner) / faces.size).astype(int)
    cells = np.ravel_multi_index(tuple(indices.T), (N_CELLS, N_CELLS), mode="clip")

    unit_shift = np.zeros_like(faces.terms)
    unit_shift[side, 0] = 1
    models = [scan.with_faces(faces.moved(offset * unit_shift)).model for offset in OFFSETS_NM]
    thickest = models[-1] if side else models[0]
    phases = measurement.phases(thickest, [scan.curve(arm) for arm in state.arms])
    gains = []
    for model in models:
        simulated = fit.gain * measurement.comparable(measurement.image(model, phases)) @ fit.mixing
        misfits = np.square(fit.whitened(measurement.data - simulated)).sum(axis=1) / 2
        gains.append(-np.bincount(cells, misfits, N_CELLS**2) / state.correlated_positions)
    return np.array(gains)
