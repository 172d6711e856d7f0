"""The state from which the joint fit begins: the merged lines of the scans, in their mean foil."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np
from scipy.optimize import least_squares

from hyperspy_stereo.engines.joint_fit.joint.arms import Arm, resample
from hyperspy_stereo.engines.joint_fit.joint.evidence import traced_log_odds
from hyperspy_stereo.engines.joint_fit.joint.faces import Faces
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.engines.joint_fit.matching import Copies
from hyperspy_stereo.engines.joint_fit.merging import merge_lines
from hyperspy_stereo.runtime.solvers import skip_if_solver_fails

INSIDE_NM = 4.0  # from a measured face, to which traced points beyond it are moved
TRACED_SIGMA_NM = 5.0  # of a traced point beyond a face, and of each term of that face's plane


def mean_faces(scans: Sequence[PlacedScan]) -> Faces:
    """Return the planes that are nearest to the faces which the U-Nets of all scans see."""
    return Faces.through(np.hstack([_own_faces(scan) for scan in scans]))


def start_state(
    scans: Sequence[PlacedScan],
    faces: Faces,
    is_measured: np.ndarray,
    vectors: VectorSet,
    copies: Sequence[Copies],
) -> JointState:
    """Return the state of the lines of all scans, each with the vector that the U-Nets suggest.

    Those of the two faces that are not `is_measured` give way to the lines.
    """
    arms = []
    if copies:
        merged = merge_lines(copies, keeps_order=False)
        lines = [merged.points[line] for line in merged.indices]
        arms = [Arm(resample(points), 0) for points in lines if np.ptp(points, axis=0).any()]
    faces = _enclose(faces, ~is_measured, arms)
    if is_measured.any():
        arms = [replace(arm, points=_draw_inside(arm.points, faces, is_measured)) for arm in arms]
    state = JointState(scans, faces, vectors, []).with_faces(faces)
    return state.with_arms([replace(arm, vector=suggest_vector(state, arm)) for arm in arms])


def suggest_vector(state: JointState, arm: Arm) -> int:
    """Return the vector that the U-Nets suggest for an arm; of equal ones, the shortest."""
    gliding = state.vectors.gliding
    energies = np.square(state.vectors.vectors).sum(axis=1)
    log_odds = np.sum([traced_log_odds(scan, arm) for scan in state.scans], axis=(0, 2))
    return int(gliding[np.argmax((log_odds - energies / energies.min())[gliding])])


def _own_faces(scan: PlacedScan) -> np.ndarray:
    """Return points (2, n, 3) of the faces that a scan has found by itself."""
    depths = scan.model.foil.faces(scan.grid)
    return scan.pose.forward(scan.grid + depths[..., None] * (0, 0, 1))


def _draw_inside(points: np.ndarray, faces: Faces, is_measured: np.ndarray) -> np.ndarray:
    """Return a line whose depths end at the measured faces; beyond them it would be cut off."""
    limits = faces.basis(points) @ faces.terms.T + (INSIDE_NM, -INSIDE_NM)
    limits = np.where(is_measured, limits, (-np.inf, np.inf))
    return np.column_stack([points[:, :2], points[:, 2].clip(*limits.T)])


def _enclose(faces: Faces, is_free: np.ndarray, arms: Sequence[Arm]) -> Faces:
    """Return the faces, moved outwards where lines were traced beyond them."""
    points = np.vstack([np.zeros((0, 3)), *(arm.points for arm in arms)])

    def moved(planes: np.ndarray) -> Faces:
        return faces.moved(
            is_free[:, None] * planes.reshape(2, 3) @ np.eye(3, faces.terms.shape[1])
        )

    def residuals(planes: np.ndarray) -> np.ndarray:
        return np.append(planes, np.minimum(moved(planes).clearance(points), 0))

    planes = np.zeros(6)
    with skip_if_solver_fails("enclose the lines"):
        planes = least_squares(residuals, planes, loss="soft_l1", f_scale=TRACED_SIGMA_NM).x
    wider = moved(planes)
    return replace(wider, expected=wider.terms)
