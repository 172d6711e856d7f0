"""Polygons on a grid of pixels."""

from __future__ import annotations

import numpy as np


def fill_polygon(vertices: np.ndarray, shape: tuple[int, ...]) -> np.ndarray:
    """Return which pixels have their centre in a polygon, whose vertices (n, 2) are x and y.

    scikit-image tests each pixel by itself, which takes seconds on the frame of a camera.
    """
    height, width = shape
    is_crossed = np.zeros((height, width + 1), bool)
    for (x0, y0), (x1, y1) in zip(vertices, np.roll(vertices, -1, axis=0), strict=True):
        rows = np.arange(*np.ceil(np.clip(sorted([y0, y1]), 0, height)).astype(int))
        if len(rows):
            crossings = x0 + (rows - y0) * (x1 - x0) / (y1 - y0)
            is_crossed[rows, np.ceil(crossings.clip(0, width)).astype(int)] ^= True
    return np.logical_xor.accumulate(is_crossed[:, :width], axis=1)
