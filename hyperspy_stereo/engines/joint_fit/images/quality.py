"""What a fit of images can tell of its own quality, without a truth."""

from __future__ import annotations

import numpy as np
from scipy.spatial import cKDTree
from skimage.morphology import skeletonize

from hyperspy_stereo.engines.joint_fit.joint.arms import with_fine_steps
from hyperspy_stereo.engines.joint_fit.joint.state import JointState

MIN_LINE_PROBABILITY = 0.5
SAME_LINE_NM = 7.0  # in an image, from a detected line to its arm
MIN_WITNESSES = 3  # images that show a point whose depth is overdetermined
MIN_PRESENCE = 0.3


def measure_coverage(state: JointState) -> float:
    """Return the fraction of the detected lines of all images that lie on an arm."""
    points = np.vstack([np.zeros((0, 3)), *(arm.points for arm in with_fine_steps(state.arms))])
    is_covered = [np.zeros(0, bool)]
    for scan in state.scans:
        assert scan.line_map is not None
        views = scan.model.views
        is_line = skeletonize(scan.line_map.probability > MIN_LINE_PROBABILITY)
        xy = views.step * np.argwhere(is_line & views.is_fitted.reshape(views.shape))[:, ::-1]
        distances, _ = cKDTree(scan.pose.backward(points)[:, :2]).query(xy)
        is_covered.append(distances < max(SAME_LINE_NM, 1.5 * views.step))
    together = np.concatenate(is_covered)
    return float(together.mean()) if len(together) else np.nan


def measure_confirmation(state: JointState) -> float:
    """Return the fraction of the length in all fields that the detector sees in three images."""
    is_confirmed = [np.zeros(0, bool)]
    for arm in state.arms:
        presence = np.array([scan.visibility(arm.points, arm.tangents) for scan in state.scans])
        should_show = np.array([scan.orders[arm.vector] != 0 for scan in state.scans])
        n_witnesses = (presence[should_show] > MIN_PRESENCE).sum(axis=0)
        is_confirmed.append(n_witnesses[np.isfinite(presence).all(axis=0)] >= MIN_WITNESSES)
    together = np.concatenate(is_confirmed)
    return float(together.mean()) if len(together) else np.nan
