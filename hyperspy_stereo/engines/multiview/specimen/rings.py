"""One circle in space for each loop, fitted to the ellipses that all views show of it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.cameras import back_project, beam_directions, project
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.specimen.habits import NORMALS, Habits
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
NONE = -1  # in place of the index of an ellipse
MIN_START_STRENGTH = 0.25  # of an ellipse whose ray is searched
DEPTH_STEP_PX = 2.0
FACE_MARGIN_PX = 12.0  # the faces enclose the lines, of which an irradiated foil may have few
# Standard deviations between the images of one loop:
CENTRE_SIGMA_PX = 1.3
CENTRE_SIGMA_PER_RADIUS = 0.1
LOG_RADIUS_SIGMA = 0.35
MIN_MATCH = 0.05
# Log odds of a view, against those of a chance coincidence:
MISSED_PROBABILITY = 0.4
MIN_CHANCE = 0.01
MIN_LOG_ODDS = 3.0  # of all further views together
DEPTH_PRIOR_PX = 30.0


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


class Sighted(NamedTuple):
    """A loop in S views.

    Attributes
    ----------
    centre : (3,) ndarray
        Its centre in the foil, px.
    sigma : float
        Standard deviation of the depth of that centre.
    members : (S,) int ndarray
        Index of its ellipse in each view, or `NONE`.
    strengths : (S,) ndarray
        Strength of that ellipse; 0 if there is none, and NaN beyond the view.
    """

    centre: np.ndarray
    sigma: float
    members: np.ndarray
    strengths: np.ndarray


def match_ellipses(geometry: Geometry, ellipses: Sequence[Ellipses]) -> list[Sighted]:
    """Return the loops that several views show; no ellipse belongs to two, the clearest first."""
    matcher = _Matcher(geometry, ellipses)
    found = [matcher.search_view(source) for source in range(len(ellipses))]
    members, log_odds = (np.concatenate(each) for each in zip(*found, strict=True))
    is_taken = [np.zeros(len(each.strengths) + 1, bool) for each in ellipses]  # the last for `NONE`
    loops = []
    for row in np.argsort(-log_odds.sum(axis=1), kind="stable"):
        is_free = ~np.array([taken[n] for taken, n in zip(is_taken, members[row], strict=True)])
        own = np.where(is_free, members[row], NONE)
        remaining = np.where(is_free, log_odds[row], np.log(MISSED_PROBABILITY)).sum()
        if remaining > MIN_LOG_ODDS and np.count_nonzero(own != NONE) >= 2:
            loops.append(matcher.locate(own))
            for taken, index in zip(is_taken, own, strict=True):
                taken[index] = index != NONE
    return loops


class _Matcher:
    """The ellipses of posed views, which can be looked up by their centres."""

    def __init__(self, geometry: Geometry, ellipses: Sequence[Ellipses]) -> None:
        self._geometry, self._ellipses = geometry, ellipses
        self._trees = [cKDTree(each.centres) for each in ellipses]
        self._radii = [each.radii for each in ellipses]

    def search_view(self, source: int) -> tuple[np.ndarray, np.ndarray]:
        """Return the members and their log odds (n, S) at the best depth of each clear ellipse."""
        geometry, n_views = self._geometry, len(self._ellipses)
        clear = np.flatnonzero(self._ellipses[source].strengths > MIN_START_STRENGTH)
        if len(clear) == 0:
            return np.zeros((0, n_views), int), np.zeros((0, n_views))
        beam = beam_directions(geometry.cameras[source])
        starts = back_project(geometry.cameras[source], self._ellipses[source].centres[clear])
        top, bottom = geometry.faces.widened(FACE_MARGIN_PX).crossings(starts, beam)
        n_depths = int(np.abs(bottom - top).max() / DEPTH_STEP_PX) + 2
        points = starts + np.linspace(top, bottom, n_depths)[..., None] * beam
        radii = np.tile(self._radii[source][clear], n_depths)

        members = np.empty((n_depths, len(clear), n_views), int)
        log_odds = np.zeros(members.shape)
        members[..., source] = clear
        log_odds[..., source] = np.log(self._ellipses[source].strengths[clear])
        for view in set(range(n_views)) - {source}:
            nearest, of_view = self._look_up(view, points.reshape(-1, 3), radii)
            members[..., view] = nearest.reshape(n_depths, -1)
            log_odds[..., view] = of_view.reshape(n_depths, -1)
        best = log_odds.sum(axis=2).argmax(axis=0), np.arange(len(clear))
        return members[best], log_odds[best]

    def _look_up(
        self, view: int, points: np.ndarray, radii: np.ndarray
    ) -> tuple[np.ndarray, np.ndarray]:
        """Return the ellipse (n,) of one view for loops at some points, and its log odds."""
        positions = project(self._geometry.cameras[view], points)
        is_inside = self._geometry.views[view].contains(positions)
        strengths = self._ellipses[view].strengths
        if len(strengths) == 0:
            return np.full(len(points), NONE), is_inside * np.log(MISSED_PROBABILITY)
        distances, nearest = self._trees[view].query(positions)
        sigmas = centre_sigmas(radii)
        in_size = np.log((self._radii[view][nearest] + 1) / (radii + 1)) / LOG_RADIUS_SIGMA
        match = np.exp(-((distances / sigmas) ** 2 + in_size**2) / 2)
        density = strengths.sum() / self._geometry.views[view].image.size
        chance = MIN_CHANCE + 2 * np.pi * sigmas**2 * density
        log_odds = is_inside * np.log(MISSED_PROBABILITY + strengths[nearest] * match / chance)
        return np.where(is_inside & (match > MIN_MATCH), nearest, NONE), log_odds

    def locate(self, members: np.ndarray) -> Sighted:
        """Return the loop whose centre fits those of some ellipses (S,) best."""
        geometry = self._geometry
        views = np.flatnonzero(members != NONE).tolist()
        centres = np.array([self._ellipses[view].centres[members[view]] for view in views])
        strengths = np.array([self._ellipses[view].strengths[members[view]] for view in views])
        radius = np.mean([self._radii[view][members[view]] for view in views])
        weights = np.sqrt(strengths)[:, None] / centre_sigmas(radius)
        design = (weights[..., None] * geometry.cameras[views, :, :3]).reshape(-1, 3)
        measured = (weights * (centres - geometry.cameras[views, :, 3])).ravel()
        # Views that are hardly tilted against each other leave the loop in the middle of the foil.
        middle = geometry.faces.depths(back_project(geometry.cameras[views[0]], centres[:1])).mean()
        prior = np.array([0, 0, DEPTH_PRIOR_PX**-2])
        covariance = np.linalg.inv(design.T @ design + np.diag(prior))
        centre = covariance @ (design.T @ measured + prior * middle)

        pairs = zip(geometry.views, project(geometry.cameras, centre[None]), strict=True)
        of_views = np.where([view.contains(position)[0] for view, position in pairs], 0.0, np.nan)
        of_views[views] = strengths
        return Sighted(centre, float(np.sqrt(covariance[2, 2])), members, of_views)


def centre_sigmas(radii: np.ndarray | float) -> np.ndarray:
    """Return by how many px the centre of a loop's image scatters."""
    return np.hypot(CENTRE_SIGMA_PX, CENTRE_SIGMA_PER_RADIUS * np.asarray(radii))
