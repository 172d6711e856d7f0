"""A table of notes with all that the files of a folder state, for the user to complete."""

from __future__ import annotations

import re
import warnings
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np
from natsort import natsorted

from hyperspy_stereo.files.axes import is_reciprocal
from hyperspy_stereo.series.reading import tags
from hyperspy_stereo.series.reading.logbook import opening
from hyperspy_stereo.series.reading.modes import read_possible_modes
from hyperspy_stereo.series.reading.pixels import has_pixel_size, image_axes, pixel_size_of
from hyperspy_stereo.series.reading.sheets.notes_table import NotesRow
from hyperspy_stereo.signals.scan_state import BEAM_ENERGY
from hyperspy_stereo.signals.steps.tilting.stage import angle_between, read_number, read_stages
from hyperspy_stereo.warning_classes import CalibrationWarning

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

# Of the files with one name, that with the earliest ending is taken: the others are its exports.
SUFFIXES = (
    *(".dm4", ".dm3", ".emd", ".emi", ".hspy", ".zspy", ".mrc", ".prz"),
    *(".tif", ".tiff", ".png", ".bmp", ".jpg", ".jpeg"),
)
PATTERN_WORDS = re.compile(
    r"(?<![a-z])(diff(raction)?|pat(tern)?|sae?dp?|dp|cbed|kikuchi)(?![a-z])"
)
IMAGE_WORDS = re.compile(r"(?<![a-z])(image|img|micrograph|s?tem|bf|(ha)?a?df|wb(df)?)(?![a-z])")
MAX_PATTERN_TILT_DEG = 3.0  # from its image


def draft_notes(folder: Path) -> list[NotesRow]:
    """Return a row for each image of a folder, with the pattern of its tilt or of its name."""
    images: dict[Path, Signal2D] = {}
    patterns: dict[Path, Signal2D] = {}
    rows = []
    for path in _list_files(folder):
        try:
            data_sets = opening.load_data_sets(path)
            default = opening.find_default_detector(data_sets)
            signal = data_sets[0] if default is None else default
            if _is_pattern(path, signal):
                patterns[path] = signal
                continue
            row = _describe(path, signal)
        except ValueError as refusal:
            warnings.warn(f"{path.name} is left out: {refusal}", CalibrationWarning, stacklevel=2)
            continue
        if len(data_sets) > 1:  # the mode follows the detector, which the user may change
            detector = None if default is None else opening.name_detector(default)
            row = replace(row, detector=detector, mode=None)
        images[path] = signal
        rows.append(row)
    if not rows:
        raise ValueError(f"{folder} contains no image. These are read: {', '.join(SUFFIXES)}.")

    pattern_tilts = dict(zip(patterns, read_stages(list(patterns.values())), strict=True))
    image_tilts = read_stages(list(images.values()))
    for index, (path, tilt) in enumerate(zip(images, image_tilts, strict=True)):
        alpha, beta = (None if np.isnan(angle) else float(angle) for angle in tilt)
        pattern = _find_pattern(path, tilt, pattern_tilts)
        rows[index] = replace(rows[index], alpha=alpha, beta=beta, pattern=pattern)
    if unused := [path.name for path in patterns if all(row.pattern != path for row in rows)]:
        warnings.warn(
            f"No image has the tilt or the name of the patterns {', '.join(unused)}. Enter them in "
            "the column 'pattern' of the notes.",
            CalibrationWarning,
            stacklevel=2,
        )
    return rows


def _list_files(folder: Path) -> list[Path]:
    paths = [path for path in folder.absolute().iterdir() if not path.name.startswith(".")]
    by_stem: dict[str, Path] = {}
    for suffix in SUFFIXES:
        for path in paths:
            if path.suffix.lower() == suffix:
                by_stem.setdefault(path.stem, path)
    return natsorted(by_stem.values(), key=lambda path: path.stem.lower())


def _is_pattern(path: Path, signal: Signal2D) -> bool:
    if signal.axes_manager.navigation_dimension > 1:
        return False
    if is_reciprocal(image_axes(signal)[0]) or tags.is_in_diffraction_mode(signal):
        return True
    return bool(PATTERN_WORDS.search(path.stem.lower()))


def _describe(path: Path, signal: Signal2D) -> NotesRow:
    modes = read_possible_modes(signal)
    return NotesRow(
        path.name,
        path,
        pixel=pixel_size_of(signal) if has_pixel_size(signal) else None,
        beam_energy=read_number(signal, BEAM_ENERGY) or None,
        convergence_angle=tags.read_convergence_angle(signal),
        mode=modes[0] if len(modes) == 1 else None,
        scan_rotation=tags.read_scan_rotation(signal),
    )


def _find_pattern(image: Path, tilt: np.ndarray, patterns: dict[Path, np.ndarray]) -> Path | None:
    """Return the pattern at the nearest tilt; without tilts, the only one with a like name."""
    distances = {
        path: angle_between(np.nan_to_num(tilt), np.nan_to_num(pattern_tilt))
        for path, pattern_tilt in patterns.items()
        if np.isfinite(tilt[0] + pattern_tilt[0])
    }
    possible = [path for path in patterns if distances.get(path, 0) <= MAX_PATTERN_TILT_DEG]
    namesakes = _find_namesakes(image, possible)
    if len(namesakes) == 1:
        return namesakes[0]
    nearby = [path for path in possible if path in distances]
    return min(nearby, key=distances.__getitem__, default=None)


def _find_namesakes(image: Path, patterns: Sequence[Path]) -> list[Path]:
    """Return the patterns whose names differ from an image's only by words such as "diff"."""

    def words(path: Path) -> list[str]:
        text = IMAGE_WORDS.sub("", PATTERN_WORDS.sub("", path.stem.lower()))
        return re.findall(r"-?\d+|[^\W\d_]+", text)

    return [path for path in patterns if words(path) == words(image)]
