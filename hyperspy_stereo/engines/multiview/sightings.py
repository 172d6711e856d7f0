"""Where the views show the points of some lines: the nearest crest across each projected point."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.engines.multiview.cameras import project, project_directions
from hyperspy_stereo.engines.multiview.polylines import Polylines, normalise
from hyperspy_stereo.engines.multiview.views.crests import angles_of
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.runtime.threads import in_threads

TOLERANCE_PX = 1.5  # by which the image of a line may lie beside its core
ANGLE_SIGMA_RAD = 0.35
SEARCH_TOLERANCES = 4.0
SHOWN_SIGMA_POINTS = 3.0
MIN_SHOWN_MATCH = 0.1  # mean over the views of a reflection


class Sightings(NamedTuple):
    """What S views show at N points.

    Attributes
    ----------
    positions, normals : (S, N, 2) ndarray
        The projected points, and unit vectors across the projected lines.
    offsets : (S, N) ndarray
        Distance along the normal to the nearest crest of a like direction, px.
    matches : (S, N) ndarray
        Strength of that crest, lowered by its distance and its angle; from 0 to 1.
    lengths : (S, N) ndarray
        Length of the projected unit tangent.
    is_inside : (S, N) bool ndarray
        Whether the point is on a valid pixel.
    """

    positions: np.ndarray
    normals: np.ndarray
    offsets: np.ndarray
    matches: np.ndarray
    lengths: np.ndarray
    is_inside: np.ndarray

    def find_shown(self, lines: Polylines, groups: np.ndarray) -> np.ndarray:
        """Return whether the reflection of each view shows the line around each point, (S, N)."""
        is_same = (groups[:, None] == groups).astype(float)
        in_group = is_same @ self.matches / np.maximum(is_same @ self.is_inside, 1)
        return self.is_inside & (lines.smooth(in_group, SHOWN_SIGMA_POINTS) > MIN_SHOWN_MATCH)


def sight_lines(
    lines: Polylines,
    views: Sequence[LineView],
    cameras: np.ndarray,
    tolerance: float = TOLERANCE_PX,
) -> Sightings:
    """Return the sightings of lines that may be `tolerance` px beside their crests."""
    tangents = lines.tangents

    def sight_in(index: int) -> tuple[np.ndarray, ...]:
        positions = project(cameras[index], lines.points)
        projected = project_directions(cameras[index], tangents)
        directions = normalise(projected)
        normals = directions[:, ::-1] * (-1, 1)
        angles = angles_of(directions)
        crests = views[index].crests.find_nearest(positions, angles, SEARCH_TOLERANCES * tolerance)
        offsets = np.einsum("ni,ni->n", crests.positions - positions, normals)
        along = np.einsum("ni,ni->n", crests.positions - positions, directions) / tolerance
        askew = np.sin(crests.angles - angles) / ANGLE_SIGMA_RAD
        is_inside = views[index].contains(positions)
        matches = is_inside * crests.strengths * np.exp(-(along**2 + askew**2) / 2)
        matches /= (1 + (offsets / tolerance) ** 2 / 2) ** 2
        return positions, normals, offsets, matches, np.hypot(*projected.T), is_inside

    by_view = in_threads(sight_in, range(len(views)))
    return Sightings(*map(np.array, zip(*by_view, strict=True)))
