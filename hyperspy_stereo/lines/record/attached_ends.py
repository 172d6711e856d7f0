"""The ends of lines that were put on other lines by hand, as the record of a network has them."""

from __future__ import annotations

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.record.point_values import COINCIDENT_PX

# Entries below metadata.Stereo, with x and y in pixels of the scan, and how near they mean a line.
JOINS, JUNCTIONS = "joins", "closed_junctions"
RECORD_RADIUS_PX = 6.0


def attached_ends(network: LineSet) -> list[tuple[int, int]]:
    """Return each end that was put on another line by hand and is still there, and that point."""
    recorded = network.provenance.get("Stereo", {}).get(JUNCTIONS)
    if not recorded or network.n_lines == 0:
        return []
    line_of = network.line_index
    ends = np.ravel([own[[0, -1]] for own in network.split_by_line(np.arange(len(line_of)))])
    distances, _ = cKDTree(recorded).query(network.points_in_scan[ends, :2])
    ends = ends[distances < RECORD_RADIUS_PX]
    tolerance = COINCIDENT_PX * network.pixel_size
    same_points = cKDTree(network.points).query_ball_point(network.points[ends], tolerance)
    return [
        (end, point)
        for end, points in zip(ends.tolist(), same_points, strict=True)
        for point in sorted(points)
        if line_of[point] != line_of[end]
    ]
