"""A table of notes with all that the files of a folder state, for the user to complete."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import combinations
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from natsort import natsorted

from hyperspy_stereo.files.axes import is_reciprocal
from hyperspy_stereo.files.kinds import MATPLOTLIB_FIGURE
from hyperspy_stereo.files.stated import microscope_tags
from hyperspy_stereo.files.stated.stage_tilts import (
    TILT_TOLERANCE_DEG,
    angle_between,
    read_number,
    read_stage,
    read_stages,
)
from hyperspy_stereo.image.inputs.modes import read_possible_modes
from hyperspy_stereo.runtime.cluster import read_locally
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.reading.logbook import opening, tilt_stacks
from hyperspy_stereo.series.reading.logbook.opening import is_stack
from hyperspy_stereo.series.reading.pixels import (
    has_pixel_size,
    image_axes,
    image_of,
    is_image,
    pixel_size_of,
)
from hyperspy_stereo.series.reading.region import MAX_FIELD_RATIO
from hyperspy_stereo.series.reading.sheets.notes_table import NotesRow

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

# Of the files with one name, that with the earliest ending is taken: the others are its exports.
SUFFIXES = (
    *(".dm4", ".dm3", ".emd", ".emi", ".hspy", ".zspy", ".mrc", ".st", ".mrcs", ".ali", ".prz"),
    *(".tif", ".tiff", ".png", ".bmp", ".jpg", ".jpeg"),
)
HOW_TO_USE = "To use it, give it a row in the acquisition table."
PATTERN_WORDS = re.compile(
    r"(?<![a-z])(diff(raction)?|pat(tern)?|sae?dp?|dp|cbed|kikuchi)(?![a-z])"
)
IMAGE_WORDS = {"image", "img", "micrograph"}
MODE_WORDS = re.compile(r"s?tem|bf|(ha)?a?df|wb(df)?")
MAX_PATTERN_TILT_DEG = 3.0  # from its image
MAX_SPECIMEN_PIXEL_NM = 1000.0  # a larger pixel is that of the camera, or of a printer
MIN_SPOT_RATIO = 8.0  # of the brightest pixels above the median, over the darkest below it
SAME_FIELD_TOLERANCE = 0.1  # relative

Files = Mapping[Path, "Signal2D"]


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


class Recording(NamedTuple):
    """A file, and α and β in degrees at which it was recorded; NaN where they are not stated."""

    path: Path
    tilt: np.ndarray


def is_pattern(path: Path, signal: Signal2D) -> bool:
    """Return whether a file is a diffraction pattern; its unit and its tags overrule its name."""
    if signal.axes_manager.navigation_dimension > 1:
        return False
    if is_reciprocal(image_axes(signal)[0]) or microscope_tags.is_in_diffraction_mode(signal):
        return True
    if not PATTERN_WORDS.search(path.stem.lower()):
        return False
    if not has_pixel_size(signal) or pixel_size_of(signal) > MAX_SPECIMEN_PIXEL_NM:
        return True
    # Some cameras give a pattern the calibration of the last image.
    return not microscope_tags.is_in_imaging_mode(signal) and _has_spots(signal)


def pair_patterns(images: Sequence[Recording], patterns: Sequence[Recording]) -> list[Path | None]:
    """Return the pattern of each image, and warn of the patterns that no image gets."""
    paired = [_find_pattern(image, images, patterns) for image in images]
    unused = [pattern for pattern in patterns if pattern.path not in paired]
    spare = [
        pattern.path.name
        for pattern in unused
        if any(_measure_tilt(image, pattern) <= MAX_PATTERN_TILT_DEG for image in images)
    ]
    lone = [pattern.path.name for pattern in unused if pattern.path.name not in spare]
    for names, cause in (
        (
            spare,
            "The images at the same tilt already have a pattern, so these patterns are not used:",
        ),
        (lone, "No image has the tilt or the name of the patterns"),
    ):
        if names:
            report_doubt(
                f"{cause} {', '.join(names)}. To use them, enter them in the column 'pattern' of "
                "the acquisition table.",
                CalibrationWarning,
            )
    return paired


def _has_spots(signal: Signal2D) -> bool:
    image = image_of(signal if is_image(signal) else signal.inav[0])
    darkest, median, brightest = np.nanquantile(image, [0.001, 0.5, 0.999])
    return bool(brightest - median > MIN_SPOT_RATIO * (median - darkest))


def _measure_tilt(first: Recording, second: Recording) -> float:
    """Return the degrees between two recordings; NaN if either states no tilt."""
    if np.isnan(first.tilt[0] + second.tilt[0]):
        return np.nan
    return angle_between(np.nan_to_num(first.tilt), np.nan_to_num(second.tilt))


def _find_pattern(
    image: Recording, images: Sequence[Recording], patterns: Sequence[Recording]
) -> Path | None:
    """Return the only pattern of a like name, or else one at the nearest tilt."""
    tilts = {pattern.path: _measure_tilt(image, pattern) for pattern in patterns}
    possible = [path for path in tilts if not tilts[path] > MAX_PATTERN_TILT_DEG]
    for split in (_split_name, _split_without_mode):
        namesakes = [path for path in possible if split(path) == split(image.path)]
        if len(namesakes) == 1:
            return namesakes[0]

    nearby = [path for path in possible if np.isfinite(tilts[path])]
    if not nearby:
        return None
    nearest = min(nearby, key=tilts.__getitem__)
    rivals = [path for path in nearby if tilts[path] <= tilts[nearest] + TILT_TOLERANCE_DEG]
    of_mode = [path for path in rivals if _name_mode(path) & _name_mode(image.path)]
    if len(of_mode) == 1:
        return of_mode[0]
    # Files are numbered as they are recorded, so that images and patterns of one tilt alternate.
    companions = [each.path for each in images if _measure_tilt(image, each) <= TILT_TOLERANCE_DEG]
    return rivals[companions.index(image.path)] if len(companions) == len(rivals) else nearest


def _split_name(path: Path) -> list[str]:
    """Return the numbers and the words of a name, without those such as "diff" and "image"."""
    words = re.findall(r"-?\d+|[^\W\d_]+", PATTERN_WORDS.sub("", path.stem.lower()))
    return [word for word in words if word not in IMAGE_WORDS]


def _split_without_mode(path: Path) -> list[str]:
    return [word for word in _split_name(path) if not MODE_WORDS.fullmatch(word)]


def _name_mode(path: Path) -> set[str]:
    return set(filter(MODE_WORDS.fullmatch, _split_name(path)))


def find_strays(files: Files, needs_pixel_size: bool) -> dict[Path, str]:
    """Return a sentence on each file that does not belong to the others.

    With `needs_pixel_size`, no notes will add a pixel size, so that a file without one is a stray.
    """
    finders: list[Callable[[Files], dict[Path, str]]] = [
        _find_figures,
        _find_copies,
        _find_other_fields,
    ]
    if needs_pixel_size:
        finders.append(_find_uncalibrated)
    strays: dict[Path, str] = {}
    for find in finders:
        strays |= find({path: signal for path, signal in files.items() if path not in strays})
    return strays


def _count_images(signals: Iterable[Signal2D]) -> int:
    return sum(len(signal.data) if is_stack(signal) else 1 for signal in signals)


def _is_series(files: Files) -> bool:
    """Return whether some files have two or more images, for which others may be left out."""
    return _count_images(files.values()) >= 2


def _find_figures(files: Files) -> dict[Path, str]:
    others = {path: files[path] for path in files if not MATPLOTLIB_FIGURE.is_in(path)}
    if not _is_series(others):  # the micrographs themselves were saved with Matplotlib
        return {}
    return {path: "It is a figure of Matplotlib." for path in files if path not in others}


def _find_uncalibrated(files: Files) -> dict[Path, str]:
    others = {path: signal for path, signal in files.items() if has_pixel_size(signal)}
    if not _is_series(others):
        return {}
    reason = "Unlike the other files, it states neither a pixel size nor a tilt."
    return {
        path: reason
        for path, signal in files.items()
        if path not in others and read_stage(signal)[0] is None
    }


def _find_copies(files: Files) -> dict[Path, str]:
    """Of files with the same pixels, keep the one that states most, or has the shortest name."""
    rows = {path: _read_middle_row(signal) for path, signal in files.items()}
    by_merit = sorted(
        files,
        key=lambda path: (
            read_stage(files[path]).count(None),
            not has_pixel_size(files[path]),
            len(path.stem),
        ),
    )
    copies: dict[Path, str] = {}
    for kept, other in combinations(by_merit, 2):
        if np.array_equal(rows[kept], rows[other]) and _is_copy(files[other], files[kept]):
            copies.setdefault(other, f"It is a copy of {kept.name}.")
    return copies


def _read_middle_row(signal: Signal2D) -> np.ndarray:
    middle = tuple(size // 2 for size in signal.data.shape[:-1])
    row = np.asarray(read_locally(signal.data[middle]))
    return row[row.dtype.names[0]] if row.dtype.names else row


def _is_copy(copy: Signal2D, original: Signal2D) -> bool:
    # The same pixels at another tilt are a mistake, and nobody knows which file is right.
    if read_stage(copy) not in (read_stage(original), [None, None]):
        return False
    if copy.data.shape != original.data.shape or copy.data.dtype.names != original.data.dtype.names:
        return False
    # Of a stack or a scan, the frame in the middle tells enough.
    middle = tuple(size // 2 for size in copy.data.shape[:-2])
    return np.array_equal(read_locally(copy.data[middle]), read_locally(original.data[middle]))


def _find_other_fields(files: Files) -> dict[Path, str]:
    """Return the files whose field is far wider or narrower than that of most images."""
    fields = {
        path: pixel_size_of(signal) * max(axis.size for axis in image_axes(signal))
        for path, signal in files.items()
        if has_pixel_size(signal)
    }

    def find_alike(field: float) -> dict[Path, Signal2D]:
        return {
            path: files[path]
            for path, other in fields.items()
            if field / MAX_FIELD_RATIO <= other <= field * MAX_FIELD_RATIO
        }

    def count_same(field: float) -> int:
        return _count_images(
            files[path] for path in fields if np.isclose(fields[path], field, SAME_FIELD_TOLERANCE)
        )

    if not fields:
        return {}
    usual = max(sorted(fields.values()), key=count_same)  # of equally common fields, the narrowest
    alike = find_alike(usual)
    if not _is_series(alike):
        return {}
    return {
        path: f"It spans {field:.0f} nm, and the other images {usual:.0f} nm: it is "
        f"{'an overview' if field > usual else 'a detail'}, or its pixel size is wrong."
        for path, field in fields.items()
        if path not in alike
    }
