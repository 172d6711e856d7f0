"""How well two networks of one field agree: in their length, and in what they connect."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.topology.matching import Coverage, match_networks
from hyperspy_stereo.topology.networks import LineGraph
from hyperspy_stereo.topology.samples import Samples, Tolerance, sample_evenly

LATERAL_TOLERANCE_PX = 3.0
DEPTH_TOLERANCE = 0.12  # fraction of the thickness of the foil
MAX_TOLERANCES = 500_000  # along a network; the tolerance of a longer one is widened
N_TILES = 4  # along x and y, from which the field is resampled for an interval
N_RESAMPLES, CONFIDENCE = 1000, 0.95
UNRELATED_FLIPS = (-1, 1), (1, -1), (-1, -1)  # of x and y


class Tally(NamedTuple):
    """The sums from which a score follows; arrays of any common shape."""

    matched_lines: np.ndarray
    all_lines: np.ndarray
    matched_reference: np.ndarray
    all_reference: np.ndarray
    n_branches: np.ndarray  # of both networks, that are matched anywhere
    n_breaks: np.ndarray  # cuts and false joins

    @property
    def f1(self) -> np.ndarray:
        """The harmonic mean of the matched fractions of both lengths."""
        precision = _divide(self.matched_lines, self.all_lines)
        recall = _divide(self.matched_reference, self.all_reference)
        return _divide(2 * precision * recall, precision + recall)

    @property
    def similarity(self) -> np.ndarray:
        """F1, lowered by the number of breaks for each branch."""
        return self.f1 * _divide(self.n_branches, self.n_branches + self.n_breaks)


@dataclass(frozen=True, eq=False)
class Agreement:
    """What each of two networks has of the other; the reference is at the depth of the lines."""

    lines: Coverage
    reference: Coverage
    tolerance: Tolerance
    depth_offset: float  # that was added to the reference
    # Of the length that was seen, which is in these networks at all; the rest counts as unmatched.
    placed_fraction: float = 1.0
    sure_fraction: float = 1.0  # of that, whose depth is known within the tolerance

    @classmethod
    def of_graphs(cls, lines: LineGraph, reference: LineGraph, tolerance: Tolerance) -> Agreement:
        """Match two networks where they lie."""
        longest = max(lines.length, reference.length)
        tolerance = Tolerance(*(max(each, longest / MAX_TOLERANCES) for each in tolerance))
        samples = sample_evenly(lines, tolerance)
        return cls._of_samples(samples, sample_evenly(reference, tolerance), tolerance)

    @classmethod
    def _of_samples(cls, lines: Samples, reference: Samples, tolerance: Tolerance) -> Agreement:
        offset = _find_depth_offset(lines, reference)
        aligned = reference._replace(points=reference.points + np.array([0, 0, offset]))
        return cls(*match_networks(lines, aligned), tolerance, offset * tolerance.depth)

    @cached_property
    def total(self) -> Tally:
        """The sums over the whole field."""
        return Tally(*self._tally_tiles().sum(axis=1))

    def estimate_interval(self) -> tuple[float, float]:
        """Return the range of the similarity in fields whose tiles are drawn from this field."""
        n_tiles = N_TILES**2
        rng = np.random.default_rng(0)
        draws = rng.multinomial(n_tiles, np.full(n_tiles, 1 / n_tiles), N_RESAMPLES)
        drawn = Tally(*self._tally_tiles() @ draws.T)
        has_lines = drawn.all_lines + drawn.all_reference > 0
        if not has_lines.any():
            return 0.0, 0.0
        tail = (1 - CONFIDENCE) / 2
        low, high = np.quantile(drawn.similarity[has_lines], [tail, 1 - tail])
        return float(low), float(high)

    def score_unrelated(self) -> float:
        """Return the mean similarity of the lines once they are flipped within their foil."""
        return float(np.mean([self.score_flipped((*flip, 1)) for flip in UNRELATED_FLIPS]))

    def score_flipped(self, signs: tuple[int, int, int]) -> float:
        """Return the similarity of the lines with these signs of x, y and height in the foil."""
        samples = self.lines.samples
        if len(samples.points) == 0:
            return 0.0
        positions = samples.points[:, :2]
        centre = (positions.min(axis=0) + positions.max(axis=0)) / 2
        slopes = _fit_slopes(samples.points)
        heights = samples.points[:, 2] - positions @ slopes
        positions = centre + (positions - centre) * signs[:2]
        points = np.column_stack([positions, positions @ slopes + signs[2] * heights])
        flipped = samples._replace(points=points)
        agreement = self._of_samples(flipped, self.reference.samples, self.tolerance)
        return self._credit * float(agreement.total.similarity)

    @property
    def _credit(self) -> float:
        return self.placed_fraction * self.sure_fraction

    def _tally_tiles(self) -> np.ndarray:
        """Return the sums of a `Tally` in each tile of the field, (6, tiles)."""
        positions = np.vstack([self.lines.samples.points, self.reference.samples.points])[:, :2]
        if len(positions) == 0:
            return np.zeros((len(Tally._fields), N_TILES**2))
        corner, size = positions.min(axis=0), np.ptp(positions, axis=0) + 1
        lengths, counts = [], np.zeros((2, N_TILES**2))
        for samples, is_matched, breaks, *_ in (self.lines, self.reference):
            tiles = (N_TILES * (samples.points[:, :2] - corner) / size).astype(int) @ (1, N_TILES)
            matched_lengths = self._credit * samples.lengths * is_matched
            lengths.append(np.bincount(tiles, matched_lengths, N_TILES**2))
            lengths.append(np.bincount(tiles, samples.lengths, N_TILES**2))
            branches = samples.branches[is_matched]
            fractions_of_branch = 1 / np.bincount(branches)[branches]
            counts[0] += np.bincount(tiles[is_matched], fractions_of_branch, N_TILES**2)
            counts[1] += np.bincount(tiles[breaks], minlength=N_TILES**2)
        return np.vstack([lengths, counts])


def choose_tolerance(pixel_size: float, thickness: float) -> Tolerance:
    """Return the tolerance for lines that were found in such pixels, and in such a foil."""
    lateral = LATERAL_TOLERANCE_PX * pixel_size
    return Tolerance(lateral, max(DEPTH_TOLERANCE * thickness, lateral))


def estimate_thickness(graph: LineGraph) -> float:
    """Return the extent of a network in depth, about the plane of its foil."""
    if graph.length == 0:
        return 0.0
    step = graph.length / 2000
    points = step * sample_evenly(graph, Tolerance(step, step)).points
    heights = points[:, 2] - points[:, :2] @ _fit_slopes(points)
    return float(np.ptp(np.quantile(heights, [0.01, 0.99])))


def _fit_slopes(points: np.ndarray) -> np.ndarray:
    """Return the rise along x and y of the plane through some points (n, 3)."""
    centred = points - points.mean(axis=0)
    return np.linalg.lstsq(centred[:, :2], centred[:, 2], rcond=1e-6)[0]


def _find_depth_offset(lines: Samples, reference: Samples) -> float:
    """Return how much deeper the lines are than those with the same image: z has no origin."""
    if len(lines.points) == 0 or len(reference.points) == 0:
        return 0.0
    distances, nearest = cKDTree(reference.points[:, :2]).query(lines.points[:, :2])
    offsets = lines.points[:, 2] - reference.points[nearest, 2]
    # A line along the beam has all its depths at one position, and tells nothing.
    starts, stops = lines.points[lines.edges.T, :2]
    steps = np.linalg.norm(stops - starts, axis=1)
    weights = np.bincount(lines.edges.ravel(), np.repeat(steps, 2)) * (distances <= 1)
    if weights.sum() == 0:
        return float(np.median(lines.points[:, 2]) - np.median(reference.points[:, 2]))
    order = np.argsort(offsets)
    return float(offsets[order[np.searchsorted(weights[order].cumsum(), weights.sum() / 2)]])


def _divide(top: np.ndarray, bottom: np.ndarray) -> np.ndarray:
    return np.divide(top, bottom, out=np.zeros(np.shape(top)), where=bottom > 0)
