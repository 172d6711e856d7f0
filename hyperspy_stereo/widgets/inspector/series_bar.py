"""The inspector's controls for a series: its scans, its open places, and the vector of a line."""

from __future__ import annotations

from collections.abc import Callable
from html import escape
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets
import numpy as np
import pandas as pd

from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.series.nodes import Node, find_open_nodes
from hyperspy_stereo.lines.series.record import scan_names, series_of
from hyperspy_stereo.widgets.view3d import rigid

if TYPE_CHECKING:
    from hyperspy_stereo.widgets.inspector.inspector import Inspector

N_CANDIDATES, MIN_PROBABILITY = 3, 0.005  # of the vectors that get a button
LEFT_PX, RIGHT_PX, CANDIDATE_PX = 380, 472, 124
CHOSEN_BY = {"hand": "set by hand", "conservation": "follows from a vector set by hand"}
TABLE = """<table style="border-collapse: collapse; font-size: 12px; line-height: 13px; width: 100%;
text-align: center; table-layout: fixed">{rows}</table>"""


class SeriesBar:
    """The widgets below the panes; they call back with a scan, an open place, or a vector."""

    def __init__(
        self,
        inspector: Inspector,
        on_scan: Callable[[int], Any],
        on_place: Callable[[Node, str], Any],
        on_vector: Callable[[str], Any],
    ) -> None:
        self._inspector, self._on_place = inspector, on_place
        self._shown: DislocationNetwork | None = None
        self._place = -1
        lines, names = inspector.lines, scan_names(inspector.lines)
        assert lines.series is not None and lines.crystal_frame is not None
        self._vectors = [lines.crystal_frame.vector_label(uvw) for uvw in lines.series.candidates]

        self.scans = widgets.ToggleButtons(
            options=[(f"g = {names[index]}", index) for index in inspector._scan_indices],
            style={"button_width": f"{(LEFT_PX - 8) // len(names) - 4}px"},
        )
        self.scans.observe(lambda change: on_scan(change["new"]), "value")
        self.next_place = widgets.Button(layout=rigid(LEFT_PX - 12) | {"margin": "2px 4px"})
        self.next_place.on_click(self._go_to_next_place)
        legend = widgets.HTML("Dotted: not seen in this scan. Ring: the network is open.")

        self.facts = widgets.HTML(layout={"height": "78px", "margin": "0 2px"})
        self.candidates = [widgets.Button() for _ in range(N_CANDIDATES)]
        for button in self.candidates:
            button.layout = rigid(CANDIDATE_PX) | {"padding": "0"}
            button.tooltip = "Give the line this vector, for the sense of its arrow"
            button.on_click(lambda button: on_vector(button.description.partition("]")[0] + "]"))
        self.other = widgets.Dropdown(options=["set b…", *self._vectors], layout=rigid(82))
        self.other.observe(lambda _: self.other.index and on_vector(self.other.value), "value")

        left = widgets.VBox([self.scans, self.next_place, legend], layout=rigid(LEFT_PX))
        choices = widgets.HBox([*self.candidates, self.other])
        right = widgets.VBox([self.facts.add_class("stereo-text"), choices])
        right.layout = rigid(RIGHT_PX) | {"margin": "0 0 0 8px"}
        self.widget = widgets.HBox([left, right])

    def refresh(self) -> None:
        """Show the inspector's scan, and what is known of its selected line."""
        lines, number = self._inspector.lines, self._inspector.selected
        if lines is not self._shown:
            self._shown, self._table = lines, lines.contrast_table()
            n_open = len(find_open_nodes(lines))
            self.next_place.description = f"Next open place ({n_open})"
            self.next_place.disabled = n_open == 0
        self.scans.value = self._inspector._scan_index
        self.other.index, self.other.disabled = 0, number is None

        probability = np.zeros(len(self._vectors))
        self.facts.value = "" if number is None else _describe(lines, self._table.iloc[number])
        if number is not None:
            probability = series_of(lines, "inspect").probability[lines.line_index == number][0]
        for button, vector in zip(self.candidates, np.argsort(-probability), strict=False):
            button.description = f"{self._vectors[vector]} {probability[vector]:.0%}"
            button.layout.display = None if probability[vector] >= MIN_PROBABILITY else "none"

    def _go_to_next_place(self, _: Any) -> None:
        lines = self._inspector.lines
        nodes = find_open_nodes(lines)
        self._place = (self._place + 1) % len(nodes)
        place = lines.open_places().iloc[self._place]
        text = f"Open place {self._place + 1} of {len(nodes)}: "
        if len(place.lines) == 1:
            text += f"line {place.lines[0]} ends within the crystal."
        else:
            text += f"the vectors of the lines {', '.join(map(str, place.lines))} do not add up."
        if place.missing != "?":
            text += f" A line with {place.missing} that leads away from here would close it."
        self._on_place(nodes[self._place], text)


def _describe(lines: DislocationNetwork, row: pd.Series) -> str:
    """Return a row of the contrast table as HTML."""
    if row.get("chosen_by") in CHOSEN_BY:
        vector = f"b = {row.burgers}, {CHOSEN_BY[row.chosen_by]}"
    elif row.burgers:
        vector = f"b = {row.burgers} ({row.probability:.0%})"
    else:
        vector = "b is unsure" if row.probability else "not fitted since it was changed"
    names = scan_names(lines)
    cells = {
        "g": names,
        "appears": [row[name] for name in names],
        "measured g·b": [_signed(row[f"measured {name}"]) for name in names],
        "g·b of its b": [_signed(row[f"g·b {name}"]) for name in names],
    }
    rows = "".join(
        f'<tr><td style="text-align: left">{head}</td><td>{"</td><td>".join(texts)}</td></tr>'
        for head, texts in cells.items()
    )
    length = f"{row.length:.3g} {escape(lines.units)}"
    return f"<b>Line {labels_of(lines)[row.line]}</b>: {length}; {vector}{TABLE.format(rows=rows)}"


def _signed(value: float) -> str:
    return "?" if np.isnan(value) else f"{value:+g}" if value else "0"
