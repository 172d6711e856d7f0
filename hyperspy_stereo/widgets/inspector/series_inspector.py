"""The inspector of a series: it switches between scans or images, and refines against all."""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.engines.light_field.by_hand.corrections import traces_of
from hyperspy_stereo.engines.light_field.by_hand.picking import point_at
from hyperspy_stereo.lines.series.depthless import has_depths, require_depths
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.poses import inverse_pose, moved_points, scan_poses
from hyperspy_stereo.lines.series.record import (
    is_by_geometry,
    recording_noun,
    scan_names,
    series_of,
    series_record,
)
from hyperspy_stereo.records.provenance import variable_name
from hyperspy_stereo.records.warning_classes import ImageQualityWarning
from hyperspy_stereo.runtime.progress import stages
from hyperspy_stereo.series.by_hand.refit import (
    refit_geometry,
    refit_network,
    simulate_matches,
    stored_fit_of,
)
from hyperspy_stereo.signals import checks, scan_state
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.signals.steps.reading import ScanReading
from hyperspy_stereo.signals.steps.rollback import restore_on_failure
from hyperspy_stereo.widgets.editing.edit_file import Corrections, Edit, EditFile
from hyperspy_stereo.widgets.editor import Editor
from hyperspy_stereo.widgets.inspector import series_images
from hyperspy_stereo.widgets.inspector.evidence import Evidence
from hyperspy_stereo.widgets.inspector.inspector import Inspector, OpenScan, checked_position
from hyperspy_stereo.widgets.inspector.other_scan import index_in_series, other_scan_of

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.signals.scan import Diffraction4DStereo

MAX_LOSS = 0.015  # of the explained fraction by a refinement; more gives a warning
MIN_TILT_DEG = 3.0  # between two scans that give a depth
MAX_MISS_PX = 4.0  # of a position in the second scan, from where the point can appear
FACE_MARGIN = 0.2  # fraction of the thickness by which a point may be outside the fitted foil


class SeriesInspector(Inspector):
    """An `Inspector` with all scans or images of a series; positions are in the one that it shows.

    Made by ``network.inspect(scans)``. In the first of a series of images, positions count from the
    first pixel of the image as it was given, whatever was binned or cropped for the fit. In the
    other images they count from the first pixel that is shown.
    """

    def __init__(
        self,
        scans: Sequence[Diffraction4DStereo | Signal2D],
        lines: DislocationNetwork,
        path: str | Path | None,
        show_progressbar: bool | None,
    ) -> None:
        series_of(lines, "inspect")
        self._foil, self._show_progressbar = None, show_progressbar
        if not kind_of(lines).has_views:
            self._open_images(scans, lines, path)
            return
        if not isinstance(scans, Sequence) or not all(hasattr(s, "calibrate_disc") for s in scans):
            raise TypeError(
                "Give the list of the loaded scans that reconstruct_series() got, such as "
                "network.inspect([a, b, c])."
            )
        maker = _call_of(scans, lines)
        with restore_on_failure(*scans):
            self._scans = _in_order(scans, lines, show_progressbar)
            self._scan = self._scans[0]
            self._open(lines, None if path is None else EditFile(path, "scan"), maker)

    def _open_images(
        self, images: Sequence[Signal2D], lines: DislocationNetwork, path: str | Path | None
    ) -> None:
        """Check that the images are those of the lines, and go on with a file of corrections."""
        series_images.check_fit(lines)
        if not has_depths(lines):
            self._why_not_refined = "Without tilts, each correction is judged at once."
        first = series_images.first_of_images(images, lines)
        file, saved = None, Corrections(lines)
        if path is not None:
            file = EditFile(path, "scan")
            if file.lacks_lines:
                raise ValueError(
                    f"The corrections in {file.path.name} were made on a scan: give another file."
                )
            saved = file.corrections_for(lines, first)
            series_images.check_same_parts(saved.start, lines, file.path.name)
        Editor.__init__(self, saved.start, _call_of(images, lines))
        self._scans = []
        self._open_scans = {}
        self._read_scan(0)
        self._begin(file, saved, lines)

    def show_scan(self, index: int) -> SeriesInspector:
        """Show the scan or image with an index, from 0; further positions are then in it."""
        self._check_index(index, "show_scan")
        self._read_scan(int(index))
        self._scan_index, self._last_seen = int(index), None
        self._refresh()
        return self

    def triangulate(self, at: ArrayLike, index: int, seen_at: ArrayLike) -> SeriesInspector:
        """Drag a point of a line to the depth at which a second scan or image shows it.

        It warns if the two positions cannot be the same point of the foil.

        Parameters
        ----------
        at : (x, y) or (x, y, z)
            Position on the line, in the scan that is shown.
        index : int
            Index of the second scan.
        seen_at : (x, y)
            Position of the same point in the second scan.
        """
        require_depths(self.lines, "triangulate()")
        self._check_index(index, "triangulate")
        line, number = point_at(self._seen, checked_position(at))
        point = traces_of(self._seen)[line].points[number]
        depths, (start, end) = self._project_ray(point, self._scan_index, int(index))
        course = end - start
        if np.linalg.norm(course) < np.ptp(depths) * np.sin(np.radians(MIN_TILT_DEG)):
            raise ValueError(
                f"A depth needs the same point in another {recording_noun(self.lines)}, which is "
                f"tilted by {MIN_TILT_DEG:g}° or more from the first."
            )
        shift = checked_position(seen_at)[:2] - start
        fraction = shift @ course / (course @ course)
        self.drag(point, [*point[:2], depths[0] + fraction * (depths[1] - depths[0])])
        miss = np.linalg.norm(shift - np.clip(fraction, 0, 1) * course)
        if miss > MAX_MISS_PX * self._seen.view_geometry.scan_step:
            warnings.warn(
                f"The second position is {miss:.3g} {self.lines.units} from where the first can "
                "appear, so they are not the same point, and the new depth is probably wrong. "
                "undo() takes it back.",
                ImageQualityWarning,
                stacklevel=2,
            )
        return self

    def _project_ray(
        self, point: np.ndarray, first: int, second: int
    ) -> tuple[np.ndarray, np.ndarray]:
        """Return the limits (2,) of a point's depth in one scan, and x and y (2, 2) in another."""
        source = self._read_scan(first)
        top, bottom = source.evidence.cores.faces(point[None, :2])[:, 0]
        depths = top + (bottom - top) * np.array([-FACE_MARGIN, 1 + FACE_MARGIN])
        ray = np.array([[*point[:2], depth] for depth in depths])
        if source.other is not None:
            ray = moved_points(inverse_pose(source.other.pose), ray)
        if (target := self._read_scan(second).other) is not None:
            ray = moved_points(target.pose, ray)
        return depths, ray[:, :2]

    @property
    def _scan_indices(self) -> Sequence[int]:
        return range(len(series_of(self._start, "inspect").steps))

    def _carry_out(self, edit: Edit) -> None:
        self.show_scan(edit.scan)
        fitted = self._fits.get(len(self._edits))
        if edit.positions or fitted is None:
            super()._carry_out(edit)
        else:
            self._changed(edit.tool, _with_images_of_matches(fitted))

    def _script(self) -> list[str]:
        calls, shown = [], 0
        for edit in self._edits:
            if edit.positions and edit.scan != shown:
                shown = edit.scan
                calls.append(f"editor.show_scan({shown})")
            calls.append(edit.code)
        return calls

    def _read_scan(self, index: int) -> OpenScan:
        """Return a scan or an image with its evidence, which is read when it is first needed."""
        if index in self._open_scans:
            return self._open_scans[index]
        if not self._scans:
            self._open_scans[index] = OpenScan(None, *series_images.open_image(self._start, index))
        else:
            scan = self._scans[index]
            other = other_scan_of(self._start, scan, False)
            if other is None:
                raise ValueError("A scan has changed since the inspector opened. Load it again.")
            reading = ScanReading.of(scan, other.own_lines, False)
            evidence = Evidence(reading, other.own_lines, False)
            self._open_scans[index] = OpenScan(reading, evidence, other)
        return self._open_scans[index]

    def _fit(self, show_progressbar: bool | None) -> DislocationNetwork:
        if is_by_geometry(self.lines):
            with stages(["Fitting all images"], "Refined", checks.wanted(show_progressbar)):
                return refit_geometry(self.lines)
        views = stored_fit_of(self.lines).views
        noun = recording_noun(self.lines)
        reading, fitting = f"Reading the {noun}s", f"Fitting all {noun}s"
        with stages([reading, fitting], "Refined", checks.wanted(show_progressbar)) as job:
            cores = []
            for index, each in enumerate(views):
                if (scan := self._read_scan(index).reading) is not None:
                    cores.append(scan.cores(each.step))
            job.begin(fitting)
            fitted = refit_network(self.lines, cores)
        _warn_of_worse_match(fitted)
        return fitted


