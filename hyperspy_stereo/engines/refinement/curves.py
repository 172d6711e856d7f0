"""Dislocations as they are simulated: chains of nodes with a Burgers vector."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np


@dataclass(frozen=True, eq=False)
class Splitting:
    """Dissociation into two partials; the `leading` one lies on the side `normal` x line sense."""

    normal: np.ndarray
    leading: np.ndarray
    width: float  # nm


@dataclass(frozen=True, eq=False)
class Curve:
    """A polyline `path` (n, 3) in nm with its vector in nm (FS/RH); a loop ends where it begins."""

    path: np.ndarray
    burgers: np.ndarray
    splitting: Splitting | None = None


def unit(vectors: np.ndarray) -> np.ndarray:
    """Return vectors (..., 2 or 3) scaled to a length of 1."""
    return vectors / (np.sqrt((vectors**2).sum(axis=-1, keepdims=True)) + 1e-12)


def path_tangents(path: np.ndarray) -> np.ndarray:
    """Return unit vectors along a polyline (n, 2 or 3)."""
    steps = unit(np.diff(path, axis=0))
    is_closed = np.array_equal(path[0], path[-1])
    before, after = (steps[-1:], steps[:1]) if is_closed else (steps[:1], steps[-1:])
    return unit(np.vstack([before, steps]) + np.vstack([steps, after]))
