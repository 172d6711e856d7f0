"""Polygons and ellipses on a grid of pixels."""

from __future__ import annotations

import numpy as np
import shapely

MIN_AREA_PX = 1.0


def fill_polygon(vertices: np.ndarray, shape: tuple[int, ...]) -> np.ndarray:
    """Return which pixels have their centre in a polygon, whose vertices (n, 2) are x and y.

    Libraries test each pixel by itself, which takes too long for a click on a camera's frame.
    """
    height, width = shape
    is_crossed = np.zeros((height, width + 1), bool)
    for (x0, y0), (x1, y1) in zip(vertices, np.roll(vertices, -1, axis=0), strict=True):
        rows = np.arange(*np.ceil(np.clip(sorted([y0, y1]), 0, height)).astype(int))
        if len(rows):
            crossings = x0 + (rows - y0) * (x1 - x0) / (y1 - y0)
            is_crossed[rows, np.ceil(crossings.clip(0, width)).astype(int)] ^= True
    return np.logical_xor.accumulate(is_crossed[:, :width], axis=1)


def check_polygon(vertices: np.ndarray) -> np.ndarray:
    """Return the vertices (n, 2) of a simple polygon without repeats, and refuse any other."""
    vertices = vertices[(vertices != np.roll(vertices, 1, axis=0)).any(axis=1)]
    if len(vertices) < 3:
        raise ValueError(
            f"A polygon needs three or more different vertices, and this one has {len(vertices)}."
        )
    if shapely.MultiPoint(vertices).convex_hull.area < MIN_AREA_PX:
        raise ValueError("This polygon has no area, as its vertices lie on one line.")
    if not shapely.Polygon(vertices).is_valid:
        raise ValueError(
            "The outline of this polygon crosses itself, so nothing was changed. Give its vertices "
            "in their order around the area."
        )
    return vertices
