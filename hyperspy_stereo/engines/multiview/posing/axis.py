"""Finds the direction of the holder's axis in the images from their parallax.

The views are placed for each of some trial axes, and the likelihood of their rays is compared. An
axis and its opposite fit alike, with mirror images of the foil.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import product
from typing import NamedTuple

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.engines.multiview.notes.holder import Axis, axis_difference
from hyperspy_stereo.engines.multiview.notes.notes import Notes
from hyperspy_stereo.engines.multiview.overlay.links import Links
from hyperspy_stereo.engines.multiview.overlay.marks import Marks
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.posing.bundle import (
    MIN_CELL_PX,
    START_THICKNESSES_NM,
    field_size,
    pose_bundle,
)
from hyperspy_stereo.engines.multiview.posing.placing import choose_core, has_parallax
from hyperspy_stereo.engines.multiview.posing.rays import FlatViews, Guess
from hyperspy_stereo.engines.multiview.posing.resection import measure_support
from hyperspy_stereo.engines.multiview.posing.shifts import search_shifts
from hyperspy_stereo.engines.multiview.posing.warps import fit_thickness, fit_warps
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.runtime.threads import in_threads

GRID_STEP_DEG = 30.0
CLIMBING_STEPS_DEG = (15.0, 7.5)
COARSE_CELLS = 80  # along a view
FINE_CELLS = 200
START_THICKNESS_NM = 220.0
MAX_THICKNESS_PER_FIELD = 0.7
N_RIVALS = 3  # of the best axis of the grid, which are fitted finely too
SCORE_SIGMA = 3.0  # by which the fits of equally good axes scatter
SCORE_SIGMA_FRACTION = 0.025  # of the score, in addition
USABLE_SIGMAS = 0.4
SURE_SIGMAS = 2.5
MIN_SUPPORT_RATIO = 1.08  # of the lines under the best of a few axes, against the next


class AxisFit(NamedTuple):
    """The best `axis`, and the `margin` of its score over that of any other, in sigmas."""

    axis: Axis
    margin: float

    @property
    def is_usable(self) -> bool:
        """Whether the axis may stand in for one that was not given."""
        return self.margin >= USABLE_SIGMAS

    @property
    def is_sure(self) -> bool:
        """Whether the axis may overrule one that was given."""
        return self.margin >= SURE_SIGMAS


class _Trial(NamedTuple):
    score: float
    axis: Axis
    guess: Guess


def fit_holder_axis(
    views: Sequence[LineView],
    pixel_size: float,
    notes: Notes,
    groups: np.ndarray,
    keeps_beta_sign: bool = False,
) -> AxisFit:
    """Return the axis from 0 to 180 degrees that fits the noted tilts; the pixel is in nm."""
    rotations = replace(notes, holder_axis=0.0).cradles()
    usable = np.flatnonzero([bool(view.curves) for view in views])
    if not has_parallax(rotations[usable]):
        return AxisFit(notes.axis, 0.0)
    core = usable[choose_core(rotations[usable], groups[usable])]
    beta_signs = [1.0, -1.0]
    if keeps_beta_sign or not notes.select(core).has_two_tilts:
        beta_signs = [notes.beta_sign]
    search = _AxisSearch([views[index] for index in core], notes.select(core), groups[core])

    grid = [Axis(*each) for each in product(np.arange(0, 180, GRID_STEP_DEG), beta_signs)]
    coarse = in_threads(lambda axis: search.place(axis, START_THICKNESS_NM / pixel_size), grid)
    coarse.sort(key=lambda trial: -trial.score)
    fine = in_threads(lambda trial: search.refine(trial, trial.axis), coarse[: N_RIVALS + 1])
    best = search.climb(max(fine, key=lambda trial: trial.score))

    # The rivals get the best shifts too, or a search that failed would speak against their axes.
    rivals = [trial for trial in fine if not trial.axis.is_near(best.axis, GRID_STEP_DEG)]
    axes = [_rotated(best.axis, angle) for angle in (-GRID_STEP_DEG, GRID_STEP_DEG)]
    axes += [trial.axis for trial in rivals]
    rivals += in_threads(lambda axis: search.refine(best, axis), axes)
    margin = best.score - max(trial.score for trial in rivals)
    sigma = np.hypot(SCORE_SIGMA, SCORE_SIGMA_FRACTION * best.score)
    return AxisFit(Axis(float(best.axis.azimuth % 180), best.axis.beta_sign), float(margin / sigma))


def choose_holder_axis(
    views: Sequence[LineView],
    pixel_size: float,
    trials: Sequence[Notes],
    groups: np.ndarray,
    marks: Mapping[int, Marks],
) -> Axis | None:
    """Return the axis of those notes under which whole lines fit best; None if that is not clear.

    A few lines fit somewhere under any axis, so that the views are first laid on each other.
    """
    rotations = trials[0].cradles()
    usable = np.flatnonzero([bool(view.curves) for view in views])
    if not has_parallax(rotations[usable]):
        return None
    core = usable[choose_core(rotations[usable], groups[usable])]
    anchors = Links(views, rotations, marks).anchor(core.tolist())
    linked = list(anchors)
    if len(linked) < 3:  # two views give lines under any axis
        return None
    own_views = [views[index] for index in linked]
    thicknesses = np.divide(START_THICKNESSES_NM, pixel_size).tolist()
    positions = np.array(list(anchors.values()))

    def measure(notes: Notes) -> float:
        noted = notes.cradles()[linked]
        bundle = pose_bundle(own_views, noted, groups[linked], thicknesses, positions)
        posed = zip(own_views, bundle.cameras, strict=True)
        return sum(measure_support(view, Polylines(bundle.lines), camera) for view, camera in posed)

    supports = in_threads(measure, trials)
    second, best = np.argsort(supports)[-2:]
    return trials[best].axis if supports[best] > MIN_SUPPORT_RATIO * supports[second] else None


def _rotated(axis: Axis, angle: float) -> Axis:
    return axis._replace(azimuth=axis.azimuth + angle)


class _AxisSearch:
    def __init__(self, views: Sequence[LineView], notes: Notes, groups: np.ndarray) -> None:
        self._views = views
        self._notes = notes
        self._groups = groups

    def place(self, axis: Axis, thickness: float) -> _Trial:
        """Search the shifts of the views coarsely, for a foil of some thickness in px."""
        flat = self._flatten(axis, COARSE_CELLS)
        thickness = min(thickness, MAX_THICKNESS_PER_FIELD * field_size(self._views))
        start = search_shifts(flat, [thickness], effort=0)[0]
        score, guess = fit_warps(flat, fit_thickness(flat, start))
        return _Trial(score, axis, guess)

    def refine(self, start: _Trial, axis: Axis) -> _Trial:
        """Fit the poses of another trial finely, under this axis or its opposite."""
        azimuth = start.axis.azimuth + axis_difference(axis.azimuth, start.axis.azimuth)
        axis = axis._replace(azimuth=azimuth)
        flat = self._flatten(axis, FINE_CELLS)
        score, guess = fit_warps(flat, fit_thickness(flat, start.guess))
        return _Trial(score, axis, guess)

    def climb(self, best: _Trial) -> _Trial:
        """Return the best trial near a start, with the axis at the vertex of a parabola."""
        for step in CLIMBING_STEPS_DEG:
            jobs = [(best, _rotated(best.axis, angle)) for angle in (-step, 0, step)]
            before, middle, after = in_threads(lambda job: self.refine(*job), jobs)
            best = max(before, middle, after, key=lambda trial: trial.score)
        curvature = 2 * middle.score - before.score - after.score
        if curvature <= 0:
            return best
        vertex = np.clip((after.score - before.score) / (2 * curvature), -1.5, 1.5)
        return best._replace(axis=_rotated(middle.axis, step * vertex))

    def _flatten(self, axis: Axis, n_cells: int) -> FlatViews:
        notes = self._notes.with_axis(axis)
        # The foil keeps the axes of the images, so that poses carry over between the trials.
        to_cradle = Rotation.from_euler("z", -axis.azimuth, degrees=True).as_matrix()
        cell = max(field_size(self._views) / n_cells, MIN_CELL_PX)
        return FlatViews(self._views, notes.cradles() @ to_cradle, self._groups, cell)
