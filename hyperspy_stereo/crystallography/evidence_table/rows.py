"""What the table and the figure of the evidence both say of a line."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.indices import LARGEST_DENOMINATOR
from hyperspy_stereo.crystallography.evidence_table.choosing import choose_typical
from hyperspy_stereo.crystallography.structure.shapes import path_label, path_vector_up_to_sign
from hyperspy_stereo.lines.record.labels import labels_of, names_of
from hyperspy_stereo.lines.series.answers import (
    UNDECIDED,
    Answer,
    label_vectors,
    list_answers,
)
from hyperspy_stereo.lines.series.findings import WITHOUT_VECTOR, Role, line_roles
from hyperspy_stereo.lines.series.partials import find_confirmed_partials
from hyperspy_stereo.lines.series.reasons import Reason, list_reasons
from hyperspy_stereo.lines.series.record import Choice, choices_of, series_of
from hyperspy_stereo.lines.series.verdicts import (
    EXTINCT,
    SHOWN,
    Verdict,
    fits_no_candidate,
    line_verdicts,
    overruled,
)

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

BY_HAND = "*"
DISPUTED = "†"
DOUBT = "?"  # ends the label of a doubted verdict
FOOTNOTES = {
    BY_HAND: "judged by eye",
    DISPUTED: "another image under this g disagrees",
    DOUBT: "doubted, as the other evidence favours a vector that contradicts it",
}
NONE_FITS = "none fits"


@dataclass(frozen=True)
class Entry:
    """How one reflection shows one line.

    Attributes
    ----------
    image : int
        Index of the recording that stands for the reflection.
    verdict : Verdict
        The contrast of the line in that recording.
    marks : str
        The keys of the `FOOTNOTES` that apply.
    g_dot_b : str
        Product of g with the line's vector, such as "+1" or "±2/3"; "" if either is unknown.
    """

    image: int
    verdict: Verdict
    marks: str
    g_dot_b: str


@dataclass(frozen=True)
class Row:
    """The evidence for one line.

    Attributes
    ----------
    line, number : int
        Index of the line, and the number that figures print on it.
    name : str
        The name that figures print in its place, or "".
    burgers : str
        Label of the vector, `UNDECIDED`, `NONE_FITS`, or why the line can have none.
    marks : str
        `BY_HAND` if the vector was set by hand or follows from such a vector; else "".
    entries : list of Entry
        One entry for each column.
    answer, remaining : Answer and list of str
        What is decided, and the labels of its vectors.
    reason : Reason
        Why the line has no vector, and what would decide it.
    """

    line: int
    number: int
    name: str
    burgers: str
    marks: str
    entries: list[Entry]
    answer: Answer
    remaining: list[str]
    reason: Reason

    @property
    def has_vector(self) -> bool:
        """Whether `burgers` is a vector."""
        return self.burgers not in (UNDECIDED, NONE_FITS, *WITHOUT_VECTOR.values())

    @property
    def title(self) -> str:
        """What figures print on the line."""
        return self.name or str(self.number)

    @property
    def favourite(self) -> str:
        """The label of the likeliest vector of an undecided line, or ""."""
        return "" if self.has_vector or not self.remaining else self.remaining[0]

    @property
    def probability(self) -> float:
        """The probability of the vector as it is labelled, or else of the favourite."""
        return self.answer.probability


def collect_rows(
    network: LineSet, lines: Sequence[int], columns: Sequence[Sequence[int]]
) -> list[Row]:
    """Return the evidence for some lines; each of the `columns` lists its recordings."""
    series = series_of(network, "evidence_table")
    verdicts = line_verdicts(network)
    is_overruled = overruled(network)
    is_foreign = fits_no_candidate(network)
    is_chosen = choices_of(series) != Choice.FIT
    answers = list_answers(network)
    numbers = labels_of(network)
    names = names_of(network)
    roles = line_roles(network)
    roles[(roles == Role.PARTIAL) & ~find_confirmed_partials(network)] = Role.LINE
    paths = network.split_by_line(np.arange(len(network.points)))

    rows = []
    for line, reason in zip(lines, list_reasons(network, answers, lines), strict=True):
        path = paths[line]
        uvw = path_vector_up_to_sign(network, path)
        label = path_label(network, path, network.crystal_frame)
        is_sign_open = label.startswith("±")
        entries = []
        for column in columns:
            image = choose_typical(column, verdicts[line], is_overruled[line])
            marks = _mark_entry(verdicts[line, column], is_overruled[line, column])
            g_dot_b = format_g_dot_b(series.reflections[image], uvw, is_sign_open)
            entries.append(Entry(image, Verdict(verdicts[line, image]), marks, g_dot_b))

        burgers = label or WITHOUT_VECTOR.get(
            roles[line], NONE_FITS if is_foreign[line] else UNDECIDED
        )
        marks = BY_HAND if is_chosen[path[0]] else ""
        answer = answers[line]
        remaining = label_vectors(answer, network.crystal_frame)
        row = Row(
            line=line,
            number=numbers[line],
            name=names[line],
            burgers=burgers,
            marks=marks,
            entries=entries,
            answer=answer,
            remaining=remaining,
            reason=reason,
        )
        rows.append(row)
    return rows


def format_g_dot_b(hkl: np.ndarray, uvw: np.ndarray, is_sign_open: bool) -> str:
    """Return g·b as a signed fraction; "" for an unknown g, which is zero, or an unknown b."""
    if not hkl.any() or np.isnan(uvw).any():
        return ""
    product = Fraction(float(hkl @ uvw)).limit_denominator(LARGEST_DENOMINATOR)
    if product == 0:
        return "0"
    sign = "+" if product > 0 else "-"
    return f"{'±' if is_sign_open else sign}{abs(product)}"


def list_footnotes(rows: Sequence[Row]) -> list[str]:
    """Return each mark that occurs in some rows, followed by its meaning."""
    used = "".join(entry.verdict.label + entry.marks for row in rows for entry in row.entries)
    meanings = {mark: meaning for mark, meaning in FOOTNOTES.items() if mark in used}
    if any(row.marks for row in rows):
        meanings[BY_HAND] = " or ".join(filter(None, [meanings.get(BY_HAND), "set by hand"]))
    return [f"{mark} {meanings[mark]}" for mark in FOOTNOTES if mark in meanings]


def _mark_entry(verdicts: np.ndarray, is_overruled: np.ndarray) -> str:
    """Return the marks for the verdicts on one line in the recordings of one column."""
    is_shown = np.isin(verdicts, [*SHOWN, Verdict.DOUBTED_VISIBLE])
    is_extinct = np.isin(verdicts, [*EXTINCT, Verdict.DOUBTED_INVISIBLE])
    marks = BY_HAND if is_overruled.any() else ""
    if is_shown.any() and is_extinct.any():
        marks += DISPUTED
    return marks
