"""The rules that remove lines from one image, as things that only resemble dislocations."""

from __future__ import annotations

import numpy as np
from scipy import ndimage
from skimage.filters import apply_hysteresis_threshold

from hyperspy_stereo.image.boundaries import through_lines
from hyperspy_stereo.image.smoothing import gaussian
from hyperspy_stereo.image.tiles import resized
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.lines.detection.network import Maps
from hyperspy_stereo.lines.detection.second_look import (
    MIN_LINE_PROBABILITY,
    SecondLook,
    resize_mask,
)

# The later networks take bundles and parallel lines for fringes, but the first one is sure of them.
MIN_CLEAR_PROBABILITY = 0.7  # along the crest of such a line, which stays
MAX_CLEAR_DOUBT = 2.0  # log odds against it; thickness fringes are as probable, but more doubted
CLEAR_SIGMA_PX = 8.0

# Traces; lengths are in px of the second look.
TRACE_SIGMA_PX = 3.0
# By how much a boundary is more probable than a line: in the core of a trace, and at its edge
MIN_CORE_EXCESS = 0.7
MIN_EDGE_EXCESS = 0.4
MIN_CORE_LENGTH_PX = 60  # a shorter piece may be a straight dislocation

# Look-alikes; lengths are in px at the scale of the detector.
ALONG_SIGMA_PX = 7.0  # over which the doubts along a line are averaged
# Log odds against a dislocation, in the core of a look-alike and at its edge:
MIN_CORE_DOUBT = 1.5
MIN_EDGE_DOUBT = 0.7

# A boundary is left out of a fit of contrast if it is this probable and this long. Shorter ones are
# mostly the broad images of lines.
MIN_BOUNDARY_PROBABILITY, MIN_BOUNDARY_PX, BOUNDARY_MARGIN_PX = 0.5, 100, 2


def apply_rules(
    maps: Maps, threshold: float, second: SecondLook | None, straight_boundaries: bool
) -> tuple[Maps, np.ndarray]:
    """Return the maps in which artefacts are boundaries, and the `Cause` (H, W) of each removal.

    Lines count from a `threshold` on. Without a `second` look, only straight ones are removed.
    """
    line, boundary = maps
    causes = np.zeros(line.shape, np.uint8)

    def remove(is_artefact: np.ndarray, cause: Cause) -> Maps:
        causes[is_artefact & (line > threshold)] = cause
        as_boundary = np.where(is_artefact, np.maximum(line, boundary), boundary)
        return np.where(is_artefact, 0, line), as_boundary

    if second is not None:
        doubt = average_along_lines(second.doubt, line)
        is_open = ~find_clear_lines(line, threshold) | (doubt >= MAX_CLEAR_DOUBT)
        is_trace = resize_mask(find_traces(second.maps), line.shape) & ~second.in_array
        line, boundary = remove(is_trace & is_open, Cause.TRACE)
        line, boundary = remove(find_look_alikes(line, second.doubt) & is_open, Cause.LOOK_ALIKE)
    if straight_boundaries:
        line, boundary = remove(through_lines(line, boundary), Cause.STRAIGHT)
    return (line, boundary), causes


def find_clear_lines(line: np.ndarray, threshold: float) -> np.ndarray:
    """Return where the lines of a map are very probable, on average over their neighbourhood."""
    is_line = line > threshold
    crests = ndimage.maximum_filter(line, 3) * is_line
    return gaussian(crests - MIN_CLEAR_PROBABILITY * is_line, CLEAR_SIGMA_PX) > 0


def find_traces(second_maps: Maps) -> np.ndarray:
    """Return where the maps of the second look show long slip traces, or the fringes of faults."""
    line, boundary = second_maps
    excess = gaussian(boundary - line, TRACE_SIGMA_PX)
    if excess.max() <= MIN_CORE_EXCESS:
        return np.zeros(line.shape, bool)
    cores, _ = ndimage.label(excess > MIN_CORE_EXCESS)
    lengths = [np.hypot(*cores[window].shape) for window in ndimage.find_objects(cores)]
    is_long = np.array([0.0, *lengths]) >= MIN_CORE_LENGTH_PX
    labels, _ = ndimage.label(excess > MIN_EDGE_EXCESS)
    return np.isin(labels, np.unique(labels[is_long[cores]]))


def average_along_lines(doubt: np.ndarray, line: np.ndarray) -> np.ndarray:
    """Return the mean doubt of the lines near every pixel, in the shape of the map of lines."""
    weights = resized(line, doubt.shape).clip(0, 1) ** 2
    total = gaussian(weights, ALONG_SIGMA_PX)
    mean = gaussian(weights * doubt, ALONG_SIGMA_PX) / (total + 1e-6)
    return resized(mean, line.shape)


def find_look_alikes(line: np.ndarray, doubt: np.ndarray) -> np.ndarray:
    """Return where a map of lines shows fringes, curtains or particles, by their log odds."""
    of_lines = np.where(line > MIN_LINE_PROBABILITY, average_along_lines(doubt, line), 0)
    return apply_hysteresis_threshold(of_lines, MIN_EDGE_DOUBT, MIN_CORE_DOUBT)


def find_long_boundaries(boundary: np.ndarray) -> np.ndarray:
    """Return the mask of the long boundaries in a map of their probability, with a margin."""
    is_boundary = boundary > MIN_BOUNDARY_PROBABILITY
    labels, _ = ndimage.label(ndimage.binary_dilation(is_boundary, iterations=BOUNDARY_MARGIN_PX))
    extents = [max(side.stop - side.start for side in box) for box in ndimage.find_objects(labels)]
    return np.append(False, np.greater(extents, MIN_BOUNDARY_PX))[labels]
