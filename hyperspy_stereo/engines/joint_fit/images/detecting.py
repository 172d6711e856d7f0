"""The lines and the boundaries that the detector sees in each image of a series."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.joint_fit.images.area import Area
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.lines.detection.finding import Known, UNetSettings, find_lines
from hyperspy_stereo.lines.detection.polarity import DARK
from hyperspy_stereo.lines.detection.scale import CONTRAST_FIT_SCALES

# A boundary is left out of a fit of contrast if it is this probable and this long. Shorter ones are
# mostly the broad images of lines.
MIN_BOUNDARY_PROBABILITY, MIN_BOUNDARY_PX, BOUNDARY_MARGIN_PX = 0.5, 100, 2


class Detection(NamedTuple):
    """The probability (H, W) of a line, and which pixels are on a long boundary."""

    lines: np.ndarray
    is_boundary: np.ndarray


def detect_lines(image: RecordedImage, device: str | None = None) -> Detection:
    """Return the lines of any width in an image, and its boundaries."""
    known = Known(image.is_valid, polarity=DARK)
    settings = UNetSettings(device=device, as_evidence=True)
    at_scales = [replace(known, scales=scale) for scale in CONTRAST_FIT_SCALES]
    results = [find_lines(image.intensity, each, settings) for each in at_scales]
    lines = np.max([each.line for each in results], axis=0)
    is_boundary = _find_long_boundaries(np.min([each.boundary for each in results], axis=0))
    return Detection(lines * image.is_valid * ~is_boundary, is_boundary)


def detect_area(area: Area, device: str | None = None) -> dict[int, Detection]:
    """Return the detection in each image of an area, by its index in the series."""
    detections = [detect_lines(image, device) for image in area.images]
    return dict(zip(area.indices.tolist(), detections, strict=True))


def _find_long_boundaries(boundary: np.ndarray) -> np.ndarray:
    """Return the mask of the long boundaries in a map of their probability, with a margin."""
    is_boundary = boundary > MIN_BOUNDARY_PROBABILITY
    labels, _ = ndimage.label(ndimage.binary_dilation(is_boundary, iterations=BOUNDARY_MARGIN_PX))
    extents = [max(side.stop - side.start for side in box) for box in ndimage.find_objects(labels)]
    return np.append(False, np.greater(extents, MIN_BOUNDARY_PX))[labels]
