"""Affine cameras: matrices (2, 4) that take (x, y, z, 1) in the foil to (x, y) in a view."""

from __future__ import annotations

import numpy as np
from scipy.linalg import block_diag

from hyperspy_stereo.engines.multiview.polylines import normalise

# Standard deviations of a camera from the rotation that the notes give.
TILT_SIGMA_RAD = 0.008
ROTATION_SIGMA_RAD = 0.007
MAGNIFICATION_SIGMA = 0.007
SHEAR_SIGMA = 0.002
AXIS_SIGMA_RAD = 0.035  # of the holder's axis in the images, which rotates all cameras alike


def project(cameras: np.ndarray, points: np.ndarray) -> np.ndarray:
    """Return the positions (..., n, 2) of points (n, 3) under cameras (..., 2, 4)."""
    return project_directions(cameras, points) + cameras[..., None, :, 3]


def project_directions(cameras: np.ndarray, directions: np.ndarray) -> np.ndarray:
    """Return the images (..., n, 2) of vectors (n, 3) under cameras (..., 2, 4)."""
    return directions @ cameras[..., :3].swapaxes(-1, -2)


def back_project(camera: np.ndarray, positions: np.ndarray) -> np.ndarray:
    """Return the points (n, 3) of the plane z = 0 that a camera shows at positions (n, 2)."""
    to_plane = np.linalg.inv(camera[:, :2]).T @ np.eye(2, 3)
    return (positions - camera[:, 3]) @ to_plane


def beam_directions(cameras: np.ndarray) -> np.ndarray:
    """Return the unit vectors (..., 3) along which cameras or rotations look."""
    return normalise(np.cross(cameras[..., 0, :3], cameras[..., 1, :3]))


def stereo_angles(cameras: np.ndarray) -> np.ndarray:
    """Return the angles (S, S) in radians between the beams of cameras or rotations."""
    beams = beam_directions(cameras)
    return np.arccos(np.clip(beams @ beams.T, -1, 1))


def camera_precision(rotation: np.ndarray) -> np.ndarray:
    """Return the inverse covariance (8, 8) of a camera about a noted rotation; shifts are free."""
    distortions = [
        np.divide([[0, 0, 1], [0, 0, 0]], TILT_SIGMA_RAD),
        np.divide([[0, 0, 0], [0, 0, 1]], TILT_SIGMA_RAD),
        np.divide([[0, 1, 0], [-1, 0, 0]], 2 * ROTATION_SIGMA_RAD),
        np.divide([[1, 0, 0], [0, 1, 0]], 2 * MAGNIFICATION_SIGMA),
        np.divide([[1, 0, 0], [0, -1, 0]], 2 * SHEAR_SIGMA),
        np.divide([[0, 1, 0], [1, 0, 0]], 2 * SHEAR_SIGMA),
    ]
    in_sigmas = (np.array(distortions) @ rotation @ np.eye(3, 4)).reshape(6, 8)
    return in_sigmas.T @ in_sigmas


def joint_precision(rotations: np.ndarray) -> np.ndarray:
    """Return the inverse covariance (8 S, 8 S) of the cameras of one holder."""
    independent = block_diag(*map(camera_precision, rotations))
    by_axis = (np.array([[0, -1], [1, 0]]) @ unshifted_cameras(rotations)).ravel()
    coupling = independent @ by_axis
    return independent - np.outer(coupling, coupling) / (AXIS_SIGMA_RAD**-2 + by_axis @ coupling)


def follow_cameras(cameras: np.ndarray, chosen: np.ndarray, adjusted: np.ndarray) -> np.ndarray:
    """Return all cameras in the frame into which an adjustment of the `chosen` ones has moved."""
    before = cameras[chosen].reshape(-1, 4)
    change = np.linalg.lstsq(before[:, :3], adjusted.reshape(-1, 4) - before, rcond=None)[0]
    moved = cameras + cameras[:, :, :3] @ change
    moved[chosen] = adjusted
    return moved


def unshifted_cameras(rotations: np.ndarray) -> np.ndarray:
    """Return the cameras (..., 2, 4) of rotations (..., 3, 3) about the first pixel."""
    return rotations[..., :2, :] @ np.eye(3, 4)
