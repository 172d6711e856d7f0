"""The inspector's controls for a series: its scans, its open places, and the vector of a line."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from html import escape
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets
import numpy as np
import pandas as pd

from hyperspy_stereo.crystallography.structure.doubtful import find_doubtful_lines
from hyperspy_stereo.crystallography.structure.tables import NOT_IN_VIEW, OVERLAPPED
from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.nodes import find_open_nodes
from hyperspy_stereo.lines.series.open_signs import open_sign_vectors
from hyperspy_stereo.lines.series.record import (
    is_by_geometry,
    reflection_labels,
    scan_names,
    series_of,
    series_record,
)
from hyperspy_stereo.widgets.view3d import rigid

if TYPE_CHECKING:
    from hyperspy_stereo.widgets.inspector.inspector import Inspector

N_CANDIDATES, MIN_PROBABILITY = 3, 0.005  # of the vectors that get a button
LEFT_PX, RIGHT_PX, CANDIDATE_PX = 352, 472, 124
MAX_IMAGES_IN_ROW = 3  # of buttons with their full labels
MAX_BUTTONS = 8
MAX_ROOMY_COLUMNS = 4  # of the table; more get a smaller font
HEAD_PX = 84  # first column of the table
MIN_CELL_PX = 47  # any other; more than eight scroll
MAX_NAMED_COLUMNS = 6  # more have only the numbers of their images
SHORTER = {NOT_IN_VIEW: "outside", OVERLAPPED: "covered"}
CHOSEN_BY = {"hand": "set by hand", "conservation": "follows from a vector set by hand"}
TABLE = """<table style="border-collapse: collapse; line-height: 13px; width: 100%;
font-size: {font}px; min-width: {width}px; white-space: nowrap;
text-align: center; table-layout: fixed">{rows}</table>"""


