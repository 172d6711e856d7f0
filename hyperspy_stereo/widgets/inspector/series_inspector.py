"""The inspector of a series: it switches between scans or images, and refines against all."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import compress, takewhile
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, Self

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.engines.light_field.by_hand.corrections import traces_of
from hyperspy_stereo.engines.light_field.by_hand.picking import RADIUS_PX, nothing_near, point_at
from hyperspy_stereo.geometry.polygon import check_polygon
from hyperspy_stereo.lines.density import NOT_CHOSEN
from hyperspy_stereo.lines.detection.marks.corrections import FALSE, TRUE
from hyperspy_stereo.lines.record.labels import find_free_name, names_of, set_name
from hyperspy_stereo.lines.series.chosen_area import Outline, Use, list_outlines
from hyperspy_stereo.lines.series.depthless import has_depths, require_depths
from hyperspy_stereo.lines.series.findings import Finding, list_set_aside
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.poses import inverse_pose, moved_points, scan_poses
from hyperspy_stereo.lines.series.record import (
    Choice,
    choices_of,
    is_by_geometry,
    recording_noun,
    scan_names,
    series_of,
)
from hyperspy_stereo.lines.series.verdicts import overruled
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.progress import shows_progress, stages
from hyperspy_stereo.runtime.provenance import stereo_entry, variable_name
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.calibration.rollback import restore_on_failure
from hyperspy_stereo.series.by_hand import registering, restoring
from hyperspy_stereo.series.by_hand.marking import TracedLines
from hyperspy_stereo.series.by_hand.other_scan import index_in_series, other_scan_of
from hyperspy_stereo.series.by_hand.outlining import narrow_area
from hyperspy_stereo.series.by_hand.refit import (
    refit_geometry,
    refit_network,
    simulate_matches,
    stored_fit_of,
)
from hyperspy_stereo.series.by_hand.scan_evidence import Evidence
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.signals.steps.reading import ScanReading
from hyperspy_stereo.widgets.cell_output import prepare_for_mouse
from hyperspy_stereo.widgets.editing.correction_panel import Step
from hyperspy_stereo.widgets.editing.edit_file import Corrections, Edit, EditFile
from hyperspy_stereo.widgets.editing.tools import ANY_NUMBER, POLYGON_TOOLS, Tool
from hyperspy_stereo.widgets.editor import Editor
from hyperspy_stereo.widgets.inspector import series_images
from hyperspy_stereo.widgets.inspector.inspector import TOOLS, Inspector, OpenScan, checked_position
from hyperspy_stereo.widgets.marking.point_marker import PointMarker
from hyperspy_stereo.widgets.questions.question import Question, ask_for_points, ask_for_verdicts

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.signals.scan import Diffraction4DStereo

MAX_LOSS = 0.015  # of the explained fraction by a refinement; more gives a warning
MIN_TILT_DEG = 3.0  # between two scans that give a depth
MAX_MISS_PX = 4.0  # of a position in the second scan, from where the point can appear
FACE_MARGIN = 0.2  # fraction of the thickness by which a point may be outside the fitted foil


SORTING_TOOLS = {
    "reject": Tool("Click a false line. All that look like it go too, from all images.", 1),
    "accept": Tool("Click a true line, also a blue one. All that look like it count too.", 1),
    **POLYGON_TOOLS,
    "keep_only": Tool("Name the lines to keep, and click Only named.", ANY_NUMBER),
    "confirm_fault": Tool("Click into a blue outline if you see a stacking fault there.", 1),
    "set_name": Tool("Click a line to name it by the next letter. Questions on it come first.", 1),
}
MARKS = {"reject": FALSE, "accept": TRUE}
NEXT_STEP = "Go on with another image, or click <i>Register</i>."


class Registration(NamedTuple):
    """The lines that some clicked points give, and the corrections of them that can be redone."""

    lines: DislocationNetwork
    points: registering.Points
    undone: Sequence[tuple[Step, Any]] = ()


class SeriesInspector(Inspector):
    """An `Inspector` with all scans or images of a series; positions are in the one that it shows.

    Made by ``network.inspect(scans)``. In the first of a series of images, positions count from the
    first pixel of the image as it was given, whatever was binned or cropped for the fit. In the
    other images they count from the first pixel that is shown.
    """

    _tools = TOOLS | SORTING_TOOLS
    _can_sort = True

    def __init__(
        self,
        scans: Sequence[Diffraction4DStereo | Signal2D],
        lines: DislocationNetwork,
        path: str | Path | None,
        show_progressbar: bool | None,
    ) -> None:
        series_of(lines, "inspect")
        self._foil, self._show_progressbar = None, show_progressbar
        self._points: registering.Points = {}
        self._registered: list[Registration] = []  # the state before each registration
        self._unregistered: list[Registration] = []  # and that after each one that is undone
        self._last_questions: tuple[DislocationNetwork, list[Question]] | None = None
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
        self._scans = []
        file = None if path is None else EditFile(path, "scan")
        if file is not None and file.lacks_lines:
            raise ValueError(
                f"The corrections in {file.path.name} were made on a scan: give another file."
            )
        maker = _call_of(images, lines)
        self._images, first = series_images.match_images(images, lines)
        if file is not None and file.points:
            file.check_source(first)
            self._points = file.points
            used = registering.list_points(lines)
            if any(list(used.get(index, ())) != list(each) for index, each in file.points.items()):
                self._registered.append(Registration(lines, {}))
                lines = self._register_again(lines, file.points)
        self._start_with(lines, maker, file)

    def _register_again(
        self, lines: DislocationNetwork, points: Mapping[Any, Any]
    ) -> DislocationNetwork:
        return registering.register_again(lines, self._images, points, self._show_progressbar)

    def _start_with(self, lines: DislocationNetwork, maker: str, file: EditFile | None) -> None:
        """Begin with the lines of some images, or go on with the corrections of a file."""
        self._images, first = series_images.match_images(self._images, lines)
        saved = Corrections(lines)
        if file is not None:
            saved = file.corrections_for(lines, first)
            series_images.check_same_parts(saved.start, lines, file.path.name)
        Editor.__init__(self, saved.start, maker)
        self._open_scans = {}
        self._read_scan(0)
        self._begin(file, saved)

    # Questions -------------------------------------------------------------------------------

    @property
    def questions(self) -> list[Question]:
        """What the images leave open and the eye may decide, the most useful first.

        Each has a `text`. One without a `line` asks for the points that `register` takes. The
        others ask for one line each, and ``overrule(question.at, question.index, verdict)`` answers
        them with "visible", "invisible" or "unclear". A line may then have a further question.
        """
        seen = self._seen
        if self._last_questions is None or self._last_questions[0] is not seen:
            self._last_questions = seen, ask_for_verdicts(self.lines, seen)
        can_register = self._has_only_names and registering.can_register(self.lines)
        return (ask_for_points(self.lines) if can_register else []) + self._last_questions[1]

    def register(self, points: Mapping[int | str, ArrayLike]) -> SeriesInspector:
        """Register images without tilts by corresponding points, and find all lines anew.

        The `points` are those of ``reconstruct_series``. This comes before all corrections but
        names, and can be undone.
        """
        self._require_images("register")
        saved: dict[Any, Any] = self._points
        if points and all(np.array_equal(saved.get(n, []), each) for n, each in points.items()):
            return self  # the file has brought them
        if not self._has_only_names:
            raise ValueError(
                f"Registering finds all lines anew, so that your {len(self._edits)} corrections "
                "would be lost. Undo them first, or open the inspector with another file."
            )
        lines, names = self._register_again(self._start, points), self._edits
        earlier, of_lines = map(registering.list_points, (self._start, lines))
        new_points = {n: p for n, p in of_lines.items() if p != earlier.get(n)}
        self._registered.append(Registration(self._start, self._points))
        self._unregistered = []
        self._begin_anew(Registration(lines, self._points | new_points))
        self._repeat(names)
        self._outcome = "Registered the images, and found all lines anew."
        return self

    def undo(self) -> Self:
        """Undo the last correction, or else the last registration."""
        if self._edits or not self._registered:
            return super().undo()
        self._unregistered.append(Registration(self.lines, self._points, self._undone))
        self._begin_anew(self._registered.pop())
        self._outcome = "Undone: the registration of the images."
        return self

    def redo(self) -> Self:
        """Make the correction or the registration again that was undone last."""
        if self._undone or self._edits or not self._unregistered:
            return super().redo()
        self._registered.append(Registration(self.lines, self._points))
        self._begin_anew(self._unregistered.pop())
        self._outcome = "Registered the images."
        return self

    def _begin_anew(self, registration: Registration) -> None:
        """Take the lines of other points as the start, in the file and in the panes."""
        copies, file, has_panel = self._copies, self._file, self._panel is not None
        lines = self._revive(registration.lines)
        for name in ("_follower", "_traced"):
            vars(self).pop(name, None)
        self._start_with(lines, self._maker, None)
        self._copies, self._file = copies, file
        self._points, self._undone = registration.points, list(registration.undone)
        if file is not None:
            file.points = self._points
            self._keep([], lines)
        if has_panel:
            self._widget.children = self._assemble().children
            assert self._panel is not None
            self._panel.open_questions()
            prepare_for_mouse(self._widget)
            self._update_copies_later()

    @property
    def _has_only_names(self) -> bool:
        """Whether the corrections of some images outlast a registration."""
        are_names = (edit.tool == "set_name" and edit.scan == 0 for edit in self._edits)
        return self._has_images and all(are_names)

    @cached_property
    def _marker(self) -> PointMarker:
        """Keeps the clicked points, also while the questions are closed or a result is undone."""
        marker = PointMarker(registering.in_given_order(self.lines, self._images), None, NEXT_STEP)
        marker._undo_button.description = "Undo point (Z)"
        return marker

    # Sorting ---------------------------------------------------------------------------------

    def set_name(self, at: ArrayLike, name: str | None = None) -> SeriesInspector:
        """Name the line at a position, for tables and figures; by default by the next letter.

        Questions on named lines come first, and ``plot_evidence()`` shows these lines. An empty
        name takes the name away.
        """
        position = checked_position(at)
        line, _ = point_at(self._seen, position)
        lines = self.lines.replaced()
        if name is None:
            name = names_of(lines)[line] or find_free_name(lines)
        set_name(lines, line, name)
        self.selected = line
        return self._changed("set_name", lines, position, name=name)

    def keep_only(self, *positions: ArrayLike) -> SeriesInspector:
        """Delete all lines but those at some positions. Such a selection has no density."""
        checked = [checked_position(each) for each in positions]
        if not checked:
            raise ValueError("keep_only() takes a position on each line that stays, and got none.")
        kept = [point_at(self._seen, position)[0] for position in checked]
        is_other = ~np.isin(range(self.lines.n_lines), kept)
        self.selected = None
        lines = restoring.take_out(self.lines, is_other, NOT_CHOSEN)
        return self._changed("keep_only", lines, *checked)

    def reject(self, at: ArrayLike) -> SeriesInspector:
        """Mark the line at a position as false; all that look like it go too, from all images.

        Lines that you have named, judged or given a vector stay. The others are set aside, so that
        `accept` can bring them back.
        """
        self._require_images("reject")
        position = checked_position(at)
        line, _ = point_at(self._seen, position)
        paths = self.lines.split_by_line(self.lines.points_in_scan)
        is_false = self._spread_mark(paths[line], FALSE, paths) & ~_find_worked_lines(self.lines)
        is_false[line] = True
        self.selected = None
        return self._changed("reject", restoring.set_aside(self.lines, is_false), position)

    def accept(self, at: ArrayLike) -> SeriesInspector:
        """Mark the line at a position as true, also one that is set aside; similar ones follow.

        With tilts, ``refine()`` then finds the Burgers vectors of the lines that have come back.
        """
        self._require_images("accept")
        position = checked_position(at)
        finding, path = self._find_marked(self.lines, position, self._scan_index)
        findings = list_set_aside(self.lines)
        is_true = self._spread_mark(path, TRUE, [each.points for each in findings])
        others = [each for each in compress(findings, is_true) if each is not finding]
        if returning := ([] if finding is None else [finding]) + others:
            return self._bring_back("accept", returning, position)
        return self._changed("accept", self.lines.replaced(), position)

    def _find_marked(
        self, lines: DislocationNetwork, position: np.ndarray, index: int, is_counted: bool = False
    ) -> tuple[Finding | None, np.ndarray]:
        """Return the finding at a position of an image, if it is one, and its path or a line's."""
        other = self._read_scan(index).other
        assert other is not None
        seen = other.seen(lines)
        options: list[tuple[Finding | None, np.ndarray, np.ndarray]] = [
            (None, path, trace.points)
            for path, trace in zip(
                lines.split_by_line(lines.points_in_scan), traces_of(seen), strict=True
            )
        ]
        if not is_counted:
            restorable = restoring.list_restorable(lines, index, other.pose)
            options += [(finding, finding.points, trace.points) for finding, trace in restorable]
        distances = [np.hypot(*(shown[:, :2] - position[:2]).T).min() for *_, shown in options]
        if min(distances, default=np.inf) > RADIUS_PX * seen.view_geometry.scan_step:
            raise nothing_near(seen, "line", position)
        return options[int(np.argmin(distances))][:2]

    def _spread_mark(
        self, marked: np.ndarray, mark: int, paths: Sequence[np.ndarray]
    ) -> np.ndarray:
        """Return which of some paths a further mark on a path changes to its own kind."""
        marks = {}
        for edit, _, before, _ in self._made:
            if edit.tool in MARKS:
                position, is_counted = np.array(edit.positions[0]), edit.tool == "reject"
                _, path = self._find_marked(before, position, edit.scan, is_counted)
                marks[int(self._traced.recognise([path])[0])] = MARKS[edit.tool]
        was_doubted = self._traced.find_doubted(marks)
        marks[int(self._traced.recognise([marked])[0])] = mark
        is_doubted = self._traced.find_doubted(marks)
        is_changed = (is_doubted != was_doubted) & (is_doubted == (mark == FALSE))
        return np.isin(self._traced.recognise(paths), np.flatnonzero(is_changed))

    @cached_property
    def _traced(self) -> TracedLines:
        return TracedLines.of(self._start)

    def keep(self, *vertices: ArrayLike) -> SeriesInspector:
        """Count only the lines and the foil in a polygon, or in several kept one after another."""
        return self._outline("keep", vertices)

    def exclude(self, *vertices: ArrayLike) -> SeriesInspector:
        """Count neither the lines nor the foil in a polygon."""
        return self._outline("exclude", vertices)

    def _outline(self, tool: str, vertices: Sequence[ArrayLike]) -> SeriesInspector:
        self._require_images(tool)
        checked = [checked_position(vertex)[:2] for vertex in vertices]
        pixels = check_polygon(self._to_pixels(np.reshape(checked, (-1, 2))))
        whole, use = self.lines, Use.KEEP if tool == "keep" else Use.EXCLUDE
        for step in takewhile(lambda step: step.edit.tool == tool == "keep", self._made[::-1]):
            whole, use = step.before, Use.KEEP_ALSO
        outlines = [*list_outlines(self.lines), Outline(use, self._scan_index, pixels)]
        lines = narrow_area(whole, outlines)
        if whole is not self.lines:
            lines.note(edits=stereo_entry(self.lines, "edits", default=[]))
        self.selected = None
        return self._changed(tool, lines, *checked)

    def confirm_fault(self, at: ArrayLike) -> SeriesInspector:
        """Confirm the candidate for a stacking fault around a position, so that it is reported."""
        self._require_images("confirm_fault")
        position = checked_position(at)
        lines = restoring.confirm_fault(self.lines, self._scan_index, self._to_pixels(position[:2]))
        return self._changed("confirm_fault", lines, position)

    def _to_pixels(self, positions: np.ndarray) -> np.ndarray:
        """Return x and y of positions in the shown image, in the px that the series stores."""
        return positions / self._seen.view_geometry.scan_step - self._evidence.corner

    @property
    def _has_images(self) -> bool:
        return not self._scans

    def _require_images(self, method: str) -> None:
        if not self._has_images:
            raise ValueError(
                f"{method}() works on a series of images, and these are 4D scans. Use delete() or "
                "keep_only() for their lines."
            )

    # Scans and depths ------------------------------------------------------------------------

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
            report_doubt(
                f"The second position is {miss:.3g} {self.lines.units} from where the first can "
                "appear, so they are not the same point, and the new depth is probably wrong. "
                "undo() takes it back.",
                ImageQualityWarning,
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
        calls, shown = [f"editor.register({self._points})"] if self._points else [], 0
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
            with stages(["Fitting all images"], "Refined", shows_progress(show_progressbar)):
                return refit_geometry(self.lines)
        views = stored_fit_of(self.lines).views
        noun = recording_noun(self.lines)
        reading, fitting = f"Reading the {noun}s", f"Fitting all {noun}s"
        with stages([reading, fitting], "Refined", shows_progress(show_progressbar)) as job:
            cores = []
            for index, each in enumerate(views):
                if (scan := self._read_scan(index).reading) is not None:
                    cores.append(scan.cores(each.step))
            job.begin(fitting)
            fitted = refit_network(self.lines, cores)
        _warn_of_worse_match(fitted)
        return fitted


def _find_worked_lines(lines: DislocationNetwork) -> np.ndarray:
    """Return which lines (n_lines,) the user has named, judged or given a vector."""
    is_by_hand = choices_of(series_of(lines)) == Choice.HAND
    has_vector = np.bincount(lines.line_index, is_by_hand, lines.n_lines) > 0
    return has_vector | overruled(lines).any(axis=1) | (np.array(names_of(lines), str) != "")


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
    record = SeriesMetadata(lines)
    before, after = np.array([record.explained_before, record.explained], float)
    worst = int(np.nan_to_num(before - after).argmax())
    if before[worst] - after[worst] > MAX_LOSS:
        report_doubt(
            f"The match under g = {scan_names(lines)[worst]} has fallen from {before[worst]:.0%} "
            f"to {after[worst]:.0%}. Look at the difference there: a line may be missing, or at a "
            "wrong depth.",
            ImageQualityWarning,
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
