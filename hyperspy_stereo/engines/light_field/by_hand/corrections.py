"""Corrections of the lines of a scan by hand. Positions are x, y and z in its frame and unit."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.light_field.by_hand.change import Change
from hyperspy_stereo.engines.light_field.by_hand.drawing import (
    Trace,
    connection,
    continuation,
    drawn_trace,
)
from hyperspy_stereo.engines.light_field.by_hand.junctions import (
    DEPTH_WEIGHT,
    attached,
    with_end_at,
)
from hyperspy_stereo.engines.light_field.by_hand.picking import (
    RADIUS_PX,
    SNAP_PX,
    End,
    clicked_end,
    end_near,
    is_in_bounding_box,
    is_in_node,
    nothing_near,
    passed_junction,
    point_at,
    point_of_other_line,
    shared_points,
)
from hyperspy_stereo.engines.light_field.paths.linking import MEETING_PX, MIN_PIECE_POINTS
from hyperspy_stereo.engines.light_field.reconstruction import RIGHT_DEPTH
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.record.labels import labels_of, with_new_labels
from hyperspy_stereo.lines.record.point_values import COINCIDENT_PX
from hyperspy_stereo.lines.series.depthless import has_depths
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

NO_ANCHORS = np.zeros((0, 3))
MIN_DRAWN_PX = 3.0
# A dragged point takes its neighbours along: this far, or further if the line would get steeper.
DRAG_RADIUS_PX, DRAG_SLOPE = 12.0, 0.7
MIN_PROBABILITY = 0.5  # that there is a core, and that its depth is right: less warns
MAX_JOINED_SLOPE = 3.0  # of the step between two ends, beyond their errors
MAX_SILENT_GAP_PX = 40.0  # between two ends that are joined
MAX_UNFITTED_PX = 10.0  # as across the gap at a junction


def traces_of(network: LineSet) -> list[Trace]:
    """Return the lines of a network as its scan has them."""
    per_point = network.view_geometry.upright(network.points), network.sigma, network.confidence
    return [Trace(*values) for values in zip(*map(network.split_by_line, per_point), strict=True)]


def delete_line(network: LineSet, at: np.ndarray) -> Change:
    """Delete the line at a position."""
    number, _ = point_at(network, at)
    return Change({number: None})


def cut_line(network: LineSet, at: np.ndarray) -> Change:
    """Split a line, whose longer part keeps the number; or open a loop.

    Where another line ends on it, both parts stay in that junction.
    """
    traces = traces_of(network)
    if (junction := passed_junction(network, at)) is not None:
        number, point = junction
        shorter, longer = sorted((traces[number][: point + 1], traces[number][point:]), key=len)
        position = traces[number].points[point]
        parts = {number: longer, network.n_lines: shorter}
        return Change(parts, cut_at=position, attached_at=position)
    number, point = point_at(network, at)
    trace = traces[number]
    before, after = trace[:point], trace[point + 1 :]
    if trace.is_loop:
        return Change({number: Trace.joined(after[:-1], before)}, cut_at=trace.points[point])
    if min(len(before), len(after)) < MIN_PIECE_POINTS:
        raise ValueError(
            f"That is the end of line {labels_of(network)[number]}: cut it further from its end."
        )
    shorter, longer = sorted((before, after), key=len)
    return Change({number: longer, network.n_lines: shorter}, cut_at=trace.points[point])


def join_lines(network: LineSet, cores: ScanCores, first: np.ndarray, second: np.ndarray) -> Change:
    """Join the ends at two positions; if only one has an end, put it on the line at the other."""
    traces = traces_of(network)
    end = clicked_end(network, traces, first)
    if end is None and (end := end_near(network, traces, second)) is not None:
        first, second = second, first
    if (end := end or end_near(network, traces, first)) is None:
        raise nothing_near(network, "end of a line", first)
    if (other_end := clicked_end(network, traces, second, end)) is not None:
        for free, (number, is_last) in ((end, other_end), (other_end, end)):
            point = is_last * (len(traces[number]) - 1)
            if is_in_node(network, (number, is_last)) and not is_in_node(network, free):
                return _attach(network, cores, traces, free, (number, point))
        return _join_ends(network, cores, traces, [end, other_end])
    host = point_of_other_line(network, end[0], second, RADIUS_PX)
    if host is None:
        raise nothing_near(network, "other line", second)
    return _attach(network, cores, traces, end, host)


def _warn_of_other_vector(network: LineSet, ends: Sequence[End]) -> None:
    """Warn if two lines that become one had different Burgers vectors."""
    if network.burgers is None:
        return
    numbers, are_last = np.transpose(ends)
    excess = (1 - 2 * are_last) @ network.burgers[np.searchsorted(network.line_index, numbers)]
    if not np.allclose(np.nan_to_num(excess), 0):
        label = labels_of(network)[numbers[1]]
        _warn(network, numbers[0], f"Line {label}, which is joined to it, had another vector.")


def _join_ends(
    network: LineSet, cores: ScanCores, traces: Sequence[Trace], ends: list[End]
) -> Change:
    """Make one line of two, with the number and the sense of the longer."""
    (number, is_last), (other, other_is_last) = sorted(ends, key=lambda end: -len(traces[end[0]]))
    _warn_of_other_vector(network, [(number, is_last), (other, other_is_last)])
    leading = traces[number] if is_last else traces[number][::-1]
    following = traces[other][::-1] if other_is_last else traces[other]
    if not _are_level(leading[-1:], following[:1]):
        distance = abs(leading.points[-1, 2] - following.points[0, 2])
        _warn(network, number, f"The two ends are {distance:.0f} {network.units} apart in depth.")
    gap_px = np.linalg.norm(leading.points[-1] - following.points[0]) / network.pixel_size
    if gap_px < COINCIDENT_PX:
        following, gap = following[1:], following[:0]
    else:
        gap = connection(cores, leading, following, _other_points(traces, number, other))
    if gap_px > MAX_SILENT_GAP_PX:
        length = f"{gap_px * network.pixel_size:.3g} {network.units}"
        _warn(network, number, f"The two ends are {length} apart, and that length is added.")
        _warn_if_doubtful(network, number, cores, gap)
    joined = Trace.joined(leading, gap, following[:1] if other == number else following)
    traces_after = {other: None} | {number: joined if is_last else joined[::-1]}
    return Change(traces_after, joined_at=joined.points[len(leading) + len(gap) // 2])


def _attach(
    network: LineSet,
    cores: ScanCores,
    traces: Sequence[Trace],
    end: End,
    host: tuple[int, int],
) -> Change:
    """Close a junction between an end and a point of another line."""
    (number, is_last), (other, point) = end, host
    line, target = traces[number] if is_last else traces[number][::-1], traces[other][point:][:1]
    if not _are_level(line[-1:], target):
        distance = abs(line.points[-1, 2] - target.points[0, 2])
        fact = f"Its end was {distance:.0f} {network.units} from the depth of line"
        _warn(network, number, f"{fact} {labels_of(network)[other]}, so that they may only cross.")
    closed = attached(cores, line, target, _other_points(traces, number))
    traces_after = {number: closed if is_last else closed[::-1]}
    return Change(
        traces_after, _grows_little(network, number, closed), attached_at=target.points[0]
    )


def extend_line(network: LineSet, cores: ScanCores, at: np.ndarray, to: np.ndarray) -> Change:
    """Continue a line from an end to a position; onto another line there, if that has its depth."""
    traces = traces_of(network)
    if (end := end_near(network, traces, at)) is None:
        raise nothing_near(network, "end of a line", at)
    number, is_last = end
    line = traces[number] if is_last else traces[number][::-1]
    tip = line.points[-1]
    host = point_of_other_line(network, number, to[:2], SNAP_PX, tip[2])
    is_short = np.hypot(*(to[:2] - tip[:2])) < MIN_DRAWN_PX * network.view_geometry.scan_step
    if host is not None and is_short:
        return _attach(network, cores, traces, end, host)
    _check_stretch(network, tip[:2], to[:2])
    stretch = continuation(cores, line, to[:2], _other_points(traces, number))
    _warn_if_doubtful(network, number, cores, stretch)
    extended = Trace.joined(line, stretch)
    traces[number] = extended if is_last else extended[::-1]
    if host is not None and _are_level(stretch[-1:], traces[host[0]][host[1] :][:1]):
        return _attach(network, cores, traces, end, host)
    return Change({number: traces[number]}, _grows_little(network, number, extended))


def draw_line(
    network: LineSet,
    cores: ScanCores,
    start: np.ndarray,
    end: np.ndarray,
    deleted: Sequence[Trace] = (),
    anchors: np.ndarray = NO_ANCHORS,
) -> Change:
    """Add the line between two positions; warn if it is unlike a `deleted` one between them.

    Its ends snap onto those of some `anchors` (n, 3) that are near.
    """
    _check_stretch(network, start[:2], end[:2])
    drawn = drawn_trace(cores, start[:2], end[:2], _other_points(traces_of(network)))
    radius = SNAP_PX * network.view_geometry.scan_step
    tips = [_anchor_near(anchors, position, radius) for position in (start, end)]
    if tips[0] is not None and tips[1] is not None and np.array_equal(tips[0], tips[1]):
        tips[1] = None
    drawn = _anchored(cores, drawn, tips)
    _warn_if_doubtful(network, network.n_lines, cores, drawn)
    for earlier in deleted:
        distances, _ = cKDTree(earlier.points[:, :2]).query([start[:2], end[:2]])
        if distances.max() < MEETING_PX * cores.voxel_size:
            _warn_if_elsewhere(network, cores, drawn, earlier)
    snapped = [tip for tip in tips if tip is not None]
    return Change({network.n_lines: drawn}, attached_at=np.array(snapped) if snapped else None)


def _anchor_near(anchors: np.ndarray, position: np.ndarray, radius: float) -> np.ndarray | None:
    distances = np.hypot(*(anchors[:, :2] - position[:2]).T)
    return anchors[distances.argmin()] if distances.min(initial=np.inf) < radius else None


def _anchored(cores: ScanCores, drawn: Trace, tips: Sequence[np.ndarray | None]) -> Trace:
    """Return a line that begins and ends at two points, as far as these are known."""
    (first, last), points = tips, drawn.points
    if first is not None and last is not None and drawn.confidence.mean() < MIN_PROBABILITY:
        return replace(drawn, points=np.linspace(first, last, len(points)))  # no core leads it
    for tip in tips:
        points = points[::-1]
        if tip is not None:
            points = with_end_at(points, tip, cores.voxel_size)
    return replace(drawn, points=points)


def dragged_depths(
    trace: Trace, point: int, depth: float, step: float, held: np.ndarray
) -> np.ndarray:
    """Return the depths of a line after one of its points is moved to a `depth`.

    The `held` points stay in their junctions, unless the line is grabbed right there.
    """
    along, move = arc_length(trace.points[:, :2]), depth - trace.points[point, 2]
    distance = np.abs(along - along[point])
    if trace.is_loop:
        distance = np.minimum(distance, along[-1] - distance)
        distance[-1] = distance[0]  # in spite of rounding
    radius = max(DRAG_RADIUS_PX * step, abs(move) / DRAG_SLOPE)
    fractions = distance / radius
    for junction in held[held != point]:
        fractions = np.maximum(fractions, (np.arange(len(trace)) - point) / (junction - point))
    return trace.points[:, 2] + move * np.cos(np.pi / 2 * np.minimum(fractions, 1)) ** 2


def drag_point(network: LineSet, cores: ScanCores, at: np.ndarray, to: np.ndarray) -> Change:
    """Move a point of a line to the depth of another position, and its neighbours with it."""
    if len(to) != 3:
        raise ValueError("A point is dragged in depth: give x, y and z of where it shall be.")
    number, point = point_at(network, at)
    trace = traces_of(network)[number]
    held = shared_points(network, number)
    depths = dragged_depths(trace, point, to[2], network.view_geometry.scan_step, held)
    # Where the volume disagrees with the new depth, sigma says so.
    points = np.column_stack([trace.points[:, :2], depths])
    sigma = np.where(np.isclose(depths, trace.points[:, 2]), trace.sigma, cores.sigma_along(points))
    return Change({number: replace(trace, points=points, sigma=sigma)})


def _are_level(first: Trace, second: Trace) -> bool:
    """Return whether a line may lead from the one point of a trace to that of another."""
    x, y, z = second.points[0] - first.points[0]
    error = np.hypot(first.sigma[0], second.sigma[0])
    return bool(abs(z) <= MAX_JOINED_SLOPE * np.hypot(x, y) + 2 * error)


def _other_points(traces: Sequence[Trace], *own: int) -> np.ndarray:
    others = [trace.points for number, trace in enumerate(traces) if number not in own]
    return np.vstack([np.zeros((0, 3)), *others])


def _check_stretch(network: LineSet, start: np.ndarray, end: np.ndarray) -> None:
    assert network.scan_shape is not None  # these are lines of a scan
    step, units = network.view_geometry.scan_step, network.units
    size = step * np.array(network.scan_shape[::-1])
    corner = np.array(SeriesMetadata(network).corner or (0, 0))
    field = "fitted image" if SeriesMetadata(network).has("corner") else "scan"
    for position in (start, end):
        if (position > size + step).any() or (position < corner - MEETING_PX * step).any():
            raise ValueError(
                f"x = {position[0]:.4g}, y = {position[1]:.4g} is outside the {field}, where x "
                f"runs from {corner[0]:.4g} to {size[0]:.4g}, and y from {corner[1]:.4g} to "
                f"{size[1]:.4g} {units}."
            )
    if np.hypot(*(end - start)) < MIN_DRAWN_PX * step:
        raise ValueError(
            f"The two positions must be {MIN_DRAWN_PX * step:.3g} {units} apart or more. For a "
            "loop, draw one half, extend it, and join its ends."
        )


def _warn_if_doubtful(network: LineSet, number: int, cores: ScanCores, new: Trace) -> None:
    """Warn if the volume shows no line along a new stretch, or no depth, or one that is known."""
    tolerance = RIGHT_DEPTH * cores.cores.thickness / cores.cores.bin_depth
    section = cores.section(new.points[:, :2])
    is_right = section.probability_within(cores.bins_of(new.points[:, 2]), tolerance)
    if new.confidence.mean() < MIN_PROBABILITY:
        witness = kind_of(network).no_evidence
        fact = f"{witness} a line there (confidence {new.confidence.mean():.2f})"
        consequence = ", so its depth is a guess." if has_depths(network) else "."
        _warn(network, number, fact + consequence)
    elif is_right.mean() < MIN_PROBABILITY and has_depths(network):
        sigma = f"{np.median(new.sigma):.0f} {network.units}"
        _warn(network, number, f"The depth is unsure there: sigma is {sigma}.")
    scale = np.array([1, 1, DEPTH_WEIGHT]) / (MEETING_PX * cores.voxel_size)
    points = network.view_geometry.upright(network.points)
    is_near = is_in_bounding_box(points, new.points, MEETING_PX * cores.voxel_size)
    for other in np.unique(network.line_index[is_near]):
        distances, _ = cKDTree(points[network.line_index == other] * scale).query(
            new.points * scale
        )
        if (distances < 1).mean() > 0.5 and len(new) > 2 * RADIUS_PX:
            label = labels_of(network)[other]
            _warn(network, number, f"That runs along line {label}, whose length then counts twice.")


def _warn_if_elsewhere(network: LineSet, cores: ScanCores, drawn: Trace, earlier: Trace) -> None:
    """Warn if a line that is drawn again is not within two sigma of where it was."""
    in_image, nearest = cKDTree(earlier.points[:, :2]).query(drawn.points[:, :2])
    in_depth = np.abs(drawn.points[:, 2] - earlier.points[nearest, 2])
    if in_image.max() > MEETING_PX * cores.voxel_size:
        fact = "The drawn line takes another path than the one that was deleted: draw it in steps."
        _warn(network, network.n_lines, fact)
    elif (in_depth > 2 * drawn.sigma).any() and has_depths(network):
        distance = f"{in_depth.max():.0f} {network.units}"
        fact = f"The drawn line is up to {distance} from the depth of the one that was deleted."
        _warn(network, network.n_lines, fact)


def _warn(network: LineSet, number: int, fact: str) -> None:
    """Warn about the line of an index, which may be that of the next to be added."""
    label = with_new_labels(labels_of(network), network.n_lines + 1)[number]
    pane = "section" if has_depths(network) else "crops"
    message = f"Line {label}: {fact} Look at its {pane}; undo() takes the correction back."
    report_doubt(message, ImageQualityWarning)


def _grows_little(network: LineSet, number: int, trace: Trace) -> bool:
    """Return whether the vector of a line may stand for a longer trace, which no fit has seen."""
    added = arc_length(trace.points)[-1] - network.line_lengths[number]
    return bool(added <= MAX_UNFITTED_PX * network.view_geometry.scan_step)
