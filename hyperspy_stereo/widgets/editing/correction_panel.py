"""What all editors share in a notebook: the status line, undo and redo, and a lasting copy."""

from __future__ import annotations

import base64
from collections.abc import Callable
from html import escape
from threading import RLock
from typing import Any, NamedTuple

import ipywidgets as widgets
from IPython.display import DisplayHandle, display

from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.widgets.canvas import Latest
from hyperspy_stereo.widgets.cell_output import (
    AGAIN,
    COPY,
    PICTURE,
    LastingPanel,
    in_red,
    running_cell,
)
from hyperspy_stereo.widgets.view3d import rigid

COPY_PAUSE_SECONDS = 0.7  # after the last correction, before the copy is drawn anew
ANY_NUMBER = -1  # of positions, as for a polygon
SHOWN_WARNINGS = (ImageQualityWarning, CalibrationWarning)


class Tool(NamedTuple):
    """How a correction is made with the mouse, and how many positions it takes."""

    hint: str
    n_positions: int

    def takes(self, n_positions: int) -> bool:
        """Return whether a correction with so many positions can be one of this tool."""
        return (
            n_positions > 0 if self.n_positions == ANY_NUMBER else n_positions == self.n_positions
        )


class CorrectionPanel(LastingPanel):
    """Base of the panels that correct lines; they have `undo`, `redo`, `history` and `code`."""

    _status: Any  # the line of text beside the widgets
    _file: Any  # in which the corrections are kept, if any
    undo: Callable[..., Any]
    redo: Callable[..., Any]
    history: Any
    code: Any

    def __init__(self) -> None:
        self._outcome = ""  # of the last call, for the status line
        self._copies: list[DisplayHandle] = []
        self._later = Latest()
        self._in_use = RLock()  # JupyterLab may deliver a click while another is at work

    def _describe_state(self) -> str:
        """Return what the status line says after a correction."""
        raise NotImplementedError

    def _refresh(self) -> None:
        """Draw the lines as they are now."""
        raise NotImplementedError

    def _try(self, correct: Callable[..., Any], *positions: Any) -> None:
        """Apply a correction; errors go to the status line, where the user sees them."""
        self._outcome = ""
        try:
            with self._in_use, collect_doubts() as caught:
                correct(*positions)
        except (ValueError, OSError) as error:
            self._refresh()
            self._status.value = in_red(error)
        else:
            # The last warning comes first, as it judges the finished result.
            shown = [each.text for each in caught[::-1] if each.category in SHOWN_WARNINGS]
            doubts = list(dict.fromkeys(map(in_red, shown)))
            if len(doubts) > 1:
                doubts.insert(0, f"<b>{len(doubts)} warnings:</b>")
            self._status.value = " ".join([*doubts, escape(self._describe_state())])

    def _history_buttons(self, width: int) -> list[widgets.Button]:
        """Return the buttons for undo and redo; their width is in px."""
        buttons = []
        for name, action in (("undo", self.undo), ("redo", self.redo)):
            buttons.append(widgets.Button(description=name.capitalize(), icon=name))
            buttons[-1].layout = rigid(width)
            buttons[-1].on_click(lambda _, action=action: self._try(action))
        return buttons

    def show(self) -> None:
        """Show the editor, and a copy for the saved notebook that follows the corrections."""
        self._shown_in = running_cell()
        self._copies.append(display(self._copy(), raw=True, display_id=True))
        display(self.widget._repr_mimebundle_() | {"text/plain": repr(self)}, raw=True)

    def _copy(self) -> dict[str, str]:
        picture = base64.b64encode(self._picture() or b"").decode("ascii")
        content = PICTURE.format(title=escape(repr(self)), picture=picture)
        if self._file is None and self.history:
            content += f"<p>This code repeats the corrections:</p><pre>{escape(self.code)}</pre>"
        else:
            content += AGAIN
        return {"text/html": COPY.format(figure="panel", content=content), "text/plain": ""}

    def _update_copies_later(self) -> None:
        if self._copies:
            self._later.after_pause(self._update_copies, COPY_PAUSE_SECONDS)

    def _update_copies(self) -> None:
        copy = self._copy()
        for handle in filter(None, self._copies):
            handle.update(copy, raw=True)
