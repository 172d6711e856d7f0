"""One editor that steps through the images of a study."""

from __future__ import annotations

from collections.abc import Sequence
from html import escape
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets

from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.widgets.cell_output import LastingPanel, prepare_for_mouse
from hyperspy_stereo.widgets.editing.tools import make_button

if TYPE_CHECKING:
    from hyperspy_stereo.series.study.result import Study


class StudyEditor(LastingPanel):
    """What `Study.edit` returns. Its `editor` is the `MicrographEditor` of the image `name`."""

    def __init__(self, study: Study, names: Sequence[str]) -> None:
        self._study, self._names = study, list(names)
        self._density = widgets.HTML()
        self._chosen = widgets.Dropdown(options=self._names, layout={"width": "220px"})
        self._chosen.observe(lambda change: self._open(change["new"]), "value")
        self._box = widgets.VBox()
        self.name = ""
        self.editor: Any = None
        self._open(self._names[0])

    def show_image(self, name: str) -> Any:
        """Go to the image of a name, and return its editor."""
        if name not in self._names:
            raise ValueError(f"{name!r} is not among the images {', '.join(self._names)}.")
        self._chosen.value = name
        return self.editor

    def _open(self, name: str) -> None:
        if self.editor is not None:
            self._study._update(self.name, self.editor, is_final=True)
        self._density.value = "Opening …"
        with collect_doubts():  # the study has them
            self.name, self.editor = name, self._study._open_editor(name)
        self.editor._on_change = self._follow
        self._follow()
        if self._widget is not None:
            self._assemble()

    def _follow(self) -> None:
        text = self._study._update(self.name, self.editor, is_final=False)
        number = self._names.index(self.name) + 1
        self._density.value = f"Image {number} of {len(self._names)}. {escape(text)}"

    def _step(self, offset: int) -> None:
        self._chosen.index = (self._chosen.index + offset) % len(self._names)

    def _confirm(self) -> None:
        if not self.editor.lines.is_checked:
            self.editor._try(self.editor.confirm)
        self._step(1)

    def _assemble(self) -> Any:
        bar = [make_button("Back (B)", lambda: self._step(-1), 90), self._chosen]
        bar += [make_button("Skip (S)", lambda: self._step(1), 90)]
        bar += [make_button("Checked, next (N)", self._confirm, 150, button_style="primary")]
        self._box.children = widgets.HBox(bar), self._density, self.editor.widget
        self.editor.widget.remove_class("stereo-keys")  # this box keeps the focus instead
        prepare_for_mouse(self._box)
        return self._box.add_class("stereo-keys")

    def _picture(self) -> bytes:
        return self.editor._picture()

    def __repr__(self) -> str:
        return f"<StudyEditor of {len(self._names)} images, at {self.name}>"
