"""The inspector's section: clicks in it point at the selected line, which can be dragged."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import numpy as np

from hyperspy_stereo.engines.light_field.by_hand.corrections import dragged_depths, traces_of
from hyperspy_stereo.engines.light_field.by_hand.drawing import Trace
from hyperspy_stereo.engines.light_field.by_hand.picking import shared_points
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.plotting.style import new_figure, plain_style
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.widgets.canvas import MouseCanvas
from hyperspy_stereo.widgets.editing.editor_canvas import DRAG_PX
from hyperspy_stereo.widgets.inspector.section import draw_section

SIZE_INCH = (4.7, 1.9)
GRAB_PX = 14.0  # on the screen, from the line


class SectionPane(MouseCanvas):
    """The section along one line; positions are x, y and z in the frame and unit of the scan."""

    @plain_style
    def __init__(self, cores: ScanCores, step: float) -> None:
        self._cores, self._step = cores, step
        super().__init__(new_figure(*SIZE_INCH).add_axes((0.125, 0.21, 0.865, 0.78)))
        self._trace: Trace | None = None

    def live(
        self,
        on_click: Callable[[np.ndarray], None],
        on_drag: Callable[[np.ndarray, np.ndarray], None],
    ) -> Any:
        """Return the widget, which reports a clicked point, or a dragged one and its goal."""
        self._on_click, self._on_drag = on_click, on_drag
        return self._connect()

    @plain_style
    def show(self, lines: DislocationNetwork, number: int | None, marks_jumps: bool) -> None:
        """Show the section along the line of an index, or none."""
        # Unlike ax.clear(), this keeps the ticks, which are slow to build.
        for artist in (*self.ax.images, *self.ax.lines, *self.ax.collections, *self.ax.texts):
            artist.remove()
        self.ax.axis("off" if number is None else "on")
        self._trace = None if number is None else traces_of(lines)[number]
        if number is None:
            hint = "Select a line to see its section."
            self.ax.text(0.5, 0.5, hint, ha="center", color="0.4", transform=self.ax.transAxes)
        else:
            self._held = shared_points(lines, number)
            self._curve = draw_section(self.ax, self._cores, lines, number, marks_jumps)
        self._redraw()

    def _find_point(self, press: Any) -> int:
        assert self._trace is not None
        return int(np.abs(arc_length(self._trace.points[:, :2]) - press.xdata).argmin())

    def _moved(self, event: Any) -> None:
        if (press := self._press) is None or self._trace is None or event.inaxes is not self.ax:
            return
        point = self._find_point(press)
        on_screen = self.ax.transData.transform((0, self._trace.points[point, 2]))[1]
        if abs(press.y - on_screen) < GRAB_PX and abs(event.y - press.y) > DRAG_PX:
            self._is_dragging = True
        if self._is_dragging:
            depths = dragged_depths(self._trace, point, event.ydata, self._step, self._held)
            self._curve.set_ydata(depths)
            self._redraw()

    def _released(self, _: Any) -> None:
        press, self._press = self._press, None
        if press is None or press.button != 1 or self._trace is None:
            return
        point = self._find_point(press)
        position = self._trace.points[point]
        if self._is_dragging:
            depth = np.asarray(self._curve.get_ydata())[point]
            self._on_drag(position, np.append(position[:2], depth))
        else:
            self._on_click(position)

    _left = _released
