"""A series whose notes stand in a table: its options, its files, and what the fit is told."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hyperspy_stereo.command.job import Job, checked_scan
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.files.cells import read_number
from hyperspy_stereo.image.inputs.modes import MODES
from hyperspy_stereo.series.reading.sheets.notes_columns import COLUMNS
from hyperspy_stereo.series.reading.sheets.notes_files import check_files, find_rows
from hyperspy_stereo.series.reading.sheets.notes_table import NotesRow, read_notes_table

if TYPE_CHECKING:
    from hyperspy_stereo.series.reading.indexed_patterns import IndexedPatterns

NOTES_OPTIONS = {
    "notes": "acquisition table with a row for each image, as a .csv or .xlsx file",
    "holder_axis": "direction of the holder's rod in the images, in degrees clockwise from the "
    "right; or of the axes of alpha and beta, such as 30,-60. It settles the mirror image",
    "pattern_rotation": "degrees clockwise from a direction in the patterns to that in the images. "
    "It settles the sign of g",
    "pattern_corrections": ".json file of the spots that were corrected in a notebook",
    "microscope": "network.npz of an earlier series, to take these two angles from",
    "mode": f"imaging mode, {COLUMNS['mode'].contents}; by default from the files or the contrast",
    "collection_angle": "semi-angle of the bright-field detector in mrad; by default the probe's",
    "roi": "part of the first image to fit, in nm from its top left: left,top,right,bottom",
}


@dataclass(frozen=True)
class NotedSeries:
    """The rows of a table of notes in the order of the series, and the options that go with it."""

    table: Path
    rows: list[NotesRow]
    options: dict[str, Any]  # as arguments of ``reconstruct_series``
    rectangle: list[float]  # left, top, right and bottom in nm, or nothing
    pattern_corrections: str | None
    mode: str | None = None  # that was given for all rows

    @classmethod
    def of_options(
        cls, given: Mapping[str, Any], files: Sequence[str], folder: Path | None = None
    ) -> NotedSeries | None:
        """Read the table of the `given` options, and choose the rows of `files`; None without."""
        if "notes" not in given:
            if orphans := [
                name for name in (*NOTES_OPTIONS, "refine", "lines_without_depth") if name in given
            ]:
                raise ValueError(f"{_option(orphans[0])} belongs to images: give --notes as well.")
            return None
        if twice := [name for name in ("g", "zone_axis") if name in given]:
            raise ValueError(f"With --notes, {_option(twice[0])} is a column of the table.")
        if len(set(given.get("alpha", []))) > 1:
            raise ValueError(
                "With --notes, all files have one convergence angle: give --alpha once."
            )
        rectangle = _numbers(given, "roi", (4,))
        if rectangle and not (rectangle[0] < rectangle[2] and rectangle[1] < rectangle[3]):
            raise ValueError(f"--roi is {given['roi']!r}; it must be: {NOTES_OPTIONS['roi']}.")
        options = {name: given.get(name) for name in ("refine", "microscope")}
        options["lines_without_depth"] = bool(given.get("lines_without_depth"))
        options["holder_axis"] = _numbers(given, "holder_axis", (1, 2)) or None
        for name in given.keys() & {"collection_angle", "pattern_rotation"}:
            (options[name],) = _numbers(given, name, (1,))
        mode = given["mode"].upper() if "mode" in given else None
        if mode not in (None, *MODES):
            raise ValueError(f"--mode is {given['mode']!r}; it must be {COLUMNS['mode'].contents}.")
        table = Path(given["notes"])
        rows = [replace(row, mode=row.mode or mode) for row in read_notes_table(table, folder)]
        if paths := [Path(file) for file in files]:
            chosen = zip(find_rows(paths, rows), paths, strict=True)
            rows = [replace(row, file=path.absolute()) for row, path in chosen]
        check_files(rows)
        if "pattern_corrections" in given and not any(row.pattern for row in rows):
            raise ValueError(
                f"--pattern-corrections was given, but {table.name} names no patterns: fill its "
                "column 'pattern', or leave the option out."
            )
        return cls(table, rows, options, rectangle, given.get("pattern_corrections"), mode)

    @property
    def files(self) -> list[str]:
        """The paths of the files."""
        return [str(row.file) for row in self.rows]

    @property
    def inputs(self) -> list[Path]:
        """The table and the patterns."""
        return [self.table, *(row.pattern for row in self.rows if row.pattern)]

    def load(self, jobs: Sequence[Job]) -> tuple[list[Any], dict[str, Any]]:
        """Return the image or scan of each job, and the arguments of ``reconstruct_series``."""
        from hyperspy_stereo.files.stated.microscope_tags import read_convergence_angle
        from hyperspy_stereo.series.reading.logbook.arguments import (
            list_arguments,
            open_row,
            warn_of_unused_option,
        )
        from hyperspy_stereo.series.reading.pixels import has_pixel_size, is_image
        from hyperspy_stereo.series.reading.points import find_saved_points

        for option, value, column in (
            ("--pixel", jobs[0].pixel, "pixel size"),
            ("--beam-energy", jobs[0].beam_energy, "energy"),
            ("--mode", self.mode, "mode"),
        ):
            cells = [getattr(row, COLUMNS[column].field) for row in self.rows]
            warn_of_unused_option(option, value, column, cells)
        signals = []
        for row, job in zip(self.rows, jobs, strict=True):
            assert row.file is not None
            energy = row.beam_energy or job.beam_energy
            completed = replace(row, pixel=row.pixel or job.pixel, beam_energy=energy)
            signals.append(open_row(row.file, completed, job.shape))
            if not is_image(signals[-1]):
                checked_scan(signals[-1], row.file, replace(job, pixel=None))
        has_probe = jobs[0].alpha is not None or any(map(read_convergence_angle, signals))
        if self.options["refine"] and not has_probe:
            raise ValueError(
                "--refine needs the semi-angle of the probe: give --convergence-angle, in mrad."
            )
        is_hexagonal = jobs[0].crystal is not None and crystal(jobs[0].crystal).hexagonal
        arguments = self.options | list_arguments(self.rows, is_hexagonal)
        arguments["points"] = find_saved_points(self.table)
        arguments.setdefault("g_azimuth", [None] * len(signals))  # so that scans may be summed
        if self.rectangle and has_pixel_size(signals[0]):  # else the series asks for that size
            arguments["roi"] = _roi(self.rectangle, signals[0])
        return signals, arguments

    def index_patterns(
        self, signals: Sequence[Any], arguments: Mapping[str, Any], job: Job
    ) -> IndexedPatterns:
        """Index the patterns of the loaded series ahead of its fit, so that they can be drawn."""
        from hyperspy_stereo.series.reading import conditions
        from hyperspy_stereo.series.reading import images as reading
        from hyperspy_stereo.series.reading.holder_angles import complete_holder_angles
        from hyperspy_stereo.series.reading.indexed_patterns import index_patterns

        assert job.crystal is not None
        names = reading.name_images(signals)
        holder = complete_holder_angles(signals, names, arguments.get("holder_angles"))
        reading.refuse_missing(signals, holder, None, None, has_patterns=True)
        return index_patterns(
            arguments["patterns"],
            job.crystal,
            holder.angles,
            mode=arguments.get("mode"),
            g=arguments.get("g"),
            beam_energy=conditions.common_energy(signals, names),
            corrections=self.pattern_corrections,
        )


def _option(name: str) -> str:
    return f"--{name.replace('_', '-')}"


def _numbers(given: Mapping[str, Any], name: str, counts: tuple[int, ...]) -> list[float]:
    """Read the numbers of an option; a comma separates them, unless something else does."""
    if name not in given:
        return []
    text = given[name].strip("()[] ")
    parts = re.split(r"\s*;\s*|,?\s+", text)
    if len(parts) == 1 and counts != (1,):
        parts = text.split(",")
    try:
        numbers = [read_number(part) for part in parts]
    except ValueError:
        numbers = []
    if len(numbers) not in counts:
        raise ValueError(f"{_option(name)} is {given[name]!r}; it must be: {NOTES_OPTIONS[name]}.")
    return numbers


def _roi(rectangle: list[float], first: Any) -> Any:
    """Return a rectangle in nm from the first pixel as a region in the units of the image."""
    from hyperspy.roi import RectangularROI

    from hyperspy_stereo.series.reading.pixels import image_axes, pixel_size_of

    pixel_size = pixel_size_of(first)
    (left, right), (top, bottom) = (
        sorted(axis.offset + axis.scale * edge / pixel_size for edge in edges)
        for axis, edges in zip(image_axes(first), (rectangle[0::2], rectangle[1::2]), strict=True)
    )
    return RectangularROI(left=left, top=top, right=right, bottom=bottom)
