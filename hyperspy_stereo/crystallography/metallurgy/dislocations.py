"""Whole dislocations: the pieces of a network, chained through the places where others cross."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass
from itertools import combinations, pairwise
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystallography.structure.nodes import Skeleton
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.series.nodes import likeliest_vectors
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.record import fitted_pixel_size

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

HEADING_PX = 6.0  # length of line that gives its direction at a node
MIN_STRAIGHT_COSINE = 0.85  # between two pieces without vectors that continue each other
MIN_GIVEN_FRACTION = 0.5  # of the length of a dislocation whose vector is named
INDEX_TOLERANCE = 1e-3

End = tuple[int, int]  # the number of a piece, and 1 at its first point or -1 at its last


@dataclass(frozen=True, eq=False)
class Dislocation:
    """The indices of its `points` in a network, in their order, and its vector for that sense."""

    points: np.ndarray
    uvw: np.ndarray  # NaN if it is unsure


class Pieces:
    """The stretches of a network that have one line, one vector and no node within them.

    Attributes
    ----------
    paths : list of ndarray
        Indices of the points of each piece.
    at_node : dict
        The ends at each node of the skeleton.
    partners : dict
        For each end at which a dislocation goes on, the end that continues it.
    """

    def __init__(self, network: LineSet, skeleton: Skeleton) -> None:
        self._points, self._pixel_size = network.points, fitted_pixel_size(network)
        self._given = vectors_up_to_sign(network)
        self._likeliest = self._given if network.series is None else likeliest_vectors(network)
        self.paths: list[np.ndarray] = []
        self.at_node: dict[int, list[End]] = defaultdict(list)
        joints = []
        for segment in skeleton.segments:
            first = len(self.paths)
            self.paths += _split_path(segment.points, network.line_index, self._likeliest)
            numbers = range(first, len(self.paths))
            if numbers:
                self.at_node[segment.start].append((numbers[0], 1))
                self.at_node[segment.end].append((numbers[-1], -1))
                joints += [[(before, -1), (after, 1)] for before, after in pairwise(numbers)]
        self.partners: dict[End, End] = {}
        for ends in [*self.at_node.values(), *joints]:
            self._pair(ends)

    def path_from(self, end: End) -> np.ndarray:
        """Return the points of a piece in the order that leads away from an end."""
        number, sense = end
        return self.paths[number][::sense]

    def vector_from(self, end: End) -> np.ndarray:
        """Return the vector [uvw] for the sense that leads away from an end; NaN if unsure."""
        return _first_vector(self._given, self.path_from(end))

    def likeliest_from(self, end: End) -> np.ndarray:
        """Return the same, also if a series is unsure of it."""
        return _first_vector(self._likeliest, self.path_from(end))

    def chain_from(self, start: End) -> list[End]:
        """Return the ends at which a dislocation enters its pieces, from one of them on."""
        chain = [start]
        while (end := self.partners.get((chain[-1][0], -chain[-1][1]), start)) != start:
            chain.append(end)
        return chain

    def join(self, chain: list[End]) -> Dislocation:
        """Return the dislocation along a chain."""
        paths = [self.path_from(end) for end in chain]
        lengths = np.array([arc_length(self._points[path])[-1] for path in paths])
        vectors = np.array([self.vector_from(end) for end in chain])
        is_given = np.isfinite(vectors[:, 0])
        is_named = lengths @ is_given >= MIN_GIVEN_FRACTION * lengths.sum()
        uvw = vectors[is_given.argmax()] if is_named else np.full(3, np.nan)
        return Dislocation(np.concatenate(paths), uvw)

    def dislocations(self) -> list[Dislocation]:
        """Return all dislocations, each with the sense of its first line, in the order of those."""
        ends = [(number, sense) for number in range(len(self.paths)) for sense in (1, -1)]
        used: set[int] = set()
        whole = []
        # What is left after the chains with free ends is closed.
        for start in sorted(ends, key=lambda end: end in self.partners):
            if start[0] in used:
                continue
            chain = self.chain_from(start)
            used.update(number for number, _ in chain)
            leading = min(map(self.path_from, chain), key=np.min)
            if leading[0] > leading[-1]:
                chain = [(number, -sense) for number, sense in reversed(chain)]
            whole.append(self.join(chain))
        return sorted(whole, key=lambda each: each.points.min())

    def _pair(self, ends: list[End]) -> None:
        """Let the ends at one position continue each other, the straightest pairs first."""
        headings = {end: self._heading(end) for end in ends}
        cosines = {pair: -headings[pair[0]] @ headings[pair[1]] for pair in combinations(ends, 2)}
        for one, other in sorted(cosines, key=cosines.__getitem__, reverse=True):
            vectors = [self.likeliest_from(end) for end in (one, other)]
            is_straight = len(ends) != 3 and cosines[one, other] > MIN_STRAIGHT_COSINE
            is_conserved = np.allclose(vectors[0], -vectors[1], atol=INDEX_TOLERANCE)
            are_free = one not in self.partners and other not in self.partners
            if are_free and (is_straight if np.isnan(vectors).all() else is_conserved):
                self.partners |= {one: other, other: one}

    def _heading(self, end: End) -> np.ndarray:
        points = self._points[self.path_from(end)]
        n_near = np.searchsorted(arc_length(points), HEADING_PX * self._pixel_size)
        chord = points[: n_near + 1][-1] - points[0]
        return chord / (np.linalg.norm(chord) or 1.0)


def _first_vector(vectors: np.ndarray, path: np.ndarray) -> np.ndarray:
    """Return the vector of the first step of a path; a point has that of the step after it."""
    return (path[1] - path[0]) * vectors[path[:2].min()] + 0.0


def _split_path(path: np.ndarray, line_index: np.ndarray, vectors: np.ndarray) -> list[np.ndarray]:
    """Split a path where it goes on to another line, or where its vector changes."""
    is_jump = (np.diff(line_index[path]) != 0) | (np.abs(np.diff(path)) != 1)
    pieces = []
    for run in np.split(path, np.flatnonzero(is_jump) + 1):
        of_steps = np.nan_to_num(vectors[np.minimum(run[:-1], run[1:])])
        is_change = (np.abs(np.diff(of_steps, axis=0)) > INDEX_TOLERANCE).any(axis=1)
        cuts = [0, *np.flatnonzero(is_change) + 1, len(run) - 1]
        pieces += [run[first : last + 1] for first, last in pairwise(cuts) if last > first]
    return pieces
