"""Whether a view is in its right place: by lines that others give, or by corresponding points."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from hyperspy_stereo.engines.multiview.adjustment import adjust_lines
from hyperspy_stereo.engines.multiview.cameras import (
    back_project,
    beam_directions,
    camera_precision,
    project,
    unshifted_cameras,
)
from hyperspy_stereo.engines.multiview.overlay.marks import Marks
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.posing.bundle import Bundle
from hyperspy_stereo.engines.multiview.posing.resection import (
    MIN_SUPPORT,
    RIVAL_DISTANCE_PX,
    resect,
)
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.tracing.pruning import keep_certain
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.runtime.threads import in_threads

MAX_PROVING_POINTS = 1200
RIVAL_FACTOR = 1.2  # lower than for a new view, as the bundle has chosen the same place by itself
MARK_SIGMA_PX = 3.0  # of a point whose depth is taken as that of the middle of the foil
MAX_MARK_ERROR_PX = 12.0  # beyond what the parallax between the faces explains


def prove_on_lines(
    views: Sequence[LineView], bundle: Bundle, rotations: np.ndarray, groups: np.ndarray
) -> np.ndarray:
    """Return for each of three or more views a ratio that exceeds 1 if its place is proved.

    The lines are fitted and selected without the view, and then all its shifts are searched.
    """
    sample = bundle.lines[:: sum(map(len, bundle.lines)) // MAX_PROVING_POINTS + 1]

    def prove(index: int) -> float:
        lines = refit_without([index], views, bundle._replace(lines=sample), groups)
        if lines is None:
            return 0.0
        best = resect(views[index], lines, rotations[index])
        errors = project(best.camera - bundle.cameras[index], lines.points)
        if np.linalg.norm(errors, axis=1).mean() > RIVAL_DISTANCE_PX:
            return -1.0
        return best.support / (MIN_SUPPORT + RIVAL_FACTOR * best.rival_support)

    return np.array(in_threads(prove, range(len(views))))


def refit_without(
    left_out: Sequence[int], views: Sequence[LineView], bundle: Bundle, groups: np.ndarray
) -> Polylines | None:
    """Return the lines of a bundle that are certain without some views; None if there are none."""
    others = np.setdiff1d(np.arange(len(views)), left_out)
    posed = [views[index] for index in others], bundle.cameras[others], groups[others]
    kept = keep_certain(adjust_lines(bundle.lines, *posed), *posed, bundle.faces)
    return Polylines(kept) if kept else None


def fits_marks(marks: Marks, first: np.ndarray, other: np.ndarray, faces: Slab) -> bool:
    """Return whether the cameras of two views let their marks be points in the foil."""
    top, bottom = project(other, _cross_faces(marks, first, faces))
    errors = np.linalg.norm(marks.in_other - (top + bottom) / 2, axis=1)
    by_parallax = np.linalg.norm(bottom - top, axis=1) / 2
    return bool(np.median(errors - by_parallax) < MAX_MARK_ERROR_PX)


def fit_camera_to_marks(
    links: Sequence[tuple[Marks, np.ndarray]], rotation: np.ndarray, faces: Slab
) -> np.ndarray:
    """Return the camera of a view near its noted rotation, from marks with their first cameras."""
    points = np.vstack([_cross_faces(marks, first, faces).mean(axis=0) for marks, first in links])
    positions = np.vstack([marks.in_other for marks, _ in links])
    noted = unshifted_cameras(rotation)
    design = np.kron(np.eye(2), np.column_stack([points, np.ones(len(points))])) / MARK_SIGMA_PX
    residuals = (positions - project(noted, points)).T.ravel() / MARK_SIGMA_PX
    change = np.linalg.solve(design.T @ design + camera_precision(rotation), design.T @ residuals)
    return noted + change.reshape(2, 4)


def _cross_faces(marks: Marks, camera: np.ndarray, faces: Slab) -> np.ndarray:
    """Return the points (2, n, 3) at which the rays of the first view's marks cross both faces."""
    starts = back_project(camera, marks.in_first)
    beam = beam_directions(camera)
    return starts + faces.crossings(starts, beam)[..., None] * beam
