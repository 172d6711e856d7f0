"""Which lines and which recordings make the rows and the columns of the evidence."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.indices import is_positive
from hyperspy_stereo.lines.series.answers import list_answers
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.record import Series, choose_recordings, is_in_fields
from hyperspy_stereo.lines.series.verdicts import DOUBTED, EXTINCT, SHOWN, Verdict, line_verdicts

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

MAX_ARROW_DIFFERENCE_DEG = 15.0  # between recordings that share a column, and its arrow of g
MAX_COLUMNS_WITHOUT_G = 6
RESIDUAL_CLARITY = 0.3  # of a verdict, against a plain extinction
MIN_MERIT_FRACTION = 0.3  # of the best example; a rare vector does not excuse less
NEIGHBOURHOOD_PX = 16  # side of the cells of an image in which lines are neighbours


def check_indices(series: Series, indices: Sequence[int]) -> list[int]:
    """Return a user's choice of recordings as a list."""
    chosen = np.ravel(indices).tolist()
    count = len(series.steps)
    if not chosen or not all(type(index) is int and 0 <= index < count for index in chosen):
        raise ValueError(f"indices are whole numbers from 0 to {count - 1}; got {indices!r}.")
    return chosen


def group_columns(series: Series, indices: Sequence[int] | None = None) -> list[list[int]]:
    """Return the recordings of each column: those that share a g, or else one of the `indices`.

    Images without a known g prove no vector, and get columns only if there are no others.
    """
    if indices is None and not series.reflections.any():
        indices = choose_recordings(series.reflections, MAX_COLUMNS_WITHOUT_G)
    if indices is not None:
        return [[index] for index in check_indices(series, indices)]

    columns = []
    is_unplaced = np.any(series.reflections, axis=1)
    while is_unplaced.any():
        first = is_unplaced.argmax()
        has_same_g = (series.reflections == series.reflections[first]).all(axis=1)
        rotations = (series.azimuths - series.azimuths[first] + 180) % 360 - 180
        is_rotated = np.abs(rotations) > MAX_ARROW_DIFFERENCE_DEG
        members = np.flatnonzero(is_unplaced & has_same_g & ~is_rotated)
        columns.append(members.tolist())
        is_unplaced[members] = False
    return columns


def choose_typical(column: Sequence[int], verdicts: np.ndarray, by_hand: np.ndarray) -> int:
    """Return the recording of a column that has the median of one line's `verdicts` (S,).

    Verdicts that were given `by_hand` (S,) take precedence. Of two, the stronger contrast is taken,
    so that the choice never favours an extinction.
    """
    in_view = [index for index in column if verdicts[index] != Verdict.OUTSIDE] or column
    doubted = [index for index in column if verdicts[index] in DOUBTED] or in_view
    judged = [index for index in column if Verdict(verdicts[index]).is_judged] or doubted
    eligible = [index for index in judged if by_hand[index]] or judged
    ranked = sorted(eligible, key=lambda index: verdicts[index])
    return ranked[(len(ranked) - 1) // 2]


def choose_examples(network: LineSet, max_count: int) -> list[int]:
    """Return long, free lines that most recordings can judge, with different vectors if possible.

    Lines without a vector come last, and need an extinction unless there are no other lines.
    Lines with a doubted verdict come after those.
    """
    verdicts = line_verdicts(network)
    is_judged = np.isin(verdicts, SHOWN + EXTINCT)
    clarity = np.where(verdicts == Verdict.RESIDUAL, RESIDUAL_CLARITY, is_judged).mean(axis=1)
    clarity *= np.nan_to_num([answer.probability for answer in list_answers(network)], nan=1)
    lengths = network.line_lengths
    long_enough = np.quantile(lengths, 0.75)
    merits = clarity**2 * _measure_free_fraction(network) * np.minimum(lengths, long_enough)
    is_contradicted = np.isin(verdicts, DOUBTED).any(axis=1)
    first_points = np.searchsorted(network.line_index, range(network.n_lines))
    vectors = np.nan_to_num(vectors_up_to_sign(network, first_points))
    ranked = np.argsort(-merits, kind="stable")
    has_vector = vectors.any(axis=1)
    vanishes = np.isin(verdicts, EXTINCT).any(axis=1) & np.isin(verdicts, SHOWN).any(axis=1)
    is_telling = has_vector | vanishes
    if is_telling.any():
        ranked = ranked[is_telling[ranked]]

    n_with_vector: Counter[tuple] = Counter()
    n_better_alike = []
    for uvw in vectors[ranked]:
        unsigned = tuple(uvw if is_positive(uvw) else -uvw)
        n_better_alike.append(n_with_vector[unsigned])
        n_with_vector[unsigned] += 1
    is_poor = (merits < MIN_MERIT_FRACTION * merits[ranked].max()) | ~vanishes
    order = np.lexsort(
        [np.array(n_better_alike), ~has_vector[ranked], is_poor[ranked], is_contradicted[ranked]]
    )
    return sorted(ranked[order[:max_count]].tolist())


def _measure_free_fraction(network: LineSet) -> np.ndarray:
    """Return the mean fraction (n_lines,) of each line that is in view and has no neighbour."""
    series = network.series
    assert series is not None
    is_free = []
    for positions, shape in zip(series.positions.swapaxes(0, 1), series.shapes, strict=True):
        column, row = (positions // NEIGHBOURHOOD_PX).T
        cell = np.unique(row * shape[1] + column, return_inverse=True)[1]
        line_and_cell = np.unique(cell * network.n_lines + network.line_index)
        n_lines_in_cell = np.bincount(line_and_cell // network.n_lines)
        is_inside = is_in_fields(positions[:, None], shape[None])
        is_free.append(is_inside & (n_lines_in_cell[cell] == 1))
    n_free_points = np.bincount(network.line_index, np.mean(is_free, axis=0))
    return n_free_points / np.bincount(network.line_index)
