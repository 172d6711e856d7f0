"""The sign of b: the image of a line is beside its core, on the side that (g·b) s decides.

Every excitation error s is taken as positive.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from hyperspy_stereo.multiview.polylines import Polylines
from hyperspy_stereo.multiview.visibility.contrast_law import DEGREES_OF_FREEDOM, HALF_TRUST_POINTS
from hyperspy_stereo.multiview.visibility.measuring import Visibility

EDGE_EXCESS = 0.7  # by which the image of an edge is further from its core than that of a screw
POSITION_DAMPING = 0.003  # relative to one view; fixes a point where the views do not
OFFSET_PX = 0.55  # of the image of a screw with g·b = 1, before a field has corrected it
SIGMA_PX = 0.3
PRIOR_SEGMENTS = 5.0  # as so many segments both count


class Sides(NamedTuple):
    """Offsets of M segments under R reflections that no other position in space would explain.

    `measured` (R, M) is in px, and `expected` (K, R, M) in offsets of a screw with g·b = 1.
    """

    measured: np.ndarray
    expected: np.ndarray
    trust: np.ndarray

    def weigh(self, probability: np.ndarray) -> np.ndarray:
        """Return the log likelihood (M, K), at a scale that suits a former `probability` (M, K)."""
        weights = probability.T[:, None] * self.trust**2
        product = np.sum(weights * self.expected * self.measured) + PRIOR_SEGMENTS * OFFSET_PX
        offset_px = max(product, 0) / (np.sum(weights * self.expected**2) + PRIOR_SEGMENTS)
        errors = np.abs(self.measured - offset_px * self.expected)
        total_error = np.sum(weights * errors) + PRIOR_SEGMENTS * SIGMA_PX
        sigma_px = total_error / (weights.sum() + PRIOR_SEGMENTS)
        misfit = np.log1p((errors / sigma_px) ** 2 / DEGREES_OF_FREEDOM)
        return -(DEGREES_OF_FREEDOM + 1) / 2 * (self.trust * misfit).sum(axis=1).T


def measure_sides(
    visibility: Visibility,
    segments: Polylines,
    vectors: np.ndarray,
    g: np.ndarray,
    members: np.ndarray,
) -> Sides:
    """Return the sides for `vectors` (K, 3), in views with `g` (S, 3) and `members` (R, S)."""
    weights, across = visibility.offset_weights, visibility.across
    weighted = weights[..., None] * across
    normal = weighted.transpose(1, 2, 0) @ across.swapaxes(0, 1) + POSITION_DAMPING * np.eye(3)
    inverse = np.linalg.inv(normal)
    totals = members @ segments.sum(weights)

    def average_residual(offsets: np.ndarray) -> np.ndarray:
        movement = np.einsum("nij,nj->ni", inverse, np.einsum("sn,sni->ni", offsets, weighted))
        residuals = offsets - np.einsum("sni,ni->sn", across, movement)
        return members @ segments.sum(weights * residuals) / (totals + 1e-9)

    # The offsets are linear in b, so that those of three axes serve all candidates.
    of_axes = []
    for g_component, tangent_component in zip(g.T[..., None], segments.tangents.T, strict=True):
        edge_part = g_component - tangent_component * (g @ segments.tangents.T)
        offsets = -visibility.lengths * (g_component + EDGE_EXCESS * edge_part)
        of_axes.append(average_residual(offsets))
    expected = np.tensordot(vectors, np.array(of_axes), 1)
    trust = totals / (totals + HALF_TRUST_POINTS)
    return Sides(average_residual(visibility.offsets), expected, trust)
