"""Measure the images of a study, and keep each result so that it is computed once."""

from __future__ import annotations

import math
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import numpy as np

from hyperspy_stereo._version import __version__
from hyperspy_stereo.files.companions import files_behind, fingerprint
from hyperspy_stereo.image.fingerprint import digest_of
from hyperspy_stereo.lines.detection.detector_weights import weights_name
from hyperspy_stereo.lines.projected.files import VERSION, read_archive
from hyperspy_stereo.lines.projected.foil import Thickness
from hyperspy_stereo.lines.projected.loop_finder import WEIGHTS as LOOP_WEIGHTS
from hyperspy_stereo.lines.projected.roi_files import RoiFile
from hyperspy_stereo.runtime.cluster import active_client, as_finished, choose_reading_scheduler
from hyperspy_stereo.runtime.doubt_records import add_doubts, doubts_of, write_record
from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.series.reading.logbook.arguments import open_row
from hyperspy_stereo.series.reading.logbook.opening import load_data_sets
from hyperspy_stereo.series.reading.pixels import (
    check_kind,
    has_pixel_size,
    is_image,
    pixel_size_of,
)
from hyperspy_stereo.series.reading.sheets.notes_table import NotesRow
from hyperspy_stereo.series.study.corrections import apply_study_rois, find_edits, list_roi_paths
from hyperspy_stereo.series.study.notes import Entry
from hyperspy_stereo.signals.dislocation_map import DislocationMap
from hyperspy_stereo.signals.results.projected import ProjectedLines

MAX_EAGER_BYTES = 2**29  # a larger file may be a scan; a lazy one would stay open
MAX_PIXEL_DIFFERENCE = 0.03  # relative, as by rounding a pixel size to two digits
Outcome = ProjectedLines | str  # the lines of an image, or why it has none


@dataclass(frozen=True)
class Measurer:
    """Gives the lines of entries.

    Attributes
    ----------
    cache : Path
        Folder of the results, which depend neither on the thickness nor on ROIs.
    detection : mapping
        Arguments of ``detect_dislocations``.
    renamed_rois : sequence of RoiFile
        Corrections from ImageJ whose names do not tell their image.
    """

    cache: Path
    detection: Mapping[str, Any] = field(default_factory=dict)
    renamed_rois: Sequence[RoiFile] = ()

    def measure_all(
        self, entries: Sequence[Entry], follow: Callable[..., Iterator[Any]]
    ) -> dict[str, Outcome]:
        """Return the outcomes by name, without pictures; `follow` shows the progress."""
        outcomes: dict[str, Outcome] = {}
        for entry in entries:
            if recalled := self._recall(entry, self._needs_picture(entry)):
                outcomes[entry.name] = self._conclude(entry, recalled)
        missing = [entry for entry in entries if entry.name not in outcomes]
        paths = [self._locate(entry) for entry in missing]  # before a file can change
        finished = as_finished(self._compute, missing, active_client() if missing else None)
        for number, result in follow(finished, len(missing)):
            if isinstance(result, ProjectedLines):
                self._store(result, paths[number])
            outcomes[missing[number].name] = self._conclude(missing[number], result)
        return {entry.name: outcomes[entry.name] for entry in entries}

    def _conclude(self, entry: Entry, result: ProjectedLines | Exception) -> Outcome:
        try:
            if isinstance(result, Exception):
                raise result
            return replace(self._complete(entry, result), picture=None)
        except Exception as error:  # whatever it is, the other images go on
            return _describe_failure(error, entry)

    def measure(self, entry: Entry) -> ProjectedLines:
        """Return the lines of one image with their picture."""
        if (result := self._recall(entry, with_picture=True)) is None:
            result = self._compute(entry)
            self.keep(entry, result)
        return self._complete(entry, result)

    def keep(self, entry: Entry, result: ProjectedLines) -> None:
        """Store a result for the present corrections of its image in the editor."""
        self._store(result, self._locate(entry))

    def detect(self, entry: Entry) -> DislocationMap:
        """Return the map of an image."""
        path = entry.file
        if not path.exists():
            raise FileNotFoundError(f"There is no file {path.name}.")
        is_large = path.is_dir() or path.stat().st_size > MAX_EAGER_BYTES
        with collect_doubts() as of_file:
            image = _open_image(load_data_sets(path, lazy=is_large), entry.row)
        check_kind(image, entry.name)
        if not is_image(image):
            raise ValueError(f"{entry.name} is a 4D scan, and a study takes images.")
        if image._lazy:
            scheduler = choose_reading_scheduler(image.data)
            image.compute(show_progressbar=False, scheduler=scheduler)
        image.set_signal_type("Micrograph")
        if image._as_views()._image_axes()[1] == "px":
            raise ValueError("The file has no pixel size: give it in the column 'pixel size'.")
        with collect_doubts():  # the map keeps them
            maps = image.detect_dislocations(**{"show_progressbar": False, **self.detection})
        return add_doubts(maps, "load", of_file)

    def _compute(self, entry: Entry) -> ProjectedLines:
        maps, edits = self.detect(entry), find_edits(entry)
        with collect_doubts() as of_corrections:
            result: Any = maps.edit(edits).lines if edits else maps.measure()
        write_record(result.provenance["Stereo"], [*doubts_of(result), *of_corrections])
        result.provenance["Stereo"]["fingerprint"] = result.picture.take_fingerprint()
        return result

    def _needs_picture(self, entry: Entry) -> bool:
        has_map = isinstance(entry.row.thickness, Path)
        return has_map or bool(self.renamed_rois or list_roi_paths(entry))

    def _complete(self, entry: Entry, result: ProjectedLines) -> ProjectedLines:
        """Return the lines of the cache with their ROIs and their notes, which cost little."""
        fingerprint = result.provenance["Stereo"]["fingerprint"]
        files = [RoiFile(path) for path in list_roi_paths(entry)]
        files += [file for file in self.renamed_rois if file.names_image(fingerprint)]
        corrected = apply_study_rois(result, files, has_edits=find_edits(entry) is not None)
        return apply_notes(corrected, entry)

    def _recall(self, entry: Entry, with_picture: bool) -> ProjectedLines | None:
        with suppress(ValueError, OSError):  # not measured yet, or interrupted in writing
            return ProjectedLines(**read_archive(self._locate(entry), with_picture))
        return None

    def _store(self, result: ProjectedLines, path: Path) -> None:
        with suppress(ValueError, OSError):  # a full or read-only cache costs only time
            self.cache.mkdir(parents=True, exist_ok=True)
            path.unlink(missing_ok=True)  # a damaged file would not be replaced
            result.save(path)

    def _locate(self, entry: Entry) -> Path:
        """Return the file of a result, whose name changes with all that it depends on."""
        row, edits = entry.row, find_edits(entry)
        files = files_behind(entry.file)
        files += [each for each in self.detection.values() if _is_file(each)]
        causes = [
            repr([__version__, VERSION, LOOP_WEIGHTS, weights_name(None), sorted(self.detection)]),
            repr([row.pixel, row.true_pixel, row.detector, row.frame, row.mode]),
            *(_as_hashable(self.detection[name]) for name in sorted(self.detection)),
            *(fingerprint(Path(file)) for file in files if _is_file(file)),
            repr(edits and edits.read_bytes()),
        ]
        return self.cache / f"{entry.stem}_{digest_of(causes)}.npz"


