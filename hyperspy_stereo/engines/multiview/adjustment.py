"""Bundle adjustment: moves lines, and cameras with them, onto the crests of all views.

Each step solves a robust linear least-squares problem. The lines give a banded system, from which
the few unknowns of the cameras are separated by the Schur complement.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy.linalg import block_diag, solveh_banded

from hyperspy_stereo.engines.multiview.cameras import joint_precision, unshifted_cameras
from hyperspy_stereo.engines.multiview.polylines import Polylines, resample
from hyperspy_stereo.engines.multiview.sightings import TOLERANCE_PX, Sightings, sight_lines
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.runtime.solvers import skip_if_solver_fails, solve_symmetric

CREST_SIGMA_PX = 0.7
SIDE_SIGMA_PX = 1.5  # by which all views of one reflection show a line beside its core
BEND_SIGMA_PX = 0.2  # of the second difference of the points
KINK_PX = 0.25  # beyond this second difference, bending costs linearly
SLIDE_PRECISION = 2.0  # per px², which keeps points from sliding along their line
DAMPING = 0.005  # per px²
CORRELATED_POINTS = 4.0  # which count as one against the noted cameras
FRAME_SIGMA = 0.1  # of the strain by which one adjustment may change the frame
MAX_CAMERA_POINTS = 9000  # with fewer, the cameras depend on which lines are sampled
N_CAMERA_STEPS = 4
SECOND_DIFFERENCE = (1.0, -2.0, 1.0)


class Equations:
    """The sightings of N points in S views as equations with independent errors of size 1.

    `by_point` (S, N, 3) are the derivatives by the points, and `residuals` (S, N) the right sides.
    """

    def __init__(
        self, lines: Polylines, sightings: Sightings, cameras: np.ndarray, groups: np.ndarray
    ) -> None:
        is_shown = sightings.find_shown(lines, groups)
        self._weights = is_shown * sightings.matches * sightings.lengths / CREST_SIGMA_PX**2
        self._is_same = (groups[:, None] == groups).astype(float)
        in_group = self._is_same @ self._weights + 1e-12
        self._shrinkage = (1 - (1 + SIDE_SIGMA_PX**2 * in_group) ** -0.5) / in_group
        self.by_point = self.whiten(sightings.normals @ cameras[:, :, :3])
        self.residuals = self.whiten(sightings.offsets[..., None])[..., 0]

    def whiten(self, values: np.ndarray) -> np.ndarray:
        """Weigh values (S, N, k), and lessen the part that the views of a reflection share."""
        shared = np.tensordot(self._is_same, self._weights[..., None] * values, 1)
        return np.sqrt(self._weights)[..., None] * (values - self._shrinkage[..., None] * shared)

    @property
    def information(self) -> np.ndarray:
        """The inverse covariance (N, 3, 3) of each point by its own sightings."""
        return self.by_point.transpose(1, 2, 0) @ self.by_point.swapaxes(0, 1)


def adjust_lines(
    lines: Sequence[np.ndarray],
    views: Sequence[LineView],
    cameras: np.ndarray,
    groups: np.ndarray,
    n_steps: int = 2,
) -> list[np.ndarray]:
    """Return the lines after they were fitted to all views."""
    if not lines:
        return []
    for _ in range(n_steps):
        stacked = Polylines(lines)
        equations = Equations(stacked, sight_lines(stacked, views, cameras), cameras, groups)
        with skip_if_solver_fails("adjust the lines"):
            moves = solveh_banded(*_normal_equations(stacked, equations), lower=True)
            lines = stacked.split(stacked.points + moves.reshape(-1, 3))
    return [resample(line) for line in lines]


def adjust_cameras(
    lines: Sequence[np.ndarray],
    views: Sequence[LineView],
    cameras: np.ndarray,
    groups: np.ndarray,
    rotations: np.ndarray,
    tolerances: Sequence[float] = (TOLERANCE_PX,) * N_CAMERA_STEPS,
) -> tuple[list[np.ndarray], np.ndarray]:
    """Fit the cameras to a sample of movable lines, and to their noted `rotations`.

    All lines are returned in the frame of the new cameras, and then the cameras. One step is taken
    for each of the `tolerances`, px.
    """
    if not lines:
        return [], cameras
    sample = lines[:: sum(map(len, lines)) // MAX_CAMERA_POINTS + 1]
    n_views = len(views)
    prior = CORRELATED_POINTS * joint_precision(rotations)
    for tolerance in tolerances:
        stacked = Polylines(sample)
        n_points = len(stacked.points)
        sightings = sight_lines(stacked, views, cameras, tolerance)
        equations = Equations(stacked, sightings, cameras, groups)
        # (N, S, S): how the offset in each view enters each equation of a point.
        mixing = equations.whiten(np.eye(n_views)[:, None]).swapaxes(0, 1)
        by_camera = differentiate_by_camera(stacked.points, sightings.normals)
        by_cameras = (mixing[..., None] * by_camera.swapaxes(0, 1)[:, None]).reshape(
            n_points, n_views, -1
        )
        coupling = (equations.by_point.transpose(1, 2, 0) @ by_cameras).reshape(3 * n_points, -1)
        by_cameras = by_cameras.reshape(n_points * n_views, -1)

        bands, pull = _normal_equations(stacked, equations)
        with skip_if_solver_fails("adjust the cameras"):
            solved = solveh_banded(bands, np.column_stack([pull, coupling]), lower=True)
            moves, following = solved[:, 0], solved[:, 1:]
            reduced = by_cameras.T @ by_cameras - coupling.T @ following
            reduced += prior + DAMPING * np.eye(len(prior))
            camera_pull = by_cameras.T @ equations.residuals.T.ravel() - coupling.T @ moves
            camera_pull -= prior @ (cameras - unshifted_cameras(rotations)).ravel()
            change = solve_symmetric(reduced, camera_pull)
            cameras = cameras + change.reshape(cameras.shape)
            sample = stacked.split(stacked.points + (moves - following @ change).reshape(-1, 3))
    to_present = _fit_frame(cameras, rotations, prior)
    to_new = np.linalg.inv(to_present)
    return [line @ to_new.T for line in lines], cameras @ block_diag(to_present, 1)


def _fit_frame(cameras: np.ndarray, rotations: np.ndarray, prior: np.ndarray) -> np.ndarray:
    """Return the linear map (3, 3) from the frame in which the cameras are nearest to their notes.

    Images alone give a foil only up to such a map, along which the damped steps hardly move.
    """
    design = np.kron(cameras[:, :, :3].reshape(-1, 3), np.eye(4, 3))
    residuals = (unshifted_cameras(rotations) - cameras).ravel()
    precision = design.T @ prior @ design + CORRELATED_POINTS * np.eye(9) / FRAME_SIGMA**2
    return np.eye(3) + solve_symmetric(precision, design.T @ prior @ residuals).reshape(3, 3)


def differentiate_by_camera(points: np.ndarray, normals: np.ndarray) -> np.ndarray:
    """Return the derivatives (..., N, 8) by a camera, of positions along normals (..., N, 2)."""
    homogeneous = np.column_stack([points, np.ones(len(points))])
    return (normals[..., None] * homogeneous[:, None]).reshape(*normals.shape[:-1], 8)


def _normal_equations(lines: Polylines, equations: Equations) -> tuple[np.ndarray, np.ndarray]:
    """Return the lower bands (7, 3 N) and the right side (3 N,) for the moves of all points."""
    n_points = len(lines.points)
    sliding = lines.tangents[:, :, None] * lines.tangents[:, None]
    blocks = equations.information + SLIDE_PRECISION * sliding + DAMPING * np.eye(3)
    bands = np.zeros((7, n_points, 3))
    for offset in range(3):
        bands[offset, :, : 3 - offset] = np.diagonal(blocks, offset, axis1=1, axis2=2)
    pull = np.einsum("sni,sn->ni", equations.by_point, equations.residuals)

    bends = np.diff(lines.points, 2, axis=0)
    is_in_one_line = lines.line[2:] == lines.line[:-2]
    softening = np.hypot(1, np.linalg.norm(bends, axis=1) / KINK_PX)
    stiffness = (is_in_one_line / (BEND_SIGMA_PX**2 * softening))[:, None]
    for first, factor in enumerate(SECOND_DIFFERENCE):
        points = slice(first, first + n_points - 2)
        pull[points] -= factor * stiffness * bends
        for distance, other_factor in enumerate(SECOND_DIFFERENCE[first:]):
            bands[3 * distance, points] += factor * other_factor * stiffness
    return bands.reshape(7, -1), pull.ravel()
