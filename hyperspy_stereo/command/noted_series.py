"""A series whose notes stand in a table: its options, its files, and what the fit is told."""

from __future__ import annotations

import math
import re
import warnings
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from hyperspy_stereo.command.cells import read_number
from hyperspy_stereo.command.job import Job, checked_scan, set_step
from hyperspy_stereo.command.notes_table import WANTED, NotesRow, read_notes_table
from hyperspy_stereo.image.modes import MODES
from hyperspy_stereo.warning_classes import CalibrationWarning

NOTES_OPTIONS = {
    "notes": "table with the reflection and the holder's angles of each image, as a .csv file",
    "holder_axis": "direction of the holder's rod in the images, in degrees clockwise from the "
    "right; or of the axes of alpha and beta, such as 30,-60",
    "mode": f"imaging mode, {WANTED['mode']}; by default from the files or the contrast",
    "collection_angle": "semi-angle of the bright-field detector in mrad; by default --alpha",
    "roi": "part of the first image to fit, in nm from its top left: left,top,right,bottom",
}


@dataclass(frozen=True)
class NotedSeries:
    """The rows of a table of notes in the order of the series, and the options that go with it."""

    table: Path
    rows: list[NotesRow]
    holder_axis: list[float]
    collection_angle: float | None
    rectangle: list[float] | None  # left, top, right and bottom, nm
    mode: str | None = None
    refine: bool | None = None

    @classmethod
    def of_options(cls, given: Mapping[str, Any], files: Sequence[str]) -> NotedSeries | None:
        """Read the table of the `given` options, and choose the rows of `files`; None without."""
        if "notes" not in given:
            if orphans := [name for name in (*NOTES_OPTIONS, "refine") if name in given]:
                raise ValueError(f"{_option(orphans[0])} belongs to images: give --notes as well.")
            return None
        if twice := [name for name in ("g", "zone_axis") if name in given]:
            raise ValueError(f"With --notes, {_option(twice[0])} is a column of the table.")
        if "holder_axis" not in given:
            raise ValueError(f"--notes needs --holder-axis, the {NOTES_OPTIONS['holder_axis']}.")
        if len(set(given.get("alpha", []))) > 1:
            raise ValueError(
                "With --notes, all files have one convergence angle: give --alpha once."
            )
        rectangle = _numbers(given, "roi", (4,))
        if rectangle and not (rectangle[0] < rectangle[2] and rectangle[1] < rectangle[3]):
            raise ValueError(f"--roi is {given['roi']!r}; it must be: {NOTES_OPTIONS['roi']}.")
        collection_angle = _numbers(given, "collection_angle", (1,))
        holder_axis = _numbers(given, "holder_axis", (1, 2))
        mode = given["mode"].upper() if "mode" in given else None
        if mode not in (None, *MODES):
            raise ValueError(f"--mode is {given['mode']!r}; it must be {WANTED['mode']}.")
        table = Path(given["notes"])
        rows = read_notes_table(table)
        if files:
            rows = [_row_of(Path(file), rows, table) for file in files]
        _check_files(rows)
        angle = collection_angle[0] if collection_angle else None
        return cls(table, rows, holder_axis, angle, rectangle or None, mode, given.get("refine"))

    @property
    def files(self) -> list[str]:
        """The paths of the files."""
        return [str(row.file) for row in self.rows]

    def completed(self, jobs: Sequence[Job]) -> list[Job]:
        """Return the job of each file with the values of its row, which win over the options."""
        return [
            replace(
                job,
                g=row.g,
                zone_axis=row.zone_axis,
                pixel=row.pixel or job.pixel,
                beam_energy=row.beam_energy or job.beam_energy,
            )
            for job, row in zip(jobs, self.rows, strict=True)
        ]

    def load(self, jobs: Sequence[Job]) -> list[Any]:
        """Load the image or scan of each job, and say in the words of the table what it lacks."""
        from hyperspy_stereo.signals.scan_state import BEAM_ENERGY, CONVERGENCE_ANGLE
        from hyperspy_stereo.signals.series.stage import STAGE

        signals = [_load(row, job) for row, job in zip(self.rows, jobs, strict=True)]
        if not any(signal.metadata.has_item(BEAM_ENERGY) for signal in signals):
            raise ValueError(
                "The files lack the energy of the electrons: give --beam-energy in keV, or the "
                "column 'energy'."
            )
        has_angle = any(signal.metadata.get_item(CONVERGENCE_ANGLE) for signal in signals)
        needs_angle = self.refine or all(each.axes_manager.navigation_dimension for each in signals)
        if needs_angle and jobs[0].alpha is None and not has_angle:
            raise ValueError("The files lack the convergence semi-angle: give --alpha, in mrad.")
        is_double_tilt = any(row.beta is not None for row in self.rows)
        for row, signal in zip(self.rows, signals, strict=True):
            for name in ("alpha", "beta") if is_double_tilt else ("alpha",):
                is_in_file = signal.metadata.has_item(f"{STAGE}.tilt_{name}")
                if getattr(row, name) is None and not is_in_file:
                    raise ValueError(
                        f"{row.place} has nothing in the column {name!r}, and {row.file.name} "
                        f"lacks that angle too. Give {WANTED[name]}."
                    )
        return signals

    def arguments(self, first: Any) -> dict[str, Any]:
        """Return the arguments of ``reconstruct_series`` that only noted series have."""
        modes = [row.mode or self.mode for row in self.rows]
        return {
            "mode": modes if any(modes) else None,
            "refine": self.refine,
            "g_azimuth": [row.g_azimuth for row in self.rows],
            "holder_angles": [(row.alpha, row.beta) for row in self.rows],
            "holder_axis": self.holder_axis,
            "collection_angle": self.collection_angle,
            "roi": None if self.rectangle is None else _roi(self.rectangle, first),
        }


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


