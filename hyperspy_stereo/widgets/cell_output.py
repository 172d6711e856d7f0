"""What a plot leaves in a notebook: the live view, and a copy that outlives the kernel."""

from __future__ import annotations

import base64
from html import escape
from typing import Any

import IPython
from IPython.display import display

from hyperspy_stereo.plotting.style import OKABE_ITO

# JupyterLab and Notebook draw a widget while its kernel runs and an error message otherwise, even
# if the same output holds a page. So the copy is a separate output, which the script of a live
# figure hides (plotting/figure_clicks.js). In these two programs the style below hides it too, in
# case a busy browser abandons the script, and it hides a widget whose kernel is gone. An
# untrusted notebook has lost page and style, and keeps its picture whatever else is open.
COPY = """<div id="copy-{figure}" class="stereo-copy"><style>
.jp-OutputArea-child:has(.stereo-copy > style) + .jp-OutputArea-child:not(
:has(canvas, button, .widget-slider)), .jp-OutputArea-child:has(.stereo-copy):has(
+ .jp-OutputArea-child :is(canvas, button, .widget-slider)) {{ display: none; }}</style>
{content}</div>"""
PICTURE = """<img alt="{title}" src="data:image/png;base64,{picture}" style="max-width: 100%">"""
AGAIN = "<p><i>Run the cell again to work with it.</i></p>"


def running_cell() -> int | None:
    """Number of the running notebook cell; None outside notebooks."""
    shell: Any = IPython.get_ipython()
    return None if getattr(shell, "kernel", None) is None else shell.execution_count


def in_red(problem: object) -> str:
    """A message as red HTML."""
    return f'<span style="color:{OKABE_ITO["vermilion"]}">{escape(str(problem))}</span>'


def prepare_for_mouse(widget: Any) -> None:
    """Keep the events of a widget and its children in order, and set all missing tooltips."""
    for child in getattr(widget, "children", ()):
        prepare_for_mouse(child)
    # ipykernel 7.4 handles the first event of a widget in the main thread, and later ones in a
    # subshell. A click on an image could thus overtake the choice of its tool. The kernel asks
    # this hook for the subshell, where None means the main thread; earlier kernels ignore it.
    if getattr(widget, "comm", None) is not None:
        widget.comm._reply_subshell_for = lambda *_: None
    # ipywidgets would show "null" under the mouse.
    if getattr(widget, "tooltip", "") is None:
        widget.tooltip = ""
    if getattr(widget, "tooltips", None) == ():
        widget.tooltips = [str(o[0] if isinstance(o, tuple) else o) for o in widget.options]


class LastingPanel:
    """Base of all live views: widgets while the kernel runs, and a copy that outlives it."""

    _widget: Any = None
    _shown_in: int | None = None

    @property
    def widget(self) -> Any:
        """The pictures with their controls; built on first use."""
        if self._widget is None:
            self._widget = self._assemble()
            prepare_for_mouse(self._widget)
        return self._widget

    def show(self) -> None:
        """Show the view in the output of the running cell."""
        self._shown_in = running_cell()
        bundle = self._repr_mimebundle_()
        display({"text/html": self._lasting_copy(bundle), "text/plain": ""}, raw=True)
        display(bundle, raw=True)

    def _assemble(self) -> Any:
        """Build the widgets."""
        raise NotImplementedError

    def _picture(self) -> bytes | None:
        """The current state as PNG bytes, for viewers without widgets."""
        raise NotImplementedError

    def _lasting_copy(self, bundle: dict[str, Any]) -> str:
        """HTML that stands in for the widgets when no kernel runs."""
        picture, title = bundle.get("image/png"), escape(repr(self))
        content = PICTURE.format(title=title, picture=picture) if picture else f"<p>{title}</p>"
        return COPY.format(figure="panel", content=content + AGAIN)

    def _ipython_display_(self) -> None:
        cell = running_cell()
        if cell is None:
            raise NotImplementedError  # IPython then prints the text
        if cell != self._shown_in:  # otherwise this cell has shown it already
            self.show()

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict[str, Any]:
        bundle = self.widget._repr_mimebundle_() | {"text/plain": repr(self)}
        if picture := self._picture():
            bundle["image/png"] = base64.b64encode(picture).decode("ascii")
        return bundle
