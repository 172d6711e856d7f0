"""Take the edges and fringes of boundaries out of a network."""

from __future__ import annotations

import numpy as np
from scipy.ndimage import uniform_filter1d

from hyperspy_stereo.geometry.polyline import point_lengths, runs, tangents
from hyperspy_stereo.geometry.views import parallax_axis
from hyperspy_stereo.image.boundary_bands import MAX_ANGLE_DEG, find_boundary_bands
from hyperspy_stereo.image.straight_lines import on_long_straight_lines
from hyperspy_stereo.lines.detected_views import DetectedViews
from hyperspy_stereo.lines.line_set import AnyLines
from hyperspy_stereo.lines.selection import selected_part

# Fraction of a boundary's length along which lines must run. Less is a pile-up in front of it.
MIN_COVERED = 0.68
MIN_BOUNDARY_PROBABILITY = 0.5
VOTING_POINTS = 31  # a line that touches a boundary for less than half of these stays whole
MIN_REMAINDER_PX = 25.0  # what is left of a line that was mostly a boundary
# Parallax across the main one, relative to it, from which lines of any direction have a depth.
MAX_CROSS_PARALLAX = 0.1


def without_boundaries(network: AnyLines, views: DetectedViews) -> AnyLines:
    """Return the network without the stretches that run along a boundary."""
    if views.boundary is None or network.n_lines == 0:
        return network
    points = network.points / network.pixel_size
    lines = runs(np.arange(len(points)), network.line_index)
    # Each view shows other stretches of a boundary as what they are. In a long series they lie
    # far apart, and only the middle ones are laid over each other.
    middle = _middle_views(views)
    masks = views.lines[middle] > views.candidate_threshold
    xy = views.seen.project(points, views.seen.incidence[middle].mean(axis=0))
    direction = np.concatenate([tangents(xy[line]) for line in lines])
    in_band = _along_the_parallax(views, masks, xy, direction)
    # The detector may have recognised a boundary only at its ends.
    with_ends = masks | (views.boundary[middle] > MIN_BOUNDARY_PROBABILITY)
    if not np.array_equal(with_ends, masks):
        in_band |= _along_the_parallax(views, with_ends, xy, direction)
    for band in find_boundary_bands(views.boundary[middle].max(axis=0), masks.any(axis=0)):
        along = band.contains(xy, direction)
        if band.fraction_covered(xy[along]) >= MIN_COVERED:
            in_band |= along
    if not in_band.any():
        return network

    lengths = point_lengths(points[:, :2], network.line_index)
    keep = np.ones(len(points), bool)
    for line in lines:
        keep[line] = uniform_filter1d(in_band[line] * 1.0, VOTING_POINTS, mode="reflect") < 0.5
        if keep[line].all():
            continue
        for remainder in runs(line[keep[line]], network.line_index):
            keep[remainder] = lengths[remainder].sum() >= MIN_REMAINDER_PX
    return network if keep.all() else selected_part(network, keep, "boundary")


def _along_the_parallax(
    views: DetectedViews, masks: np.ndarray, xy: np.ndarray, direction: np.ndarray
) -> np.ndarray:
    """Return which points (N, 2) lie on long straight lines whose depth no view can measure.

    A thin boundary that is seen edge-on looks like a dislocation, and users turn it across the
    tilt axis to keep it so. It slides along itself from view to view.
    """
    incidence = views.seen.incidence - views.seen.incidence.mean(axis=0)
    axis = parallax_axis(incidence)
    normal = np.array([-axis[1], axis[0]])
    if np.ptp(incidence @ normal) > MAX_CROSS_PARALLAX * np.ptp(incidence @ axis):
        return np.zeros(len(xy), bool)
    is_on_line = np.abs(direction @ normal) < np.sin(np.radians(MAX_ANGLE_DEG))
    for mask in masks:
        if is_on_line.any():
            is_on_line[is_on_line] = on_long_straight_lines(xy[is_on_line], mask, axis)
    return is_on_line


def _middle_views(views: DetectedViews) -> np.ndarray:
    """Return the numbers of the two views that are nearest to the mean direction."""
    incidence = views.seen.incidence
    return np.argsort(np.linalg.norm(incidence - incidence.mean(axis=0), axis=1))[:2]
