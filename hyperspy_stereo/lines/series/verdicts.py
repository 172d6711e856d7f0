"""How each recording of a series shows each line, and the Burgers vectors that this allows."""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.indices import is_positive
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.open_signs import match_up_to_sign, vectors_up_to_sign
from hyperspy_stereo.lines.series.partials import measure_working_pixel
from hyperspy_stereo.lines.series.record import (
    NO_VERDICT,
    Series,
    fitted_pixel_size,
    is_in_each_field,
    series_of,
)
from hyperspy_stereo.lines.series.unplaced import find_placed_images

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

MIN_VISIBLE_G_DOT_B = 0.4
MIN_LONG_PX = 40.0  # working pixels, in which a line is about five wide
# Mean probabilities of a line, by which scans and the results of version 0.6 are judged.
MIN_DETECTED_VISIBLE = 0.5
MIN_DETECTED_RESIDUAL = 0.2
MIN_JUDGED_FRACTION = 0.25  # of such a line that a recording contains, clear of other lines
MIN_INSIDE_FRACTION = 0.5  # of such a line that is overlapped, and not out of view
MIN_DOUBTING_FRACTION = 0.08  # of an undecided line's probability, that contradicts a verdict


class Verdict(IntEnum):
    """How a recording shows a line, compared with the lines around it."""

    STRONG = 0
    VISIBLE = 1
    RESIDUAL = 2
    INVISIBLE = 3
    OVERLAPPED = 4
    OUTSIDE = 5
    BEND_CONTOUR = 6
    FAINT_AREA = 7
    UNCLEAR = 8
    DOUBTED_VISIBLE = 9
    DOUBTED_INVISIBLE = 10

    @property
    def label(self) -> str:
        """The words for it in tables and figures."""
        return LABELS.get(self, self.name.lower().replace("_", " "))

    @property
    def is_judged(self) -> bool:
        """Whether it says anything about g·b."""
        return self in SHOWN or self in EXTINCT


SHOWN = Verdict.STRONG, Verdict.VISIBLE
EXTINCT = Verdict.RESIDUAL, Verdict.INVISIBLE
DOUBTED = Verdict.DOUBTED_VISIBLE, Verdict.DOUBTED_INVISIBLE
LABELS = {
    Verdict.OUTSIDE: "not in view",
    Verdict.DOUBTED_VISIBLE: "visible?",
    Verdict.DOUBTED_INVISIBLE: "invisible?",
}


def line_verdicts(network: LineSet) -> np.ndarray:
    """Return the `Verdict` (n_lines, S) of each line in each recording, as all tables show it.

    A verdict is doubted if it contradicts the line's vector. For an undecided line, it is doubted
    if it contradicts the favourite, or other vectors that are probable together.
    """
    series = series_of(network, "contrast_table")
    verdicts = undoubted_verdicts(network)
    if len(series.candidates) == 0:
        return verdicts
    firsts = np.searchsorted(network.line_index, range(network.n_lines))
    probability = series.probability[firsts]
    shows = tabulate_visibility(series.candidates, series.reflections)
    if_shown = probability @ (shows > 0)
    if_hidden = probability @ (shows < 0)
    visibility = as_visibility(verdicts)
    against = np.where(visibility > 0, if_hidden, if_shown)
    is_outweighed = against > MIN_DOUBTING_FRACTION * (if_shown + if_hidden)

    vectors = vectors_up_to_sign(network, firsts)
    is_undecided = np.isnan(vectors[:, :1]) & probability.any(axis=1, keepdims=True)
    favourites = series.candidates[sum_signs(probability, series.candidates).argmax(axis=1)]
    expected = tabulate_visibility(np.where(is_undecided, favourites, vectors), series.reflections)
    is_doubted = (visibility * expected < 0) | (is_undecided & is_outweighed)
    return np.select(
        [is_doubted & (visibility > 0), is_doubted & (visibility < 0)], DOUBTED, verdicts
    )


def undoubted_verdicts(network: LineSet) -> np.ndarray:
    """Return the verdicts (n_lines, S) with those by hand, before any vector has doubted them."""
    by_hand = verdicts_by_hand(network)
    return np.where(by_hand == NO_VERDICT, measured_verdicts(network), by_hand)


