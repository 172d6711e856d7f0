"""Lay measured lines into slip planes, on which alone dislocation dynamics lets them glide."""

from __future__ import annotations

import numpy as np
from scipy import sparse
from scipy.ndimage import uniform_filter1d
from scipy.sparse.linalg import splu

from hyperspy_stereo.geometry.polyline import arc_length

SMOOTHED_POINTS = 5
MIN_SEGMENTS_OF_LOOP = 6
CROSS_SLIP_CHI2 = 12.0  # that a change to another plane must gain
DAMPING = 1e-10  # relative: the constraints around a loop depend on each other
N_REFINEMENTS = 3


def thinned(points: np.ndarray, spacing: float, is_loop: bool) -> np.ndarray:
    """Return the indices of points (n, 3) that are about `spacing` apart, with both ends."""
    # Noise in depth would lengthen the line.
    arc = arc_length(uniform_filter1d(points, min(SMOOTHED_POINTS, len(points) // 3 + 1), axis=0))
    n_segments = max(round(arc[-1] / spacing), MIN_SEGMENTS_OF_LOOP if is_loop else 2)
    targets = np.linspace(0, arc[-1], n_segments + 1)
    inner = np.rint(np.interp(targets[1:-1], arc, np.arange(len(arc)))).astype(int)
    return np.unique([0, *inner, len(points) - 1])


def choose_planes(points: np.ndarray, variance: np.ndarray, normals: np.ndarray) -> np.ndarray:
    """Return the normal (n - 1, 3) of each segment: that of one plane, or a few after cross-slip.

    Parameters
    ----------
    points : numpy.ndarray of shape (n, 3)
        Nodes of a line with one Burgers vector.
    variance : numpy.ndarray of shape (n, 3)
        Variance of each coordinate.
    normals : numpy.ndarray of shape (K, 3)
        Unit normals of the slip planes that contain the Burgers vector.
    """
    heights = (points - points.mean(axis=0)) @ normals.T
    weights = 1 / (variance @ normals.T**2)
    moments = np.stack([weights, weights * heights, weights * heights**2], axis=1)
    sums = np.concatenate([np.zeros_like(moments[:1]), moments.cumsum(axis=0)])

    # Dynamic programming: the least chi-square up to each node, by the plane that comes next.
    n_points, n_planes = heights.shape
    cost = np.zeros((n_points, n_planes))
    best_start = np.zeros((n_points, n_planes), int)
    best_plane = np.zeros((n_points, n_planes), int)
    ending = np.zeros(n_planes)
    for stop in range(1, n_points):
        weight, first, second = (sums[stop + 1] - sums[:stop]).swapaxes(0, 1)
        total = cost[:stop] + second - first**2 / weight
        best_start[stop] = total.argmin(axis=0)
        ending = total.min(axis=0)
        on_another_plane = np.where(np.eye(n_planes, dtype=bool), np.inf, ending)
        best_plane[stop] = on_another_plane.argmin(axis=1)
        cost[stop] = on_another_plane.min(axis=1) + CROSS_SLIP_CHI2

    chosen = np.empty((n_points - 1, 3))
    stop, plane = n_points - 1, int(ending.argmin())
    while stop > 0:
        start = best_start[stop, plane]
        chosen[start:stop] = normals[plane]
        stop, plane = start, best_plane[start, plane]
    return chosen


def project_nodes(
    points: np.ndarray, variance: np.ndarray, segments: np.ndarray, normals: np.ndarray
) -> np.ndarray:
    """Move nodes (N, 3) as little as their `variance` (N, 3) allows, until segments are in plane.

    `segments` (S, 2) are pairs of nodes, and `normals` (S, 3) those of their planes.
    """
    if len(segments) == 0:
        return points
    rows = np.repeat(np.arange(len(segments)), 6)
    columns = 3 * segments[:, :, None] + np.arange(3)
    values = np.stack([-normals, normals], axis=1)
    constraints = sparse.csr_matrix(
        (values.ravel(), (rows, columns.ravel())), shape=(len(segments), points.size)
    )
    response = sparse.diags(variance.ravel()) @ constraints.T
    damping = DAMPING * variance.max() * sparse.identity(len(segments))
    solver = splu((constraints @ response + damping).tocsc())
    coordinates = points.ravel()
    for _ in range(N_REFINEMENTS):
        coordinates = coordinates - response @ solver.solve(constraints @ coordinates)
    return coordinates.reshape(-1, 3)
