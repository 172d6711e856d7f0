"""Dislocations as the fit moves them: chains of nodes with a Burgers vector."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np

from hyperspy_stereo.geometry.polyline import arc_length, evenly

FINE_STEP_NM = 2.0  # at which curves are cut and compared
END_NM = 24.0  # of a curve that give the direction of its end
TAIL_NM = 200.0  # straight continuation of a line that leaves the foil or the scan
# A turn of this angle at a node is usual; the cost of larger ones grows only in proportion.
USUAL_TURN_RAD, TURN_COST = 0.12, 10.0


@dataclass(frozen=True, eq=False)
class Splitting:
    """Dissociation into two partials; the `leading` one lies on the side `normal` x line sense."""

    normal: np.ndarray
    leading: np.ndarray
    width: float  # nm


@dataclass(frozen=True, eq=False)
class Curve:
    """One dislocation, whose nodes are in the order that makes g.b positive (FS/RH).

    Attributes
    ----------
    nodes : (n, 3) ndarray
        Positions in nm. A closed curve does not repeat its first node.
    burgers : (3,) ndarray
        Burgers vector in nm; until it is chosen, the mean of those with the same g.b.
    closed : bool
        Whether it is a loop.
    tails : (bool, bool)
        Whether it goes on straight beyond its first and its last node. If not, the end is open.
    splitting : Splitting, optional
        Its partials, if it is dissociated.
    """

    nodes: np.ndarray
    burgers: np.ndarray
    closed: bool = False
    tails: tuple[bool, bool] = (False, False)
    splitting: Splitting | None = None

    @property
    def points(self) -> np.ndarray:
        """The nodes as a polyline; that of a loop ends where it begins."""
        return np.vstack([self.nodes, self.nodes[:1]]) if self.closed else self.nodes

    @property
    def path(self) -> np.ndarray:
        """The polyline with its tails."""
        parts = [self.points]
        if self.tails[0]:
            parts.insert(0, self.nodes[:1] + TAIL_NM * unit(self.nodes[0] - self.nodes[1]))
        if self.tails[1]:
            parts.append(self.nodes[-1:] + TAIL_NM * unit(self.nodes[-1] - self.nodes[-2]))
        return np.vstack(parts)

    @property
    def length(self) -> float:
        """Length without the tails, nm."""
        return float(arc_length(self.points)[-1])

    @property
    def tangents(self) -> np.ndarray:
        """Unit vectors (n, 3) along the curve."""
        return path_tangents(self.nodes, self.closed)

    def moved(self, shifts: np.ndarray) -> Curve:
        """Return the curve with its nodes moved by (n, 3) or (3,) nm."""
        return replace(self, nodes=self.nodes + shifts)

    def opposite(self) -> Curve:
        """Return the dislocation of the other sign in the same place."""
        return replace(self, nodes=self.nodes[::-1], tails=self.tails[::-1])

    def part(self, indices: np.ndarray) -> Curve:
        """Return a run of the nodes; where it is cut off, its end is open."""
        is_first, is_last = indices[0] == 0, indices[-1] == len(self.nodes) - 1
        tails = bool(self.tails[0] and is_first), bool(self.tails[1] and is_last)
        closed = self.closed and len(indices) == len(self.nodes)
        return replace(self, nodes=self.nodes[indices], closed=closed, tails=tails)

    def sampled(self, step: float) -> np.ndarray:
        """Return points about every `step` nm."""
        return evenly(self.points, step)


def unit(vectors: np.ndarray) -> np.ndarray:
    """Return vectors (..., 3) scaled to a length of 1."""
    return vectors / (np.sqrt((vectors**2).sum(axis=-1, keepdims=True)) + 1e-12)


def path_tangents(points: np.ndarray, closed: bool) -> np.ndarray:
    """Return unit vectors along points (n, 3)."""
    if closed:
        return unit(np.roll(points, -1, axis=0) - np.roll(points, 1, axis=0))
    return unit(np.gradient(points, axis=0))


def end_direction(points: np.ndarray) -> np.ndarray:
    """Return the unit vector in which a polyline (n, 3) ends."""
    fine = evenly(points[-16:], FINE_STEP_NM)
    return unit(fine[-1] - fine[max(len(fine) - 1 - int(END_NM / FINE_STEP_NM), 0)])


def normals_of(tangents: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return two unit vectors across each tangent: a level one, and the one nearest to the beam."""
    tangents = unit(tangents + np.array([0.0, 1e-6, 0.0]))  # also for vertical ones, or none
    sideways = unit(np.cross([0.0, 0.0, 1.0], tangents))
    return sideways, np.cross(tangents, sideways)


def turns_of(curve: Curve) -> np.ndarray:
    """Return the change (n, 3) of the unit direction at each node; 0 at ends."""
    directions = unit(np.diff(curve.points, axis=0))
    if curve.closed:
        return directions - np.roll(directions, 1, axis=0)
    return np.pad(np.diff(directions, axis=0), ((1, 1), (0, 0)))


def turn_cost(angles: np.ndarray) -> np.ndarray:
    """Return what turns by `angles` in rad cost, in units of chi squared."""
    return TURN_COST * (np.sqrt(1 + (angles / USUAL_TURN_RAD) ** 2) - 1)


def bending_cost(curve: Curve) -> float:
    """Return what all turns of a curve cost."""
    return float(turn_cost(np.linalg.norm(turns_of(curve), axis=1)).sum())
