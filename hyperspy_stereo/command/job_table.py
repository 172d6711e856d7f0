"""Read a table of jobs as any spreadsheet saves it."""

from __future__ import annotations

import os
import re
import unicodedata
from dataclasses import fields
from pathlib import Path

from hyperspy_stereo.command.console import print_warning
from hyperspy_stereo.command.job import Job
from hyperspy_stereo.series.reading.sheets.spreadsheet import (
    SEPARATORS,
    check_quotes,
    numbered_rows,
    stripped,
    table_text,
)

COLUMNS = ("name", *(field.name for field in fields(Job)))
FILE_SUFFIX = re.compile(r"\.[a-z]\w{1,4}$", re.IGNORECASE)
SURPLUS = "surplus"  # key for the cells of a row that have no column


def read_job_table(path: Path) -> list[dict[str, str]]:
    """Return the cells of each row by the name of their column."""
    text = table_text(path, "jobs")
    for separator in SEPARATORS:
        rows = [cells for _, cells in numbered_rows(text, separator)]
        for number, row in enumerate(rows):
            if row[0].startswith("#") and row[0] != "#":  # "#" alone heads a column of numbers
                continue
            names = [_column_name(cell) for cell in row]
            if "scan" in names or {"left", "right"} <= set(names):
                check_quotes(path, rows[number + 1 :], separator, len(names))
                return _records(path, names, rows[number + 1 :])
    raise ValueError(
        f"{path.name} has no row with the names of the columns: it needs left, right and angle for "
        "pairs, or scan and alpha for scans."
    )


def _column_name(cell: str) -> str:
    return re.sub(r"[\s-]+", "_", unicodedata.normalize("NFKC", stripped(cell)).strip().casefold())


def _records(path: Path, names: list[str], rows: list[list[str]]) -> list[dict[str, str]]:
    if "alpha" not in names:
        names = ["alpha" if name == "convergence_angle" else name for name in names]
    if twice := [name for name in COLUMNS if names.count(name) > 1]:
        raise ValueError(f"{path.name} has the column {twice[0]!r} twice: remove one.")
    if unknown := [name for name in names if name and name not in COLUMNS]:
        print_warning(
            f"the columns {', '.join(unknown)} are not used. Known are: {', '.join(COLUMNS)}."
        )
    records = []
    for cells in rows:
        row = [stripped(cell) for cell in cells]
        record = {name: cell for name, cell in zip(names, row, strict=False) if name in COLUMNS}
        if row[0].startswith("#") and not _names_a_file(record, path.parent):
            print_warning(f"this row is skipped as a comment: {', '.join(filter(None, row))}")
            continue
        if any(row[len(names) :]):
            record[SURPLUS] = ", ".join(row[len(names) :])
        records.append(record)
    if not records:
        raise ValueError(f"{path.name} has no jobs below the names of its columns.")
    return records


def _names_a_file(record: dict[str, str], folder: Path) -> bool:
    """Return whether a row that begins with # is a job, such as that of the sample "#3"."""
    name = record.get("scan") or record.get("left") or ""
    if name.startswith("#"):  # or the row is switched off
        return os.path.exists(folder / name)  # noqa: PTH110 (a long comment is no error here)
    return bool(FILE_SUFFIX.search(name))
