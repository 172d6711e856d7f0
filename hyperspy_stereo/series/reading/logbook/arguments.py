"""The signals and the arguments of a series, from its table of notes."""

from __future__ import annotations

import math
import os
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from hyperspy.signals import BaseSignal, Signal2D

from hyperspy_stereo.files.axes import set_step
from hyperspy_stereo.files.stated import microscope_tags
from hyperspy_stereo.files.stated.stage_tilts import read_number
from hyperspy_stereo.image.inputs.modes import checked_modes
from hyperspy_stereo.runtime.doubts import collect_doubts, report_doubt
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY, sources_of
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.calibration.scan_state import CONVERGENCE_ANGLE
from hyperspy_stereo.series.reading.conditions import ENERGY_TOLERANCE
from hyperspy_stereo.series.reading.logbook import tilt_stacks
from hyperspy_stereo.series.reading.logbook.drafting import SUFFIXES, draft_notes, draft_patterns
from hyperspy_stereo.series.reading.logbook.opening import (
    is_stack,
    load_data_sets,
    open_pattern,
    open_recording,
)
from hyperspy_stereo.series.reading.pixels import image_axes
from hyperspy_stereo.series.reading.sheets.notes_files import (
    check_files,
    find_notes,
    find_rows,
    is_folder,
    is_table,
)
from hyperspy_stereo.series.reading.sheets.notes_table import NotesRow, read_notes_table
from hyperspy_stereo.series.request import OperatorNotes


def open_series(
    sources: Any,
    notes: Any,
    given: OperatorNotes,
    hexagonal: bool = False,
    pixel_nm: float | None = None,
) -> tuple[list[Any], OperatorNotes]:
    """Return the signals of ``reconstruct_series``, and its arguments completed by the notes."""
    sources, rows = _pair_with_rows(sources, notes)
    modes = checked_modes(given.mode, len(rows))
    is_for_all = isinstance(given.mode, str)
    if is_for_all:
        warn_of_unused_option("mode", modes[0], "mode", [row.mode for row in rows])
    rows = [
        replace(row, mode=(row.mode or mode) if is_for_all else (mode or row.mode))
        for row, mode in zip(rows, modes, strict=True)
    ]
    warn_of_unused_option("pixel_size", pixel_nm, "pixel size", [row.pixel for row in rows])
    rows = [replace(row, pixel=row.pixel or pixel_nm) for row in rows]
    signals = [open_row(source, row) for source, row in zip(sources, rows, strict=True)]
    from_table = {
        name: values
        for name, values in list_arguments(rows, hexagonal).items()
        if getattr(given, name) is None or name == "mode"
    }
    return signals, replace(given, **from_table)


def warn_of_unused_option(option: str, value: Any, column: str, cells: Sequence[Any]) -> None:
    """Warn if a value for all images gives way to other values in a column of the notes."""
    others = [cell for cell in cells if cell is not None and cell != value]
    if value is not None and others:
        report_doubt(
            f"{option} is {value}, but holds only for rows without a value. {len(others)} of "
            f"{len(cells)} rows of the acquisition table have another value, such as {others[0]}, "
            f"which is used. Change or delete their column {column!r}.",
            CalibrationWarning,
        )


def open_images(sources: Any) -> list[Any]:
    """Return the signals of a series once more, from their list, their folder or their table."""
    with collect_doubts():  # the series has given them
        return [open_row(*each) for each in zip(*_pair_with_rows(sources, None), strict=True)]


def open_row(source: Any, row: NotesRow, scan_shape: Sequence[int] | None = None) -> Any:
    """Return the image or the scan of a row with its calibrations; a given signal is unchanged."""
    signal = open_recording(source, row.detector, row.frame, row.mode, scan_shape)
    cells = {
        BEAM_ENERGY: row.beam_energy,
        CONVERGENCE_ANGLE: row.convergence_angle,
        microscope_tags.NOTED_SCAN_ROTATION: row.scan_rotation,
        microscope_tags.NOTED_IMAGE_ROTATION: row.image_rotation,
    }
    metadata = {key: value for key, value in cells.items() if value is not None}
    if not isinstance(signal, Signal2D) or (row.pixel is None and not metadata):
        return signal

    name = next(iter(sources_of(signal)), row.place)
    for stated, typed, unit in (
        (read_number(signal, BEAM_ENERGY), row.beam_energy, "keV"),
        (microscope_tags.read_convergence_angle(signal), row.convergence_angle, "mrad"),
    ):
        if stated and typed and not math.isclose(stated, typed, rel_tol=ENERGY_TOLERANCE):
            report_doubt(
                f"{name} states {stated:g} {unit}, and the given {typed:g} {unit} are used.",
                CalibrationWarning,
            )
    signal = signal._deepcopy_with_new_data(signal.data)
    for key, value in metadata.items():
        signal.metadata.set_item(key, value)
    if row.pixel is not None:
        set_step(image_axes(signal), row.pixel, name)
    return signal


