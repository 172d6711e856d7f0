"""One circle in space for each loop, fitted to the ellipses that all views show of it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.specimen.habits import NORMALS, Habits
from hyperspy_stereo.engines.multiview.specimen.ring_centres import NONE, Sighted, match_ellipses
from hyperspy_stereo.lines.detection.features import Ellipses, encode_shapes

MIN_STRENGTH = 0.25  # mean over the better half of the views
SHAPE_SIGMA = 0.2  # of the logarithm of an axis; it allows for errors that the views share
SHAPE_DEGREES_OF_FREEDOM = 4
SHOWN_WEIGHT = 0.6  # of the U-Net's log odds in one view
MISSING_LOG_ODDS = -1.0  # that g·b is not 0 in a view without the ellipse
MIN_RADIUS_PX = 1.5
# `python -m benchmarks specimens loop-sizes` fits the next four. The trust is kept below its fit,
# under which the habits that are given are right less often than they state.
TRUSTED_RADII_PX = 1.5, 6.0  # up to which a habit says nothing, and from which it says most
MAX_TRUST = 0.96
# From the radius of the ellipses to the true one:
RADIUS_FACTOR = 1.08
RADIUS_OFFSET_PX = 0.45
MIN_SEPARATION_RADII = 0.6  # between the centres of two loops of about one size
SEPARATION_WEIGHTS = np.array([1, 1, 0.3])  # of x, y and z
POINT_SPACING_PX = 1.5
MIN_POINTS = 12


class Ring(NamedTuple):
    """A loop; lengths are in working pixels.

    Attributes
    ----------
    centre, normal : (3,) ndarray
        Its centre in the foil, and the unit normal of its plane.
    radius, sigma : float
        Its radius, and the standard deviation of the depth of its centre.
    normal_error : float
        Root mean square angle of the true normal from this one, degrees.
    confidence : float
        From 0 to 1; how much the better half of its images look like a loop.
    probability : (H,) ndarray
        Probability of each of the `Habits`.
    margins : (S,) ndarray
        Log odds that g·b is not 0 in each view; NaN beyond the view.
    strengths : (S,) ndarray
        As those of `Sighted`.
    """

    centre: np.ndarray
    normal: np.ndarray
    radius: float
    sigma: float
    normal_error: float
    confidence: float
    probability: np.ndarray
    margins: np.ndarray
    strengths: np.ndarray

    def with_true_size(self) -> Ring:
        """Return the ring at the size of its loop; an ellipse that is unsure comes out rounder."""
        return self._replace(radius=RADIUS_FACTOR * self.radius + RADIUS_OFFSET_PX)

    @property
    def points(self) -> np.ndarray:
        """Points (n, 3) around it, of which the last is the first."""
        axes = np.linalg.svd(self.normal[None])[2][1:]
        return self.centre + trace_circle(self.radius) @ (self.radius * axes)


def trace_circle(radius: float) -> np.ndarray:
    """Return a closed unit circle (n, 2), with enough points for a loop of some radius."""
    count = max(round(2 * np.pi * radius / POINT_SPACING_PX), MIN_POINTS)
    angles = 2 * np.pi * (np.arange(count + 1) % count) / count
    return np.column_stack([np.cos(angles), np.sin(angles)])


def fit_rings(geometry: Geometry, ellipses: Sequence[Ellipses], habits: Habits) -> list[Ring]:
    """Return the rings of posed views, the clearest first; some may be particles."""
    sighted = [
        loop for loop in match_ellipses(geometry, ellipses) if rate_loop(loop) > MIN_STRENGTH
    ]
    if not sighted:
        return []
    # The image of a unit circle with each normal in each view.
    across = np.eye(3) - NORMALS[:, :, None] * NORMALS[:, None]
    linear = geometry.cameras[:, None, :, :3]
    squares, directions = np.linalg.eigh(linear @ across @ linear.swapaxes(2, 3))
    axes = np.sqrt(squares.clip(0))
    terms = directions[:, :, (0, 1, 0)] * directions[:, :, (0, 1, 1)]
    return _drop_doubles([_fit_ring(loop, ellipses, axes, terms, habits) for loop in sighted])


def rate_loop(loop: Sighted) -> float:
    """Return the mean strength of a loop in the better half of its views; g·b hides it in some."""
    strengths = np.sort(loop.strengths[np.isfinite(loop.strengths)])
    return float(strengths[-max(-(-len(strengths) // 2), 2) :].mean())


def _fit_ring(
    loop: Sighted, ellipses: Sequence[Ellipses], axes: np.ndarray, terms: np.ndarray, habits: Habits
) -> Ring:
    """Return the ring of a loop.

    A unit circle has the `axes` (S, normals, 2) in each view, and `terms` (S, normals, 3, 2) take
    their logarithms to those of `encode_shapes`.
    """
    views = np.flatnonzero(loop.members != NONE).tolist()
    shapes = np.array([ellipses[view].shapes[loop.members[view]] for view in views])
    weights = loop.strengths[views]
    major_axes = np.linalg.eigvalsh(shapes)[:, 1]
    radius = max(float(np.average(major_axes, weights=weights**2)), MIN_RADIUS_PX)

    expected = np.einsum("snki,sni->snk", terms[views], np.log1p(radius * axes[views]))
    errors = (expected - encode_shapes(shapes)[:, None]) / SHAPE_SIGMA
    chi2 = errors**2 @ (1, 1, 2)
    misfits = (SHAPE_DEGREES_OF_FREEDOM + 3) / 2 * np.log1p(chi2 / SHAPE_DEGREES_OF_FREEDOM)
    margins = np.where(np.isnan(loop.strengths), np.nan, MISSING_LOG_ODDS)
    margins[views] = [ellipses[view].shown[loop.members[view]] for view in views]
    probability = habits.weigh(-weights @ misfits, SHOWN_WEIGHT * np.nan_to_num(margins))

    of_normals = probability.sum(axis=0)
    concentrations, directions = np.linalg.eigh(NORMALS.T * of_normals @ NORMALS)
    return Ring(
        centre=loop.centre,
        normal=directions[:, 2],
        radius=radius,
        sigma=loop.sigma,
        normal_error=float(np.degrees(np.arccos(np.sqrt(min(concentrations[2], 1))))),
        confidence=rate_loop(loop),
        probability=_calibrate(probability.sum(axis=1), radius),
        margins=margins,
        strengths=loop.strengths,
    )


def _calibrate(probability: np.ndarray, radius: float) -> np.ndarray:
    """Return how often each habit is the true one; the ellipses of a small loop mislead."""
    trust = np.interp(radius, TRUSTED_RADII_PX, (0, MAX_TRUST)) * probability.max()
    return trust * probability + (1 - trust) / len(probability)


def _drop_doubles(rings: list[Ring]) -> list[Ring]:
    """Remove the rings that repeat an earlier one, as when its ellipses have two peaks."""
    centres = SEPARATION_WEIGHTS * np.array([ring.centre for ring in rings])
    radii = np.array([ring.radius for ring in rings])
    is_kept = np.ones(len(rings), bool)
    for first, nearby in enumerate(
        cKDTree(centres).query_ball_point(centres, MIN_SEPARATION_RADII * radii)
    ):
        if is_kept[first]:
            is_kept[[other for other in nearby if other > first]] = False
    return [ring for ring, keep in zip(rings, is_kept, strict=True) if keep]
