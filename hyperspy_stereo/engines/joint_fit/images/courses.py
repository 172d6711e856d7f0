"""The lines of the geometry, as starts of the contrast fit and as additions to its result."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.joint_fit.joint.arms import with_fine_steps
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.registration import Pose
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.geometry.polyline import arc_length

MIN_FITTED_POINTS = 3  # of a course that is tried
MIN_CONFIDENCE = 0.7  # of a course that is kept beside the fitted network
MIN_KEPT_NM = 40.0
EXPLAINED_NM = 10.0  # in an image, from a course to the arm that explains it
MIN_FREE_IMAGES = 2  # that show a kept point away from all arms


class Course(NamedTuple):
    """A line of the geometry in the frame of the fit, nm."""

    points: np.ndarray  # (n, 3)
    sigma: np.ndarray  # (n,), of the depth
    confidence: float
    is_shown: np.ndarray  # (S, n), by each image


def list_courses(geometry: Geometry, to_fit: Pose, state: JointState) -> list[Course]:
    """Return the lines of which any image fits a part."""
    courses = []
    for number, line in enumerate(geometry.lines):
        points = to_fit.forward(geometry.pixel_size * line)
        if np.count_nonzero(state.count_fitting_scans(points)) >= MIN_FITTED_POINTS:
            sigma = geometry.pixel_size * geometry.sigmas[number]
            confidence = float(geometry.confidence[number])
            courses.append(Course(points, sigma, confidence, geometry.is_shown[number]))
    return courses


def find_unexplained(state: JointState, courses: Sequence[Course]) -> list[Course]:
    """Return the long and certain stretches that several images show away from all arms."""
    on_arms = np.vstack([np.zeros((0, 3)), *(arm.points for arm in with_fine_steps(state.arms))])
    trees = [cKDTree(scan.pose.backward(on_arms)[:, :2]) for scan in state.scans]
    stretches = []
    for points, sigma, confidence, is_shown in courses:
        if confidence < MIN_CONFIDENCE:
            continue
        n_free_images = np.zeros(len(points), int)
        for scan, tree, is_visible in zip(state.scans, trees, is_shown, strict=True):
            distances, _ = tree.query(scan.pose.backward(points)[:, :2])
            n_free_images += is_visible & scan.is_fitted(points) & (distances > EXPLAINED_NM)
        runs, _ = ndimage.label(state.contains(points) & (n_free_images >= MIN_FREE_IMAGES))
        for (run,) in ndimage.find_objects(runs):
            if arc_length(points[run, :2])[-1] >= MIN_KEPT_NM:
                stretches.append(Course(points[run], sigma[run], confidence, is_shown[:, run]))
    return stretches
