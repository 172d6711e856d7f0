"""Leaves each image out in turn, and compares where it shows the lines with their prediction.

The courses are fitted to the other images, starting from a flat network, in the linear problem of
the last step. Which lines there are, their vectors and the poses are those of the whole fit.
"""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np
from scipy import ndimage

from hyperspy_stereo.lines.series.prediction import MIN_IMAGES, Prediction
from hyperspy_stereo.refinement.curves import unit
from hyperspy_stereo.series.joint.arms import Arm
from hyperspy_stereo.series.joint.state import JointState
from hyperspy_stereo.series.moves.geometry import predict_courses

MIN_WITNESSES = 2  # other images that must show a point
BORDER_NM = 8.0  # of an image, within which no point is compared
MIN_FLATNESS = 0.4  # cosine of the dip of a line that is compared
# The simulated profile of a line is slid across the measured one, by steps of the first distance
# up to the second; it has the third as its half width.
OFFSET_STEP_NM, MAX_OFFSET_NM, HALF_WIDTH_NM = 0.5, 18.0, 9.0
ALONG_NM = (-2.7, 0.0, 2.7)  # profiles for each point
SMOOTHING_POINTS = 1.5  # standard deviation along the line, of the correlations
MIN_AMPLITUDE = 0.8  # of a simulated profile, in units of the residual


def check_by_prediction(state: JointState, is_mirrored: bool = False) -> Prediction:
    """Return the check of a fitted state."""
    rows: list[tuple] = [(np.zeros(0, int), np.zeros(0, int), *3 * [np.zeros((0, 2))])]
    if state.arms and len(state.scans) >= MIN_IMAGES:
        for number, courses in enumerate(predict_courses(state)):
            for positions in _compare(state, number, courses):
                count = len(positions[0])
                rows.append((np.full(count, number), np.full(count, len(rows)), *positions))
    steps = np.array([scan.model.views.step for scan in state.scans])
    image, line, predicted, seen, flat = map(np.concatenate, zip(*rows, strict=True))
    return Prediction(image, line, predicted, seen, flat, steps, is_mirrored)


def _compare(
    state: JointState, number: int, courses: list[np.ndarray]
) -> Iterator[tuple[np.ndarray, ...]]:
    """Yield the predicted, the seen and the flat positions (n, 2) of each line in one image."""
    scan = state.scans[number]
    for arm, course in zip(state.arms, courses, strict=True):
        if scan.orders[arm.vector] == 0:
            continue
        xy, along = _project(state, number, arm)
        across = unit(along[:, ::-1] * (-1, 1))
        is_compared = _is_witnessed(state, number, arm)
        is_compared &= _expect_amplitudes(state, number, arm) > MIN_AMPLITUDE
        is_compared &= np.linalg.norm(along, axis=1) > MIN_FLATNESS

        seen = _find_offsets(state, number, arm)
        predicted, flat = (
            np.sum((scan.pose.backward(points)[:, :2] - xy) * across, axis=1)
            for points in (course, _flatten(state, number, arm.points))
        )
        positions = xy + np.array([predicted, seen, flat])[..., None] * across
        compared = np.flatnonzero(is_compared)
        for run in np.split(compared, np.flatnonzero(np.diff(compared) > 1) + 1):
            if len(run) > 1:
                yield tuple(positions[:, run] / scan.model.views.step)


def _is_witnessed(state: JointState, number: int, arm: Arm) -> np.ndarray:
    """Return which points of an arm both one image and enough of the others show."""
    is_shown = np.array(
        [
            (scan.orders[arm.vector] != 0)
            & scan.is_fitted(arm.points)
            & (scan.margin(arm.points) > BORDER_NM)
            for scan in state.scans
        ]
    )
    return is_shown[number] & (is_shown.sum(axis=0) > MIN_WITNESSES)


def _flatten(state: JointState, number: int, points: np.ndarray) -> np.ndarray:
    """Return points (n, 3) in the middle of the foil, along the mean beam of the other images."""
    beam = np.mean([scan.beam for n, scan in enumerate(state.scans) if n != number], axis=0)
    return state.faces.intersect(points, beam).mean(axis=0)


def _project(state: JointState, number: int, arm: Arm) -> tuple[np.ndarray, np.ndarray]:
    """Return the points (m, 2) of an arm in an image in nm, and its projected tangents."""
    pose = state.scans[number].pose
    return pose.backward(arm.points)[:, :2], (arm.tangents @ pose.rotation)[:, :2]


def _read_profiles(
    state: JointState, number: int, arm: Arm, image: np.ndarray, half_width: float
) -> np.ndarray:
    """Return the profiles (m, along, across) of an image across an arm, in units of its noise."""
    views, fit = state.scans[number].model.views, state.simulations[number].fit
    xy, tangents = _project(state, number, arm)
    along = unit(tangents)
    across = along[:, ::-1] * (-1, 1)
    distances = np.arange(-half_width, half_width + OFFSET_STEP_NM / 2, OFFSET_STEP_NM)
    points = xy[:, None, None] + distances[:, None] * across[:, None, None]
    points = points + np.reshape(ALONG_NM, (-1, 1, 1)) * along[:, None, None]
    rows_and_columns = np.moveaxis(points[..., ::-1], -1, 0) / views.step
    whitened = (image @ fit.whitening).reshape(views.shape)
    return ndimage.map_coordinates(whitened, rows_and_columns, order=1)


def _expect_amplitudes(state: JointState, number: int, arm: Arm) -> np.ndarray:
    """Return the largest simulated amplitudes (m,) of an arm under the reflection of an image.

    A wrong image is fitted with next to no gain, or with false lines. Its own simulation would
    choose no points, or only those.
    """
    reflections, amplitudes = state.reflections, []
    for other in np.flatnonzero(~np.cross(reflections, reflections[number]).any(axis=1)).tolist():
        simulated = state.simulations[other].fit.simulated
        profiles = _read_profiles(state, other, arm, simulated, HALF_WIDTH_NM)
        amplitudes.append(np.sqrt(np.square(profiles).mean(axis=(1, 2))))
    return np.max(amplitudes, axis=0)


def _find_offsets(state: JointState, number: int, arm: Arm) -> np.ndarray:
    """Return how far across an arm (m,) an image shows it, in nm."""
    fit = state.simulations[number].fit
    simulated = _read_profiles(state, number, arm, fit.simulated, HALF_WIDTH_NM)
    half_width = HALF_WIDTH_NM + MAX_OFFSET_NM
    measured = _read_profiles(state, number, arm, fit.measurement.data, half_width)
    shifted = np.lib.stride_tricks.sliding_window_view(measured, simulated.shape[2], axis=2)
    misfits = np.square(shifted - simulated[:, :, None]).sum(axis=(1, 3))
    # An empty place is no better than a wrong one.
    misfits -= np.square(shifted).sum(axis=(1, 3)) / 2
    misfits = ndimage.gaussian_filter1d(misfits, SMOOTHING_POINTS, axis=0)
    return OFFSET_STEP_NM * misfits.argmin(axis=1) - MAX_OFFSET_NM