def _with_images_of_matches(lines: DislocationNetwork) -> DislocationNetwork:
    """Give the result of a fit the simulated images that a file of corrections does not keep."""
    series = series_of(lines, "inspect")
    if series._fit_arrays and scan_poses(lines) is not None:
        simulated = simulate_matches(lines, range(len(series.matches)))
        pairs = zip(simulated, series.matches, strict=True)
        matches = tuple(replace(new, explained=kept.explained) for new, kept in pairs)
        lines.series = replace(series, matches=matches)
    return lines


def _warn_of_worse_match(lines: DislocationNetwork) -> None:
    record = series_record(lines)
    before, after = np.array([record["explained_before"], record["explained"]], float)
    worst = int(np.nan_to_num(before - after).argmax())
    if before[worst] - after[worst] > MAX_LOSS:
        warnings.warn(
            f"The match under g = {scan_names(lines)[worst]} has fallen from {before[worst]:.0%} "
            f"to {after[worst]:.0%}. Look at the difference there: a line may be missing, or at a "
            "wrong depth.",
            ImageQualityWarning,
            stacklevel=4,
        )


def _call_of(signals: Sequence[Signal2D] | str | Path, lines: DislocationNetwork) -> str:
    """Return the code that opens the inspector, with the names of the notebook."""
    network = variable_name(lines, "network")
    if isinstance(signals, str | Path):
        return f"{network}.inspect({str(signals)!r})"
    plural = f"{recording_noun(lines)}s"
    names = [variable_name(each, f"{plural}[{number}]") for number, each in enumerate(signals)]
    listed = variable_name(signals, f"[{', '.join(names)}]")
    return f"{network}.inspect({listed})"


def _in_order(
    scans: Sequence[Diffraction4DStereo], lines: DislocationNetwork, show_progressbar: bool | None
) -> list[Diffraction4DStereo]:
    """Return the scans as the series has them, without those that it has left out."""
    by_index, refusals = {}, []
    for scan in scans:
        try:
            with restore_on_failure(scan):
                scan_state.check_scan(scan)
                by_index[index_in_series(lines, scan, show_progressbar)] = scan
        except ValueError as refusal:  # the series may have left it out for the same reason
            refusals.append(f" One cannot be read: {refusal}")
    names = scan_names(lines)
    if missing := [name for index, name in enumerate(names) if index not in by_index]:
        raise ValueError(
            f"None of the given scans is that of the series under g = {' or '.join(missing)}. Give "
            f"all that reconstruct_series() got, cropped as they were then.{''.join(refusals)}"
        )
    return [by_index[index] for index in range(len(names))]
