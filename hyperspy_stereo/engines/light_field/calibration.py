"""All numbers that are fitted to the results of one set of weights, and are stored with them."""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import MISSING, dataclass, fields
from functools import cache
from typing import Any

from hyperspy_stereo.weights.weight_files import read_info

KIND, DEFAULT_WEIGHTS = "light_field", "light-field-5"


@dataclass(frozen=True)
class Calibration:
    """What ``python -m benchmarks scans calibrate`` fits on the proving ground.

    A regression is a constant, followed by the factors of its features; those that it has no
    factor for do not count.

    Attributes
    ----------
    sigma_scale : float
        Factor on the scatter of the depths of a line's pixels: a whole line is surer than they are.
    recall_fit, precision_fit : tuple of float
        Linear regressions of the two estimates of `quality.Quality`.
    thickness_factor, thickness_error : float
        Factor on the U-Net's mean thickness, and the relative standard deviation that is left.
    length_error : float
        Relative standard deviation of the found length about `length_factor` times the visible one.
    refined_sigma_factors : (float, float)
        On the sigma of the refinement's posterior and on the traced one, which add in quadrature.
    order_fit, vector_fit : tuple of float
        Logistic regressions for a right g.b and a right vector; see `refinement.calibration`.
    segment_fit, contact_fit : tuple of float
        For a right vector and a true junction in a series; see `series.result.probabilities`.
    joint_sigma_factors : tuple of float
        On the terms of the error of a depth in a series, which add in quadrature.
    edge_thickness_error : float
        The `thickness_error` of a field that reaches the vacuum, if the weights can tell that.
    length_factor : float
        Found over visible length; lines with g.b = 0 can be found by their residual contrast.
    scale_error : float
        Relative standard deviation of the scale of a scan's depths, about the middle of the foil.
    """

    sigma_scale: float
    recall_fit: tuple[float, ...]
    precision_fit: tuple[float, ...]
    thickness_factor: float
    thickness_error: float
    length_error: float
    refined_sigma_factors: tuple[float, ...]
    order_fit: tuple[float, ...]
    vector_fit: tuple[float, ...]
    segment_fit: tuple[float, ...]
    contact_fit: tuple[float, ...]
    joint_sigma_factors: tuple[float, ...]
    edge_thickness_error: float = 0.0
    length_factor: float = 1.0
    scale_error: float = 0.0


@cache
def calibration_from_text(text: str) -> Calibration:
    """Read a calibration from JSON.

    A fit that it lacks is that of the default weights. A correction that it lacks, such as
    `length_factor`, is left out, because it describes the faults of one network.
    """
    of_default = read_info(DEFAULT_WEIGHTS, KIND)["calibration"]
    stored = json.loads(text) if text else of_default
    numbers: dict[str, Any] = {}
    for field in fields(Calibration):
        fallback = of_default[field.name] if field.default is MISSING else field.default
        value = stored.get(field.name, fallback)
        numbers[field.name] = tuple(value) if isinstance(value, list) else value
    return Calibration(**numbers)


def predicted(regression: tuple[float, ...], features: Iterable[float]) -> float:
    """Return the value of a regression for some features."""
    return sum(factor * value for factor, value in zip(regression, [1.0, *features], strict=False))
