"""Which corrections the images of a study have: from the editor, and from ImageJ."""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Literal

from hyperspy_stereo.lines.projected.imagej import apply_rois
from hyperspy_stereo.lines.projected.roi_files import SUFFIXES, RoiFile, digest_corrections
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import RecordedWarning
from hyperspy_stereo.series.study.memo import list_remembered, remember
from hyperspy_stereo.series.study.notes import Entry
from hyperspy_stereo.signals.results.projected import ProjectedLines

OF_EDITOR, OF_IMAGEJ = ".json", ".zip"


def find_corrections(
    entries: Sequence[Entry], folder: str | os.PathLike | Literal[False] | None
) -> list[Entry]:
    """Return entries with the corrections of earlier studies, and with those in a `folder`."""
    if folder is False:
        return list(entries)
    entries = [replace(each, corrections=list_remembered(each.file, each.part)) for each in entries]
    paths = {path for entry in entries for path in entry.corrections if path.suffix == OF_EDITOR}
    for lost in sorted(each for each in {path.parent for path in paths} if not each.is_dir()):
        report_doubt(
            f"The folder {lost.name} with corrections of this study is gone. Give its new place as "
            "corrections=, or start anew by edit().",
            RecordedWarning,
        )
    if folder is None:
        return entries
    given = Path(folder).resolve()
    if not given.is_dir():
        raise ValueError(f"There is no folder {folder} with corrections.")
    # A known folder keeps its rank, or its files would hide those that were made from them.
    return [e if given in list_folders([e]) else e.with_folder(given, OF_IMAGEJ) for e in entries]


def adopt_folder(entries: Iterable[Entry], folder: Path, suffix: str) -> list[Entry]:
    """Return entries whose latest corrections are in a folder, also in all later studies."""
    folder.mkdir(parents=True, exist_ok=True)
    adopted = []
    for entry in entries:
        present = tuple(path for path in entry.corrections if path.parent.is_dir())
        adopted.append(replace(entry, corrections=present).with_folder(folder, suffix))
    remember({(e.file, e.part): e.corrections for e in adopted if e.file.parent.is_dir()})
    return adopted


def list_folders(entries: Iterable[Entry]) -> list[Path]:
    """Return the folders that may have corrections."""
    return list(dict.fromkeys(path.parent for entry in entries for path in entry.corrections))


def find_edits(entry: Entry) -> Path | None:
    """Return the latest file of the editor for an image."""
    return next(filter(Path.is_file, (p.with_suffix(OF_EDITOR) for p in entry.corrections)), None)


def list_roi_paths(entry: Entry) -> list[Path]:
    """Return the files of ROIs that have the name of an image."""
    paths = (path.with_suffix(suffix) for path in entry.corrections for suffix in SUFFIXES)
    return list(filter(Path.is_file, dict.fromkeys(paths)))


def read_renamed_rois(entries: Sequence[Entry]) -> list[RoiFile]:
    """Return the files of ROIs that have the name of no image, such as Fiji's "RoiSet.zip"."""
    named = {path for entry in entries for path in (entry.file.resolve(), *list_roi_paths(entry))}
    files = []
    for folder in filter(Path.is_dir, list_folders(entries)):
        for path in sorted(set(folder.iterdir()) - named):
            if path.suffix.lower() in SUFFIXES and not path.name.startswith("."):
                with suppress(ValueError):  # any other archive or image
                    files.append(RoiFile(path))
    for file in files:
        is_unclaimed = not (file.origins or file.is_empty or file.is_tiff)
        if is_unclaimed and file.is_changed:
            raise ValueError(
                f"{file.name} in the folder {file.path.parent.name} has ROIs of an unknown image. "
                f"Name it after its image, such as {entries[0].stem}.zip, or move it away."
            )
    return [file for file in files if file.origins and file.is_checked]


def apply_study_rois(
    result: ProjectedLines, files: Sequence[RoiFile], has_edits: bool
) -> ProjectedLines:
    """Return a result with the one set of ROIs that adds to it; refuse rival corrections.

    If the image `has_edits`, that file is at least as new as any untouched ROIs.
    """
    files = [file for file in files if file.is_checked and not (file.is_tiff and file.is_empty)]
    changed = {file.shapes: file for file in files if file.is_changed}
    # A set that was saved again from another one, and then changed, replaces that.
    origins = {origin.earlier_shapes for file in changed.values() for origin in file.origins}
    rivals = [file for shapes, file in changed.items() if shapes not in origins]
    if len(rivals) > 1:
        first, second = (f"{file.path.parent.name}/{file.name}" for file in rivals[:2])
        raise ValueError(f"It was corrected both in {first} and in {second}: delete one of them.")
    if not rivals:
        return apply_rois(result, files[0]) if files and not has_edits else result
    (rois,) = rivals
    corrected, corrections = apply_rois(result, rois), digest_corrections(result._edits)
    if rois.origin and corrections not in (rois.origin.corrections, digest_corrections([])):
        raise ValueError(
            f"It was corrected in {rois.name}, and also in the editor after that file was written: "
            "delete either those ROIs or the editor's .json."
        )
    return corrected
