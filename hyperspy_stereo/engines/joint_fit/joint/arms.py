"""The lines of the joint fit: arms with one Burgers vector each, which may share their ends."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property

import numpy as np

from hyperspy_stereo.engines.refinement.curves import path_tangents, unit
from hyperspy_stereo.geometry.polyline import arc_length, runs

SPACING_NM = 8.0  # of the fitted points: a quarter of a usual extinction distance
FINE_STEP_NM = 2.0  # of the points at which arms are cut, and compared with each other
HEADING_NM = 16.0  # length of line that gives the direction of an end
# An end that is in no node either stops within the crystal, or leaves what the scans show.
LOOSE, LEAVING = -1, -2


@dataclass(frozen=True, eq=False)
class Arm:
    """A stretch of dislocation in the frame of the first scan.

    Attributes
    ----------
    points : (m, 3) ndarray
        Positions along the line, nm.
    vector : int
        Number of its Burgers vector in the `VectorSet`, FS/RH along the points.
    ends : (int, int)
        Number of the node at its first and at its last point, or `LOOSE`, or `LEAVING`.
    split : float
        Distance between its partials, nm. It is negative if they are in the extrinsic order.
    tails : (ndarray or None, ndarray or None)
        For each end that is leaving, the vector (3,) by which the simulated line goes on.
    """

    points: np.ndarray
    vector: int
    ends: tuple[int, int] = (LOOSE, LOOSE)
    split: float = 0.0
    tails: tuple[np.ndarray | None, ...] = (None, None)

    @cached_property
    def length(self) -> float:
        """Length in nm."""
        return float(arc_length(self.points)[-1])

    @cached_property
    def bounds(self) -> np.ndarray:
        """The lowest and the highest coordinates (2, 3)."""
        return np.array([self.points.min(axis=0), self.points.max(axis=0)])

    @cached_property
    def tangents(self) -> np.ndarray:
        """Unit vectors (m, 3) along the line."""
        return path_tangents(self.points)

    @cached_property
    def normals(self) -> np.ndarray:
        """Two unit vectors (2, m, 3) across the line, which turn smoothly along it."""
        least_parallel = np.linalg.eigh(self.tangents.T @ self.tangents)[1][:, 0]
        first = unit(np.cross(self.tangents, least_parallel))
        return np.array([first, np.cross(self.tangents, first)])

    @cached_property
    def path(self) -> np.ndarray:
        """The polyline that is simulated: the points, and the tails."""
        parts = [self.points]
        for side, tail in enumerate(self.tails):
            if self.ends[side] == LEAVING and tail is not None:
                parts.insert(2 * side, self.from_end(side)[:1] + tail)
        return np.vstack(parts)

    def from_end(self, side: int) -> np.ndarray:
        """Return the points in the order that leads away from the first (0) or last (1) end."""
        return self.points[::-1] if side else self.points


def heading_of(points: np.ndarray) -> np.ndarray:
    """Return the unit vector in which a polyline would go on before its first point."""
    behind = np.abs(arc_length(points)[1:] - HEADING_NM).argmin() + 1
    return unit(points[0] - points[behind])


def even_stations(points: np.ndarray, spacing: float) -> np.ndarray:
    """Return fractional indices of a polyline about `spacing` nm apart, with both of its ends."""
    arc = arc_length(points)
    lengths = np.linspace(0, arc[-1], max(round(arc[-1] / spacing), 1) + 1)
    return np.interp(lengths, arc, np.arange(len(points)))


def interpolate(values: np.ndarray, stations: np.ndarray) -> np.ndarray:
    """Return rows (n, k) of some values (m, k) at fractional indices (n,)."""
    first = np.minimum(stations.astype(int), len(values) - 2)
    fraction = (stations - first)[:, None]
    return (1 - fraction) * values[first] + fraction * values[first + 1]


def resample(points: np.ndarray, spacing: float = SPACING_NM) -> np.ndarray:
    """Return a polyline with even steps and the same ends."""
    return interpolate(points, even_stations(points, spacing))


def with_fine_steps(arms: Sequence[Arm]) -> list[Arm]:
    """Return the arms with points `FINE_STEP_NM` apart."""
    return [replace(arm, points=resample(arm.points, FINE_STEP_NM)) for arm in arms]


def keep_stretches(arm: Arm, is_kept: np.ndarray) -> list[Arm]:
    """Return the runs of some points (m,) of an arm; their new ends are loose."""
    if is_kept.all():
        return [arm]
    stretches = []
    for run in runs(np.flatnonzero(is_kept), np.zeros(len(is_kept))):
        if len(run) > 1:
            first, last = np.where(run[[0, -1]] == (0, len(is_kept) - 1), arm.ends, LOOSE).tolist()
            stretches.append(replace(arm, points=arm.points[run], ends=(first, last)))
    return stretches


def ends_by_node(arms: Sequence[Arm]) -> dict[int, list[tuple[int, int]]]:
    """Return for each node the number and the side of the arms that end in it."""
    nodes: dict[int, list[tuple[int, int]]] = {}
    for number, arm in enumerate(arms):
        for side, node in enumerate(arm.ends):
            if node >= 0:
                nodes.setdefault(node, []).append((number, side))
    return nodes
