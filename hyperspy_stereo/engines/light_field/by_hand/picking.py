"""Which line, end or junction a position means; it is x, y and maybe z in the frame of a scan."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.light_field.by_hand.drawing import Trace
from hyperspy_stereo.engines.light_field.by_hand.junctions import DEPTH_WEIGHT
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.record.point_values import COINCIDENT_PX
from hyperspy_stereo.lines.series.nodes import find_nodes

RADIUS_PX = 6.0  # from a line, within which a position means it
SNAP_PX = 2.5  # from a line, within which an extension ends on it
END_PREFERENCE_PX = 2.0  # by which an end may be further from a click than another line

End = tuple[int, bool]  # the index of a line, and whether its last point is meant


def point_at(network: LineSet, position: np.ndarray) -> tuple[int, int]:
    """Return the number of the line at a position (2,) or (3,), and that of its nearest point."""
    points = network.view_geometry.upright(network.points)
    if (point := _nearest(network, points, position, RADIUS_PX)) is None:
        raise nothing_near(network, "line", position)
    return _in_its_line(network, point)


def end_near(
    network: LineSet,
    traces: Sequence[Trace],
    position: np.ndarray,
    taken: End | None = None,
) -> End | None:
    """Return the end at a position, other than one that is `taken`."""
    ends = np.reshape([trace.points[[0, -1]] for trace in traces], (-1, 2, 3))
    ends[[trace.is_loop for trace in traces]] = np.nan
    if taken is not None:  # after a cut, the other end lies right next to it
        ends[taken[0], int(taken[1])] = np.nan
    nearest = _nearest(network, ends.reshape(-1, 3), position, RADIUS_PX)
    return None if nearest is None else (nearest // 2, bool(nearest % 2))


def clicked_end(
    network: LineSet,
    traces: Sequence[Trace],
    position: np.ndarray,
    taken: End | None = None,
) -> End | None:
    """Return the end at a position, unless that is clearly on another line than the end's."""
    end = end_near(network, traces, position, taken)
    clicked = point_of_other_line(network, -1 if taken is None else taken[0], position, RADIUS_PX)
    if end is None or clicked is None or clicked[0] == end[0]:
        return end
    points = np.array([traces[end[0]].points[-end[1]], traces[clicked[0]].points[clicked[1]]])
    to_end, to_line = np.hypot(*(points[:, :2] - position[:2]).T) / network.view_geometry.scan_step
    return end if to_end < to_line + END_PREFERENCE_PX else None


def point_of_other_line(
    network: LineSet,
    own: int,
    position: np.ndarray,
    radius_px: float,
    depth: float | None = None,
) -> tuple[int, int] | None:
    """Return the line at a position but for one, and its point; a `depth` decides among several."""
    points = network.view_geometry.upright(network.points)
    points[network.line_index == own] = np.nan
    point = _nearest(network, points, position, radius_px)
    if point is not None and depth is not None:
        distances = np.hypot(*(points[:, :2] - position).T) / network.view_geometry.scan_step
        points[~(distances <= radius_px)] = np.nan
        point = _nearest(network, points, np.append(position, depth), np.inf)
    return None if point is None else _in_its_line(network, point)


def passed_junction(network: LineSet, at: np.ndarray) -> tuple[int, int] | None:
    """Return the line and its point on which another line ends at a position, if any does."""
    passed = [point for node in find_nodes(network) for point in node.points[node.senses == 0]]
    nearest = _nearest(network, network.view_geometry.upright(network.points[passed]), at, SNAP_PX)
    return None if nearest is None else _in_its_line(network, passed[nearest])


def shared_points(network: LineSet, number: int) -> np.ndarray:
    """Return the points of a line, counted along it, at which it meets another line exactly."""
    is_own = network.line_index == number
    points = network.points[is_own]
    is_near = is_in_bounding_box(network.points, points, network.pixel_size)
    distances, _ = cKDTree(network.points[is_near & ~is_own]).query(points)
    return np.flatnonzero(distances < COINCIDENT_PX * network.pixel_size)


def is_in_bounding_box(points: np.ndarray, line: np.ndarray, margin: float) -> np.ndarray:
    """Return which points (N,) are within a margin of the range that a line has in x and y."""
    left, top = line[:, :2].min(axis=0) - margin
    right, bottom = line[:, :2].max(axis=0) + margin
    x, y = points[:, :2].T
    return (left <= x) & (x <= right) & (top <= y) & (y <= bottom)


def is_in_node(network: LineSet, end: End) -> bool:
    """Return whether another line ends at the very position of an end."""
    point = np.flatnonzero(network.line_index == end[0])[-end[1]]
    return any(
        point in node.points and np.abs(node.senses).sum() > 1 for node in find_nodes(network)
    )


def nothing_near(network: LineSet, what: str, position: np.ndarray) -> ValueError:
    """Return the error for a position at which there is nothing of some kind."""
    radius = RADIUS_PX * network.view_geometry.scan_step
    return ValueError(
        f"No {what} lies within {radius:.3g} {network.units} of x = {position[0]:.4g}, "
        f"y = {position[1]:.4g}."
    )


def _nearest(
    network: LineSet, points: np.ndarray, position: np.ndarray, radius_px: float
) -> int | None:
    """Return which of some points (n, 3) a position means; those that are NaN it never does."""
    offsets = (points[:, : len(position)] - position) * (1, 1, DEPTH_WEIGHT)[: len(position)]
    distances = np.nan_to_num(np.linalg.norm(offsets, axis=1), nan=np.inf)
    if distances.min(initial=np.inf) > radius_px * network.view_geometry.scan_step:
        return None
    return int(distances.argmin())


def _in_its_line(network: LineSet, point: int) -> tuple[int, int]:
    number = int(network.line_index[point])
    return number, point - int(np.searchsorted(network.line_index, number))