def list_arguments(rows: Sequence[NotesRow], hexagonal: bool = False) -> dict[str, Any]:
    """Return the arguments of ``reconstruct_series`` whose columns are not empty."""
    if hexagonal:
        rows = [row.read_as_hexagonal() for row in rows]
    patterns = {path: open_pattern(path) for path in {row.pattern for row in rows}}
    tilts = [(row.alpha, row.beta) for row in rows]
    columns: dict[str, list[Any]] = {
        "g": [row.g for row in rows],
        "zone_axis": [row.zone_axis for row in rows],
        "g_azimuth": [row.g_azimuth for row in rows],
        "holder_angles": tilts if set(tilts) != {(None, None)} else [],
        "mode": [row.mode for row in rows],
        "patterns": [patterns[row.pattern] for row in rows],
    }
    return {name: cells for name, cells in columns.items() if any(c is not None for c in cells)}


def read_pattern_arguments(source: Any, hexagonal: bool = False) -> dict[str, Any]:
    """Return the arguments of ``index_patterns`` that a folder or a table of notes gives."""
    folder = Path(source) if is_folder(source) else None
    table = source if folder is None else find_notes(folder)
    rows = draft_patterns(Path(source)) if table is None else read_notes_table(table, folder)
    arguments = list_arguments(rows, hexagonal)
    if "patterns" not in arguments:
        raise ValueError(
            f"No pattern was found for {source if folder else 'the table'}. In an acquisition "
            "table, give their files in the column 'pattern'."
        )
    if "holder_angles" in arguments:
        arguments["holder_angles"] = [
            row.alpha if row.alpha is None or row.beta is None else (row.alpha, row.beta)
            for row in rows
        ]
    return arguments | {"beam_energy": rows[0].beam_energy}


def _pair_with_rows(sources: Any, notes: Any) -> tuple[list[Any], list[NotesRow]]:
    """Return the file or the signal of each recording, and its row; that may be empty."""
    if notes is None and is_table(sources):
        return _pair_with_rows(None, sources)
    if is_folder(sources) or (sources is None and notes is not None):
        rows = _read_rows(None if sources is None else Path(sources), notes)
        return [row.file for row in rows], rows
    if isinstance(sources, str | os.PathLike) and not Path(sources).suffix:
        raise FileNotFoundError(
            f"There is no folder {Path(sources).absolute()}. Give the folder of the images, their "
            "acquisition table, or a list of their files."
        )
    sources = _split_stack(sources, has_notes=notes is not None)
    if sources is None or isinstance(sources, str | os.PathLike | BaseSignal):
        is_path = isinstance(sources, str | os.PathLike)
        raise TypeError(
            f"scans is one {type(sources).__name__}{', and no folder' if is_path else ''}: give a "
            "list of two or more scans or images, such as [load(name) for name in names], or their "
            'folder, or notes="notes.csv". For one scan, call s.reconstruct().'
        )
    sources = list(sources)
    if notes is None:
        return sources, [NotesRow("")] * len(sources)
    return sources, find_rows([_file_of(source) for source in sources], read_notes_table(notes))


def _split_stack(source: Any, has_notes: bool) -> Any:
    """Return the frames of a stack or its file, if it or the notes state their tilts."""
    file = _file_of(source) if isinstance(source, str | os.PathLike | BaseSignal) else None
    stack = source
    if file is not None and file.suffix.lower() in SUFFIXES and file.exists():
        if not isinstance(source, BaseSignal):
            stack, *others = load_data_sets(file)
            stack = source if others else stack
        elif is_stack(source):
            stack = source._deepcopy_with_new_data(source.data)
            tilt_stacks.read_side_files(stack, file)
    if not is_stack(stack):
        return source
    if has_notes:
        return [tilt_stacks.take_frame(stack, index) for index in range(len(stack.data))]
    if not tilt_stacks.is_tilt_series(stack):
        return source
    chosen = tilt_stacks.choose_frames(stack, file.name if file else "The stack")
    return [tilt_stacks.take_frame(stack, index) for index in chosen]


def _read_rows(folder: Path | None, notes: Any) -> list[NotesRow]:
    """Return the rows of a table, of the table in a folder, or else of the folder's files."""
    if folder is None or notes is not None or (notes := find_notes(folder)):
        rows = read_notes_table(notes, folder)
        check_files(rows)
        return rows
    rows = [
        NotesRow(row.place, row.file, pattern=row.pattern, frame=row.frame)
        for row in draft_notes(folder, is_final=True)
    ]
    listed = dict.fromkeys(
        row.place + (f" with {row.pattern.name}" if row.pattern else "") for row in rows
    )
    report_doubt(
        f"{folder} has no notes.csv, so all its images are taken: {', '.join(listed)}. For a table "
        f'that you can change, run: hyperspy-stereo series "{folder}"',
        CalibrationWarning,
    )
    return rows


def _file_of(source: Any) -> Path | None:
    """Return the file from which a signal, or the signals of several detectors, were loaded."""
    if isinstance(source, str | os.PathLike):
        return Path(source)
    if isinstance(source, list) and source:
        return _file_of(source[0])
    if not isinstance(source, BaseSignal):
        return None
    loaded = source.tmp_parameters
    if loaded.has_item("extension"):  # the metadata of a converted file name its original
        return Path(loaded.folder, f"{loaded.filename}.{loaded.extension.lstrip('.')}")
    return next(map(Path, sources_of(source)), None)
