"""Maps of lines from the scale of the detector back to the pixels of the given image."""

from __future__ import annotations

import numpy as np
from scipy import ndimage
from skimage.morphology import skeletonize

from hyperspy_stereo.geometry.polyline import evenly, tangents
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.tracing import trace_centre_lines
from hyperspy_stereo.neural.tiles import LIMITS, lines_back, resized

CREST_OFFSETS_PX = np.arange(-2.0, 2.1, 0.5)  # across a line, over which its centre is averaged
DRAWING_STEP_PX = 0.7
MIN_CENTRE_PROBABILITY = 0.3


def enlarge_lines(line: np.ndarray, shape: tuple[int, int], threshold: float) -> np.ndarray:
    """Return a map of lines on a finer grid, where they are again 3 px wide.

    The lines above the `threshold` are drawn apart from fainter ones, which would merge them.
    """
    if line.shape[0] >= LIMITS.coarse * shape[0]:
        return resized(line, shape).clip(0, 1)
    enlarged = np.zeros(shape, np.float32)
    is_line = line > threshold
    faint = np.where(ndimage.maximum_filter(is_line, 3), 0, line)
    candidates = trace_centre_lines(line > min(LIMITS.faintest, threshold))
    _redraw(enlarged, candidates, line, np.minimum(line, threshold) * (faint > 0))
    _redraw(enlarged, trace_centre_lines(is_line), line, ndimage.maximum_filter(line, 3))
    return enlarged


def resample_lines(line: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Resample a map of lines so that their crests keep their height, and stay apart."""
    if line.shape[0] <= shape[0]:
        return lines_back(line, shape, line.shape[0] / shape[0])
    result = resized(line, shape).clip(0, 1)
    rows, columns = np.nonzero(skeletonize(line > MIN_CENTRE_PROBABILITY))
    new_rows = ((rows + 0.5) * shape[0] / line.shape[0]).astype(int)
    new_columns = ((columns + 0.5) * shape[1] / line.shape[1]).astype(int)
    np.maximum.at(result, (new_rows, new_columns), line[rows, columns])
    return result


def enlarge_labels(labels: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Return a map of numbered lines on a finer grid, where they are again 3 px wide."""
    enlarged = np.zeros(shape, labels.dtype)
    if labels.any():
        is_line = labels > 0
        values = ndimage.maximum_filter(labels, 3)
        _redraw(enlarged, trace_centre_lines(is_line), is_line.astype(np.float32), values)
    return enlarged


def draw_lines(lines: list[np.ndarray], shape: tuple[int, ...]) -> np.ndarray:
    """Return a map that is 1 within 3 px wide lines (n, 2), and 0 elsewhere."""
    canvas = np.zeros(shape, np.float32)
    if lines:
        _stamp(canvas, np.vstack([evenly(line, DRAWING_STEP_PX) for line in lines]), 1.0)
    return canvas


def _stamp(canvas: np.ndarray, points: np.ndarray, values: np.ndarray | float) -> None:
    """Raise the 3 x 3 px around some points (n, 2) to their values."""
    columns, rows = np.rint(points).astype(int).T
    for down, right in np.ndindex(3, 3):
        y = (rows + down - 1).clip(0, canvas.shape[0] - 1)
        x = (columns + right - 1).clip(0, canvas.shape[1] - 1)
        np.maximum.at(canvas, (y, x), values)


def _redraw(
    canvas: np.ndarray, lines: list[np.ndarray], probability: np.ndarray, values: np.ndarray
) -> None:
    """Draw the lines of a coarse map along the crests of its `probability`, with its `values`."""
    if not lines:
        return
    factors = np.divide(canvas.shape, values.shape)[::-1]
    step = DRAWING_STEP_PX / factors.max()
    lines = [np.hstack([line, _move_to_crest(line, probability)]) for line in lines]
    points = np.vstack([evenly(line, step) for line in lines])
    along = nearest_values(values, points[:, :2])
    _stamp(canvas, (points[:, 2:] + 0.5) * factors - 0.5, along)


def _move_to_crest(line: np.ndarray, probability: np.ndarray) -> np.ndarray:
    """Return a centre line without the steps of the pixels; its ends stay on their junctions."""
    normals = tangents(line)[:, ::-1] * (1, -1)
    across = line[:, None] + CREST_OFFSETS_PX[:, None] * normals[:, None]
    weights = ndimage.map_coordinates(probability, across.T[::-1], order=1, mode="nearest").T ** 2
    offsets = weights @ CREST_OFFSETS_PX / np.maximum(weights.sum(axis=1), 1e-9)
    offsets[[0, -1]] = 0
    return line + offsets[:, None] * normals
