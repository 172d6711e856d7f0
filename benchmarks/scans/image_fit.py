"""Fits the regressions by which a series of images states its probabilities and errors."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import NamedTuple
from unittest import mock

import numpy as np
from scipy import optimize, special, stats

from benchmarks.scans.series_fit import Examples, add_examples, fit_regressions, regression_of
from benchmarks.scans.series_scores import true_candidates
from hyperspy_stereo.engines.joint_fit.images.fitting import ImageFit
from hyperspy_stereo.engines.joint_fit.result import segments
from hyperspy_stereo.engines.joint_fit.result.image_calibration import (
    ImageCalibration,
    image_calibration,
)
from hyperspy_stereo.series.micrographs import by_contrast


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


def fit_second_opinion(areas: list[FittedArea]) -> str:
    """Return the likeliest ``OPINION_FIT`` of ``result.segments``, and what it gains."""
    examples = []
    for fit, record, truths in areas:
        with mock.patch.object(segments, "pool_opinions", wraps=segments.pool_opinions) as pool:
            fitted = fit._replace(unexplained=[])
            network = by_contrast.as_network(fitted, record, image_calibration())
        true, is_counted = true_candidates(network, truths)
        of_fit, of_visibility = pool.call_args.args
        for line in np.flatnonzero(is_counted):
            vector = of_fit[line].argmax()
            examples.append(
                (of_fit[line, vector], of_visibility[line, vector], vector == true[line])
            )
    certainty, opinion, is_right = np.transpose(examples)

    def cost(weights: np.ndarray) -> float:
        pooled = special.expit(special.logit(certainty) + weights[0] + weights[1] * opinion)
        return -stats.bernoulli.logpmf(is_right, pooled).sum()

    best = optimize.minimize(cost, np.zeros(2))
    gain = cost(np.zeros(2)) - best.fun
    return f"{best.x.round(1)} raise the log likelihood of {len(examples)} lines by {gain:.1f}"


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
