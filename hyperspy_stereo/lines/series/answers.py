"""What is decided about the Burgers vector of each line: one vector, a set, or a class."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from scipy.spatial.distance import cdist

from hyperspy_stereo.crystal.indices import is_positive
from hyperspy_stereo.lines.series.depthless import find_depthless_lines
from hyperspy_stereo.lines.series.findings import LOOPS, line_roles
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.open_signs import (
    MAX_INDEX_ERROR,
    unsigned_label,
    vectors_up_to_sign,
)
from hyperspy_stereo.lines.series.record import Choice, choices_of, series_of
from hyperspy_stereo.lines.series.verdicts import (
    EXTINCT,
    MIN_VISIBLE_G_DOT_B,
    SHOWN,
    find_allowed_vectors,
    fits_no_candidate,
    line_verdicts,
)

if TYPE_CHECKING:
    from hyperspy_stereo.crystal.frame import CrystalFrame
    from hyperspy_stereo.lines.line_set import LineSet

# Probabilities among the candidates, for a line that is one true dislocation:
MIN_SET_PROBABILITY = 0.95
MIN_DEPTHLESS_SET_PROBABILITY = 0.9  # extinctions alone are less sure of themselves
MIN_CLASS_PROBABILITY = 0.75
RELIABILITY = 0.96  # of a set or a class that has no rival
SET_RELIABILITY_OF_SCANS = 0.95  # their sets are right no more often than their best vectors
TIE_RATIO = 0.5  # a set includes all vectors that are so probable against its last one
SAME_LENGTH = 1e-4  # relative, of the vectors of one class
HEXAGONAL_CLASSES = {(1, 0, 0): "<a>", (0, 0, 1): "<c>", (1, 0, 1): "<c+a>"}
UNDECIDED = "undecided"
BY_EXTINCTIONS = "extinctions"
BY_BOTH = "extinctions and contrast"
BY_CONTRAST = "strength and side of contrast"
BY_HABIT = "plane and visibility of the loop"


class Answer(NamedTuple):
    """What is decided for one line.

    Attributes
    ----------
    vectors : (n, 3) ndarray
        One sign of each remaining vector, the likeliest first; empty if nothing is decided.
    probability : float
        Probability that the vector is one of them.
    vector_class : str
        Name of the class of the vector, or "" if that is open.
    class_probability : float
        Probability of that class.
    basis : str
        What has excluded the other vectors.
    """

    vectors: np.ndarray = np.zeros((0, 3))
    probability: float = np.nan
    vector_class: str = ""
    class_probability: float = np.nan
    basis: str = ""


def list_answers(network: LineSet) -> list[Answer]:
    """Return the answer for each line of a series."""
    series, frame = series_of(network, "class_table"), network.crystal_frame
    answers = [Answer()] * network.n_lines
    if frame is None or len(series.candidates) == 0:
        return answers
    positive = [index for index, each in enumerate(series.candidates) if is_positive(each)]
    uvw = series.candidates[positive]
    classes = name_classes(uvw, frame)
    firsts = np.searchsorted(network.line_index, range(network.n_lines))
    probability = series.probability[firsts] @ match_up_to_sign(series.candidates, uvw)
    probability[fits_no_candidate(network)] = 0
    is_given = match_up_to_sign(vectors_up_to_sign(network, firsts), uvw)
    choices = choices_of(series)[firsts]

    verdicts = line_verdicts(network)
    is_allowed = find_allowed_vectors(network)[:, positive]
    is_hidden = np.abs(uvw @ series.reflections.T) < MIN_VISIBLE_G_DOT_B
    is_extinct = np.isin(verdicts, EXTINCT) & series.reflections.any(axis=1)
    has_extinction = is_extinct @ is_hidden.T
    is_depthless = find_depthless_lines(network)
    roles = line_roles(network)
    set_reliability = SET_RELIABILITY_OF_SCANS if kind_of(network).has_views else RELIABILITY

    for line in np.flatnonzero(probability.any(axis=1) | is_given.any(axis=1)):
        chosen = np.flatnonzero(is_given[line])
        if choices[line] != Choice.FIT and len(chosen):
            basis = Choice(choices[line]).name.lower()
            answers[line] = Answer(uvw[chosen], vector_class=str(classes[chosen[0]]), basis=basis)
            continue
        relative = probability[line] / (probability[line].sum() + 1e-12)
        of_class = relative @ (classes[:, None] == classes)
        if len(chosen):
            of_set = probability[line, chosen[0]]
            in_class = chosen[0]
        else:
            wanted = MIN_DEPTHLESS_SET_PROBABILITY if is_depthless[line] else MIN_SET_PROBABILITY
            chosen = _choose_set(relative, wanted, is_allowed[line])
            of_set = set_reliability * relative[chosen].sum()
            in_class = of_class.argmax()

        basis = BY_BOTH if has_extinction[line, chosen[0]] else BY_CONTRAST
        if is_depthless[line] or set(np.flatnonzero(is_allowed[line])) == set(chosen):
            basis = BY_EXTINCTIONS
        elif roles[line] in LOOPS:
            basis = BY_HABIT
        # A single vector that is too improbable to be given would pass for an assignment.
        if len(chosen) > 1 or is_given[line].any():
            answers[line] = Answer(uvw[chosen], float(of_set), basis=basis)
        is_by_verdicts = is_depthless[line] and is_allowed[line].any()
        possible = np.flatnonzero(is_allowed[line]) if is_by_verdicts else chosen
        is_one_class = (classes[possible] == classes[in_class]).all()
        if is_one_class or of_class[in_class] >= MIN_CLASS_PROBABILITY:
            certainty = max(RELIABILITY * of_class[in_class], probability[line, in_class])
            answers[line] = answers[line]._replace(
                vector_class=str(classes[in_class]), class_probability=float(certainty)
            )
    return answers


def line_probabilities(network: LineSet, answers: list[Answer]) -> np.ndarray:
    """Return the one probability (n_lines,) that all tables and views give for each line.

    It is that of the vector as it is labelled, or else of the set in the line's answer. It is NaN
    if nothing is stated. For a vector that was chosen by hand, it is what the data say of it.
    """
    series = series_of(network, "contrast_table")
    probabilities = np.array([answer.probability for answer in answers], float)
    firsts = np.searchsorted(network.line_index, range(network.n_lines))
    assert network.burgers is not None
    is_signed = cdist(network.burgers[firsts], series.candidates) < MAX_INDEX_ERROR
    of_signed = np.sum(series.probability[firsts] * is_signed, axis=1)
    return np.where(is_signed.any(axis=1), of_signed, probabilities)


def _choose_set(probability: np.ndarray, wanted: float, is_allowed: np.ndarray) -> np.ndarray:
    """Return the indices of the fewest vectors that are probable together, and of their ties.

    A set has at least two, as a single one would be an assignment, and all that the verdicts allow.
    """
    ranked = np.argsort(-probability, kind="stable")
    n_needed = 1 + np.argmax(np.cumsum(probability[ranked]) >= wanted)
    last = ranked[: max(n_needed, 2)][-1]
    is_chosen = (probability > 0) & (probability >= TIE_RATIO * probability[last])
    return ranked[(is_chosen | is_allowed)[ranked]]


def label_vectors(answer: Answer, frame: CrystalFrame | None) -> list[str]:
    """Return a label such as "±1/2[110]" for each vector of an answer."""
    return [unsigned_label(uvw, frame) for uvw in answer.vectors]


def list_classes(network: LineSet) -> list[str]:
    """Return the classes of the candidates of a series, the shortest vectors first."""
    uvw, frame = series_of(network, "class_table").candidates, network.crystal_frame
    if frame is None:
        return []
    by_length = uvw[np.argsort(np.linalg.norm(uvw @ frame.cell, axis=1))]
    return list(dict.fromkeys(name_classes(by_length, frame).tolist()))


def name_classes(uvw: np.ndarray, frame: CrystalFrame) -> np.ndarray:
    """Return a name (K,) such as "1/2<111>" or "<c+a>", which vectors of one length share."""
    lengths = np.linalg.norm(uvw @ frame.cell, axis=1)
    names = []
    for length in lengths:
        members = uvw[np.isclose(lengths, length, rtol=SAME_LENGTH)].round(6)
        both_signs = list(map(tuple, np.vstack([members, -members])))
        plainest = max(both_signs, key=lambda indices: (sum(indices), indices))
        name = frame.vector_label(np.array(plainest)).replace("[", "<").replace("]", ">")
        if frame.hexagonal:
            name = next(filter(None, map(HEXAGONAL_CLASSES.get, both_signs)), name)
        names.append(name)
    return np.array(names)


def match_up_to_sign(some: np.ndarray, others: np.ndarray) -> np.ndarray:
    """Return which of some vectors (n, 3) are equal or opposite to which others (m, 3)."""
    return np.minimum(cdist(some, others), cdist(some, -others)) < MAX_INDEX_ERROR


def find_contradictions(network: LineSet) -> np.ndarray:
    """Return which verdicts (n_lines, S) disagree with the g·b of the vector that is given."""
    reflections = series_of(network, "evidence_table").reflections
    firsts = np.searchsorted(network.line_index, range(network.n_lines))
    g_dot_b = np.abs(vectors_up_to_sign(network, firsts) @ reflections.T)
    verdicts = line_verdicts(network)
    is_missed = np.isin(verdicts, EXTINCT) & (g_dot_b > MIN_VISIBLE_G_DOT_B)
    is_unexpected = np.isin(verdicts, SHOWN) & (g_dot_b < MIN_VISIBLE_G_DOT_B)
    return (is_missed | is_unexpected) & reflections.any(axis=1)