def as_visibility(verdicts: np.ndarray) -> np.ndarray:
    """Return 1 for the verdicts that show a line, -1 for extinctions, and 0 for all others."""
    return np.isin(verdicts, SHOWN).astype(int) - np.isin(verdicts, EXTINCT)


def tabulate_visibility(uvw: np.ndarray, reflections: np.ndarray) -> np.ndarray:
    """Return 1 (K, S) where a g shows a vector, -1 where g·b is 0, and 0 if either is unknown."""
    g_dot_b = np.abs(uvw @ reflections.T)
    is_hidden = (g_dot_b < MIN_VISIBLE_G_DOT_B) & reflections.any(axis=1)
    return (g_dot_b > MIN_VISIBLE_G_DOT_B).astype(int) - is_hidden


def sum_signs(probability: np.ndarray, uvw: np.ndarray) -> np.ndarray:
    """Return for each of the vectors (K, 3) the probability (L, K) of b and -b together."""
    return probability @ match_up_to_sign(uvw, uvw)


def measure_lengths_px(network: LineSet) -> np.ndarray:
    """Return the length (n_lines,) of each line in the pixels in which it was detected."""
    if SeriesMetadata(network).working_pixel_nm is None:
        return network.line_lengths / fitted_pixel_size(network)
    return network.line_lengths / network.pixel_size / measure_working_pixel(network)


def read_clear_visibility(network: LineSet) -> np.ndarray:
    """Return `as_visibility` (n_lines, S) of the long lines; short ones err too often.

    Verdicts are unclear where images of one g disagree, so the detector decides there.
    """
    verdicts = undoubted_verdicts(network)
    series = series_of(network)
    # By the median, since other lines are detected where they cross an extinct one.
    of_lines = network.split_by_line(series.visibility)
    medians = [np.ma.median(np.ma.masked_invalid(each), axis=0).filled(np.nan) for each in of_lines]
    detected = np.reshape(medians, verdicts.shape)
    is_shown, is_extinct = detected >= MIN_DETECTED_VISIBLE, detected < MIN_DETECTED_RESIDUAL
    by_detector = is_shown.astype(int) - is_extinct
    _, members = group_reflections(series.reflections, series.candidates)
    is_repeated = members[members.sum(axis=1) > 1].any(axis=0)
    is_disputed = is_repeated & np.isin(verdicts, (Verdict.UNCLEAR, Verdict.OVERLAPPED))
    visibility = np.where(is_disputed, by_detector, as_visibility(verdicts))
    return visibility * (measure_lengths_px(network) >= MIN_LONG_PX)[:, None]


def overruled(network: LineSet) -> np.ndarray:
    """Return which verdicts (n_lines, S) were given by hand."""
    return verdicts_by_hand(network) != NO_VERDICT


def verdicts_by_hand(network: LineSet) -> np.ndarray:
    """Return the verdicts (n_lines, S) that the user gave; elsewhere `NO_VERDICT`."""
    return _prevailing(network, series_of(network, "contrast_table")._verdicts_by_hand)


def measured_verdicts(network: LineSet) -> np.ndarray:
    """Return the verdicts (n_lines, S) before any was overruled."""
    series = series_of(network, "contrast_table")
    verdicts = _prevailing(network, series._verdicts)
    is_missing = verdicts == NO_VERDICT
    if is_missing.any():
        verdicts[is_missing] = _judge_by_detector(network)[is_missing]
    return verdicts


def fits_no_candidate(network: LineSet) -> np.ndarray:
    """Return which lines (n_lines,) have no vector because their contrast contradicts them all."""
    series = series_of(network, "contrast_table")
    firsts = np.searchsorted(network.line_index, range(network.n_lines))
    by_hand = overruled(network) & series.reflections.any(axis=1)
    as_measured = False if series._is_foreign is None else series._is_foreign[firsts] > 0
    is_contradicted = count_contradictions(series, undoubted_verdicts(network), by_hand).all(axis=1)
    return np.where(by_hand.any(axis=1), is_contradicted, as_measured)


def merge_tilts(reflections: np.ndarray, verdicts: np.ndarray, by_hand: np.ndarray) -> np.ndarray:
    """Return `as_visibility` (L, R) under each known ±g of `group_reflections`.

    A reflection speaks if all its judged images agree. Those marked `by_hand` silence the others.
    """
    _, members = group_reflections(reflections, np.zeros((0, 3)))
    visibility = as_visibility(verdicts)
    is_decisive = by_hand & (visibility != 0)
    is_silenced = (is_decisive @ members.T @ members) & ~is_decisive
    heard = visibility * ~is_silenced
    return ((heard > 0) @ members.T).astype(int) - (heard < 0) @ members.T


