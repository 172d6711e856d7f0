"""Lines of straight pieces: lengths, directions and resampling."""

from __future__ import annotations

import numpy as np
from numpy.typing import ArrayLike
from scipy.ndimage import uniform_filter1d


def arc_length(points: np.ndarray) -> np.ndarray:
    """(n,) length along a line (n, 2) or (n, 3) up to each of its points."""
    return np.concatenate([[0.0], np.cumsum(np.linalg.norm(np.diff(points, axis=0), axis=1))])


def point_lengths(points: np.ndarray, line: np.ndarray) -> np.ndarray:
    """Length of line that each point stands for: half of the segments on its two sides."""
    out = np.zeros(len(points))
    segment = np.linalg.norm(np.diff(points, axis=0), axis=1) * (np.diff(line) == 0)
    out[:-1] += segment / 2
    out[1:] += segment / 2
    return out


def measure_lengths(lines: list[np.ndarray]) -> np.ndarray:
    """Return the length of each line (n, 2)."""
    if not lines:
        return np.zeros(0)
    line_index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    return np.bincount(line_index, point_lengths(np.vstack(lines), line_index))


def tangents(points: np.ndarray) -> np.ndarray:
    """(n, 2) unit vectors along a line in the image; over 5 points, as masks have steps."""
    if len(points) < 2:
        return np.zeros((len(points), 2))
    step = np.gradient(uniform_filter1d(points[:, :2], 5, axis=0, mode="nearest"), axis=0)
    return step / np.maximum(np.hypot(*step.T), 1e-12)[:, None]


def runs(chosen: np.ndarray, line: np.ndarray) -> list[np.ndarray]:
    """Split rising point numbers into runs of neighbours on one line."""
    cuts = (np.diff(chosen) > 1) | (np.diff(line[chosen]) != 0)
    return np.split(chosen, np.flatnonzero(cuts) + 1)


def bridge(start: np.ndarray, end: np.ndarray, step: float) -> np.ndarray:
    """Points strictly between two, about `step` apart in x and y; all columns are interpolated."""
    count = max(round(float(np.hypot(*(end - start)[:2])) / step), 1)
    return start + np.linspace(0, 1, count + 1)[1:-1, None] * (end - start)


def evenly(points: ArrayLike, step: float = 4.0) -> np.ndarray:
    """The same polyline with points about every `step`; both ends are kept."""
    points = np.asarray(points, dtype=float)
    arc = arc_length(points)
    at = np.linspace(0.0, arc[-1], max(int(np.ceil(arc[-1] / step - 1e-9)), 1) + 1)
    return np.column_stack([np.interp(at, arc, column) for column in points.T])


def clip_to_box(
    points: np.ndarray, low: np.ndarray, high: np.ndarray
) -> list[tuple[np.ndarray, np.ndarray]]:
    """Return the parts of a polyline (n, 3) within a box, each with the numbers of its steps."""
    start, step = points[:-1], np.diff(points, axis=0)
    is_parallel = step == 0
    divisor = np.where(is_parallel, 1.0, step)
    at_faces = np.sort([(low - start) / divisor, (high - start) / divisor], axis=0)
    enters = np.where(is_parallel, 0.0, at_faces[0]).max(axis=1).clip(min=0)
    leaves = np.where(is_parallel, 1.0, at_faces[1]).min(axis=1).clip(max=1)
    is_beside = (is_parallel & ((start < low) | (start >= high))).any(axis=1)
    inside = np.flatnonzero((leaves > enters) & ~is_beside)
    if len(inside) == 0:
        return []
    parts = []
    for steps in runs(inside, np.cumsum(enters > 0)):
        first = start[steps[0]] + enters[steps[0]] * step[steps[0]]
        last = start[steps[-1]] + leaves[steps[-1]] * step[steps[-1]]
        parts.append((np.vstack([first, points[steps[1:]], last]), steps))
    return parts


def periodic_parts(
    points: np.ndarray, period: np.ndarray, low: np.ndarray, high: np.ndarray
) -> list[tuple[np.ndarray, np.ndarray]]:
    """As `clip_to_box`, for all images of a polyline that repeats with a `period` (3,)."""
    first = np.ceil((low - points.max(axis=0)) / period).astype(int)
    last = np.floor((high - points.min(axis=0)) / period).astype(int)
    shifts = [(first + image) * period for image in np.ndindex(*(last - first + 1).clip(min=0))]
    return [part for shift in shifts for part in clip_to_box(points + shift, low, high)]


def loop_diameter(points: np.ndarray) -> float:
    """Return the diameter of the circle that is as long as a closed line; else NaN."""
    is_closed = len(points) > 3 and np.allclose(points[0], points[-1])
    return float(arc_length(points)[-1] / np.pi) if is_closed else np.nan
