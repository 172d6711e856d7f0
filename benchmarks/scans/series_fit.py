"""Fits the numbers of a `Calibration` by which a series states its probabilities and errors."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple
from unittest import mock

import numpy as np
from scipy import stats
from scipy.optimize import minimize
from scipy.spatial import cKDTree
from sklearn.preprocessing import StandardScaler
from tqdm import tqdm

from benchmarks.scans.line_scores import aligned_points
from benchmarks.scans.series import reconstructed
from benchmarks.scans.series_scores import (
    is_shared,
    is_true_junction,
    shared_truth,
    true_candidates,
)
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.engines.joint_fit.joint.arms import with_fine_steps
from hyperspy_stereo.engines.joint_fit.joint.evidence import Evidence
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.result import probabilities
from hyperspy_stereo.engines.joint_fit.result.segments import list_parts
from hyperspy_stereo.engines.joint_fit.topology.touching import find_contacts
from hyperspy_stereo.engines.light_field.calibration import Calibration
from hyperspy_stereo.series.scans import joining

RIDGE = 0.5  # on the factors of standardised features
WITHIN_TWO_SIGMA = 0.92  # errors have long tails: with 0.95, one sigma would cover far too much
DEGREES_OF_FREEDOM = 3  # of the errors of depth, which have outliers
NO_CONTACTS = (-np.inf,)  # as a regression: no arm is cut, so that each is one line


class Area(NamedTuple):
    """The joint fit of an area, its refined scans with their places, and their truths."""

    fit: joining.JointFit
    members: list[joining.TracedMember]
    reflections: list
    truths: list[dict]


class Examples(NamedTuple):
    """What the lines, contacts and depths of some areas are judged by, each with what is true."""

    vectors: list[tuple[np.ndarray, bool]]
    junctions: list[tuple[np.ndarray, bool]]
    depths: list[tuple[np.ndarray, float]]
    unsigned: list[tuple[np.ndarray, bool]]  # the vectors, if their sign does not count


def fitted_areas(areas: list[list[Path]]) -> list[Area]:
    """Reconstruct each series; those that are refused, or lose their first scan, tell nothing."""
    fitted = []
    for paths in tqdm(areas, "Series"):
        with mock.patch.object(joining, "as_network", wraps=joining.as_network) as join:
            try:
                truths = reconstructed(paths, with_hints=False)[2]
            except ValueError:
                continue
        if join.called and join.call_args.args[1][0].name == "scans[0]":
            fitted.append(Area(*join.call_args.args[:3], truths))
    return fitted


def fitted_to_series(areas: list[Area], known: Calibration) -> Calibration:
    """Return a calibration with the numbers of `reconstruct_series`."""
    return fit_regressions(partial(collect_examples, areas), known)[0]


def fit_regressions(collect: Callable[[Any], Examples], known: Any) -> tuple[Any, Examples]:
    """Return a calibration of scans or images that suits what it `collect`s, and those examples."""
    # Contacts are judged by their lines, and lines are cut at contacts: begin with uncut lines.
    known = replace(known, contact_fit=NO_CONTACTS)
    for _ in range(2):
        known = replace(known, segment_fit=regression_of(collect(known).vectors))
        examples = collect(known)
        known = replace(known, contact_fit=regression_of(examples.junctions))
    return replace(known, joint_sigma_factors=_sigma_factors(examples.depths)), examples


def collect_examples(areas: list[Area], calibration: Calibration) -> Examples:
    """Return the examples of all areas."""
    examples = Examples([], [], [], [])
    for fit, members, reflections, truths in areas:
        network = joining.as_network(fit._replace(loops=[]), members, reflections, calibration, 0.0)
        zero_depth = members[0].start.zero_depth
        add_examples(examples, network, fit.state, fit.evidence, calibration, truths, zero_depth)
    return examples


def add_examples(
    examples: Examples,
    network: DislocationNetwork,
    state: JointState,
    evidence: list[Evidence],
    calibration: probabilities.SeriesCalibration,
    truths: list[dict],
    zero_depth: float,
) -> None:
    """Add those of the shared volume of one area; its fit has its depth 0 at `zero_depth` nm."""
    points, errors = aligned_points(network, shared_truth(truths))
    to_truth = (0, 0, points[0, 2] - network.points[0, 2] + zero_depth)
    true, is_counted = true_candidates(network, truths)
    has_error = is_shared(points, truths) & np.isfinite(errors)
    for line, part in enumerate(list_parts(state, evidence, calibration)):
        arm, features = state.arms[part.origin], part.features.mean(axis=0)
        if is_counted[line]:
            either_sign = arm.vector, state.vectors.opposite[arm.vector]
            examples.vectors.append((features, true[line] == arm.vector))
            examples.unsigned.append((features, true[line] in either_sign))
        (of_part,) = probabilities.predict_certainty([part.features], calibration)
        terms = probabilities.sigma_terms(arm, evidence[part.origin], of_part)
        is_on_line = has_error & (network.line_index == line)
        nearest = cKDTree(arm.points + to_truth).query(points[is_on_line])[1]
        examples.depths.extend(zip(terms[nearest], errors[is_on_line], strict=True))

    by_arm = probabilities.vector_features(state, evidence)
    certainty = probabilities.predict_certainty(by_arm, calibration)
    for contact in find_contacts(with_fine_steps(state.arms)):
        node = contact.point[None] + to_truth
        if is_shared(node, truths)[0]:
            of_contact = probabilities.contact_features(contact, certainty)
            examples.junctions.append((of_contact, is_true_junction(node, truths).any()))


def _sigma_factors(examples: list[tuple[np.ndarray, float]]) -> tuple[float, ...]:
    """Return the likeliest factors, scaled so that two sigma cover what they should."""
    terms, errors = map(np.array, zip(*examples, strict=True))

    def cost(factors: np.ndarray) -> float:
        sigma = np.linalg.norm(terms * factors, axis=1)
        return -stats.t.logpdf(errors, DEGREES_OF_FREEDOM, scale=sigma).mean()

    factors = np.abs(minimize(cost, np.ones(terms.shape[1])).x)
    in_sigma = np.quantile(errors / np.linalg.norm(terms * factors, axis=1), WITHIN_TWO_SIGMA)
    return tuple((factors * in_sigma / 2).round(2).tolist())


def regression_of(examples: list[tuple[np.ndarray, bool]]) -> tuple[float, ...]:
    """Return the likeliest constant and factors for `predict_probability`."""
    features, is_true = map(np.array, zip(*examples, strict=True))
    scaler = StandardScaler().fit(features)
    standardised = scaler.transform(features).T

    def cost(regression: np.ndarray) -> float:
        probability = probabilities.predict_probability(tuple(regression), standardised)
        log_likelihood = stats.bernoulli.logpmf(is_true, probability).sum()
        return RIDGE * np.square(regression[1:]).sum() - log_likelihood

    best = minimize(cost, np.zeros(1 + features.shape[1])).x
    factors = best[1:] / scaler.scale_
    return tuple(np.append(best[0] - factors @ scaler.mean_, factors).round(2).tolist())
