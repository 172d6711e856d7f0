"""A verdict on the visibility of a line that the user gives, and the vector that follows."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy.spatial.distance import cdist

from hyperspy_stereo.engines.joint_fit.result.chosen_vectors import apply_conservation
from hyperspy_stereo.engines.multiview.visibility.extinctions import weigh_depthless
from hyperspy_stereo.lines.series.depthless import find_depthless_lines
from hyperspy_stereo.lines.series.open_signs import may_have_open_signs, min_signed_probability
from hyperspy_stereo.lines.series.record import NO_VERDICT, Choice, choices_of, series_of
from hyperspy_stereo.lines.series.verdicts import (
    EXTINCT,
    SHOWN,
    Verdict,
    count_contradictions,
    find_hidden_vectors,
    measured_verdicts,
    verdicts_by_hand,
)
from hyperspy_stereo.signals.results.network import DislocationNetwork

MISJUDGED_ODDS = 0.03  # that the measured verdicts under one reflection are wrong
BY_HAND_LOG_ODDS = 20.0
UNRANKED_PROBABILITY = 0.02  # below it, only the verdicts and Frank's rule rank the candidates
ENERGY_EXPONENT = 3  # a vector of twice the energy is eight times rarer
INSPECTED_PROBABILITY = 0.9  # at least, that a line which the user has judged is a dislocation


def overrule(
    network: DislocationNetwork, line: int, image: int, verdict: Verdict | None
) -> DislocationNetwork:
    """Return a network with a verdict by hand on a line in an image, both given by their index.

    None restores the measured verdict. The vector of the line follows, unless it was set by hand.
    """
    by_hand = verdicts_by_hand(network)
    by_hand[line, image] = NO_VERDICT if verdict is None else verdict
    return with_verdicts(network, by_hand)


def with_verdicts(network: DislocationNetwork, by_hand: np.ndarray) -> DislocationNetwork:
    """Return a network with these verdicts `by_hand` (n_lines, S), and the vectors that follow."""
    series = series_of(network, "overrule")
    assert network.burgers is not None
    original = series._original_probability
    if original is None:
        original = series.probability
    measured = measured_verdicts(network)
    probability = series.probability.copy()
    burgers = network.burgers.copy()
    is_depthless = find_depthless_lines(network)
    is_hidden = find_hidden_vectors(network)
    for line in np.flatnonzero((by_hand != verdicts_by_hand(network)).any(axis=1)):
        points = np.flatnonzero(network.line_index == line)
        if is_depthless[line]:  # nothing but its extinctions tells its vectors apart
            revised = _revise_depthless(original[points[0]], network, measured[line], by_hand[line])
        else:
            revised = _revise(original[points[0]], network, measured[[line]], by_hand[[line]])
        revised = revised * ~is_hidden
        probability[points] = revised
        if choices_of(series)[points[0]] != Choice.HAND:
            is_given = revised.any() and revised.max() >= min_signed_probability(network)
            burgers[points] = series.candidates[revised.argmax()] if is_given else np.nan

    has_any = (by_hand != NO_VERDICT).any()
    result = network.replaced()
    result.burgers = burgers
    result.series = replace(
        series,
        probability=probability,
        _verdicts_by_hand=by_hand[network.line_index].astype(np.uint8) if has_any else None,
        _original_probability=original if has_any else None,
    )
    apply_conservation(result)
    return result


def _revise_depthless(
    probability: np.ndarray, network: DislocationNetwork, measured: np.ndarray, by_hand: np.ndarray
) -> np.ndarray:
    """Return the `probability` (K,) of a line without a depth, after verdicts (S,) by hand."""
    is_overruled = by_hand != NO_VERDICT
    is_telling = np.isin(by_hand, SHOWN + EXTINCT) | np.isin(measured, SHOWN + EXTINCT)
    if not (is_overruled & is_telling).any():
        return probability
    verdicts = np.where(is_overruled, by_hand, measured)
    signs = np.select([np.isin(verdicts, SHOWN), np.isin(verdicts, EXTINCT)], [1, -1])
    margins = signs * np.where(is_overruled, BY_HAND_LOG_ODDS, -np.log(MISJUDGED_ODDS))
    return weigh_depthless(network, margins[None])[0]


def _revise(
    probability: np.ndarray, network: DislocationNetwork, measured: np.ndarray, by_hand: np.ndarray
) -> np.ndarray:
    """Return the `probability` (K,) of a line's vectors, after verdicts (1, S) by hand."""
    series = series_of(network, "overrule")
    is_overruled = (by_hand != NO_VERDICT) & series.reflections.any(axis=1)
    if not is_overruled.any():
        return probability
    verdicts = np.where(is_overruled, by_hand, measured)
    (before,) = count_contradictions(series, measured, np.zeros_like(is_overruled))
    (after,) = count_contradictions(series, verdicts, is_overruled)
    (by_user,) = count_contradictions(series, by_hand, is_overruled)
    if after.all():
        return np.zeros_like(probability)
    assert network.crystal_frame is not None
    energies = np.sum((series.candidates @ network.crystal_frame.cell) ** 2, axis=1)
    unranked = UNRANKED_PROBABILITY * (energies.min() / energies) ** ENERGY_EXPONENT
    weights = (probability + unranked * MISJUDGED_ODDS**before) * MISJUDGED_ODDS ** (after - before)
    weights[by_user > 0] = 0
    if may_have_open_signs(network) and weights.argmax() != probability.argmax():
        opposite = cdist(series.candidates, -series.candidates).argmin(axis=1)
        weights += weights[opposite]  # a verdict says nothing of the sign of the new vector
    total = max(probability.sum(), INSPECTED_PROBABILITY if by_user.any() else 0)
    return total * weights / weights.sum()
