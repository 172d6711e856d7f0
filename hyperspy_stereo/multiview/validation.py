"""The check by prediction: lines that were found without an image are laid over that image.

The other images are placed and traced anew from their notes. Of the left-out image, only its own
camera is fitted. A flat network gets the same chance, with a camera of its own.
"""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.lines.series.prediction import MIN_IMAGES, Prediction
from hyperspy_stereo.multiview.cameras import beam_directions, project
from hyperspy_stereo.multiview.geometry import Geometry
from hyperspy_stereo.multiview.polylines import Polylines
from hyperspy_stereo.multiview.posing.bundle import START_THICKNESSES_NM, pose_bundle
from hyperspy_stereo.multiview.posing.placing import choose_core, has_parallax
from hyperspy_stereo.multiview.posing.resection import fit_camera, resect
from hyperspy_stereo.multiview.sightings import sight_lines
from hyperspy_stereo.multiview.views.line_view import LineView
from hyperspy_stereo.threads import in_threads, one_blas_thread

N_FOLDS = 4
SEARCH_TOLERANCE_PX = 3.0
MIN_MATCH = 0.25
MATCH_SIGMA_POINTS = 3.0


@one_blas_thread()
def check_by_prediction(geometry: Geometry, is_mirrored: bool = False) -> Prediction:
    """Leave out the images in turn. Positions are in working pixels of each image as given."""
    folds = _choose_folds(geometry) if len(geometry.views) >= MIN_IMAGES else []
    stretches = [
        each for fold in in_threads(lambda f: _predict(geometry, f), folds) for each in fold
    ]
    sizes = np.array([positions.shape[1] for _, positions in stretches], int)
    predicted, seen, flat = np.hstack([np.zeros((3, 0, 2)), *(each for _, each in stretches)])
    return Prediction(
        image=np.repeat(np.array([image for image, _ in stretches], int), sizes),
        line=np.repeat(np.arange(len(sizes)), sizes),
        predicted=predicted,
        seen=seen,
        flat=flat,
        steps=np.full(len(geometry.views), geometry.pixel_size),
        is_mirrored=is_mirrored,
    )


def _choose_folds(geometry: Geometry) -> list[np.ndarray]:
    """Return sets of images to leave out together; they part the images of each reflection."""
    order = np.argsort(geometry.groups, kind="stable")
    n_folds = min(N_FOLDS, len(order))
    return [order[fold::n_folds] for fold in range(n_folds)]


def _predict(geometry: Geometry, left_out: np.ndarray) -> list[tuple[int, np.ndarray]]:
    """Return the index of a left-out image and the positions (3, n, 2), for each stretch in it."""
    views, rotations, groups = geometry.views, geometry.rotations, geometry.groups
    others = np.setdiff1d(np.arange(len(views)), left_out)
    if not has_parallax(rotations[others]):
        return []
    core = others[choose_core(rotations[others], groups[others])]
    thicknesses = np.divide(START_THICKNESSES_NM, geometry.pixel_size).tolist()
    bundle = pose_bundle([views[n] for n in core], rotations[core], groups[core], thicknesses)
    if not bundle.lines:
        return []
    lines = Polylines(bundle.lines)
    beam = beam_directions(bundle.cameras).mean(axis=0)
    to_middle = bundle.faces.crossings(lines.points, beam).mean(axis=0)
    flattened = Polylines(lines.split(lines.points + to_middle[:, None] * beam))
    return [
        (index, positions + views[index].corner)
        for index in left_out.tolist()
        for positions in _compare(views[index], rotations[index], lines, flattened)
    ]


def _compare(
    view: LineView, rotation: np.ndarray, lines: Polylines, flattened: Polylines
) -> list[np.ndarray]:
    """Return the predicted, the seen and the flat positions (3, n, 2) of stretches of the lines."""
    camera = resect(view, lines, rotation).camera
    flat_camera = fit_camera(view, flattened, camera, rotation, SEARCH_TOLERANCE_PX)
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
