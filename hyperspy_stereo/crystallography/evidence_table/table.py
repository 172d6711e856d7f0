"""The evidence as a DataFrame, and its files."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import pandas as pd

from hyperspy_stereo.crystallography.evidence_table.choosing import choose_examples, group_columns
from hyperspy_stereo.crystallography.evidence_table.latex import format_latex
from hyperspy_stereo.crystallography.evidence_table.rows import Entry, collect_rows
from hyperspy_stereo.crystallography.structure.table_display import as_table
from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import path_to_write
from hyperspy_stereo.files.tables import write_csv
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.lines.record.labels import find_numbered_lines, labels_of, list_named_lines
from hyperspy_stereo.lines.series.depthless import lacks_depth
from hyperspy_stereo.lines.series.record import UNKNOWN_G, reflection_labels, scan_names, series_of

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

MAX_DEFAULT_ROWS = 12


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
