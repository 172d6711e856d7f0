"""A quick match of two views, which tells whether matching would give precise depths."""

from __future__ import annotations

from functools import partial

import numpy as np

from hyperspy_stereo.lines.detection.detector_weights import thresholds
from hyperspy_stereo.lines.detection.neural_detector import detector_info, unet_probability
from hyperspy_stereo.lines.matching.match import match_views

MAX_SIDE_PX = 320  # of the middle of the views, which stands for all
MIN_CONFIDENCE, MIN_MATCHED_FRACTION, MIN_POINTS = 0.5, 0.7, 100
# Of the disparities of the middle 80 % of the points. Ordinary foils mostly span less, and the
# U-Net for segments reads them better. `python -m benchmarks scans trial` fits both limits.
MIN_SPAN_PX, MIN_SPAN_SIGMAS = 3.0, 9.0


def matches_precisely(
    images: np.ndarray, offsets: np.ndarray, inside: np.ndarray | None, device: str | None
) -> bool:
    """Return whether the lines in two images (2, H, W) have far more parallax than its error."""
    measured = measure_span(images, offsets, inside, device)
    if measured is None:
        return False
    span, sigma = measured
    return span >= max(MIN_SPAN_PX, MIN_SPAN_SIGMAS * sigma)


def measure_span(
    images: np.ndarray, offsets: np.ndarray, inside: np.ndarray | None, device: str | None
) -> tuple[float, float] | None:
    """Return the span of the disparities and their median sigma, px; None if few points match."""
    margins = [max(size - MAX_SIDE_PX, 0) // 2 for size in images.shape[1:]]
    middle = tuple(slice(margin, margin + MAX_SIDE_PX) for margin in margins)
    images, valid = images[:, *middle], None if inside is None else inside[middle]
    detect = partial(unet_probability, valid=valid, device=device, second_look=False)
    lines = np.array([detect(image, polarity="dark")[0] for image in images])
    strict, permissive = thresholds(detector_info()[1])
    matches = match_views(images, lines > strict, candidates=lines > permissive, offsets=offsets)[0]
    is_matched = matches.confidence >= MIN_CONFIDENCE
    if is_matched.sum() < max(MIN_POINTS, MIN_MATCHED_FRACTION * len(is_matched)):
        return None
    span = np.ptp(np.quantile(matches.disparity[is_matched], [0.1, 0.9]))
    return float(span), float(np.median(matches.sigma[is_matched]))
