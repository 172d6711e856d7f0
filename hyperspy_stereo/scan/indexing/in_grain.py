"""The patterns of a series, indexed as one grain under one aperture.

A sure pattern fixes the convergence angle of the others, and limits their orientations to what a
holder can reach. That leaves time to search a doubtful pattern more widely around its bands.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import product

import numpy as np

from hyperspy_stereo.crystal.one_grain import MAX_TILT_DEG, MAX_TWIST_DEG, tilt_and_twist
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.symmetry import proper_rotations
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.scan.indexing.fit import Fit
from hyperspy_stereo.scan.indexing.hints import Hints
from hyperspy_stereo.scan.indexing.pattern import Background
from hyperspy_stereo.scan.indexing.search import (
    Candidate,
    LineIntegrals,
    is_usual_scale,
    search_along_band,
)
from hyperspy_stereo.scan.indexing.solution import (
    CLEAR_PROMINENCE,
    FINE,
    MIN_SIGNIFICANCE,
    N_FINALISTS,
    ROUGH,
    SAME_START_DEG,
    Solution,
    add_distinct,
    fit_starts,
    judge_rivals,
    significance,
)

HOLDER_TOLERANCE_DEG = 3.5  # of the tilt between two scans, with backlash and bending
# By these a faint band may lie elsewhere than it was found: one edge may pass for its middle.
BAND_ERRORS_PX, AZIMUTH_ERRORS_DEG = np.arange(-8.4, 8.5, 0.6), (-3.0, 0.0, 3.0)
N_STARTS = 24
MAX_SCALE_ERROR = 0.1  # relative; the few lines of a doubtful pattern give its angle poorly


@dataclass(frozen=True, eq=False)
class Grain:
    """What the sure patterns of a series say of another one.

    Attributes
    ----------
    scale : float
        True over given convergence angle.
    matrices : (n, 3, 3) ndarray
        Orientations of the sure patterns on the detector.
    tilts : (n,) ndarray
        Degrees by which the holder was tilted from each of them; NaN where that is not known.
    """

    scale: float
    matrices: np.ndarray
    tilts: np.ndarray

    def admits(self, material: Crystal, matrix: np.ndarray) -> bool:
        """Return whether the holder leads from each sure pattern to an orientation (3, 3)."""
        rotations = np.einsum("sij,nkj->snik", matrix @ proper_rotations(material), self.matrices)
        tilt, twist = np.moveaxis(tilt_and_twist(rotations), -1, 0)
        is_as_noted = np.isnan(self.tilts) | (np.abs(tilt - self.tilts) < HOLDER_TOLERANCE_DEG)
        is_reached = is_as_noted & (twist < MAX_TWIST_DEG)
        # Two scans may lie on opposite sides of a third, so one of them is to be near.
        is_near = len(self.matrices) == 0 or (is_reached & (tilt < MAX_TILT_DEG)).any()
        return bool(is_near and is_reached.any(axis=0).all())


def index_as_one_grain(
    solutions: Sequence[Solution], hints: Sequence[Hints], tilts: np.ndarray
) -> list[Solution]:
    """Return the solutions of a series, after the doubtful ones were sought within its grain.

    `tilts` (n, n) are the degrees between any two by the holder, or NaN.
    """
    solutions = _index_in_turn(solutions, hints, tilts, sure=[])
    if np.isnan(tilts).all() or any(map(_is_sure, solutions)):
        return solutions
    # No pattern is sure by itself, so the others judge each orientation of the clearest.
    clearest = int(np.argmax([each.explained * each.is_explained for each in solutions]))
    if not solutions[clearest].is_explained:
        return solutions
    fits, outcomes = [solutions[clearest].best, *solutions[clearest].rivals], []
    for fit in fits:
        rivals = [(other, 0.0) for other in fits if other is not fit]
        supposed = list(solutions)
        supposed[clearest] = replace(solutions[clearest], best=fit, others=rivals)
        outcomes.append(_index_in_turn(supposed, hints, tilts, sure=[clearest]))
    return min(outcomes, key=_rank)


def _rank(solutions: Sequence[Solution]) -> tuple[int, float]:
    """Return what orders the indexings of a series: first by the notes, then by the misfit."""
    n_as_noted = sum(each.is_as_noted for each in solutions)
    return -n_as_noted, float(np.prod([each.best.misfit for each in solutions]))


def _index_in_turn(
    solutions: Sequence[Solution], hints: Sequence[Hints], tilts: np.ndarray, sure: list[int]
) -> list[Solution]:
    """Go from the surest pattern to the least sure; those numbered in `sure` are taken as given."""
    solutions, sure = list(solutions), list(sure)
    pending = [number for number in range(len(solutions)) if number not in sure]
    pending.sort(key=lambda n: (_is_sure(solutions[n]), solutions[n].prominence), reverse=True)
    n_sure_at_search: dict[int, int] = {}
    # With the holder's angles, a pattern that has become sure may decide an earlier one.
    n_passes = 1 if np.isnan(tilts).all() else 2
    for number in n_passes * pending:
        if number in sure or n_sure_at_search.get(number) == len(sure):
            continue
        n_sure_at_search[number] = len(sure)
        solution = solutions[number]
        grain = Grain(
            scale=solutions[sure[0]].best.scale if sure else 1.0,
            matrices=np.reshape([solutions[other].best.matrix for other in sure], (-1, 3, 3)),
            tilts=tilts[number, sure],
        )
        # A prominent pattern overrules the others: it may be of another grain, or wrongly noted.
        is_prominent = solution.prominence >= CLEAR_PROMINENCE
        if not (_is_sure(solution) and (is_prominent or _agrees(solution, grain))):
            solutions[number] = _index_again(solution, hints[number], grain)
        if _is_sure(solutions[number]):
            sure.append(number)
    return solutions


def _is_sure(solution: Solution) -> bool:
    return solution.is_explained and not solution.rivals


def _agrees(solution: Solution, grain: Grain) -> bool:
    has_same_angle = bool(is_usual_scale(solution.best.scale / grain.scale))
    is_reached = grain.admits(solution.reflectors.crystal, solution.best.matrix)
    return has_same_angle and is_reached and not solution.contradicts_hints


def _index_again(earlier: Solution, hints: Hints, grain: Grain) -> Solution:
    """Return the best orientation that grain and hints admit, unless the pattern refutes it."""
    pattern, reflectors, band = earlier.pattern, earlier.reflectors, earlier.bands[0]
    material = reflectors.crystal
    background = Background.of(pattern, band.azimuth, band.centre)
    fitted = partial(fit_starts, pattern, background, reflectors)

    def is_admitted(oriented: Candidate | Fit) -> bool:
        is_hinted = hints.admit(material, oriented.matrix, pattern.cone)
        return is_hinted and grain.admits(material, oriented.matrix)

    candidates = filter(is_admitted, _search_widely(earlier, background, hints, grain.scale))
    rough = fitted(add_distinct([], candidates, N_STARTS, reflectors, SAME_START_DEG), ROUGH)
    fine = fitted(add_distinct([], rough, N_FINALISTS, reflectors), FINE)
    # An earlier rival stays one, even if this search misses it.
    fine += filter(is_admitted, [earlier.best, *earlier.rivals])
    fine = [fit for fit in fine if abs(np.log(fit.scale / grain.scale)) < MAX_SCALE_ERROR]
    fine.sort(key=lambda fit: fit.misfit)
    has_same_angle = len(grain.matrices) == 0 or is_usual_scale(earlier.best.scale / grain.scale)
    if not fine:
        return earlier if has_same_angle else replace(earlier, prominence=1.0)

    best, *others = add_distinct([], fine, N_FINALISTS, reflectors)
    is_refuted = significance(pattern, earlier.best, best) > MIN_SIGNIFICANCE
    if is_refuted and earlier.is_explained and has_same_angle:
        return earlier
    has_all_notes = hints.g is not None and hints.zone_axis is not None
    return replace(
        earlier,
        best=best,
        others=judge_rivals(pattern, background, reflectors, best, others),
        prominence=earlier.prominence * earlier.best.misfit / best.misfit,
        contradicts_hints=False,
        is_as_noted=has_all_notes and bool(np.isfinite(grain.tilts).any()),
    )


def _search_widely(
    solution: Solution, background: Background, hints: Hints, scale: float
) -> list[Candidate]:
    """Return the orientations of one scale along all bands of a pattern, best first."""
    pattern, reflectors = solution.pattern, solution.reflectors
    integrals = LineIntegrals.of(pattern, background, reflectors)
    candidates: list[Candidate] = []
    for band, error in product(solution.bands, AZIMUTH_ERRORS_DEG):
        rotated = replace(band, azimuth=band.azimuth + error)
        search = partial(
            search_along_band,
            pattern,
            integrals,
            reflectors,
            rotated,
            scales=np.array([scale]),
            band_errors=BAND_ERRORS_PX,
        )
        for peaks in in_threads(search, reflectors.row_leaders(hints.g)):
            candidates += peaks
    return sorted(candidates, key=lambda candidate: -candidate.score)
