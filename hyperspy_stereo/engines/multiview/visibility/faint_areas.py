"""Where an image shows no line at all, so that a faint line says nothing of its g·b."""

from __future__ import annotations

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.polylines import Polylines

RADIUS_PX = 70.0  # within which lines are neighbours
STRIDE_POINTS = 4
MIN_NEIGHBOURS = 4  # lines, with the judged one
MAX_SHOWN_FRACTION = 0.1  # of their length
MIN_MINORITY_FRACTION = 0.2  # of their length, that another image shows unlike the rest
# Backgrounds, in amplitudes of the visible lines nearby:
MIN_DROWNING_BACKGROUND = 1.2
SAME_BACKGROUND = 0.4

Neighbours = list[tuple[np.ndarray, np.ndarray]]


def list_neighbours(lines: Polylines) -> Neighbours:
    """Return for each line the indices of the lines around it, and how much of each is near."""
    tree = cKDTree(lines.points[::STRIDE_POINTS, :2])
    line_of = lines.line[::STRIDE_POINTS]
    neighbours = []
    for own in lines.split(lines.points[:, :2]):
        nearby = np.concatenate(tree.query_ball_point(own[::STRIDE_POINTS], RADIUS_PX))
        neighbours.append(np.unique(line_of[nearby.astype(int)], return_counts=True))
    return neighbours


def find_faint_areas(
    neighbours: Neighbours, is_shown: np.ndarray, is_extinct: np.ndarray
) -> np.ndarray:
    """Return in which images (S, L) all lines around a line are faint, although they differ in b.

    Lines that come and go together in all images, as those of a pile-up do, may truly vanish.
    """
    is_faint = np.zeros(is_shown.shape, bool)
    for line, (nearby, lengths) in enumerate(neighbours):
        shown = is_shown[:, nearby] @ lengths / lengths.sum()
        extinct = is_extinct[:, nearby] @ lengths / lengths.sum()
        if np.minimum(shown, extinct).max() >= MIN_MINORITY_FRACTION:
            are_many = is_extinct[:, nearby].sum(axis=1) >= MIN_NEIGHBOURS
            is_faint[:, line] = are_many & (shown <= MAX_SHOWN_FRACTION)
    return is_faint


def find_drowning_areas(
    neighbours: Neighbours, background: np.ndarray, is_clear: np.ndarray
) -> np.ndarray:
    """Return in which images (S, L) the `background` of a line may hide it.

    It does not if a neighbour `is_clear` on a background that is about as strong.
    """
    is_drowning = background > MIN_DROWNING_BACKGROUND
    for line, (nearby, _) in enumerate(neighbours):
        is_alike = background[:, nearby] > background[:, [line]] - SAME_BACKGROUND
        is_drowning[:, line] &= ~(is_alike & is_clear[:, nearby]).any(axis=1)
    return is_drowning
