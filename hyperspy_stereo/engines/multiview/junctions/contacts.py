"""Where traced lines come so close in space that they may share a node.

The tracing follows each line on its own. At a node, a line therefore stops short of another line,
crosses it, or runs on along it: a product is often traced twice, once with each parent.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.tracing.linking import list_ends
from hyperspy_stereo.geometry.polyline import arc_length

AXIS_WEIGHTS = np.array([1, 1, 0.3])  # of x, y and z in a distance, as depths are less certain
MAX_GAP_PX = 5.5
MAX_EXTENSION_PX = 14  # by which an end is continued straight on
GAP_PER_EXTENSION = 0.2
ZIPPED_GAP_PX = 2.0  # within which two lines are one
MIN_ZIPPED_PX = 10  # a shorter common stretch is one node, and a longer one has a node at each end
NODE_RADIUS_PX = 5.0  # within which the contacts of a line are one


class Contact(NamedTuple):
    """A `position` (3,) at which lines are only a `gap` apart, px.

    `arcs` maps each of these lines to the length from its start, which may be beyond its ends.
    """

    position: np.ndarray
    gap: float
    arcs: dict[int, float]


def find_contacts(lines: Sequence[np.ndarray]) -> list[Contact]:
    """Return the contacts of two or more lines, the closest first."""
    contacts = sorted(_find_pairs(lines), key=lambda contact: contact.gap)
    positions = np.reshape([contact.position for contact in contacts], (-1, 3)) * AXIS_WEIGHTS
    neighbours = cKDTree(positions).query_ball_point(positions, NODE_RADIUS_PX)
    merged: dict[int, Contact] = {}
    for number, contact in enumerate(contacts):
        for other in sorted(merged.keys() & neighbours[number]):
            if merged[other].arcs.keys() & contact.arcs.keys():
                merged[other] = merged[other]._replace(arcs=contact.arcs | merged[other].arcs)
                break
        else:
            merged[number] = contact
    return list(merged.values())


def interpolate(line: np.ndarray, arcs: np.ndarray) -> np.ndarray:
    """Return the points (n, 3) of a line at some lengths (n,) from its start."""
    along = arc_length(line)
    return np.column_stack([np.interp(arcs, along, axis) for axis in line.T])


def _find_pairs(lines: Sequence[np.ndarray]) -> Iterator[Contact]:
    """Yield one contact wherever two lines approach each other, and two where they are zipped."""
    fine, arcs, extensions = _extend(lines)
    scaled = fine.points * AXIS_WEIGHTS
    pairs = cKDTree(scaled).query_pairs(MAX_GAP_PX, output_type="ndarray")
    pairs = pairs[fine.line[pairs[:, 0]] != fine.line[pairs[:, 1]]]
    if len(pairs) == 0:
        return
    distances = np.linalg.norm(scaled[pairs[:, 0]] - scaled[pairs[:, 1]], axis=1)
    extended_by = extensions[pairs].sum(axis=1)
    gaps = np.hypot(distances, GAP_PER_EXTENSION * extended_by)

    # For each point, its nearest on each later line. Keys are consecutive along one approach.
    keys = 2 * len(scaled) * fine.line[pairs[:, 1]] + pairs[:, 0] + fine.line[pairs[:, 0]]
    by_gap = np.argsort(gaps, kind="stable")
    keys, firsts = np.unique(keys[by_gap], return_index=True)
    for approach in np.split(by_gap[firsts], np.flatnonzero(np.diff(keys) > 1) + 1):
        closest = approach[gaps[approach].argmin()]
        zipped = approach[(gaps[approach] < ZIPPED_GAP_PX) & (extended_by[approach] == 0)]
        is_zipped = len(zipped) >= MIN_ZIPPED_PX
        chosen = zipped[[0, -1]] if is_zipped else [closest]
        for pair in pairs[chosen]:
            stations = dict(zip(fine.line[pair].tolist(), arcs[pair].tolist(), strict=True))
            yield Contact(fine.points[pair].mean(axis=0), gaps[closest], stations)


def _extend(lines: Sequence[np.ndarray]) -> tuple[Polylines, np.ndarray, np.ndarray]:
    """Return extended lines with a point at each px, its arc, and how far it is beyond an end."""
    _, outwards = list_ends(lines)
    extended, arcs, extensions = [], [], []
    for line, directions in zip(lines, outwards.reshape(-1, 2, 3), strict=True):
        length = arc_length(line)[-1]
        arcs.append(np.arange(-MAX_EXTENSION_PX, length + MAX_EXTENSION_PX))
        beyond = np.column_stack([-arcs[-1], arcs[-1] - length]).clip(0)
        extended.append(interpolate(line, arcs[-1]) + beyond @ directions)
        extensions.append(beyond.sum(axis=1))
    return Polylines(extended), np.concatenate(arcs), np.concatenate(extensions)
