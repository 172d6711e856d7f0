"""The rows of a workbook or of a DataFrame, as the text that a .csv file would contain."""

from __future__ import annotations

import re
import warnings
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from hyperspy_stereo.files.cells import plain_text
from hyperspy_stereo.files.paths import whole_file
from hyperspy_stereo.series.reading.sheets.notes_columns import COLUMNS
from hyperspy_stereo.series.reading.sheets.spreadsheet import NumberedRows, number_filled_rows

if TYPE_CHECKING:
    import pandas as pd

WORKBOOK_SUFFIXES = (".xlsx", ".xlsm")
SHOWN_UNIT = re.compile(r"(?<=[0#])[^0#;]+$")  # what a format such as 0.00" µm" appends
UNITS = {unit for column in COLUMNS.values() for unit in column.units}


class Sheet(NamedTuple):
    """All `rows` of a sheet, and the numbers of the rows and columns that are hidden, from 1."""

    rows: NumberedRows
    hidden_rows: set[int]
    hidden_columns: set[int]


def read_workbook(path: Path) -> dict[str, Sheet]:
    """Return each visible sheet by its title; the sheet that was open comes first."""
    from openpyxl import load_workbook

    with whole_file(path, "workbook"), warnings.catch_warnings():
        warnings.filterwarnings("ignore", module="openpyxl")  # of styles that it does not keep
        workbook = load_workbook(path, data_only=True)
        formulas = load_workbook(path)
    sheets = {}
    for sheet in sorted(workbook.worksheets, key=lambda each: each is not workbook.active):
        if sheet.sheet_state != "visible":
            continue
        rows = [[_cell_text(cell, formulas[sheet.title]) for cell in row] for row in sheet.rows]
        for merged in sheet.merged_cells.ranges:  # such as one g beside the rows of two tilts
            column = merged.min_col - 1
            for row in rows[merged.min_row : merged.max_row]:
                row[column] = rows[merged.min_row - 1][column]
        hidden_rows = {number for number, row in sheet.row_dimensions.items() if row.hidden}
        hidden_spans = [span for span in sheet.column_dimensions.values() if span.hidden]
        hidden_columns = {n for span in hidden_spans for n in range(span.min, span.max + 1)}
        sheets[sheet.title] = Sheet(number_filled_rows(rows), hidden_rows, hidden_columns)
    return sheets


def read_dataframe(table: pd.DataFrame) -> NumberedRows:
    """Return the headings as row 0, and the rows from 1; a named index is a column."""
    if table.index.name is not None and table.index.name not in table.columns:
        table = table.reset_index()
    values = table.astype(object).where(table.notna(), None).itertuples(index=False)
    return number_filled_rows([list(map(_as_text, row)) for row in (table.columns, *values)], 0)


def _cell_text(cell: Any, formulas: Any) -> str:
    """Return a value with the unit of its format, or a formula that no program has computed."""
    if cell.data_type == "n" and cell.value is not None:
        shown = SHOWN_UNIT.search(cell.number_format)
        unit = re.sub(r'["\\ ]', "", shown[0]) if shown else ""
        if unit == "%" and not re.search(r'["\\]%|%"', cell.number_format):  # not as a literal
            return f"{100 * cell.value:.12g}%"
        if unit == "%" or plain_text(unit).casefold() in UNITS:
            return f"{_as_text(cell.value)} {unit}"
    is_uncomputed = cell.value is None and cell.data_type == "n"
    return _as_text(formulas[cell.coordinate].value if is_uncomputed else cell.value)


def _as_text(value: Any) -> str:
    if hasattr(value, "tolist"):
        value = value.tolist()
    if isinstance(value, list | tuple):
        return " ".join(map(_as_text, value))
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    return "" if value is None else str(value)
