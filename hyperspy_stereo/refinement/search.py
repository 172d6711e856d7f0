"""The order of the search: from traced lines to the curves and the foil that explain the views."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from hyperspy_stereo.refinement.curves import Curve
from hyperspy_stereo.refinement.glide import sheared, slope_of_planes
from hyperspy_stereo.refinement.judging import Judge
from hyperspy_stereo.refinement.misfit import Fit, Measurement
from hyperspy_stereo.refinement.model import Model
from hyperspy_stereo.refinement.moves import foil_fit, foil_search
from hyperspy_stereo.refinement.moves.depth_search import hop, search_depths
from hyperspy_stereo.refinement.moves.ends import complete_ends, grow_ends
from hyperspy_stereo.refinement.moves.joins import cut_at_corners, join_ends
from hyperspy_stereo.refinement.moves.relaxation import relax_all
from hyperspy_stereo.refinement.start import signed, stretches_of, thinnest_foil, uncovered
from hyperspy_stereo.refinement.vectors import (
    Vectors,
    choose_vectors,
    choose_vectors_of_arrays,
    choose_width,
)
from hyperspy_stereo.refinement.verdict import Verdict, judge_curve
from hyperspy_stereo.refinement.views import BandViews

# Steps of the rocking curve: in the search, for the verdicts, and to find the entrance face.
INCIDENCE_STEP_RAD, FINAL_INCIDENCE_STEP_RAD, FINE_INCIDENCE_STEP_RAD = 2.1e-3, 1.55e-3, 1.1e-3
# How far the exit face, the entrance face and the lines are searched, in extinction distances.
FIRST_FACE_SPAN, FACE_SPAN, ENTRANCE_SPAN, DEPTH_SPAN = 1.5, 1.1, 0.8, 1.2
MIN_FIRST_SPAN_NM = 55.0
FIRST_TILT, LATER_TILT = 0.18, 0.06  # slopes by which the exit face is searched
ENTRANCE_SPREAD = 0.27  # extinction distances: a third of the period of that face's fringes
THICKNESS_PER_EXTENT = 1.07  # traced lines fade before they reach the entrance face
N_ROUNDS = 3


class Search:
    """Fits a model to `views`, starting from `lines` in nm; `fit` is the best so far."""

    def __init__(self, views: BandViews, lines: Sequence[np.ndarray], vectors: Vectors) -> None:
        self.lines, self.vectors = lines, vectors
        self.split_width = 0.0
        foil = thinnest_foil(np.vstack(lines or [np.zeros((1, 3))]), views.size)
        self._thickness = THICKNESS_PER_EXTENT * foil.thickness
        raised = (self._thickness - foil.thickness) * (foil.degrees == 0)
        foil = replace(foil, top=foil.top - raised)
        poisson_ratio = vectors.foil.crystal.poisson_ratio
        normals = vectors.glide_normals
        model = Model(views, vectors.row, foil, poisson_ratio, normals, INCIDENCE_STEP_RAD)
        model = replace(model, entrance_spread=ENTRANCE_SPREAD * self._extinction)
        self.fit = Fit(Measurement(views), model, [])

    def begin(self) -> None:
        """Find the signs of the lines, the exit face and the middle of the band."""
        model, means = self.fit.model, self.vectors.means
        curves = model.foil.tidy(stretches_of(self.lines, model.views.step, means[0]))
        if not curves:
            return
        fit = self.fit.of(signed(self.fit, curves, means))
        span = max(FIRST_FACE_SPAN * self._extinction, MIN_FIRST_SPAN_NM)
        fit = foil_search.search_exit_face(fit, span, FIRST_TILT)
        self.fit = foil_search.search_band_centre(fit)

    def settle(self) -> None:
        """Move the lines and the foil to the nearest minimum."""
        if not self.fit.curves:
            return
        self._relax(with_settings=True)
        span = FACE_SPAN * self._extinction
        self.fit = foil_search.search_exit_face(self.fit, span, LATER_TILT)
        self._relax(with_settings=True)

    def improve(self, number: int) -> None:
        """Run one of `N_ROUNDS` rounds of larger changes."""
        self._search_depths(with_proposals=number > 0)
        self._mend_ends()
        self._relax(with_settings=number == 1, drop_harmful=number > 0)
        if number == 0:
            self.split_width = choose_width(self.fit, self.vectors)
        if number < N_ROUNDS - 1:
            self._search_entrance_face()
        # Neighbours adapt to a wrong vector, so that it is chosen as late as possible.
        if number > 0 or self.split_width:
            choose_vectors(self.fit, self.vectors, self.split_width)
            self.fit = self.fit.of()
            choose_vectors_of_arrays(self.fit, self.vectors, self.split_width)
        self.fit = self.fit.of()

    def conclude(self) -> list[Verdict]:
        """Relax once more with finer incidences, and judge every curve."""
        model = replace(self.fit.model, incidence_step=FINAL_INCIDENCE_STEP_RAD)
        self.fit = self.fit.of(model=model)
        self._relax(with_settings=False, drop_harmful=True)
        fit, judge = self.fit, Judge(self.fit, self.lines)
        judged = (judge_curve(fit, c, judge, self.vectors, self.split_width) for c in fit.curves)
        return [verdict for verdicts in judged for verdict in verdicts]

    @property
    def _extinction(self) -> float:
        return self.vectors.row.extinction

    def _relax(self, with_settings: bool, drop_harmful: bool = False) -> None:
        self._follow_tilt()
        self.fit = foil_fit.step_foil(relax_all(self.fit, drop_harmful), with_settings)
        self._follow_tilt()

    def _follow_tilt(self) -> None:
        """Tilt the slip planes as the curves are: neither tilt is known well."""
        normals = self.vectors.glide_normals
        slope, _ = slope_of_planes(self.fit.curves, normals)
        self.fit.model = replace(self.fit.model, glide_normals=sheared(normals, slope))

    def _search_depths(self, with_proposals: bool) -> None:
        fit, judge = self.fit, Judge(self.fit, self.lines)
        span, means = DEPTH_SPAN * self._extinction, self.vectors.means
        for curve in sorted(fit.curves, key=lambda each: -each.length):
            hop(fit, curve, judge, span, means)
        for curve in sorted(fit.curves, key=lambda each: -each.length):
            search_depths(fit, curve, judge, span, means)
        for stretch in uncovered(fit, self.lines) if with_proposals else ():
            proposal = Curve(stretch + np.outer(judge.start.height(stretch), (0, 0, 1)), means[0])
            for curve in fit.model.foil.tidy([proposal]):
                search_depths(fit, curve, judge, span, means)
        self.fit = fit.of()

    def _mend_ends(self) -> None:
        judge = Judge(self.fit, self.lines)
        for mend in (join_ends, grow_ends, join_ends, complete_ends):
            mend(self.fit, judge)
        join_ends(self.fit, judge, with_corners=True)
        self.fit = self.fit.of(cut_at_corners(self.fit.curves))

    def _search_entrance_face(self) -> None:
        # Coarse incidences leave false fringes of thickness, which are as strong as this face's.
        model = replace(self.fit.model, entrance_spread=0.0, incidence_step=FINE_INCIDENCE_STEP_RAD)
        span = ENTRANCE_SPAN * self._extinction
        fit = self.fit.of(model=model)
        fit = foil_search.search_entrance_face(fit, span, LATER_TILT, self._thickness)
        self.fit = fit.of(model=replace(fit.model, incidence_step=INCIDENCE_STEP_RAD))