def _open_image(source: Any, row: NotesRow) -> Any:
    """Return the image of a row; a pixel size that contradicts its file must be called true."""
    image = open_row(source, replace(row, pixel=None))
    pixel = row.true_pixel or row.pixel
    if pixel is None or not is_image(image):
        return image
    if row.true_pixel is None and has_pixel_size(image):
        if not math.isclose(stated := pixel_size_of(image), pixel, rel_tol=MAX_PIXEL_DIFFERENCE):
            raise ValueError(
                f"The file has a pixel size of {stated:.4g} nm, and the notes have {pixel:.4g} nm. "
                "Empty that cell, or call its column 'true pixel size' if the file is wrong."
            )
        return image
    return open_row(source, replace(row, pixel=pixel))


def _describe_failure(error: Exception, entry: Entry) -> str:
    """Return the cause without the folders of this computer, since reports are handed over."""
    text = str(error) or type(error).__name__
    paths = [entry.file, entry.row.thickness, *entry.corrections]
    folders = {path.absolute().parent for path in paths if isinstance(path, Path)}
    for folder in sorted(folders | {each.resolve() for each in folders}, reverse=True):
        if folder.name:
            text = text.replace(f"{folder}{os.sep}", "").replace(str(folder), folder.name)
    return text


def apply_notes(result: ProjectedLines, entry: Entry) -> ProjectedLines:
    """Return a result with the thickness and the visible fraction of its entry."""
    foil = Thickness(*list_thickness(entry), result.units, result.picture)
    thickness, error = foil.over()
    return replace(
        result,
        thickness=thickness,
        thickness_error=error,
        visible_fraction=entry.visible_fraction,
        picture=result.picture and result.picture._replace(thickness=foil.map),
    )


def list_thickness(entry: Entry) -> tuple[Any, str]:
    """Return the arguments `thickness` and `thickness_error` of an image."""
    import hyperspy.api as hs

    thickness, error = entry.row.thickness, f"{entry.row.thickness_error or 0.0} nm"
    if isinstance(thickness, Path):
        return hs.load(thickness), error
    return thickness and f"{thickness} nm", error


def _is_file(value: Any) -> bool:
    return isinstance(value, str | Path) and Path(value).is_file()


def _as_hashable(value: Any) -> Any:
    data = getattr(value, "data", value) if hasattr(value, "axes_manager") else value
    return data if isinstance(data, np.ndarray) else repr(value)
