"""Measure the images of a study, and keep each result so that it is computed once."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import numpy as np

from hyperspy_stereo._version import __version__
from hyperspy_stereo.files.companions import files_behind, fingerprint
from hyperspy_stereo.image.fingerprint import digest_of, image_fingerprint
from hyperspy_stereo.lines.projected.files import read_archive
from hyperspy_stereo.lines.projected.foil import Thickness
from hyperspy_stereo.runtime.cluster import active_client, as_finished, choose_reading_scheduler
from hyperspy_stereo.runtime.doubt_records import add_doubts, doubts_of, write_record
from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.series.reading.logbook.arguments import open_row
from hyperspy_stereo.series.reading.logbook.opening import load_data_sets
from hyperspy_stereo.series.reading.pixels import check_kind, is_image
from hyperspy_stereo.series.study.notes import Entry
from hyperspy_stereo.signals.dislocation_map import DislocationMap
from hyperspy_stereo.signals.results.projected import ProjectedLines

MAX_EAGER_BYTES = 2**29  # a larger file may be a scan; a lazy one would stay open
Outcome = ProjectedLines | str  # the lines of an image, or why it has none


@dataclass(frozen=True)
class Measurer:
    """Gives the lines of entries.

    Attributes
    ----------
    cache : Path
        Folder of the results, which do not depend on the thickness.
    detection : mapping
        Arguments of ``detect_dislocations``.
    corrections : Path or None
        Folder of the editor's files, and of ROIs from ImageJ.
    """

    cache: Path
    detection: Mapping[str, Any] = field(default_factory=dict)
    corrections: Path | None = None

    def measure_all(
        self, entries: Sequence[Entry], follow: Callable[..., Iterator[Any]]
    ) -> dict[str, Outcome]:
        """Return the outcomes by name, without pictures; `follow` shows the progress."""
        outcomes: dict[str, Outcome] = {}
        for entry in entries:
            with suppress(ValueError, OSError):  # not measured yet, or interrupted in writing
                outcomes[entry.name] = self._recall(entry, with_picture=False)
        missing = [entry for entry in entries if entry.name not in outcomes]
        paths = [self._locate(entry) for entry in missing]  # before a file can change
        finished = as_finished(self._compute, missing, active_client() if missing else None)
        for number, result in follow(finished, len(missing)):
            entry = missing[number]
            try:
                if isinstance(result, Exception):
                    raise result
                self._store(result, paths[number])
                outcomes[entry.name] = replace(apply_notes(result, entry), picture=None)
            except Exception as error:  # whatever it is, the other images go on
                outcomes[entry.name] = str(error) or type(error).__name__
        return {entry.name: outcomes[entry.name] for entry in entries}

    def measure(self, entry: Entry) -> ProjectedLines:
        """Return the lines of one image with their picture."""
        with suppress(ValueError, OSError):
            return self._recall(entry, with_picture=True)
        result = self._compute(entry)
        self.keep(entry, result)
        return apply_notes(result, entry)

    def keep(self, entry: Entry, result: ProjectedLines) -> None:
        """Store a result for the present corrections of its image."""
        self._store(result, self._locate(entry))

    def detect(self, entry: Entry) -> DislocationMap:
        """Return the map of an image."""
        row = entry.row
        path = Path(row.file or "")
        if not path.exists():
            raise FileNotFoundError(f"There is no file {path}.")
        is_large = path.is_dir() or path.stat().st_size > MAX_EAGER_BYTES
        with collect_doubts() as of_file:
            image = open_row(load_data_sets(path, lazy=is_large), row)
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

    def find_corrections(self, entry: Entry, suffix: str) -> Path | None:
        """Return the file of an image's corrections with an ending, if there is one."""
        path = self.corrections and self.corrections / f"{entry.stem}{suffix}"
        return path if path and path.is_file() else None

    def _compute(self, entry: Entry) -> ProjectedLines:
        maps, edits = self.detect(entry), self.find_corrections(entry, ".json")
        with collect_doubts() as of_corrections:
            result: Any = maps.edit(edits).lines if edits else maps.measure()
        write_record(result.provenance["Stereo"], [*doubts_of(result), *of_corrections])
        rois = self.find_corrections(entry, ".zip")
        return result.with_rois(rois) if rois else result

    def _recall(self, entry: Entry, with_picture: bool) -> ProjectedLines:
        has_map = isinstance(entry.row.thickness, Path)
        result = ProjectedLines(**read_archive(self._locate(entry), with_picture or has_map))
        result = apply_notes(result, entry)
        return result if with_picture else replace(result, picture=None)

    def _store(self, result: ProjectedLines, path: Path) -> None:
        assert result.picture is not None
        result.provenance["Stereo"]["fingerprint"] = image_fingerprint(result.picture.grey)
        self.cache.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)  # a damaged file would not be replaced
        result.save(path)

    def _locate(self, entry: Entry) -> Path:
        """Return the file of a result, whose name changes with all that it depends on."""
        row = entry.row
        files = files_behind(Path(row.file or ""))
        files += [each for each in self.detection.values() if _is_file(each)]
        corrections = (self.find_corrections(entry, suffix) for suffix in (".json", ".zip"))
        causes = [
            __version__,
            repr([row.pixel, row.detector, row.frame, row.mode, sorted(self.detection)]),
            *(_as_hashable(self.detection[name]) for name in sorted(self.detection)),
            *(fingerprint(Path(file)) for file in files if _is_file(file)),
            *(repr(path and path.read_bytes()) for path in corrections),
        ]
        return self.cache / f"{entry.stem}_{digest_of(causes)}.npz"


def apply_notes(result: ProjectedLines, entry: Entry) -> ProjectedLines:
    """Return a result with the thickness and the visible fraction of its entry."""
    foil = Thickness(*list_thickness(entry), result.units, result.picture)
    thickness, error = foil.over()
    return replace(
        result, thickness=thickness, thickness_error=error, visible_fraction=entry.visible_fraction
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
