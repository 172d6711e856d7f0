"""How sure a match is: confidence, sigma, and whether there is a line at all."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cache
from importlib import resources
from itertools import pairwise

import numpy as np
from scipy import ndimage as ndi
from scipy.special import expit, logit

from hyperspy_stereo.lines.matches import MatchedLines, MatchStatus
from hyperspy_stereo.lines.matching.disparity import SEARCH
from hyperspy_stereo.lines.tracing import Chains


@dataclass(frozen=True)
class ConfidenceLimits:
    """Limits of confidence and sigma; the last four say when two views match by chance."""

    far: float = 3.0  # px of disparity beyond which another label is a rival
    most_gap: float = 40.0  # cost by which a rival can be worse, at most
    sigma_range: tuple[float, ...] = (0.03, 3.0)  # px
    # px a side: the greatest probability around a point counts, as lines are placed to about a px.
    window: int = 5
    least: float = 0.01  # probability of being wrong that every view keeps
    fewest: int = 100  # points of a view's lines, below which nothing can be said
    # Share of a view's lines with a counterpart: 0.62 and more in dense, noisy tangles; mostly
    # below 0.45 if the views show different areas.
    least_chance: float = 0.55
    widest: float = 0.5  # share of the searched range that true disparities span
    nearly_all: float = 0.95  # share of matched lines above which any disparities are believed


LIMITS = ConfidenceLimits()


#: File of the constants for learned descriptors.
LEARNED = "calibration_learned.json"

#: What confidence and sigma are calibrated from, in the order of the calibration files.
FEATURES = (
    "gap",
    "gap_along",
    "back",
    "back_along",
    "hits",
    "sine",
    "cost",
    "rivals",
    "correlation",
    "partner_gap",
    "residual",
    "weight",
    "length",
    "real",
    "outside",
    "labels",
    "images",
    "edge",
)


def mean_along(chains: Chains, value: np.ndarray, size: int = 21) -> np.ndarray:
    """Running mean along each line over ``size`` points."""
    out = np.empty(len(value))
    for a, b in pairwise(chains.bounds):
        out[a:b] = ndi.uniform_filter1d(np.asarray(value[a:b], float), size, mode="nearest")
    return out


def second_best(marginals: np.ndarray, choice: np.ndarray, step: float) -> np.ndarray:
    """Cost of the best label more than 3 px away from the chosen one, at most 40."""
    away = np.abs(np.arange(marginals.shape[1]) - choice[:, None]) * step > LIMITS.far
    return np.minimum(np.where(away, marginals, LIMITS.most_gap).min(1), LIMITS.most_gap)


@cache
def calibration_constants(learned: bool = False) -> dict:
    """Constants that come with the package."""
    folder = resources.files("hyperspy_stereo.lines.matching")
    source = folder / LEARNED
    if not (learned and source.is_file()):
        source = folder / "calibration.json"
    return json.loads(source.read_text())


def _network(constants: dict, x: np.ndarray) -> np.ndarray:
    layers = constants["layers"]
    for i, (weights, bias) in enumerate(layers):
        x = x @ np.asarray(weights) + np.asarray(bias)
        if i < len(layers) - 1:
            x = np.maximum(x, 0.0)
    return x[:, 0]


def confidence_and_sigma(
    features: np.ndarray, constants: dict | None = None
) -> tuple[np.ndarray, np.ndarray]:
    """Calibrated confidence and sigma."""
    if len(features) == 0:
        return np.zeros(0), np.zeros(0)
    constants = calibration_constants() if constants is None else constants
    x = (features - np.asarray(constants["mean"])) / np.asarray(constants["scale"])
    x = np.clip(x, -4, 4)
    score = _network(constants["right"], x)
    confidence = np.interp(score, constants["right"]["score"], constants["right"]["probability"])
    log_error = _network(constants["sigma"], x)
    sigma = np.interp(log_error, constants["sigma"]["score"], constants["sigma"]["sigma"])
    least, most = LIMITS.sigma_range
    return confidence, np.clip(sigma, least, most)


def with_existence(
    matches: Sequence[MatchedLines],
    probability: np.ndarray,
    offsets: np.ndarray,
    threshold: float = 0.5,
) -> list[MatchedLines]:
    """Confidence that a match is right, times the probability that there is a line."""
    near = np.stack([ndi.maximum_filter(view, LIMITS.window) for view in probability])
    counted_twice = (len(near) - 1) * float(_log_odds(threshold))
    out = []
    for match in matches:
        use, confidence = match.matched, match.confidence.copy()
        number = np.unique(match.line[use], return_inverse=True)[1]
        odds = np.full(number.max(initial=-1) + 1, -counted_twice)
        for view, offset in zip(near, offsets - offsets[match.view], strict=True):
            at = match.points[use] + match.disparity[use, None] * offset
            values = ndi.map_coordinates(view, at.T[::-1], order=0, mode="nearest")
            odds += _log_odds(np.bincount(number, values) / np.bincount(number))
        confidence[use] *= expit(odds)[number]
        out.append(replace(match, confidence=confidence))
    return out


def _log_odds(probability: np.ndarray | float) -> np.ndarray:
    clipped = np.clip(probability, LIMITS.least, 1 - LIMITS.least)
    return logit(clipped)


def chance_warnings(
    matches: Sequence[MatchedLines],
    shape: tuple[int, int],
    disparity_range: tuple[float, float] | None = None,
) -> list[str]:
    """Reasons why the lines of two views may have been matched by chance."""
    trusted = [match.matched & (match.confidence >= 0.5) for match in matches]
    asked = [~np.isin(m.status, (MatchStatus.NOT_REAL, MatchStatus.OUT_OF_VIEW)) for m in matches]
    if min(own.sum() for own in asked) < LIMITS.fewest:
        return []
    shares = [good[own].mean() for good, own in zip(trusted, asked, strict=True)]
    found = np.concatenate([m.disparity[own] for m, own in zip(matches, trusted, strict=True)])
    low, high = np.percentile(found, (5, 95)) if len(found) else (0.0, 0.0)
    if max(shares) < LIMITS.least_chance:
        reason = f"only {100 * max(shares):.0f} % of the lines have a counterpart in the other view"
    elif high - low > LIMITS.widest * 2 * SEARCH * max(shape) and min(shares) < LIMITS.nearly_all:
        reason = (
            f"lines were matched at disparities from {low:.0f} to {high:.0f} px, all over the "
            "range that is searched, as chance does it"
        )
    else:
        return []
    given = ""
    if disparity_range is not None:
        given = f", or disparity_range={disparity_range} px (right minus left) is wrong"
    return [
        f"{reason}: the two views may show different areas or are not registered{given}. Look at "
        "plot_anaglyph() of the pair, and call align() on it."
    ]
