"""Finds the ellipses of several views that are one loop, and the centre of that loop in space."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.cameras import back_project, beam_directions, project
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.lines.detection.features import Ellipses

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
