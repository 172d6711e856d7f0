"""Which spot of each pattern is the direct beam, or where a beam stop hides it.

No single sign is safe. The direct beam tends to be bright, in the middle of the diffuse background,
and at the same position in all patterns. Costs are rough negative logarithms of odds.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.multiview.patterns.spots import CIRCLE, MAX_SHADOW, Spots, sample
from hyperspy_stereo.engines.multiview.preparing import binned

TILTED_BEAM_MODES = ("DF-TEM", "WB-TEM")  # g may be on the optic axis
N_BRIGHTEST = 8  # spots that may be the direct beam
N_VOTERS = 14  # spots whose lattice may point to a hidden one
COARSE_SIDE_PX = 64
FAINTNESS_COST = 2.0  # times the logarithm of the flux
CENTRED_COST = 3.0  # of the spot on the optic axis, in centred dark field
HIDDEN_COST = -3.0  # a stop is there to hide the direct beam
UNSEEN_STOP_COST = 0.5  # without any background, a stop casts no shadow
GLOW_VOTE = 0.03  # two of the brightest spots vote with 1
MIN_COST_MARGIN = 1.0  # to any other spot, for the direct beam to be certain
SCATTER_MARGIN = 2.5  # the spots that give a scatter were chosen for being close
# Fractions of the side of the pattern:
STOP_RADII = (0.03, 0.045, 0.06, 0.08, 0.1)
GLOW_SCATTER = 0.015
HIDDEN_SIGMA = 0.005
SAME_POSITION = 0.012
MAX_FROM_HALO = 0.25
HALO_SHIFT = 0.2  # within this, strong reflections draw the halo towards themselves
HALO_SCATTER = 0.06
MIDDLE_SCATTER = 0.1
SHARED_SCATTER = 0.03


class DirectBeam(NamedTuple):
    """The direct beam of a pattern; `centred_spot` is another spot that is on the optic axis."""

    position: complex
    sigma_px: float
    is_certain: bool
    centred_spot: complex | None

    @classmethod
    def at(
        cls,
        spots: Spots,
        position: complex,
        is_certain: bool = True,
        centred: complex | None = None,
    ) -> DirectBeam:
        """Return the direct beam at a position, which is less precise if no spot is there."""
        is_there = np.isclose(spots.positions, position)
        sigma_px = spots.sigmas[is_there].min(initial=HIDDEN_SIGMA * spots.side)
        return cls(position, sigma_px, is_certain, centred)


class _Candidates(NamedTuple):
    offsets: np.ndarray  # complex, from the middle, as fractions of the side
    costs: np.ndarray


def find_direct_beams(patterns: Sequence[Spots], modes: Sequence[str | None]) -> list[DirectBeam]:
    """Return the direct beam of each pattern; the mode of its image may be unknown."""
    beams: dict[int, DirectBeam] = {}
    for mode in set(modes):
        group = [index for index, each in enumerate(modes) if each == mode]
        chosen = _choose_together([patterns[index] for index in group], mode)
        beams.update(zip(group, chosen, strict=True))
    return [beams[index] for index in range(len(patterns))]


def is_in_shadow(spots: Spots, positions: np.ndarray) -> np.ndarray:
    """Return whether each of some positions (n,) is much darker than most of its surroundings."""
    at_position = sample(spots.intensity, positions[:, None] + 1.5 * CIRCLE[::4]).mean(axis=1)
    around = _measure_rings(spots.diffuse, positions).max(axis=1)
    is_lit = around > 2 * (np.median(spots.intensity) + spots.noise_floor)
    return is_lit & (at_position < MAX_SHADOW * around)


def _measure_rings(intensity: np.ndarray, positions: np.ndarray) -> np.ndarray:
    """Return the intensity (n, radii) that most of each ring around n positions exceeds."""
    rings = positions[:, None, None] + min(intensity.shape) * np.outer(STOP_RADII, CIRCLE)
    second_quarter = slice(len(CIRCLE) // 4, len(CIRCLE) // 2)
    return np.sort(sample(intensity, rings), axis=2)[..., second_quarter].mean(axis=2)


def _choose_together(patterns: list[Spots], mode: str | None) -> list[DirectBeam]:
    candidates = [_list_candidates(spots) for spots in patterns]
    axis, scatter = _find_optic_axis(candidates)
    distances = [np.abs(each.offsets - axis) for each in candidates]

    # In centred dark field, the spot on the axis is less like a direct beam than another one is.
    excesses = [
        each.costs[distance.argmin()] - np.delete(each.costs, distance.argmin()).min()
        for each, distance in zip(candidates, distances, strict=True)
        if len(distance) > 1
    ]
    min_excess = 0.0 if mode in TILTED_BEAM_MODES else np.inf if mode else CENTRED_COST
    is_centred = bool(excesses) and np.median(excesses) > min_excess

    beams = []
    for spots, (offsets, costs), distance in zip(patterns, candidates, distances, strict=True):
        positions = spots.middle + spots.side * offsets
        centred_spot = None
        by_itself = costs.argmin()
        if not is_centred:
            costs = costs + 2 * np.log1p((distance / scatter) ** 2 / 2)
        else:
            costs = costs + CENTRED_COST * np.exp(-((distance / max(scatter, SHARED_SCATTER)) ** 2))
            if max(scatter, distance.min()) < SHARED_SCATTER:
                centred_spot = positions[distance.argmin()]
        best = costs.argmin()
        is_other = np.abs(offsets - offsets[best]) > SHARED_SCATTER
        is_certain = bool((costs[is_other] > costs[best] + MIN_COST_MARGIN).all())
        if is_other[by_itself] and scatter > SHARED_SCATTER:
            is_certain = False
        beams.append(DirectBeam.at(spots, positions[best], is_certain, centred_spot))
    return beams


def _find_optic_axis(candidates: list[_Candidates]) -> tuple[complex, float]:
    """Return the offset near which all patterns have a spot, and the scatter of those spots."""
    if len(candidates) == 1:
        return 0j, MIDDLE_SCATTER
    trials = np.concatenate([each.offsets for each in candidates])
    totals = len(candidates) * np.abs(trials) / (2 * MIDDLE_SCATTER)
    nearest = []
    for offsets, costs in candidates:
        misfits = np.abs(trials[:, None] - offsets) / SHARED_SCATTER + costs / (2 * FAINTNESS_COST)
        totals += misfits.min(axis=1)
        nearest.append(offsets[misfits.argmin(axis=1)])
    shared = np.array(nearest)[:, totals.argmin()]
    axis = complex(np.median(shared.real), np.median(shared.imag))
    scatter = np.median(np.sort(np.abs(shared - axis))[1:])
    return axis, max(SCATTER_MARGIN * float(scatter), SAME_POSITION)


def _list_candidates(spots: Spots) -> _Candidates:
    halo = _find_halo(spots)
    hidden, hidden_costs = _find_hidden_spots(spots, halo)
    positions = np.append(spots.positions[:N_BRIGHTEST], hidden)
    costs = np.append(-FAINTNESS_COST * np.log(spots.fluxes[:N_BRIGHTEST]), hidden_costs)
    if len(positions) == 0:
        return _Candidates(np.zeros(1, complex), np.zeros(1))
    costs += np.hypot(np.abs(positions - halo) / spots.side, HALO_SHIFT) / HALO_SCATTER
    return _Candidates((positions - spots.middle) / spots.side, costs - costs.min())


def _find_halo(spots: Spots) -> complex:
    """Return the centre of the diffuse background, without spots, text and beam stop."""
    binning = max(spots.side // COARSE_SIDE_PX, 1)
    background = ndimage.median_filter(binned(spots.intensity, binning), 7)
    background = np.sqrt(ndimage.grey_closing(background, 11))
    weights = np.maximum(background - np.quantile(background, 0.75), 0)
    if not weights.any():
        return spots.middle
    row, column = (np.array(ndimage.center_of_mass(weights)) + 0.5) * binning - 0.5
    return complex(column, row)


def _find_glow(spots: Spots, halo: complex) -> complex | None:
    """Return the position behind a beam stop that has most light around it; None without a stop."""
    binning = max(spots.side // (2 * COARSE_SIDE_PX), 1)
    coarse = ndimage.uniform_filter(binned(spots.intensity, binning), 3)
    filled = ndimage.grey_closing(coarse, round(2 * STOP_RADII[-1] * min(coarse.shape)))
    rows, columns = (np.argwhere(coarse < MAX_SHADOW * filled).T + 0.5) * binning - 0.5
    dark = columns + 1j * rows
    dark = dark[np.abs(dark - halo) < MAX_FROM_HALO * spots.side]
    dark = dark[is_in_shadow(spots, dark)]
    if len(dark) == 0:
        return None
    light = _measure_rings(spots.intensity, dark).sum(axis=1)
    return complex(dark[light > 0.95 * light.max()].mean())


def _find_hidden_spots(spots: Spots, halo: complex) -> tuple[np.ndarray, np.ndarray]:
    """Return the dark positions at which the lattice of the spots lacks one, and their costs."""
    bright = spots.positions[:N_VOTERS]
    first, second = np.nonzero(~np.eye(len(bright), dtype=bool))
    # Two spots may be g and 2g, g and -g, or -g and 2g.
    fractions = np.array([[-1], [1 / 2], [1 / 3]])
    votes = (bright[first] + fractions * (bright[second] - bright[first])).ravel()
    weights = np.outer([1, 0.5, 0.3], (spots.fluxes[first] * spots.fluxes[second]) ** 0.25).ravel()

    glow = _find_glow(spots, halo)
    if glow is None:
        cost = UNSEEN_STOP_COST
        is_kept = sample(spots.intensity, votes) <= np.quantile(spots.intensity, 0.75)
        is_kept &= (np.abs(votes[:, None] - spots.positions) > spots.radii).all(axis=1)
        # Only a gap within a row counts: it continues two spots, and lies between two.
        for of_kind in np.split(votes, len(fractions))[:2]:
            is_kept &= (np.abs(votes[:, None] - of_kind) < SAME_POSITION * spots.side).any(axis=1)
    else:
        cost = HIDDEN_COST
        votes, weights = np.append(votes, glow), np.append(weights, GLOW_VOTE)
        weights /= 1 + (np.abs(votes - glow) / (GLOW_SCATTER * spots.side)) ** 4
        is_kept = np.abs(votes - glow) < STOP_RADII[-1] * spots.side
    is_kept &= np.abs(votes - halo) < MAX_FROM_HALO * spots.side
    votes, weights = votes[is_kept], weights[is_kept]
    is_same = np.abs(votes[:, None] - votes) < SAME_POSITION * spots.side

    positions: list[complex] = []
    costs = []
    while weights.any() and len(positions) < N_BRIGHTEST:
        best = (is_same @ weights).argmax()
        support = is_same[best] * weights
        positions.append(np.average(votes, weights=support))
        costs.append(cost - np.log(support.sum()) / 2)
        weights = weights - support
    return np.array(positions, complex), np.array(costs)
