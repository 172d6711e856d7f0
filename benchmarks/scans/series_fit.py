"""Fits the numbers of a `Calibration` by which a series weighs its vectors and its junctions."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import NamedTuple
from unittest import mock

import numpy as np
from scipy.optimize import minimize
from scipy.spatial import cKDTree
from scipy.special import log_softmax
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
from hyperspy_stereo.series import whole_network
from hyperspy_stereo.signals.series import joining

N_ROUNDS = 3  # lines are cut and linked by the very numbers that are fitted to them
RIDGE, INVERSE_RIDGE = 0.15, 3.0  # of the factors, and of the logistic regressions
WITHIN_TWO_SIGMA = 0.96


class Area(NamedTuple):
    """The refined scans of an area with their places, and their truths."""

    members: list[joining.RefinedMember]
    reflections: list
    truths: list[dict]


class Examples(NamedTuple):
    """What the lines and nodes of some areas are judged by, each with what is true."""

    terms: list[tuple[np.ndarray, int]]
    junctions: list[tuple[np.ndarray, bool]]
    trust: list[tuple[np.ndarray, bool]]
    errors_in_sigma: list[float]


def placed_areas(areas: list[list[Path]]) -> list[Area]:
    """Reconstruct each series up to its registration; those that are refused tell nothing."""
    placed = []
    for paths in tqdm(areas, "Series"):
        with mock.patch.object(joining, "joined_network", wraps=joining.joined_network) as join:
            try:
                truths = reconstructed(paths, with_hints=False)[2]
            except ValueError:
                continue
        if join.called and join.call_args.args[0][0].name == "scans[0]":
            placed.append(Area(*join.call_args.args, truths))
    return placed


def fitted_to_series(areas: list[Area], known: Calibration) -> Calibration:
    """Return a calibration with the numbers of `reconstruct_series`."""
    for _ in range(N_ROUNDS):
        examples = Examples([], [], [], [])
        for area in areas:
            _add_examples(area, known, examples)
        in_sigma = np.quantile(examples.errors_in_sigma, WITHIN_TWO_SIGMA)
        known = replace(
            known,
            series_factors=_factors(examples.terms),
            junction_fit=_regression(examples.junctions),
            trust_fit=_regression(examples.trust),
            series_sigma_factor=round(float(known.series_sigma_factor * in_sigma / 2), 2),
        )
    return known


def _add_examples(area: Area, calibration: Calibration, examples: Examples) -> None:
    judge = replace(joining.judge_of(area.members, area.reflections), calibration=calibration)
    features = {name: getattr(whole_network, f"{name}_features") for name in ("junction", "trust")}
    with (
        mock.patch.object(whole_network, "junction_features", wraps=features["junction"]) as nodes,
        mock.patch.object(whole_network, "trust_features", wraps=features["trust"]) as lines,
    ):
        whole = whole_network.whole_network(judge)
    network = joining.as_network(whole, judge, area.members, area.reflections)
    points, errors = aligned_points(network, shared_truth(area.truths))
    counts = is_shared(points, area.truths) & np.isfinite(errors)
    examples.errors_in_sigma.extend((errors / network.sigma)[counts])

    true, is_counted = true_candidates(network, area.truths)
    terms = judge.terms(whole.arms.lines, whole.testimonies)
    examples.terms.extend(zip(terms[true >= 0], true[true >= 0], strict=True))
    is_right = whole.probability.argmax(axis=1) == true
    trust = features["trust"](*lines.call_args.args)
    examples.trust.extend(zip(trust[is_counted], is_right[is_counted], strict=True))

    tree = cKDTree(network.points)
    for call in nodes.call_args_list:
        arms, ends, *_ = call.args
        middle = np.mean([arms.from_end(end).points[0] for end in ends], axis=0)
        node = points[None, tree.query(middle)[1]]
        if is_shared(node, area.truths)[0]:
            is_true = is_true_junction(node, area.truths).any()
            examples.junctions.append((features["junction"](*call.args), is_true))


def _factors(examples: list[tuple[np.ndarray, int]]) -> tuple[float, ...]:
    """Return the factors on the terms (K, F) of each line that make its true vector likeliest."""

    def cost_and_gradient(factors: np.ndarray) -> tuple[float, np.ndarray]:
        cost, gradient = RIDGE * factors @ factors, 2 * RIDGE * factors
        for terms, true in examples:
            log_probability = log_softmax(terms @ factors)
            cost -= log_probability[true]
            gradient += np.exp(log_probability) @ terms - terms[true]
        return cost, gradient

    start = np.zeros(examples[0][0].shape[1])
    return tuple(minimize(cost_and_gradient, start, jac=True).x.round(2).tolist())


def _regression(examples: list[tuple[np.ndarray, bool]]) -> tuple[float, ...]:
    fit = LogisticRegression(C=INVERSE_RIDGE, max_iter=2000).fit(*zip(*examples, strict=True))
    return tuple(np.append(fit.intercept_, fit.coef_).round(2).tolist())
