"""The one rule by which the verdicts on L lines give the probabilities of K Burgers vectors.

The verdicts say which vectors remain. The contrast, the glide plane and the energy rank them.
"""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.engines.multiview.visibility.foreign import measure_credit
from hyperspy_stereo.engines.multiview.visibility.threading_lines import pool_classes
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.answers import find_usual_vectors, name_classes
from hyperspy_stereo.lines.series.depthless import find_depthless_lines
from hyperspy_stereo.lines.series.findings import LOOPS, WITHOUT_VECTOR, line_roles
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.open_signs import min_signed_probability
from hyperspy_stereo.lines.series.record import Choice, choices_of, is_by_geometry, series_of
from hyperspy_stereo.lines.series.verdicts import (
    MIN_LONG_PX,
    as_visibility,
    count_contradictions,
    find_hidden_vectors,
    fits_no_candidate,
    measure_lengths_px,
    merge_tilts,
    overruled,
    sum_signs,
    tabulate_visibility,
    undoubted_verdicts,
    verdicts_by_hand,
)

# For lines with a depth, whose ranking has already weighed the contrast that the verdicts describe:
CONTRADICTED_ODDS = 0.3  # factor on the odds of a vector that a verdict speaks against
ODDS_BY_LENGTH = (MIN_LONG_PX, 2 * MIN_LONG_PX), (0.5, 1.0)  # such factors, at two lengths
EXTINCTION_PROBABILITY = 0.66  # at least, of the one usual vector that an extinction leaves
MIN_OUTRANKING_PROBABILITY = 0.3  # of another favourite, to which that vector yields
# For a line that the user has judged:
MISJUDGED_ODDS = 0.03  # that the measured verdicts under another reflection are wrong
UNRANKED_PROBABILITY = 0.02  # of a usual vector, however badly it was ranked
# For lines without a depth, and those that the user has judged:
TRUE_LINE_PROBABILITY = 0.92  # some lines are false, or run on through a node
MAX_WITHOUT_EXTINCTION = 0.6  # two lines that were traced as one vanish under no reflection
UNUSUAL_ODDS = 0.15  # of another family than the usual one, on a long and open line
SHORT_UNUSUAL_ODDS = 0.5  # on a short line, which may be a loop or the product of a reaction
MAX_GAP_FRACTION = 0.3  # of its length, between the ends of a line that may be a loop


def decide_vectors(network: LineSet, is_changed: np.ndarray | bool = True) -> None:
    """Give the lines that `is_changed` (n_lines,) their probabilities and vectors, in place."""
    series = series_of(network)
    assert network.burgers is not None
    if network.crystal_frame is None or series.probability.size == 0:
        return
    ranking = series._original_probability
    if ranking is None:
        ranking = series.probability
    firsts = np.searchsorted(network.line_index, range(network.n_lines))
    of_lines = _weigh_verdicts(network, ranking[firsts])
    of_lines = _allow_for_record(network, of_lines).astype(np.float32)

    is_new = np.broadcast_to(is_changed, network.n_lines)[network.line_index]
    probability = np.where(is_new[:, None], of_lines[network.line_index], series.probability)
    network.series = replace(series, probability=probability, _original_probability=ranking)
    is_signed = of_lines.any(axis=1) & (of_lines.max(axis=1) >= min_signed_probability(network))
    signed = np.where(is_signed[:, None], series.candidates[of_lines.argmax(axis=1)], np.nan)
    is_new &= choices_of(series) != Choice.HAND
    network.burgers = np.where(is_new[:, None], signed[network.line_index], network.burgers)


def _weigh_verdicts(network: LineSet, ranking: np.ndarray) -> np.ndarray:
    """Return the probabilities (L, K) that follow from the verdicts and a `ranking` (L, K)."""
    series = series_of(network)
    assert network.crystal_frame is not None
    verdicts = undoubted_verdicts(network)
    by_hand = overruled(network) & series.reflections.any(axis=1)
    is_answered = by_hand.any(axis=1, keepdims=True)
    n_against = count_contradictions(series, verdicts, by_hand)
    is_possible = count_contradictions(series, verdicts_by_hand(network), by_hand) == 0
    is_possible &= ~find_hidden_vectors(network)
    is_allowed = is_possible & (n_against == 0)

    visibility = merge_tilts(series.reflections, verdicts, by_hand)
    is_shown = (visibility > 0).any(axis=1, keepdims=True)
    has_extinction = is_shown & (visibility < 0).any(axis=1, keepdims=True)
    is_usual = find_usual_vectors(series.candidates, network.crystal_frame)
    is_long = (measure_lengths_px(network) >= MIN_LONG_PX)[:, None] | is_answered
    is_loop = _find_loops(network)[:, None]
    unusual_odds = np.select([is_loop, is_long], [1.0, UNUSUAL_ODDS], SHORT_UNUSUAL_ODDS)
    prior = np.where(is_usual, 1.0, unusual_odds)

    # Without a depth, nothing but the energy ranks the vectors that remain.
    is_tested = is_shown & (np.count_nonzero(visibility, axis=1, keepdims=True) >= 2)
    of_depthless = TRUE_LINE_PROBABILITY * _normalise(prior * is_allowed * is_tested)
    limit = np.where(has_extinction | is_answered, 1.0, MAX_WITHOUT_EXTINCTION)
    likeliest = sum_signs(of_depthless, series.candidates).max(axis=1, keepdims=True)
    of_depthless *= limit / np.maximum(likeliest, limit)
    of_depthless = _allow_for_rivals(network, of_depthless, verdicts, by_hand)

    # The fit of scans has used all their contrast, so that only the user's verdicts are news.
    probability = ranking
    if not kind_of(network).has_views:
        probability = _lower_doubtful(network, ranking, verdicts) * is_possible
        is_left = is_allowed & is_usual
        has_one_left = is_left.sum(axis=1, keepdims=True) == 2  # b and -b
        is_clear = has_one_left & has_extinction & is_long & ~is_loop
        either = sum_signs(probability, series.candidates)
        of_left = np.max(either * is_left, axis=1, keepdims=True)
        of_others = np.max(either * ~is_left, axis=1, keepdims=True)
        is_clear &= of_others < np.maximum(of_left, MIN_OUTRANKING_PROBABILITY)
        # A hexagonal crystal has too many vectors for one extinction to outweigh the contrast.
        is_clear &= not network.crystal_frame.hexagonal
        probability = np.where(is_clear, _raise_vector(probability, is_left), probability)

    unranked = UNRANKED_PROBABILITY * prior
    weights = (ranking + unranked) * is_possible * MISJUDGED_ODDS**n_against
    total = np.maximum(ranking.sum(axis=1, keepdims=True), TRUE_LINE_PROBABILITY)
    probability = np.where(is_answered, total * _normalise(weights), probability)
    return np.where(find_depthless_lines(network)[:, None], of_depthless, probability)


