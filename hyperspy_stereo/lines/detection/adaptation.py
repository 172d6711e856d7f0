"""The part of adapted weights that learned a user's labels, and the images on which it has a say.

Adapted weights contain the starting network unchanged, and a copy that was trained further. A few
labelled images say nothing about other kinds of image, so the copy counts only in similar ones.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.lines.detection.detector_weights import calibrated, check_calibration
from hyperspy_stereo.lines.detection.line_network import Predictor
from hyperspy_stereo.lines.detection.network import Maps
from hyperspy_stereo.lines.detection.passes import predict_enlarged, reduce_image
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.weights.weight_files import ADAPTED

if TYPE_CHECKING:
    from hyperspy_stereo.lines.detection.detector import Detector

MIN_LIKENESS = 0.5  # to the images of adapted weights, below which a detection warns
PREFIX = "adapted."  # of the names of the copy's tensors
# Distances are root mean square differences of the logarithms of the encoder's mean activations.
CLOSE_RADIUS = 0.28  # frames of one film are within 0.2 of each other, other sources beyond 0.35
RADIUS_PER_SPACING = 1.1  # over the median distance of a known image from the other known ones
MAX_RADIUS = 0.47  # however varied the known images are; most other sources are further away
# Of an image that is only as near as varied known ones are to each other: it may be of any source.
SPREAD_LIKENESS = 0.5
FADE_WIDTH = 0.08  # gradual, so that the views of a pair are treated alike


@dataclass(frozen=True)
class Adaptation:
    """How the adapted network's answer enters a detection.

    Attributes
    ----------
    fraction : float
        Weight of the adapted network in the mean with the starting one, above 0 and up to 1.
    calibration : dict
        Table for `calibrated`, applied to that mean of the probabilities of lines.
    appearances : (N, C) array
        Appearance of each image that the network was adapted to.
    """

    fraction: float
    calibration: dict[str, Any]
    appearances: np.ndarray

    @classmethod
    def from_info(cls, info: Mapping[str, Any]) -> Adaptation:
        """Read the entry of the JSON of adapted weights."""
        try:
            entry = info[ADAPTED]
            fraction = float(entry["fraction"])
            calibration = check_calibration(entry["calibration"])
            appearances = np.array(entry["appearances"], float)
            is_valid = 0 < fraction <= 1 and appearances.ndim == 2
        except KeyError, TypeError, ValueError:
            is_valid = False
        if not is_valid:
            raise ValueError(
                f"{info['name']}.json lacks a valid entry {ADAPTED!r}, which its weights need: "
                "copy both files again, or repeat adapt()."
            )
        return cls(fraction, calibration, appearances)

    def as_entry(self) -> dict[str, Any]:
        """Return plain data for the JSON of the weights."""
        return asdict(self) | {"appearances": self.appearances.round(3).tolist()}

    def spacings(self) -> list[float]:
        """Return the distance of each known image from the others; 0 for a single one."""
        known = self.appearances
        if len(known) == 1:
            return [0.0]
        return [_distance(row, np.delete(known, n, axis=0)) for n, row in enumerate(known)]

    def likeness(self, appearance: np.ndarray) -> float:
        """Return 1 for an image like those that were learned, falling to 0 for unlike ones."""
        return self.likeness_at(_distance(appearance, self.appearances))

    def likeness_at(self, distance: float) -> float:
        """Return the likeness of an image at some distance from the known ones."""
        spread = min(RADIUS_PER_SPACING * float(np.median(self.spacings())), MAX_RADIUS)
        close = np.clip(1 - (distance - CLOSE_RADIUS) / FADE_WIDTH, 0, 1)
        within_spread = np.clip(1 - (distance - spread) / FADE_WIDTH, 0, 1)
        return float(max(close, SPREAD_LIKENESS * within_spread))

    def merge(self, start: Maps, adapted: Maps, likeness: float) -> Maps:
        """Return the probabilities of lines and boundaries from those of both networks."""
        line = calibrated(mix(start[0], adapted[0], self.fraction), self.calibration)
        boundary = mix(start[1], adapted[1], self.fraction)
        return mix(start[0], line, likeness), mix(start[1], boundary, likeness)


def measure_likeness(image: np.ndarray, is_valid: np.ndarray, detector: Detector) -> float:
    """Return how far adapted weights apply to an image, from 0 to 1; 0 for other weights.

    The image has its given pixels, as those had whose appearance the weights contain.
    """
    if detector.adapted is None:
        return 0.0
    prepared, _ = reduce_image(image, is_valid, 1.0)
    appearance = detector.network.appearance(prepared)
    if appearance is None:
        report_doubt(
            f"The weights {detector.info['name']!r} are of version 0.11 or 0.12, and can no longer "
            "tell whether an image resembles those that they learned. Use them only for such "
            "images, or repeat adapt(), which also makes them quicker.",
            ImageQualityWarning,
        )
        return 1.0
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
    assert detector.adapted is not None
    adapted = predict_adapted(image, factor, detector.adapted)
    return Adaptation.from_info(detector.info).merge(maps, adapted, likeness)


def predict_adapted(image: np.ndarray, factor: float, network: Predictor) -> Maps:
    """Return an adapted network's probabilities of lines and boundaries, on the image's grid."""
    prediction = predict_enlarged(image, factor, network)
    return prediction.ridge, prediction.extended


def mix(first: np.ndarray, second: np.ndarray, fraction: float) -> np.ndarray:
    """Return the weighted mean of two maps, in which the second has the weight `fraction`."""
    return (1 - fraction) * first + fraction * second


def split_state(state: Mapping[str, Any]) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the tensors of the starting network, and those of the adapted one, if any."""
    start = {key: tensor for key, tensor in state.items() if not key.startswith(PREFIX)}
    adapted = {key.removeprefix(PREFIX): state[key] for key in state if key not in start}
    return start, adapted


def _distance(appearance: np.ndarray, known: np.ndarray) -> float:
    """Return the distance from the nearest known appearance, or from their mean."""
    # A whole image looks like the mean of its crops.
    candidates = np.vstack([known, known.mean(axis=0)])
    return float(np.sqrt(np.mean((candidates - appearance) ** 2, axis=1)).min())
