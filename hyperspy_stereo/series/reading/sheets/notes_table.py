"""Read the notes of a series of images from a table with a row for each file."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from hyperspy_stereo.files.cells import (
    locate,
    plain_text,
    read_index_cell,
    read_number,
)
from hyperspy_stereo.image.inputs.modes import MODES
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.reading.sheets.notes_columns import (
    COLUMNS,
    NANOMETRES,
    PLUS_MINUS,
    SERIES_COLUMNS,
    SYMBOLS,
    Column,
    read_heading,
)
from hyperspy_stereo.series.reading.sheets.spreadsheet import (
    SEPARATORS,
    NumberedRows,
    check_quotes,
    numbered_rows,
    stripped,
    table_text,
)
from hyperspy_stereo.series.reading.sheets.workbook import (
    WORKBOOK_SUFFIXES,
    Sheet,
    read_dataframe,
    read_workbook,
)

if TYPE_CHECKING:
    import pandas as pd

FILE_SUFFIX = re.compile(r"\.[a-z]\w{1,4}$", re.IGNORECASE)
CELL_UNIT = re.compile(r"(.*?[\d.,])\s*([^\d\s.,]*)")
DATE = re.compile(r"\d+[./]\d+[./]\d*|\d{4}-\d\d-\d\d|\d+[-. ]+[a-z]{3}|[a-z]{3}[-. ]+\d+|\d{5}")
SUMMARY = re.compile(r"((grand |sub)?totals?|sum|count|mean|average|median|m(in|ax)(imum)?)(:.*)?")
EMPTY = ("", "-", "na", "n/a", "nan", "none", "null")


@dataclass(frozen=True)
class NotesRow:
    """The notes of one image; None where a cell is empty. Units are degrees, nm, keV and mrad."""

    place: str  # how messages call the row
    file: Path | None = None
    pattern: Path | None = None
    g: tuple[int, ...] | None = None
    zone_axis: tuple[int, ...] | None = None
    g_azimuth: float | None = None
    alpha: float | None = None
    beta: float | None = None
    pixel: float | None = None
    beam_energy: float | None = None
    convergence_angle: float | None = None
    mode: str | None = None
    detector: str | None = None
    frame: int | None = None
    scan_rotation: float | None = None
    image_rotation: float | None = None
    specimen: str | None = None
    area: str | None = None
    thickness: float | Path | None = None
    thickness_error: float | None = None
    true_pixel: float | None = None
    index_cells: Mapping[str, str] = field(default_factory=dict, compare=False)  # as typed

    def read_as_hexagonal(self) -> NotesRow:
        """Return the row with its `g` and `zone_axis` read for a hexagonal crystal."""
        indices: dict[str, Any] = {}
        for name, cell in self.index_cells.items():
            indices[name] = read_index_cell(cell, hexagonal=True)
            if re.fullmatch(r"\d\d", number := plain_text(cell)):
                _warn(
                    f"{self.place} has the indices {number}, which are read as 0{number}. If a "
                    f"spreadsheet has made that of {number}.0, write all four indices with blanks."
                )
        return replace(self, **indices)


class Position(NamedTuple):
    """Where a column stands in its table, and the unit that its heading names."""

    number: int
    unit: str


def read_notes_table(
    table: str | os.PathLike | pd.DataFrame,
    folder: Path | None = None,
    known: Sequence[str] = SERIES_COLUMNS,
    has_thickness: bool = False,
) -> list[NotesRow]:
    """Return the rows of a text file, a workbook or a DataFrame, in the `known` columns.

    Files are sought in the `folder`, and then beside the table, or in the working folder. If the
    caller `has_thickness`, bare numbers below "t" are something else.
    """
    if isinstance(table, str | os.PathLike):
        path = Path(table)
        title = path.name
        rows = _read_sheet(path) if path.suffix.lower() in WORKBOOK_SUFFIXES else _read_text(path)
    elif hasattr(table, "itertuples"):
        path = Path()
        title = "The DataFrame"
        rows = read_dataframe(table)
    else:
        raise TypeError(
            f"notes is a {type(table).__name__}: give a .csv or .xlsx file, or a DataFrame. A dict "
            "of arguments is passed as **notes."
        )
    if _count_headings(rows) == 0:
        raise ValueError(
            f"{title} has no row with the names of the columns, such as "
            f"{', '.join(known[:7])}. In a text file, commas, semicolons or tabs separate them."
        )
    folders = [path.parent] if folder is None else [folder, path.parent]
    headings = names = [stripped(cell) for cell in rows.pop(0)[1]]
    if rows and _are_units(rows[0][1]):
        units = [*rows.pop(0)[1], *[""] * len(headings)]
        names = [_with_unit(*each) for each in zip(headings, units, strict=False)]
    entries = [row for row in rows if not _is_summary(row[1])]
    unclear = _find_unclear_symbols(names, entries, has_thickness) if "thickness" in known else []
    columns = _find_columns(title, names, entries, known, unclear)
    footer = _find_footer(rows, columns, folders)
    notes = []
    for number, cells in rows:
        place = f"{title}, row {number}"
        cells = [stripped(cell) for cell in cells]
        if number in footer or _is_summary(cells) or _is_remark(cells, columns, folders):
            _warn(f"{place} is skipped as a comment: {', '.join(filter(None, cells))}")
        elif cells != headings:  # two tables were joined
            notes.append(_read_row(place, cells, columns, len(headings), folders))
    if not notes:
        raise ValueError(f"{title} has no rows below the names of its columns.")
    return notes


def _warn(message: str) -> None:
    report_doubt(message, CalibrationWarning)


def _read_text(path: Path) -> NumberedRows:
    """Return the headings and the rows below them, by the separator that gives most columns."""
    text = table_text(path, "notes")
    tables = {each: _from_headings(numbered_rows(text, each)) for each in SEPARATORS}
    separator = max(tables, key=lambda each: _count_headings(tables[each]))
    rows = tables[separator]
    if rows:
        check_quotes(path, [cells for _, cells in rows[1:]], separator, len(rows[0][1]))
    if separator == ",":
        rows = [(number, _with_brackets_joined(cells)) for number, cells in rows]
    return rows


def _read_sheet(path: Path) -> NumberedRows:
    """Return the headings and the rows below them, of a workbook's sheet of notes."""
    workbook = read_workbook(path)
    sheets = {title: _from_headings(sheet.rows) for title, sheet in workbook.items()}
    if not sheets:
        return []
    titles = [title for title, rows in sheets.items() if _count_headings(rows) > 1]
    if len(titles) > 1:
        _warn(
            f"{path.name} has acquisition tables on the sheets {', '.join(titles)}, and "
            f"{titles[0]} is used. To choose another sheet, save the workbook while that sheet is "
            "open."
        )
    title = titles[0] if titles else max(sheets, key=lambda each: _count_headings(sheets[each]))
    _warn_of_hidden_cells(path, workbook[title]._replace(rows=sheets[title]))
    return sheets[title]


