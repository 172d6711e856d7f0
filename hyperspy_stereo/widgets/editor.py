"""What the inspectors of pairs, scans and series share: the panel, and corrections in a file."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Self

import numpy as np
from matplotlib.collections import LineCollection
from numpy.typing import ArrayLike

from hyperspy_stereo.engines.light_field.by_hand.corrections import traces_of
from hyperspy_stereo.engines.light_field.by_hand.picking import point_at
from hyperspy_stereo.lines.record.stored_lines import are_same_lines, with_typed_thickness
from hyperspy_stereo.lines.series.depthless import has_depths
from hyperspy_stereo.lines.series.names import name_recording
from hyperspy_stereo.plotting.annotated.colouring import line_scale
from hyperspy_stereo.plotting.annotated.labels import MAX_NUMBERED_LINES
from hyperspy_stereo.plotting.annotated.lines import plot_overlay
from hyperspy_stereo.plotting.style import OKABE_ITO, SELECTED, new_figure, plain_style, png_of
from hyperspy_stereo.runtime.doubt_records import add_doubts
from hyperspy_stereo.series.by_hand.scan_evidence import Evidence
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.widgets.editing.correction_panel import CorrectionPanel
from hyperspy_stereo.widgets.editing.edit_file import Corrections, Edit, EditFile, as_plain
from hyperspy_stereo.widgets.inspector.image_pane import move_image
from hyperspy_stereo.widgets.inspector.panel import Panel
from hyperspy_stereo.widgets.inspector.section import draw_section
from hyperspy_stereo.widgets.inspector.series_images import ImageEvidence
from hyperspy_stereo.widgets.inspector.wording import describe_count


class Editor(CorrectionPanel):
    """Base of the panels that correct a network, whose `lines` are their state."""

    lines: DislocationNetwork
    _position_unit = 1.0  # of the positions that the tools take, in the unit of the lines
    _can_sort = False  # whether it has marks, names and questions
    _why_not_refined = ""  # if no lines can be refined on these recordings

    def __init__(self, lines: DislocationNetwork, maker: str, scan_index: int = 0) -> None:
        super().__init__(lines, maker)
        self._scan_index = scan_index  # within a series, of the scan that positions are in
        self._start = lines
        # The refinements of one scan are not stored but repeated, so that they follow the crystal.
        self._fits: dict[int, DislocationNetwork] = {}  # as in `Corrections`
        self._n_final = 0  # edits whose result is known only from the file
        self._why_final = ""

    @property
    def _state(self) -> DislocationNetwork:
        return self.lines

    @_state.setter
    def _state(self, lines: DislocationNetwork) -> None:
        self.lines = lines

    def _begin(self, file: EditFile | None, saved: Corrections) -> None:
        """Select the longest line, and repeat the corrections of a file."""
        start = saved.start
        self._last_seen: tuple[DislocationNetwork, DislocationNetwork] | None = None
        self._panel: Panel | None = None
        self._in_copies = start
        self.selected = int(start.line_lengths.argmax()) if start.n_lines else None
        if file is not None:
            self._take_up(file, saved)

    @property
    def _evidence(self) -> Evidence | ImageEvidence | ImageEvidence[None]:
        raise NotImplementedError

    @property
    def _seen(self) -> DislocationNetwork:
        """The lines in the frame of the scan, the image or the view that is shown."""
        if self._last_seen is None or self._last_seen[0] is not self.lines:
            self._last_seen = self.lines, self._in_this_scan(self.lines)
        return self._last_seen[1]

    def _in_this_scan(self, lines: DislocationNetwork) -> DislocationNetwork:
        raise NotImplementedError

    def select(self, line: int | None) -> Self:
        """Show the line of an index in all panes; None shows none."""
        if line is not None and line not in range(self.lines.n_lines):
            raise ValueError(
                f"There are {self.lines.n_lines} lines, numbered from 0; {line!r} was given."
            )
        with self._in_use:
            self.selected = None if line is None else int(line)
            self._refresh()
        return self

    def _take_up(self, file: EditFile, saved: Corrections) -> None:
        """Go on with the corrections of a file."""
        self._check_tools([*saved.edits, *saved.later], file)
        self._fits = dict(saved.fits)
        if saved.corrected is None:
            refusals = self._repeat(saved.edits)
        else:
            self._restore(saved.edits, saved.corrected)
            # Positions that have once fitted no line would now mean another one.
            self._unused = [edit for edit in saved.later if edit.positions]
            refusals = self._repeat([edit for edit in saved.later if not edit.positions])
        add_doubts(self.lines, "edit", self._adopt(file, saved.doubt, refusals))
        self._fits = {n: each for n, each in self._fits.items() if n < len(self._edits)}
        if not saved.edits and not saved.later:
            self._keep([], self._start)

    def _revive(self, state: DislocationNetwork) -> DislocationNetwork:
        return with_typed_thickness(state, self.lines)

    @property
    def _scan_indices(self) -> Sequence[int]:
        """The scans of a series on which this editor can make corrections."""
        return [self._scan_index]

    def _restore(self, edits: Sequence[Edit], corrected: DislocationNetwork) -> None:
        """Arrive at the `corrected` lines, if possible by their steps, which can then be undone."""
        if any(edit.scan not in self._scan_indices for edit in edits):
            refusals = ["Some were made on another scan of the series."]
        else:
            refusals = self._repeat(edits)
        self._unused = []
        if not refusals and are_same_lines(self.lines, corrected):
            return
        self._edits = list(edits)
        self.lines = self._corrected_by_hand = corrected
        self._n_final = len(edits)
        self._why_final = refusals[0] if refusals else "They give other lines than they did."
        self._refresh()

    def undo(self) -> Self:
        """Undo the last correction."""
        if 0 < len(self._edits) == self._n_final:
            raise ValueError(
                "These lines are those of the file. Its steps cannot be undone, because they "
                f"cannot be repeated. {self._why_final}"
            )
        super().undo()
        self._fits.pop(len(self._edits), None)
        return self

    def _changed(
        self,
        tool: str,
        lines: DislocationNetwork,
        *positions: ArrayLike,
        **details: Any,
    ) -> Self:
        """Go on with the `lines` that a tool has made; the `details` are those of its `Edit`."""
        edit = Edit(tool, as_plain(positions), self._scan_index, **details)
        if positions:  # a step without any is not made by hand, and has a record of its own
            where = f" on {name_recording(lines, edit.scan)}" if edit.scan else ""
            lines.note_edit(edit.code + where)
        elif edit in self._unused:
            self._unused.remove(edit)
        self._go_on(edit, self._describe(edit, lines), lines)
        self._undone = []
        self._refresh()
        return self

    def _describe(self, edit: Edit, lines: DislocationNetwork) -> str:
        """Return what the status line says of an edit that leads to some `lines`."""
        return describe_count(edit, self.lines, lines)

    def _go_on(self, edit: Edit, description: str, lines: DislocationNetwork) -> None:
        if not edit.positions and lines.series is not None:
            self._fits[len(self._edits)] = lines
        super()._go_on(edit, description, lines)

    def _keep(self, edits: list[Edit], by_hand: DislocationNetwork) -> None:
        if self._file is not None:
            n_made = max((n for n, edit in enumerate(edits, 1) if edit.positions), default=0)
            later = [*edits[n_made:], *self._unused]
            fits = {
                n: self._fits[n]
                for n, edit in enumerate(edits)
                if n in self._fits and not edit.positions
            }
            self._file.write(Corrections(self._start, edits[:n_made], by_hand, later, fits=fits))
        super()._keep(edits, by_hand)

    def _uses_of(self, tool: str) -> list[tuple[DislocationNetwork, np.ndarray]]:
        """Return for each use of a tool the lines before it, and its first position."""
        on_this_scan = (step for step in self._made if step.edit.scan == self._scan_index)
        uses = (step for step in on_this_scan if step.edit.tool == tool)
        return [(step.before, np.array(step.edit.positions[0])) for step in uses]

    def _describe_state(self) -> str:
        return f"{self.lines.n_lines} lines. {self._outcome}"

    def _build_widgets(self) -> Any:
        self._panel = Panel(self)
        self._status = self._panel.status
        return self._panel.widget

    def _click(self, position: tuple[float, float]) -> None:
        assert self._panel is not None
        self._panel._clicked_image(position)

    def _show_clicks(self) -> None:
        assert self._panel is not None
        self._panel.show_clicks()

    def _toggle_overlay(self) -> None:
        assert self._panel is not None
        self._panel.controls.has_lines.value ^= True

    def _show_undone(self, edit: Edit) -> None:
        """Select the line that the edit was made on, so that its question is asked again."""
        if edit.positions and edit.scan == self._scan_index:
            position = self._position_unit * np.array(edit.positions[0])
            with suppress(ValueError):  # a drawn line or a polygon has left none
                self.selected, _ = point_at(self._seen, position)
        self._refresh()

    def _refresh(self) -> None:
        if self.selected is not None and self.selected >= self.lines.n_lines:
            self.selected = None
        if self._panel is not None:
            self._panel.refresh()
        if self.lines is not self._in_copies:  # a new picture would delay the next selection
            self._in_copies = self.lines
            self._update_copies_later()

    @plain_style
    def _picture(self) -> bytes:
        """Return the whole image with the lines, beside the section along the selected one."""
        figure = new_figure(9.0, 4.2, dpi=90, layout="constrained")
        image, section = figure.subplots(1, 2)
        lines, traces = self._seen, traces_of(self._seen)
        colour = OKABE_ITO["orange"]
        is_crowded = lines.n_lines > MAX_NUMBERED_LINES
        annotated = lines.keep(np.zeros(len(lines.points), bool)) if is_crowded else lines
        plot_overlay(annotated, image, colour, True, self._evidence.image(None, None))
        if is_crowded:  # hundreds of labels and arrows would delay the next click by seconds
            paths = lines.split_by_line(lines.points_in_scan[:, :2])
            image.add_collection(LineCollection(paths, color=colour, lw=line_scale(lines.n_lines)))
        move_image(image, self._evidence.corner)
        cores = self._evidence.cores
        if self.selected is None or cores is None or not has_depths(self.lines):
            section.set_axis_off()
        else:
            path = traces[self.selected].points[:, :2] / lines.view_geometry.scan_step
            image.plot(*path.T, color=SELECTED, lw=2)
            draw_section(section, cores, lines, self.selected, self.lines.series is None)
            section.set_box_aspect(0.65)
        return png_of(figure, compress_level=3)

    def __repr__(self) -> str:
        name = type(self).__name__
        return f"<{name}: {self.lines.n_lines} lines, {len(self.history)} corrections>"
