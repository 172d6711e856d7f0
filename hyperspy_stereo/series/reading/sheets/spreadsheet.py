"""The rows of a table in a text file, as any spreadsheet saves it."""

from __future__ import annotations

import csv
import io
from collections.abc import Iterable
from pathlib import Path

from hyperspy_stereo.files.text_table import decoded

SEPARATORS = ",;\t|"

NumberedRows = list[tuple[int, list[str]]]


def table_text(path: Path, contents: str) -> str:
    """Return the text of a table; `contents` says what its rows are."""
    if path.suffix.lower() in (".xlsx", ".xls", ".ods"):
        raise ValueError(
            f"{path.name} is a workbook: save the sheet of {contents} as .csv, and give that."
        )
    return decoded(path.read_bytes()).replace("\0", "").rstrip("\x1a")


def numbered_rows(text: str, separator: str) -> NumberedRows:
    """Return the rows that are not empty, each with the number that a spreadsheet shows."""
    reader = csv.reader(io.StringIO(text, newline=None), delimiter=separator, skipinitialspace=True)
    try:
        return number_filled_rows(reader)
    except csv.Error:  # not this separator, or no text at all
        return []


def number_filled_rows(rows: Iterable[list[str]], first: int = 1) -> NumberedRows:
    """Number some rows, and leave out the empty ones."""
    return [(number, row) for number, row in enumerate(rows, first) if any(map(stripped, row))]


def stripped(cell: str) -> str:
    """Return a cell without the blanks and invisible marks around it."""
    return cell.strip().strip("\ufeff\u200b")


def check_quotes(path: Path, rows: list[list[str]], separator: str, n_columns: int) -> None:
    """Refuse a table in which a stray quotation mark has made one cell of several rows."""
    for cell in (cell for row in rows for cell in row):
        hidden = cell.partition("\n")[2]
        if hidden.strip() and cell.count(separator) >= n_columns - 1:
            raise ValueError(
                f"In {path.name} a quotation mark is not closed, and hides the row "
                f"{hidden.splitlines()[0]!r}: remove the mark in the row above it."
            )
