"""The base of all editors: their history and code, their clicks and keys, and a lasting copy."""

from __future__ import annotations

import base64
import inspect
from collections.abc import Callable, Mapping, Sequence
from functools import wraps
from html import escape
from math import dist
from threading import RLock
from time import monotonic
from typing import Any, ClassVar, NamedTuple, Self

import ipywidgets as widgets
import numpy as np
from IPython.display import DisplayHandle, display

from hyperspy_stereo.runtime.doubts import Doubt, collect_doubts, report_doubts
from hyperspy_stereo.runtime.warning_classes import (
    AlignmentWarning,
    CalibrationWarning,
    ImageQualityWarning,
)
from hyperspy_stereo.widgets.canvas import Latest
from hyperspy_stereo.widgets.cell_output import (
    AGAIN,
    COPY,
    PICTURE,
    LastingPanel,
    in_red,
    running_cell,
)
from hyperspy_stereo.widgets.editing.edit_file import Edit, EditFile
from hyperspy_stereo.widgets.editing.keys import Keys
from hyperspy_stereo.widgets.editing.tools import ANY_NUMBER, POLYGON_TOOLS, Tool, make_button

COPY_PAUSE_SECONDS = 0.7  # after the last correction, before the copy is drawn anew
DOUBLE_CLICK_SECONDS = 0.35
SAME_CLICK_PX = 7.0  # on the screen, within which a click closes a polygon or ends a line
SHOWN_WARNINGS = (ImageQualityWarning, CalibrationWarning)
KEYS = "Z undoes, Y redoes, Escape discards an open polygon, and H hides the lines"


class Step(NamedTuple):
    """An edit in code and words, the state before it, and that after the last one by hand."""

    edit: Edit
    description: str
    before: Any
    by_hand_before: Any


class Code(str):
    """Code that a notebook shows as it is, and not as a quoted string."""

    def _repr_pretty_(self, printer: Any, cycle: bool) -> None:
        printer.text(str(self))


def _skip_if_taken_up(tool: Callable[..., Any]) -> Callable[..., Any]:
    """Let a notebook that runs again repeat no correction that its file has brought already."""
    signature = inspect.signature(tool)

    @wraps(tool)
    def correct(self: CorrectionPanel, *args: Any, **kwargs: Any) -> Any:
        takes_any_number = self._tools[tool.__name__].n_positions == ANY_NUMBER
        if takes_any_number and len(args) == 1 and np.ndim(args[0]) == 2:  # positions as one list
            args = tuple(args[0])
        arguments = signature.bind(self, *args, **kwargs).args[1:]
        for edit in self._taken_up:
            # A step without positions, such as a fit, is meant anew if others have followed it.
            is_due = edit.positions or edit is self._taken_up[0] or edit is self._taken_up[-1]
            if is_due and edit.is_call(tool.__name__, arguments):
                self._taken_up.remove(edit)
                return self
        return tool(self, *args, **kwargs)

    return correct


