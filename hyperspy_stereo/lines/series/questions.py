"""Which visibility, judged by eye, would narrow the vectors of each line most."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from scipy.special import entr

from hyperspy_stereo.lines.record.labels import list_named_lines
from hyperspy_stereo.lines.series.answers import list_answers
from hyperspy_stereo.lines.series.depthless import find_depthless_lines
from hyperspy_stereo.lines.series.findings import Role, line_roles
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.partials import find_confirmed_partials
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.lines.series.unplaced import find_placed_images
from hyperspy_stereo.lines.series.verdicts import (
    EXTINCT,
    MIN_VISIBLE_G_DOT_B,
    SHOWN,
    Verdict,
    count_contradictions,
    find_allowed_vectors,
    find_hidden_vectors,
    group_reflections,
    line_verdicts,
    overruled,
)

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

MIN_BITS = 0.2  # of an answer that is worth a question; it is then 97 % certain beforehand
FIT_WEIGHT = 0.8  # of the fitted probabilities of a line with a depth, beside equal ones
# The worth of a second look at a verdict without which a vector would fit, in bits:
CONFLICT_BITS = {Verdict.RESIDUAL: 1.0, Verdict.INVISIBLE: 0.8, Verdict.VISIBLE: 0.6}
# The worth of confirming a verdict, where further images would exclude nothing:
CONFIRMED_EXTINCTION_BITS = 0.3
CONFIRMED_OTHER_BITS = 0.2
LONG_LINE_QUANTILE = 0.95  # of the lengths, from which a longer line is no more important


class OpenVerdict(NamedTuple):
    """The indices of a `line` and an `image`, and the `bits` that its verdict there would give."""

    line: int
    image: int
    bits: float


def list_open_verdicts(network: LineSet) -> list[OpenVerdict]:
    """Return the most telling image of each line that has one.

    Named lines come first. The others are ranked by the information, and by their clear length.
    """
    series = series_of(network, "inspect")
    is_refuted = SeriesMetadata(network).are_indices_refuted
    if network.n_lines == 0 or len(series.candidates) == 0 or is_refuted:
        return []
    verdicts = line_verdicts(network)
    is_allowed = find_allowed_vectors(network)
    of_unjudged = _expect_information(network, verdicts, is_allowed)
    of_conflicts = _rate_conflicts(network, verdicts)
    bits = np.where(is_allowed.any(axis=1, keepdims=True), of_unjudged, of_conflicts)
    bits = np.maximum(bits, _rate_confirmations(network, verdicts))
    bits *= (verdicts != Verdict.OUTSIDE) & ~overruled(network)
    bits *= find_placed_images(network) & series.reflections.any(axis=1)
    bits[_find_settled_lines(network)] = 0

    lengths = network.line_lengths
    clear_lengths = np.minimum(lengths, np.quantile(lengths, LONG_LINE_QUANTILE))
    clear_lengths *= [part.mean() for part in network.split_by_line(network.confidence)]
    ranked = np.argsort(-bits.max(axis=1) * clear_lengths, kind="stable").tolist()
    return [
        OpenVerdict(line, int(bits[line].argmax()), float(bits[line].max()))
        for line in dict.fromkeys([*list_named_lines(network), *ranked])
        if bits[line].max() >= MIN_BITS
    ]


def find_clearest_images(network: LineSet) -> np.ndarray:
    """Return the index (n_lines,) of the image in which most of each line is detected."""
    detected = network.split_by_line(np.nan_to_num(series_of(network, "inspect").visibility))
    return np.array([along_line.sum(axis=0).argmax() for along_line in detected], int)


def find_clearest_image(network: LineSet, line: int, besides: int) -> int:
    """Return the index of the image, besides a given one, in which most of a line is detected."""
    detected = np.nansum(series_of(network, "inspect").visibility[network.line_index == line], 0)
    detected[besides] = -1
    return int(detected.argmax())


def _find_settled_lines(network: LineSet) -> np.ndarray:
    """Return which lines (n_lines,) have their vector, or can have no perfect one."""
    firsts = np.searchsorted(network.line_index, range(network.n_lines))
    has_vector = np.isfinite(vectors_up_to_sign(network, firsts)[:, 0])
    return has_vector | (line_roles(network) == Role.OTHER_GRAIN) | find_confirmed_partials(network)


def _expect_information(
    network: LineSet, verdicts: np.ndarray, is_allowed: np.ndarray
) -> np.ndarray:
    """Return the entropy (n_lines, S) of each visibility, in bits."""
    series = series_of(network, "inspect")
    shows = np.abs(series.reflections @ series.candidates.T) > MIN_VISIBLE_G_DOT_B
    by_reflection, _ = group_reflections(series.reflections, series.candidates)
    n_alike = np.all(by_reflection[:, :, None] == by_reflection[:, None], axis=0).sum(axis=0)
    weights = is_allowed / n_alike  # all patterns of extinction are equally likely
    # What no image is known to show may be no dislocation, which is one pattern more.
    n_patterns = weights.sum(axis=1) + ~np.isin(verdicts, SHOWN).any(axis=1)
    weights /= np.maximum(n_patterns, 1)[:, None]

    fitted = series.probability[np.searchsorted(network.line_index, range(network.n_lines))]
    fitted = fitted * is_allowed
    is_fitted = fitted.any(axis=1) & ~find_depthless_lines(network)
    relative = fitted[is_fitted] / fitted[is_fitted].sum(axis=1, keepdims=True)
    weights[is_fitted] += FIT_WEIGHT * (relative - weights[is_fitted])
    visible = (weights @ shows.T).clip(0, 1)
    return np.asarray(entr(visible) + entr(1 - visible)) / np.log(2)


def _rate_confirmations(network: LineSet, verdicts: np.ndarray) -> np.ndarray:
    """Return the worth (n_lines, S) of verdicts that are too unsure for a vector or a set.

    A named line is meant for a paper, so that its extinctions are confirmed in any case.
    """
    series, answers = series_of(network, "inspect"), list_answers(network)
    is_extinct = np.isin(verdicts, EXTINCT)
    is_unsure = np.array([len(answer.vectors) <= 1 for answer in answers]) & is_extinct.any(axis=1)
    bits = (
        np.where(is_extinct, CONFIRMED_EXTINCTION_BITS, CONFIRMED_OTHER_BITS) * is_unsure[:, None]
    )
    for line in list_named_lines(network):
        shows = np.abs(answers[line].vectors @ series.reflections.T) > MIN_VISIBLE_G_DOT_B
        bits[line, ~shows.any(axis=0)] = CONFIRMED_EXTINCTION_BITS
    return bits


def _rate_conflicts(network: LineSet, verdicts: np.ndarray) -> np.ndarray:
    """Return the worth (n_lines, S) of each verdict that alone keeps a line from any vector."""
    series = series_of(network, "inspect")
    can_be_seen, by_hand = ~find_hidden_vectors(network), overruled(network)
    bits = np.select(
        [verdicts == each for each in CONFLICT_BITS], list(CONFLICT_BITS.values()), 0.0
    )
    for is_member in group_reflections(series.reflections, series.candidates)[1]:
        others = np.where(is_member & ~by_hand, Verdict.UNCLEAR, verdicts)
        would_fit = (count_contradictions(series, others, by_hand) == 0) @ can_be_seen
        bits[:, is_member] *= would_fit[:, None]
    return bits
