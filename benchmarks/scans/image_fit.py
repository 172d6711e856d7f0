"""Fits the regressions by which a series of images states its probabilities and errors."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import NamedTuple
from unittest import mock

from benchmarks.scans.series_fit import Examples, add_examples, fit_regressions, regression_of
from hyperspy_stereo.multiview.notes.orienting import Orientations
from hyperspy_stereo.multiview.recorded import ImageSet
from hyperspy_stereo.series.images.fitting import ImageFit
from hyperspy_stereo.series.result.image_calibration import ImageCalibration, image_calibration
from hyperspy_stereo.signals.series.images import fitting


class FittedArea(NamedTuple):
    """The first arguments of `fitting.as_network` for an area, and the truths of its images."""

    fit: ImageFit
    recorded: ImageSet
    orientations: Orientations
    truths: list[dict]


@contextmanager
def recording_arguments() -> Iterator[list[tuple]]:
    """Collect the arguments with which fits of images become networks."""
    calls: list[tuple] = []
    as_network = fitting.as_network

    def record(*arguments: object) -> object:
        calls.append(arguments)
        return as_network(*arguments)

    with mock.patch.object(fitting, "as_network", record):
        yield calls


def fit_calibration(areas: list[FittedArea]) -> ImageCalibration:
    """Return the calibration that suits the areas whose lines were fitted to their contrast."""

    def collect(calibration: ImageCalibration) -> Examples:
        examples = Examples([], [], [], [])
        for fit, recorded, orientations, truths in areas:
            if fit.is_by_contrast:
                fitted = fit._replace(matched=[])
                network = fitting.as_network(fitted, recorded, orientations, calibration, 0.0)
                add_examples(examples, network, fit.state, fit.evidence, calibration, truths, 0.0)
        return examples

    with mock.patch.object(fitting, "check_by_prediction", return_value=None):  # which is slow
        calibration, examples = fit_regressions(collect, image_calibration())
    return replace(calibration, unsigned_fit=regression_of(examples.unsigned))