class CorrectionPanel(LastingPanel):
    """Base of the panels that correct lines. Each of its `_tools` is a method of that name."""

    _tools: ClassVar[Mapping[str, Tool]] = {}
    _status: Any  # the line of text beside the widgets
    _state: Any  # all that a correction changes
    _canvas: Any  # on which the user clicks

    def __init_subclass__(cls) -> None:
        for name in cls._tools.keys() & vars(cls).keys():
            setattr(cls, name, _skip_if_taken_up(vars(cls)[name]))

    def __init__(self, start: Any, maker: str) -> None:
        self._maker = maker
        self._file: Any = None  # in which the corrections are kept
        self._edits: list[Edit] = []
        self._made: list[Step] = []  # the edits that this editor has carried out itself
        self._undone: list[tuple[Step, Any]] = []  # each with the state after it
        self._unused: list[Edit] = []  # of the file: they stay in it, though they fit no line now
        self._taken_up: list[Edit] = []  # of the file, and not yet met again in a script
        self._state = self._corrected_by_hand = start
        self._outcome = ""  # of the last call, for the status line
        self._clicks: list[Any] = []  # that wait for a further one
        self._last_click: tuple[Any, float] = None, 0.0  # that has made a correction, and when
        self._takes_input = True  # from the mouse and the keys; not after a study has gone on
        self._copies: list[DisplayHandle] = []
        self._later = Latest()
        self._in_use = RLock()  # JupyterLab may deliver a click while another is at work

    def undo(self) -> Self:
        """Undo the last correction."""
        if not self._edits:
            raise ValueError("There is nothing to undo.")
        self._keep(self._edits[:-1], self._made[-1].by_hand_before)
        step = self._made.pop()
        self._undone.append((step, self._state))
        self._taken_up = [edit for edit in self._taken_up if edit != step.edit]
        self._outcome = f"Undone: {step.description}"
        self._state = self._revive(step.before)
        self._show_undone(step.edit)
        return self

    def redo(self) -> Self:
        """Make the correction again that was undone last."""
        if not self._undone:
            raise ValueError("There is nothing to redo.")
        step, state = self._undone[-1]
        self._go_on(step.edit, step.description, self._revive(state))
        self._undone.pop()
        self._refresh()
        return self

    @property
    def history(self) -> list[str]:
        """The calls made so far."""
        return [edit.code for edit in self._edits]

    @property
    def code(self) -> str:
        """Code that opens the editor on its file, if it has one, and repeats the corrections."""
        call = self._maker
        if self._file is not None:
            separator = "" if call.endswith("()") else ", "
            call = f"{call.removesuffix(')')}{separator}path={self._file.given_path!r})"
        return Code("\n".join([f"editor = {call}", *self._script()]))

    def _script(self) -> list[str]:
        """Return the calls that lead from the given lines to the present ones."""
        return self.history

    def _revive(self, state: Any) -> Any:
        """Return an earlier state with what the user has set since, other than by a step."""
        return state

    def _go_on(self, edit: Edit, description: str, state: Any) -> None:
        """Make a step; it is written first, so that one which is shown is never lost."""
        step = Step(edit, description, self._state, self._corrected_by_hand)
        self._keep([*self._edits, edit], state if edit.positions else self._corrected_by_hand)
        self._made.append(step)
        self._taken_up = [each for each in self._taken_up if each.positions]
        self._outcome = description
        self._state = state

    def _keep(self, edits: list[Edit], by_hand: Any) -> None:
        """Take some edits as the present ones; a subclass writes them to its file before."""
        self._edits, self._corrected_by_hand = edits, by_hand

    def _check_tools(self, edits: Sequence[Edit], file: EditFile) -> None:
        for edit in edits:
            tool = self._tools.get(edit.tool)
            if tool is None or not tool.takes(len(edit.positions)):
                raise ValueError(f"{file.path.name} contains {edit.code}, which is no correction.")

    def _repeat(self, edits: Sequence[Edit]) -> list[str]:
        """Make some steps; set aside those that are refused, and return why they were."""
        refusals = []
        for number, edit in enumerate(edits):
            try:
                self._carry_out(edit)
            except ValueError as refusal:
                refusals.append(str(refusal))
                if not edit.positions:  # all later positions mean the lines that it would give
                    self._unused += edits[number:]
                    break
                self._unused.append(edit)
        return refusals

    def _carry_out(self, edit: Edit) -> None:
        getattr(self, edit.tool)(*edit.positions, *edit.arguments)

    def _adopt(self, file: EditFile, doubt: str, refusals: Sequence[str]) -> list[Doubt]:
        """Write further steps to a file whose steps were repeated; report and return its doubts."""
        texts = [doubt] if doubt else []
        if self._unused:
            codes = ", ".join(edit.code for edit in self._unused)
            fact = f"Not applied, but kept in {file.path.name}: {codes}."
            texts.append(" ".join([fact, *dict.fromkeys(refusals)]))
        doubts = [Doubt(text, AlignmentWarning) for text in texts]
        report_doubts(doubts)
        self._file, self._taken_up = file, list(self._edits)
        return doubts

    def _show_undone(self, edit: Edit) -> None:
        self._refresh()

    def _show_clicks(self) -> None:
        self._refresh()

    def _toggle_overlay(self) -> None:
        self._canvas.toggle_overlay()

    def _click(self, position: tuple[float, float]) -> None:
        """Use the chosen tool at a position of the image."""
        raise NotImplementedError

    def _add_click(self, name: str, position: Any, screen_pixel: float = 0.0) -> None:
        """Give a tool a position, and make its correction once it has all that it takes."""
        tool, ends = self._tools[name], self._clicks[-1:]
        ends += self._clicks[:1] if name in POLYGON_TOOLS else []
        is_closing = tool.n_positions == ANY_NUMBER and any(
            dist(position, end) <= SAME_CLICK_PX * screen_pixel for end in ends
        )
        self._clicks += [] if is_closing else [position]
        if is_closing or len(self._clicks) == tool.n_positions:
            positions, self._clicks = self._clicks, []
            self._use_tool(name, positions)
        else:
            self._show_clicks()
            self._status.value = f"Point {len(self._clicks)} is set. {tool.hint}"

    def _use_tool(self, name: str, clicks: list[Any]) -> None:
        self._try(getattr(self, name), *clicks)

    def _click_once(self, position: tuple[float, float]) -> None:
        """Pass a click on, unless it is the second of a double click that has made a correction."""
        last_position, last_time = self._last_click
        if position == last_position and monotonic() - last_time < DOUBLE_CLICK_SECONDS:
            return
        n_edits = len(self._edits)
        self._click(position)
        if len(self._edits) > n_edits:
            self._last_click = position, monotonic()

    def _press_undo(self) -> None:
        """Take back the last click of an open polygon or line, or else the last correction."""
        if not self._clicks:
            self._try(self.undo)
            return
        self._clicks.pop()
        self._show_clicks()
        self._status.value = f"Point {len(self._clicks) + 1} is taken back."

    def _press_key(self, key: str) -> None:
        if key == "z":
            self._press_undo()
        elif key == "y":
            self._try(self.redo)
        elif key == "h":
            self._toggle_overlay()
        elif key == "escape" and self._clicks:
            self._clicks.clear()
            self._show_clicks()
            self._status.value = "The points are discarded."

    def _assemble(self) -> Any:
        box = self._build_widgets()
        box.children += (Keys(self._press_key),)
        return box.add_class("stereo-keys")

    def _build_widgets(self) -> widgets.VBox:
        raise NotImplementedError

    def _describe_state(self) -> str:
        """Return what the status line says after a correction."""
        raise NotImplementedError

    def _refresh(self) -> None:
        """Draw the lines as they are now."""
        raise NotImplementedError

    def _try(self, correct: Callable[..., Any], *positions: Any) -> None:
        """Apply a correction; errors go to the status line, where the user sees them."""
        if not self._takes_input:
            return
        self._outcome, self._last_click = "", (None, 0.0)
        # A click is always meant anew, but a script that runs after it must still be recognised.
        taken_up, self._taken_up = self._taken_up, []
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
        finally:
            self._taken_up = [edit for edit in taken_up if edit.positions and edit in self._edits]

    def _history_buttons(self, width: int) -> list[widgets.Button]:
        """Return the buttons for undo and redo; their width is in px."""
        return [
            make_button("Undo", self._press_undo, width, icon="undo", tooltip=KEYS),
            make_button("Redo", lambda: self._try(self.redo), width, icon="redo", tooltip=KEYS),
        ]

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
