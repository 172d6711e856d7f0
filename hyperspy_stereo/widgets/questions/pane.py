"""The pane in which the inspector asks: first for points, then for one visibility after another."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from html import escape
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets

from hyperspy_stereo.crystallography.evidence_table.rows import collect_rows
from hyperspy_stereo.lines.record.labels import find_numbered_lines, names_of
from hyperspy_stereo.lines.series.names import name_recording
from hyperspy_stereo.lines.series.questions import find_clearest_image
from hyperspy_stereo.lines.series.record import reflection_labels
from hyperspy_stereo.lines.series.verdicts import Verdict
from hyperspy_stereo.widgets.cell_output import in_red, prepare_for_mouse
from hyperspy_stereo.widgets.editing.tools import make_button
from hyperspy_stereo.widgets.questions.question import Question
from hyperspy_stereo.widgets.view3d import rigid

if TYPE_CHECKING:
    from hyperspy_stereo.widgets.inspector.series_inspector import SeriesInspector

CROP_PX = 330
_make_button = partial(make_button, width=150)
ANSWERS = {
    "Visible (V)": Verdict.VISIBLE,
    "Invisible (I)": Verdict.INVISIBLE,
    "Cannot tell (C)": Verdict.UNCLEAR,
}
ALL_ANSWERED = (
    "No question is open. <code>editor.lines.evidence_table()</code> and "
    "<code>editor.lines.plot_evidence()</code> give the table and the figure for a paper."
)
ALL_SKIPPED = "Only skipped questions are left. Close and open <i>Questions</i> to see them again."
STYLE = f"""
.stereo-large .widget-html-content {{ line-height: 20px; }}
.stereo-large svg {{ display: block; width: {CROP_PX}px; background: #8882; }}
.stereo-large svg * {{ vector-effect: non-scaling-stroke; }}
.stereo-large polygon {{ stroke: black; stroke-width: 0.5; }}
.stereo-questions:has(.stereo-large:hover) .stereo-large polyline {{
    stroke: white; stroke-dasharray: 2 8; }}
"""


class QuestionPane:
    """Shows the most useful open question, and passes each answer on to the inspector.

    `draw_crop` returns the SVG of a line in a recording, both given by their index, and `describe`
    the HTML of what is known of a line's vector.
    """

    def __init__(
        self,
        inspector: SeriesInspector,
        draw_crop: Callable[[int, int], str],
        describe: Callable[..., str],
    ) -> None:
        self._inspector, self._draw_crop, self._describe = inspector, draw_crop, describe
        # For the numbers of lines, and None for the points: how many edits had been made by then.
        self._skipped: dict[int | None, int] = {}
        self._of_points: Any = None
        self.question: Question | None = None
        self._text = widgets.HTML(layout={"height": "28px", "margin": "0 2px"})
        self._crops = [widgets.HTML(layout=rigid(CROP_PX)) for _ in range(2)]
        for crop in self._crops:
            crop.add_class("stereo-large")

        actions: dict[str, Callable[[], object]] = {
            label: partial(self._answer, verdict) for label, verdict in ANSWERS.items()
        }
        if inspector._has_images:
            actions["No dislocation (X)"] = partial(self._correct_line, "reject")
        actions["Name it (N)"] = partial(self._correct_line, "set_name")
        actions["Skip the line (S)"] = self._skip
        self._of_lines = [_make_button(label, action) for label, action in actions.items()]
        undo = _make_button("Undo (Z)", self._undo)
        self._of_verdicts = widgets.HBox([*self._crops, widgets.VBox([*self._of_lines, undo])])
        self.widget = widgets.VBox([self._text, self._of_verdicts])
        self.widget.add_class("stereo-questions")

    @property
    def asks_for_points(self) -> bool:
        """Whether the pane shows two whole images, which take the room of all else."""
        return self.question is not None and self.question.line is None

    def choose_line(self) -> int | None:
        """Choose the next question, on the selected line if possible; return its line's index."""
        inspector = self._inspector
        questions = inspector.questions
        unskipped = [each for each in questions if each.line not in self._skipped]
        self.question = next(iter(unskipped), None)
        if self.question is None or self.question.line is None:
            return inspector.selected
        numbers = [each.line for each in unskipped if each.line is not None]
        lines = find_numbered_lines(inspector.lines, numbers)
        line = inspector.selected if inspector.selected in lines else lines[0]
        assert line is not None
        self.question = unskipped[lines.index(line)]
        return line

    def refresh(self) -> None:
        """Show the chosen question."""
        question, network, line = self.question, self._inspector.lines, self._inspector.selected
        body = self._ask_for_points(question) if question and question.line is None else None
        self.widget.children = self._text, body or self._of_verdicts
        for button in self._of_lines:
            button.disabled = question is None
        if question is None or body is not None:
            ending = ALL_SKIPPED if self._inspector.questions else ALL_ANSWERED
            self._text.value = ending if question is None else _in_bold(question.text)
            for crop in self._crops:
                crop.value = ""
            return
        assert line is not None
        (row,) = collect_rows(network, [line], [[question.index]])
        self._text.value = f"{_in_bold(question.text)} So far, {self._describe(network, row)}."
        clearest = find_clearest_image(network, line, besides=question.index)
        images = {"The line in": clearest, "<b>Its place in</b>": question.index}
        for crop, (opening, image) in zip(self._crops, images.items(), strict=True):
            g = escape(reflection_labels(network)[image])
            caption = f"{opening} {name_recording(network, image)}, g = {g}"
            crop.value = caption + self._draw_crop(line, image)

    def _ask_for_points(self, question: Question) -> Any:
        marker = self._inspector._marker
        if self._of_points is None:
            register = _make_button("Register (R)", self._register)
            buttons = widgets.HBox([register, _make_button("Skip (S)", self._skip)])
            self._of_points = widgets.VBox([marker.widget, buttons])
            prepare_for_mouse(self._of_points)
            marker._choose_image(question.index)
        return self._of_points

    def _register(self) -> None:
        inspector = self._inspector
        if not inspector._marker.points:
            inspector._status.value = in_red("Click three points in both images first.")
            return
        inspector._status.value = "Finding the lines anew …"
        inspector._try(inspector.register, inspector._marker.points)

    def _answer(self, verdict: Verdict) -> None:
        if (question := self.question) is not None:
            inspector = self._inspector
            inspector._try(inspector.overrule, question.at, question.index, verdict.label)

    def _correct_line(self, tool: str) -> None:
        inspector = self._inspector
        if self.question is None or inspector.selected is None:
            return
        if tool != "set_name" or not names_of(inspector.lines)[inspector.selected]:
            inspector._try(getattr(inspector, tool), self.question.at)

    def _undo(self) -> None:
        """Ask the last question again, whether it was answered or skipped."""
        inspector = self._inspector
        if len(inspector.history) not in list(self._skipped.values())[-1:]:
            inspector._try(inspector.undo)
        elif (number := self._skipped.popitem()[0]) is None:
            inspector.select(None)
        else:
            inspector.select(find_numbered_lines(inspector.lines, number)[0])

    def _skip(self) -> None:
        if self.question is not None:
            self._skipped[self.question.line] = len(self._inspector.history)
            self._inspector.select(None)


def _in_bold(text: str) -> str:
    return f"<b>{escape(text)}</b>"
