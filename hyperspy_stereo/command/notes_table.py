"""Read the notes of a series of images from a table with a row for each file."""

from __future__ import annotations

import math
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from hyperspy_stereo.command.cells import plain_text, read_index_cell, read_number
from hyperspy_stereo.command.console import print_warning
from hyperspy_stereo.command.job import ENERGY_LIMITS_KEV, locate
from hyperspy_stereo.command.spreadsheet import (
    SEPARATORS,
    check_quotes,
    numbered_rows,
    stripped,
    table_text,
)
from hyperspy_stereo.image.modes import MODES

# Headings in small letters, without blanks, punctuation and units.
HEADINGS = {
    "file": r"(image|scan)?(file(name)?|path)|image(name)?|scan|micrograph",
    "g": r"g(vector|hkl|hkil)?|hkl|hkil|reflection|reflexion|diffractionvector",
    "zone axis": r"zone(axis)?(uvw|uvtw)?|za|uvw|uvtw",
    "g azimuth": r"g?azimuth(of)?g?|g(angle|direction|arrow)|(angle|direction|arrow)(of)?g|arrow",
    "alpha": r"(holder|stage)?(tilt)?(alpha|α)(tilt|angle)?|tiltx|xtilt|tx",
    "beta": r"(holder|stage)?(tilt)?(beta|β)(tilt|angle)?|tilty|ytilt|ty",
    "pixel size": r"pixel(size)?|pxsize|step(size)?",
    "energy": r"(beam)?energy|(accelerating|acceleration)?voltage|hightension|ht|kv|kev",
    "mode": r"(imaging)?mode",
}
OF_REFLECTION = ("g", "zone axis", "g azimuth")  # a table or a row may do without a reflection
DEGREES = {"°": 1.0, "deg": 1.0, "degree": 1.0, "degrees": 1.0, "rad": math.degrees(1)}
NANOMETRES = {"nm": 1.0, "pm": 1e-3, "å": 0.1, "um": 1e3, "\N{GREEK SMALL LETTER MU}m": 1e3}
UNITS = {
    **dict.fromkeys(("g azimuth", "alpha", "beta"), DEGREES),
    "pixel size": NANOMETRES,
    "energy": {"kev": 1.0, "kv": 1.0, "ev": 1e-3, "v": 1e-3},
}
LIMITS = {
    "g azimuth": (-360.0, 720.0),
    **dict.fromkeys(("alpha", "beta"), (-90.0, 90.0)),
    "pixel size": (1e-4, 1e4),
    "energy": ENERGY_LIMITS_KEV,
}
WANTED = {
    "file": "the name of the image's file",
    "g": "three or four indices with blanks between them, such as 1 -1 1",
    "zone axis": "three or four indices with blanks between them, such as 0 1 1",
    "g azimuth": "the direction of g in the image, in degrees clockwise from the right",
    "alpha": "the holder's first tilt in degrees",
    "beta": "the holder's second tilt in degrees",
    "pixel size": "the size of a pixel in nm",
    "energy": "the energy of the electrons in keV, such as 200",
    "mode": f"one of {', '.join(MODES)}",
}
# What follows the name in a heading: a remark in brackets, or a unit after a separator.
HEADING_UNIT = re.compile(
    r"\s*[(\[](?:in )?(.*)[)\]]$|[\s_,/]+(?:in[ _])?(deg\w*|m?rad|[npuμ]m(?:/px)?|å|k?e?v)$|\s*(°)$"
)
CELL_UNIT = re.compile(r"(.*?[\d.,])\s*([^\d\s.,]*)")
DATE = re.compile(r"\d+[./]\d+[./]\d*|\d{4}-\d\d-\d\d|\d+[-. ]+[a-z]{3}|[a-z]{3}[-. ]+\d+|\d{5}")
EMPTY = ("", "-", "na", "n/a", "nan", "none", "null")


@dataclass(frozen=True)
class NotesRow:
    """The notes of one file; None where a cell is empty. Units are degrees, nm and keV."""

    place: str  # how messages call the row
    file: Path
    g: tuple[int, ...] | None
    zone_axis: tuple[int, ...] | None
    g_azimuth: float | None
    alpha: float | None
    beta: float | None
    pixel: float | None
    beam_energy: float | None
    mode: str | None = None