def _find_loops(network: LineSet) -> np.ndarray:
    """Return which lines (L,) are loops or nearly closed; irradiation gives loops long vectors."""
    gaps = np.array([np.linalg.norm(line[-1] - line[0]) for line in network.lines])
    return np.isin(line_roles(network), LOOPS) | (gaps < MAX_GAP_FRACTION * network.line_lengths)


def _lower_doubtful(network: LineSet, ranking: np.ndarray, verdicts: np.ndarray) -> np.ndarray:
    """Return probabilities (L, K) that are lower for short lines, and against any verdict.

    The other vectors gain nothing: such a line is more often two lines than one with their b.
    """
    series = series_of(network)
    expected = tabulate_visibility(series.candidates, series.reflections)
    is_contradicted = (as_visibility(verdicts)[:, None] * expected < 0).any(axis=2)
    odds = np.where(is_contradicted, CONTRADICTED_ODDS, 1.0)
    if is_by_geometry(network):
        odds *= np.interp(measure_lengths_px(network), *ODDS_BY_LENGTH)[:, None]
    either = sum_signs(ranking, series.candidates)
    return ranking * odds / (1 - either + odds * either + 1e-12)


def _raise_vector(probability: np.ndarray, is_left: np.ndarray) -> np.ndarray:
    """Return probabilities (L, K) in which the ±b that `is_left` has `EXTINCTION_PROBABILITY`."""
    own = np.sum(probability * is_left, axis=1, keepdims=True)
    missing = np.maximum(EXTINCTION_PROBABILITY - own, 0)
    of_others = probability * (1 - missing / (1 - own + 1e-12))
    return np.where(is_left, probability + missing / 2, of_others)


def _allow_for_rivals(
    network: LineSet, probability: np.ndarray, verdicts: np.ndarray, by_hand: np.ndarray
) -> np.ndarray:
    """Return probabilities (L, K) that are halved where other indices exclude the favourite."""
    series = series_of(network)
    favourites = range(network.n_lines), probability.argmax(axis=1)
    is_disputed = np.zeros(network.n_lines, bool)
    for rival in np.reshape(SeriesMetadata(network).rival_g, (-1, *series.reflections.shape)):
        n_against = count_contradictions(replace(series, reflections=rival), verdicts, by_hand)
        is_disputed |= n_against[favourites] > 0
    return np.where(is_disputed[:, None], probability / 2, probability)


def _allow_for_record(network: LineSet, probability: np.ndarray) -> np.ndarray:
    """Return probabilities (L, K) that heed the doubts about the whole record."""
    series, frame, record = series_of(network), network.crystal_frame, SeriesMetadata(network)
    assert frame is not None
    g_dot_b = series.candidates @ series.reflections.T
    if frame.hexagonal:
        classes = name_classes(series.candidates, frame)
        if record.are_lines_threading:
            has_g = series.reflections.any(axis=1)
            verdicts = undoubted_verdicts(network)[:, has_g]
            probability = pool_classes(probability, classes, verdicts, g_dot_b.T[has_g])
        if is_by_geometry(network):
            probability = pool_basal_vectors(probability, classes, g_dot_b)
    if record.is_twin_open:  # only their glide planes part the vectors of equal g·b
        is_alike = np.isclose(g_dot_b[:, None], g_dot_b).all(axis=2)
        probability = probability @ (is_alike / is_alike.sum(axis=0))
    has_none = np.isin(line_roles(network), list(WITHOUT_VECTOR)) | fits_no_candidate(network)
    has_none |= record.are_indices_refuted
    is_possible = ~has_none[:, None] & ~find_hidden_vectors(network)
    return probability * is_possible * measure_credit(record.foreign_fraction)


def pool_basal_vectors(
    probability: np.ndarray, classes: np.ndarray, g_dot_b: np.ndarray
) -> np.ndarray:
    """Return probabilities (L, K) that are equal for <a> vectors of like signs of g·b.

    `g_dot_b` is (K, S). Such vectors have one glide plane, and the strength of their contrast
    parts them no better than chance.
    """
    is_basal = classes == "<a>"
    signs = np.sign(np.round(g_dot_b))
    is_alike = (signs[:, None] == signs).all(axis=2) & np.outer(is_basal, is_basal)
    np.fill_diagonal(is_alike, True)
    return probability @ (is_alike / is_alike.sum(axis=0))


def _normalise(weights: np.ndarray) -> np.ndarray:
    return weights / (weights.sum(axis=1, keepdims=True) + 1e-300)
