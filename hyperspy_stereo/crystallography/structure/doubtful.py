"""Which lines of a series may be false, which of their vectors may be wrong, and why.

A vector that is merely undecided is not doubtful, as nothing is claimed of it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.lines.series.depthless import find_depthless_lines
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.nodes import find_open_nodes
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.record import (
    Choice,
    choices_of,
    is_in_each_field,
    scan_names,
    series_of,
)
from hyperspy_stereo.lines.series.unplaced import find_unplaced_lines
from hyperspy_stereo.lines.series.verdicts import (
    EXTINCT,
    SHOWN,
    count_contradictions,
    fits_no_candidate,
    overruled,
    undoubted_verdicts,
)

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

MIN_CONFIDENCE = 0.7  # mean along a line
MIN_VECTOR_PROBABILITY = 0.65  # of b and -b together
MIN_TOTAL_PROBABILITY = 0.3  # of all candidates together
MAX_G_DOT_B_ERROR = 0.5
MIN_SHARING_FRACTION = 0.5  # of the recordings, that contain a point which can be checked
OF_LINE = "the line"  # begins a doubt that concerns more than the vector


def find_doubtful_lines(network: LineSet) -> dict[int, str]:
    """Return the reasons by the index of each line, first where most length is at stake."""
    of_lines = _collect(_doubt_lines(network))
    of_vectors = _collect(_doubt_vectors(network))
    lengths = network.line_lengths
    at_stake = lengths * _measure_shared_fractions(network)
    texts = {}
    for line in sorted(of_lines | of_vectors, key=lambda n: (-at_stake[n], -lengths[n])):
        parts = [f"{OF_LINE} {of_lines[line]}"] if line in of_lines else []
        parts += [f"the vector {of_vectors[line]}"] if line in of_vectors else []
        texts[line] = "; ".join(parts)
    return texts


def _measure_shared_fractions(network: LineSet) -> np.ndarray:
    """Return the fraction of each line that enough recordings contain to check it."""
    series = series_of(network, "contrast_table")
    is_inside = is_in_each_field(series.positions, series.shapes)
    is_shared = is_inside.mean(axis=1) >= MIN_SHARING_FRACTION
    return np.array([part.mean() for part in network.split_by_line(is_shared)])


def _doubt_lines(network: LineSet) -> Iterator[tuple[int, str]]:
    """Yield each line that may be false or at a wrong depth, with a reason."""
    kind = kind_of(network)
    verdicts = undoubted_verdicts(network)
    is_depthless = find_depthless_lines(network)
    n_shown = np.isin(verdicts, SHOWN).sum(axis=1)
    n_extinct = np.isin(verdicts, EXTINCT).sum(axis=1)
    for line in np.flatnonzero(find_unplaced_lines(network)).tolist():
        yield line, "is seen only in an image that is not registered"
    for line, confidence in enumerate(network.split_by_line(network.confidence)):
        if confidence.mean() < MIN_CONFIDENCE:
            yield line, f"has a confidence of only {confidence.mean():.2f}"
        if n_extinct[line] and n_shown[line] == 0:
            yield line, f"is clearly seen in no {kind.noun}"
        elif n_extinct[line] and n_shown[line] == 1 and not (kind.has_views or is_depthless[line]):
            yield line, "is clearly seen in only one image"


def _doubt_vectors(network: LineSet) -> Iterator[tuple[int, str]]:
    """Yield each line whose vector may be wrong, or which no vector suits, with a reason."""
    series = series_of(network, "contrast_table")
    assert network.burgers is not None
    firsts = _first_points(network)
    probability = series.probability[firsts]
    is_fitted = choices_of(series)[firsts] == Choice.FIT
    total = probability.sum(axis=1)  # 0 for small loops, and for lines that were just corrected
    is_unexplained = is_fitted & (total > 0) & (total < MIN_TOTAL_PROBABILITY)
    for line in np.flatnonzero(fits_no_candidate(network) | is_unexplained).tolist():
        yield line, "may be none of the candidates"

    vectors = vectors_up_to_sign(network, firsts)[:, None]
    is_given = np.isclose(vectors, series.candidates).all(axis=2)
    is_given |= np.isclose(vectors, -series.candidates).all(axis=2)
    n_against = count_contradictions(series, undoubted_verdicts(network), overruled(network))
    for line in np.flatnonzero(is_given.any(axis=1)).tolist():
        certainty = probability[line] @ is_given[line]
        if is_fitted[line] and certainty < MIN_VECTOR_PROBABILITY:
            yield line, f"is only {certainty:.0%} probable"
        if n_against[line] @ is_given[line]:
            yield line, "contradicts the invisibility criterion"

    errors = np.abs(network.burgers[firsts] @ series.reflections.T - series.g_dot_b[firsts])
    names = scan_names(network)
    for line, scan in np.argwhere(errors > MAX_G_DOT_B_ERROR).tolist():
        yield line, f"contradicts the g·b measured under {names[scan]}"
    for node in find_open_nodes(network):
        if node.n_branches > 2 and np.isfinite(node.excess(network.burgers)).all():
            for line in np.unique(network.line_index[node.points]).tolist():
                yield line, "is not conserved at a junction"


def _first_points(network: LineSet) -> np.ndarray:
    return np.searchsorted(network.line_index, range(network.n_lines))


def _collect(doubts: Iterator[tuple[int, str]]) -> dict[int, str]:
    """Return all distinct reasons of each line as one phrase."""
    reasons = defaultdict(list)
    for line, reason in dict.fromkeys(doubts):
        reasons[line].append(reason)
    return {line: ", and ".join(phrases) for line, phrases in reasons.items()}
