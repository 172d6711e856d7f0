"""The indices that a fitted crystal gives to the spots, and to g and the beam of each image."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from hyperspy_stereo.crystal.naming import DEFAULT_G, DEFAULT_ZONE_AXIS
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.symmetry import proper_rotations
from hyperspy_stereo.engines.multiview.notes.indexings import angle_between, unit
from hyperspy_stereo.engines.multiview.notes.notes import Notes
from hyperspy_stereo.engines.multiview.patterns.readings import Readings, index_spots
from hyperspy_stereo.engines.multiview.patterns.recorded import PatternSet
from hyperspy_stereo.engines.multiview.patterns.rows import Row
from hyperspy_stereo.engines.multiview.patterns.search import Solution

MAX_OFF_BAND_DEG = 6.0  # of an image, for the g of its pattern to be its own
MAX_OFF_ZONE_DEG = 13.0  # of the simplest direction that names a beam
MAX_ZONE_INDEX = 8
MIN_SUPERLATTICE_RATIO = 3.0  # of the flux of an inner spot to the leader's, for it to be g


class NamedSolution(NamedTuple):
    """A fit with its indices; the dictionaries have the patterns that fit it."""

    fit: Solution
    notes: Notes
    spot_indices: dict[int, np.ndarray]  # (n, 3), zeros for a spot that fits no reflection
    g_positions: dict[int, complex]  # of the g of the first image that the pattern serves


def name_solution(fit: Solution, recorded: PatternSet, rows: dict[int, Row]) -> NamedSolution:
    """Return a fit in the equivalent setting that keeps most of the typed indices."""
    crystal = recorded.reflectors.crystal
    rotations = proper_rotations(crystal)
    notes = _name_as_fitted(fit, recorded, rows).notes
    g = notes.g @ crystal.reciprocal @ rotations
    typed = recorded.typed_g @ crystal.reciprocal
    n_same = np.isclose(g, typed, atol=0.01).all(axis=2).sum(axis=1)
    n_opposite = np.isclose(-g, typed, atol=0.01).all(axis=2).sum(axis=1)
    first = notes.has_g.argmax()
    zones = notes.zone_axis[first] @ crystal.direct @ rotations
    criteria = [g[:, first] @ DEFAULT_G, zones @ DEFAULT_ZONE_AXIS, n_same, n_same + n_opposite]
    rotation = rotations[np.lexsort(np.round(criteria, 6))[-1]]  # the last criterion decides first

    steps, leaders, beams, costs = fit.readings
    readings = Readings(steps @ rotation, leaders @ rotation, beams @ rotation, costs)
    fit = fit._replace(crystal_to_cradle=fit.crystal_to_cradle @ rotation, readings=readings)
    return _name_as_fitted(fit, recorded, rows)


def is_of_family(crystal: Crystal, hkl: np.ndarray, member: np.ndarray) -> np.ndarray:
    """Return whether indices (..., 3) are equivalent to those of a `member`, with either sign."""
    equivalents = proper_rotations(crystal) @ (member @ crystal.reciprocal) @ crystal.direct.T
    family = np.rint(np.vstack([equivalents, -equivalents]))
    return (hkl[..., None, :] == family).all(axis=-1).any(axis=-1)


def _name_as_fitted(fit: Solution, recorded: PatternSet, rows: dict[int, Row]) -> NamedSolution:
    crystal = recorded.reflectors.crystal
    matrices = fit.matrices(recorded.holder_angles)
    g = np.zeros((len(matrices), 3), int)
    zone_axes = np.zeros(g.shape)
    spot_indices = {}
    g_positions: dict[int, complex] = {}
    for (index, row), fits, step, leader, beam in zip(
        rows.items(), fit.fits, *fit.readings[:3], strict=False
    ):
        if not fits:
            continue
        pattern = recorded.patterns[index]
        if not beam.any():
            beam = fit.matrices(recorded.angles_of(pattern)[None])[0, 2]
        spot_indices[index] = index_spots(row, step, beam, recorded.reflectors)
        order = _choose_order(row, step, leader, spot_indices[index])
        of_row = np.rint(order * crystal.direct @ step).astype(int)
        # The first candidate is the pattern's own choice of g.
        candidates = np.vstack([of_row, spot_indices[index]])
        positions = np.append(row.origin + order * row.step, row.spots.positions)
        fluxes = np.append(1.0, row.spots.fluxes)

        first_typed = recorded.typed_g[pattern.images[0]]
        for image in pattern.images:
            typed, image_beam = recorded.typed_g[image], matrices[image, 2]
            chosen = 0
            if typed.any() and "g" not in pattern.clicks:
                chosen = _pick_typed(crystal, typed, candidates, fluxes, image_beam)
            g_positions.setdefault(index, positions[chosen])
            is_reversed = typed.any() and (typed == -first_typed).all()
            if _off_band(crystal, candidates[chosen], image_beam) < MAX_OFF_BAND_DEG:
                g[image] = -candidates[chosen] if is_reversed else candidates[chosen]
                zone_axes[image] = _name_zone_axis(crystal, g[image], -image_beam)

    x, y, _ = np.einsum("sij,sj->is", matrices, g @ crystal.reciprocal)
    azimuths = np.degrees(np.arctan2(y, x))
    angles = recorded.holder_angles
    notes = Notes(recorded.names, g, zone_axes, azimuths, angles, fit.holder_axis, fit.beta_sign)
    return NamedSolution(fit, notes, spot_indices, g_positions)


def _choose_order(row: Row, step: np.ndarray, leader: np.ndarray, indices: np.ndarray) -> float:
    """Return which multiple of the step g is.

    Beyond the Bragg condition, and in weak beam, a higher order is often brighter than g.
    """
    if row.g_order:
        return row.g_order
    of_leader = round(float(leader @ step / (step @ step)), 3)
    is_brighter = row.flux_of(1) > MIN_SUPERLATTICE_RATIO * row.spots.fluxes[row.orders > 1].sum()
    return 1 if of_leader > 1 and is_brighter and indices[row.orders == 1].any() else of_leader


def _pick_typed(
    crystal: Crystal, typed: np.ndarray, hkl: np.ndarray, fluxes: np.ndarray, beam: np.ndarray
) -> int:
    """Return which spot of the typed family is bright and near its Bragg angle; 0 if none is."""
    members = np.flatnonzero(is_of_family(crystal, hkl, typed))
    off_band = _off_band(crystal, hkl[members], beam)
    if not (off_band < MAX_OFF_BAND_DEG).any():
        return 0
    costs = (3 * off_band / MAX_OFF_BAND_DEG) ** 2 / 2 - np.log(fluxes[members])
    return int(members[costs.argmin()])


def _off_band(crystal: Crystal, hkl: np.ndarray, beam: np.ndarray) -> np.ndarray:
    return np.abs(angle_between(unit(hkl @ crystal.reciprocal), beam) - 90)


def _name_zone_axis(crystal: Crystal, g: np.ndarray, to_source: np.ndarray) -> np.ndarray:
    """Return the shortest lattice direction on the band of g that is near the beam."""
    span = slice(-MAX_ZONE_INDEX, MAX_ZONE_INDEX + 1)
    indices = np.mgrid[span, span, span].reshape(3, -1).T
    indices = indices[indices.any(axis=1) & (indices @ g == 0)]
    directions = indices @ crystal.direct
    angles = angle_between(unit(directions), to_source)
    is_near = angles <= max(MAX_OFF_ZONE_DEG, angles.min())
    return indices[np.where(is_near, np.linalg.norm(directions, axis=1), np.inf).argmin()]
