"""Fits the regressions by which a series of images states its probabilities and errors."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import NamedTuple
from unittest import mock

from benchmarks.scans.series_fit import Examples, add_examples, fit_regressions, regression_of
from hyperspy_stereo.series.images.fitting import ImageFit
from hyperspy_stereo.series.result.image_calibration import ImageCalibration, image_calibration
from hyperspy_stereo.signals.series.images import by_contrast


class FittedArea(NamedTuple):
    """The first arguments of `by_contrast.as_network` for an area, and the truths of its images."""

    fit: ImageFit
    record: dict
    truths: list[dict]


@contextmanager
def recording_arguments() -> Iterator[list[tuple]]:
    """Collect the arguments with which fits of images become networks."""
    calls: list[tuple] = []
    as_network = by_contrast.as_network

    def record(*arguments: object) -> object:
        calls.append(arguments)
        return as_network(*arguments)

    with mock.patch.object(by_contrast, "as_network", record):
        yield calls


def fit_calibration(areas: list[FittedArea]) -> ImageCalibration:
    """Return the calibration that suits the areas whose lines were fitted to their contrast."""

    def collect(calibration: ImageCalibration) -> Examples:
        examples = Examples([], [], [], [])
        for fit, record, truths in areas:
            fitted = fit._replace(unexplained=[])
            network = by_contrast.as_network(fitted, record | {"min_probability": 0.0}, calibration)
            add_examples(examples, network, fit.state, fit.evidence, calibration, truths, 0.0)
        return examples

    calibration, examples = fit_regressions(collect, image_calibration())
    return replace(calibration, unsigned_fit=regression_of(examples.unsigned))
