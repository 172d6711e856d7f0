"""The check by prediction: lines that were found without an image are laid over that image.

The other images are placed and traced anew from their notes. Of the left-out image, only its own
camera is fitted. A flat network gets the same chance, with a camera of its own. And the
predicted lines must be those of the result, or they would confirm another network. A line of the
result that no fold finds again may be false. Repeated exposures of one view are left out together.
"""

from __future__ import annotations

from functools import partial
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree
from scipy.special import erf

from hyperspy_stereo.engines.multiview.cameras import beam_directions, project, stereo_angles
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.posing.bundle import START_THICKNESSES_NM, pose_bundle
from hyperspy_stereo.engines.multiview.posing.placing import choose_core, has_parallax
from hyperspy_stereo.engines.multiview.posing.resection import fit_camera, resect
from hyperspy_stereo.engines.multiview.sightings import sight_lines
from hyperspy_stereo.engines.multiview.tracing.pruning import keep_certain
from hyperspy_stereo.engines.multiview.tracing.search import trace_lines
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.lines.series.prediction import MIN_IMAGES, Prediction
from hyperspy_stereo.runtime.threads import in_threads, one_blas_thread

N_FOLDS = 3
MAX_SINGLE_FOLDS = 12  # of images with known poses, which are left out one by one
SEARCH_TOLERANCE_PX = 3.0
MIN_MATCH = 0.25
MATCH_SIGMA_POINTS = 3.0
MAX_DISTANCE_PX = 2.5  # median in one image
SAME_LINE_PX = 4.0  # across the beam
SAME_DEPTH_FRACTION = 0.12  # of the thickness
MIN_SAME_DEPTH_PX = 8.0
SAME_VIEW_DEG = 1.5  # between the beams of two exposures of one view


class Fold(NamedTuple):
    """What the lines that were found without some images say.

    Each of the `stretches` is the index of a left-out image, with the positions (3, n, 2) of
    `_compare`. The `points` (N, 3) of the lines are in the frame of the result.
    """

    stretches: list[tuple[int, np.ndarray]]
    points: np.ndarray


@one_blas_thread()
def check_by_prediction(
    geometry: Geometry,
    is_mirrored: bool = False,
    has_known_poses: bool = False,
    kept: Geometry | None = None,
    folds: list[Fold] | None = None,
) -> Prediction:
    """Leave out the images in turn; positions are in working pixels of each image as given.

    Poses that are known from elsewhere than the lines, such as the faces' texture, are kept. If
    some traced lines are no dislocations, `kept` has only the others. The `folds` may have been
    made before.
    """
    kept = kept or geometry
    if folds is None:
        folds = predict_folds(geometry, has_known_poses)
    stretches = [stretch for fold in folds for stretch in fold.stretches]
    sizes = np.array([positions.shape[1] for _, positions in stretches], int)
    predicted, seen, flat = np.hstack([np.zeros((3, 0, 2)), *(each for _, each in stretches)])
    found_again = np.vstack([np.zeros((0, 3)), *(fold.points for fold in folds)])
    return Prediction(
        image=np.repeat(np.array([image for image, _ in stretches], int), sizes),
        line=np.repeat(np.arange(len(sizes)), sizes),
        predicted=predicted,
        seen=seen,
        flat=flat,
        steps=np.full(len(geometry.views), geometry.pixel_size),
        is_mirrored=is_mirrored,
        tolerance=MAX_DISTANCE_PX * geometry.pixel_size,
        reproduced=_measure_reproduced(geometry, found_again),
        confirmed=_measure_confirmed(kept, found_again),
        n_views=len(np.unique(_number_views(geometry))),
        at_depth=_expect_at_depth(kept) if kept.lines else 0.0,
        axis_error=0.0 if has_known_poses else measure_axis_error(geometry),
    )


@one_blas_thread()
def predict_folds(geometry: Geometry, has_known_poses: bool) -> list[Fold]:
    """Return what the lines say that are found without each set of images."""
    predict = partial(_predict, geometry, has_known_poses)
    return in_threads(predict, _choose_folds(geometry, has_known_poses))


def _number_views(geometry: Geometry) -> np.ndarray:
    """Return for each image the index of the first one that has its view."""
    is_same = np.degrees(stereo_angles(geometry.rotations)) < SAME_VIEW_DEG
    firsts = np.arange(len(is_same))
    for index in range(len(firsts)):
        firsts[index] = np.argmax(is_same[index] & (firsts == np.arange(len(firsts))))
    return firsts


def _choose_folds(geometry: Geometry, has_known_poses: bool) -> list[np.ndarray]:
    """Return sets of images to leave out together; they part the views of each reflection."""
    firsts = _number_views(geometry)
    order = np.argsort(geometry.groups, kind="stable")
    distinct = order[firsts[order] == order]
    if len(distinct) < MIN_IMAGES or not geometry.lines:
        return []
    is_one_by_one = len(distinct) <= (MAX_SINGLE_FOLDS if has_known_poses else N_FOLDS + 1)
    n_folds = len(distinct) if is_one_by_one else N_FOLDS
    return [order[np.isin(firsts[order], distinct[fold::n_folds])] for fold in range(n_folds)]


