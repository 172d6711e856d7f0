"""The look of a network that has learned from a user's labels, in images that are like hers."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.lines.detection.adaptation import Adaptation
from hyperspy_stereo.lines.detection.detector import Detector
from hyperspy_stereo.lines.detection.enlarging import resample_lines
from hyperspy_stereo.lines.detection.network import Maps, Network, normalised, scale_shape
from hyperspy_stereo.lines.detection.scale import reduce_image
from hyperspy_stereo.neural.tiles import in_tiles, resized
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

ENLARGEMENT = 1.5  # over the scale of the detector
MIN_LIKENESS = 0.5  # to the images of adapted weights, below which a detection warns


def measure_likeness(image: np.ndarray, is_valid: np.ndarray, detector: Detector) -> float:
    """Return how far adapted weights apply to an image, from 0 to 1; 0 for other weights.

    The image has its given pixels, as those had whose appearance the weights contain.
    """
    if detector.network.adapted is None:
        return 0.0
    prepared, _ = reduce_image(image, is_valid, 1.0)
    appearance = detector.network.appearance(normalised(prepared))
    likeness = Adaptation.from_info(detector.info).likeness(appearance)
    if likeness < MIN_LIKENESS:
        report_doubt(
            f"The image is unlike those that {detector.info['name']!r} was adapted to, so the "
            "starting weights decide. To change that, give adapt() such an image too, among the "
            "labels.",
            ImageQualityWarning,
        )
    return likeness


def with_adapted(
    image: np.ndarray, maps: Maps, factor: float, detector: Detector, likeness: float
) -> Maps:
    """Merge the answer of an adapted network into the maps, as far as it knows such images."""
    assert detector.network.adapted is not None
    adapted = look_adapted(image, factor, detector.network.adapted)
    return Adaptation.from_info(detector.info).merge(maps, adapted, likeness)


def adapted_channels(image: np.ndarray, factor: float) -> np.ndarray:
    """Return the input of an adapted network, for an image that is detected at scale `factor`."""
    return normalised(resized(image, scale_shape(image.shape, factor * ENLARGEMENT)))


def look_adapted(image: np.ndarray, factor: float, network: Network) -> Maps:
    """Return an adapted network's probabilities of lines and boundaries, on the image's grid."""
    channels = adapted_channels(image, factor)
    upright = in_tiles(network, channels, multiple=network.multiple)
    rotated = in_tiles(network, channels[:, ::-1, ::-1], multiple=network.multiple)
    line, boundary = 0.5 * (upright + rotated[:, ::-1, ::-1])
    shape = (image.shape[0], image.shape[1])
    return resample_lines(line, shape), resized(boundary, shape).clip(0, 1)
