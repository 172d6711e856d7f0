"""Tables of numbers in text files, also after a spreadsheet or another program saved them."""

from __future__ import annotations

import codecs
import csv
import io
import json
import re
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import numpy as np

from hyperspy_stereo.files.tables import CONTINUED, RECORD
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import RecordedWarning

DECIMAL_COMMA = re.compile(r"\s*[-+]?\d*,\d+([eE][-+]?\d+)?\s*")
THOUSANDS = re.compile(r"[-+]?[1-9]\d{0,2}(,\d{3})+")  # 54,064 may be that, 0,064 cannot
TRUTH = {"true": "1", "false": "0"}
KNOWN_NAMES = {"x", "y", "z", "r", "counts", "expected"}  # two of them tell the row of names
FAR = 100  # sides of the picture, from its corner: further away lies no point


class Description(dict[str, Any]):
    """Values that describe a table; the error of a missing one says what to do."""

    def __missing__(self, key: str) -> Any:
        raise ValueError(f"its description lacks {key!r}: copy that from the file as it was saved")


class TextTable:
    """A table with names of its columns, and the JSON that describes it.

    That is in the column ``record``. Files before version 0.11 have lines ``# key: JSON``.
    """

    def __init__(self, path: Path) -> None:
        text = decoded(path.read_bytes())
        self.file_name, self._ends_a_line = path.name, text.endswith(("\n", "\r"))
        self._separator = _separator(text)
        self._names: list[str] = []
        self._rows: list[tuple[int, list[str]]] = []  # line and cells of the rows below the names
        self.description, blob = Description(), []
        reader = csv.reader(io.StringIO(text, newline=None), delimiter=self._separator)
        for row in reader:
            while row and not row[-1].strip():
                row.pop()
            if not row:
                continue
            if not row[0].lstrip().startswith(("# ", "#@")):  # "#N/A" is a cell
                if self._names:
                    self._rows.append((reader.line_num, row))
                elif _has_names(row):
                    self._names = _plain(row)
                continue
            # Spreadsheets cut these lines into cells as well, at the commas of JSON.
            if self._separator != ",":
                row = [c.replace(",", ".") if DECIMAL_COMMA.fullmatch(c) else c for c in row]
            line = ",".join(row).strip()
            key, _, value = line[1:].partition(":")
            if line.startswith("#@"):
                blob.append(line[2:])
            elif value.strip():
                try:
                    self.description[key.strip()] = json.loads(value)
                except json.JSONDecodeError:
                    where = f"line {reader.line_num} of {path.name}"
                    report_doubt(
                        f"{where} is not as it was saved, and is left out: {line[:60]}",
                        RecordedWarning,
                    )
        self.blob = "".join(blob)
        self._has_end = "end" in self.description
        if RECORD in self._names:
            self._read_record()
        if not self.description:
            raise ValueError(
                f"it lacks its description. Copy a cell of the column {RECORD!r} from the file as "
                "it was saved, or the lines that begin with #"
            )

    def _read_record(self) -> None:
        """Take the description from any row that has it whole."""
        parts = [name for name in self._names if re.fullmatch(rf"{RECORD}(_\d+)?", name)]
        rows_with_values = []
        for row in self._rows:
            cells = dict(zip(self._names, row[1], strict=False))
            texts = [cells.pop(name, "").removeprefix(CONTINUED) for name in parts]
            self._has_end = False
            if any(texts):
                with suppress(json.JSONDecodeError):
                    self.description.update(json.loads("".join(texts)))
                    self._has_end = bool(self.description.pop("end", False))
            if any(cells.values()):  # an empty table has a row for its record alone
                rows_with_values.append(row)
        self._rows = rows_with_values

    def check_end(self, is_marked: bool = True) -> None:
        """Refuse or warn of a table that lost its end; older formats had no mark of it."""
        if self._has_end or (self._ends_a_line and not is_marked):
            return
        if not self._ends_a_line and is_marked:
            raise ValueError("it ends within a line, without the mark of its end: copy it again")
        report_doubt(
            f"{self.file_name} may have lost its end, after {len(self._rows)} rows: copy the file "
            "again, unless you deleted its last rows.",
            RecordedWarning,
        )

    def has_column(self, name: str) -> bool:
        """Return whether the table has a column of a name."""
        return name in self._names

    def texts(self, name: str) -> list[str]:
        """Return the cells of a column, which are empty if it is missing."""
        rows = (dict(zip(self._names, cells, strict=False)) for _, cells in self._rows)
        return [row.get(name, "").strip() for row in rows]

    def optional_columns(self, names: Sequence[str]) -> np.ndarray:
        """Return the numbers of some columns; NaN where a column or a number is missing."""
        table = np.full((len(self._rows), len(names)), np.nan)
        for column, name in enumerate(names):
            if name not in self._names:
                continue
            index = self._names.index(name)
            for row, (_, cells) in enumerate(self._rows):
                with suppress(IndexError, ValueError):
                    table[row, column] = float(cells[index].replace(",", "."))
        return table

    def columns(self, names: Sequence[str]) -> np.ndarray:
        """Numbers of some columns by their names, whatever their order in the file."""
        for name in names:
            if self._names.count(name) != 1:
                how = "two columns" if name in self._names else "no column"
                raise ValueError(f"it has {how} {name!r}; needed are {', '.join(names)}, each once")
        indices = [self._names.index(name) for name in names]
        rows = [[row[at] if at < len(row) else "" for at in indices] for _, row in self._rows]
        commas = [cell.strip() for row in rows for cell in row if "," in cell]
        points = [cell.strip() for row in rows for cell in row if "." in cell]
        grouped = self._separator != ";" and all(map(THOUSANDS.fullmatch, commas))
        if commas and (points or grouped):
            which = " and ".join(commas[:1] + points[:1])
            raise ValueError(
                f"the comma of {which} may stand for decimals or thousands: save the numbers "
                "without separators of thousands"
            )
        table = np.empty((len(rows), len(names)))
        for at, ((line, _), row) in enumerate(zip(self._rows, rows, strict=True)):
            try:
                table[at] = [float(TRUTH.get(c.casefold(), c).replace(",", ".")) for c in row]
            except ValueError as error:
                raise ValueError(f"line {line} of the file: {error}") from None
        shape = self.description.get("image_shape")
        if self._separator != "," and shape and len(table) and "x" in names:
            reach = np.abs(table[:, [names.index("x"), names.index("y")]]).max()
            if reach > FAR * max(shape) * self.description["pixel_size"]:
                raise ValueError(
                    f"x and y go up to {reach:.3g}, far beyond the image: a program took decimal "
                    "points for separators of thousands; open the file there with '.' for decimals"
                )
        return table


def decoded(raw: bytes) -> str:
    """Return the text of a file in any encoding that spreadsheets use."""
    wide = raw.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    try:
        return raw.decode("utf-16" if wide else "utf-8-sig")
    except UnicodeDecodeError:  # a spreadsheet's plain "CSV"
        return raw.decode("cp1252", errors="replace")


def _separator(text: str) -> str:
    """What separates the cells: the sign that splits some line into the names of columns."""
    for line in text.splitlines():
        for separator in ",;\t":
            if _has_names(next(csv.reader([line], delimiter=separator), [])):
                return separator
    return ","


def _has_names(row: list[str]) -> bool:
    return len(KNOWN_NAMES.intersection(_plain(row))) > 1


def _plain(cells: list[str]) -> list[str]:
    return [cell.strip().lstrip("\ufeff").casefold() for cell in cells]
