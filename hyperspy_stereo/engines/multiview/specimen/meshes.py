"""Tells large loops from the meshes between other lines, which the U-Net takes for rings too."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.specimen.rings import SEPARATION_WEIGHTS, Ring

MIN_MESH_RADIUS_PX = 9.0  # a smaller ring is seldom traced as a line
MAX_MESH_CONFIDENCE = 0.95  # a surer ring is a loop even if a line runs along it
ON_RING_PX = 4.0
MIN_POINTS_BEYOND = 8  # of a line that runs on, away from all rings
MIN_BORROWED_FRACTION = 0.5  # of the traced part of a ring


def drop_meshes(rings: Sequence[Ring], lines: Sequence[np.ndarray]) -> list[Ring]:
    """Return the rings but for those whose traced part belongs to lines that run on."""
    if not (rings and lines):
        return list(rings)
    stacked = Polylines(lines)
    points = SEPARATION_WEIGHTS * stacked.points
    paths = [SEPARATION_WEIGHTS * ring.points for ring in rings]
    is_beyond = cKDTree(np.vstack(paths)).query(points)[0] > ON_RING_PX
    runs_on = stacked.sum(is_beyond.astype(int)) >= MIN_POINTS_BEYOND

    tree = cKDTree(points)
    loops = []
    for ring, path in zip(rings, paths, strict=True):
        distances, nearest = tree.query(path)
        is_borrowed = runs_on[stacked.line[nearest[distances < ON_RING_PX]]]
        may_be_mesh = ring.radius >= MIN_MESH_RADIUS_PX and ring.confidence < MAX_MESH_CONFIDENCE
        if not (may_be_mesh and is_borrowed.sum() > MIN_BORROWED_FRACTION * len(is_borrowed)):
            loops.append(ring)
    return loops