def _warn_of_hidden_cells(path: Path, sheet: Sheet) -> None:
    """Warn of notes that count although the user does not see them; the headings come first."""
    if not sheet.rows:
        return
    (_, headings), *rows = sheet.rows
    hidden = [f"row {number}" for number, _ in rows if number in sheet.hidden_rows]
    hidden += [
        f"the column {cell!r}"
        for number, cell in enumerate(headings, 1)
        if number in sheet.hidden_columns and read_heading(cell).name
    ]
    if hidden:
        _warn(
            f"{path.name} hides {', '.join(hidden)}. Hidden and filtered cells are used like all "
            "others. To leave an image out, delete its row, or put # before its first cell."
        )


def _count_headings(rows: NumberedRows) -> int:
    """Return how many known columns the first of some rows names."""
    return len({read_heading(cell).name for cell in rows[0][1]} - {""}) if rows else 0


def _from_headings(rows: NumberedRows) -> NumberedRows:
    """Return the row that names most columns, and all rows below it."""
    counts = [_count_headings([row]) for row in rows]
    return rows[counts.index(max(counts)) :] if rows else []


def _are_units(cells: list[str]) -> bool:
    """Return whether a row below the headings contains their units, and no number."""
    words = [plain_text(cell).casefold().strip("()[]") for cell in cells]
    has_unit = any(word == "-" or word in each.units for word in words for each in COLUMNS.values())
    names_a_file = any(map(FILE_SUFFIX.search, words))
    return has_unit and not names_a_file and not re.search(r"\d", "".join(words))


def _with_unit(heading: str, cell: str) -> str:
    unit = plain_text(cell).strip("()[]-")
    return f"{heading} ({unit})" if unit and not read_heading(heading).unit else heading


def _find_unclear_symbols(cells: list[str], rows: NumberedRows, has_thickness: bool) -> list[int]:
    """Return the positions of the headings that are `SYMBOLS`, and may stand for no length."""
    headings = [read_heading(cell) for cell in cells]
    spelled_out = {heading.name for heading in headings if heading.word not in SYMBOLS}
    spelled_out |= {"thickness"} if has_thickness else set()
    unclear = []
    for number, heading in enumerate(headings):
        if heading.word not in SYMBOLS:
            continue
        texts = (plain_text(row[number]).casefold().strip() for _, row in rows if number < len(row))
        units = {heading.unit, *(m[2] for m in map(CELL_UNIT.fullmatch, texts) if m)} - {""}
        if units:
            is_length = units <= {*NANOMETRES, *["%"] * (heading.name == "thickness error")}
        else:  # a capital T is a temperature
            is_usual = cells[number].endswith("t") and heading.word.endswith("t")
            is_length = is_usual and heading.name not in spelled_out
        unclear += [] if is_length else [number]
    return unclear


