"""Weight, calibration and threshold of an adapted network, from images that it has not learned."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
from skimage.morphology import skeletonize

from hyperspy_stereo.lines.detection.adaptation import Maps, mix
from hyperspy_stereo.lines.detection.detector_weights import fit_calibration
from hyperspy_stereo.topology.masks import near
from hyperspy_stereo.training.detector.examples import TOLERANCE_PX, Example
from hyperspy_stereo.training.recipe.scene import BOUNDARY, IGNORE, LINE

FRACTIONS = (0.5, 0.75, 1.0)  # weights of the adapted network in the mean with the starting one
MIN_FRACTION_GAIN = 0.01  # F1, for which a larger of these is taken
LEVELS = np.linspace(0.2, 0.6, 9)  # thresholds that are tried
MIN_SLOPE = 0.2  # of the calibration, since on a flat part no threshold can be placed


def fit_mixture(
    answers: Mapping[Example, Maps], threshold: float, fractions: Sequence[float]
) -> tuple[float, dict[str, Any]]:
    """Return the best weight of an adapted network, and the calibration of that mixture.

    Parameters
    ----------
    answers : mapping of Example to two arrays
        The adapted network's probabilities of lines and boundaries in each example.
    threshold : float
        Threshold of the starting weights. It serves all images, so the calibration maps the best
        threshold of the mixture to it.
    fractions : sequence of float
        Weights to try, in rising order.
    """
    best_f1 = -np.inf
    for fraction in fractions:
        lines = {each: mix(each.start[0], maps[0], fraction) for each, maps in answers.items()}
        scores = [pooled_f1(lines, level) for level in LEVELS]
        if max(scores) > best_f1 + MIN_FRACTION_GAIN:
            best_f1 = max(scores)
            best_fraction = fraction
            best_lines = lines
            best_level = float(LEVELS[np.argmax(scores)])
    return best_fraction, _calibration_through(best_lines, best_level, threshold)


def pooled_f1(lines: Mapping[Example, np.ndarray], threshold: float) -> float:
    """Return the F1 of the centre lines in all examples, given their probabilities of lines."""
    matched_length = total_length = 0
    for example, line in lines.items():
        centre = skeletonize(line > threshold) & example.is_scored
        right_length = np.sum(centre & example.near_truth)
        found_length = np.sum(example.true_centre & near(centre, TOLERANCE_PX))
        # The smaller of the two, since in a pile-up any mesh is near some label.
        matched_length += min(right_length, found_length)
        total_length += centre.sum() + example.true_centre.sum()
    return float(2 * matched_length / total_length)


def _calibration_through(
    lines: Mapping[Example, np.ndarray], level: float, threshold: float
) -> dict[str, Any]:
    """Return the measured calibration, stretched so that it maps `level` to `threshold`."""
    pixels = scored_pixels([(line, example.label) for example, line in lines.items()], LINE)
    table = fit_calibration(*pixels)
    raw = np.union1d(table["raw"], [round(level, 6)])
    measured = mix(np.interp(raw, table["raw"], table["right"]), raw, MIN_SLOPE)
    at_level = np.interp(level, raw, measured)
    right = np.interp(measured, [measured[0], at_level, 1], [0, threshold, 1])
    return {"raw": raw.tolist(), "right": right.round(6).tolist()}


def scored_pixels(pictures: Sequence[Maps], bit: int) -> Maps:
    """Probabilities of pixels, and whether they have a label; 400,000 of them at most."""
    stated, true = [], []
    for probability, label in pictures:
        both = (label & LINE > 0) & (label & BOUNDARY > 0)
        scored = (label & IGNORE == 0) & ~both
        stated.append(probability[scored])
        true.append((label & bit > 0)[scored])
    probability, truth = np.concatenate(stated), np.concatenate(true)
    chosen = np.random.default_rng(0).permutation(len(truth))[:400_000]
    return probability[chosen], truth[chosen]
