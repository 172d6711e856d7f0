"""Poses a few views together: shifts, then warps, then a bundle adjustment of their long curves."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.engines.multiview.adjustment import adjust_cameras, adjust_lines
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.posing.rays import AS_NOTED, FlatViews, Guess, Looseness
from hyperspy_stereo.engines.multiview.posing.shifts import search_shifts
from hyperspy_stereo.engines.multiview.posing.warps import fit_thickness, fit_warps
from hyperspy_stereo.engines.multiview.slab import Slab, fit_slab
from hyperspy_stereo.engines.multiview.tracing.evidence import Evidence
from hyperspy_stereo.engines.multiview.tracing.lifting import lift_curves
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.runtime.threads import in_threads

START_THICKNESSES_NM = (150.0, 400.0)
COARSE_CELLS = 112  # along a view, in the search of the shifts
FINE_CELLS = 400
MIN_CELL_PX = 2.5
MIN_REFINEMENT = 1.5  # factor between two sizes of the cells that is worth a further fit
N_GUESSES = 3
# A small field has many poses that fit nearly alike, and is cheap to search thoroughly.
SMALL_FIELD_PX = 190
SMALL_FIELD_CELL_PX = 2.0
SMALL_FIELD_EFFORT = 3
SMALL_FIELD_THICKNESS_FACTORS = (2 / 3, 1.2, 2.0)
MAX_THICKNESS_PER_FIELD = 1.3
CHANCE_SCORE = 2.0  # by which the best fits of unrelated views scatter
MIN_DISTINCTION = 1.2
CLEAR_DISTINCTION = 1.6
CURVE_SPACING_PX = 25  # of the field, for each of the longest curves of a view that are lifted
MIN_CURVES = 16
EVIDENCE_TOLERANCE_PX = 1.8
ADJUSTMENT_TOLERANCES_PX = (2.5, 2.0, 1.5)
FACE_MARGIN_PX = 25.0
FACE_MARGIN_FRACTION = 0.25  # of the thickness, if that is more
CLEAR_RANK_PER_VIEW = 0.25  # beyond two views


class Bundle(NamedTuple):
    """The `cameras` of some views, the `faces`, and the clear `lines` that gave them."""

    cameras: np.ndarray
    faces: Slab
    lines: list[np.ndarray]


def clear_rank(evidence: Evidence) -> float:
    """Return the rank from which a piece of a line is hardly a chance match."""
    return CLEAR_RANK_PER_VIEW * (evidence.weights.sum() - 2)


def guess_poses(
    views: Sequence[LineView],
    rotations: np.ndarray,
    groups: np.ndarray,
    thicknesses: Sequence[float],
    anchors: np.ndarray | None = None,
    looseness: Looseness = AS_NOTED,
) -> tuple[np.ndarray, Guess]:
    """Return the cameras and the guess that fit the rays of some views best."""
    field = field_size(views)
    flat, starts = _search_coarsely(views, rotations, groups, thicknesses, anchors, looseness)

    def fit(guess: Guess) -> tuple[float, Guess]:
        return fit_warps(flat, fit_thickness(flat, guess))

    _, best = max(in_threads(fit, starts), key=lambda scored: scored[0])
    finest = max(field / FINE_CELLS, MIN_CELL_PX)
    while flat.cell > MIN_REFINEMENT * finest:
        flat = FlatViews(views, rotations, groups, max(flat.cell / 2, finest), None, looseness)
        _, best = fit(best)
    return flat.cameras_of(best), best


def measure_distinction(
    views: Sequence[LineView],
    rotations: np.ndarray,
    groups: np.ndarray,
    thicknesses: Sequence[float],
    looseness: Looseness = AS_NOTED,
) -> float:
    """Return how many times better two views fit than by chance.

    Chance is the best fit with one view upside down, which keeps the directions of its lines.
    """
    first, second = views
    arrays = second.image, second.probability, second.is_valid
    image, probability, is_valid = (array[::-1, ::-1] for array in arrays)
    score, by_chance = (
        score_rotations([first, partner], rotations, groups, thicknesses, looseness)
        for partner in (second, LineView(image, probability, is_valid, second.corner))
    )
    return score / (max(by_chance, 0) + CHANCE_SCORE)


def score_rotations(
    views: Sequence[LineView],
    rotations: np.ndarray,
    groups: np.ndarray,
    thicknesses: Sequence[float],
    looseness: Looseness = AS_NOTED,
) -> float:
    """Return the log odds against chance of the best coarse poses near some rotations."""
    flat, guesses = _search_coarsely(views, rotations, groups, thicknesses, None, looseness)
    return max(fit_warps(flat, guess)[0] for guess in guesses)


def count_sampled_curves(views: Sequence[LineView]) -> int:
    """Return how many curves of each view suffice to pose them."""
    return max(round(field_size(views) / CURVE_SPACING_PX), MIN_CURVES)


def is_small_field(views: Sequence[LineView]) -> bool:
    """Return whether the views are so narrow that few lines, seldom whole, have to pose them."""
    return field_size(views) < SMALL_FIELD_PX


def field_size(views: Sequence[LineView]) -> float:
    """Return the longest side of some views, px."""
    return float(max(view.size.max() for view in views))


def _search_coarsely(
    views: Sequence[LineView],
    rotations: np.ndarray,
    groups: np.ndarray,
    thicknesses: Sequence[float],
    anchors: np.ndarray | None,
    looseness: Looseness,
) -> tuple[FlatViews, list[Guess]]:
    field = field_size(views)
    cell = max(field / COARSE_CELLS, MIN_CELL_PX)
    effort = 1
    if is_small_field(views):
        cell = SMALL_FIELD_CELL_PX
        effort = SMALL_FIELD_EFFORT
        thicknesses = [factor * min(thicknesses) for factor in SMALL_FIELD_THICKNESS_FACTORS]
    flat = FlatViews(views, rotations, groups, cell, anchors, looseness)
    possible = np.unique(np.minimum(thicknesses, MAX_THICKNESS_PER_FIELD * field))
    return flat, search_shifts(flat, possible.tolist(), effort)[: effort * N_GUESSES]


def pose_bundle(
    views: Sequence[LineView],
    rotations: np.ndarray,
    groups: np.ndarray,
    thicknesses: Sequence[float],
    anchors: np.ndarray | None = None,
) -> Bundle:
    """Pose views by their noted rotations (S, 3, 3); the search begins at some thicknesses, px.

    It stays near the `anchors` (S, 2), which are about the same point of the foil in each view.
    """
    cameras, guess = guess_poses(views, rotations, groups, thicknesses, anchors)
    return adjust_guess(views, rotations, groups, cameras, guess)


def adjust_guess(
    views: Sequence[LineView],
    rotations: np.ndarray | None,
    groups: np.ndarray,
    cameras: np.ndarray,
    guess: Guess,
) -> Bundle:
    """Lift the long curves under a guess. With noted `rotations`, its cameras are fitted too."""
    faces = guess.faces.widened(max(FACE_MARGIN_PX, FACE_MARGIN_FRACTION * guess.thickness))
    evidence = Evidence.of_views(views, cameras, groups, EVIDENCE_TOLERANCE_PX)
    curves = [view.curves[: count_sampled_curves(views)] for view in views]
    lines = lift_curves(curves, evidence, faces, clear_rank(evidence))
    if rotations is not None:
        lines, cameras = adjust_cameras(
            lines, views, cameras, groups, rotations, ADJUSTMENT_TOLERANCES_PX
        )
    lines = adjust_lines(lines, views, cameras, groups)
    return Bundle(cameras, fit_slab(Polylines(lines).points, guess.faces), lines)
