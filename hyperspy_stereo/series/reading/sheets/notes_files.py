"""A table of notes among its files: finding it, writing it, and finding the row of each file."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from hyperspy_stereo.files.tables import write_csv, write_workbook
from hyperspy_stereo.series.reading.sheets.notes_columns import COLUMNS
from hyperspy_stereo.series.reading.sheets.notes_table import NotesRow
from hyperspy_stereo.series.reading.sheets.workbook import WORKBOOK_SUFFIXES

TABLE_NAMES = ("notes.csv", "notes.xlsx")
# The columns that a new table has even if they are empty.
DEFAULT_COLUMNS = (
    "file",
    "pattern",
    "g",
    "g azimuth",
    "alpha",
    "beta",
    "pixel size",
    "energy",
    "mode",
)
WRITTEN_UNITS = {"pixel size": " (nm)", "energy": " (keV)", "convergence angle": " (mrad)"}
DIGITS = 6
FORMULA = re.compile(r"[=@]|[+-][^\d.]")  # what a spreadsheet computes when it opens a .csv file


def is_folder(source: Any) -> bool:
    """Return whether something is the path of a folder of files; a ``.zspy`` is one signal."""
    if not isinstance(source, str | os.PathLike):
        return False
    return Path(source).is_dir() and Path(source).suffix.lower() != ".zspy"


def is_table(source: Any) -> bool:
    """Return whether something is a DataFrame, or has the name of a table."""
    if isinstance(source, str | os.PathLike):
        return Path(source).suffix.lower() in (".csv", ".tsv", ".txt", *WORKBOOK_SUFFIXES)
    return hasattr(source, "itertuples")


def find_notes(folder: Path) -> Path | None:
    """Return the table of notes in a folder, if it has one."""
    tables = sorted(path for path in folder.iterdir() if path.name.lower() in TABLE_NAMES)
    if len(tables) > 1:
        raise ValueError(
            f"{folder} has both {tables[0].name} and {tables[1].name}: remove one, or name the "
            "right one by notes= or --notes."
        )
    return tables[0] if tables else None


def write_notes_table(rows: Sequence[NotesRow], path: Path) -> None:
    """Write rows as ``.csv`` or ``.xlsx``, with the names of files relative to the table."""
    import pandas as pd

    is_workbook = path.suffix.lower() in WORKBOOK_SUFFIXES
    table = pd.DataFrame()
    for name, column in COLUMNS.items():
        values = [getattr(row, column.field) for row in rows]
        if name in DEFAULT_COLUMNS or any(value is not None for value in values):
            cells = [_as_cell(value, path.parent) for value in values]
            if not is_workbook:
                prefix = "./" if name in ("file", "pattern") else "'"
                cells = [prefix + cell if FORMULA.match(str(cell)) else cell for cell in cells]
            table[name + WRITTEN_UNITS.get(name, "")] = cells
    if is_workbook:
        write_workbook(path, {"notes": table})
    else:
        write_csv(path, table)


def check_files(rows: Sequence[NotesRow]) -> None:
    """Refuse rows whose files are not there, all in one message, and two rows of one image."""
    missing = []
    places: dict[tuple, str] = {}
    for row in rows:
        if row.file is None:
            raise ValueError(f"The table lacks a column: 'file' with {COLUMNS['file'].contents}.")
        for name, path in (("file", row.file), ("pattern", row.pattern)):
            if path is not None and not (path.exists() or {"*", "?"} & set(path.name)):
                missing.append(f"{row.place}, column {name!r}: there is no file {path}.")
        image = row.file, row.detector, row.frame
        if image in places:
            raise ValueError(f"{places[image]} and {row.place} both name {row.file.name}.")
        places[image] = row.place
    if missing:
        raise ValueError(
            f"{' '.join(missing)} Give each name with its ending, relative to the table."
        )


def find_rows(files: Sequence[Path | None], rows: Sequence[NotesRow]) -> list[NotesRow]:
    """Return the row of each file by its name, or by the order if no names tell them apart."""
    paths = [file for file in files if file is not None]
    if rows[0].file is not None and len(set(paths)) == len(files):
        return [_find_row(path, rows) for path in paths]
    if len(rows) != len(files):
        raise ValueError(
            f"The table has {len(rows)} rows for {len(files)} images, which the names of files do "
            "not tell apart. Give one row for each image, in their order."
        )
    for file, row in zip(files, rows, strict=True):
        if file and row.file and file.stem.casefold() != row.file.stem.casefold():
            raise ValueError(
                f"{row.place} names {row.file.name}, but the image in that position is from "
                f"{file.name}. Give the images in the order of the rows."
            )
    return list(rows)


def _find_row(file: Path, rows: Sequence[NotesRow]) -> NotesRow:
    """Return the row that has the path of a file, or else its name, with or without the ending."""
    for key in (Path.resolve, lambda path: path.name.casefold(), lambda path: path.stem.casefold()):
        matches = [row for row in rows if row.file and key(row.file) == key(file)]
        if len(matches) == 1:
            return matches[0]
        if matches:
            first, second = matches[:2]
            raise ValueError(f"{first.place} and {second.place} both name {file.name}: keep one.")
    raise ValueError(f"The table has no row for {file}: add one, or leave the file out.")


def _as_cell(value: Any, folder: Path) -> Any:
    if isinstance(value, Path):
        with suppress(ValueError):  # on another drive of Windows
            value = Path(os.path.relpath(value, folder))
        return value.as_posix()
    return float(f"{value:.{DIGITS}g}") if isinstance(value, float) else value
