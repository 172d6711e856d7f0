"""What the editors of pairs and of scans share: corrections that are listed, saved and undone."""

from __future__ import annotations

import base64
import warnings
from collections.abc import Callable, Mapping
from html import escape
from typing import Any, ClassVar, NamedTuple, TypeVar

import numpy as np
from IPython.display import DisplayHandle, display
from numpy.typing import ArrayLike

from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.warning_classes import (
    AlignmentWarning,
    CalibrationWarning,
    ImageQualityWarning,
    WarningLog,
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
from hyperspy_stereo.widgets.edit_file import Edit, EditFile

AnyEditor = TypeVar("AnyEditor", bound="Editor")
COPY_PAUSE_SECONDS = 0.7  # after the last correction, before the copy is drawn anew
SHOWN_WARNINGS = (ImageQualityWarning, CalibrationWarning)


class Tool(NamedTuple):
    """How a correction is made with the mouse, and how many positions it takes."""

    hint: str
    n_positions: int


class Editor(LastingPanel):
    """Base of the panels that correct lines. Each of its `_tools` is a method of that name."""

    _tools: ClassVar[Mapping[str, Tool]]
    _status: Any  # the line of text below the widgets

    def __init__(self, lines: DislocationNetwork, maker: str) -> None:
        self.lines = lines
        self._maker = maker
        self._edits: list[Edit] = []
        self._unused: list[Edit] = []  # of the file: they stay in it, though they fit no line now
        self._before: list[DislocationNetwork] = []  # each of the edits
        self._file: EditFile | None = None
        self._copies: list[DisplayHandle] = []
        self._later = Latest()

    def _take_up(self, file: EditFile) -> None:
        """Repeat the corrections of a file, and write to it from then on."""
        edits, is_same_image = file.read()
        for edit in edits:
            if len(edit.positions) != self._tools.get(edit.tool, Tool("", -1)).n_positions:
                raise ValueError(f"{file.path.name} contains {edit.code}, which is no correction.")
            try:
                getattr(self, edit.tool)(*edit.positions)
            except ValueError:
                self._unused.append(edit)
        problems = [] if is_same_image else ["were made on another image, or before it was changed"]
        if self._unused:
            problems.append(
                f"include {len(self._unused)} that fit no line now, and stay in the file"
            )
        log = WarningLog()
        if problems:
            warnings.warn(
                f"The corrections in {file.path.name} {'; they '.join(problems)}. Check the "
                f"result, or give each {file.source} a file of its own.",
                AlignmentWarning,
                stacklevel=5,
            )
        if problems or edits:
            log.added_to(self.lines, "edit")
        self._file = file
        if not edits:
            file.write([])  # a folder that cannot be written shows now, and not after the work

    def undo(self: AnyEditor) -> AnyEditor:
        """Undo the last correction."""
        if not self._before:
            raise ValueError("There is nothing to undo.")
        self._keep(self._edits[:-1])
        self.lines = self._before.pop()
        self._refresh()
        return self

    def _changed(
        self: AnyEditor, tool: str, lines: DislocationNetwork, *positions: ArrayLike
    ) -> AnyEditor:
        """Go on with the `lines` that a tool has made."""
        edit = Edit(tool, tuple(tuple(np.asarray(each, float).tolist()) for each in positions))
        self._keep([*self._edits, edit])
        if positions:  # a step without any is not made by hand, and has a record of its own
            lines.note_edit(edit.code)
        self._before.append(self.lines)
        self.lines = lines
        self._refresh()
        return self

    def _keep(self, edits: list[Edit]) -> None:
        """Write the corrections first: one that is shown is then never lost."""
        if self._file is not None:
            self._file.write([*edits, *self._unused])
        self._edits = edits

    def _uses_of(self, tool: str) -> list[tuple[DislocationNetwork, np.ndarray]]:
        """Return for each use of a tool the lines before it, and its first position."""
        steps = zip(self._before, self._edits, strict=True)
        return [(lines, np.array(edit.positions[0])) for lines, edit in steps if edit.tool == tool]

    @property
    def history(self) -> list[str]:
        """The calls made so far."""
        return [edit.code for edit in self._edits]

    @property
    def code(self) -> str:
        """Code that repeats the corrections."""
        return "\n".join([f"editor = {self._maker}", *self.history])

    def _refresh(self) -> None:
        """Draw the lines as they are now."""
        raise NotImplementedError

    def _try(self, correct: Callable[..., Any], *positions: Any) -> None:
        """Apply a correction; errors go to the status line, where the user sees them."""
        try:
            with warnings.catch_warnings(record=True) as caught:
                for category in SHOWN_WARNINGS:
                    warnings.simplefilter("always", category)
                correct(*positions)
        except (ValueError, OSError) as error:
            self._refresh()
            self._status.value = in_red(error)
        else:
            last = f"<code>{escape(self.history[-1])}</code>" if self.history else "as detected"
            doubts = [in_red(each.message) for each in caught if each.category in SHOWN_WARNINGS]
            self._status.value = "<br>".join([f"{self.lines.n_lines} lines; {last}", *doubts])

    def show(self) -> None:
        """Show the editor, and a copy for the saved notebook that follows the corrections."""
        self._shown_in = running_cell()
        self._copies.append(display(self._copy(), raw=True, display_id=True))
        display(self.widget._repr_mimebundle_() | {"text/plain": repr(self)}, raw=True)

    def _copy(self) -> dict[str, str]:
        picture = base64.b64encode(self._picture() or b"").decode("ascii")
        content = PICTURE.format(title=escape(repr(self)), picture=picture)
        if self._file is None and self._edits:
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

    def __repr__(self) -> str:
        name = type(self).__name__
        return f"<{name}: {self.lines.n_lines} lines, {len(self.history)} corrections>"
