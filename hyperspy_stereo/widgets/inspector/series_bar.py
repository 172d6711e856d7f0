"""The inspector's controls for a series: its scans, its doubts, and the evidence for a vector."""

from __future__ import annotations

from collections.abc import Callable
from html import escape
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets
import numpy as np

from hyperspy_stereo.crystallography.evidence_table.rows import collect_rows
from hyperspy_stereo.crystallography.structure.doubtful import OF_LINE, find_doubtful_lines
from hyperspy_stereo.lines.record.labels import labels_of, titles_of
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.names import image_number
from hyperspy_stereo.lines.series.nodes import find_open_nodes
from hyperspy_stereo.lines.series.record import (
    choose_recordings,
    reflection_labels,
    scan_names,
    series_of,
)
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.widgets.inspector.crop_row import CropRow
from hyperspy_stereo.widgets.inspector.wording import describe_reason, describe_vector
from hyperspy_stereo.widgets.view3d import rigid

if TYPE_CHECKING:
    from hyperspy_stereo.widgets.inspector.inspector import Inspector

N_CANDIDATES = 3
MIN_PROBABILITY = 0.005  # of a candidate that gets a button
MAX_COLUMNS = 8  # of crops; with more recordings, a menu takes the place of the last column
MAX_ROOMY_COLUMNS = 6  # whose heads have room for the word "Image"
ROW_PX = 832
CANDIDATE_PX = 124
LEAD_FONT_PX = 11  # leaves room for counts of three digits
FACTS_HEIGHT_PX = 32
NARROW_FACTS_PX = 464  # the width of the section
VECTOR_HEIGHT_PX = FACTS_HEIGHT_PX + 24
ADVICE_ON_LINE = "Delete it only if no crop shows it between the pointers."
ADVICE_ON_VECTOR = (
    "Keep the line, even if its section is faint. Overrule a crop only where your eye is sure: an "
    "edge dislocation can be visible although g·b = 0."
)


