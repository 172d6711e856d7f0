"""The indexing of a scanned field: by its mean pattern if it is uniform, else by its aligned cells.

The aligned cells have sharp Bragg lines, but only within the disc. The mean pattern also has the
bright lines around the disc, but bending smears it and other grains add their own.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.scan.bands.over_scan import UNIFORM_FRACTION
from hyperspy_stereo.scan.indexing.bending import Bending
from hyperspy_stereo.scan.indexing.pattern import Pattern
from hyperspy_stereo.scan.indexing.solution import DISTINCT_DEG, Solution

# Root mean square of the tilt over the field, which is about a quarter of its range.
MAX_UNIFORM_TILT_RAD = 0.0025  # up to it, the mean pattern is sharp
MAX_TRUSTED_TILT_RAD = 0.004  # beyond it, the mean pattern may only confirm an orientation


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
        elif solution and of_mean and _confirms(of_mean, solution):
            others = [(fit, max(margin, of_mean.significance)) for fit, margin in solution.others]
            solution = replace(solution, others=others, prominence=of_mean.prominence)
    return None if solution is None else replace(solution, line_shifts=bending.shifts)


def _certainty(solution: Solution) -> tuple[bool, bool, bool, float]:
    return solution.is_clear, solution.is_explained, not solution.rivals, solution.prominence


def _confirms(second: Solution, first: Solution) -> bool:
    _, degrees = nearest_setting(first.reflectors.crystal, second.best.matrix, first.best.matrix)
    return second.is_clear and degrees < DISTINCT_DEG
