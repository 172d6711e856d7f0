"""From the verdicts of the network to the lines of an image, and the causes of removed ones."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy import ndimage
from scipy.special import expit

from hyperspy_stereo.image.boundaries import through_lines
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.image.smoothing import gaussian
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.lines.detection.detector import Detector, load_detector
from hyperspy_stereo.lines.detection.detector_weights import DetectorWeights
from hyperspy_stereo.lines.detection.network import Maps
from hyperspy_stereo.lines.detection.pieces import MAX_SURE_CLUTTER
from hyperspy_stereo.lines.detection.polarity import read_polarity
from hyperspy_stereo.lines.detection.verdicts import Judge, Verdicts

SECOND_SCALE = 0.6  # relative to that of the lines; it finds wide and beaded lines
FILLING_SIGMA_PX = 8.0
AUGMENTED_SCALES = (0.85, 1.2)
MIN_UNSURE_PROBABILITY = 0.15  # that a removed ridge is a dislocation after all
MIN_RIDGE_PROBABILITY = 0.5  # of a look-alike that is traced


def blur_filling(image: np.ndarray, is_dead: np.ndarray) -> np.ndarray:
    """Return an image whose dead areas, which repeat the pixels of their edge, have no streaks."""
    if not is_dead.any():
        return image
    return np.where(is_dead, gaussian(image, FILLING_SIGMA_PX), image)


def take_looks(
    judge: Judge, image: np.ndarray, scales: Sequence[float], is_polarity_known: bool
) -> Verdicts:
    """Return the mean of passes at some scales.

    The network finds lines of either polarity, but dark ones best. So the quickest pass comes
    first, and its lines tell whether the others should see the negative.
    """
    coarsest, *others = sorted(scales)
    first = judge.look(image, coarsest)
    if others and not is_polarity_known and not read_polarity(image, first.line).is_dark:
        image = -image
    passes = [first, *(judge.look(image, scale) for scale in others)]
    return Verdicts.average(passes, [coarsest, *others])


def list_scales(scale: float, second_look: bool, augment: bool) -> list[float]:
    """Return the scales of all passes over an image whose lines show best at one scale."""
    factors = [1.0, *[SECOND_SCALE] * second_look, *AUGMENTED_SCALES * augment]
    return [factor * scale for factor in factors]


def sort_ridges(
    verdicts: Verdicts, detector: Detector, straight_boundaries: bool
) -> tuple[Maps, np.ndarray]:
    """Return the probabilities of lines and of clutter, and the `Cause` of each removed pixel.

    Without `straight_boundaries`, a ridge that runs straight through the image is a dislocation.
    """
    probability = expit(verdicts.log_odds)
    if not straight_boundaries:
        probability[through_lines(verdicts.ridge, 1 - probability)] = 1
    line, _ = detector.calibrate((verdicts.ridge * probability, probability))
    is_line = line > detector.threshold

    # The flanks of a line are no look-alike.
    is_removed = verdicts.ridge > MIN_RIDGE_PROBABILITY
    is_removed &= (probability < 1 - MAX_SURE_CLUTTER) & ~ndimage.maximum_filter(is_line, 3)
    causes = np.zeros(line.shape, np.uint8)
    causes[is_removed] = verdicts.name_clutter(is_removed)
    causes[is_removed & (probability > MIN_UNSURE_PROBABILITY)] = Cause.UNSURE
    clutter = np.where(is_line | is_removed, 1 - probability, verdicts.extended)
    return (line, clutter), causes


def find_clutter(image: np.ndarray, paths: Sequence[np.ndarray], device: str | None) -> np.ndarray:
    """Return which paths (n, 2) of an image with dark lines are almost surely no dislocation."""
    if not paths:
        return np.zeros(0, bool)
    judge = load_detector(DetectorWeights.DEFAULT, device).judge
    assert judge is not None
    # The paths are given, so the coarse pass will do, at a third of the time.
    probability = expit(take_looks(judge, image, [SECOND_SCALE], is_polarity_known=True).log_odds)
    means = [nearest_values(probability, path).mean() for path in paths]
    return np.less(means, MIN_UNSURE_PROBABILITY)
