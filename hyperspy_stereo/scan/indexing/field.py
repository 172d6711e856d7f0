"""The indexing of a scanned field: by its mean pattern if it is uniform, else by its aligned cells.

The aligned cells have sharp Bragg lines, but only within the disc. The mean pattern also has the
bright lines around the disc, but bending smears it and other grains add their own. Where
both leave doubt, a small uniform part of the field has sharp lines on the whole detector.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import numpy as np
from scipy import ndimage

from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.scan.bands.over_scan import UNIFORM_FRACTION
from hyperspy_stereo.scan.indexing.bending import TILT_SIGMA_RAD, Bending
from hyperspy_stereo.scan.indexing.pattern import Pattern
from hyperspy_stereo.scan.indexing.solution import DISTINCT_DEG, Solution

# Root mean square of the tilt over the field, which is about a quarter of its range.
MAX_UNIFORM_TILT_RAD = 0.0025  # up to it, the mean pattern is sharp
MAX_TRUSTED_TILT_RAD = 0.004  # beyond it, the mean pattern may only confirm an orientation
PART_SIDE_LIMITS = (12, 32)  # positions, of a part that is read again


def index_field(
    mean: Pattern, bending: Bending | None, index: Callable[[Pattern], Solution | None]
) -> Solution | None:
    """Return the orientation of a field; `index` gives that of a pattern, None without a band."""
    if bending is None:
        return index(mean)
    if bending.std < MAX_UNIFORM_TILT_RAD and bending.grain_fraction > UNIFORM_FRACTION:
        return index(mean)

    solution = index(bending.pattern)
    if solution is None or not solution.is_clear:
        of_mean = index(mean)
        if bending.std < MAX_TRUSTED_TILT_RAD:
            solution = max(filter(None, [solution, of_mean]), key=_certainty, default=None)
        elif solution and of_mean and of_mean.is_clear and _agree(of_mean, solution):
            solution = _with_evidence_of(of_mean, solution)
    return None if solution is None else replace(solution, line_shifts=bending.shifts)


def _certainty(solution: Solution) -> tuple[bool, bool, bool, float]:
    return solution.is_clear, solution.is_explained, not solution.rivals, solution.prominence


def choose_uniform_part(tilts: np.ndarray, bright_field: np.ndarray) -> tuple[slice, slice]:
    """Return a thick part near the mean orientation, over which `tilts` (Ny, Nx, 2) hardly vary.

    The tilts are in rad, and `bright_field` (Ny, Nx) is in counts.
    """
    squared_tilts = np.square(tilts).sum(axis=2)
    fraction = MAX_UNIFORM_TILT_RAD / max(np.sqrt(squared_tilts.mean()), MAX_UNIFORM_TILT_RAD)
    side = int(np.clip(fraction * np.sqrt(bright_field.size), *PART_SIDE_LIMITS))
    scattered = bright_field.max() - bright_field
    merit = scattered * np.exp(-0.5 * squared_tilts / TILT_SIGMA_RAD**2)
    merit = ndimage.uniform_filter(merit, side, mode="constant")
    centre = np.unravel_index(merit.argmax(), merit.shape)
    top, left = (max(int(index) - side // 2, 0) for index in centre)
    return slice(top, top + side), slice(left, left + side)


def confirm_by_part(solution: Solution, of_part: Solution | None) -> Solution:
    """Return the solution of a field without its rivals, if a part of the field is sure of it."""
    if of_part is None or of_part.rivals or not of_part.is_explained:
        return solution
    if not _agree(of_part, solution):
        return solution
    return _with_evidence_of(of_part, solution)


def _with_evidence_of(second: Solution, first: Solution) -> Solution:
    others = [(fit, max(margin, second.significance)) for fit, margin in first.others]
    prominence = max(first.prominence, second.prominence)
    return replace(first, others=others, prominence=prominence)


def _agree(second: Solution, first: Solution) -> bool:
    _, degrees = nearest_setting(first.reflectors.crystal, second.best.matrix, first.best.matrix)
    return degrees < DISTINCT_DEG
