"""A correction as data, and the network that it leaves: all that it does not touch is kept."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.light_field.by_hand.drawing import Trace
from hyperspy_stereo.geometry.affine import apply_affine, invert_affine
from hyperspy_stereo.lines.line_set import AnyLines, LineSet
from hyperspy_stereo.lines.record.attached_ends import JOINS, JUNCTIONS, RECORD_RADIUS_PX
from hyperspy_stereo.lines.record.labels import (
    labels_of,
    names_of,
    set_labels,
    set_name,
    with_new_labels,
)
from hyperspy_stereo.lines.record.parts import hand_on_point_values
from hyperspy_stereo.lines.record.point_values import COINCIDENT_PX, UNKNOWN
from hyperspy_stereo.lines.selection import tally_rejected
from hyperspy_stereo.lines.series.poses import moved_points


@dataclass(frozen=True, eq=False)
class Change:
    """What a correction does; points are x, y and z in the frame and the unit of a scan.

    Attributes
    ----------
    traces : mapping
        The new trace for each index that is replaced or added, or None to delete that line.
    is_extension : bool
        Whether lines only grow a little at an end, so that they keep their Burgers vectors.
    joined_at, cut_at, attached_at : (3,) ndarray, optional
        Where two lines become one, where one is cut, and where one now ends on another.
        A drawn line may be attached at both ends, (2, 3).
    """

    traces: Mapping[int, Trace | None]
    is_extension: bool = False
    joined_at: np.ndarray | None = None
    cut_at: np.ndarray | None = None
    attached_at: np.ndarray | None = None

    def moved(self, pose: np.ndarray) -> Change:
        """Return the same change in another frame, to which a `pose` (3, 4) leads."""
        traces = {
            number: trace and replace(trace, points=moved_points(pose, trace.points))
            for number, trace in self.traces.items()
        }
        marks = self.joined_at, self.cut_at, self.attached_at
        moved_marks = [None if mark is None else moved_points(pose, mark) for mark in marks]
        return Change(traces, self.is_extension, *moved_marks)


@dataclass(frozen=True, eq=False)
class _Line:
    """A line in the frame of its network, and the earlier points whose vectors its own have."""

    trace: Trace
    sources: np.ndarray
    label: int


def changed_network(network: AnyLines, change: Change) -> AnyLines:
    """Return a network after a change. The last line takes the index of one that is deleted."""
    lines = _lines_after(network, change)
    nothing = Trace(np.zeros((0, 3)), np.zeros(0), np.zeros(0))
    whole = Trace.joined(nothing, *(line.trace for line in lines))
    sources = np.concatenate([np.zeros(0, int), *(line.sources for line in lines)])
    result = network.replaced(
        points=whole.points,
        line_index=np.repeat(np.arange(len(lines)), [len(line.trace) for line in lines]),
        sigma=whole.sigma,
        confidence=whole.confidence,
        rejected=_tally_after(network, change),
    )
    set_labels(result, [line.label for line in lines], network)
    if change.joined_at is not None:
        _hand_on_name(network, result, change)
    _note_positions(result, change)

    hand_on_point_values(network, result, sources)
    if result.series is not None and change.attached_at is not None:
        junctions = from_scan(result, np.atleast_2d(change.attached_at))
        distances, _ = cKDTree(junctions).query(result.points)
        is_at_junction = distances < COINCIDENT_PX * result.pixel_size
        result.series.junctions[is_at_junction] = 1.0
    return result


def find_new_lines(before: LineSet, after: LineSet) -> list[int]:
    """Return the indices of the lines that have other points, and were not merely renumbered."""
    old = {line.tobytes() for line in before.lines}
    return [index for index, line in enumerate(after.lines) if line.tobytes() not in old]


def _lines_after(network: LineSet, change: Change) -> list[_Line]:
    whole = Trace(network.points, network.sigma, network.confidence)
    indices = network.split_by_line(np.arange(len(whole)))
    n_lines = max(network.n_lines, max(change.traces) + 1)
    labels = with_new_labels(labels_of(network), n_lines)
    lines = {
        number: _Line(whole[own[0] : own[-1] + 1], own, labels[number])
        for number, own in enumerate(indices)
    }
    for number, trace in change.traces.items():
        if trace is None:
            continue
        points, sources = from_scan(network, trace.points), np.full(len(trace), UNKNOWN)
        if change.is_extension:
            _, nearest = cKDTree(network.points[indices[number]]).query(points)
            sources = indices[number][nearest]
        lines[number] = _Line(replace(trace, points=points), sources, labels[number])
    for number in (number for number, trace in change.traces.items() if trace is None):
        lines[number] = lines[len(lines) - 1]
        del lines[len(lines) - 1]
    return list(lines.values())


def from_scan(network: LineSet, points: np.ndarray) -> np.ndarray:
    """Return points (n, 3) of a network's scan in its own frame."""
    pixels = points[:, :2] / network.view_geometry.scan_step
    xy = apply_affine(invert_affine(network.to_scan), pixels) * network.pixel_size
    return np.column_stack([xy, points[:, 2]])


def _hand_on_name(before: LineSet, after: LineSet, change: Change) -> None:
    """Give a joined line the name of its shorter part, if the longer one has none."""
    longer_first = sorted(change.traces, key=lambda line: change.traces[line] is None)
    names = [names_of(before)[line] for line in longer_first]
    if any(names):
        joined = labels_of(after).index(labels_of(before)[longer_first[0]])
        set_name(after, joined, next(filter(None, names)))


def _tally_after(network: LineSet, change: Change) -> dict[str, tuple[int, float]]:
    """Count a deleted line as taken out; one that has become part of another is not."""
    if any(change.traces.values()):
        return network._rejected
    return tally_rejected(network, ~np.isin(network.line_index, list(change.traces)))


def _note_positions(network: LineSet, change: Change) -> None:
    """Record joins and junctions, so that a fit neither cuts the one nor opens the other."""
    record, step = network.provenance.get("Stereo", {}), network.view_geometry.scan_step
    for entry, position in ((JOINS, change.joined_at), (JUNCTIONS, change.attached_at)):
        if position is not None:
            pixels = np.atleast_2d(position)[:, :2] / step
            network.note(**{entry: [*record.get(entry, []), *pixels.tolist()]})
    if change.cut_at is not None and (joins := record.get(JOINS)):
        is_elsewhere = np.hypot(*(joins - change.cut_at[:2] / step).T) > RECORD_RADIUS_PX
        network.note(**{JOINS: np.array(joins)[is_elsewhere]})
