"""The lines of a scan with their corrections, by the mouse or by the same calls in a script."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.lines.light_field import corrections
from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.plotting.annotated.lines import plot_overlay
from hyperspy_stereo.plotting.annotated.section import draw_section
from hyperspy_stereo.plotting.style import OKABE_ITO, SELECTED, new_figure, plain_style, png_of
from hyperspy_stereo.signals import checks
from hyperspy_stereo.signals.steps.reading import ScanReading
from hyperspy_stereo.warning_classes import WarningLog
from hyperspy_stereo.widgets.cell_output import variable_name
from hyperspy_stereo.widgets.edit_file import Corrections, EditFile
from hyperspy_stereo.widgets.editor import Editor, Tool
from hyperspy_stereo.widgets.inspector import origin
from hyperspy_stereo.widgets.inspector.evidence import Evidence, check_lines
from hyperspy_stereo.widgets.inspector.panel import Panel

if TYPE_CHECKING:
    from hyperspy_stereo.crystal.orientation import FoilOrientation
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

TOOLS = {
    "cut": Tool("Click where a line is to be split, in the image or in the section.", 1),
    "join": Tool("Click the two ends that belong together.", 2),
    "extend": Tool("Click the end of a line, and then where it really ends.", 2),
    "draw": Tool("Click where a line begins and where it ends: it follows what the scan shows.", 2),
    "delete": Tool("Click a false line.", 1),
    "drag": Tool("Drag the line in the section.", 2),
    "refine": Tool("Fit the contrast of the lines to the scan, as s.refine() does.", 0),
}


class Inspector(Editor):
    """Shows the lines of a scan, and corrects them by clicks or by the same calls in a script.

    Made by ``s.inspect(lines)``. Positions are x and y in the scan from its first position, in the
    unit of the lines; a third number, the depth, tells crossing lines apart. All methods return the
    inspector. A correction removes the Burgers vectors until the lines are refined again.

    Attributes
    ----------
    lines : DislocationNetwork
        As corrected so far. Lines keep their numbers; a number that becomes free goes to the last.
    selected : int or None
        The number of the line that all panes show.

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
        file = None if path is None else EditFile(path, "scan")
        if lines is None:
            lines = scan.reconstruct(show_progressbar=show_progressbar)
        check_lines(scan, lines)
        reading = ScanReading.of(scan, lines, show_progressbar)
        bright_field = origin.bright_field_of(scan)
        if file is None:
            saved = Corrections(lines)
        elif file.lacks_lines:
            earlier = origin.lines_of_earlier_file(file, scan, lines, show_progressbar)
            saved = file.corrections_for(earlier, bright_field)
        else:
            saved = file.corrections_for(lines, bright_field)
        start = saved.start
        super().__init__(start, f"{variable_name(scan, 's')}.inspect({', '.join(arguments)})")
        self._scan, self._foil, self._show_progressbar = scan, foil, show_progressbar
        if start is not lines:  # those of the file may come from other weights
            reading = reading.with_network_of(start)
        self._evidence = Evidence(reading, start, show_progressbar)
        origin.check_same_scan(start, bright_field, self._evidence.cores)
        self._panel: Panel | None = None
        self.selected = int(start.line_lengths.argmax()) if start.n_lines else None
        if file is not None:
            self._take_up(file, saved, lines)

    def select(self, line: int | None) -> Inspector:
        """Show the line of a number in all panes; None shows none."""
        if line is not None and line not in range(self.lines.n_lines):
            raise ValueError(
                f"There are {self.lines.n_lines} lines, numbered from 0; {line!r} was given."
            )
        self.selected = None if line is None else int(line)
        self._refresh()
        return self

    def cut(self, at: ArrayLike) -> Inspector:
        """Split the line at a position; its longer part keeps the number."""
        return self._corrected("cut", partial(corrections.with_cut, self.lines), at)

    def join(self, first: ArrayLike, second: ArrayLike) -> Inspector:
        """Join the two ends at some positions, along the cores between them."""
        join = partial(corrections.with_join, self.lines, self._evidence.cores)
        return self._corrected("join", join, first, second)

    def extend(self, end: ArrayLike, to: ArrayLike) -> Inspector:
        """Continue a line from its `end` to a position, along the cores and at their depths."""
        extend = partial(corrections.with_extension, self.lines, self._evidence.cores)
        return self._corrected("extend", extend, end, to)

    def draw(self, start: ArrayLike, end: ArrayLike) -> Inspector:
        """Add the line that the scan shows between two positions; warn if its depth is unsure."""
        deleted = [
            corrections.traces_of(lines)[corrections.point_at(lines, at)[0]]
            for lines, at in self._uses_of("delete")
        ]
        draw = partial(corrections.with_drawn_line, self.lines, self._evidence.cores)
        return self._corrected("draw", partial(draw, deleted=deleted), start, end)

    def delete(self, at: ArrayLike) -> Inspector:
        """Delete the line at a position."""
        return self._corrected("delete", partial(corrections.without_line, self.lines), at)

    def drag(self, at: ArrayLike, to: ArrayLike) -> Inspector:
        """Move the point at a position to the depth of another, and its neighbours with it."""
        drag = partial(corrections.with_dragged_point, self.lines, self._evidence.cores)
        return self._corrected("drag", drag, at, to)

    def refine(self, show_progressbar: bool | None = None) -> Inspector:
        """Fit the lines to the scan, as ``s.refine(lines)`` does."""
        if self._file is not None:
            self._file.check_unchanged()  # before the fit, which takes long
        show = self._show_progressbar if show_progressbar is None else show_progressbar
        return self._changed("refine", self._scan.refine(self.lines, self._foil, show))

    def _corrected(
        self, tool: str, correct: Callable[..., DislocationNetwork], *positions: ArrayLike
    ) -> Inspector:
        """Apply a correction at some positions, and select the line that it has changed."""
        checked = [_checked_position(position) for position in positions]
        log = WarningLog()
        lines = log.added_to(correct(*checked), "edit")
        self.selected = None if tool == "delete" else _first_changed(self.lines, lines)
        return self._changed(tool, lines, *checked)

    def _assemble(self) -> Any:
        self._panel = Panel(self)
        self._status = self._panel.status
        return self._panel.widget

    def _refresh(self) -> None:
        if self.selected is not None and self.selected >= self.lines.n_lines:
            self.selected = None
        if self._panel is not None:
            self._panel.refresh()
        self._update_copies_later()

    @plain_style
    def _picture(self) -> bytes:
        """Return the whole image with the lines, beside the section along the selected one."""
        figure = new_figure(9.0, 4.2, dpi=90, layout="constrained")
        image, section = figure.subplots(1, 2)
        lines, traces = self.lines, corrections.traces_of(self.lines)
        plot_overlay(lines, image, OKABE_ITO["orange"], True, self._evidence.image(None, None))
        if self.selected is None:
            section.set_axis_off()
        else:
            path = traces[self.selected].points[:, :2] / lines.view_geometry.scan_step
            image.plot(*path.T, color=SELECTED, lw=2)
            draw_section(section, self._evidence.cores, traces, self.selected, lines.units)
            section.set_box_aspect(0.65)
        return png_of(figure, compress_level=3)


def _checked_position(position: ArrayLike) -> np.ndarray:
    values = checks.number_array(position, "A position")
    if values.shape not in ((2,), (3,)) or not np.isfinite(values).all():
        raise ValueError(f"A position is (x, y) or (x, y, z) in the scan; {position!r} was given.")
    return values.astype(float)


def _first_changed(before: DislocationNetwork, after: DislocationNetwork) -> int | None:
    """Return the number of the first line that is new, and was not merely renumbered."""
    old = {line.tobytes() for line in before.lines}
    return next((n for n, line in enumerate(after.lines) if line.tobytes() not in old), None)
