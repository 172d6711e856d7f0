"""Loops in images without tilts: the clearest ellipse of each, followed into the other images."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.planar.following import Follower, Track
from hyperspy_stereo.engines.multiview.planar.ridges import RidgeMap
from hyperspy_stereo.engines.multiview.polylines import POINT_SPACING_PX, Polylines
from hyperspy_stereo.engines.multiview.specimen.rings import trace_circle
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.detection.features import Ellipses

MIN_STRENGTH = 0.55
MIN_RADIUS_PX = 3.0
EDGE_ON_RATIO = 2.0  # of the axes
INNER_RADII = 0.3
OUTER_MARGIN_PX = 4.0
MIN_HOLLOW = 0.3  # of the contrast of the rim, by which the inside is fainter
MIN_RAGGED_RADIUS_PX = 8.0  # from which a loop may differ from its ellipse
RAGGED_SIGMA_PX = 2.0
SAME_LOOP_PX = 2.5
MAX_SHARED_FRACTION = 0.5  # of an outline, that may lie on clearer loops or on other lines
MIN_PASSING_PX = 12.0  # of a line, beside an outline
# Of the ellipse of a loop in another view:
MATCH_PX = 5.0
MATCH_RADII = 0.6
MAX_MATCH_RATIO = 1.4
MIN_MATCH_STRENGTH = 0.35


def track_loops(
    follower: Follower, views: Sequence[LineView], ellipses: Sequence[Ellipses]
) -> list[Track]:
    """Return a closed track for each loop, the clearest first."""
    clear = [
        (strength, source, index)
        for source, each in enumerate(ellipses)
        for index, strength in enumerate(each.strengths.tolist())
        if strength > MIN_STRENGTH
        and _is_resolved(views[source].image, each.centres[index], each.shapes[index])
    ]
    curves = [Polylines(view.curves) if view.curves else None for view in views]
    tracks = []
    taken = np.zeros((len(views), 0, 2))  # the points of all tracks
    for strength, source, index in sorted(clear, reverse=True):
        circle = trace_circle(np.linalg.eigvalsh(ellipses[source].shapes[index])[1])
        outline = _trace_ellipse(follower.ridges[source], ellipses[source], index, circle)
        is_near = np.linalg.norm(taken[source] - outline[0], axis=1) < 2 * np.ptp(outline)
        distances, _ = cKDTree(taken[source, is_near]).query(outline)
        is_known = np.mean(distances < SAME_LOOP_PX) > MAX_SHARED_FRACTION
        if is_known or _is_mesh(outline, curves[source]):
            continue
        paths, _, _, trust = follower.track(outline, source)
        for view in set(range(len(views))) - {source}:
            # A tilt changes the ellipse, which the view may show by itself.
            if (own := _match_ellipse(ellipses[view], paths[view])) is not None:
                paths[view] = _trace_ellipse(follower.ridges[view], ellipses[view], own, circle)
        tracks.append(Track(_close(paths), source, strength, trust))
        taken = np.hstack([taken, paths])
    return tracks


def _trace_ellipse(
    ridges: RidgeMap, ellipses: Ellipses, index: int, circle: np.ndarray
) -> np.ndarray:
    """Return the outline of an ellipse, with the points of a unit `circle` (n, 2)."""
    outline = ellipses.centres[index] + circle @ ellipses.shapes[index]
    is_large = np.linalg.eigvalsh(ellipses.shapes[index])[1] >= MIN_RAGGED_RADIUS_PX
    return _snap_to_ridge(ridges, outline) if is_large else outline


def _is_mesh(outline: np.ndarray, curves: Polylines | None) -> bool:
    """Return whether an outline consists of several lines that cross, and go on beyond it."""
    if curves is None:
        return False
    distances, _ = cKDTree(outline).query(curves.points, distance_upper_bound=SAME_LOOP_PX)
    is_on = np.isfinite(distances)
    on, off = (POINT_SPACING_PX * np.bincount(curves.line, each) for each in (is_on, ~is_on))
    fractions = on[off > MIN_PASSING_PX] / arc_length(outline)[-1]
    return bool(fractions.sum() > MAX_SHARED_FRACTION > fractions.max(initial=0))


def _match_ellipse(ellipses: Ellipses, outline: np.ndarray) -> int | None:
    """Return the index of the ellipse that has about the place and the size of an outline."""
    centre = outline.mean(axis=0)
    radius = np.linalg.norm(outline - centre, axis=1).max()
    distances = np.linalg.norm(ellipses.centres - centre, axis=1)
    is_near = distances < max(MATCH_PX, MATCH_RADII * radius)
    near = np.flatnonzero(is_near & (ellipses.strengths > MIN_MATCH_STRENGTH))
    ratios = np.linalg.eigvalsh(ellipses.shapes[near])[:, 1] / radius
    alike = near[(ratios < MAX_MATCH_RATIO) & (ratios > 1 / MAX_MATCH_RATIO)]
    return int(alike[distances[alike].argmin()]) if len(alike) else None


def _is_resolved(image: np.ndarray, centre: np.ndarray, shape: np.ndarray) -> bool:
    """Return whether an ellipse is a ring, or a loop on edge; a dot or a disc may be a particle."""
    minor, major = np.linalg.eigvalsh(shape)
    if major < MIN_RADIUS_PX:
        return False
    outline = trace_circle(major) @ shape
    inner, rim, outer = (
        np.median(ndimage.map_coordinates(image, (centre + each).T[::-1], order=1, mode="nearest"))
        for each in (INNER_RADII * outline, outline, (1 + OUTER_MARGIN_PX / major) * outline)
    )
    return bool(major > EDGE_ON_RATIO * minor or rim - inner > MIN_HOLLOW * (rim - outer) > 0)


def _snap_to_ridge(ridges: RidgeMap, outline: np.ndarray) -> np.ndarray:
    """Return a closed outline on its ridge; it goes round twice, so that it has no loose end."""
    count = len(outline) - 1
    twice = outline[np.arange(-count // 2, count + count // 2 + 1) % count]
    followed = ridges.follow(twice, RAGGED_SIGMA_PX**2 * np.eye(2))
    return _close(followed[-(-count // 2) :][: count + 1])


def _close(paths: np.ndarray) -> np.ndarray:
    """Return paths (..., n, 2) whose gap between the ends is spread over all their points."""
    gaps = paths[..., -1:, :] - paths[..., :1, :]
    closed = paths - gaps * np.linspace(-0.5, 0.5, paths.shape[-2])[:, None]
    closed[..., -1, :] = closed[..., 0, :]
    return closed
