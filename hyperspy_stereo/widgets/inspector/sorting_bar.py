"""The second row of tools of a series, which sort its lines: marks, polygons and names."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets
import numpy as np

from hyperspy_stereo.lines.record.labels import list_named_lines, names_of
from hyperspy_stereo.series.by_hand.restoring import list_fault_outlines
from hyperspy_stereo.widgets.editing.tools import make_button, make_tool_buttons
from hyperspy_stereo.widgets.view3d import rigid

if TYPE_CHECKING:
    from hyperspy_stereo.widgets.inspector.series_inspector import SeriesInspector

TOOLS = ("reject", "accept", "keep", "exclude", "confirm_fault", "set_name")
TOOL_PX = 62


class SortingBar:
    """Tools, the name of the selected line, and the switch to the questions.

    `position_of` returns a position on the line of an index.
    """

    def __init__(
        self,
        inspector: SeriesInspector,
        position_of: Callable[[int], np.ndarray],
        on_tool: Callable[[Any], None],
    ) -> None:
        self._inspector, self._position_of = inspector, position_of
        self._is_updating = False
        tools = list(TOOLS) if inspector._has_images else ["set_name"]
        if inspector._has_images and not list_fault_outlines(inspector._start, 0):
            tools.remove("confirm_fault")
        self.hints = {tool: inspector._tools[tool].hint for tool in tools}
        self.tool = make_tool_buttons(self.hints, on_tool, TOOL_PX, value=None)
        self.name = widgets.Text(placeholder="name", continuous_update=False, layout=rigid(64))
        self.name.tooltip = "The name of the selected line, for tables and figures"
        self.name.observe(self._rename, "value")
        hint = "Delete all lines that have no name"
        self.only_named = make_button("Only named", self._keep_named, 96, tooltip=hint)
        self.asks = widgets.ToggleButton(button_style="info", layout=rigid(130))
        self.asks.tooltip = "Judge by eye what the images leave open; click again for the lines"
        self.widget = widgets.HBox([self.tool, self.name, self.only_named, self.asks])

    def refresh(self, n_questions: int) -> None:
        """Show the name of the selected line, and the number of open questions."""
        lines, selected = self._inspector.lines, self._inspector.selected
        self._is_updating = True
        self.name.value = "" if selected is None else names_of(lines)[selected]
        self._is_updating = False
        self.name.disabled = selected is None
        self.only_named.disabled = not 0 < len(list_named_lines(lines)) < lines.n_lines
        self.asks.description = f"Questions ({n_questions})"

    def _rename(self, change: dict[str, Any]) -> None:
        inspector = self._inspector
        if not self._is_updating and inspector.selected is not None:
            position = self._position_of(inspector.selected)
            inspector._try(inspector.set_name, position, change["new"].strip())

    def _keep_named(self) -> None:
        positions = map(self._position_of, list_named_lines(self._inspector.lines))
        self._inspector._try(self._inspector.keep_only, *positions)
