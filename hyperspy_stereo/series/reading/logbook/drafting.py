"""A table of notes with all that the files of a folder state, for the user to complete."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np
from natsort import natsorted

from hyperspy_stereo.files.stated import microscope_tags
from hyperspy_stereo.files.stated.stage_tilts import read_number, read_stages
from hyperspy_stereo.image.inputs.modes import read_possible_modes
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.reading.logbook import opening, tilt_stacks
from hyperspy_stereo.series.reading.logbook.pairing import Recording, is_pattern, pair_patterns
from hyperspy_stereo.series.reading.logbook.strays import find_strays
from hyperspy_stereo.series.reading.pixels import has_pixel_size, pixel_size_of
from hyperspy_stereo.series.reading.sheets.notes_table import NotesRow

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

# Of the files with one name, that with the earliest ending is taken: the others are its exports.
SUFFIXES = (
    *(".dm4", ".dm3", ".emd", ".emi", ".hspy", ".zspy", ".mrc", ".st", ".mrcs", ".ali", ".prz"),
    *(".tif", ".tiff", ".png", ".bmp", ".jpg", ".jpeg"),
)
HOW_TO_USE = "To use it, give it a row in the acquisition table."


def draft_notes(folder: Path, is_final: bool = False) -> list[NotesRow]:
    """Return a row for each image of a folder, with the pattern of its tilt or of its name.

    Nobody will complete a draft that `is_final`, so that it leaves out more files.
    """
    images, patterns, rows_of_files = _read_folder(folder)
    strays = find_strays(images, needs_pixel_size=is_final)
    for path, reason in strays.items():
        _warn_of_left_out(path, f"{reason} {HOW_TO_USE}")
        del images[path]
    if not images:
        raise ValueError(f"{folder} contains no image. These are read: {', '.join(SUFFIXES)}.")

    rows, frames, paths = [], [], []
    for path, signal in images.items():
        for number, frame in _list_frames(path, signal).items():
            rows.append(replace(rows_of_files[path], frame=number))
            frames.append(frame)
            paths.append(path)
    tilts = read_stages(frames)
    paired = pair_patterns(
        list(map(Recording, paths, tilts, strict=True)),
        list(map(Recording, patterns, read_stages(list(patterns.values())), strict=True)),
    )
    for index, (tilt, pattern) in enumerate(zip(tilts, paired, strict=True)):
        alpha, beta = (None if np.isnan(angle) else float(angle) for angle in tilt)
        rows[index] = replace(rows[index], alpha=alpha, beta=beta, pattern=pattern)
    return rows


def draft_patterns(folder: Path) -> list[NotesRow]:
    """Return the rows of a folder's images if these have patterns, and else one for each pattern.

    Where no file is recognised as a pattern, all are taken for patterns.
    """
    images, patterns, _ = _read_folder(folder)
    if images and patterns:
        rows = draft_notes(folder, is_final=True)
        if any(row.pattern for row in rows):
            return rows
    return [NotesRow(path.name, pattern=path) for path in patterns or images]


def _read_folder(
    folder: Path,
) -> tuple[dict[Path, Signal2D], dict[Path, Signal2D], dict[Path, NotesRow]]:
    """Return the images and the patterns of a folder, and what the file of each image states."""
    images, patterns, rows = {}, {}, {}
    for path in list_files(folder):
        try:
            data_sets = opening.load_data_sets(path)
            default = opening.find_default_detector(data_sets)
            signal = data_sets[0] if default is None else default
            if is_pattern(path, signal):
                patterns[path] = signal
                continue
            rows[path] = _describe(path, signal)
        except ValueError as refusal:
            _warn_of_left_out(path, str(refusal))
            continue
        if len(data_sets) > 1:  # the mode follows the detector, which the user may change
            detector = None if default is None else opening.name_detector(default)
            rows[path] = replace(rows[path], detector=detector, mode=None)
        images[path] = signal
    return images, patterns, rows


def _warn_of_left_out(path: Path, reason: str) -> None:
    report_doubt(f"{path.name} is left out: {reason}", CalibrationWarning)


def list_files(folder: Path) -> list[Path]:
    """Return the recordings in a folder, without their exports."""
    paths = [path for path in folder.absolute().iterdir() if not path.name.startswith(".")]
    by_stem: dict[str, Path] = {}
    for suffix in SUFFIXES:
        for path in paths:
            if path.suffix.lower() == suffix:
                by_stem.setdefault(path.stem, path)
    return natsorted(by_stem.values(), key=lambda path: path.stem.lower())


def _list_frames(path: Path, signal: Signal2D) -> dict[int | None, Signal2D]:
    """Return the frames of a tilt series by their numbers; any other file is one image."""
    if not opening.is_stack(signal):
        return {None: signal}
    if not tilt_stacks.is_tilt_series(signal):
        return {None: tilt_stacks.take_frame(signal, 0)}
    chosen = tilt_stacks.choose_frames(signal, path.name)
    return {index + 1: tilt_stacks.take_frame(signal, index) for index in chosen}


def _describe(path: Path, signal: Signal2D) -> NotesRow:
    modes = read_possible_modes(signal)
    return NotesRow(
        path.name,
        path,
        pixel=pixel_size_of(signal) if has_pixel_size(signal) else None,
        beam_energy=read_number(signal, BEAM_ENERGY) or None,
        convergence_angle=microscope_tags.read_convergence_angle(signal),
        mode=modes[0] if len(modes) == 1 else None,
        scan_rotation=microscope_tags.read_scan_rotation(signal),
    )
