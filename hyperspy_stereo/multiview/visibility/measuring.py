"""What each view shows of the lines, relative to the visible lines nearby."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.multiview.geometry import Geometry
from hyperspy_stereo.multiview.polylines import Polylines
from hyperspy_stereo.multiview.sightings import Sightings, sight_lines
from hyperspy_stereo.multiview.views.line_view import LineView
from hyperspy_stereo.multiview.visibility.profiles import (
    filter_ridges,
    measure_amplitude,
    sample_profiles,
    subtract_background,
)
from hyperspy_stereo.threads import in_threads

FEATURES = ("narrow ridge", "wide ridge", "amplitude", "detection")
PROFILE_RADIUS_PX = 12
CORE_RADIUS_PX = 5  # of the part of a profile whose amplitude is taken
CREST_OFFSETS_PX = np.linspace(-3, 3, 25)
BACKGROUND_SIGMA_PX = 6.0
NARROW_SIGMA_PX = 1.5
WIDE_SIGMA_PX = 3.5
STRETCH_SIGMA_POINTS = 2.5  # over which profiles are averaged
CLEARANCE_PX = 7.0  # from other lines, whose contrast would be taken for a line's own
N_NEIGHBOURS = 12  # points among which another line is sought
OVERLAPPED_WEIGHT = 0.04
FAINT_STRENGTHS = 0.5, 0.75  # from a line that is absent to one whose crest can be located
CELL_PX = 24  # of the map of the typical contrast
NEIGHBOURHOOD_SIGMA_PX = 90.0
WHOLE_VIEW_WEIGHT = 0.2  # of the mean of a view, in the typical contrast of a neighbourhood


class Visibility(NamedTuple):
    """What S views show at N points.

    Attributes
    ----------
    features : (S, 4, N) ndarray
        The `FEATURES`. The first three are square roots of a contrast, about 1 on visible lines.
    weights : (S, N) ndarray
        From 0 to 1; low where a line is steep, or overlaps another.
    offsets, offset_weights : (S, N) ndarray
        Distance of the crest from the projected line in px, and weights that are 0 on faint lines.
    across : (S, N, 3) ndarray
        Direction in the foil along which the offsets count.
    lengths : (S, N) ndarray
        Length of the projected unit tangent.
    """

    features: np.ndarray
    weights: np.ndarray
    offsets: np.ndarray
    offset_weights: np.ndarray
    across: np.ndarray
    lengths: np.ndarray


def measure_visibility(geometry: Geometry, lines: Polylines, chosen: Sequence[int]) -> Visibility:
    """Measure the lines of a geometry in the `chosen` views."""
    is_shown = np.hstack(geometry.is_shown)

    def measure(index: int) -> Visibility:
        view = geometry.views[index]
        return _measure_view(view, geometry.cameras[index], lines, is_shown[index])

    return Visibility(*map(np.array, zip(*in_threads(measure, chosen), strict=True)))


def _measure_view(
    view: LineView, camera: np.ndarray, lines: Polylines, is_shown: np.ndarray
) -> Visibility:
    """Return the arrays of one view, without their first axis."""
    sighted = Sightings(*(each[0] for each in sight_lines(lines, [view], camera[None])))
    clearance = sighted.is_inside * _weigh_clearance(sighted.positions, lines.line, is_shown)
    image = subtract_background(view.image, BACKGROUND_SIGMA_PX)
    profiles = sample_profiles(image, sighted.positions, sighted.normals, PROFILE_RADIUS_PX)
    means = lines.smooth(profiles * clearance, STRETCH_SIGMA_POINTS)
    means /= lines.smooth(clearance, STRETCH_SIGMA_POINTS) + 1e-9

    narrow = filter_ridges(means, NARROW_SIGMA_PX, CREST_OFFSETS_PX)
    wide = filter_ridges(means, WIDE_SIGMA_PX, CREST_OFFSETS_PX)
    core = slice(PROFILE_RADIUS_PX - CORE_RADIUS_PX, PROFILE_RADIUS_PX + CORE_RADIUS_PX + 1)
    amplitude = measure_amplitude(profiles[core], means[core])
    strengths = np.sqrt(np.maximum([narrow.max(axis=0), wide.max(axis=0), amplitude], 0))
    detection = lines.smooth(sighted.matches, STRETCH_SIGMA_POINTS)
    cells = (sighted.positions.clip(0, view.size) // CELL_PX).astype(int)
    strengths = _divide_by_typical(strengths, clearance * detection, cells)

    presence = np.interp(strengths[0], FAINT_STRENGTHS, (0, 1))
    # An overlap can only add contrast: where there is none, the line is invisible all the same.
    weights = sighted.is_inside * sighted.lengths * np.maximum(clearance, (1 - presence) / 2)
    return Visibility(
        features=np.vstack([strengths, detection]),
        weights=weights,
        offsets=CREST_OFFSETS_PX[narrow.argmax(axis=0)],
        offset_weights=weights * presence,
        across=sighted.normals @ camera[:, :3],
        lengths=sighted.lengths,
    )


def _weigh_clearance(positions: np.ndarray, line: np.ndarray, is_shown: np.ndarray) -> np.ndarray:
    """Return a weight (N,) that is 1 for points away from all other visible lines."""
    tree = cKDTree(positions[is_shown])
    distances, nearest = tree.query(positions, N_NEIGHBOURS, distance_upper_bound=CLEARANCE_PX)
    distances[np.append(line[is_shown], -1)[nearest] == line[:, None]] = np.inf
    return np.clip((distances.min(axis=1) / CLEARANCE_PX) ** 3, OVERLAPPED_WEIGHT, 1)


def _divide_by_typical(strengths: np.ndarray, weights: np.ndarray, cells: np.ndarray) -> np.ndarray:
    """Return strengths (3, N) relative to those of visible lines around their `cells` (N, 2)."""
    indices = cells[:, 0], cells[:, 1]

    def sum_nearby(values: np.ndarray) -> np.ndarray:
        sums = np.zeros(cells.max(axis=0) + 1)
        np.add.at(sums, indices, values)
        nearby = ndimage.gaussian_filter(sums, NEIGHBOURHOOD_SIGMA_PX / CELL_PX)[indices]
        return nearby + WHOLE_VIEW_WEIGHT * nearby.mean() + 1e-30

    presence = np.ones(len(weights))
    for _ in range(3):
        counted = weights * presence
        typical = np.array([sum_nearby(counted * each) for each in strengths]) / sum_nearby(counted)
        relative = strengths / typical
        presence = np.interp(relative.mean(axis=0), FAINT_STRENGTHS, (0, 1))
    return relative if weights.any() else np.zeros_like(relative)
