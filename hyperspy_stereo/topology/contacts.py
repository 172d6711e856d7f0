"""Where polylines end on each other, however they are sampled."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import arc_length

MIN_LOOP_RADII = 4.0  # length of a line between its end and a point at which it touches itself
MAX_SMOOTH_TURN_RAD = 0.7  # a larger turn between two steps is a corner, and no sampled curve


class Station(NamedTuple):
    """A position on a `line`, at a length `arc` from its start."""

    line: int
    arc: float


def find_contacts(lines: Sequence[np.ndarray], radius: float) -> list[tuple[Station, Station]]:
    """Return each end with the nearest position on each line (n, 3) that is within a radius."""
    arcs = [arc_length(line) for line in lines]
    ends = [Station(number, arc[side]) for number, arc in enumerate(arcs) for side in (0, -1)]
    tips = np.vstack([line[[0, -1]] for line in lines])
    tree = cKDTree(tips)
    contacts = []
    for number, (line, arc) in enumerate(zip(lines, arcs, strict=True)):
        steps = np.diff(line, axis=0)
        lengths = np.diff(arc)
        sagittas = _estimate_sagittas(steps, lengths)
        nearby = tree.query_ball_point(line[:-1] + steps / 2, lengths / 2 + sagittas + radius)
        for end in sorted(set().union(*nearby)):
            offsets = tips[end] - line[:-1]
            fractions = np.clip(np.sum(offsets * steps, axis=1) / lengths**2, 0, 1)
            distances = np.linalg.norm(offsets - fractions[:, None] * steps, axis=1)
            feet = arc[:-1] + fractions * lengths
            is_touched = distances <= radius + 4 * sagittas * fractions * (1 - fractions)
            if ends[end].line == number:
                is_touched &= np.abs(feet - ends[end].arc) > MIN_LOOP_RADII * radius
            if is_touched.any():
                foot = feet[is_touched][distances[is_touched].argmin()]
                nearer_end = arc[-1] * round(foot / arc[-1])
                is_at_end = abs(foot - nearer_end) <= radius
                contacts.append((ends[end], Station(number, nearer_end if is_at_end else foot)))
    return contacts


def _estimate_sagittas(steps: np.ndarray, lengths: np.ndarray) -> np.ndarray:
    """Return by how much a smooth curve departs from the middle of each of its chords (n, 3)."""
    if len(steps) < 2:
        return np.zeros(1)
    turns = np.linalg.norm(np.diff(steps / lengths[:, None], axis=0), axis=1)
    turns = np.pad(turns * (turns < MAX_SMOOTH_TURN_RAD), 1, mode="edge")
    return lengths * np.minimum(turns[:-1], turns[1:]) / 8
