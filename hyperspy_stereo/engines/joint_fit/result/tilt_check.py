"""Measures the depths of each scan's own lines a second time, by the tilt to the other scans.

A tilt moves the image of a point by its depth times the sine of the angle. The joint fit only says
which traced lines are the same, and how the images are aligned. No depth of a single scan enters.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree
from scipy.spatial.transform import Rotation

from hyperspy_stereo.engines.joint_fit.joint.arms import with_fine_steps
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.registration import Pose, smooth_tangents
from hyperspy_stereo.engines.refinement.curves import unit
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.agreement import Agreement

# A traced point is on a line of the network within this distance and angle in the image, unless
# another line that the scan shows is as near.
SAME_LINE_NM, MIN_COSINE = 6.0, 0.9
POSITION_SIGMA_NM = 1.2  # of the distance between the images of a line in two scans
USUAL_EXTINCTION_NM = 50.0  # beyond it that sigma grows, as the images widen
SPLIT_FRACTION = 0.3  # of the distance of the partials adds to that: a reflection may show just one
MIN_SHIFT_PER_DEPTH = 0.12  # across a line that is compared: the sine of 7 degrees
NO_POINT = -1


class _Points(NamedTuple):
    """Points (n, 3) along the arms of the network, their tangents, and the arm of each."""

    positions: np.ndarray
    tangents: np.ndarray
    arm: np.ndarray
    vector: np.ndarray


class _Image(NamedTuple):
    """The positions (m, 2) that a scan has traced, and their partners among `_Points`."""

    scan: PlacedScan
    positions: np.ndarray
    to_network: np.ndarray  # (m,)
    from_network: np.ndarray  # (n,)


def measure_agreement(state: JointState, own_lines: Sequence[LineSet]) -> Agreement:
    """Compare the lines that each scan of a fit has found by itself."""
    arms, no_points = with_fine_steps(state.arms), np.zeros((0, 3))
    numbers = np.repeat(np.arange(len(arms)), [len(arm.points) for arm in arms])
    network = _Points(
        positions=np.vstack([no_points, *(arm.points for arm in arms)]),
        tangents=np.vstack([no_points, *(arm.tangents for arm in arms)]),
        arm=numbers,
        vector=np.array([arm.vector for arm in arms], int)[numbers],
    )
    images = [_identify(network, *each) for each in zip(state.scans, own_lines, strict=True)]
    extinction = np.mean([scan.model.row.extinction for scan in state.scans])
    of_image = POSITION_SIGMA_NM * max(float(extinction) / USUAL_EXTINCTION_NM, 1.0)
    position_sigma = float(np.hypot(of_image, SPLIT_FRACTION * state.split_width))
    by_scan = []
    for number, (image, lines) in enumerate(zip(images, own_lines, strict=True)):
        step = image.scan.model.views.step
        others = [each for each in images if each is not image]
        by_scan.append(
            (
                np.full(len(lines.points), number),
                np.append(network.arm, NO_POINT)[image.to_network],
                image.positions,
                step * lines.points_in_scan[:, 2],
                step * lines.sigma / lines.view_geometry.scan_step,
                *_triangulate(network, image, others, position_sigma),
                _depths_of_network(network, image),
            )
        )
    return Agreement(*map(np.concatenate, zip(*by_scan, strict=True)))


def _depths_of_network(network: _Points, image: _Image) -> np.ndarray:
    """Return the depths (m,) of the network under the positions that a scan has traced."""
    depths = image.scan.pose.backward(network.positions)[:, 2]
    return np.append(depths, np.nan)[image.to_network]


def _identify(network: _Points, scan: PlacedScan, lines: LineSet) -> _Image:
    """Pair the points that a scan has traced with those of the network, in its image."""
    traced = scan.model.views.step * lines.points_in_scan * (1, 1, 0)
    tangents = np.vstack([smooth_tangents(line) for line in lines.split_by_line(traced)])
    projected = scan.pose.backward(network.positions) * (1, 1, 0)
    directions = unit(network.tangents @ scan.pose.rotation * (1, 1, 0))

    is_clear = scan.orders[network.vector] != 0
    pairs = cKDTree(projected).query_pairs(SAME_LINE_NM, output_type="ndarray")
    is_overlap = is_clear[pairs].all(axis=1) & (np.ptp(network.arm[pairs], axis=1) > 0)
    is_clear[pairs[is_overlap]] = False
    directions[~is_clear] = 0
    return _Image(
        scan,
        traced[:, :2],
        to_network=_nearest_parallel(traced, tangents, projected, directions),
        from_network=_nearest_parallel(projected, directions, traced, tangents),
    )


def _nearest_parallel(
    points: np.ndarray, tangents: np.ndarray, others: np.ndarray, other_tangents: np.ndarray
) -> np.ndarray:
    """Return the nearest of some other points if it is on the same line, and else `NO_POINT`."""
    _, nearest = cKDTree(others).query(points, distance_upper_bound=SAME_LINE_NM)
    cosines = np.sum(tangents * np.vstack([other_tangents, np.zeros(3)])[nearest], axis=1)
    return np.where(np.abs(cosines) > MIN_COSINE, nearest, NO_POINT)


def _triangulate(
    network: _Points, image: _Image, others: Sequence[_Image], position_sigma: float
) -> tuple[np.ndarray, np.ndarray]:
    """Return the depths at which the rays of an image meet their lines in others, and sigmas."""
    normal, force = np.zeros((2, len(image.positions)))
    for other in others:
        partners = np.append(other.from_network, NO_POINT)[image.to_network]
        shared = np.flatnonzero(partners != NO_POINT)
        if len(shared) == 0:
            continue
        on_network = image.to_network[shared]
        pose = _indexed_pose(image.scan, other.scan, network.positions[on_network].mean(axis=0))
        along = network.tangents[on_network] @ other.scan.pose.rotation
        across = unit(along[:, [1, 0]] * (-1, 1))
        at_zero_depth = image.positions[shared] @ pose.rotation[:2, :2].T + pose.shift[:2]
        distances = np.sum(across * (other.positions[partners[shared]] - at_zero_depth), axis=1)
        per_depth = across @ pose.rotation[:2, 2]
        normal[shared] += per_depth**2
        force[shared] += per_depth * distances
    normal[normal < MIN_SHIFT_PER_DEPTH**2] = np.nan
    return force / normal, position_sigma / np.sqrt(normal)


def _indexed_pose(scan: PlacedScan, other: PlacedScan, centre: np.ndarray) -> Pose:
    """Return the movement from a scan to another, with the tilt that their patterns give.

    The fit has adapted its own tilt to the depths. The images stay aligned at the `centre`.
    """
    fitted = other.pose.rotation.T @ scan.pose.rotation
    indexed = other.indexed_rotation.T @ scan.indexed_rotation
    correction, _ = Rotation.align_vectors(indexed[:, 2], fitted[:, 2])
    rotation = correction.as_matrix() @ fitted
    return Pose(rotation, other.pose.backward(centre) - rotation @ scan.pose.backward(centre))
