"""Finds the lines of one image that are fringes, curtains or particles, without other views."""

from __future__ import annotations

import numpy as np
from scipy import ndimage
from skimage.filters import apply_hysteresis_threshold

from hyperspy_stereo.image.tiles import resized
from hyperspy_stereo.lines.detection.features import read_features

ALONG_SIGMA_PX = 7.0  # over which the doubts along a line are averaged
MIN_LINE_PROBABILITY = 0.1
# Log odds against a dislocation, in the core of a look-alike and at its edge:
MIN_CORE_DOUBT = 1.5
MIN_EDGE_DOUBT = 0.7


def find_doubted(image: np.ndarray, line: np.ndarray, device: str | None) -> np.ndarray:
    """Return where the map of a `line` probability shows no dislocation.

    The `image` is at the scale of the detector, and its lines are dark.
    """
    weights = resized(line, image.shape).clip(0, 1) ** 2
    doubt = read_features(image, device).doubt
    total = ndimage.gaussian_filter(weights, ALONG_SIGMA_PX)
    mean = ndimage.gaussian_filter(weights * doubt, ALONG_SIGMA_PX) / (total + 1e-6)
    of_lines = np.where(line > MIN_LINE_PROBABILITY, resized(mean, line.shape), 0)
    return apply_hysteresis_threshold(of_lines, MIN_EDGE_DOUBT, MIN_CORE_DOUBT)