def _find_columns(
    title: str, cells: list[str], rows: NumberedRows, known: Sequence[str], unclear: Sequence[int]
) -> dict[str, Position]:
    headings = [read_heading(cell) for cell in cells]
    clear_names = {heading.name for heading in headings if not heading.is_vague}
    columns: dict[str, Position] = {}
    unknown = []
    for number, (cell, (name, unit, is_vague, _)) in enumerate(zip(cells, headings, strict=True)):
        if not cell or (name == "file" and is_vague and _is_running_number(number, rows)):
            continue
        is_measure = name == "area" and unit  # such as µm², and no name
        if (
            name not in known
            or is_measure
            or number in unclear
            or (is_vague and name in clear_names)
        ):
            unknown.append(cell)
            continue
        if name in columns:
            raise ValueError(
                f"{title} has two columns for {name}, {cells[columns[name].number]!r} and "
                f"{cell!r}: rename or remove one."
            )
        is_relative = name == "thickness error" and unit == "%"
        if COLUMNS[name].units and unit and unit not in COLUMNS[name].units and not is_relative:
            raise ValueError(
                f"The column {cell!r} of {title} has the unit {unit!r}. It must contain "
                f"{COLUMNS[name].contents}."
            )
        columns[name] = Position(number, unit)
    if "g azimuth" in columns and not columns.keys() & {"g", "pattern"}:
        unused = f" These columns are not known: {', '.join(unknown)}." if unknown else ""
        raise ValueError(f"{title} lacks a column: 'g' with {COLUMNS['g'].contents}.{unused}")
    if unknown:
        _warn(f"The columns {', '.join(unknown)} are not used. Known are: {', '.join(known)}.")
    return columns


def _is_running_number(number: int, rows: NumberedRows) -> bool:
    cells = [stripped(row[number]) for _, row in rows if number < len(row)]
    return all(re.fullmatch(r"#?\d*\.?", cell) for cell in cells)


def _with_brackets_joined(cells: list[str]) -> list[str]:
    """Join the cells into which the commas of (1,-1,1) without quotation marks have cut it."""
    joined: list[str] = []
    for cell in map(stripped, cells):
        if joined and re.fullmatch(r"[(\[{<][^a-zA-Z)\]}>]*", joined[-1]):
            joined[-1] += f",{cell}"
        else:
            joined.append(cell)
    return joined


def _is_summary(cells: list[str]) -> bool:
    """Return whether a row begins with a word such as "Total", and names no file."""
    words = [plain_text(cell).casefold() for cell in cells if stripped(cell)]
    return bool(SUMMARY.fullmatch(words[0])) and not any(map(FILE_SUFFIX.search, words))


def _find_footer(rows: NumberedRows, columns: dict[str, Position], folders: list[Path]) -> set[int]:
    """Return the numbers of the rows below the last file, whose labels may be in any language."""
    if "file" not in columns:
        return set()
    footer: set[int] = set()
    position = columns["file"].number
    for number, cells in reversed(rows):
        label = stripped(cells[position]) if position < len(cells) else ""
        if FILE_SUFFIX.search(label):
            return footer if footer and _find_file(label, folders).exists() else set()
        is_text = re.fullmatch(r"([^\W\d]| )+[.:]?", label) and label.casefold() not in EMPTY
        if not is_text or any(any(each.glob(f"{label.rstrip(':')}*")) for each in folders):
            break  # it may be an image whose name or ending was forgotten
        footer.add(number)
    return set()


def _is_remark(cells: list[str], columns: dict[str, Position], folders: list[Path]) -> bool:
    """Return whether a row is switched off by #, or is one cell of text that names no file."""
    filled = [cell for cell in cells if cell]
    if "file" in columns and len(filled) == 1 and not FILE_SUFFIX.search(filled[0]):
        return True
    is_numbered = re.fullmatch(r"#\d+", cells[0])
    if not cells[0].startswith("#") or is_numbered:
        return False
    names_a_file = "file" in columns and columns["file"].number == 0 and len(filled) > 1
    return not (names_a_file and _find_file(cells[0], folders).exists())


