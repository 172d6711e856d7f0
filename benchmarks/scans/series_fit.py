"""Fits the numbers of a `Calibration` by which a series states its probabilities and errors."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import NamedTuple
from unittest import mock

import numpy as np
from scipy import stats
from scipy.optimize import minimize
from scipy.spatial import cKDTree
from sklearn.linear_model import LogisticRegression
from tqdm import tqdm

from benchmarks.scans.line_scores import aligned_points
from benchmarks.scans.series import reconstructed
from benchmarks.scans.series_scores import (
    is_shared,
    is_true_junction,
    shared_truth,
    true_candidates,
)
from hyperspy_stereo.light_field.calibration import Calibration
from hyperspy_stereo.series.joint.arms import resample, with_fine_steps
from hyperspy_stereo.series.result import probabilities
from hyperspy_stereo.series.topology.touching import find_contacts
from hyperspy_stereo.signals.series import joining

INVERSE_RIDGE = 3.0  # of the logistic regressions
WITHIN_TWO_SIGMA = 0.95
DEGREES_OF_FREEDOM = 3  # of the errors of depth, which have outliers
NO_CONTACTS = (-np.inf,)  # as a regression: no arm is cut, so that each is one line


class Area(NamedTuple):
    """The joint fit of an area, its refined scans with their places, and their truths."""

    fit: joining.JointFit
    members: list[joining.RefinedMember]
    reflections: list
    truths: list[dict]


class Examples(NamedTuple):
    """What the lines, contacts and depths of some areas are judged by, each with what is true."""

    vectors: list[tuple[np.ndarray, bool]]
    junctions: list[tuple[np.ndarray, bool]]
    depths: list[tuple[np.ndarray, float]]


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
    known = replace(known, joint_vector_fit=_regression(collect_examples(areas, known).vectors))
    examples = collect_examples(areas, known)  # the others stand on the probabilities of vectors
    return replace(
        known,
        joint_junction_fit=_regression(examples.junctions),
        joint_sigma_factors=_sigma_factors(examples.depths),
    )


def collect_examples(areas: list[Area], calibration: Calibration) -> Examples:
    """Return the examples of all areas, within the volumes that their scans share."""
    examples, uncut = Examples([], [], []), replace(calibration, joint_junction_fit=NO_CONTACTS)
    for fit, members, reflections, truths in areas:
        state, evidence, _ = fit
        network = joining.as_network(fit._replace(loops=[]), members, reflections, uncut, 0.0)
        points, errors = aligned_points(network, shared_truth(truths))
        to_truth = (0, 0, points[0, 2] - network.points[0, 2] + members[0].fit.zero_depth)
        tree = cKDTree(points - to_truth)
        true, is_counted = true_candidates(network, truths)
        features = probabilities.vector_features(state, evidence)
        certainty = probabilities.vector_probabilities(state, evidence, calibration).max(axis=1)
        for number, arm in enumerate(state.arms):
            line = np.bincount(
                network.line_index[tree.query(resample(arm.points, 1.0))[1]]
            ).argmax()
            if is_counted[line]:
                examples.vectors.append((features[number], true[line] == arm.vector))
            terms = probabilities.sigma_terms(arm, evidence[number], certainty[number])
            own_errors = errors[tree.query(arm.points)[1]]
            counts = is_shared(arm.points + to_truth, truths) & np.isfinite(own_errors)
            examples.depths.extend(zip(terms[counts], own_errors[counts], strict=True))
        for contact in find_contacts(with_fine_steps(state.arms)):
            node = contact.point[None] + to_truth
            if is_shared(node, truths)[0]:
                of_contact = probabilities.contact_features(contact, certainty)
                examples.junctions.append((of_contact, is_true_junction(node, truths).any()))
    return examples


def _sigma_factors(examples: list[tuple[np.ndarray, float]]) -> tuple[float, ...]:
    """Return the likeliest factors, scaled so that two sigma cover what they should."""
    terms, errors = map(np.array, zip(*examples, strict=True))

    def cost(factors: np.ndarray) -> float:
        sigma = np.linalg.norm(terms * factors, axis=1)
        return -stats.t.logpdf(errors, DEGREES_OF_FREEDOM, scale=sigma).mean()

    factors = np.abs(minimize(cost, np.ones(terms.shape[1])).x)
    in_sigma = np.quantile(errors / np.linalg.norm(terms * factors, axis=1), WITHIN_TWO_SIGMA)
    return tuple((factors * in_sigma / 2).round(2).tolist())


def _regression(examples: list[tuple[np.ndarray, bool]]) -> tuple[float, ...]:
    fit = LogisticRegression(C=INVERSE_RIDGE, max_iter=2000).fit(*zip(*examples, strict=True))
    return tuple(np.append(fit.intercept_, fit.coef_).round(2).tolist())