class SeriesBar:
    """The widgets of a series; they call back with a scan, a point to show, a vector or a crop.

    Attributes
    ----------
    leads : Widget
        Buttons that lead to mistakes, for below the image.
    vector : Widget
        The candidates for the vector of the selected line, for below the table.
    evidence : Widget
        A button and a crop for each recording, for below all panes.
    """

    def __init__(
        self,
        inspector: Inspector,
        on_scan: Callable[[int], Any],
        on_place: Callable[[int, str], Any],
        on_vector: Callable[[str], Any],
        on_crop: Callable[[int], Any],
    ) -> None:
        self._inspector, self._on_place = inspector, on_place
        self._shown: DislocationNetwork | None = None
        self._shown_row: tuple[int | None, list[int]] | None = None  # its line and its recordings
        self._place = -1
        self._visited: set[int] = set()  # the labels of doubtful lines
        self.leads = self._build_leads()
        self.vector = self._build_vector(on_vector)
        self.evidence = self._build_evidence(on_scan, on_crop)
        self.facts = self._place_facts()
        for widget in (self.leads, self.vector, self.evidence):
            widget.add_class("stereo-compact")

    def _build_leads(self) -> widgets.HBox:
        self.next_doubt = widgets.Button(layout=rigid(112))
        self.next_doubt.tooltip = (
            "Next line that may be false or have a wrong vector, longest first"
        )
        self.next_doubt.on_click(self._go_to_next_doubt)
        self.next_place = widgets.Button(
            layout=rigid(142), tooltip="Next dangling end or unbalanced node; rings mark them"
        )
        self.next_place.on_click(self._go_to_next_place)
        for button in (self.next_doubt, self.next_place):
            button.style.font_size = f"{LEAD_FONT_PX}px"
        self.difference = widgets.Checkbox(description="Difference", indent=False, layout=rigid(86))
        self.difference.tooltip = "A missing line is dark, and a false line is bright"
        return widgets.HBox([self.next_doubt, self.next_place, self.difference])

    def _build_vector(self, on_vector: Callable[[str], Any]) -> widgets.VBox:
        frame = self._inspector.lines.crystal_frame
        candidates = series_of(self._inspector.lines, "inspect").candidates
        self._vectors = [frame.vector_label(uvw) for uvw in candidates] if frame else []
        self.candidates = [widgets.Button() for _ in range(N_CANDIDATES)]
        for button in self.candidates:
            button.layout = rigid(CANDIDATE_PX) | {"display": "none"}
            button.tooltip = (
                "Give the line this vector, for the sense of its arrow; likeliest first"
            )
            button.on_click(lambda button: on_vector(button.description))
        self.other = widgets.Dropdown(options=["set b…", *self._vectors], layout=rigid(82))
        self.other.observe(lambda _: self.other.index and on_vector(self.other.value), "value")
        return widgets.VBox([widgets.HBox([*self.candidates, self.other])])

    def _build_evidence(
        self, on_scan: Callable[[int], Any], on_crop: Callable[[int], Any]
    ) -> widgets.VBox:
        lines = self._inspector.lines
        self._names, self._tooltips = _name_recordings(lines)
        has_menu = len(self._names) > MAX_COLUMNS
        reflections = series_of(lines, "inspect").reflections
        self._columns = choose_recordings(reflections, MAX_COLUMNS - has_menu)
        column_px = ROW_PX // int(np.clip(len(self._names), MAX_ROOMY_COLUMNS, MAX_COLUMNS))
        self.crops = CropRow(len(self._columns), column_px, on_crop)

        self._heads = [widgets.Button(layout=rigid(column_px - 4)) for _ in self._columns]
        for column, head in enumerate(self._heads):
            head.on_click(lambda _, column=column: on_scan(self._columns[column]))
        options = [(self._names[index], index) for index in self._inspector._scan_indices]
        self.scans = widgets.Dropdown(options=options, layout=rigid(column_px - 4))
        self.scans.layout.display = None if has_menu else "none"
        self.scans.observe(lambda change: on_scan(change["new"]), "value")
        return widgets.VBox([widgets.HBox([*self._heads, self.scans]), self.crops.widget])

    def _place_facts(self) -> widgets.HTML:
        """Add the text on the selected line where there is room: scans have more sliders."""
        box, width = self.evidence, ROW_PX
        if kind_of(self._inspector.lines).has_views:
            box, width = self.vector, NARROW_FACTS_PX
        size = {"height": f"{FACTS_HEIGHT_PX}px", "max_width": f"{width}px"}
        facts = widgets.HTML(layout=size | {"margin": "0 2px", "overflow": "hidden auto"})
        box.children = facts.add_class("stereo-text"), *box.children
        return facts

    def refresh(self) -> None:
        """Show the inspector's scan, and what is known of its selected line."""
        lines, number = self._inspector.lines, self._inspector.selected
        if lines is not self._shown:
            self._shown, self._shown_row = lines, None
            self._doubts = find_doubtful_lines(lines)
            self.next_doubt.description = f"Flagged lines ({len(self._doubts)})"
            self.next_doubt.disabled = not self._doubts
            n_open = len(find_open_nodes(lines))
            self.next_place.description = f"Unbalanced nodes ({n_open})"
            self.next_place.disabled = n_open == 0
        self._show_heads(self._inspector._scan_index)
        self.other.index, self.other.disabled = 0, number is None or not self._vectors
        if self._shown_row != (number, self._columns):
            self._shown_row = number, self._columns.copy()
            self._show_line(lines, number)

    def _show_heads(self, shown: int) -> None:
        """Mark the column of the shown recording, which may take the place of its nearest one."""
        self._columns[np.abs(np.subtract(self._columns, shown)).argmin()] = shown
        self.scans.value = shown
        for head, index in zip(self._heads, self._columns, strict=True):
            head.description = self._names[index]
            head.tooltip = self._tooltips[index]
            head.button_style = "primary" if index == shown else ""
            head.disabled = index not in self._inspector._scan_indices

    def _show_line(self, lines: DislocationNetwork, number: int | None) -> None:
        probability = np.zeros(len(self._vectors))
        if number is None:
            self.crops.show(lines, None)
            self.facts.value = ""
        else:
            (row,) = collect_rows(lines, [number], [[index] for index in self._columns])
            self.crops.show(lines, row)
            length = f"{lines.line_lengths[number]:.4g} {escape(lines.units)}"
            self.facts.value = (
                f"<b>Line {row.title}</b>: {length}; {describe_vector(lines, row)}. "
                f"{describe_reason(row)}"
            )
            if self._vectors:
                probability = series_of(lines, "inspect").probability[lines.line_index == number][0]
        for button, vector in zip(self.candidates, np.argsort(-probability), strict=False):
            button.description = self._vectors[vector]
            button.layout.display = None if probability[vector] >= MIN_PROBABILITY else "none"

    def _go_to_next_doubt(self, _: Any) -> None:
        lines = self._inspector.lines
        labels = labels_of(lines)
        if all(labels[line] in self._visited for line in self._doubts):
            self._visited.clear()
        line = next(line for line in self._doubts if labels[line] not in self._visited)
        self._visited.add(labels[line])
        points = np.flatnonzero(lines.line_index == line)
        doubt, title = self._doubts[line], titles_of(lines)[line]
        advice = ADVICE_ON_LINE if doubt.startswith(OF_LINE) else ADVICE_ON_VECTOR
        self._on_place(points[len(points) // 2], f"Line {title}: {doubt}. {advice}")

    def _go_to_next_place(self, _: Any) -> None:
        lines = self._inspector.lines
        nodes = find_open_nodes(lines)
        self._place = (self._place + 1) % len(nodes)
        place = lines.open_places().iloc[self._place]
        text = f"Dangling end or unbalanced node {self._place + 1} of {len(nodes)}: "
        if len(place.lines) == 1:
            text += f"line {place.lines[0]} ends within the crystal."
        else:
            text += f"the vectors of the lines {', '.join(map(str, place.lines))} do not add up."
        if place.missing != "?":
            text += f" A line with {place.missing} that leads away from here would balance it."
        self._on_place(nodes[self._place].points[0], text)


def _name_recordings(lines: DislocationNetwork) -> tuple[list[str], list[str]]:
    """Return a short name and a tooltip for each scan or image."""
    if not kind_of(lines).is_numbered:
        names = [f"g = {name}" for name in scan_names(lines)]
        return names, names
    reflections = reflection_labels(lines)
    prefix = "Image " if len(reflections) <= MAX_ROOMY_COLUMNS else ""
    names = [f"{prefix}{image_number(lines, index)}: {g}" for index, g in enumerate(reflections)]
    record = SeriesMetadata(lines)
    if not record.has("tilt"):
        return names, list(record.names)
    conditions = zip(record.names, record.zone_axis, record.tilt, strict=True)
    tooltips = [
        f"{name}{f', near {zone}' if zone else ''}, tilted by {tilt:.0f}° from the first"
        for name, zone, tilt in conditions
    ]
    return names, tooltips
