"""How much of what each view shows is explained by lines in space."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.cameras import (
    back_project,
    beam_directions,
    project,
    project_directions,
)
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.views.crests import angles_of, oriented_keys
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.image.sampling import nearest_values

SAME_LINE_PX = 3.5
MIN_OVERLAP_FRACTION = 0.7  # of the views, which must contain a curve for it to count


def measure_coverage(
    views: Sequence[LineView],
    cameras: np.ndarray,
    faces: Slab,
    lines: Polylines,
    n_curves: int | None = None,
) -> tuple[np.ndarray, np.ndarray]:
    """Return how many points (S,) of each view's longest curves are on lines, and how many count.

    A point counts with its probability, if most views contain it.
    """
    explained, counted = np.zeros((2, len(views)))
    for index, (view, camera) in enumerate(zip(views, cameras, strict=True)):
        if not view.curves:
            continue
        curves = Polylines(view.curves[:n_curves])
        starts = back_project(camera, curves.points)
        beam = beam_directions(camera)
        middles = starts + faces.crossings(starts, beam).mean(axis=0)[:, None] * beam
        in_views = list(map(LineView.contains, views, project(cameras, middles), strict=True))
        is_shared = np.mean(in_views, axis=0) >= MIN_OVERLAP_FRACTION
        weights = is_shared * nearest_values(view.probability, curves.points)

        angles = angles_of(project_directions(camera, lines.tangents))
        tree = cKDTree(oriented_keys(project(camera, lines.points), angles))
        keys = oriented_keys(curves.points, angles_of(curves.tangents))
        distances, _ = tree.query(keys, distance_upper_bound=SAME_LINE_PX)
        explained[index] = weights @ np.isfinite(distances)
        counted[index] = weights.sum()
    return explained, counted
