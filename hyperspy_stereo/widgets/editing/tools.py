"""The tools of the editors, and their buttons."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

import ipywidgets as widgets

from hyperspy_stereo.widgets.view3d import rigid

ANY_NUMBER = -1  # of positions, as for a polygon
# Those that are not the names of their tools:
LABELS = {"confirm_fault": "Fault", "set_name": "Name", "delete_loop": "No loop"}


class Tool(NamedTuple):
    """How a correction is made with the mouse, and how many positions it takes."""

    hint: str
    n_positions: int

    def takes(self, n_positions: int) -> bool:
        """Return whether a correction with so many positions can be one of this tool."""
        is_free = self.n_positions == ANY_NUMBER
        return n_positions > 0 if is_free else n_positions == self.n_positions


POLYGON_TOOLS = {
    "keep": Tool("Click the corners of the area to keep, then the first one again.", ANY_NUMBER),
    "exclude": Tool("Click the corners of an area to exclude, then the first again.", ANY_NUMBER),
}


def make_button(label: str, action: Callable[[], object], width: int, **traits: Any) -> Any:
    """Return a button of a width in px that calls an action."""
    button = widgets.Button(description=label, layout=rigid(width), **traits)
    button.on_click(lambda _: action())
    return button


def make_tool_buttons(
    hints: Mapping[str, str], on_choice: Callable[[Any], None], width: int, **traits: Any
) -> Any:
    """Return a button of a width in px for each tool, whose name is their `value`."""
    buttons = widgets.ToggleButtons(
        options=[(LABELS.get(name, name.capitalize()), name) for name in hints],
        tooltips=list(hints.values()),
        style={"button_width": f"{width}px"},
        **traits,
    )
    buttons.observe(on_choice, "value")
    return buttons.add_class("stereo-tools")
