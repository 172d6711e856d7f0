"""Where the lines of a series lie under each of its scans.

A pose is a matrix (3, 4): its last column is added to the product of the others with a point.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.geometry.affine import invert_affine
from hyperspy_stereo.lines.series.depthless import lacks_depth
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.record import series_of

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

MAX_ERROR_PX = 0.1  # between a pose and the positions that a series has stored


def scan_poses(network: LineSet) -> np.ndarray | None:
    """Return the poses (S, 3, 4) from ``points_in_scan`` to the px of each scan.

    None if they are not known, or no longer hold, as after the angle has been rescaled.
    """
    recorded = SeriesMetadata(network).poses
    if recorded is None or network.series is None:
        return None
    poses = np.reshape(recorded, (-1, 3, 4))
    positions = moved_points(poses[:, :2].reshape(-1, 4), network.points_in_scan)
    errors = np.abs(positions - network.series.positions.reshape(positions.shape))
    return poses if errors[~lacks_depth(network)].max(initial=0) < MAX_ERROR_PX else None


def stored_part(network: LineSet) -> tuple[tuple[int, int], np.ndarray] | None:
    """Return the shape of the first recording, and the map (2, 3) from its px to the network's.

    None unless a series has binned or cropped that recording, so that its pixels are others.
    """
    if SeriesMetadata(network).binning is None or (poses := scan_poses(network)) is None:
        return None
    rows, columns = series_of(network).shapes[0]
    return (rows, columns), invert_affine(poses[0][:2, [0, 1, 3]])


def positions_in_scans(network: LineSet, points: np.ndarray) -> np.ndarray:
    """Return x and y (n, S, 2) in the px of each scan, for points (n, 3) of the first scan.

    Without poses, the positions that the series has stored for its own points are continued.
    """
    series = series_of(network)
    if (poses := scan_poses(network)) is not None:
        return np.stack([moved_points(pose, points)[:, :2] for pose in poses], axis=1)
    n_points, n_scans, _ = series.positions.shape
    design = np.column_stack([network.points_in_scan, np.ones(n_points)])
    affine = np.linalg.lstsq(design, series.positions.reshape(n_points, 2 * n_scans))[0]
    return moved_points(affine.T, points).reshape(-1, n_scans, 2)


def measure_offsets(network: LineSet) -> np.ndarray:
    """Return the px (N, S, 2) by which the images show lines without depths beside their poses."""
    series = series_of(network)
    offsets = np.zeros(series.positions.shape)
    if (is_meant := lacks_depth(network)).any():
        expected = positions_in_scans(network, network.points_in_scan[is_meant])
        offsets[is_meant] = series.positions[is_meant] - expected
    return offsets


def moved_points(pose: np.ndarray, points: np.ndarray) -> np.ndarray:
    """Return points (..., 3) in the frame to which a pose leads."""
    return points @ pose[:, :3].T + pose[:, 3]


def inverse_pose(pose: np.ndarray) -> np.ndarray:
    """Return the pose that leads back."""
    return np.linalg.inv(np.vstack([pose, [0, 0, 0, 1]]))[:3]