def count_contradictions(series: Series, verdicts: np.ndarray, by_hand: np.ndarray) -> np.ndarray:
    """Return how many reflections (L, K) speak against each candidate, by `verdicts` (L, S)."""
    shows, _ = group_reflections(series.reflections, series.candidates)
    visibility = merge_tilts(series.reflections, verdicts, by_hand)
    return (visibility > 0).astype(int) @ ~shows + (visibility < 0).astype(int) @ shows


def find_hidden_vectors(network: LineSet) -> np.ndarray:
    """Return which candidates (K,) are invisible in all registered images of a series.

    Scans hide none, since their fit includes the residual contrast at g·b = 0.
    """
    series = series_of(network, "contrast_table")
    if kind_of(network).has_views:
        return np.zeros(len(series.candidates), bool)
    shows, _ = group_reflections(series.reflections[find_placed_images(network)], series.candidates)
    return np.asarray(~shows.any(axis=0))


def find_allowed_vectors(network: LineSet) -> np.ndarray:
    """Return which candidates (n_lines, K) can be seen, and agree with each line's verdicts."""
    series = series_of(network, "contrast_table")
    n_against = count_contradictions(series, line_verdicts(network), overruled(network))
    return (n_against == 0) & ~find_hidden_vectors(network)


def group_reflections(reflections: np.ndarray, uvw: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return which vectors (R, K) each known ±g shows, and which recordings (R, S) have that ±g."""
    unsigned = np.array([hkl if is_positive(hkl) else -hkl for hkl in reflections])
    distinct = np.unique(unsigned[unsigned.any(axis=1)], axis=0)
    shows = np.abs(distinct @ uvw.T) > MIN_VISIBLE_G_DOT_B
    return shows, (distinct[:, None] == unsigned).all(axis=2)


def _prevailing(network: LineSet, of_points: np.ndarray | None) -> np.ndarray:
    """Return the commonest verdict (n_lines, S) among the points of each line that have one."""
    if of_points is None or network.n_lines == 0:
        n_scans = len(series_of(network, "contrast_table").steps)
        return np.full((network.n_lines, n_scans), NO_VERDICT)
    starts = np.searchsorted(network.line_index, range(network.n_lines))
    verdicts = of_points[starts].astype(int)
    differs = of_points != of_points[starts].take(network.line_index, axis=0)
    points, scans = np.unravel_index(np.flatnonzero(differs), differs.shape)
    for line, scan in set(zip(network.line_index[points], scans, strict=True)):
        votes = np.bincount(of_points[network.line_index == line, scan])
        verdicts[line, scan] = votes[: len(Verdict)].argmax()
    return verdicts


def _judge_by_detector(network: LineSet) -> np.ndarray:
    """Return verdicts (n_lines, S) from the ``visibility`` and ``g_dot_b`` of each recording."""
    series = series_of(network, "contrast_table")
    starts = np.searchsorted(network.line_index, range(network.n_lines))
    sizes = np.bincount(network.line_index)[:, None]

    def average(values: np.ndarray) -> np.ndarray:
        return np.add.reduceat(values, starts, dtype=np.float32) / sizes

    is_in_view = average(is_in_each_field(series.positions, series.shapes)) >= MIN_INSIDE_FRACTION
    judged = average(np.isfinite(series.visibility))
    detected = average(np.fmax(series.visibility, 0)) / judged.clip(MIN_JUDGED_FRACTION)
    is_extinct = average(series.g_dot_b == 0) > 0.5
    is_shown = (average(np.abs(series.g_dot_b) > 0) > 0.5) | (detected >= MIN_DETECTED_VISIBLE)
    is_hidden = judged < MIN_JUDGED_FRACTION
    conditions = {
        Verdict.OVERLAPPED: is_hidden & is_in_view & kind_of(network).has_views,
        Verdict.OUTSIDE: is_hidden,
        Verdict.INVISIBLE: detected < MIN_DETECTED_RESIDUAL,
        Verdict.VISIBLE: is_shown & ~is_extinct,
    }
    return np.select(list(conditions.values()), list(conditions), Verdict.RESIDUAL)
