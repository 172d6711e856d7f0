"""The check by prediction: the lines in an image that was left out of their fit."""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from dataclasses import dataclass, fields, replace

import numpy as np

from hyperspy_stereo.warning_classes import CalibrationWarning

CHECK = "The check by prediction"  # begins a warning
MIN_IMAGES = 3  # two give the depths, and the third tests them
MIN_POINTS = 20  # in all images together, for a verdict
MIN_POINTS_PER_IMAGE = 8  # for the distance of one image
MAX_RATIO = 0.6  # of the distance from the prediction to the distance from a flat network
MAX_DISTANCE_NM = 3.0  # in any one image, unless its pixels are larger


@dataclass(frozen=True, eq=False, repr=False)
class Prediction:
    """Where S images show N points of the lines, and where the other images predict them.

    Each image is left out in turn, and the courses of the lines are fitted to the others. The
    three positions of a point lie on one normal of its line.

    Attributes
    ----------
    image : (N,) int ndarray
        Index of the image that was left out.
    line : (N,) int ndarray
        A number that consecutive points of one line in one image share.
    predicted : (N, 2) ndarray
        x and y of the predicted point, in px of that image as it was fitted.
    seen : (N, 2) ndarray
        x and y of the point across the line at which the image shows the line.
    flat : (N, 2) ndarray
        x and y of the same point of a network that is flattened into the middle plane of the foil.
    steps : (S,) ndarray
        Size of a pixel of each image in nm.
    is_mirrored : bool
        Whether the noted indices are those of the mirror image, as after a reversed holder. That
        predicts the images equally well, but fails the check.
    """

    image: np.ndarray
    line: np.ndarray
    predicted: np.ndarray
    seen: np.ndarray
    flat: np.ndarray
    steps: np.ndarray
    is_mirrored: bool = False

    @property
    def distance(self) -> float:
        """Median distance of the seen points from the predicted ones, in nm."""
        return _median(distances_from_seen(self, self.predicted))

    @property
    def flat_distance(self) -> float:
        """Median distance of the seen points from those of the flat network, in nm."""
        return _median(distances_from_seen(self, self.flat))

    @property
    def distances(self) -> np.ndarray:
        """The `distance` (S,) in each image; NaN for an image with too few points."""
        return self._medians_by_image(self.predicted)

    @property
    def flat_distances(self) -> np.ndarray:
        """The `flat_distance` (S,) in each image; NaN for an image with too few points."""
        return self._medians_by_image(self.flat)

    @property
    def passed(self) -> bool | None:
        """Whether the left-out images confirm the depths; None if there is too little to judge."""
        if self.is_mirrored:
            return False
        if len(self.image) < MIN_POINTS or len(self.steps) < MIN_IMAGES:
            return None
        beats_flat_network = self.distance <= MAX_RATIO * self.flat_distance
        return beats_flat_network and not (self.distances > max_distances(self)).any()

    @property
    def worst_image(self) -> int | None:
        """Index of the image whose distance is largest for its limit; None if none has one."""
        relative = self.distances / max_distances(self)
        return None if np.isnan(relative).all() else int(np.nanargmax(relative))

    def _medians_by_image(self, positions: np.ndarray) -> np.ndarray:
        distances = distances_from_seen(self, positions)
        medians = np.full(len(self.steps), np.nan)
        for index in range(len(self.steps)):
            in_image = distances[self.image == index]
            if len(in_image) >= MIN_POINTS_PER_IMAGE:
                medians[index] = np.median(in_image)
        return medians

    def __repr__(self) -> str:
        return f"<Check by prediction, {describe_prediction(self)}>"


def _median(values: np.ndarray) -> float:
    return float(np.median(values)) if len(values) else np.nan


def distances_from_seen(prediction: Prediction, positions: np.ndarray) -> np.ndarray:
    """Return the distance (N,) in nm of each seen point from its predicted or flat position."""
    distances_px = np.linalg.norm(positions - prediction.seen, axis=1)
    return distances_px * prediction.steps[prediction.image]


def max_distances(prediction: Prediction) -> np.ndarray:
    """Return the distance (S,) in nm beyond which each image fails the check."""
    return np.maximum(MAX_DISTANCE_NM, prediction.steps)


def prediction_arrays(prediction: Prediction) -> dict[str, np.ndarray]:
    """Return the attributes of a prediction by their names."""
    arrays = {each.name: getattr(prediction, each.name) for each in fields(prediction)}
    return arrays | {"is_mirrored": np.array([prediction.is_mirrored], np.uint8)}


def prediction_from_arrays(arrays: dict[str, np.ndarray]) -> Prediction:
    """Undo `prediction_arrays`, whose arrays a file has flattened."""
    return Prediction(
        image=arrays["image"].astype(int),
        line=arrays["line"].astype(int),
        predicted=arrays["predicted"].reshape(-1, 2),
        seen=arrays["seen"].reshape(-1, 2),
        flat=arrays["flat"].reshape(-1, 2),
        steps=arrays["steps"],
        is_mirrored=bool(arrays["is_mirrored"][0]),
    )


def rescale_prediction(prediction: Prediction, lateral: float) -> Prediction:
    """Return a prediction after the size of the pixels was multiplied by a factor."""
    return replace(prediction, steps=lateral * prediction.steps)


def regrid_prediction(prediction: Prediction, corners: np.ndarray, steps: np.ndarray) -> Prediction:
    """Return a prediction in pixels of other `steps` (S,), which begin at `corners` (S, 2); nm."""
    image = prediction.image
    predicted, seen, flat = (
        (positions * prediction.steps[image, None] - corners[image]) / steps[image, None]
        for positions in (prediction.predicted, prediction.seen, prediction.flat)
    )
    return replace(prediction, predicted=predicted, seen=seen, flat=flat, steps=steps)


def describe_prediction(prediction: Prediction) -> str:
    """Return the verdict with its numbers."""
    if prediction.is_mirrored:
        return "FAILED: the noted indices fit the mirror image, as after a reversed holder"
    if len(prediction.steps) < MIN_IMAGES:
        return "not possible: it needs a third image"
    if prediction.passed is None:
        return "not possible: the left-out images show too few of the lines"
    verdict = "passed" if prediction.passed else "FAILED"
    text = (
        f"{verdict}: left-out images show the lines {prediction.distance:.1f} nm from the "
        f"prediction, and {prediction.flat_distance:.1f} nm from a flat network"
    )
    worst = prediction.worst_image
    if worst is not None and prediction.distances[worst] > max_distances(prediction)[worst]:
        text += f"; the worst image is off by {prediction.distances[worst]:.1f} nm"
    return text


def warn_if_mispredicted(prediction: Prediction | None, names: Sequence[str]) -> None:
    """Warn of a check that has failed, with the name of the worst image and the likely causes."""
    if prediction is None or prediction.passed is not False or prediction.is_mirrored:
        return  # a mirror image gets its warning from the notes, which know the remedy
    sentences = [f"{CHECK} {describe_prediction(prediction)}."]
    if (worst := prediction.worst_image) is not None:
        sentences.append(f"The prediction is worst for {names[worst]}.")
    sentences += [
        "Check that no two files are exchanged, that all images show the same area, and that the "
        "holder angles and their signs are right.",
        "Look at plot_agreement() before you use the result.",
    ]
    warnings.warn(" ".join(sentences), CalibrationWarning, stacklevel=3)