@dataclass(frozen=True)
class Column:
    """Where a column stands in its table, and the unit that its heading names."""

    index: int
    unit: str


def read_notes_table(path: Path) -> list[NotesRow]:
    """Return the rows of a table of notes; the names of files are relative to the table."""
    text = table_text(path, "notes")
    separator, headings, rows = _split(path, text)
    check_quotes(path, [cells for _, cells in rows], separator, len(headings))
    names = headings
    if rows and _are_units(rows[0][1]):
        units = [*rows.pop(0)[1], *[""] * len(headings)]
        names = [_with_unit(*each) for each in zip(headings, units, strict=False)]
    columns = _columns(path, names)
    notes = []
    for number, cells in rows:
        place = f"{path.name}, row {number}"
        cells = [stripped(cell) for cell in cells]
        if separator == ",":
            cells = _with_brackets_joined(cells)
        if _is_remark(cells, columns, path.parent):
            print_warning(f"{place} is skipped as a comment: {', '.join(filter(None, cells))}")
        elif cells != [stripped(heading) for heading in headings]:  # two tables were joined
            notes.append(_read_row(place, cells, columns, len(headings), path.parent))
    if not notes:
        raise ValueError(f"{path.name} has no rows below the names of its columns.")
    return notes


def _split(path: Path, text: str) -> tuple[str, list[str], list[tuple[int, list[str]]]]:
    """Return the separator, the row that names most columns, and the rows below it."""
    best: tuple[str, list[str], list[tuple[int, list[str]]]] = ("", [], [])
    max_count = 1
    for separator in SEPARATORS:
        rows = numbered_rows(text, separator)
        for index, (_, cells) in enumerate(rows):
            count = len({_heading(cell)[0] for cell in cells} & set(HEADINGS))
            if count > max_count:
                best, max_count = (separator, cells, rows[index + 1 :]), count
    if not best[1]:
        raise ValueError(
            f"{path.name} has no row with the names of the columns. It needs file, g, zone axis, "
            "g azimuth, alpha and beta, separated by commas, semicolons or tabs."
        )
    return best


def _heading(cell: str) -> tuple[str, str]:
    """Return the column that a heading stands for, or nothing, and its unit."""
    text = " ".join(plain_text(cell).casefold().split())
    unit = ""
    if match := HEADING_UNIT.search(text):
        text, unit = text[: match.start()], match[match.lastindex or 0].strip()
    word = re.sub(r"[\W_]", "", text)
    names = [name for name, pattern in HEADINGS.items() if re.fullmatch(pattern, word)]
    return (names[0] if names else ""), unit


def _are_units(cells: list[str]) -> bool:
    """Return whether a row below the headings contains their units, and no number."""
    words = [plain_text(cell).casefold().strip("()[]") for cell in cells]
    has_unit = any(word == "-" or word in units for word in words for units in UNITS.values())
    return has_unit and not re.search(r"\d", "".join(words))


def _with_unit(heading: str, cell: str) -> str:
    unit = plain_text(cell).strip("()[]-")
    return f"{heading} ({unit})" if unit and not _heading(heading)[1] else heading


def _columns(path: Path, headings: list[str]) -> dict[str, Column]:
    columns: dict[str, Column] = {}
    unknown = []
    for index, heading in enumerate(map(stripped, headings)):
        name, unit = _heading(heading)
        if name in columns:
            first = stripped(headings[columns[name].index])
            raise ValueError(
                f"{path.name} has two columns for {name}, {first!r} and {heading!r}: rename or "
                "remove one."
            )
        unit = re.sub(r"\s*/\s*(px|pixel)$", "", unit)
        if name in UNITS and unit and unit not in UNITS[name]:
            raise ValueError(
                f"The column {heading!r} of {path.name} has the unit {unit!r}. It must contain "
                f"{WANTED[name]}."
            )
        if name:
            columns[name] = Column(index, unit)
        elif heading:
            unknown.append(heading)
    required = ["file", *OF_REFLECTION] if columns.keys() & OF_REFLECTION else ["file"]
    if missing := [name for name in required if name not in columns]:
        wanted = "; ".join(f"{name!r} with {WANTED[name]}" for name in missing)
        unused = f" These columns are not known: {', '.join(unknown)}." if unknown else ""
        raise ValueError(f"{path.name} lacks a column: {wanted}.{unused}")
    if unknown:
        print_warning(
            f"the columns {', '.join(unknown)} are not used. Known are: {', '.join(HEADINGS)}."
        )
    return columns


