"""What is decided about the Burgers vector of each line: one vector, a set, or a class."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from scipy.spatial.distance import cdist

from hyperspy_stereo.crystal.indices import is_positive
from hyperspy_stereo.lines.series.depthless import find_depthless_lines
from hyperspy_stereo.lines.series.findings import LOOPS, line_roles
from hyperspy_stereo.lines.series.open_signs import (
    MAX_INDEX_ERROR,
    match_up_to_sign,
    unsigned_label,
    vectors_up_to_sign,
)
from hyperspy_stereo.lines.series.record import Choice, choices_of, series_of
from hyperspy_stereo.lines.series.verdicts import (
    EXTINCT,
    find_allowed_vectors,
    fits_no_candidate,
    line_verdicts,
)

if TYPE_CHECKING:
    from hyperspy_stereo.crystal.frame import CrystalFrame
    from hyperspy_stereo.lines.line_set import LineSet

# Probabilities among the candidates, for a line that is one true dislocation:
MIN_UNUSUAL_PROBABILITY = 0.05  # of a long vector that a set lists beside the usual ones
MIN_CLASS_PROBABILITY = 0.75
RELIABILITY = 0.95  # of a set or a class that has no rival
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
        One sign of the line's vector, or of each that its verdicts leave, the favourite first.
    is_decided : bool
        Whether the line is given its vector.
    probability : float
        Probability of the vector as it is labelled, or else of the favourite.
    set_probability : float
        Probability that a true dislocation has one of the `vectors`.
    vector_class : str
        Name of the class of the vector, or "" if that is open.
    class_probability : float
        Probability of that class.
    basis : str
        What has excluded the other vectors.
    """

    vectors: np.ndarray = np.zeros((0, 3))
    is_decided: bool = False
    probability: float = np.nan
    set_probability: float = np.nan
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
    classes = name_classes(uvw, frame).astype(object)
    firsts = np.searchsorted(network.line_index, range(network.n_lines))
    probability = series.probability[firsts] @ match_up_to_sign(series.candidates, uvw)
    probability[fits_no_candidate(network)] = 0
    is_given = match_up_to_sign(vectors_up_to_sign(network, firsts), uvw)
    choices = choices_of(series)[firsts]

    assert network.burgers is not None
    is_signed = cdist(network.burgers[firsts], series.candidates) < MAX_INDEX_ERROR
    of_signed = np.sum(series.probability[firsts] * is_signed, axis=1)

    is_allowed = find_allowed_vectors(network)[:, positive]
    is_usual = find_usual_vectors(uvw, frame)
    is_same_class = classes[:, None] == classes
    is_extinct = np.isin(line_verdicts(network), EXTINCT) & series.reflections.any(axis=1)
    is_loop = np.isin(line_roles(network), LOOPS)
    is_depthless = find_depthless_lines(network)

    for line in np.flatnonzero((probability * is_allowed).any(axis=1) | is_given.any(axis=1)):
        given = np.flatnonzero(is_given[line])
        if choices[line] != Choice.FIT and len(given):
            basis = Choice(choices[line]).name.lower()
            answer = Answer(uvw[given], True, float(of_signed[line]), basis=basis)
            answers[line] = answer._replace(vector_class=classes[given[0]])
            continue
        relative = probability[line] / (probability[line].sum() + 1e-12)
        is_left = is_allowed[line] & (is_usual | (relative >= MIN_UNUSUAL_PROBABILITY))
        ranked = np.argsort(-relative, kind="stable")
        is_left[ranked[0]] = is_allowed[line, ranked[0]]
        chosen = given if len(given) else ranked[is_left[ranked]]
        if len(chosen) == 0:
            continue

        basis = BY_BOTH if is_extinct[line].any() else BY_CONTRAST
        if is_depthless[line] or len(given) == 0 or is_left.sum() == 1:
            basis = BY_EXTINCTIONS
        elif is_loop[line]:
            basis = BY_HABIT
        of_first = probability[line, chosen[0]]
        answer = Answer(
            vectors=uvw[chosen],
            is_decided=len(given) > 0,
            probability=float(of_signed[line] if is_signed[line].any() else of_first),
            set_probability=float(of_first if len(given) else RELIABILITY * relative[chosen].sum()),
            basis=basis,
        )
        of_class = relative @ is_same_class
        in_class = chosen[of_class[chosen].argmax()]
        if is_same_class[in_class, chosen].all() or of_class[in_class] >= MIN_CLASS_PROBABILITY:
            certainty = max(RELIABILITY * of_class[in_class], probability[line, in_class])
            answer = answer._replace(
                vector_class=classes[in_class], class_probability=float(certainty)
            )
        answers[line] = answer
    return answers


def find_usual_vectors(uvw: np.ndarray, frame: CrystalFrame) -> np.ndarray:
    """Return which vectors (K, 3) a long line usually has: in a cubic crystal, the shortest.

    Other crystals need several families to deform, such as <a> and <c+a>.
    """
    metric = frame.cell @ frame.cell.T
    is_cubic = np.allclose(metric / metric[0, 0], np.eye(3), atol=SAME_LENGTH)
    lengths = np.linalg.norm(uvw @ frame.cell, axis=1)
    return np.isclose(lengths, lengths.min(), rtol=SAME_LENGTH) | (not is_cubic)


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
