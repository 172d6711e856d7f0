"""The lines and the boundaries that the detector sees in each image of a series."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.engines.joint_fit.images.area import Area
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.lines.detection.finding import Known, UNetSettings, find_lines
from hyperspy_stereo.lines.detection.polarity import DARK
from hyperspy_stereo.lines.detection.rules import MIN_BOUNDARY_PX, find_long_boundaries
from hyperspy_stereo.lines.detection.scale import CONTRAST_FIT_SCALES


class Detection(NamedTuple):
    """The probability (H, W) of a line, and which pixels are on a long boundary."""

    lines: np.ndarray
    is_boundary: np.ndarray


def detect_lines(image: RecordedImage, device: str | None = None) -> Detection:
    """Return the lines of any width in an image, and its boundaries."""
    known = Known(image.is_valid, polarity=DARK)
    settings = UNetSettings(device=device, straight_boundaries=False)
    at_scales = [replace(known, scales=scale) for scale in CONTRAST_FIT_SCALES]
    lines = np.max([find_lines(image.intensity, each, settings).line for each in at_scales], axis=0)
    is_boundary = np.zeros(lines.shape, bool)
    if max(lines.shape) > MIN_BOUNDARY_PX:
        boundary = find_lines(image.intensity, known, UNetSettings(device=device)).boundary
        is_boundary = find_long_boundaries(boundary)
    return Detection(lines * image.is_valid * ~is_boundary, is_boundary)


def detect_area(area: Area, device: str | None = None) -> dict[int, Detection]:
    """Return the detection in each image of an area, by its index in the series."""
    detections = [detect_lines(image, device) for image in area.images]
    return dict(zip(area.indices.tolist(), detections, strict=True))
