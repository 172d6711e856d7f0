"""How each recording of a series shows each line, and the Burgers vectors that this allows."""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.indices import is_positive
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.record import NO_VERDICT, Series, is_in_each_field, series_of
from hyperspy_stereo.lines.series.unplaced import find_placed_images

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

MIN_VISIBLE_G_DOT_B = 0.4
# Mean probabilities of a line, by which scans and the results of version 0.6 are judged.
MIN_DETECTED_VISIBLE = 0.5
MIN_DETECTED_RESIDUAL = 0.2
MIN_JUDGED_FRACTION = 0.25  # of such a line that a recording contains, clear of other lines
MIN_INSIDE_FRACTION = 0.5  # of such a line that is overlapped, and not out of view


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

    @property
    def label(self) -> str:
        """The words for it in tables and figures."""
        return "not in view" if self is Verdict.OUTSIDE else self.name.lower().replace("_", " ")

    @property
    def is_judged(self) -> bool:
        """Whether it says anything about g·b."""
        return self in SHOWN or self in EXTINCT


SHOWN = Verdict.STRONG, Verdict.VISIBLE
EXTINCT = Verdict.RESIDUAL, Verdict.INVISIBLE


def line_verdicts(network: LineSet) -> np.ndarray:
    """Return the `Verdict` (n_lines, S) of each line in each recording, with those by hand."""
    by_hand = verdicts_by_hand(network)
    return np.where(by_hand == NO_VERDICT, measured_verdicts(network), by_hand)


def read_visibility(network: LineSet) -> np.ndarray:
    """Return 1 (n_lines, S) where an image shows a line, -1 where it does not, and else 0.

    Verdicts are unclear where images of one g disagree, so the detector decides there.
    """
    verdicts = line_verdicts(network)
    detected = series_of(network).visibility
    starts = np.searchsorted(network.line_index, range(network.n_lines))
    n_inside = np.add.reduceat(np.isfinite(detected), starts, dtype=int)
    means = np.add.reduceat(np.nan_to_num(detected), starts, dtype=float) / n_inside.clip(1)
    is_unclear = verdicts == Verdict.UNCLEAR
    is_shown = np.isin(verdicts, SHOWN) | (is_unclear & (means >= MIN_DETECTED_VISIBLE))
    is_hidden = np.isin(verdicts, EXTINCT) | (is_unclear & (means < MIN_DETECTED_RESIDUAL))
    return is_shown.astype(int) - is_hidden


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


def remaining_vectors(network: LineSet, line: int) -> np.ndarray:
    """Return one sign (n, 3) of the vectors that a line's verdicts allow, the likeliest first."""
    series = series_of(network, "contrast_table")
    is_allowed = find_allowed_vectors(network)[line]
    probability = series.probability[np.searchsorted(network.line_index, line)]
    order = np.argsort(-probability, kind="stable")
    ranked = series.candidates[order[is_allowed[order]]]
    unsigned = dict.fromkeys(tuple(uvw if is_positive(uvw) else 0.0 - uvw) for uvw in ranked)
    return np.reshape(list(unsigned), (-1, 3))


def fits_no_candidate(network: LineSet) -> np.ndarray:
    """Return which lines (n_lines,) have no vector because their contrast contradicts them all."""
    series = series_of(network, "contrast_table")
    firsts = np.searchsorted(network.line_index, range(network.n_lines))
    by_hand = overruled(network) & series.reflections.any(axis=1)
    as_measured = False if series._is_foreign is None else series._is_foreign[firsts] > 0
    is_contradicted = count_contradictions(series, line_verdicts(network), by_hand).all(axis=1)
    return np.where(by_hand.any(axis=1), is_contradicted, as_measured)


def count_contradictions(series: Series, verdicts: np.ndarray, by_hand: np.ndarray) -> np.ndarray:
    """Return how many reflections (L, K) speak against each candidate, by `verdicts` (L, S).

    A reflection speaks if all its judged images agree. Those marked `by_hand` silence the others.
    """
    counts = np.zeros((len(verdicts), len(series.candidates)), int)
    reads_shown = np.isin(verdicts, SHOWN)
    reads_extinct = np.isin(verdicts, EXTINCT)
    for shows, is_member in zip(
        *group_reflections(series.reflections, series.candidates), strict=True
    ):
        is_decisive = is_member & (reads_shown | reads_extinct) & by_hand
        is_heard = np.where(is_decisive.any(axis=1, keepdims=True), is_decisive, is_member)
        is_shown = (is_heard & reads_shown).any(axis=1, keepdims=True)
        is_extinct = (is_heard & reads_extinct).any(axis=1, keepdims=True)
        counts += (is_shown != is_extinct) & (is_shown != shows)
    return counts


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
