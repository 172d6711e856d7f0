"""Straight boundaries that cross an image, of which a detector has recognised only stretches.

Where a boundary shows fringes or holds dislocations, it looks like lines from close by. It gives
itself away as a whole: a straight chord that is dark from end to end and a boundary in places.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage as ndi
from skimage.measure import block_reduce
from skimage.transform import hough_line

COARSE_SIDE_PX = 256  # chords are searched in an image of about this size
ANGLES = np.radians(np.arange(-90, 90, 0.5))  # of the normals of chords
BOUNDARY_PROBABILITY = 0.3
# Fractions of a chord: that must be recognised as a boundary, and that must show anything at all.
MIN_RECOGNISED, MIN_OCCUPIED = 0.15, 0.82
MAX_RECOGNISED = 0.35  # where the detector is this sure of a boundary, its lines are believed
MIN_MISTAKEN = 0.6  # fraction of a chord that was taken for lines
BIN_PX = 4.0  # along a band; the points of a line are closer than this
MIN_CHORDS = 3  # side by side
MARGIN = 0.3  # of a band's width, on either side: boundaries are not quite straight
MIN_CHORD = 0.4  # of the shorter side; shorter chords only cut a corner
MAX_ANGLE_DEG = 25.0  # between a boundary and a line that is taken for part of it


@dataclass(frozen=True)
class BoundaryBand:
    """The strip of an image with ``low <= normal @ (x, y) <= high``, in px."""

    normal: np.ndarray
    low: float
    high: float
    length: float  # within the image

    def contains(self, points: np.ndarray, tangents: np.ndarray) -> np.ndarray:
        """Return which points (N, 2) lie in the strip, with unit `tangents` that run along it."""
        across = points @ self.normal
        is_parallel = np.abs(tangents @ self.normal) < np.sin(np.radians(MAX_ANGLE_DEG))
        return (across >= self.low) & (across <= self.high) & is_parallel

    def surrounds(self, points: np.ndarray, margin: float) -> np.ndarray:
        """Return which points (..., 2) lie in the strip, or within a margin of it."""
        across = points @ self.normal
        return (across >= self.low - margin) & (across <= self.high + margin)

    def fraction_covered(self, points: np.ndarray) -> float:
        """Return along which fraction of its length the strip contains some of `points` (N, 2)."""
        along = points @ (-self.normal[1], self.normal[0])
        return len(np.unique(along // BIN_PX)) * BIN_PX / self.length


def find_boundary_bands(boundary: np.ndarray, lines: np.ndarray) -> list[BoundaryBand]:
    """Find straight boundaries from their probability (H, W) and a mask (H, W) of lines."""
    factor = max(round(min(boundary.shape) / COARSE_SIDE_PX), 1)
    recognised = block_reduce(boundary > BOUNDARY_PROBABILITY, factor, np.any)
    min_chord = MIN_CHORD * min(recognised.shape)
    if recognised.sum() < MIN_RECOGNISED * min_chord:
        return []
    mistaken = ndi.binary_dilation(block_reduce(lines, factor, np.any))
    occupied = ndi.binary_dilation(recognised) | mistaken

    chord, _, offsets = hough_line(np.ones(recognised.shape, bool), ANGLES)
    n_recognised = hough_line(recognised, ANGLES)[0]
    n_occupied = hough_line(occupied, ANGLES)[0]
    is_boundary = (chord >= min_chord) & (n_recognised >= MIN_RECOGNISED * chord)
    is_boundary &= n_occupied >= MIN_OCCUPIED * chord
    is_boundary &= hough_line(mistaken, ANGLES)[0] >= MIN_MISTAKEN * chord

    # The chords within one boundary are neighbours; along it, most of them fit side by side.
    bands = []
    groups, _ = ndi.label(is_boundary, np.ones((3, 3)))
    for number, box in enumerate(ndi.find_objects(groups), start=1):
        cells = groups[box] == number
        column = int((cells * n_occupied[box] / np.maximum(chord[box], 1)).sum(axis=0).argmax())
        fraction_recognised = n_recognised[box][cells].sum() / chord[box][cells].sum()
        if cells[:, column].sum() < MIN_CHORDS or fraction_recognised > MAX_RECOGNISED:
            continue
        angle = ANGLES[box[1]][column]
        normal = np.array([np.cos(angle), np.sin(angle)])
        positions = factor * offsets[box[0]][cells[:, column]] + normal.sum() * (factor - 1) / 2
        margin = factor + MARGIN * np.ptp(positions)
        low, high = positions.min() - margin, positions.max() + margin
        length = factor * chord[box][cells].mean()
        bands.append(BoundaryBand(normal, low, high, length))
    return bands
