"""The evidence as a DataFrame, and its files."""

from __future__ import annotations

from collections.abc import Sequence
from math import isnan
from pathlib import Path
from typing import TYPE_CHECKING

import pandas as pd

from hyperspy_stereo.crystal.indices import plane_text, vector_text
from hyperspy_stereo.crystallography.evidence_table.choosing import choose_examples, group_columns
from hyperspy_stereo.crystallography.evidence_table.rows import (
    DISPUTED,
    DOUBT,
    Entry,
    Row,
    collect_rows,
    list_footnotes,
)
from hyperspy_stereo.crystallography.structure.table_display import as_table
from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import path_to_write
from hyperspy_stereo.files.tables import write_csv
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.lines.record.labels import find_numbered_lines, labels_of, list_named_lines
from hyperspy_stereo.lines.series.depthless import lacks_depth
from hyperspy_stereo.lines.series.record import UNKNOWN_G, reflection_labels, scan_names, series_of
from hyperspy_stereo.lines.series.verdicts import DOUBTED, Verdict

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

MAX_DEFAULT_ROWS = 12
MAX_ROWS = 36  # of one block
MAX_COLUMNS = 6  # reflections in one block
RULE = r"\hline\noalign{\smallskip}"  # the gap keeps bars apart from it
OPENING = r"""% line, burgers, probability and contrast under each g, by hyperspy_stereo
\begingroup
\footnotesize
\setlength{\tabcolsep}{3pt}
\renewcommand{\arraystretch}{1.35}"""
IN_BRACKETS = r", with $\mathbf{g\cdot b}$ in brackets where a line has one vector."


def tabulate_evidence(
    network: LineSet,
    lines: int | str | Sequence[int | str] | None,
    indices: Sequence[int] | None,
    path: str | Path | None,
    answers: bool,
) -> pd.DataFrame:
    """See `DislocationNetwork.evidence_table`."""
    columns = group_columns(series_of(network, "evidence_table"), indices)
    rows = collect_rows(network, _choose_lines(network, lines), columns)
    heads = _name_columns(network, columns)
    cells = [
        [row.number, row.burgers + row.marks, row.probability, *map(_format_entry, row.entries)]
        for row in rows
    ]
    table = pd.DataFrame(cells, columns=["line", "burgers", "probability", *heads]).round(2)
    if not all(row.has_vector for row in rows):
        table.insert(2, "favourite", [row.favourite for row in rows])
        table["reason"] = [row.reason.why for row in rows]
        table["remedy"] = [row.reason.remedy for row in rows]
    if any(row.name for row in rows):
        table.insert(1, "name", [row.name for row in rows])

    has_answers = answers or lacks_depth(network).any()
    if has_answers or any(row.favourite for row in rows):
        table["vectors"] = [", ".join(row.remaining) for row in rows]
    if has_answers:
        table["class"] = [row.answer.vector_class for row in rows]
        table["basis"] = [row.answer.basis for row in rows]
    if path is not None:
        path, suffix = path_to_write(path, (".csv", ".tex"))
        kinds.EVIDENCE_TABLE.check_target(path)
        if suffix == ".tex":
            write_file(path, format_latex(rows, heads))
        else:
            write_csv(path, table)
    return as_table(table, network.units)


def _choose_lines(network: LineSet, lines: int | str | Sequence[int | str] | None) -> list[int]:
    """Return the indices of the rows; unless a user gives their order, names come first."""
    is_all = isinstance(lines, str) and lines == "all"
    if lines is not None and not is_all:
        return find_numbered_lines(network, lines)
    named = list_named_lines(network)
    if named and not is_all:
        return named
    is_short = is_all or network.n_lines <= MAX_DEFAULT_ROWS
    others = range(network.n_lines) if is_short else choose_examples(network, MAX_DEFAULT_ROWS)
    return [*named, *sorted(set(others) - set(named), key=labels_of(network).__getitem__)]


def _name_columns(network: LineSet, columns: list[list[int]]) -> list[str]:
    """Return the g of each column; where that is ambiguous, also its first recording."""
    reflections = reflection_labels(network)
    names = scan_names(network)
    heads = [reflections[column[0]] for column in columns]
    return [
        head if heads.count(head) == 1 and head != UNKNOWN_G else names[column[0]]
        for head, column in zip(heads, columns, strict=True)
    ]


def _format_entry(entry: Entry) -> str:
    verdict = entry.verdict.label + entry.marks
    return f"{verdict} ({entry.g_dot_b})" if entry.g_dot_b else verdict


def format_latex(rows: Sequence[Row], heads: Sequence[str]) -> str:
    """Return the table and the key to its letters; `heads` are such as "(1-11) image 2"."""
    blocks = [
        _format_block(rows[top : top + MAX_ROWS], heads, slice(left, left + MAX_COLUMNS))
        for top in range(0, len(rows), MAX_ROWS)
        for left in range(0, len(heads), MAX_COLUMNS)
    ]
    verdicts = sorted({entry.verdict for row in rows for entry in row.entries})
    key = [f"{_abbreviate(verdict)}:~{verdict.label}" for verdict in verdicts]
    if any(row.favourite for row in rows):
        key.append(r"$\mathbf{b}$ in brackets:~the favourite of an undecided line")
    has_products = any(entry.g_dot_b for row in rows for entry in row.entries)
    legend = [
        r"\noindent Contrast under each $\mathbf{g}$" + (IN_BRACKETS if has_products else "."),
        "; ".join([*key, r"$P$:~probability of $\mathbf{b}$", *list_footnotes(rows)]) + ".",
    ]
    text = "\n".join([OPENING, *blocks, *legend, r"\par\endgroup", ""])
    return text.replace(DISPUTED, r"$^\dagger$")


def _format_block(rows: Sequence[Row], heads: Sequence[str], columns: slice) -> str:
    titles = ["line", r"$\mathbf{b}$", "$P$", *map(_format_head, heads[columns])]
    alignment = "rrc" + "l" * len(heads[columns])
    text = [rf"\noindent\begin{{tabular}}{{{alignment}}}", RULE, _join(titles), RULE]
    for row in rows:
        vector = vector_text(row.burgers) if row.has_vector else row.burgers
        if row.favourite:
            vector = f"({vector_text(row.favourite)})"
        probability = "" if isnan(row.probability) else f"{row.probability:.2f}"
        entries = map(_typeset_entry, row.entries[columns])
        text.append(_join([row.title, vector + row.marks, probability, *entries]))
    return "\n".join([*text, r"\hline", r"\end{tabular}\par\smallskip"])


def _format_head(head: str) -> str:
    reflection, _, recording = head.partition(") ")
    indices = plane_text(reflection)
    return rf"\shortstack[l]{{{indices}\\\tiny {recording}}}" if recording else indices


def _typeset_entry(entry: Entry) -> str:
    letter = _abbreviate(entry.verdict) + entry.marks
    product = entry.g_dot_b.replace("±", r"\pm")
    return rf"{letter}\,$({product})$" if product else letter


def _abbreviate(verdict: Verdict) -> str:
    """Return the initial of a verdict, which is a capital if the verdict tells of g·b."""
    initial = verdict.label[0] + DOUBT * (verdict in DOUBTED)
    return initial.upper() if verdict.is_judged else initial


def _join(cells: Sequence[str]) -> str:
    return " & ".join(cells) + r" \\"
