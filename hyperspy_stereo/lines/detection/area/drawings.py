"""The parts of an image that show no specimen: margins, data strips, and all that was drawn."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.image.burnt_in import (
    burnt_in,
    distinct_strips,
    drawn_bars,
    may_bear_drawings,
    picture_rows,
)
from hyperspy_stereo.image.margins import blank_margins, widened
from hyperspy_stereo.lines.detection.area.lettering import find_lettering
from hyperspy_stereo.neural.tiles import binned, unbinned

MIN_SAMPLE_SIDE_PX = 640  # of the sample in which drawings are sought; they grow with an image
MAX_BAR_FRACTION = 0.1  # of an image; more is an even background
MAX_NOISE_ROWS = 256
MIN_GAP_PX = 9  # between drawings; a narrower strip of the specimen shows no line


def find_drawings(
    image: np.ndarray, other: np.ndarray | None = None, device: str | None = None
) -> np.ndarray:
    """Return the mask of lettering, data strips and margins in a finite image.

    Faint text is also recognised by standing at the same position in an `other` image of the same
    shape, which may be the image itself.
    """
    stride = max(min(image.shape) // MIN_SAMPLE_SIDE_PX, 1)
    sample = np.s_[::stride, ::stride]
    is_drawn = _find_plain_areas(image[sample], None if other is None else other[sample])
    if stride > 1:
        is_drawn = widened(is_drawn)
    rows = picture_rows(is_drawn)
    is_drawn[rows] |= find_lettering(binned(image, stride)[rows], device)
    if is_drawn.any():
        gap = max(MIN_GAP_PX // stride, 1) | 1
        is_drawn = ndimage.minimum_filter(ndimage.maximum_filter(is_drawn, gap), gap)
    return unbinned(is_drawn, stride, image.shape)


def _find_plain_areas(image: np.ndarray, other: np.ndarray | None) -> np.ndarray:
    """Return the margins, strips, bars and rows of text, which all have one grey level."""
    image = np.ascontiguousarray(image)
    is_drawn = distinct_strips(image)
    if other is not None and may_bear_drawings(image, other):
        is_drawn |= burnt_in(image, other, saturated=False)
    rows = picture_rows(is_drawn)
    is_drawn[rows] |= widened(blank_margins(image[rows]))
    bars = drawn_bars(image[rows], _noise(image[rows]))
    if bars.mean() < MAX_BAR_FRACTION:
        is_drawn[rows] |= bars
    return is_drawn


def _noise(image: np.ndarray) -> float:
    """Return about the standard deviation of a pixel, from the differences between neighbours."""
    rows = image[:: -(-len(image) // MAX_NOISE_ROWS)]
    return float(np.median(np.abs(np.diff(rows, axis=1))))
