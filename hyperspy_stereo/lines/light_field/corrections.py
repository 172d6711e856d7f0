"""Corrections of the lines of a scan by hand. Positions are x, y and z in its frame and unit.

All other lines keep their points and their numbers. A new line gets the next number, and a number
that becomes free goes to the last line.
"""

from __future__ import annotations

import warnings
from collections.abc import Mapping, Sequence
from dataclasses import replace

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.affine import apply_affine, invert_affine
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.light_field.drawing import Trace, connection, continuation, drawn_trace
from hyperspy_stereo.lines.light_field.linking import MEETING_PX, MIN_PIECE_POINTS
from hyperspy_stereo.lines.light_field.reconstruction import RIGHT_DEPTH
from hyperspy_stereo.lines.light_field.scan_cores import ScanCores
from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.lines.selection import selected_part
from hyperspy_stereo.warning_classes import ImageQualityWarning

RADIUS_PX = 6.0  # from a line, within which a position means it
DEPTH_WEIGHT = 0.2  # of a difference in depth against one in the image, in choosing a line
MIN_DRAWN_PX = 3.0
# A dragged point takes its neighbours along: this far, or further if the line would get steeper.
DRAG_RADIUS_PX, DRAG_SLOPE = 12.0, 0.7
MIN_PROBABILITY = 0.5  # that there is a core, and that its depth is right: less warns
MAX_JOINED_SLOPE = 3.0  # of the step between two ends, beyond their errors


def traces_of(network: DislocationNetwork) -> list[Trace]:
    """Return the lines of a network as its scan has them."""
    per_point = network.view_geometry.upright(network.points), network.sigma, network.confidence
    return [Trace(*values) for values in zip(*map(network.split_by_line, per_point), strict=True)]


def point_at(network: DislocationNetwork, position: np.ndarray) -> tuple[int, int]:
    """Return the number of the line at a position (2,) or (3,), and that of its nearest point."""
    points = network.view_geometry.upright(network.points)
    point = _nearest(network, points, position, "line")
    number = int(network.line_index[point])
    return number, point - int(np.searchsorted(network.line_index, number))


def without_line(network: DislocationNetwork, at: np.ndarray) -> DislocationNetwork:
    """Delete the line at a position."""
    number, _ = point_at(network, at)
    tally = selected_part(network, network.line_index != number)._rejected
    return _with_traces(network, {number: None}).replaced(rejected=tally)


def with_cut(network: DislocationNetwork, at: np.ndarray) -> DislocationNetwork:
    """Split a line, whose longer part keeps the number; or open a loop."""
    number, point = point_at(network, at)
    trace = traces_of(network)[number]
    before, after = trace[:point], trace[point + 1 :]
    if trace.is_loop:
        result = _with_traces(network, {number: Trace.joined(after[:-1], before)})
    elif min(len(before), len(after)) < MIN_PIECE_POINTS:
        raise ValueError(f"That is the end of line {number}: cut it further from its end.")
    else:
        shorter, longer = sorted((before, after), key=len)
        result = _with_traces(network, {number: longer, network.n_lines: shorter})
    cut_px = trace.points[point, :2] / network.view_geometry.scan_step
    if joins := _joins(network):
        result.note(joins=[join for join in joins if np.hypot(*(join - cut_px)) > RADIUS_PX])
    return result


