"""The check by prediction: the lines in an image that was left out of their fit."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, fields, replace

import numpy as np

from hyperspy_stereo.lines.series.agreement import VERDICTS
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

CHECK = "The cross-validation"  # begins a warning
MIN_IMAGES = 3  # two give the depths, and the third tests them
MIN_POINTS = 20  # in all images together, for a verdict
MIN_LINES_FOR_GAIN = 5  # in all images together, whose scatter gives an error
MIN_POINTS_PER_IMAGE = 8  # for the distance of one image
# Of the distance from the prediction to the distance from a flat network.
PASSING_RATIO = 0.7
MAX_RATIO_OF_OLD_RESULTS = 0.6  # up to version 0.6, where the left-out image had a part in the fit
MAX_DISTANCE_NM = 3.0  # in any one image, unless its pixels or its lines are larger
MIN_IMAGES_TO_REPRODUCE = 5  # with fewer, the lines of the others are too poor to refute a result
PASSING_REPRODUCED = 0.7
FAILING_REPRODUCED = 0.5
PASSING_CONFIRMED = 0.61  # fitted by `python -m benchmarks fields confirmation`
PASSING_AT_DEPTH = 0.68
MAX_AXIS_ERROR_DEG = 5.0
FIGURES = ("tolerance", "reproduced", "at_depth", "axis_error", "confirmed", "n_views")


@dataclass(frozen=True, eq=False, repr=False)
class Prediction:
    """The cross-validation: where S images show N points, and where the other images predict them.

    Each image is left out in turn, and the lines are found anew in the other images. The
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
        x and y of the same point in the constant-depth baseline, which is the network flattened
        into the middle plane of the foil.
    steps : (S,) ndarray
        Size of a pixel of each image in nm.
    is_mirrored : bool
        Whether the given indices are those of the mirror image, as after a reversed holder. That
        predicts the images equally well, but fails the check.
    tolerance : float
        Distance in nm by which an image may show its lines beside their cores.
    reproduced : float
        Fraction of the predicted lines that the lines from all images have too, at that depth.
    at_depth : float
        Fraction of the detected length that is expected at the correct depth, by the stated errors.
        After a fit of the contrast, it is the fraction that the fitted lines contain.
    axis_error : float
        Angle in degrees by which the lines have rotated the given axis of the holder, clockwise.
        The last four are NaN in results of version 0.6.
    confirmed : float
        Fraction of the lines from all images that are among the predicted ones. The others may be
        false.
    n_views : float
        Number of images at different tilts. The last two are NaN in results before version 0.8.
    """

    image: np.ndarray
    line: np.ndarray
    predicted: np.ndarray
    seen: np.ndarray
    flat: np.ndarray
    steps: np.ndarray
    is_mirrored: bool = False
    tolerance: float = np.nan
    reproduced: float = np.nan
    at_depth: float = np.nan
    axis_error: float = np.nan
    confirmed: float = np.nan
    n_views: float = np.nan

    @property
    def distance(self) -> float:
        """Median distance of the seen points from the predicted ones, in nm."""
        return _median(distances_from_seen(self, self.predicted))

    @property
    def flat_distance(self) -> float:
        """Median distance of the seen points from the constant-depth baseline, in nm."""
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
        """Whether the left-out images confirm the depths; None if that is undecided."""
        return _judge(self)[0]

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
        return f"<Cross-validation, {describe_prediction(self)}>"


def measure_gain(prediction: Prediction) -> tuple[float, float]:
    """Return how much nearer the images show their lines to the prediction than to the baseline.

    The gain is from -1 to 1, and comes with its standard error. The points of one line in one
    image err alike, so that they count as one sample.
    """
    to_predicted = distances_from_seen(prediction, prediction.predicted)
    to_flat = distances_from_seen(prediction, prediction.flat)
    contrasts = (to_flat - to_predicted) / (to_flat + to_predicted + 1e-9)
    _, line, n_points = np.unique(prediction.line, return_inverse=True, return_counts=True)
    if len(n_points) < MIN_LINES_FOR_GAIN:
        return 0.0, np.inf
    of_lines = np.bincount(line, contrasts) / n_points
    return float(of_lines.mean()), float(of_lines.std(ddof=1) / np.sqrt(len(of_lines)))


def _judge(prediction: Prediction) -> tuple[bool | None, str]:
    """Return the verdict, and its reason unless the two distances are that."""
    n_images = np.fmin(len(prediction.steps), prediction.n_views)
    if prediction.is_mirrored:
        return False, "the given indices fit the mirror image, as after a reversed holder"
    if n_images < MIN_IMAGES:
        is_repeated = len(prediction.steps) >= MIN_IMAGES
        return None, f"it needs a third {'tilt' if is_repeated else 'image'}"
    if abs(prediction.axis_error) > MAX_AXIS_ERROR_DEG:
        angle = f"{prediction.axis_error:+.0f}°"
        return False, f"the fitted axis differs from holder_axis by {angle} or more"
    if len(prediction.image) < MIN_POINTS:
        return None, "the left-out images show too few of the lines"
    worst = prediction.worst_image
    if worst is not None and prediction.distances[worst] > max_distances(prediction)[worst]:
        return False, f"the worst image is off by {prediction.distances[worst]:.1f} nm"
    if np.isnan(prediction.reproduced):
        return prediction.distance <= MAX_RATIO_OF_OLD_RESULTS * prediction.flat_distance, ""
    if prediction.reproduced < PASSING_REPRODUCED:
        is_refuted = prediction.reproduced < FAILING_REPRODUCED
        verdict = False if is_refuted and n_images >= MIN_IMAGES_TO_REPRODUCE else None
        return verdict, f"without them, {prediction.reproduced:.0%} of the depths are found again"
    if prediction.confirmed < PASSING_CONFIRMED:
        unconfirmed = 1 - prediction.confirmed
        return None, f"{unconfirmed:.0%} of the length is not found again, and may be false"
    if prediction.distance > PASSING_RATIO * prediction.flat_distance:
        return None, "the two are too alike to tell"
    if prediction.at_depth < PASSING_AT_DEPTH:
        return None, f"only about {prediction.at_depth:.0%} of the lines have a certain depth"
    return True, ""


def _median(values: np.ndarray) -> float:
    return float(np.median(values)) if len(values) else np.nan


def distances_from_seen(prediction: Prediction, positions: np.ndarray) -> np.ndarray:
    """Return the distance (N,) in nm of each seen point from its predicted or flat position."""
    distances_px = np.linalg.norm(positions - prediction.seen, axis=1)
    return distances_px * prediction.steps[prediction.image]


def max_distances(prediction: Prediction) -> np.ndarray:
    """Return the distance (S,) in nm beyond which each image fails the check."""
    return np.fmax(np.maximum(MAX_DISTANCE_NM, prediction.steps), prediction.tolerance)


def prediction_arrays(prediction: Prediction) -> dict[str, np.ndarray]:
    """Return the attributes of a prediction by their names."""
    arrays = {each.name: getattr(prediction, each.name) for each in fields(prediction)}
    arrays |= {name: np.array([arrays[name]]) for name in FIGURES}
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
        **{name: float(arrays[name][0]) for name in FIGURES if name in arrays},
    )


def rescale_prediction(prediction: Prediction, lateral: float) -> Prediction:
    """Return a prediction after the size of the pixels was multiplied by a factor."""
    return replace(
        prediction, steps=lateral * prediction.steps, tolerance=lateral * prediction.tolerance
    )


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
    verdict, reason = _judge(prediction)
    has_distances = len(prediction.image) >= MIN_POINTS and len(prediction.steps) >= MIN_IMAGES
    if prediction.is_mirrored or not has_distances:
        return f"{VERDICTS[verdict]}: {reason}"
    text = (
        f"{VERDICTS[verdict]}: left-out images show the lines {prediction.distance:.1f} nm from "
        f"the prediction, and {prediction.flat_distance:.1f} nm from a flat network"
    )
    return f"{text}; {reason}" if reason else text


def warn_if_mispredicted(prediction: Prediction | None, names: Sequence[str]) -> None:
    """Warn of a check that has failed, with the name of the worst image and the likely causes."""
    if prediction is None or prediction.passed is not False or prediction.is_mirrored:
        return  # a mirror image gets its warning from the notes, which know the remedy
    sentences = [f"{CHECK} {describe_prediction(prediction)}."]
    if (worst := prediction.worst_image) is not None:
        sentences.append(f"The prediction is worst for {names[worst]}.")
    sentences += [
        "Check that no two files are exchanged, that all images show the same area, that "
        "directions count clockwise, and that the holder's axis, angles and signs are right.",
        "Look at plot_agreement() before you use the result.",
    ]
    report_doubt(" ".join(sentences), CalibrationWarning, DoubtCode.VIEWS_UNFIT)
