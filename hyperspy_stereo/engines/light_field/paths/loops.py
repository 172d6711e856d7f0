"""Loops of a few pixels, which show as spots: from the U-Net's centres to closed lines."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage, special

from hyperspy_stereo.engines.light_field.cores import (
    INCLUSION,
    LOG_DIAMETER,
    LOOP,
    LOOP_DEPTH,
    LOOP_PLANE,
    LOOP_SCALE,
    CoreVolume,
)

RING_POINTS = 17  # the last is the first
LOGISTIC_STD = np.pi / np.sqrt(3)  # in units of its scale
INCLUSION_PROBABILITY = 0.5
MIN_LOOP_ODDS = 3.0  # against an inclusion; below them a spot may well be a precipitate
MIN_NORMAL_CERTAINTY = 0.7  # expected squared cosine to the true normal; a guess has 1/3
IMAGE_WIDTH_PX = 2.5  # by which what is traced of a loop may lie beyond it


@dataclass(frozen=True, eq=False)
class Loop:
    """A small loop; lengths are px of the volume, and depths its bins."""

    centre: np.ndarray  # (3,): x, y, bin
    diameter: float
    normal: np.ndarray  # (3,), in space
    depth_scale: float  # of the logistic distribution of its depth
    probability: float
    may_be_inclusion: bool

    @property
    def sigma(self) -> float:
        """Standard deviation of its depth."""
        return LOGISTIC_STD * self.depth_scale

    def ring(self, bins_per_px: float) -> np.ndarray:
        """Return its closed line (n, 3); `bins_per_px` is the depth that is as long as a pixel."""
        axes = np.linalg.svd(self.normal[None])[2][1:]
        angles = np.linspace(0, 2 * np.pi, RING_POINTS) % (2 * np.pi)
        offsets = self.diameter / 2 * np.column_stack([np.cos(angles), np.sin(angles)]) @ axes
        return self.centre + offsets * (1, 1, bins_per_px)

    def covers(self, path: np.ndarray) -> bool:
        """Return whether a traced path (n, 2 or 3) is no more than the image of this loop."""
        distance = np.hypot(*(path[:, :2] - self.centre[:2]).T)
        return bool(distance.max() < self.diameter / 2 + IMAGE_WIDTH_PX)

    def probability_within(self, tolerance: float) -> float:
        """Return the probability that its depth is right within a `tolerance`."""
        return float(2 * special.expit(tolerance / self.depth_scale) - 1)


def find_loops(cores: CoreVolume, min_probability: float) -> list[Loop]:
    """Return the small loops of a volume, the likeliest first."""
    probability = cores.spots[LOOP] * (cores.spots[LOOP] > cores.spots[INCLUSION])
    loops = []
    for row, column in _peaks(probability, min_probability):
        around = np.s_[max(row - 1, 0) : row + 2, max(column - 1, 0) : column + 2]
        weights = probability[around] ** 3 / (probability[around] ** 3).sum()
        y, x = (np.mgrid[: len(weights), : weights.shape[1]] * weights).sum(axis=(1, 2))
        values = (cores.spots[:, *around] * weights).sum(axis=(1, 2))
        depth = (values[LOOP_DEPTH] - cores.first_depth) / cores.bin_depth
        loop = Loop(
            np.array([around[1].start + x, around[0].start + y, depth]),
            float(np.exp(values[LOG_DIAMETER])),
            _normal(values[LOOP_PLANE]),
            float(values[LOOP_SCALE] / cores.bin_depth),
            float(probability[row, column]),
            bool(values[LOOP] < MIN_LOOP_ODDS * values[INCLUSION]),
        )
        loops.append(loop)
    return sorted(loops, key=lambda loop: -loop.probability)


def count_inclusions(cores: CoreVolume) -> int:
    """Return the number of precipitates and cavities that a volume shows."""
    probability = cores.spots[INCLUSION] * (cores.spots[INCLUSION] >= cores.spots[LOOP])
    return len(_peaks(probability, INCLUSION_PROBABILITY))


def _peaks(probability: np.ndarray, minimum: float) -> np.ndarray:
    """Return row and column (n, 2) of the maxima of an image that exceed a `minimum`."""
    smooth = ndimage.gaussian_filter(probability, 0.7)
    is_peak = smooth == ndimage.maximum_filter(smooth, 3)
    return np.argwhere(is_peak & (probability > minimum))


def _normal(products: np.ndarray) -> np.ndarray:
    """Return the unit vector that fits the products xx - yy, 2 xy, 2 xz, 2 yz and zz best.

    If they say too little, the loop is drawn flat, as the circle that its diameter stands for.
    """
    difference, xy, xz, yz, zz = products * (1, 0.5, 0.5, 0.5, 1)
    xx, yy = (1 - zz + difference) / 2, (1 - zz - difference) / 2
    mean_squares, axes = np.linalg.eigh([[xx, xy, xz], [xy, yy, yz], [xz, yz, zz]])
    return axes[:, -1] if mean_squares[-1] > MIN_NORMAL_CERTAINTY else np.array([0.0, 0.0, 1.0])
