"""What one pattern can be by itself: the indices of its row, and the beam along that row's band.

A row alone fits any reflection, since the camera length is open. Each spot beside the row fits only
a few, and only where the beam brings it near the Ewald sphere. Costs are negative log-likelihoods.
"""

from __future__ import annotations

from functools import lru_cache
from typing import NamedTuple

import numpy as np
from scipy import ndimage
from scipy.linalg import null_space

from hyperspy_stereo.crystal.reflectors import MAX_LENGTH, Reflectors
from hyperspy_stereo.crystal.symmetry import proper_rotations
from hyperspy_stereo.engines.multiview.notes.indexings import unit
from hyperspy_stereo.engines.multiview.patterns.rows import Row

MAX_EXTINCTION_RATIO = 3.5  # of a reflection that people use, to the strongest
MAX_FAMILIES = 12
WEAKNESS_COST = 3.0  # times the logarithm of that ratio
UNSEEN_ORDER_COST = 2.0  # of a row whose weak inner spots, as of a superlattice, do not show
ODD_SPACING_COST = 4.0  # of a row with forbidden spots, or without its strongest
UNTYPED_COST = 5.0  # of another family than the typed one

N_ROLLS = 240  # beams along a band; divisible by the order of every axis of symmetry
MAX_SIDE_SPOTS = 14
ORIGIN_SIGMA_PX = 0.6
DISTORTION_SIGMA = 0.01  # of the distance from the direct beam
MAX_SPOT_SIGMAS = 3.5  # between a spot and the reflection that indexes it
TILT_TOLERANCE_RAD = 0.012
MAX_OFF_SPHERE_RAD = 0.2
VISIBLE_DEVIATION = 10.0  # excitation error times extinction distance at which a spot fades
STRAY_FRACTION = 0.2  # of the spots: oxide, other grains, crossings of Kikuchi lines
SPOT_WEIGHT = 0.5  # the spots of a lattice are not independent
MAX_EVIDENCE = 6.0  # of the spots beside a row, against a reading that ignores them


class Readings(NamedTuple):
    """The n ways to read a pattern, as Cartesian vectors (n, 3) of the crystal."""

    steps: np.ndarray  # from one spot of the row to the next, 1/nm
    leaders: np.ndarray  # the strongest reflection of the row
    beams: np.ndarray  # unit vectors normal to the row; zeros where the other spots are ignored
    costs: np.ndarray

    def select(self, chosen: np.ndarray) -> Readings:
        """Return some of the readings."""
        return Readings(*(values[chosen] for values in self))


def list_readings(row: Row, reflectors: Reflectors, typed_g: np.ndarray) -> Readings:
    """Return the readings of a pattern, without their equivalents; `typed_g` may be zeros."""
    families = _list_families(reflectors, tuple(typed_g.tolist()))
    along_bands = [_weigh_beams(row, step, reflectors) for step, _, _ in families]
    floor = max(max(evidence.max() for _, evidence in along_bands) - MAX_EVIDENCE, 0)
    entries = []
    for (step, leader, cost), (beams, evidence) in zip(families, along_bands, strict=True):
        entries.append((step, leader, np.zeros(3), cost - floor))
        is_peak = evidence == ndimage.maximum_filter1d(evidence, 5, mode="wrap")
        for peak in np.flatnonzero(is_peak & (evidence > floor + 1)):
            entries.append((step, leader, beams[peak], cost - evidence[peak]))
    steps, leaders, beams, costs = map(np.array, zip(*entries, strict=True))
    return Readings(steps, leaders, beams, costs - costs.min())


def add_equivalents(readings: Readings, rotations: np.ndarray) -> Readings:
    """Return the distinct readings that the rotations (m, 3, 3) of the crystal make of some."""
    steps, leaders, beams = ((vectors @ rotations).reshape(-1, 3) for vectors in readings[:3])
    _, distinct = np.unique(np.hstack([steps, beams]).round(3) + 0.0, axis=0, return_index=True)
    return Readings(steps, leaders, beams, np.tile(readings.costs, len(rotations))).select(distinct)


