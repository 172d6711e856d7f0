"""Which lines bound a fault, and which lie beyond a boundary; neither has a perfect vector."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.lines.series.findings import Finding, Kind, Role, line_roles, list_sheets
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.record import series_of

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

# In working pixels, in which a line is about five wide:
EDGE_RADIUS_PX = 8.0  # from an outline, across the beam
DEPTH_WEIGHT = 0.05  # of a distance along the beam, since fringes give only a rough depth
BOUNDARY_MARGIN_PX = 3.0
MIN_BOUNDING_FRACTION = 0.4  # of a line
MIN_BEYOND_FRACTION = 0.5


def find_bounding_lines(
    lines: Sequence[np.ndarray], fault: Finding, working_pixel: float
) -> np.ndarray:
    """Return which lines run along the outline of a fault; all lengths are in one unit."""
    scale = np.array([1, 1, DEPTH_WEIGHT]) / working_pixel
    tree = cKDTree(scale * evenly(fault.points, working_pixel))
    distances, _ = tree.query(scale * np.vstack(lines), distance_upper_bound=EDGE_RADIUS_PX)
    return _average_by_line(np.isfinite(distances), lines) >= MIN_BOUNDING_FRACTION


def assign_roles(
    lines: Sequence[np.ndarray], findings: Sequence[Finding], working_pixel: float
) -> np.ndarray:
    """Return the `Role` (L,) that the sheets among some findings give to each line."""
    roles = np.full(len(lines), Role.LINE, np.uint8)
    for fault in (each for each in findings if each.kind == Kind.FAULT):
        roles[find_bounding_lines(lines, fault, working_pixel)] = Role.PARTIAL
    for boundary in (each for each in findings if each.kind == Kind.BOUNDARY):
        heights = measure_heights(np.vstack(lines), boundary.points)
        is_beyond = heights > -BOUNDARY_MARGIN_PX * working_pixel
        roles[_average_by_line(is_beyond, lines) >= MIN_BEYOND_FRACTION] = Role.OTHER_GRAIN
    return roles


def find_partials(network: LineSet, faults: Sequence[Finding]) -> np.ndarray:
    """Return which lines (n_lines,) of a network are the partials of some of its faults."""
    is_partial = line_roles(network) == Role.PARTIAL
    if not (faults and is_partial.any()):
        return np.zeros_like(is_partial)
    lines = network.split_by_line(network.points_in_scan)
    working_pixel = measure_working_pixel(network)
    is_bounding = [find_bounding_lines(lines, fault, working_pixel) for fault in faults]
    return is_partial & np.any(is_bounding, axis=0)


def measure_working_pixel(network: LineSet) -> float:
    """Return the pixel in which the lines of a series were detected, in px of its first image."""
    metadata = SeriesMetadata(network)
    assert metadata.binning is not None and metadata.working_pixel_nm is not None
    given_pixel = series_of(network).steps[0] / metadata.binning[0]
    return float(metadata.working_pixel_nm / given_pixel)


def find_confirmed_partials(network: LineSet) -> np.ndarray:
    """Return which lines (n_lines,) bound a stacking fault that a user has confirmed."""
    faults = [each for each in list_sheets(network) if each.kind == Kind.CONFIRMED_FAULT]
    return find_partials(network, faults)


def measure_heights(points: np.ndarray, outline: np.ndarray) -> np.ndarray:
    """Return how far points (n, 3) are from the plane of an outline, along its normal."""
    normal = np.cross(outline[:-1], outline[1:]).sum(axis=0)
    return (points - outline[0]) @ normal / np.linalg.norm(normal)


def _average_by_line(values: np.ndarray, lines: Sequence[np.ndarray]) -> np.ndarray:
    sizes = np.array([len(line) for line in lines])
    return np.add.reduceat(values, sizes.cumsum() - sizes, dtype=float) / sizes
