"""The lines and the boundaries that the detector sees in each image of a series."""

from __future__ import annotations

from functools import partial
from typing import NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.joint_fit.images.area import Area
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.lines.detection.neural_detector import unet_probability

SCALES = (1.0, 2.0)  # binned images have lines of 1 to 5 px, and the detector prefers wider ones
# A boundary is left out of the fit if it is this probable and this long. Shorter ones are mostly
# the broad images of lines.
MIN_BOUNDARY_PROBABILITY, MIN_BOUNDARY_PX, BOUNDARY_MARGIN_PX = 0.5, 100, 2


class Detection(NamedTuple):
    """The probability (H, W) of a line, and which pixels are on a long boundary."""

    lines: np.ndarray
    is_boundary: np.ndarray


def detect_lines(image: RecordedImage, device: str | None = None) -> Detection:
    """Return the lines of any width in an image, and its boundaries."""
    detect = partial(
        unet_probability, image.intensity, valid=image.is_valid, device=device, polarity="dark"
    )
    maps = [detect(scales=each, straight_boundaries=False, bundles=False)[0] for each in SCALES]
    lines = np.max(maps, axis=0)
    is_boundary = np.zeros(lines.shape, bool)
    if max(lines.shape) > MIN_BOUNDARY_PX:
        _, boundary = detect()
        is_boundary = _keep_long_parts(boundary > MIN_BOUNDARY_PROBABILITY)
    return Detection(lines * image.is_valid * ~is_boundary, is_boundary)


def detect_area(area: Area, device: str | None = None) -> dict[int, Detection]:
    """Return the detection in each image of an area, by its index in the series."""
    detections = [detect_lines(image, device) for image in area.images]
    return dict(zip(area.indices.tolist(), detections, strict=True))


def _keep_long_parts(mask: np.ndarray) -> np.ndarray:
    labels, _ = ndimage.label(ndimage.binary_dilation(mask, iterations=BOUNDARY_MARGIN_PX))
    extents = [max(side.stop - side.start for side in box) for box in ndimage.find_objects(labels)]
    return np.append(False, np.greater(extents, MIN_BOUNDARY_PX))[labels]
