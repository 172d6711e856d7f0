"""One editor that steps through the images of a study."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from html import escape
from time import monotonic
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets

from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.widgets.cell_output import LastingPanel, in_red, prepare_for_mouse
from hyperspy_stereo.widgets.editing.keys import Keys
from hyperspy_stereo.widgets.editing.tools import make_button

if TYPE_CHECKING:
    from hyperspy_stereo.series.study.result import Study

# Input that was given while an image opened arrives right after it, and was not meant for it.
MIN_SEEN_SECONDS = 0.5
OPEN_POLYGON = "Close the points that you have set, or discard them by Escape."


class StudyEditor(LastingPanel):
    """What `Study.edit` returns. Its `editor` is the `MicrographEditor` of the image `name`."""

    def __init__(self, study: Study, names: Sequence[str]) -> None:
        self._study, self._names = study, list(names)
        self._density = widgets.HTML()
        self._chosen = widgets.Dropdown(layout={"width": "220px"})
        self._chosen.observe(self._choose, "value")
        self._is_labelling = False
        controls = [
            make_button("Back (B)", self._once_seen(lambda: self._step(-1)), 90),
            self._chosen,
            make_button("Skip (S)", self._once_seen(lambda: self._step(1)), 90),
            make_button(
                "Checked, next (N)", self._once_seen(self._confirm), 150, button_style="primary"
            ),
        ]
        self._bar, self._pane = widgets.HBox(controls), widgets.VBox()
        self._shown_at = -MIN_SEEN_SECONDS
        self.name = ""
        self.editor: Any = None
        self._open(self._names[0])

    def show_image(self, name: str) -> Any:
        """Go to the image of a name, and return its editor."""
        if name not in self._names:
            raise ValueError(f"{name!r} is not among the images {', '.join(self._names)}.")
        self._open(name)
        return self.editor

    def _open(self, name: str) -> None:
        if name == self.name:
            return
        with collect_doubts():  # the study has them
            editor = self._study._open_editor(name)
        if self.editor is not None:
            self.editor._takes_input = False
            self._study._keep(self.name, self.editor)
        earlier, self.name, self.editor = self.editor, name, editor
        editor._on_change = lambda: self._follow(name, editor)  # a script may keep this editor
        self._follow(name, editor)
        if self._widget is not None:
            self._show_editor()
            editor._tool.value = earlier._tool.value

    def _follow(self, name: str, editor: Any) -> None:
        self._study._update(name, editor.lines)
        self._describe()

    def _describe(self, problem: object = "") -> None:
        """Show which images are checked, and the density of the present specimen."""
        is_checked = self._study._images.checked[self._names]
        labels = [(f"{'✓ ' * int(is_checked[name])}{name}", name) for name in self._names]
        self._is_labelling = True  # new options reset the value
        if tuple(labels) != self._chosen.options:
            self._chosen.options = labels
        self._chosen.value = self.name
        self._is_labelling = False
        place = f"Image {self._names.index(self.name) + 1} of {len(self._names)}"
        place += ", checked." if is_checked[self.name] else "."
        parts = ["<b>All images are checked.</b>"] if is_checked.all() else []
        parts += [in_red(problem)] if problem else []
        parts += [place, escape(self._study._describe_specimen(self.name))]
        self._density.value = " ".join(parts)

    # Mouse and keys --------------------------------------------------------------------------

    def _once_seen(self, action: Callable[..., None]) -> Callable[..., None]:
        """Return an action that does nothing until the present image has been seen."""

        def act(*arguments: Any) -> None:
            if monotonic() - self._shown_at >= MIN_SEEN_SECONDS:
                action(*arguments)

        return act

    def _choose(self, change: Any) -> None:
        if not self._is_labelling:
            self._go_to(change["new"])

    def _step(self, offset: int) -> None:
        self._go_to(self._names[(self._names.index(self.name) + offset) % len(self._names)])

    def _confirm(self) -> None:
        """Record the check of the present image, and open the next one that has none."""
        if self.editor._clicks:
            self._describe(OPEN_POLYGON)
            return
        if not self.editor.lines.is_checked:
            self.editor._try(self.editor.confirm)
        first = self._names.index(self.name)
        following = self._names[first:] + self._names[:first]
        unchecked = (name for name in following if not self._study._images.checked[name])
        self._go_to(next(unchecked, self.name))

    def _go_to(self, name: str) -> None:
        if name == self.name or self.editor._clicks:
            self._describe("" if name == self.name else OPEN_POLYGON)
            return
        self._density.value = f"Opening {escape(name)} …"
        self._set_opening(True)
        try:
            self._open(name)
        except (ValueError, OSError) as error:
            self._describe(f"{name} cannot be opened: {error}")
        finally:
            self._set_opening(False)
            self._shown_at = monotonic()

    def _set_opening(self, is_opening: bool) -> None:
        for control in self._bar.children:
            if control is not self._chosen:  # which would lose the focus
                control.disabled = is_opening
        (self._pane.add_class if is_opening else self._pane.remove_class)("stereo-waiting")

    def _show_editor(self) -> None:
        panel = self.editor.widget.remove_class("stereo-keys")  # the outer box has the keys
        panel.children = [child for child in panel.children if not isinstance(child, Keys)]
        canvas = self.editor._canvas.figure.canvas

        def note_first_drawing(_: Any) -> None:
            canvas.mpl_disconnect(connection)
            self._shown_at = monotonic()

        connection = canvas.mpl_connect("draw_event", note_first_drawing)
        self._pane.children = (panel,)
        prepare_for_mouse(self._pane)

    def _assemble(self) -> Any:
        self._show_editor()
        keys = Keys(self._once_seen(lambda key: self.editor._press_key(key)))
        box = widgets.VBox([self._bar, self._density, self._pane, keys])
        return box.add_class("stereo-keys").add_class("stereo-stepper")

    def _picture(self) -> bytes:
        return self.editor._picture()

    def __repr__(self) -> str:
        return f"<StudyEditor of {len(self._names)} images, at {self.name}>"