def _read_row(
    place: str, cells: list[str], columns: dict[str, Position], width: int, folders: list[Path]
) -> NotesRow:
    if any(cells[width:]):
        raise ValueError(
            f"{place} has {len(cells)} cells for {width} columns. Write indices with blanks, such "
            "as 1 -1 1, and numbers with a decimal point, or separate the columns by semicolons."
        )
    values: dict[str, Any] = {}
    cells = [*cells, *[""] * width]
    for name, position in sorted(columns.items(), key=lambda each: each[0] == "thickness error"):
        cell = cells[position.number]
        fact = f"{place}, column {name!r} is {repr(cell) if cell else 'empty'}"
        request = f"Give {COLUMNS[name].contents}."
        if name == "thickness" and len(parts := PLUS_MINUS.split(cell)) == 2:
            values |= _read_with_error(parts[0], parts[1], position.unit, f"{fact}. {request}")
            continue
        if plain_text(cell).casefold() in (EMPTY[:2] if name == "specimen" else EMPTY):
            if name == "file":
                raise ValueError(f"{fact}. {request}")
            continue
        try:
            if name == "thickness error":
                values["thickness_error"] = _read_error(
                    cell, position.unit, values.get("thickness")
                )
            else:
                values[COLUMNS[name].field] = _read_cell(cell, name, position.unit, folders)
        except ValueError:
            if name in ("mode", "pattern", "frame"):  # a logbook may mean other things by these
                _warn(f"{fact}, and not used. {request}")
                continue
            is_date = DATE.match(cell.casefold())
            cause = " A spreadsheet may have made a date of it." if is_date else ""
            raise ValueError(f"{fact}.{cause} {request}") from None
    index_cells = {
        COLUMNS[name].field: cells[columns[name].number]
        for name in ("g", "zone axis")
        if COLUMNS[name].field in values
    }
    return NotesRow(place, **values, index_cells=index_cells)


def _read_with_error(value: str, error: str, unit: str, problem: str) -> dict[str, float]:
    """Read a thickness such as 150 ± 20 nm, whose unit may stand once."""
    match = CELL_UNIT.fullmatch(plain_text(error).casefold())
    unit = (match and match[2].replace("%", "")) or unit
    try:
        thickness = _read_quantity(value, COLUMNS["thickness"], unit)
        return {"thickness": thickness, "thickness_error": _read_error(error, unit, thickness)}
    except ValueError:
        raise ValueError(problem) from None


def _read_error(cell: str, heading_unit: str, thickness: Any) -> float:
    """Read the error of a thickness, which may be a percentage if that is a number."""
    column = COLUMNS["thickness error"]
    if isinstance(thickness, float):
        column = column._replace(units={**column.units, "%": thickness / 100})
    return _read_quantity(cell, column, heading_unit)


def _read_cell(cell: str, name: str, unit: str, folders: list[Path]) -> Any:
    """Return the value in a cell of the column of some `name`, or raise ValueError."""
    if name == "thickness" and FILE_SUFFIX.search(cell):
        return _find_file(cell, folders)
    if COLUMNS[name].units:
        return _read_quantity(cell, COLUMNS[name], unit)
    if name in ("g", "zone axis"):
        # Only a hexagonal crystal has a use for 0.2, and any other refuses its four indices.
        return read_index_cell(cell, hexagonal=not plain_text(cell).endswith("0"))
    if name == "file" or (name == "pattern" and FILE_SUFFIX.search(cell)):
        return _find_file(cell, folders)
    if name == "detector":
        return plain_text(cell)
    if name in ("specimen", "area"):  # as typed, such as 10¹⁴ ions
        return cell.removeprefix("'")
    if name == "mode" and (mode := re.sub(r"[\s_]+", "-", plain_text(cell)).upper()) in MODES:
        return mode
    if name == "frame" and (frame := read_number(cell)).is_integer():
        return int(frame)
    raise ValueError


def _find_file(cell: str, folders: list[Path]) -> Path:
    """Return the path in a cell, whose no-break spaces may stand for blanks."""
    names = cell, cell.replace("\N{NO-BREAK SPACE}", " ")
    paths = [locate(name, folder) for folder in folders for name in names]
    return next((path for path in paths if path.exists()), paths[1])


def _read_quantity(cell: str, column: Column, heading_unit: str) -> float:
    """Read a number in the unit of its cell, of its heading, or else the default."""
    match = CELL_UNIT.fullmatch(plain_text(cell).casefold())
    if match is None:
        raise ValueError
    unit = match[2] or heading_unit
    if unit and unit not in column.units:
        raise ValueError
    value = read_number(match[1]) * column.units.get(unit, 1.0)
    low, high = column.limits
    if not low <= value <= high:
        raise ValueError
    return value
