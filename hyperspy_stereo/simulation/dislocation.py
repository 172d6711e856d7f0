"""What disturbs the perfect crystal: dislocations and the stacking faults between partials."""

from __future__ import annotations

import math
from dataclasses import dataclass
from functools import cached_property

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.simulation.checks import finite


def simplified(points: np.ndarray, tolerance: float) -> np.ndarray:
    """The points that keep a polyline within a tolerance (Douglas and Peucker)."""
    keep, spans = [0, len(points) - 1], [(0, len(points) - 1)]
    while spans:
        i, j = spans.pop()
        if j - i < 2:
            continue
        chord, offsets = points[j] - points[i], points[i + 1 : j] - points[i]
        square = (chord * chord).sum()
        if square > 1e-12:
            offsets = offsets - ((offsets * chord).sum(axis=1) / square).clip(0, 1)[:, None] * chord
        gaps = (offsets * offsets).sum(axis=1)
        if gaps.max() > tolerance**2:
            keep.append(i + 1 + int(gaps.argmax()))
            spans += [(i, keep[-1]), (keep[-1], j)]
    return points[np.unique(keep)]


@dataclass(frozen=True, eq=False)
class Dislocation:
    """A dislocation: a polyline with a Burgers vector; its arrays are copies and read-only.

    Parameters
    ----------
    points : array_like of shape (n, 3)
        Corners x, y, z of the line in nm, n >= 2; z from the entrance surface along the beam. The
        order of the points is the line sense. A line whose last point is its first is a loop.
    burgers : array_like of shape (3,)
        Burgers vector in nm in the specimen frame (x right, y down, z along the beam), FS/RH: the
        displacement along a circuit that is right-handed about the line sense grows by it.
    extend : bool, default True
        Continue open ends straight, without end, as lines do that leave the foil. Closed lines
        ignore it.

    Raises
    ------
    ValueError
        If the points are not (n, 3) finite numbers with at least two different ones, or the Burgers
        vector is not three finite numbers.

    Notes
    -----
    J. P. Hirth, J. Lothe, Theory of Dislocations, 2nd ed. (1982), for the FS/RH convention.

    Examples
    --------
    >>> line = Dislocation([[0, 0, 0], [0, 100, 200]], burgers=[0.2, 0, 0])
    >>> round(line.length, 1), line.closed
    (223.6, False)
    """

    points: np.ndarray
    burgers: np.ndarray
    extend: bool = True

    def __init__(self, points: ArrayLike, burgers: ArrayLike, extend: bool = True) -> None:
        corners = finite(points, "points", "(n, 3), x, y, z in nm, with n >= 2", (None, 3))
        steps = np.linalg.norm(np.diff(corners, axis=0), axis=1)
        corners = corners[np.concatenate([[True], steps > 1e-9])]
        if len(corners) < 2:
            raise ValueError(
                "points must contain at least two different positions; all are the same."
            )
        corners.flags.writeable = False
        vector = finite(burgers, "burgers", "three numbers in nm", (3,))
        vars(self).update(points=corners, burgers=vector, extend=bool(extend))

    @cached_property
    def closed(self) -> bool:
        """True if the last point is the first, to 1e-3 nm."""
        first, last = self.points[0].tolist(), self.points[-1].tolist()
        return len(self.points) > 3 and math.dist(first, last) < 1e-3

    @property
    def length(self) -> float:
        """Length of the polyline in nm."""
        return float(np.linalg.norm(np.diff(self.points, axis=0), axis=1).sum())


@dataclass(frozen=True, eq=False)
class StackingFault:
    """A faulted strip between two lines, such as two partials; arrays are read-only copies.

    Parameters
    ----------
    edge_a, edge_b : array_like of shape (n, 3)
        Two borders of the strip in nm, point by point opposite each other.
    displacement : array_like of shape (3,)
        Jump of the displacement in nm for a ray that crosses the strip from its negative to its
        positive side; the positive normal is (edge_b - edge_a) x (direction of edge_a).

    Raises
    ------
    ValueError
        If the borders differ in shape or are not (n, 3), or the displacement is not three numbers.

    Examples
    --------
    >>> StackingFault([[0, 0, 0], [0, 99, 0]], [[9, 0, 9], [9, 99, 9]], [0.1, 0, 0]).edge_a.shape
    (2, 3)
    """

    edge_a: np.ndarray
    edge_b: np.ndarray
    displacement: np.ndarray

    def __init__(self, edge_a: ArrayLike, edge_b: ArrayLike, displacement: ArrayLike) -> None:
        a = finite(edge_a, "edge_a", "(n, 3): x, y, z in nm", (None, 3))
        b = finite(edge_b, "edge_b", "(n, 3): x, y, z in nm", (None, 3))
        if len(a) < 2 or a.shape != b.shape:
            raise ValueError(
                "edge_a and edge_b must both be (n, 3) with the same n >= 2; got shapes "
                f"{a.shape} and {b.shape}."
            )
        jump = finite(displacement, "displacement", "three numbers in nm", (3,))
        vars(self).update(edge_a=a, edge_b=b, displacement=jump)
