"""Where an image shows no line at all, so that a faint line says nothing of its g·b."""

from __future__ import annotations

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.multiview.polylines import Polylines

RADIUS_PX = 70.0  # within which lines are neighbours
STRIDE_POINTS = 4
MIN_NEIGHBOURS = 4  # lines, with the judged one
MAX_SHOWN_FRACTION = 0.1  # of their length
MIN_MINORITY_FRACTION = 0.2  # of their length, that another image shows unlike the rest


def find_faint_areas(lines: Polylines, is_shown: np.ndarray, is_extinct: np.ndarray) -> np.ndarray:
    """Return in which images (S, L) all lines around a line are faint, although they differ in b.

    Lines that come and go together in all images, as those of a pile-up do, may truly vanish.
    """
    points = lines.points[::STRIDE_POINTS, :2]
    line_of = lines.line[::STRIDE_POINTS]
    tree = cKDTree(points)
    is_faint = np.zeros(is_shown.shape, bool)
    for line, own in enumerate(lines.split(lines.points[:, :2])):
        nearby = np.concatenate(tree.query_ball_point(own[::STRIDE_POINTS], RADIUS_PX))
        neighbours, lengths = np.unique(line_of[nearby.astype(int)], return_counts=True)
        shown = is_shown[:, neighbours] @ lengths / lengths.sum()
        extinct = is_extinct[:, neighbours] @ lengths / lengths.sum()
        if np.minimum(shown, extinct).max() >= MIN_MINORITY_FRACTION:
            are_many = is_extinct[:, neighbours].sum(axis=1) >= MIN_NEIGHBOURS
            is_faint[:, line] = are_many & (shown <= MAX_SHOWN_FRACTION)
    return is_faint
