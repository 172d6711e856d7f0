"""Indexed diffraction patterns, in which a click marks the direct beam or g."""

from __future__ import annotations

import os
from html import escape
from pathlib import Path
from typing import Any

import ipywidgets

from hyperspy_stereo.engines.multiview.patterns import corrections
from hyperspy_stereo.engines.multiview.patterns.indexing import PatternIndexing, index_pattern_set
from hyperspy_stereo.plotting.annotated.patterns import arrange_panels, draw_patterns
from hyperspy_stereo.plotting.style import new_figure, png_of
from hyperspy_stereo.series.reading.indexed_patterns import IndexedPatterns
from hyperspy_stereo.series.reading.pattern_panels import list_panels
from hyperspy_stereo.widgets.canvas import live_canvas
from hyperspy_stereo.widgets.cell_output import LastingPanel, in_red, running_cell

MAX_WIDTH_PX = 900
MARKS = {"g": "g", "Direct beam": "direct_beam"}
INVITATION = "Each arrow should lead from the direct beam to g. If one does not, click the spot."


class PatternEditor(LastingPanel):
    """What `IndexedPatterns.inspect` returns; all patterns are indexed anew after each click."""

    def __init__(self, patterns: IndexedPatterns, file: str | os.PathLike | None = None) -> None:
        self._file = None if file is None else Path(file).absolute()
        self._history = [patterns.indexing]
        if self._file is not None:
            corrections.CORRECTIONS.check_target(self._file)
            if self._file.exists() and self._file.stat().st_size:
                corrected = corrections.read_corrections(self._file, patterns.indexing.recorded)
                self._history.append(index_pattern_set(corrected))
            self._save(self._history[-1])

        _, (width, height) = arrange_panels(list_panels(patterns.indexing))
        self._figure = new_figure(width, height, min(100, MAX_WIDTH_PX / width))
        self._mark = ipywidgets.ToggleButtons(options=MARKS, style={"button_width": "110px"})
        self._undo_button = ipywidgets.Button(description="Undo")
        self._undo_button.on_click(lambda _: self._undo())
        self._status = ipywidgets.HTML(layout={"max_width": f"{MAX_WIDTH_PX}px"})
        self._refresh(INVITATION)
        if running_cell() is not None:
            self.show()

    @property
    def patterns(self) -> IndexedPatterns:
        """The patterns with all corrections, for ``reconstruct_series``."""
        return IndexedPatterns(self._history[-1])

    def __repr__(self) -> str:
        return f"<PatternEditor of {len(self._figure.axes)} patterns>"

    def _assemble(self) -> Any:
        canvas = live_canvas(self._figure)
        canvas.mpl_connect("button_press_event", self._on_click)
        tools = ipywidgets.HBox([ipywidgets.Label("A click marks"), self._mark, self._undo_button])
        return ipywidgets.VBox([tools, canvas, self._status])

    def _picture(self) -> bytes:
        return png_of(self._figure)

    def _on_click(self, event: Any) -> None:
        if event.inaxes is None or event.button != 1:
            return
        recorded = self._history[-1].recorded
        pattern = recorded.patterns[self._figure.axes.index(event.inaxes)]
        image, mark = pattern.images[0], self._mark.value
        click = round(event.xdata), round(event.ydata)
        self._status.value = "Indexing…"
        try:
            indexing = index_pattern_set(corrections.mark_spots(recorded, image, {mark: click}))
            self._save(indexing)
        except (ValueError, OSError) as problem:
            self._status.value = in_red(problem)
            return
        self._history.append(indexing)
        self._refresh(
            f"Corrected {escape(pattern.name)}, as by <code>.correct({image}, {mark}={click})"
            "</code>. Reconstruct with <code>patterns=editor.patterns</code>."
        )

    def _undo(self) -> None:
        try:
            self._save(self._history[-2])
        except (ValueError, OSError) as problem:
            self._status.value = in_red(problem)
            return
        self._history.pop()
        self._refresh(INVITATION)

    def _save(self, indexing: PatternIndexing) -> None:
        if self._file is not None:
            corrections.write_corrections(self._file, indexing.recorded)

    def _refresh(self, message: str) -> None:
        indexing = self._history[-1]
        draw_patterns(self._figure, list_panels(indexing))
        if self._widget is not None:
            self._figure.canvas.draw_idle()
        self._undo_button.disabled = len(self._history) == 1
        lines = "<br>".join([*map(in_red, indexing.doubts), message])
        self._status.value = f'<div style="line-height: 1.4">{lines}</div>'
