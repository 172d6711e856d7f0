"""The order of the steps that find all lines of posed views: the clear ones, and then the rest."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from hyperspy_stereo.engines.multiview.adjustment import adjust_cameras, adjust_lines
from hyperspy_stereo.engines.multiview.cameras import follow_cameras
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.posing.bundle import Bundle, clear_rank, is_small_field
from hyperspy_stereo.engines.multiview.slab import Slab, fit_slab
from hyperspy_stereo.engines.multiview.tracing.evidence import Evidence
from hyperspy_stereo.engines.multiview.tracing.growing import grow_lines
from hyperspy_stereo.engines.multiview.tracing.lifting import lift_curves
from hyperspy_stereo.engines.multiview.tracing.linking import link_pieces
from hyperspy_stereo.engines.multiview.tracing.pruning import prune_lines
from hyperspy_stereo.engines.multiview.views.line_view import LineView

EVIDENCE_TOLERANCE_PX = 1.4
FIRST_MARGIN_PX = 8.0  # beyond the faces, in which clear lines are sought
SECOND_MARGIN_PX = 4.0
# The few lines of a wide field need not reach the faces: numbers of lines, and their margins in px.
SPARSE_MARGINS = (10, 25), (60.0, 0.0)
BEYOND_LINES_PX = 1.0  # from the fitted slab to the faces, near which lines fade


def fit_faces(points: np.ndarray, start: Slab) -> Slab:
    """Return the faces about the points (n, 3) of some lines."""
    return fit_slab(points, start).widened(BEYOND_LINES_PX)


def trace_lines(
    views: Sequence[LineView],
    cameras: np.ndarray,
    groups: np.ndarray,
    faces: Slab,
    rotations: np.ndarray | None = None,
    held: Sequence[int] = (),
) -> Bundle:
    """Return all lines, and their faces. With the noted `rotations`, the cameras are fitted too.

    The `held` views show too few lines for that: chance matches would drag them away.
    """
    free = np.setdiff1d(np.arange(len(views)), held)
    evidence = Evidence.of_views(views, cameras, groups, EVIDENCE_TOLERANCE_PX)
    curves = [view.curves for view in views]
    lines: list[np.ndarray] = []
    n_lines = max(map(len, curves))
    for min_rank, margin in ((clear_rank(evidence), FIRST_MARGIN_PX), (0.0, SECOND_MARGIN_PX)):
        sparse_margin = 0.0 if is_small_field(views) else float(np.interp(n_lines, *SPARSE_MARGINS))
        searched = faces.widened(max(margin, sparse_margin))
        lines = lines + lift_curves(curves, evidence, searched, min_rank, lines)
        if rotations is not None:
            posed = [views[index] for index in free], cameras[free], groups[free]
            lines, adjusted = adjust_cameras(lines, *posed, rotations[free])
            cameras = follow_cameras(cameras, free, adjusted)
            evidence = replace(evidence, cameras=cameras)
        lines = adjust_lines(lines, views, cameras, groups)
        lines = prune_lines(link_pieces(lines, evidence), evidence)
        n_lines = len(lines)
        faces = fit_faces(Polylines(lines).points, faces)
        lines = link_pieces(grow_lines(lines, evidence, faces), evidence)
        lines = adjust_lines(lines, views, cameras, groups)
    return Bundle(cameras, faces, lines)
