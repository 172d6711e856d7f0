"""What the invisibility criterion alone can say of K Burgers vectors under S reflections."""

from __future__ import annotations

import numpy as np
from scipy.special import softmax

from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.lines.series.verdicts import group_reflections

VERDICT_WEIGHT = 0.7  # of their log odds, beside the evidence of the same contrast
MAX_PROBABILITY = 0.96  # some lines are false, or run on through a node
MISJUDGED_FRACTION = 0.1  # of the lines, whose extinctions are as good as random


def weigh_extinctions(margins: np.ndarray, reflections: np.ndarray, uvw: np.ndarray) -> np.ndarray:
    """Return probabilities (L, K) from the log odds (L, S) that each image shows each line.

    All patterns of extinction are equally likely beforehand, and so are the vectors that share one.
    A line gets none if fewer than two reflections judge it, if none shows it, or if it fits no
    vector. A vector that no reflection shows is never the line's.
    """
    shows, by_reflection = _merge_tilts(margins, reflections, uvw)
    n_alike = _find_alike(shows).sum(axis=0)
    probability = MAX_PROBABILITY * softmax(by_reflection @ shows - np.log(n_alike), axis=1)
    probability *= shows.any(axis=0)  # its part of the probability is that of a false line
    is_contradicted = (by_reflection > 0) @ ~shows | (by_reflection < 0) @ shows
    is_tested = (np.count_nonzero(by_reflection, axis=1) >= 2) & (by_reflection > 0).any(axis=1)
    return probability * (is_tested & ~is_contradicted.all(axis=1))[:, None]


def weigh_depthless(network: LineSet, margins: np.ndarray) -> np.ndarray:
    """Return `weigh_extinctions` under the reflections of a series, and under their rivals."""
    series = series_of(network)
    probability = weigh_extinctions(margins, series.reflections, series.candidates)
    return allow_for_rivals(probability, network, margins)


def allow_for_rivals(probability: np.ndarray, network: LineSet, margins: np.ndarray) -> np.ndarray:
    """Return probabilities (L, K) that favour a vector only if all readings of the indices do."""
    series = series_of(network)
    rivals = np.reshape(SeriesMetadata(network).rival_g, (-1, *series.reflections.shape))
    by_rivals = [weigh_extinctions(margins, rival, series.candidates) for rival in rivals]
    by_reading = np.array([probability, *by_rivals])
    highest = by_reading.max(axis=0)
    lowest_total = by_reading.sum(axis=2).min(axis=0)
    return highest * (lowest_total / (highest.sum(axis=1) + 1e-300))[:, None]


def weigh_confirmation(
    visibility: np.ndarray, reflections: np.ndarray, uvw: np.ndarray
) -> np.ndarray:
    """Return the log odds (L,) that lines vanish as the vectors `uvw` do, and not at random.

    The `visibility` (L, S) is 1 where an image shows a line, -1 where it does not, and else 0.
    """
    shows, by_reflection = _merge_tilts(visibility, reflections, uvw)
    kinds, kind_of_line = np.unique(np.sign(by_reflection), axis=0, return_inverse=True)
    log_odds = np.zeros(len(kinds))
    for kind in np.flatnonzero((kinds > 0).any(axis=1)):
        is_judged = kinds[kind] != 0
        patterns = {tuple(each) for each in shows[is_judged].T.tolist() if any(each)}
        n_random_patterns = 2.0 ** is_judged.sum() - 1
        fits = tuple(kinds[kind, is_judged] > 0) in patterns
        gain = fits * n_random_patterns / max(len(patterns), 1)
        log_odds[kind] = np.log((1 - MISJUDGED_FRACTION) * gain + MISJUDGED_FRACTION)
    return log_odds.round(6)[kind_of_line]


def heed_extinctions(
    probability: np.ndarray, margins: np.ndarray, reflections: np.ndarray, uvw: np.ndarray
) -> np.ndarray:
    """Return probabilities (L, K) that are lower for the vectors which the verdicts contradict."""
    shows, by_reflection = _merge_tilts(margins, reflections, uvw)
    revised = probability * softmax(VERDICT_WEIGHT * by_reflection @ shows, axis=1)
    return revised * (probability.sum(axis=1) / (revised.sum(axis=1) + 1e-300))[:, None]


def pool_inseparable(
    probability: np.ndarray,
    margins: np.ndarray,
    reflections: np.ndarray,
    uvw: np.ndarray,
    classes: np.ndarray,
) -> np.ndarray:
    """Return probabilities (L, K) that are equal within a class, unless a verdict parts them."""
    shows, by_reflection = _merge_tilts(margins, reflections, uvw)
    pooled = probability.copy()
    for of_line, is_judged in zip(pooled, by_reflection != 0, strict=True):
        is_alike = _find_alike(shows[is_judged]) & (classes[:, None] == classes)
        n_alike = is_alike.sum(axis=0)
        has_rival = n_alike > 2  # besides the opposite vector
        of_line[has_rival] = (of_line @ is_alike / n_alike)[has_rival]
    return pooled


def _merge_tilts(
    margins: np.ndarray, reflections: np.ndarray, uvw: np.ndarray
) -> tuple[np.ndarray, np.ndarray]:
    """Return which vectors (R, K) each ±g shows, and the log odds (L, R) that it shows a line."""
    shows, members = group_reflections(reflections, uvw)
    n_judged = (margins != 0).astype(int) @ members.T
    return shows, margins @ members.T / np.sqrt(n_judged.clip(1))


def _find_alike(shows: np.ndarray) -> np.ndarray:
    """Return which vectors (K, K) vanish under the same reflections; each `shows` (R, K) some."""
    return np.all(shows[:, :, None] == shows[:, None], axis=0)
