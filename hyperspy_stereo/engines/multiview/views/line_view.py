"""One image in working pixels, with the lines that the detector sees in it."""

from __future__ import annotations

from copy import copy
from dataclasses import dataclass, field
from functools import cached_property

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.multiview.polylines import resample
from hyperspy_stereo.engines.multiview.views.crests import Crests, find_crests
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.tracing import build_chains

MIN_CURVE_PROBABILITY = 0.35
MIN_RIDGE_CURVATURE = 0.02  # of the probability, per px²; it parts lines that run side by side
MIN_CURVE_PX = 8
MAX_SPUR_PX = 4
MAX_GAP_PX = 10
MIN_SIDE_PX = 32


@dataclass(frozen=True, eq=False)
class LineView:
    """An image or a part of it; positions are x and y in working pixels.

    Attributes
    ----------
    image : (H, W) float32 ndarray
        The intensity, negated where necessary so that lines are bright.
    probability : (H, W) float32 ndarray
        Probability of a line.
    is_valid : (H, W) bool ndarray
        Which pixels show the specimen.
    corner : (2,) ndarray
        Position of the first pixel, from the first pixel of the image as it was given.
    crests : Crests
        The crests of the probability.
    curves : list of (n, 2) ndarray
        Its centre lines, the longest first.
    """

    image: np.ndarray
    probability: np.ndarray
    is_valid: np.ndarray
    corner: np.ndarray
    crests: Crests = field(init=False)
    curves: list[np.ndarray] = field(init=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "crests", find_crests(self.probability))
        object.__setattr__(self, "curves", _trace_curves(self.probability))

    @cached_property
    def size(self) -> np.ndarray:
        """Position (2,) of the last pixel."""
        return np.array(self.image.shape[::-1]) - 1

    def contains(self, positions: np.ndarray) -> np.ndarray:
        """Return which positions (n, 2) are on valid pixels."""
        is_inside = ((positions >= -0.5) & (positions <= self.size + 0.5)).all(axis=1)
        return is_inside & nearest_values(self.is_valid, positions)

    def with_curves(self, curves: list[np.ndarray]) -> LineView:
        """Return the same view with other curves, the longest first."""
        view = copy(self)
        object.__setattr__(view, "curves", sorted(curves, key=len, reverse=True))
        return view

    def cropped(self, low: np.ndarray, high: np.ndarray) -> LineView:
        """Return the part between two positions (2,), or the nearest part of a minimal size."""
        first = np.minimum(low, self.size - MIN_SIDE_PX).clip(0).astype(int)
        last = np.maximum(high, first + MIN_SIDE_PX).astype(int)
        if not first.any() and (last >= self.size).all():
            return self
        box = np.s_[first[1] : last[1] + 1, first[0] : last[0] + 1]
        corner = self.corner + first
        return LineView(self.image[box], self.probability[box], self.is_valid[box], corner)


def _trace_curves(probability: np.ndarray) -> list[np.ndarray]:
    """Return the centre lines (n, 2) of a map, continued through crossings; the longest first."""
    is_ridge = ndimage.gaussian_laplace(probability, 1.0) < -MIN_RIDGE_CURVATURE
    mask = is_ridge & (probability > MIN_CURVE_PROBABILITY)
    chains = build_chains(mask, spur=MAX_SPUR_PX, bridge=MAX_GAP_PX, gap=MAX_GAP_PX)
    curves = sorted(np.split(chains.points, chains.bounds[1:-1]), key=len, reverse=True)
    return [resample(curve) for curve in curves if len(curve) >= MIN_CURVE_PX]
