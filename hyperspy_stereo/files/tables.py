"""Write results as workbooks, and as plain ``.csv`` tables that `text_table` reads again."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.files.writing import replacing, write_file

if TYPE_CHECKING:
    import pandas as pd

RECORD = "record"  # the last column, whose JSON describes the table
MIN_COLUMN_CHARACTERS = 13
N_RECORDS = 6  # rows that have it
MAX_CELL_CHARACTERS = 32_000  # Excel cuts longer cells
CONTINUED = "|"  # begins a further cell of a long record, which so is no formula
# What would begin a formula in a spreadsheet that splits its rows at semicolons.
BEFORE_FORMULA = re.compile(r';(?=[ \\"]*[-+=@])')


def as_text_cell(text: str) -> str:
    """Return a user's text so that a spreadsheet shows it, and does not compute it."""
    return f"'{text}" if text.lstrip(' \\"').startswith(tuple("-+=@")) else text


def write_csv(path: Path, table: pd.DataFrame) -> Path:
    """Write a table in UTF-8, with the mark by which a spreadsheet knows that."""
    text = table.to_csv(index=False, lineterminator="\n")
    return write_file(path, text.encode("utf-8-sig", "backslashreplace"))


def write_workbook(path: Path, sheets: Mapping[str, pd.DataFrame], creator: str = "") -> Path:
    """Write tables as the sheets of an ``.xlsx`` file, in which all text stays text."""
    import pandas as pd
    from openpyxl.cell.cell import ILLEGAL_CHARACTERS_RE, TYPE_ERROR, TYPE_FORMULA, TYPE_STRING

    with replacing(path) as temporary, pd.ExcelWriter(temporary, "openpyxl") as writer:
        writer.book.properties.creator = creator
        for title, table in sheets.items():
            # A workbook cannot contain control characters, such as the line break of a text editor.
            table = table.map(lambda cell: _with_blanks(cell, ILLEGAL_CHARACTERS_RE))
            table.to_excel(writer, sheet_name=title, index=False, freeze_panes=(1, 0))
            for column in writer.sheets[title].columns:
                width = max(len(str(column[0].value)) + 2, MIN_COLUMN_CHARACTERS)
                writer.sheets[title].column_dimensions[column[0].column_letter].width = width
                for cell in column:
                    # openpyxl takes text such as "=1" or "#N/A" for a formula or an error.
                    if cell.data_type in (TYPE_FORMULA, TYPE_ERROR):
                        cell.data_type = TYPE_STRING
    return path


def _with_blanks(cell: Any, pattern: re.Pattern[str]) -> Any:
    return pattern.sub(" ", cell) if isinstance(cell, str) else cell


def write_described_table(path: Path, table: pd.DataFrame, description: Mapping[str, Any]) -> Path:
    """Write a table with its units, and with its `description` in a few rows from first to last.

    So most rows may be deleted, and the last one marks a whole file.
    """
    units = as_text_cell(_to_inert_json(description["units"])[1:-1])
    table = table.reset_index(drop=True).assign(units=units)
    if table.empty:
        table = table.reindex([0])
    for row in np.linspace(0, len(table) - 1, N_RECORDS).astype(int):
        record = _to_inert_json({**description, "end": int(row == len(table) - 1)})
        for number, start in enumerate(range(0, len(record), MAX_CELL_CHARACTERS), 1):
            part = record[start : start + MAX_CELL_CHARACTERS]
            column = RECORD if number == 1 else f"{RECORD}_{number}"
            table.loc[row, column] = part if number == 1 else CONTINUED + part
    return write_csv(path, table)


def _to_inert_json(value: Any) -> str:
    return BEFORE_FORMULA.sub(r"\\u003b", json.dumps(value, ensure_ascii=False))
