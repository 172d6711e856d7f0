"""Curves in glide planes: straight, bowed and wavy paths, and cutting them at surfaces."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.polyline import evenly

# Distance of consecutive points of a curve, nm.
STEP = 4.0

# How far lines are followed beyond the faces of the foil, nm along the beam.
BEYOND = 20.0


@dataclass(frozen=True, eq=False)
class PlaneFrame:
    """Axes in an inclined plane."""

    # (3,): A point of the plane, nm.
    origin: np.ndarray
    # (3,): Unit normal.
    normal: np.ndarray
    # (3,): Unit vector along the line in which the plane cuts the faces of the foil.
    trace: np.ndarray
    # (3,): Unit vector of steepest descent along the beam; its z is the sine of the inclination.
    down: np.ndarray

    def points(self, uv: ArrayLike) -> np.ndarray:
        """Points (n, 3) in nm from coordinates (n, 2) along `trace` and `down`."""
        uv = np.asarray(uv, dtype=float)
        return self.origin + uv[:, :1] * self.trace + uv[:, 1:] * self.down

    def reach(self, size: tuple[float, float], thickness: float) -> tuple[float, float]:
        """Coordinates along `down` just beyond the two faces, but within 0.7 of the field."""
        slope, z, limit = max(self.down[2], 1e-6), self.origin[2], 0.7 * max(size)
        return max((-BEYOND - z) / slope, -limit), min((thickness + BEYOND - z) / slope, limit)


def plane_frame(normal: ArrayLike, origin: ArrayLike) -> PlaneFrame:
    """Axes of the plane through a point."""
    normal = np.asarray(normal, dtype=float) / np.linalg.norm(normal)
    trace = np.cross([0.0, 0.0, 1.0], normal)
    length = np.linalg.norm(trace)
    # a plane parallel to the foil has no trace; any direction in it will do
    trace = trace / length if length > 1e-6 else np.array([1.0, 0.0, 0.0])
    down = np.cross(trace, normal)
    if down[2] < 0 or (down[2] == 0 and down[1] < 0):
        down = -down
    return PlaneFrame(np.asarray(origin, dtype=float), normal, trace, down)


def bowed(start: ArrayLike, end: ArrayLike, bow: float, waves: ArrayLike = ()) -> np.ndarray:
    """Path in a plane from one point to another that bows sideways."""
    start, end = np.asarray(start, float), np.asarray(end, float)
    chord = end - start
    length = max(float(np.hypot(*chord)), 1e-9)
    t = np.linspace(0.0, 1.0, max(int(length / STEP), 6) + 1)
    sideways = 4 * bow * t * (1 - t)
    for half_periods, (amplitude, phase) in enumerate(np.reshape(waves, (-1, 2)), start=2):
        wave = amplitude * np.sin(half_periods * np.pi * t + phase)
        sideways += wave - wave[0] * (1 - t) - wave[-1] * t
    across = np.array([-chord[1], chord[0]]) / length
    return evenly(start + t[:, None] * chord + sideways[:, None] * across, STEP)


def random_waves(rng: np.random.Generator, amplitude: float) -> np.ndarray:
    """Amplitudes (nm, falling with frequency) and phases (rad) of the waves of `bowed`."""
    sizes = amplitude * rng.normal(size=4) / np.arange(1, 5)
    return np.column_stack([sizes, rng.uniform(0, 2 * np.pi, 4)])


def runs(flags: np.ndarray) -> np.ndarray:
    """(n, 2) first and one past the last index of each run of True."""
    return np.flatnonzero(np.diff(flags.astype(np.int8), prepend=0, append=0)).reshape(-1, 2)


def pieces_inside(
    points: np.ndarray, room: Callable[[np.ndarray], np.ndarray], shortest: float
) -> list[tuple[np.ndarray, bool, bool]]:
    """Parts of a polyline where `room` is above 0, and whether they were cut at either end."""
    value = np.asarray(room(points), dtype=float)
    inside = value > 0
    if inside.all():
        return [(points, False, False)]

    def border(i: int, j: int) -> np.ndarray:
        return points[i] + value[i] / (value[i] - value[j]) * (points[j] - points[i])

    pieces = []
    for i, j in runs(inside):
        piece = points[i:j]
        if i > 0:
            piece = np.vstack([border(i - 1, i), piece])
        if j < len(points):
            piece = np.vstack([piece, border(j - 1, j)])
        if np.linalg.norm(np.diff(piece, axis=0), axis=1).sum() >= shortest:
            pieces.append((piece, i > 0, j < len(points)))
    return pieces
