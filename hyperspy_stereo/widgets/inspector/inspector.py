"""The lines of a scan with their corrections, by the mouse or by the same calls in a script."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple, Self

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.engines.joint_fit.result import chosen_vectors
from hyperspy_stereo.engines.joint_fit.result.new_lines import judge_new_lines
from hyperspy_stereo.engines.light_field.by_hand import corrections
from hyperspy_stereo.engines.light_field.by_hand.change import (
    Change,
    changed_network,
    find_new_lines,
)
from hyperspy_stereo.engines.light_field.by_hand.drawing import Trace
from hyperspy_stereo.engines.light_field.by_hand.picking import RADIUS_PX, nothing_near, point_at
from hyperspy_stereo.engines.multiview.planar.following import Follower
from hyperspy_stereo.lines.series.depthless import find_depthless_lines, has_depths, require_depths
from hyperspy_stereo.lines.series.findings import Finding
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.nodes import find_incomplete_nodes
from hyperspy_stereo.lines.series.record import recording_noun, series_of
from hyperspy_stereo.lines.series.verdicts import DOUBTED, Verdict
from hyperspy_stereo.runtime.arguments import number_array
from hyperspy_stereo.runtime.doubt_records import add_doubts
from hyperspy_stereo.runtime.doubts import watch_doubts
from hyperspy_stereo.runtime.provenance import variable_name
from hyperspy_stereo.scan.calibration.rollback import restore_on_failure
from hyperspy_stereo.series.by_hand import overruling
from hyperspy_stereo.series.by_hand.depthless_lines import follow_changed_lines, restore_follower
from hyperspy_stereo.series.by_hand.kept_verdicts import carry_verdicts, warn_of_lost_vectors
from hyperspy_stereo.series.by_hand.other_scan import OtherScan, bright_field_of, other_scan_of
from hyperspy_stereo.series.by_hand.restoring import bring_back, list_restorable
from hyperspy_stereo.series.by_hand.scan_evidence import Evidence, check_frame, check_type
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.signals.steps.reading import ScanReading
from hyperspy_stereo.widgets.editing.edit_file import Corrections, Edit, EditFile
from hyperspy_stereo.widgets.editing.tools import Tool
from hyperspy_stereo.widgets.editor import Editor
from hyperspy_stereo.widgets.inspector import origin
from hyperspy_stereo.widgets.inspector.series_images import ImageEvidence
from hyperspy_stereo.widgets.inspector.wording import describe_edit

if TYPE_CHECKING:
    from hyperspy_stereo.crystal.orientation import FoilOrientation
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

TOOLS = {
    "cut": Tool("Click where a line is to be split, in the image or in the section.", 1),
    "join": Tool("Click two ends that belong together, or an end and the line that it meets.", 2),
    "extend": Tool("Click the end of a line, and then where it really ends, maybe on a line.", 2),
    "draw": Tool(
        "Click where a line begins and where it ends: it follows the line in the image.", 2
    ),
    "delete": Tool("Click a false line.", 1),
    "restore": Tool(
        "Click a blue line that was excluded as an artefact, if it is a dislocation.", 1
    ),
    "drag": Tool("Drag the line in the section.", 2),
    "set_vector": Tool("Click a candidate for the vector of the selected line.", 1),
    "overrule": Tool("Click a crop of the selected line.", 1),
    "refine": Tool("Fit the lines again, and find their Burgers vectors.", 0),
}


class OpenScan(NamedTuple):
    """A scan that has been read, or an image; with its pose, unless the lines have its frame."""

    reading: ScanReading | None
    evidence: Evidence | ImageEvidence
    other: OtherScan | None


class Inspector(Editor):
    """Shows the lines of a scan, and corrects them by clicks or by the same calls in a script.

    Made by ``s.inspect(lines)``. Positions are x and y in the scan from its first position, in the
    unit of the lines; a third number, the depth, tells crossing lines apart. All methods return the
    inspector. A line that is cut, joined or dragged loses its Burgers vector until it is refined.

    Attributes
    ----------
    lines : DislocationNetwork
        As corrected so far. Lines keep the numbers that figures and tables print, but the index of
        a deleted line goes to the last one.
    selected : int or None
        The index of the line that all panes show.

    Examples
    --------
    >>> editor = s.inspect(lines).cut((120, 105)).extend((30, 60), (45, 20))  # doctest: +SKIP
    """

    _tools = TOOLS

    def __init__(
        self,
        scan: Diffraction4DStereo,
        lines: DislocationNetwork | None,
        path: str | Path | None,
        foil: FoilOrientation | None,
        show_progressbar: bool | None,
    ) -> None:
        arguments = [] if lines is None else [variable_name(lines, "lines")]
        arguments += [] if foil is None else [f"foil={variable_name(foil, 'foil')}"]
        maker = f"{variable_name(scan, 's')}.inspect({', '.join(arguments)})"
        self._scan, self._foil, self._show_progressbar = scan, foil, show_progressbar
        # The scan takes what it lacks from the calibration of the lines, which may prove foreign.
        with restore_on_failure(scan):
            self._open(lines, None if path is None else EditFile(path, "scan"), maker)

    def _open(self, lines: DislocationNetwork | None, file: EditFile | None, maker: str) -> None:
        """Read the scan for some lines, and go on with the corrections of a file."""
        scan, show_progressbar = self._scan, self._show_progressbar
        if lines is None:
            lines = scan.reconstruct(show_progressbar=show_progressbar)
        check_type(lines)
        if not kind_of(lines).has_views:
            raise ValueError(
                "These lines were fitted to a series of images. Open them with all of those: "
                "network.inspect(images)."
            )
        other = other_scan_of(lines, scan, show_progressbar)
        check_frame(scan, lines if other is None else other.own_lines)
        reading = ScanReading.of(
            scan, lines if other is None else other.own_lines, show_progressbar
        )
        bright_field = bright_field_of(scan)
        saved = Corrections(lines) if file is None else file.corrections_for(lines, bright_field)
        start = saved.start
        if other is not None and start is not lines:  # their series may be registered otherwise
            other = OtherScan.of(start, other.index, other.own_lines)
        super().__init__(start, maker, 0 if other is None else other.index)
        if start is not lines:  # those of the file may come from other weights
            reading = reading.with_network_of(start)
        traced = start if other is None else other.own_lines
        evidence = Evidence(reading, traced, show_progressbar)
        self._open_scans = {self._scan_index: OpenScan(reading, evidence, other)}
        origin.check_same_scan(traced, bright_field, self._evidence.cores)
        self._begin(file, saved)

    @property
    def _evidence(self) -> Evidence | ImageEvidence:
        return self._open_scans[self._scan_index].evidence

    @property
    def _other_scan(self) -> OtherScan | None:
        return self._open_scans[self._scan_index].other

    def _in_this_scan(self, lines: DislocationNetwork) -> DislocationNetwork:
        return lines if self._other_scan is None else self._other_scan.seen(lines)

    def cut(self, at: ArrayLike) -> Inspector:
        """Split the line at a position; its longer part keeps the number."""
        return self._corrected("cut", partial(corrections.cut_line, self._seen), at)

    def join(self, first: ArrayLike, second: ArrayLike) -> Inspector:
        """Join the ends at two positions; or put an end on another line, to close a junction."""
        join = partial(corrections.join_lines, self._seen, self._evidence.cores)
        return self._corrected("join", join, first, second)

    def extend(self, end: ArrayLike, to: ArrayLike) -> Inspector:
        """Continue a line from its `end` to a position, along the cores and at their depths.

        If another line passes there at that depth, the end snaps onto it, and they form a junction.
        """
        extend = partial(corrections.extend_line, self._seen, self._evidence.cores)
        return self._corrected("extend", extend, end, to)

    def draw(self, start: ArrayLike, end: ArrayLike) -> Inspector:
        """Add the line that the scan shows between two positions; warn if its depth is unsure.

        In a series, an end snaps onto a nearby dangling end or unbalanced node, and takes its
        depth.
        """
        deleted = []
        for lines, at in self._uses_of("delete"):
            seen = self._in_this_scan(lines)
            deleted.append(corrections.traces_of(seen)[point_at(seen, at)[0]])
        draw = partial(corrections.draw_line, self._seen, self._evidence.cores)
        lacking = [node.points[0] for node in find_incomplete_nodes(self.lines)]
        anchors = self._seen.view_geometry.upright(self._seen.points[lacking])
        return self._corrected("draw", partial(draw, deleted=deleted, anchors=anchors), start, end)

    def delete(self, at: ArrayLike) -> Inspector:
        """Delete the line at a position."""
        return self._corrected("delete", partial(corrections.delete_line, self._seen), at)

    def restore(self, at: ArrayLike) -> Inspector:
        """Bring back a line that was excluded as an artefact, given a position on it.

        ``plot_scans(set_aside=True)`` shows these lines. With tilts, ``refine()`` then finds its
        Burgers vector.
        """
        position = checked_position(at)
        finding, distance = self._find_restorable(position)
        if finding is None or distance > RADIUS_PX * self._seen.view_geometry.scan_step:
            raise nothing_near(self._seen, "excluded line", position)
        return self._bring_back("restore", [finding], position)

    def _find_restorable(self, position: np.ndarray) -> tuple[Finding | None, float]:
        """Return the nearest line that is set aside in the inspected image, and its distance."""
        distances = [
            (finding, float(np.hypot(*(trace.points[:, :2] - position[:2]).T).min()))
            for finding, trace in self._restorable
        ]
        return min(distances, key=lambda pair: pair[1], default=(None, np.inf))

    def _bring_back(self, tool: str, findings: list[Finding], position: np.ndarray) -> Self:
        """Make lines of some findings, and select the first of them."""
        lines = bring_back(self.lines, findings, lambda: self._follower)
        self.selected = self.lines.n_lines
        return self._changed(tool, lines, position)

    @property
    def _restorable(self) -> list[tuple[Finding, Trace]]:
        """What is set aside in the inspected image, in its frame."""
        if self._other_scan is None:
            return []
        return list_restorable(self.lines, self._scan_index, self._other_scan.pose)

    def drag(self, at: ArrayLike, to: ArrayLike) -> Inspector:
        """Move the point at a position to the depth of another, and its neighbours with it."""
        require_depths(self.lines, "drag()")
        drag = partial(corrections.drag_point, self._seen, self._evidence.cores)
        return self._corrected("drag", drag, at, to)

    def set_vector(self, at: ArrayLike, uvw: ArrayLike | str) -> Inspector:
        """Give the line of a series at a position a Burgers vector, which ``refine()`` keeps.

        Where that leaves one line of a junction unknown, its vector follows from the conservation
        of b. A contradiction at a junction, or with a measured g·b, gives a warning.

        Parameters
        ----------
        at : (x, y) or (x, y, z)
            Position on the line.
        uvw : sequence of float, or str
            The vector for the sense of the line's arrow (FS/RH), such as ``(0.5, -0.5, 0)`` or
            ``"1/2[1-10]"``. Its direction is enough: ``(1, -1, 0)``.
        """
        vector = chosen_vectors.find_candidate(self.lines, uvw)
        position = checked_position(at)
        self.selected, _ = point_at(self._seen, position)
        lines = chosen_vectors.with_vector(self.lines, self.selected, vector)
        chosen_vectors.apply_conservation(lines)
        assert lines.crystal_frame is not None  # or no candidate would have been found
        label = lines.crystal_frame.vector_label(vector)
        return self._changed("set_vector", lines, position, vector=label)

    def overrule(self, at: ArrayLike, index: int, verdict: str | None) -> Inspector:
        """Say how one scan or image of a series shows a line; its Burgers vector follows at once.

        Tables and figures mark the visibility as set by hand. It outlasts ``refine()`` and other
        corrections, which warn if it no longer applies.

        Parameters
        ----------
        at : (x, y) or (x, y, z)
            Position on the line, in the scan that is shown.
        index : int
            Index of the scan or image that is judged, from 0.
        verdict : str or None
            "strong" or "visible" exclude g·b = 0, and "residual" or "invisible" demand it.
            "unclear", "overlapped", "not in view" and "bend contour" leave g·b open. None restores
            the measured visibility.
        """
        self._check_index(index, "overrule")
        choices = {each.label: each for each in Verdict if each not in DOUBTED} | {None: None}
        if verdict not in list(choices):
            raise ValueError(
                f"verdict, the visibility of the line, is one of {', '.join(map(repr, choices))}; "
                f"{verdict!r} was given."
            )
        position = checked_position(at)
        self.selected, _ = point_at(self._seen, position)
        lines = overruling.overrule(self.lines, self.selected, int(index), choices[verdict])
        return self._changed(
            "overrule", lines, position, judged_scan=int(index), verdict=verdict or ""
        )

    def _check_index(self, index: int, method: str) -> None:
        n_scans = len(series_of(self.lines, method).steps)
        if index not in range(n_scans):
            raise ValueError(
                f"The series has {n_scans} {recording_noun(self.lines)}s, numbered from 0; "
                f"{index!r} was given."
            )

    def refine(self, show_progressbar: bool | None = None) -> Inspector:
        """Fit the lines as ``s.refine(lines)`` does, or a series to all its scans or images.

        In a series, courses and vectors are fitted. No line is added, deleted or joined, and a
        line is split only where another ends on it.
        """
        if self._file is not None:
            self._file.check_unchanged()  # before the fit, which takes long
        show = self._show_progressbar if show_progressbar is None else show_progressbar
        return self._changed("refine", self._fit(show))

    def _fit(self, show_progressbar: bool | None) -> DislocationNetwork:
        if self.lines.series is not None:
            raise ValueError(
                "These lines were fitted to all scans of their series, and this inspector has only "
                "one. Open them with all: editor.lines.inspect([a, b, c])."
            )
        return self._scan.refine(self.lines, self._foil, show_progressbar)

    def _corrected(
        self, tool: str, correct: Callable[..., Change], *positions: ArrayLike
    ) -> Inspector:
        """Apply a correction at some positions, and select the line that it has changed."""
        checked = [checked_position(position) for position in positions]
        with watch_doubts() as doubts:
            change = correct(*checked)
            if self._other_scan is not None:
                change = self._other_scan.in_first_scan(change)
            lines = changed_network(self.lines, change)
            by_hand = None if lines.series is None else carry_verdicts(self.lines, lines, change)
            warn_of_lost_vectors(self.lines, change)
        add_doubts(lines, "edit", doubts)
        if by_hand is not None and lines.burgers is not None:
            if tool != "drag":
                self._follow_depthless(lines, change)
            judge_new_lines(lines)
            lines = overruling.with_verdicts(lines, by_hand)
        self.selected = min(find_new_lines(self.lines, lines), default=None)
        return self._changed(tool, lines, *checked)

    def _follow_depthless(self, lines: DislocationNetwork, change: Change) -> None:
        """Find in all images what a change has made of lines without depths."""
        depthless = np.flatnonzero(find_depthless_lines(self.lines))
        is_redrawn = np.isin(list(change.traces), depthless).any()
        is_concerned = not has_depths(lines) or is_redrawn
        if is_concerned and (changed := find_new_lines(self.lines, lines)):
            follow_changed_lines(lines, changed, self._scan_index, self._follower)

    @cached_property
    def _follower(self) -> Follower:
        return restore_follower(self._start)

    def _describe(self, edit: Edit, lines: DislocationNetwork) -> str:
        return describe_edit(edit, self.lines, lines, self.selected)


def checked_position(position: ArrayLike) -> np.ndarray:
    values = number_array(position, "A position")
    if values.shape not in ((2,), (3,)) or not np.isfinite(values).all():
        raise ValueError(f"A position is (x, y) or (x, y, z) in the scan; {position!r} was given.")
    return values.astype(float)
