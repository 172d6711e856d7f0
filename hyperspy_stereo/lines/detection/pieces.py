"""The lines of one image as short pieces, each with a doubt that it is a dislocation."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise

import numpy as np
from scipy import ndimage

from hyperspy_stereo.geometry.polyline import arc_length, evenly, runs
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.detection.causes import Cause, is_removed
from hyperspy_stereo.lines.tracing import trace_centre_lines
from hyperspy_stereo.neural.tiles import binned_maximum

PIECE_PX = 30.0  # at the scale of the detector
# A doubt is like the log odds against a dislocation, but is not calibrated.
FAINT_DOUBT = -0.3  # of a line at the threshold
DOUBT_PER_PROBABILITY = -2.0  # above the threshold
REMOVED_DOUBT = 1.0
MAX_SURE_CLUTTER = 0.3  # mean probability along a counted piece, above which it is unsure


@dataclass(frozen=True, eq=False)
class Pieces:
    """P pieces of line; positions are x and y in px of the given image.

    Attributes
    ----------
    paths : list of (n, 2) ndarray
        The points of each piece. Neighbours on a line share their end point.
    line_index : (P,) int ndarray
        The line that each piece is a part of; a line runs from junction to junction.
    causes : (P,) uint8 ndarray
        The `Cause` for which the detector has removed each piece; 0 for the others.
    doubts : (P,) ndarray
        Negative for a piece that counts as a dislocation, and the more so the clearer it is.
    is_unsure : (P,) bool ndarray
        The pieces, counted or removed, that the detector could as well have judged otherwise.
    """

    paths: list[np.ndarray]
    line_index: np.ndarray
    causes: np.ndarray
    doubts: np.ndarray
    is_unsure: np.ndarray

    @classmethod
    def of_lines(cls, lines: Sequence[np.ndarray]) -> Pieces:
        """Return the pieces of lines at the scale of the detector, whose points are 1 px apart."""
        paths, line_index = _cut_lines(lines, PIECE_PX)
        causes = np.zeros(len(paths), np.uint8)
        return cls(paths, line_index, causes, np.full(len(paths), FAINT_DOUBT), causes > 0)

    @classmethod
    def concatenate(cls, groups: Sequence[Pieces]) -> Pieces:
        """Return several groups of pieces as one; their lines must have different numbers."""
        return cls(
            [path for group in groups for path in group.paths],
            np.concatenate([group.line_index for group in groups]),
            np.concatenate([group.causes for group in groups]),
            np.concatenate([group.doubts for group in groups]),
            np.concatenate([group.is_unsure for group in groups]),
        )

    @cached_property
    def lengths(self) -> np.ndarray:
        """The length (P,) of each piece."""
        return np.array([arc_length(path)[-1] for path in self.paths])

    @property
    def removed_fraction(self) -> float:
        """The fraction of the whole length that has a positive doubt."""
        return float(self.lengths[self.doubts > 0].sum() / (self.lengths.sum() or 1.0))

    def group(self, is_chosen: np.ndarray) -> list[np.ndarray]:
        """Return the numbers of some pieces, in runs of neighbours on one line."""
        return runs(np.flatnonzero(is_chosen), self.line_index) if is_chosen.any() else []

    def join(self, numbers: np.ndarray) -> np.ndarray:
        """Return the line (n, 2) of a run of pieces."""
        first, *others = (self.paths[number] for number in numbers)
        return np.vstack([first, *(path[1:] for path in others)]) if others else first


def trace_pieces(
    line: np.ndarray, boundary: np.ndarray, causes: np.ndarray, threshold: float, scale: float
) -> Pieces:
    """Return the pieces of the lines in a map of probabilities, and of those that were removed.

    The lines were detected at a `scale`, and are traced in about the pixels of that scale.
    """
    binning = max(int(1 / scale), 1)
    line = binned_maximum(line, binning)
    causes = binned_maximum(causes * is_removed(causes), binning)
    counted = trace_centre_lines(line > threshold)
    removed = trace_centre_lines(causes > 0) if causes.any() else []
    paths, line_index = _cut_lines([*counted, *removed], PIECE_PX / (scale * binning))

    # A smoothed centre line can pass beside the pixels that it came from.
    line, causes = ndimage.maximum_filter(line, 3), ndimage.maximum_filter(causes, 3)
    piece_causes = np.zeros(len(paths), np.uint8)
    doubts = np.full(len(paths), REMOVED_DOUBT)
    for number, path in enumerate(paths):
        if line_index[number] < len(counted):
            doubts[number] = doubt_by_clarity(nearest_values(line, path).mean(), threshold)
        else:
            votes = np.bincount(nearest_values(causes, path), minlength=Cause.TRACE + 1)
            piece_causes[number] = Cause.TRACE + votes[Cause.TRACE :].argmax()
    if binning > 1:
        paths = [evenly(binning * (path + 0.5) - 0.5, 1.0) for path in paths]
    clutter = np.array([nearest_values(boundary, path).mean() for path in paths])
    is_unsure = np.where(piece_causes, piece_causes == Cause.UNSURE, clutter > MAX_SURE_CLUTTER)
    return Pieces(paths, line_index, piece_causes, doubts, is_unsure)


def doubt_by_clarity(probability: np.ndarray, threshold: float) -> np.ndarray:
    """Return the doubt about pieces that count, by the mean probability of a line along them."""
    return FAINT_DOUBT + DOUBT_PER_PROBABILITY * np.maximum(probability - threshold, 0)


def _cut_lines(lines: Sequence[np.ndarray], length: float) -> tuple[list[np.ndarray], np.ndarray]:
    """Return pieces of about a length, and the number of the line of each."""
    paths, line_index = [], []
    for number, line in enumerate(lines):
        n_pieces = max(round(len(line) / length), 1)
        cuts = np.linspace(0, len(line) - 1, n_pieces + 1).round().astype(int)
        paths += [line[first : last + 1] for first, last in pairwise(cuts)]
        line_index += [number] * n_pieces
    return paths, np.array(line_index, int)
