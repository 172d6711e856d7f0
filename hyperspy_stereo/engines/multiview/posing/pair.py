"""Poses two views of which only the stereo angle is known, and perhaps the tilt axis.

The lines find the middle of the foil in both views. They fit under nearly any axis, so that the
axis and the rows come from the fine detail of the images, where these have any.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import product

import numpy as np
from scipy.linalg import null_space
from scipy.spatial.transform import Rotation

from hyperspy_stereo.engines.multiview.posing.bundle import (
    CLEAR_DISTINCTION,
    COARSE_CELLS,
    MIN_CELL_PX,
    MIN_DISTINCTION,
    Bundle,
    adjust_guess,
    field_size,
    guess_poses,
    measure_distinction,
    score_rotations,
)
from hyperspy_stereo.engines.multiview.posing.rays import FlatViews, Guess, Looseness
from hyperspy_stereo.engines.multiview.posing.warps import fit_thickness
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.geometry.affine import apply_affine, compose_affine, invert_affine
from hyperspy_stereo.registration.by_texture import Rows, fit_rows_to_texture
from hyperspy_stereo.registration.pair import LinePose
from hyperspy_stereo.runtime.threads import in_threads

ONE_REFLECTION = np.zeros(2, int)  # the groups of a pair
# The foil was tilted to its reflection; and a holder that tilts about g by both of its axes rotates
# the image by some degrees.
LOOSENESS = Looseness(inclination=0.35, rotation=0.028)
START_THICKNESSES_PX = (80.0,)
TRIAL_AXES_DEG = (0.0, 60.0, -60.0)
PARALLAX_LIMITS_PX = (12, 40)  # of a face against the middle of the foil
MIN_AXIS_LOG_ODDS = 4.0  # against a rival, from which the images show their axis
# Errors of the rows across the parallax.
LINE_ROWS_SIGMA_PX = 1.1
TEXTURE_ROWS_SIGMA_PX = 12.0  # divided by the significance of the texture
SLOPE_STEPS = (0.25, 0.08)  # of successive grids of 5 x 5 slopes of the foil
MAX_DISPARITY_FRACTION = 0.25  # of the field


def pair_rotations(stereo_angle: float, tilt_axis: float) -> np.ndarray:
    """Return the rotations (2, 3, 3) from the middle view to the left and the right; in degrees."""
    angles = [(tilt_axis, tilt, -tilt_axis) for tilt in (-stereo_angle / 2, stereo_angle / 2)]
    return Rotation.from_euler("ZYZ", angles, degrees=True).as_matrix()


def pose_pair(
    views: Sequence[LineView], stereo_angle: float, tilt_axis: float | None
) -> LinePose | None:
    """Return the pose of a left and a right view; None if their lines fit no better than chance.

    Angles are in degrees, and lengths in working pixels. A `tilt_axis` that is given is kept.
    """
    if not all(view.curves for view in views):
        return None
    foil = ONE_REFLECTION, START_THICKNESSES_PX

    def score_axis(axis: float) -> float:
        return score_rotations(views, pair_rotations(stereo_angle, axis), *foil, LOOSENESS)

    axis = tilt_axis
    if axis is None:
        axis = TRIAL_AXES_DEG[int(np.argmax(in_threads(score_axis, TRIAL_AXES_DEG)))]
    rotations = pair_rotations(stereo_angle, axis)
    distinction = measure_distinction(views, rotations, *foil, LOOSENESS)
    if distinction <= MIN_DISTINCTION:
        return None
    cameras, guess = guess_poses(views, rotations, *foil, None, LOOSENESS)
    middle = _map_middle(cameras, guess)
    parallax = guess.thickness * np.radians(stereo_angle)

    images = [view.image for view in views]
    is_valid = [view.is_valid for view in views]
    max_parallax = int(np.clip(parallax, *PARALLAX_LIMITS_PX))
    texture = fit_rows_to_texture(images, is_valid, middle, max_parallax)
    shown_axis = None
    if texture is not None and texture.margin > MIN_AXIS_LOG_ODDS:
        shown_axis = texture.best_axis
    if tilt_axis is None:
        is_oblique = texture is not None and texture.log_odds_against(0.0) > MIN_AXIS_LOG_ODDS
        tilt_axis = texture.best_axis if texture is not None and is_oblique else shown_axis or 0.0
        rotations = pair_rotations(stereo_angle, tilt_axis)
        cameras, _ = guess_poses(views, rotations, *foil, None, LOOSENESS)

    estimates = [(_rows_of(cameras), LINE_ROWS_SIGMA_PX**-2)]
    if texture := fit_rows_to_texture(images, is_valid, middle, max_parallax, [tilt_axis]):
        estimates.append((texture.rows, (texture.significance / TEXTURE_ROWS_SIGMA_PX) ** 2))
    centre = views[0].size / 2
    matrices = [rows.similarity(centre, apply_affine(middle, centre)) for rows, _ in estimates]
    precisions = [precision for _, precision in estimates]
    return LinePose(
        matrix=np.average(matrices, axis=0, weights=precisions),
        middle=middle,
        tilt_axis=tilt_axis,
        shown_axis=shown_axis,
        parallax=float(parallax),
        residual=sum(precisions) ** -0.5,
        is_clear=distinction >= CLEAR_DISTINCTION,
    )


def find_foil(
    views: Sequence[LineView], rotations: np.ndarray, disparity_range: np.ndarray | None = None
) -> Bundle:
    """Return the cameras and faces of two registered views with known `rotations` (2, 3, 3).

    The faces are sought by the lines, or else are those of a range of disparities, px.
    """
    field = field_size(views)
    flat = FlatViews(views, rotations, ONE_REFLECTION, max(field / COARSE_CELLS, MIN_CELL_PX))
    disparity_per_depth = np.linalg.norm(rotations[1, :2, 2] - rotations[0, :2, 2])
    level = Guess(np.zeros((2, 2, 3)), (0, 1), 0.0, np.zeros(2))
    if disparity_range is not None:
        faces = Slab.between(*(disparity_range / disparity_per_depth))
        return Bundle(flat.cameras_of(level), faces, [])
    max_depth = MAX_DISPARITY_FRACTION * field / disparity_per_depth

    def fit(slope: np.ndarray) -> tuple[float, Guess]:
        guess = replace(level, thickness=max_depth, slope=slope)
        guess = fit_thickness(flat, fit_thickness(flat, guess))
        return flat.score(guess) - np.sum((slope / LOOSENESS.inclination) ** 2) / 2, guess

    grid = np.array(list(product(range(-2, 3), repeat=2)))
    slope = np.zeros(2)
    for step in SLOPE_STEPS:
        _, best = max(map(fit, slope + step * grid), key=lambda scored: scored[0])
        slope = best.slope
    return adjust_guess(views, None, ONE_REFLECTION, flat.cameras_of(best), best)


def _map_middle(cameras: np.ndarray, guess: Guess) -> np.ndarray:
    """Return the affine map (2, 3) of the middle of a foil, from the left view to the right one."""
    into_foil = np.insert(np.eye(3), 2, (*guess.slope, 0), axis=0)
    left, right = cameras @ into_foil
    return compose_affine(right, invert_affine(left))


def _rows_of(cameras: np.ndarray) -> Rows:
    """Return the rows that two cameras (2, 2, 4) share."""
    stacked = cameras.reshape(4, 4)
    weights = null_space(stacked[:, :3].T)[:, 0]
    return Rows(np.append(weights[:2], -weights @ stacked[:, 3]), np.append(-weights[2:], 0))