def with_join(
    network: DislocationNetwork, cores: ScanCores, first: np.ndarray, second: np.ndarray
) -> DislocationNetwork:
    """Join two ends; the line has the number and the sense of its longer part."""
    traces = traces_of(network)
    ends = [_end_at(network, traces, first)]
    ends.append(_end_at(network, traces, second, ends[0]))
    (number, is_last), (other, other_is_last) = sorted(ends, key=lambda end: -len(traces[end[0]]))
    leading = traces[number] if is_last else traces[number][::-1]
    following = traces[other][::-1] if other_is_last else traces[other]
    gap = connection(cores, leading, following, _other_points(traces, number, other))
    joined = Trace.joined(leading, gap, following[:1] if other == number else following)
    changes = {other: None} | {number: joined if is_last else joined[::-1]}
    result = _with_traces(network, changes)

    tips = Trace.joined(leading[-1:], following[:1])
    step = tips.points[1] - tips.points[0]
    if abs(step[2]) > MAX_JOINED_SLOPE * np.hypot(*step[:2]) + 2 * np.hypot(*tips.sigma):
        _warn(f"The two ends are {abs(step[2]):.0f} {network.units} apart in depth.")
    # In pixels of the scan, for its `refine`, which does not cut a line there.
    middle = joined.points[len(leading) + len(gap) // 2, :2] / network.view_geometry.scan_step
    result.note(joins=[*_joins(network), middle.tolist()])
    return result


def with_extension(
    network: DislocationNetwork, cores: ScanCores, end: np.ndarray, to: np.ndarray
) -> DislocationNetwork:
    """Continue a line from one of its ends to a position in the image."""
    traces = traces_of(network)
    number, is_last = _end_at(network, traces, end)
    line = traces[number] if is_last else traces[number][::-1]
    _check_stretch(network, line.points[-1, :2], to[:2])
    stretch = continuation(cores, line, to[:2], _other_points(traces, number))
    _warn_if_doubtful(cores, stretch, traces, network.units)
    extended = Trace.joined(line, stretch)
    return _with_traces(network, {number: extended if is_last else extended[::-1]})


def with_drawn_line(
    network: DislocationNetwork,
    cores: ScanCores,
    start: np.ndarray,
    end: np.ndarray,
    deleted: Sequence[Trace] = (),
) -> DislocationNetwork:
    """Add the line between two positions; warn if it is unlike a `deleted` one between them."""
    traces = traces_of(network)
    _check_stretch(network, start[:2], end[:2])
    drawn = drawn_trace(cores, start[:2], end[:2], _other_points(traces))
    _warn_if_doubtful(cores, drawn, traces, network.units)
    for earlier in deleted:
        distances, _ = cKDTree(earlier.points[:, :2]).query([start[:2], end[:2]])
        if distances.max() < MEETING_PX * cores.voxel_size:
            _warn_if_elsewhere(cores, drawn, earlier, network.units)
    return _with_traces(network, {network.n_lines: drawn})


def dragged_depths(trace: Trace, point: int, depth: float, step: float) -> np.ndarray:
    """Return the depths of a line after one of its points is moved to a `depth`."""
    along, move = arc_length(trace.points[:, :2]), depth - trace.points[point, 2]
    distance = np.abs(along - along[point])
    if trace.is_loop:
        distance = np.minimum(distance, along[-1] - distance)
        distance[-1] = distance[0]  # in spite of rounding
    radius = max(DRAG_RADIUS_PX * step, abs(move) / DRAG_SLOPE)
    return trace.points[:, 2] + move * np.cos(np.pi / 2 * np.minimum(distance / radius, 1)) ** 2


def with_dragged_point(
    network: DislocationNetwork, cores: ScanCores, at: np.ndarray, to: np.ndarray
) -> DislocationNetwork:
    """Move a point of a line to the depth of another position, and its neighbours with it."""
    if len(to) != 3:
        raise ValueError("A point is dragged in depth: give x, y and z of where it shall be.")
    number, point = point_at(network, at)
    trace = traces_of(network)[number]
    depths = dragged_depths(trace, point, to[2], network.view_geometry.scan_step)
    # Where the volume disagrees with the new depth, sigma says so.
    points = np.column_stack([trace.points[:, :2], depths])
    sigma = np.where(np.isclose(depths, trace.points[:, 2]), trace.sigma, cores.sigma_along(points))
    moved = replace(trace, points=points, sigma=sigma)
    return _with_traces(network, {number: moved})


def _nearest(
    network: DislocationNetwork, points: np.ndarray, position: np.ndarray, what: str
) -> int:
    """Return which of some points (n, 3) a position means; those that are NaN it never does."""
    radius = RADIUS_PX * network.view_geometry.scan_step
    offsets = (points * (1, 1, DEPTH_WEIGHT))[:, : len(position)]
    offsets -= position * np.array([1, 1, DEPTH_WEIGHT])[: len(position)]
    distances = np.nan_to_num(np.linalg.norm(offsets, axis=1), nan=np.inf)
    if distances.min(initial=np.inf) > radius:
        raise ValueError(
            f"No {what} lies within {radius:.3g} {network.units} of x = {position[0]:.4g}, "
            f"y = {position[1]:.4g}."
        )
    return int(distances.argmin())


def _end_at(
    network: DislocationNetwork,
    traces: Sequence[Trace],
    position: np.ndarray,
    taken: tuple[int, bool] | None = None,
) -> tuple[int, bool]:
    """Return the number of the line that ends at a position, and whether that is its last point."""
    ends = np.reshape([trace.points[[0, -1]] for trace in traces], (-1, 2, 3))
    ends[[trace.is_loop for trace in traces]] = np.nan
    if taken is not None:  # after a cut, the other end lies right next to it
        ends[taken[0], int(taken[1])] = np.nan
    number, side = divmod(_nearest(network, ends.reshape(-1, 3), position, "end of a line"), 2)
    return number, bool(side)


def _other_points(traces: Sequence[Trace], *own: int) -> np.ndarray:
    others = [trace.points for number, trace in enumerate(traces) if number not in own]
    return np.vstack([np.zeros((0, 3)), *others])


def _joins(network: DislocationNetwork) -> list[list[float]]:
    return network.provenance.get("Stereo", {}).get("joins", [])


def _with_traces(
    network: DislocationNetwork, changes: Mapping[int, Trace | None]
) -> DislocationNetwork:
    """Return a network in which the lines of some numbers are replaced, added, or deleted."""
    per_point = network.points, network.sigma, network.confidence
    lines = dict(enumerate(zip(*map(network.split_by_line, per_point), strict=True)))
    geometry = network.view_geometry
    for number, trace in changes.items():
        if trace is not None:
            xy = apply_affine(
                invert_affine(network.to_scan), trace.points[:, :2] / geometry.scan_step
            )
            points = np.column_stack([xy * network.pixel_size, trace.points[:, 2]])
            lines[number] = points, trace.sigma, trace.confidence
    for number in (number for number, trace in changes.items() if trace is None):
        lines[number] = lines[len(lines) - 1]
        del lines[len(lines) - 1]

    nothing = np.zeros((0, 3)), np.zeros(0), np.zeros(0)
    points, sigma, confidence = map(np.concatenate, zip(nothing, *lines.values(), strict=True))
    line_index = np.repeat(np.arange(len(lines)), [len(line[0]) for line in lines.values()])
    result = network.replaced(
        points=points, line_index=line_index, sigma=sigma, confidence=confidence
    )
    result.burgers = result.match = result.series = None  # they are the proof of other lines
    return result


def _check_stretch(network: DislocationNetwork, start: np.ndarray, end: np.ndarray) -> None:
    assert network.scan_shape is not None  # these are lines of a scan
    step, units = network.view_geometry.scan_step, network.units
    size = step * np.array(network.scan_shape[::-1])
    for x, y in (start, end):
        if min(x, y) < -MEETING_PX * step or (np.array([x, y]) > size + step).any():
            raise ValueError(
                f"x = {x:.4g}, y = {y:.4g} is outside the scan of {size[0]:.4g} x {size[1]:.4g} "
                f"{units}."
            )
    if np.hypot(*(end - start)) < MIN_DRAWN_PX * step:
        raise ValueError(
            f"The two positions must be {MIN_DRAWN_PX * step:.3g} {units} apart or more. For a "
            "loop, draw one half, extend it, and join its ends."
        )


def _warn_if_doubtful(cores: ScanCores, new: Trace, traces: Sequence[Trace], units: str) -> None:
    """Warn if the volume shows no line along a new stretch, or no depth, or one that is known."""
    tolerance = RIGHT_DEPTH * cores.cores.thickness / cores.cores.bin_depth
    section = cores.section(new.points[:, :2])
    is_right = section.probability_within(cores.bins_of(new.points[:, 2]), tolerance)
    if new.confidence.mean() < MIN_PROBABILITY:
        _warn(
            f"The scan hardly shows a line there (confidence {new.confidence.mean():.2f}), so its "
            "depth is a guess."
        )
    elif is_right.mean() < MIN_PROBABILITY:
        _warn(f"The depth is unsure there: sigma is {np.median(new.sigma):.0f} {units}.")
    scale = np.array([1, 1, DEPTH_WEIGHT]) / (MEETING_PX * cores.voxel_size)
    for number, trace in enumerate(traces):
        distances, _ = cKDTree(trace.points * scale).query(new.points * scale)
        if (distances < 1).mean() > 0.5 and len(new) > 2 * RADIUS_PX:
            _warn(f"That runs along line {number}, whose length then counts twice.")


def _warn_if_elsewhere(cores: ScanCores, drawn: Trace, earlier: Trace, units: str) -> None:
    """Warn if a line that is drawn again is not within two sigma of where it was."""
    in_image, nearest = cKDTree(earlier.points[:, :2]).query(drawn.points[:, :2])
    in_depth = np.abs(drawn.points[:, 2] - earlier.points[nearest, 2])
    if in_image.max() > MEETING_PX * cores.voxel_size:
        _warn("The drawn line takes another path than the one that was deleted: draw it in steps.")
    elif (in_depth > 2 * drawn.sigma).any():
        _warn(
            f"The drawn line is up to {in_depth.max():.0f} {units} from the depth of the one that "
            "was deleted."
        )


def _warn(fact: str) -> None:
    message = f"{fact} Look at the section; undo() takes the correction back."
    warnings.warn(message, ImageQualityWarning, stacklevel=5)
