"""Lines that end exactly on another one: how an end gets there, and stays there in a fit."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from hyperspy_stereo.engines.light_field.by_hand.drawing import Trace, connection
from hyperspy_stereo.engines.light_field.paths.linking import MEETING_PX
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.record.attached_ends import attached_ends

DEPTH_WEIGHT = 0.2  # of a difference in depth against one in the image, in choosing a point
MAX_OVERSHOOT_POINTS = 6  # by which a line may have run on beyond the one that it ends on
# A moved end takes its neighbours along: this far, or further if the line would get steeper.
MOVED_LENGTH_PX, MOVED_SLOPE = 8.0, 0.7


def attached(cores: ScanCores, line: Trace, target: Trace, others: np.ndarray) -> Trace:
    """Return a line whose last point is the one point of a `target`."""
    n_spare = min(MAX_OVERSHOOT_POINTS, len(line) // 2)
    distances = np.hypot(*(line.points[-n_spare:, :2] - target.points[0, :2]).T)
    line = line[: len(line) - n_spare + int(distances.argmin()) + 1]
    if distances.min() < MEETING_PX * cores.voxel_size:
        return replace(line, points=with_end_at(line.points, target.points[0], cores.voxel_size))
    return Trace.joined(line, connection(cores, line, target, others), target)


def with_end_at(points: np.ndarray, target: np.ndarray, step: float) -> np.ndarray:
    """Return a line (n, 3) with its last point at a target; its first point stays."""
    along, move = arc_length(points[::-1])[::-1], target - points[-1]
    radius = min(max(MOVED_LENGTH_PX * step, np.linalg.norm(move) / MOVED_SLOPE), along[0])
    weights = np.cos(np.pi / 2 * np.minimum(along / radius, 1)) ** 2
    return np.vstack([(points + weights[:, None] * move)[:-1], target])


def close_junctions(before: LineSet, after: LineSet, cut_from: Sequence[int]) -> None:
    """Close the junctions again, in place, that were closed by hand `before` a fit.

    The lines have kept their indices. Those that were added are pieces, `cut_from` earlier ones.
    """
    origins = np.array([*range(before.n_lines), *cut_from], int)[after.line_index]
    indices = after.split_by_line(np.arange(len(after.points)))
    paths = [path for own in indices for path in (own, own[::-1])]
    scale = np.array([1, 1, DEPTH_WEIGHT])
    for end, point in attached_ends(before):
        pieces = [path for path in paths if origins[path[0]] == before.line_index[end]]
        tips = after.points[[path[-1] for path in pieces]]
        path = pieces[np.linalg.norm(scale * (tips - before.points[end]), axis=1).argmin()]
        candidates = after.points[origins == before.line_index[point]]
        offsets = scale * (candidates - after.points[path[-1]])
        target = candidates[np.linalg.norm(offsets, axis=1).argmin()]
        after.points[path] = with_end_at(after.points[path], target, after.pixel_size)
