"""The detector's weights, its thresholds, and how often its probabilities are right."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from enum import Enum
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.image.ridge_detector import PERMISSIVE, STRICT
from hyperspy_stereo.weights.weight_files import read_info

if TYPE_CHECKING:
    from hyperspy_stereo.training.detector.adapting import AdaptedDetector


def calibrated(probability: np.ndarray, table: Mapping[str, Any] | None) -> np.ndarray:
    """Calibrated probabilities, float32.

    Parameters
    ----------
    probability : array of float in [0, 1]
        What the network says.
    table : mapping, optional
        ``{"raw": [...], "right": [...]}``: a curve through these points (isotonic regression), or
        ``{"temperature": T, "bias": b}``: sigmoid(logit / T + b). None or an empty one changes
        nothing.

    Raises
    ------
    ValueError
        If the table is neither.

    Examples
    --------
    >>> calibrated([0.0, 0.2, 1.0], {"raw": [0.0, 0.4, 1.0], "right": [0.0, 0.8, 1.0]})
    array([0. , 0.4, 1. ], dtype=float32)
    """
    probability = np.asarray(probability, np.float32)
    table = check_calibration(table)
    if not table:
        return probability
    if "raw" in table:
        return np.interp(probability, table["raw"], table["right"]).astype(np.float32)
    kept = np.clip(probability, 1e-6, 1 - 1e-6)
    logit = np.log(kept / (1 - kept)) / table["temperature"] + table.get("bias", 0.0)
    return (1 / (1 + np.exp(-logit))).astype(np.float32)


def check_calibration(table: Mapping[str, Any] | None) -> dict[str, Any]:
    """The table itself, or an error that says what is wrong with it."""
    if not table:
        return {}
    try:
        if set(table) == {"raw", "right"}:
            raw, right = (np.asarray(table[k], float) for k in ("raw", "right"))
            both = np.concatenate([raw, right])
            good = raw.ndim == 1 and raw.shape == right.shape and len(raw) > 1
            good = good and bool((np.diff(raw) > 0).all() and (np.diff(right) >= 0).all())
            good = good and both.min() >= 0 and both.max() <= 1
        else:
            good = set(table) <= {"temperature", "bias"} and float(table["temperature"]) > 0
            good = good and bool(np.isfinite([float(v) for v in table.values()]).all())
    except KeyError, TypeError, ValueError:
        good = False
    if not good:
        raise ValueError(
            f"calibration is {table!r}; give {{'raw': [...], 'right': [...]}} with growing values "
            "from 0 to 1, or {'temperature': T, 'bias': b} with T > 0."
        )
    return dict(table)


def fit_calibration(
    probability: np.ndarray, truth: np.ndarray, n_points: int = 33
) -> dict[str, list[float]]:
    """Measure how often the network is right: a rising curve, as a table for :func:`calibrated`.

    Parameters
    ----------
    probability : (N,) array of float in [0, 1]
        What the network says of pixels that it was not trained on.
    truth : (N,) array of bool
        Whether they are lines.
    n_points : int, default 33
        Points of the curve; evenly spaced.

    Raises
    ------
    ValueError
        If there are not as many truths as probabilities, or all of them are alike.

    Notes
    -----
    Isotonic regression: B. Zadrozny, C. Elkan, Proc. KDD (2002) 694.

    Examples
    --------
    >>> import numpy as np
    >>> rng = np.random.default_rng(0)
    >>> said = rng.random(20000)
    >>> table = fit_calibration(said, rng.random(20000) < said**2)
    >>> bool(abs(calibrated([0.5], table)[0] - 0.25) < 0.03)
    True
    """
    from sklearn.isotonic import IsotonicRegression

    probability = np.asarray(probability, float).ravel()
    truth = np.asarray(truth, bool).ravel()
    if probability.shape != truth.shape or truth.all() or not truth.any():
        raise ValueError(
            f"{probability.size} probabilities and {truth.size} truths, of which {truth.sum()} are "
            "true: give one truth for each probability, and pixels of lines and of background."
        )
    fit = IsotonicRegression(y_min=0, y_max=1, out_of_bounds="clip").fit(probability, truth)
    raw = np.linspace(0, 1, n_points)
    # Midpoints of the steps of isotonic regression would be finer; pixels are plenty.
    right = fit.predict(raw)
    return {"raw": raw.round(6).tolist(), "right": np.maximum.accumulate(right).round(6).tolist()}


KIND = "detector"


class DetectorWeights(Enum):
    """Shipped weights of the detector; each value is the name of its files.

    Attributes
    ----------
    LINES_4 : DetectorWeights
        Lines and five kinds of clutter, in single images, pairs and series.
    DEFAULT : DetectorWeights
        What reads micrographs where nothing is said.

    Examples
    --------
    >>> DetectorWeights.DEFAULT is DetectorWeights.LINES_4
    True
    >>> DetectorWeights.LINES_4.file
    'detector-lines-4.safetensors'
    """

    LINES_4 = "detector-lines-4"
    DEFAULT = LINES_4

    @property
    def file(self) -> str:
        """Name of the file of weights in the folder ``weights`` of the package."""
        return f"{self.value}.safetensors"

    @property
    def info(self) -> dict[str, Any]:
        """What the JSON next to the weights says: version, hash, calibration, command and more."""
        return read_info(self.value, KIND)

    @property
    def metrics(self) -> dict[str, Any]:
        """Scores on the test sets, as measured before the weights were shipped."""
        return dict(self.info.get("metrics", {}))

    def adapt(
        self, labels: Sequence[Any], to: str | os.PathLike, **options: Any
    ) -> AdaptedDetector:
        """Adapt the detector to one's own microscope with a few labelled pictures.

        See :func:`hyperspy_stereo.training.detector.adapting.adapt`.
        """
        from hyperspy_stereo.training.detector.adapting import adapt

        return adapt(labels, to, self, **options)


def weights_name(weights: DetectorWeights | str | os.PathLike | None) -> str:
    """Name or path of the weights that a user means, for ``load_weights``."""
    if weights is None:
        return DetectorWeights.DEFAULT.value
    if isinstance(weights, DetectorWeights):
        return weights.value
    if not isinstance(weights, str | os.PathLike):
        raise TypeError(
            f"weights is {weights!r}; give one of {[m.name for m in DetectorWeights]} or the path "
            "of a .safetensors file."
        )
    name = os.fspath(weights)
    return DetectorWeights.__members__[name].value if name in DetectorWeights.__members__ else name


def thresholds(info: dict[str, Any]) -> tuple[float, float]:
    """Probabilities above which a pixel is called a line, and a candidate.

    They come from `info`, the JSON of the weights, else 0.5 and 0.25. The position of a line is
    uncertain by its width, so that calibrated probabilities are low at its edges, and the F1 of
    lines is best below 0.5.

    Raises
    ------
    ValueError
        If they are no probabilities, or the candidates' is above the other.

    Examples
    --------
    >>> thresholds({"thresholds": [0.3, 0.12]}), thresholds({})
    ((0.3, 0.12), (0.5, 0.25))
    """
    found = info.get("thresholds") or (STRICT, PERMISSIVE)
    try:
        strict, permissive = (float(value) for value in found)
    except TypeError, ValueError:
        strict = permissive = float("nan")
    if not 0 < permissive <= strict < 1:
        raise ValueError(
            f"the weights {info.get('name', '')!r} give the thresholds {found!r}: two "
            "probabilities are needed, that of lines and a smaller one for candidates."
        )
    return strict, permissive