def _with_brackets_joined(cells: list[str]) -> list[str]:
    """Join the cells into which the commas of (1,-1,1) without quotation marks have cut it."""
    joined: list[str] = []
    for cell in cells:
        if joined and re.fullmatch(r"[(\[{<][^a-zA-Z)\]}>]*", joined[-1]):
            joined[-1] += f",{cell}"
        else:
            joined.append(cell)
    return joined


def _is_remark(cells: list[str], columns: dict[str, Column], folder: Path) -> bool:
    """Return whether a row is switched off by #, or is one cell of text that names no file."""
    filled = [cell for cell in cells if cell]
    if len(filled) == 1 and not re.search(r"\.[a-z]\w{1,4}$", filled[0], re.IGNORECASE):
        return True
    names_a_file = columns["file"].index == 0 and len(filled) > 1
    is_numbered = re.fullmatch(r"#\d+", cells[0])
    if not cells[0].startswith("#") or is_numbered:
        return False
    return not (names_a_file and locate(cells[0], folder).exists())


def _read_row(
    place: str, cells: list[str], columns: dict[str, Column], width: int, folder: Path
) -> NotesRow:
    if any(cells[width:]):
        raise ValueError(
            f"{place} has {len(cells)} cells for {width} columns. Write indices with blanks, such "
            "as 1 -1 1, and numbers with a decimal point, or separate the columns by semicolons."
        )
    values: dict[str, Any] = dict.fromkeys(HEADINGS)
    cells = [*cells, *[""] * width]
    has_g = "g" in columns and not _is_empty(cells[columns["g"].index])
    for name, column in columns.items():
        cell = cells[column.index]
        if name == "mode":
            values[name] = _read_mode(place, cell)
            continue
        if _is_empty(cell):
            if name == "file" or (has_g and name in OF_REFLECTION):
                content = repr(cell) if cell else "empty"
                raise ValueError(f"{place}, column {name!r} is {content}. Give {WANTED[name]}.")
            continue
        try:
            values[name] = _file(cell, folder) if name == "file" else _value(cell, name, column)
        except ValueError:
            is_date = DATE.match(cell.casefold())
            cause = " A spreadsheet may have made a date of it." if is_date else ""
            raise ValueError(
                f"{place}, column {name!r} is {cell!r}.{cause} Give {WANTED[name]}."
            ) from None
    return NotesRow(place, *values.values())


def _is_empty(cell: str) -> bool:
    return plain_text(cell).casefold() in EMPTY


def _read_mode(place: str, cell: str) -> str | None:
    """Return the mode in a cell; a logbook may have other words under that heading."""
    mode = re.sub(r"[\s_]+", "-", plain_text(cell)).upper()
    if mode not in MODES and not _is_empty(cell):
        print_warning(f"{place}, column 'mode' is {cell!r}, and not used. Give {WANTED['mode']}.")
    return mode if mode in MODES else None


def _file(cell: str, folder: Path) -> Path:
    """Return the path in a cell, whose no-break spaces may stand for blanks."""
    path = locate(cell, folder)
    return path if path.exists() else locate(cell.replace("\N{NO-BREAK SPACE}", " "), folder)


def _value(cell: str, name: str, column: Column) -> tuple[int, ...] | float:
    """Read indices, or a number in the unit of its cell, of its heading, or else the default."""
    if name not in UNITS:
        return read_index_cell(cell)
    match = CELL_UNIT.fullmatch(plain_text(cell).casefold())
    if match is None:
        raise ValueError
    unit = match[2] or column.unit
    if unit and unit not in UNITS[name]:
        raise ValueError
    value = read_number(match[1]) * UNITS[name].get(unit, 1.0)
    low, high = LIMITS[name]
    if not low <= value <= high:
        raise ValueError
    return value