def beams_along_band(step: np.ndarray, rotations: np.ndarray, n_rolls: int) -> np.ndarray:
    """Return those of `n_rolls` unit vectors normal to a row that are not equivalent."""
    order = np.count_nonzero(rotations @ unit(step) @ unit(step) > 1 - 1e-6)
    rolls = 2 * np.pi * np.arange(n_rolls // order) / n_rolls
    return np.column_stack([np.cos(rolls), np.sin(rolls)]) @ null_space(step[None]).T


def orient_row(steps: np.ndarray, beams: np.ndarray) -> np.ndarray:
    """Return the rotations (..., 3, 3) that take steps to x, and beams nearly to z."""
    across = unit(np.cross(beams, steps))
    along = np.broadcast_to(unit(steps), across.shape)
    return np.stack([along, across, np.cross(along, across)], axis=-2)


def index_spots(row: Row, step: np.ndarray, beam: np.ndarray, reflectors: Reflectors) -> np.ndarray:
    """Return the indices (n, 3) of the spots of a pattern, and zeros where none fit."""
    x, y, z = orient_row(step, beam) @ reflectors.vectors.T
    measured, sigmas = _measure_spots(row, step)
    distances = np.abs(measured[:, None] - (x + 1j * np.sign(y) * np.hypot(y, z)))
    off_sphere = z / reflectors.lengths / MAX_OFF_SPHERE_RAD
    misfits = np.hypot(distances / (MAX_SPOT_SIGMAS * sigmas[:, None]), off_sphere)
    return reflectors.hkl[misfits.argmin(axis=1)] * (misfits.min(axis=1) < 1)[:, None]


@lru_cache(maxsize=32)
def _list_families(
    reflectors: Reflectors, typed_g: tuple[int, ...]
) -> list[tuple[np.ndarray, np.ndarray, float]]:
    """Return step, leader and cost of one row of each kind."""
    rotations = proper_rotations(reflectors.crystal)
    ratios = (reflectors.elastic.max() / reflectors.elastic).round(6)
    costs = WEAKNESS_COST * np.log(ratios)
    is_open = ratios <= MAX_EXTINCTION_RATIO
    if any(typed_g):
        is_typed = reflectors.in_rows_of(typed_g)
        costs += np.where(is_typed, -costs[is_typed].min(initial=costs.max()), UNTYPED_COST)
        is_open |= is_typed

    directions = unit(reflectors.vectors)
    families = []
    for _ in range(MAX_FAMILIES):
        if not is_open.any():
            break
        index = np.where(is_open, costs, np.inf).argmin()
        leader, cost = reflectors.vectors[index], costs[index]
        is_open &= (directions @ (rotations @ directions[index]).T).max(axis=1) < 1 - 1e-6
        innermost = np.argmax(directions @ directions[index] > 1 - 1e-6)
        families.append((reflectors.vectors[innermost], leader, cost))
        if innermost != index:
            families.append((leader, leader, cost + UNSEEN_ORDER_COST))
        elif not (reflectors.hkl[index] % 2).any():
            families.append((leader / 2, leader, cost + ODD_SPACING_COST))
        if cost < WEAKNESS_COST / 2:
            families.append((2 * leader, leader, cost + ODD_SPACING_COST))
    return families


def _measure_spots(row: Row, step: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return the complex positions of the spots in 1/nm with the row along x, and their errors."""
    pixel = np.linalg.norm(step) / row.step
    measured = (row.spots.positions - row.origin) * pixel
    sigmas_px = np.hypot(ORIGIN_SIGMA_PX, row.spots.sigmas)
    return measured, np.hypot(sigmas_px * abs(pixel), DISTORTION_SIGMA * np.abs(measured))


def _weigh_beams(
    row: Row, step: np.ndarray, reflectors: Reflectors
) -> tuple[np.ndarray, np.ndarray]:
    """Return beams (m, 3) along a band, and the log-odds (m,) that they give the side spots."""
    beams = beams_along_band(step, proper_rotations(reflectors.crystal), N_ROLLS)
    measured, sigmas = _measure_spots(row, step)
    used = np.flatnonzero(row.is_off_row & (np.abs(measured) < MAX_LENGTH))[:MAX_SIDE_SPOTS]
    if len(used) == 0:
        return beams, np.zeros(len(beams))
    measured, sigmas = measured[used], sigmas[used]
    radius = 1.1 * np.abs(measured).max()

    along = reflectors.vectors @ unit(step)
    beside = np.linalg.norm(np.cross(reflectors.vectors, unit(step)), axis=1)
    in_view = (reflectors.lengths < radius) & (beside > 1e-6)
    along, beside, lengths = along[in_view], beside[in_view], reflectors.lengths[in_view]
    vectors = reflectors.vectors[in_view]

    # The Ewald sphere passes through the direct beam and the brightest spot of the row.
    excited = row.brightest_order * np.linalg.norm(step)
    off_sphere = beams @ vectors.T + reflectors.wavelength * (lengths**2 - excited * along) / 2
    errors = np.maximum(np.abs(off_sphere) - TILT_TOLERANCE_RAD * lengths, 0)
    visibility = 1 / (1 + (errors / (VISIBLE_DEVIATION * reflectors.elastic[in_view])) ** 2)
    visibility *= errors < MAX_OFF_SPHERE_RAD * beside
    visibility /= visibility.sum(axis=1, keepdims=True) + 1

    # The density of spots near a reflection, over that of stray spots.
    squared = (along[:, None] - measured.real) ** 2 + (beside[:, None] - abs(measured.imag)) ** 2
    density = np.exp(-np.minimum(squared / (2 * sigmas**2), 50)) * radius**2 / (2 * sigmas**2)
    is_below = np.cross(beams, step) @ vectors.T > 0
    below, above = (visibility * is_below) @ density, (visibility * ~is_below) @ density
    odds = STRAY_FRACTION + (1 - STRAY_FRACTION) * np.where(measured.imag > 0, below, above)
    likelihood = odds.prod(axis=1) ** SPOT_WEIGHT
    return beams, np.log(ndimage.gaussian_filter1d(likelihood, 1.0, mode="wrap"))