class SeriesBar:
    """The widgets below the panes; they call back with a scan, a point to show, or a vector."""

    def __init__(
        self,
        inspector: Inspector,
        on_scan: Callable[[int], Any],
        on_place: Callable[[int, str], Any],
        on_vector: Callable[[str], Any],
    ) -> None:
        self._inspector, self._on_place = inspector, on_place
        self._shown: DislocationNetwork | None = None
        self._place = -1
        self._visited: set[int] = set()  # the labels of doubtful lines
        lines = inspector.lines
        frame = lines.crystal_frame
        candidates = series_of(lines, "inspect").candidates
        self._vectors = [frame.vector_label(uvw) for uvw in candidates] if frame else []

        self.scans = _scan_buttons(lines, inspector._scan_indices)
        self.scans.observe(lambda change: on_scan(change["new"]), "value")
        half = rigid(LEFT_PX // 2 - 6) | {"margin": "2px 0 2px 4px", "padding": "0"}
        self.next_doubt = widgets.Button(layout=half, tooltip="The most doubtful line comes first")
        self.next_doubt.on_click(self._go_to_next_doubt)
        self.difference = widgets.Checkbox(description="Difference", indent=False)
        self.difference.tooltip = "What the lines do not explain is dark"
        self.difference.layout = rigid(92) | {"margin": "0 0 0 4px"}
        self.next_place = widgets.Button(layout=half)
        self.next_place.on_click(self._go_to_next_place)
        legend = widgets.HTML(
            "<small>Dotted: not seen here. Ring: open place.</small>",
            layout={"margin": "6px 0 0 auto", "height": "20px"},
        )
        legend.add_class("stereo-text")

        self.facts = widgets.HTML(layout={"height": "78px", "margin": "0 2px", "overflow": "auto"})
        self.candidates = [widgets.Button() for _ in range(N_CANDIDATES)]
        for button in self.candidates:
            button.layout = rigid(CANDIDATE_PX) | {"padding": "0", "display": "none"}
            button.tooltip = "Give the line this vector, for the sense of its arrow"
            button.on_click(lambda button: on_vector(button.description.partition("]")[0] + "]"))
        self.other = widgets.Dropdown(options=["set b…", *self._vectors], layout=rigid(82))
        self.other.observe(lambda _: self.other.index and on_vector(self.other.value), "value")

        leads = widgets.HBox([self.next_doubt, self.next_place])
        left = widgets.VBox(
            [self.scans, leads, widgets.HBox([self.difference, legend])], layout=rigid(LEFT_PX)
        )
        choices = widgets.HBox([*self.candidates, self.other])
        right = widgets.VBox([self.facts.add_class("stereo-text"), choices])
        right.layout = rigid(RIGHT_PX) | {"margin": "0 0 0 8px"}
        self.widget = widgets.HBox([left, right])

    def refresh(self) -> None:
        """Show the inspector's scan, and what is known of its selected line."""
        lines, number = self._inspector.lines, self._inspector.selected
        if lines is not self._shown:
            self._shown, self._table = lines, lines.contrast_table()
            self._doubts = find_doubtful_lines(lines, self._table)
            self.next_doubt.description = f"Next doubtful line ({len(self._doubts)})"
            self.next_doubt.disabled = not self._doubts
            n_open = len(find_open_nodes(lines))
            self.next_place.description = f"Next open place ({n_open})"
            self.next_place.disabled = n_open == 0
        self.scans.value = self._inspector._scan_index
        self.other.index, self.other.disabled = 0, number is None or not self._vectors

        probability = np.zeros(len(self._vectors))
        self.facts.value = "" if number is None else _describe(lines, self._table.iloc[number])
        if number is not None and self._vectors:
            probability = series_of(lines, "inspect").probability[lines.line_index == number][0]
        for button, vector in zip(self.candidates, np.argsort(-probability), strict=False):
            button.description = f"{self._vectors[vector]} {probability[vector]:.0%}"
            button.layout.display = None if probability[vector] >= MIN_PROBABILITY else "none"

    def _go_to_next_doubt(self, _: Any) -> None:
        lines = self._inspector.lines
        labels = labels_of(lines)
        if all(labels[line] in self._visited for line in self._doubts):
            self._visited.clear()
        line = next(line for line in self._doubts if labels[line] not in self._visited)
        self._visited.add(labels[line])
        points = np.flatnonzero(lines.line_index == line)
        self._on_place(points[len(points) // 2], f"Line {labels[line]}: {self._doubts[line]}.")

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
        self._on_place(nodes[self._place].points[0], text)


def _scan_buttons(lines: DislocationNetwork, indices: Sequence[int]) -> widgets.Widget:
    """Return a button for each scan or image that has one of the `indices`, or a menu."""
    names = _short_names(lines)
    n_columns = len(names)
    labels = tooltips = [f"g = {name}" for name in names]
    if kind_of(lines).is_numbered:
        record = series_record(lines)
        if len(names) > MAX_IMAGES_IN_ROW:
            n_columns = math.ceil(len(names) / 2)
        labels = names if n_columns > MAX_IMAGES_IN_ROW else [f"Image {name}" for name in names]
        tooltips = [
            f"{name}{f', near {zone}' if zone else ''}, tilted by {tilt:.0f}° from the first"
            for name, zone, tilt in zip(
                record["names"], record["zone_axis"], record["tilt"], strict=True
            )
        ]
    if len(names) > MAX_BUTTONS:
        options = [(f"{names[index]} {tooltips[index]}", index) for index in indices]
        return widgets.Dropdown(options=options, layout=rigid(LEFT_PX - 8))
    buttons = widgets.ToggleButtons(
        options=[(labels[index], index) for index in indices],
        tooltips=[tooltips[index] for index in indices],
        style={"button_width": f"{(LEFT_PX - 8) // n_columns - 4}px"},
    )
    return buttons.add_class("stereo-two-rows") if n_columns < len(names) else buttons


def _short_names(lines: DislocationNetwork) -> list[str]:
    """Return the names of the scans; the more numerous images get their number and their g."""
    if not kind_of(lines).is_numbered:
        return scan_names(lines)
    return [f"{number}: {g}" for number, g in enumerate(reflection_labels(lines), 1)]


def _describe(lines: DislocationNetwork, row: pd.Series) -> str:
    """Return a row of the contrast table as HTML."""
    if row.get("chosen_by") in CHOSEN_BY:
        vector = f"b = {row.burgers}, {CHOSEN_BY[row.chosen_by]}"
    elif row.burgers:
        vector = f"b = {row.burgers} ({row.probability:.0%})"
    elif row.probability:
        vector = "b is unsure"
    elif "courses" in series_record(lines):  # also a line that only its parallax has given
        vector = "no vector was fitted to it"
    else:
        vector = "not fitted since it was changed"
    names = scan_names(lines)
    heads = {"image: g" if kind_of(lines).is_numbered else "g": _short_names(lines)}
    appearances = [row[name] for name in names]
    if len(names) > MAX_NAMED_COLUMNS:
        heads = {kind_of(lines).noun: [str(number + 1) for number in range(len(names))]}
        appearances = [SHORTER.get(text, text) for text in appearances]
    cells = {
        **heads,
        "appears": appearances,
        "measured g·b": [_signed(row[f"measured {name}"]) for name in names],
        "g·b of its b": _products(lines, row),
    }
    if is_by_geometry(lines):
        del cells["measured g·b"]
    first_cell = f'<td style="text-align: left; width: {HEAD_PX}px">'
    rows = "".join(
        f"<tr>{first_cell}{head}</td><td>{'</td><td>'.join(texts)}</td></tr>"
        for head, texts in cells.items()
    )
    font_px = 11 if len(names) > MAX_ROOMY_COLUMNS else 12
    table = TABLE.format(rows=rows, font=font_px, width=HEAD_PX + MIN_CELL_PX * len(names))
    length = f"{row.length:.3g} {escape(lines.units)}"
    return f"<b>Line {labels_of(lines)[row.line]}</b>: {length}; {vector}{table}"


def _products(lines: DislocationNetwork, row: pd.Series) -> list[str]:
    """Return g·b of the vector of a line in each scan or image, with ± if its sign is open."""
    if not row.burgers.startswith("±"):
        return [_signed(row[f"g·b {name}"]) for name in scan_names(lines)]
    vector = open_sign_vectors(lines)[lines.line_index == row.line][0]
    reflections = series_of(lines, "inspect").reflections
    sizes = np.where(reflections.any(axis=1), np.abs(reflections @ vector).round(3), np.nan)
    return [_signed(size).replace("+", "±") for size in sizes]


def _signed(value: float) -> str:
    return "?" if np.isnan(value) else f"{value:+g}" if value else "0"
