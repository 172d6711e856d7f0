"""Which images a study has, and what its notes say of each."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import numpy as np
from natsort import natsorted

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.cells import plain_text
from hyperspy_stereo.geometry.lengths import as_length
from hyperspy_stereo.lines.projected.foil import find_visible_fraction, read_thickness
from hyperspy_stereo.series.reading.logbook.drafting import SUFFIXES, list_files
from hyperspy_stereo.series.reading.sheets.notes_columns import STUDY_COLUMNS
from hyperspy_stereo.series.reading.sheets.notes_files import find_notes, is_folder, is_table
from hyperspy_stereo.series.reading.sheets.notes_table import NotesRow, read_notes_table
from hyperspy_stereo.series.study.memo import list_remembered


@dataclass(frozen=True)
class Entry:
    """One image of a study.

    Attributes
    ----------
    name : str
        The path of its file from the folder or the notes, which tables and figures print.
    row : NotesRow
        Its notes, with a file, a specimen, and the defaults of the study.
    visible_fraction : float
        Of the Burgers vectors, under its g; NaN without a crystal or g.
    corrections : tuple of Path
        Where its corrections may be, the latest first: a ``.json``, or a ``.zip`` of ROIs.
    """

    name: str
    row: NotesRow
    visible_fraction: float = np.nan
    corrections: tuple[Path, ...] = ()

    @property
    def stem(self) -> str:
        """The name of its files of corrections and for ImageJ, without their endings."""
        return self.name.replace("/", "_").replace(".", "_")

    @property
    def file(self) -> Path:
        """The path of its file."""
        return Path(self.row.file or "").absolute()

    @property
    def part(self) -> str:
        """Which of the images in its file it is; empty for the only one."""
        return " ".join(map(str, filter(None, [self.row.detector, self.row.frame])))

    def with_folder(self, folder: Path, suffix: str) -> Entry:
        """Return the entry with its file of some ending in a folder as its latest corrections."""
        path = folder.resolve() / f"{self.stem}{suffix}"
        return replace(self, corrections=(path, *(p for p in self.corrections if p != path)))


def list_entries(source: Any, thickness: Any, thickness_error: Any, crystal: Any) -> list[Entry]:
    """Return the images of a folder or a table; the arguments stand in for empty cells."""
    rows = _read_rows(source, has_thickness=thickness is not None)
    if not rows:
        raise ValueError(f"{source} contains no image. These are read: {', '.join(SUFFIXES)}.")
    rows = _spell_alike([replace(row, file=_find_image(row)) for row in rows])
    rows = [_with_thickness(row, thickness, thickness_error) for row in rows]
    entries = [Entry(name, row) for name, row in zip(_name_images(rows, source), rows, strict=True)]
    for stem, count in Counter(entry.stem.casefold() for entry in entries).items():
        if count > 1:
            first, second, *_ = (each.row for each in entries if each.stem.casefold() == stem)
            raise ValueError(f"{first.place} and {second.place} name the same image: keep one.")
    if crystal is None:
        return entries
    if lacking := [row.place for row in rows if row.g is None]:
        raise ValueError(f"With a crystal, each image needs its g in the notes: see {lacking[0]}.")
    fractions = {g: find_visible_fraction(crystal, g) for g in {row.g for row in rows}}
    return [replace(entry, visible_fraction=fractions[entry.row.g]) for entry in entries]


def _read_rows(source: Any, has_thickness: bool) -> list[NotesRow]:
    if is_table(source):
        return read_notes_table(source, None, STUDY_COLUMNS, has_thickness)
    if not is_folder(source):
        raise ValueError(f"{source!r} is neither a folder, nor a table of notes, nor a DataFrame.")
    folder = Path(source).absolute()
    if notes := find_notes(folder):
        return read_notes_table(notes, folder, STUDY_COLUMNS, has_thickness)
    files = _list_images(folder)
    of_corrections = {path.parent for file in files for path in list_remembered(file, "")}
    rows = []
    for file in files:
        if file.parent == folder or file.parent.resolve() not in of_corrections:
            specimen = folder if file.parent == folder else Path(file.relative_to(folder).parts[0])
            rows.append(NotesRow(file.name, file, specimen=specimen.name))
    return rows


def _list_images(folder: Path) -> list[Path]:
    """Return the images in a folder and in all below it, without those that a study has saved."""
    images = [file for file in list_files(folder) if not kinds.OVERLAY_TIFF.is_in(file)]
    for path in natsorted(folder.iterdir()):
        is_circular = folder.resolve().is_relative_to(path.resolve())  # a link to above
        if is_folder(path) and not path.name.startswith((".", "__MACOSX")) and not is_circular:
            images += _list_images(path)
    return images


def _find_image(row: NotesRow) -> Path:
    """Return the file of a row, whose name may lack its ending, or be typed in another case."""
    if row.file is None:
        raise ValueError("The notes lack the column 'file', with the name of each image.")
    if row.file.exists() or not row.file.parent.is_dir():
        return row.file
    typed = row.file.name.casefold()
    for path in list_files(row.file.parent):
        if typed in (path.name.casefold(), path.stem.casefold()):
            return path
    return row.file


def _spell_alike(rows: list[NotesRow]) -> list[NotesRow]:
    """Give each row a specimen, spelled as in its first row; without any, folders name them."""
    if any(row.specimen for row in rows) and (bare := [r.place for r in rows if not r.specimen]):
        raise ValueError(f"{bare[0]} names no specimen. Write it in every row.")
    spellings: dict[str, str] = {}

    def spell(text: str) -> str:
        return spellings.setdefault(" ".join(plain_text(text).casefold().split()).rstrip("."), text)

    return [
        replace(
            row,
            specimen=spell(row.specimen or Path(row.file or "").parent.name),
            area=row.area and spell(row.area),
        )
        for row in rows
    ]


def _with_thickness(row: NotesRow, thickness: Any, error: Any) -> NotesRow:
    """Fill the empty cells of a row from arguments, which may be dicts by the specimen."""

    def choose(value: Any) -> Any:
        if not isinstance(value, Mapping):
            return value
        by_name = {str(name).casefold(): each for name, each in value.items()}
        return by_name.get(str(row.specimen).casefold())

    thickness = choose(thickness) if row.thickness is None else row.thickness
    error = choose(error) if row.thickness_error is None else f"{row.thickness_error} nm"
    if hasattr(thickness, "extinction_distance"):  # as `fit_thickness` returns it
        thickness, error = thickness.thickness, error or thickness.error
    if thickness is None or isinstance(thickness, Path):
        error = as_length(error or 0.0, "The error of the thickness", "nm")
        return replace(row, thickness=thickness, thickness_error=error)
    try:
        thickness, error = read_thickness(thickness, error or 0.0, "nm")
    except ValueError as problem:
        raise ValueError(f"{row.place}: {problem}") from None
    return replace(row, thickness=thickness, thickness_error=error)


def _name_images(rows: list[NotesRow], source: Any) -> list[str]:
    """Return the paths from the folder or the table, which further images do not change.

    Other files have their names, after those of their folders where two are equal.
    """
    root = Path(source).absolute() if isinstance(source, str | os.PathLike) else None
    root = root and (root if root.is_dir() else root.parent)
    files = [Path(row.file or "").absolute() for row in rows]
    counts = Counter(file.name.casefold() for file in set(files))
    names = []
    for file, row in zip(files, rows, strict=True):
        name = file.name if counts[file.name.casefold()] == 1 else f"{file.parent.name}/{file.name}"
        if root and file.is_relative_to(root):
            name = file.relative_to(root).as_posix()
        names.append(" ".join(map(str, filter(None, [name, row.detector, row.frame]))))
    return names
