"""Many short polylines in one array, so that NumPy treats them at once."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property

import numpy as np
from scipy import ndimage

from hyperspy_stereo.geometry.polyline import arc_length

POINT_SPACING_PX = 3.0
MIN_POINTS = 3  # of a line


def normalise(vectors: np.ndarray) -> np.ndarray:
    """Return vectors along the last axis with a length of 1; null vectors stay null."""
    lengths = np.sqrt(np.einsum("...i,...i", vectors, vectors))
    return vectors / (lengths[..., None] + 1e-12)


def resample(points: np.ndarray, spacing: float = POINT_SPACING_PX) -> np.ndarray:
    """Return a polyline with the same ends, and at least three evenly spaced points."""
    lengths = arc_length(points)
    n_steps = max(round(lengths[-1] / spacing), MIN_POINTS - 1)
    wanted = lengths[-1] / n_steps * np.arange(n_steps + 1)
    return np.column_stack([np.interp(wanted, lengths, values) for values in points.T])


def interpolate_along(line: np.ndarray, values: np.ndarray, resampled: np.ndarray) -> np.ndarray:
    """Return the values (n, ...) of a line's points at the points of a `resampled` copy."""
    known, wanted = arc_length(line), arc_length(resampled)
    steps = np.interp(wanted * known[-1] / (wanted[-1] + 1e-12), known, np.arange(len(line)))
    before = np.minimum(steps.astype(int), len(line) - 2)
    rises = (values[before + 1] - values[before]).T
    return values[before] + (rises * (steps - before)).T


class Polylines:
    """The `points` (N, 3) of L lines, the `sizes` (L,) of the lines, and each point's `line`."""

    def __init__(self, lines: Sequence[np.ndarray]) -> None:
        self.points = np.vstack(lines) if lines else np.zeros((0, 3))
        self.sizes = np.array([len(line) for line in lines], int)
        self.line = np.repeat(np.arange(len(lines)), self.sizes)
        self.starts = np.cumsum(self.sizes) - self.sizes

    def neighbours(self, offset: int) -> np.ndarray:
        """Return the index (N,) of the point so many steps further on, or of its line's end."""
        first = self.starts[self.line]
        last = first + self.sizes[self.line] - 1
        return np.clip(np.arange(len(self.points)) + offset, first, last)

    @cached_property
    def tangents(self) -> np.ndarray:
        """Unit vectors (N, 3) along the lines."""
        return normalise(self.points[self.neighbours(1)] - self.points[self.neighbours(-1)])

    def smooth(self, values: np.ndarray, sigma: float) -> np.ndarray:
        """Return the Gaussian means of values (..., N) along each line; `sigma` is in points."""
        gap = int(2.5 * sigma) + 1
        slots = np.arange(len(self.points)) + gap * self.line

        def blur(array: np.ndarray) -> np.ndarray:
            spaced = np.zeros((*array.shape[:-1], slots.max(initial=0) + 1))
            spaced[..., slots] = array
            return ndimage.gaussian_filter1d(spaced, sigma, mode="constant", radius=gap)[..., slots]

        return blur(values) / blur(np.ones(len(slots)))

    def sum(self, values: np.ndarray) -> np.ndarray:
        """Return the sums (..., L) of values (..., N) over each line."""
        return np.add.reduceat(values, self.starts, axis=-1, dtype=float)

    def mean(self, values: np.ndarray) -> np.ndarray:
        """Return the means (..., L) of values (..., N) over each line."""
        return self.sum(values) / self.sizes

    def split(self, values: np.ndarray, axis: int = 0) -> list[np.ndarray]:
        """Return the values of each line."""
        return np.split(values, self.starts, axis)[1:]

    def stretches(self, is_kept: np.ndarray) -> list[np.ndarray]:
        """Return the indices of each run of kept points (N,) that is long enough for a line."""
        kept = np.flatnonzero(is_kept)
        breaks = np.flatnonzero(np.diff(kept + self.line[kept]) > 1) + 1
        return [run for run in np.split(kept, breaks) if len(run) >= MIN_POINTS]
