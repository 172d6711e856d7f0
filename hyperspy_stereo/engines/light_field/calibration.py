"""All numbers that are fitted to the results of one set of weights, and are stored with them."""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cache
from typing import Any

from hyperspy_stereo.weights.weight_files import read_info

EARLIEST = "light-field-3"  # of the weights that have a calibration
# Earlier weights and maps have these, for ways of judging a series that have been replaced.
RETIRED = (
    *("series_factors", "junction_fit", "trust_fit", "series_sigma_factor"),
    *("joint_vector_fit", "joint_junction_fit"),
)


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
    spherical_recall_fit, spherical_precision_fit : tuple of float
        What they miss without a corrector, from the measured aberration and its error. These are
        fitted by ``scans uncorrected --fit``.
    thickness_factor, thickness_error : float
        Factor on the U-Net's mean thickness, and the relative standard deviation that is left.
    length_error : float
        Relative standard deviation of the found length about the visible one.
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
    stretch : (float, float)
        Factors on how far the U-Net puts cores and faces from the middle of the foil.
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
    stretch: tuple[float, float] = (1.0, 1.0)
    spherical_recall_fit: tuple[float, ...] = ()
    spherical_precision_fit: tuple[float, ...] = ()


@cache
def calibration_from_text(text: str) -> Calibration:
    """Read a calibration from JSON; what it lacks is that of the earliest weights with one."""
    stored = read_info(EARLIEST, "light_field")["calibration"] | json.loads(text or "{}")
    numbers: dict[str, Any] = {
        name: tuple(value) if isinstance(value, list) else value
        for name, value in stored.items()
        if name not in RETIRED
    }
    return Calibration(**numbers)


def predicted(regression: tuple[float, ...], features: Iterable[float]) -> float:
    """Return the value of a regression for some features."""
    return sum(factor * value for factor, value in zip(regression, [1.0, *features], strict=False))
