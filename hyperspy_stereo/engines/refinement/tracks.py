"""A traced line as the fit changes it: nodes that move sideways and in depth, and where it is cut.

The nodes are never laid anew, so that a result depends smoothly on its start, and every line of the
start has its own in the result.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cached_property
from itertools import pairwise

import numpy as np

from hyperspy_stereo.engines.refinement.curves import path_tangents, unit
from hyperspy_stereo.engines.refinement.displacement import FIELD_RADIUS_NM
from hyperspy_stereo.engines.refinement.rays import Rays
from hyperspy_stereo.engines.refinement.views import BandViews
from hyperspy_stereo.geometry.polyline import arc_length

NODE_SPACING_NM = 9.0  # a quarter of a usual extinction distance, over which contrast changes
DEPTH_WEIGHT = 0.5  # in that spacing: the nodes of a steep line need pixels of their own
TAIL_NM = 30.0  # by which a line is continued beyond a free end, as no dislocation ends there
WINDOW_NM = 15.0  # around a line, within which it has most of its contrast
MIN_PIECE_NODES = 3  # which give a piece a direction of its own
UNKNOWN = -1


def stations_of(points: np.ndarray) -> np.ndarray:
    """Return where the points (m, 3) of a traced line lie among its nodes 0, 1, 2, ..."""
    arc = arc_length(points * (1, 1, DEPTH_WEIGHT))
    return arc / arc[-1] * max(round(arc[-1] / NODE_SPACING_NM), MIN_PIECE_NODES)


@dataclass(frozen=True, eq=False)
class Track:
    """The n nodes of one line. Lengths are in nm.

    Attributes
    ----------
    traced : (n, 3) ndarray
        Where they were at the start. The last node of a loop is its first.
    ray : (2,) ndarray
        Slope of the rays; a node that changes its depth along them keeps its place in the image.
    has_tail : (bool, bool)
        Whether the first and the last node are free ends, and do not lie on another line.
    is_joined : (n - 1,) bool ndarray
        Steps at which a user has joined two lines; they are never cut.
    sideways, depths : (n,) ndarray
        How far each node is from the traced path in the image, and its depth.
    orders : (n,) int ndarray
        g.b for the first reflection of the row, FS/RH along the nodes; 0 where nothing shows.
    is_cut : (n - 1,) bool ndarray
        Steps at which the tracing has passed from one dislocation to another.
    vectors : (n,) int ndarray
        Number of the Burgers vector among the `Vectors`, or `UNKNOWN`.
    """

    traced: np.ndarray
    ray: np.ndarray
    has_tail: tuple[bool, bool]
    is_joined: np.ndarray
    sideways: np.ndarray
    depths: np.ndarray
    orders: np.ndarray
    is_cut: np.ndarray
    vectors: np.ndarray

    @classmethod
    def along(
        cls, points: np.ndarray, ray: np.ndarray, has_tail: tuple[bool, bool], joins: np.ndarray
    ) -> Track:
        """Lay nodes along a traced line (m, 3); `joins` (k, 2) are where a user has joined any."""
        stations = stations_of(points)
        numbers = np.arange(round(stations[-1]) + 1)
        nodes = np.column_stack([np.interp(numbers, stations, values) for values in points.T])
        zeros = 0 * numbers
        is_cut = np.zeros(len(nodes) - 1, bool)
        distances = np.linalg.norm((nodes[1:, None, :2] + nodes[:-1, None, :2]) / 2 - joins, axis=2)
        is_joined = (distances < MIN_PIECE_NODES * NODE_SPACING_NM).any(axis=1)
        unknowns = 0.0 * zeros, nodes[:, 2], zeros, is_cut, zeros + UNKNOWN
        return cls(nodes, ray, has_tail, is_joined, *unknowns)

    @property
    def is_loop(self) -> bool:
        """Whether it was traced as a closed line."""
        return np.array_equal(self.traced[0], self.traced[-1])

    @cached_property
    def normals(self) -> np.ndarray:
        """Unit vectors (n, 2) across the traced path."""
        return path_tangents(self.traced[:, :2])[:, ::-1] * (-1, 1)

    @cached_property
    def nodes(self) -> np.ndarray:
        """Where the nodes (n, 3) are now."""
        along_ray = np.outer(self.depths - self.traced[:, 2], self.ray)
        xy = self.traced[:, :2] + self.sideways[:, None] * self.normals + along_ray
        return np.column_stack([xy, self.depths])

    @property
    def pieces(self) -> list[slice]:
        """The runs of nodes between the cuts."""
        limits = [0, *np.flatnonzero(self.is_cut) + 1, len(self.depths)]
        return [slice(*ends) for ends in pairwise(limits)]

    def vector_of(self, piece: slice) -> int:
        """Return the number of the vector of a piece, which is that of its middle."""
        return int(self.vectors[(piece.start + piece.stop) // 2])

    def is_near(self, other: Track, distance: float = FIELD_RADIUS_NM) -> bool:
        """Whether the rectangles around the two traced lines are within a distance in the image."""
        (low, high), (other_low, other_high) = self._corners, other._corners
        return bool((np.maximum(low - other_high, other_low - high) < distance).all())

    @cached_property
    def _corners(self) -> tuple[np.ndarray, np.ndarray]:
        return self.traced[:, :2].min(axis=0), self.traced[:, :2].max(axis=0)

    def moved(self, sideways: np.ndarray | float = 0.0, down: np.ndarray | float = 0.0) -> Track:
        """Return the track with its nodes moved; a loop stays closed."""
        sideways, depths = self.sideways + sideways, self.depths + down
        if self.is_loop and not self.is_cut.any():
            for values in (sideways, depths):
                values[[0, -1]] = values[[0, -1]].mean()
        return replace(self, sideways=sideways, depths=depths)

    def path_of(self, piece: slice) -> np.ndarray:
        """Return the polyline of a piece, continued half way to the next one or by a tail."""
        nodes = self.nodes[piece]
        if self.is_loop and not self.is_cut.any():
            return nodes
        ends = []
        for end, is_outer in enumerate((piece.start == 0, piece.stop == len(self.depths))):
            inwards = nodes[::-1] if end else nodes
            length = TAIL_NM if is_outer and self.has_tail[end] else NODE_SPACING_NM / 2
            ends.append(inwards[0] + length * unit(inwards[0] - inwards[:3][-1]))
        return np.vstack([ends[0], nodes, ends[1]])

    def rays_around(self, views: BandViews, radius: float = WINDOW_NM) -> tuple[Rays, np.ndarray]:
        """Return the rays within `radius` of the line's image, and the node nearest to each."""
        return Rays.around(self.traced, views, radius)