def _predict(geometry: Geometry, has_known_poses: bool, left_out: np.ndarray) -> Fold:
    views, rotations, groups = geometry.views, geometry.rotations, geometry.groups
    others = np.setdiff1d(np.arange(len(views)), left_out)
    if not has_parallax(rotations[others]):
        return Fold([], np.zeros((0, 3)))
    core = others[choose_core(rotations[others], groups[others])]
    core_views = [views[index] for index in core]
    if has_known_poses:
        bundle = trace_lines(core_views, geometry.cameras[core], groups[core], geometry.faces)
    else:
        thicknesses = np.divide(START_THICKNESSES_NM, geometry.pixel_size).tolist()
        bundle = pose_bundle(core_views, rotations[core], groups[core], thicknesses)
    certain = keep_certain(bundle.lines, core_views, bundle.cameras, groups[core], bundle.faces)
    if not certain:
        return Fold([], np.zeros((0, 3)))

    lines = Polylines(certain)
    beam = beam_directions(bundle.cameras).mean(axis=0)
    to_middle = bundle.faces.crossings(lines.points, beam).mean(axis=0)
    flattened = Polylines(lines.split(lines.points + to_middle[:, None] * beam))
    stretches = []
    for index in left_out.tolist():
        view, rotation = views[index], rotations[index]
        if has_known_poses:
            camera = flat_camera = geometry.cameras[index]
        else:
            camera = resect(view, lines, rotation).camera
            flat_camera = fit_camera(view, flattened, camera, rotation, SEARCH_TOLERANCE_PX)
        compared = _compare(view, lines, camera, flattened, flat_camera)
        stretches += [(index, positions + view.corner) for positions in compared]
    return Fold(
        stretches, _triangulate(geometry.cameras[core], project(bundle.cameras, lines.points))
    )


def _triangulate(cameras: np.ndarray, positions: np.ndarray) -> np.ndarray:
    """Return the points (n, 3) that some cameras show at positions (S, n, 2)."""
    rows = cameras.reshape(-1, 4)
    shifted = positions.swapaxes(1, 2).reshape(len(rows), -1) - rows[:, 3:]
    return np.linalg.lstsq(rows[:, :3], shifted, rcond=None)[0].T


def _measure_reproduced(geometry: Geometry, points: np.ndarray) -> float:
    """Return the fraction of some points that is on a geometry's lines, within its region."""
    if not geometry.lines:
        return 0.0
    known = np.vstack(geometry.lines)
    in_first, of_result = (project(geometry.cameras[0], each) for each in (points, known))
    is_wanted = (in_first >= of_result.min(axis=0)) & (in_first <= of_result.max(axis=0))
    return _measure_overlap(geometry, points[is_wanted.all(axis=1)], known)


def _measure_confirmed(geometry: Geometry, points: np.ndarray) -> float:
    """Return the fraction of a geometry's lines that is on some points."""
    return _measure_overlap(geometry, np.vstack(geometry.lines), points) if geometry.lines else 0.0


def _measure_overlap(geometry: Geometry, points: np.ndarray, others: np.ndarray) -> float:
    scales = SAME_LINE_PX, SAME_LINE_PX, max(_depth_tolerance(geometry), MIN_SAME_DEPTH_PX)
    distances, _ = cKDTree(others / scales).query(points / scales)
    return float(np.count_nonzero(distances < 1) / max(len(points), 1))


def _depth_tolerance(geometry: Geometry) -> float:
    return SAME_DEPTH_FRACTION * geometry.faces.thickness(np.vstack(geometry.lines))


def _expect_at_depth(geometry: Geometry) -> float:
    in_sigmas = _depth_tolerance(geometry) / np.concatenate(geometry.sigmas)
    return geometry.coverage * float(np.mean(erf(in_sigmas / np.sqrt(2))))


def measure_axis_error(geometry: Geometry) -> float:
    """Return the degrees by which all cameras are rotated against their notes."""
    turn = np.mean(geometry.cameras[:, :, :3] @ geometry.rotations.swapaxes(1, 2), axis=0)
    return float(np.degrees(np.arctan2(turn[1, 0] - turn[0, 1], turn[0, 0] + turn[1, 1])))


def _compare(
    view: LineView,
    lines: Polylines,
    camera: np.ndarray,
    flattened: Polylines,
    flat_camera: np.ndarray,
) -> list[np.ndarray]:
    """Return the predicted, the seen and the flat positions (3, n, 2) of stretches of the lines."""
    in_space = sight_lines(lines, [view], camera[None], SEARCH_TOLERANCE_PX)
    in_plane = sight_lines(flattened, [view], flat_camera[None], SEARCH_TOLERANCE_PX)
    predicted, normals = in_space.positions[0], in_space.normals[0]
    flat_offsets = np.sum((project(flat_camera, flattened.points) - predicted) * normals, axis=1)

    # The line is seen at whichever of the two positions it shows better, so neither is favoured.
    matches = np.vstack([in_space.matches, in_plane.matches])
    along_line = lines.smooth(matches, MATCH_SIGMA_POINTS)
    better = along_line.argmax(axis=0)
    seen_offsets = np.choose(better, [in_space.offsets[0], flat_offsets + in_plane.offsets[0]])
    is_seen = (along_line.max(axis=0) > MIN_MATCH) & (np.choose(better, matches) > 0)
    offsets = np.array([np.zeros(len(predicted)), seen_offsets, flat_offsets])
    positions = predicted + offsets[..., None] * normals
    return [positions[:, run] for run in lines.stretches(is_seen)]
