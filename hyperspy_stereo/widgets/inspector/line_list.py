"""The inspector's table: a row for each line, which selects it when it is clicked."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from html import escape
from typing import Any

import ipywidgets as widgets
import numpy as np

from hyperspy_stereo.crystallography.structure.shapes import path_label
from hyperspy_stereo.lines.record.labels import labels_of, list_named_lines, titles_of
from hyperspy_stereo.lines.series.answers import list_answers
from hyperspy_stereo.lines.series.open_signs import (
    format_g_dot_b,
    open_sign_vectors,
    unsigned_label,
)
from hyperspy_stereo.signals.results.network import DislocationNetwork

ROW, ROW_WITHOUT_G_DOT_B = "{:>4} {:>6} {:>5} {:>3} {}", "{0:>4} {1:>6} {2:>5} {4}"
HEADER_PX = 18
HINT = "Click a line. ! marks a jump in depth, and brackets the favourite of an undecided line."
STYLE = """<style>
.stereo-line-list :is(select, option, .widget-html-content) { font: 11px/18px monospace; }
.stereo-line-list :is(select, option) { padding: 0; }
.stereo-line-list > * { margin: 0; }
</style>"""


class LineList:
    """Label, length, depth, g·b and vector of each line; `on_select` gets the index of a row."""

    def __init__(self, size: tuple[int, int], on_select: Callable[[int], Any]) -> None:
        width, height = size
        layout = {"width": f"{width}px", "height": f"{height - HEADER_PX}px"}
        self.rows = widgets.Select(layout=layout, tooltip=HINT)
        self.rows.observe(self._clicked, "value")
        self._header = widgets.HTML(layout={"height": f"{HEADER_PX}px"})
        self.widget = widgets.VBox([self._header, self.rows], layout={"flex": "0 0 auto"})
        self.widget.add_class("stereo-line-list")
        self._height = height
        self._on_select, self._is_updating = on_select, False
        self._vector_labels: dict[bytes, str] = {}  # hundreds would delay each correction

    def show(
        self,
        lines: DislocationNetwork,
        depths: np.ndarray,
        has_jump: Sequence[bool],
        g_dot_b: np.ndarray | None,
    ) -> None:
        """List some lines by their labels; `depths` and `g_dot_b` have a value for each point."""
        labels, lengths, frame = labels_of(lines), lines.line_lengths, lines.crystal_frame
        paths, options = lines.split_by_line(np.arange(len(lines.points))), []
        unsigned = open_sign_vectors(lines, np.searchsorted(lines.line_index, range(len(paths))))
        answers = [] if lines.series is None else list_answers(lines)
        row = ROW if g_dot_b is not None and np.isfinite(g_dot_b).any() else ROW_WITHOUT_G_DOT_B
        names = escape(_unbroken(row.format("line", "length", "z", "g·b", "vector")))
        self._header.value = f"{STYLE}<b>{names}</b>"
        titles = titles_of(lines)
        for number in dict.fromkeys([*list_named_lines(lines), *np.argsort(labels).tolist()]):
            path = paths[number]
            order = np.nan if g_dot_b is None else g_dot_b[path[0]]
            signed = b"" if lines.burgers is None else lines.burgers[path].tobytes()
            key = signed + unsigned[number].tobytes()
            if key not in self._vector_labels:
                self._vector_labels[key] = path_label(lines, path, frame)
            verdict = self._vector_labels[key]
            if answers and not verdict and len(answers[number].vectors):
                verdict = f"({unsigned_label(answers[number].vectors[0], frame)})"
            if lines.match and lines.match.refuted is not None and lines.match.refuted[path[0]]:
                verdict = "refuted"
            text = row.format(
                f"{'!' if has_jump[number] else ''}{titles[number]}",
                _short(lengths[number]),
                "–" if np.isnan(depths[path]).any() else _short(depths[path].mean()),
                "" if np.isnan(order) else format_g_dot_b(order, lines),
                verdict,
            )
            options.append((_unbroken(text), number))
        self._set(options=options)

    def lengthen(self, extra_px: int) -> None:
        """Make the list higher than it was at first."""
        self.rows.layout.height = f"{self._height - HEADER_PX + extra_px}px"

    def mark(self, number: int | None) -> None:
        """Mark the row of the line with an index."""
        self._set(value=number)

    def _set(self, **traits: Any) -> None:
        self._is_updating = True
        for name, value in traits.items():
            setattr(self.rows, name, value)
        self._is_updating = False

    def _clicked(self, change: dict[str, Any]) -> None:
        if not self._is_updating:
            self._on_select(change["new"])


def _short(length: float) -> str:
    return f"{length:.0f}" if abs(length) >= 10 else f"{length:.2g}"


def _unbroken(text: str) -> str:
    """Return a text whose spaces a browser keeps."""
    return text.replace(" ", "\N{NO-BREAK SPACE}")