def _row_of(file: Path, rows: list[NotesRow], table: Path) -> NotesRow:
    """Return the row that has the path of a file, or else its name."""
    matches = [row for row in rows if row.file.resolve() == file.resolve()]
    if not matches:
        matches = [row for row in rows if row.file.name.casefold() == file.name.casefold()]
    if not matches:
        raise ValueError(f"{table.name} has no row for {file}: add one, or leave the file out.")
    if len(matches) > 1:
        first, second = matches[:2]
        raise ValueError(f"{first.place} and {second.place} both name {file.name}: keep one.")
    return replace(matches[0], file=file.absolute())


def _check_files(rows: list[NotesRow]) -> None:
    places: dict[Path, str] = {}
    for row in rows:
        has_wildcards = any(sign in row.file.name for sign in "*?")
        if not (has_wildcards or row.file.exists()):
            raise ValueError(
                f"{row.place}, column 'file': there is no file {row.file}. Give its name with the "
                "ending, relative to the table."
            )
        if row.file in places:
            raise ValueError(f"{places[row.file]} and {row.place} both name {row.file.name}.")
        places[row.file] = row.place


def _load(row: NotesRow, job: Job) -> Any:
    from hyperspy_stereo.signals.loading import load
    from hyperspy_stereo.signals.scan_state import BEAM_ENERGY
    from hyperspy_stereo.signals.series.images.conditions import ENERGY_TOLERANCE
    from hyperspy_stereo.signals.series.images.pixels import image_axes, is_image, pixel_size_of

    signal = load(row.file, navigation_shape=job.shape)
    if not is_image(signal):
        checked_scan(signal, row.file, job)
    elif job.pixel is not None:
        set_step(image_axes(signal), job.pixel, row.file.name)
    try:
        pixel_size_of(signal)
    except ValueError:
        raise ValueError(
            f"{row.file.name} does not state one size for its pixels: give --pixel in nm, or the "
            f"column 'pixel size' in {row.place}."
        ) from None
    if job.beam_energy is not None:
        stated = signal.metadata.get_item(BEAM_ENERGY)
        if stated and not math.isclose(stated, job.beam_energy, rel_tol=ENERGY_TOLERANCE):
            warnings.warn(
                f"{row.file.name} states {stated:g} keV, and the given {job.beam_energy:g} keV "
                "are used.",
                CalibrationWarning,
                stacklevel=2,
            )
        signal.metadata.set_item(BEAM_ENERGY, job.beam_energy)
    return signal


def _roi(rectangle: list[float], first: Any) -> Any:
    """Return a rectangle in nm from the first pixel as a region in the units of the image."""
    from hyperspy.roi import RectangularROI

    from hyperspy_stereo.signals.series.images.pixels import image_axes, pixel_size_of

    pixel_size = pixel_size_of(first)
    (left, right), (top, bottom) = (
        sorted(axis.offset + axis.scale * edge / pixel_size for edge in edges)
        for axis, edges in zip(image_axes(first), (rectangle[0::2], rectangle[1::2]), strict=True)
    )
    return RectangularROI(left=left, top=top, right=right, bottom=bottom)
