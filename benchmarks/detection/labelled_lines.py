"""Scores of detected lines against labels that call each line of an image true, false or unsure.

A file of labels is JSON. Its "images" map the path of each image to an entry with the "source" of
the image, its "half" ("tuning" or "test"), whether its licence is "open", and its "lines". Each
line has "points" (x, y in px), a "verdict", and whether the detector had "reported" it.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from scipy.spatial import KDTree

from hyperspy_stereo.geometry.polyline import arc_length

MAX_DISTANCE_PX = 3.0  # between a point and the label that applies to it

Labels = Sequence[dict[str, Any]]  # the "lines" of one entry


class Score(NamedTuple):
    """Fractions of length, all without the length that is unsure or near no label.

    Attributes
    ----------
    false : float
        Fraction of the detected length that is no dislocation.
    kept : float
        Fraction of the true, reported labels that the detected lines cover.
    wrong : float
        False length plus lost true length, over the length of the reported labels.
    """

    false: float
    kept: float
    wrong: float


def load_labels(path: str | Path) -> dict[str, dict[str, Any]]:
    """Return the entry of each labelled image, by the path of the image within its folder."""
    return json.loads(Path(path).read_text(encoding="utf-8"))["images"]


def sample_line(line: np.ndarray) -> np.ndarray:
    """Return the middles (n, 2) of equal steps of about 1 px, so that n measures the length."""
    line = np.asarray(line, float)
    arc = arc_length(line)
    n_steps = max(round(arc[-1]), 1)
    middles = (np.arange(n_steps) + 0.5) * arc[-1] / n_steps
    return np.column_stack([np.interp(middles, arc, coordinate) for coordinate in line.T])


def verdicts_at(points: np.ndarray, labels: Labels) -> np.ndarray:
    """Return "true", "false" or "unsure" for each of some points (n, 2), by the nearest label."""
    label_points, verdicts, _ = _sample_labels(labels)
    distances, nearest = KDTree(label_points).query(points)
    return np.where(distances <= MAX_DISTANCE_PX, verdicts[nearest], "unsure")


def score_lines(lines: Sequence[np.ndarray], labels: Labels) -> Score:
    """Return the score of the polylines (n, 2) of one image."""
    points = np.vstack([np.empty((0, 2)), *(sample_line(line) for line in lines)])
    detected_verdicts = verdicts_at(points, labels)
    false_length = np.count_nonzero(detected_verdicts == "false")
    sure_length = np.count_nonzero(detected_verdicts != "unsure")

    label_points, verdicts, is_reported = _sample_labels(labels)
    true_points = label_points[is_reported & (verdicts == "true")]
    distances, _ = KDTree(points).query(true_points)
    lost_length = np.count_nonzero(distances > MAX_DISTANCE_PX)
    labelled_length = np.count_nonzero(is_reported & (verdicts != "unsure"))
    return Score(
        false=float(false_length / max(sure_length, 1)),
        kept=float(1 - lost_length / max(len(true_points), 1)),
        wrong=float((false_length + lost_length) / max(labelled_length, 1)),
    )


def _sample_labels(labels: Labels) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Return points along all labels, the verdict of each point, and whether it was reported."""
    lines = [sample_line(label["points"]) for label in labels]
    n_points = [len(line) for line in lines]
    verdicts = np.repeat([label["verdict"] for label in labels], n_points)
    is_reported = np.repeat([label["reported"] for label in labels], n_points)
    return np.vstack(lines), verdicts, is_reported
