"""The selected line in each scan or image. A click on one of these crops overrules its verdict.

The browser draws the crops from SVG, because a figure with eight axes would delay every selection.
"""

from __future__ import annotations

import base64
import io
from collections.abc import Callable
from typing import Any

import ipywidgets as widgets
import numpy as np
from PIL import Image

from hyperspy_stereo.crystallography.evidence_table.rows import Entry, Row
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.lines.series.verdicts import EXTINCT, SHOWN, Verdict
from hyperspy_stereo.plotting.evidence.crops import Crop, crop_line, measure_contrast_range
from hyperspy_stereo.plotting.evidence.row import POINTER_COLOURS, place_pointers
from hyperspy_stereo.plotting.style import SELECTED
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.widgets.view3d import rigid

CROP_PX = 96
CAPTION_PX = 26
HINT = "Click to overrule this visibility. The third click restores it."
# A transparent button covers each crop.
STYLE = f"""
.stereo-crop {{ position: relative; overflow: clip; text-align: center; white-space: nowrap; }}
.stereo-crop > * {{ margin: 0; width: 100%; height: {CROP_PX + CAPTION_PX}px; }}
.stereo-crop .widget-html > .widget-html-content {{ font-size: 11px; line-height: 13px; }}
.stereo-crop > button {{ position: absolute; opacity: 0 !important; cursor: pointer; }}
.stereo-crop svg {{ display: block; margin: auto; width: {CROP_PX}px; background: #8882; }}
.stereo-crop svg * {{ vector-effect: non-scaling-stroke; }}
.stereo-crop polygon {{ stroke: black; stroke-width: 0.5; }}
.stereo-crop:hover polyline {{ stroke: {SELECTED}; stroke-dasharray: 2 4; }}
"""


class CropRow:
    """Columns of a crop and its caption; `on_click` gets the index of the clicked recording."""

    def __init__(self, n_columns: int, column_px: int, on_click: Callable[[int], Any]) -> None:
        self._images: list[int] = []
        self._contrast_ranges: dict[int, np.ndarray] = {}
        self.pictures = [widgets.HTML() for _ in range(n_columns)]
        self.buttons = [widgets.Button(tooltip=HINT) for _ in range(n_columns)]
        columns = []
        for column, button in enumerate(self.buttons):
            button.on_click(lambda _, column=column: on_click(self._images[column]))
            box = widgets.Box([self.pictures[column], button], layout=rigid(column_px))
            columns.append(box.add_class("stereo-crop"))
        self.widget = widgets.HBox(columns)

    def show(self, network: DislocationNetwork, row: Row | None) -> None:
        """Show the evidence for a line, which has an entry for each column; or nothing."""
        self.widget.layout.visibility = "hidden" if row is None else "visible"
        if row is None:
            return
        self._images = [entry.image for entry in row.entries]
        series = series_of(network, "inspect")
        measured = series.g_dot_b[np.searchsorted(network.line_index, row.line)]
        for picture, entry in zip(self.pictures, row.entries, strict=True):
            svg = self.draw(network, row.line, entry.image)
            picture.value = svg + _write_caption(entry, measured[entry.image])

    def draw(self, network: DislocationNetwork, line: int, image: int) -> str:
        """Return the SVG of a line in a recording, both given by their index."""
        if not (images := series_of(network, "inspect").images):
            return ""
        if image not in self._contrast_ranges:
            self._contrast_ranges[image] = measure_contrast_range(images[image])
        contrast_range = self._contrast_ranges[image]
        return _draw_svg(crop_line(network, line, image, contrast_range=contrast_range))


def next_verdict(measured: Verdict, present: Verdict) -> Verdict | None:
    """Return the verdict that a click gives: the opposite of the measured one first, None last."""
    if measured in SHOWN:
        first, second = Verdict.INVISIBLE, Verdict.OVERLAPPED
    elif measured in EXTINCT:
        first, second = Verdict.VISIBLE, Verdict.OVERLAPPED
    else:
        first, second = Verdict.VISIBLE, Verdict.INVISIBLE
    return {measured: first, first: second}.get(present)


def _draw_svg(crop: Crop) -> str:
    """Return a crop with its two pointers, and with a path that shows under the mouse."""
    parts = []
    if not crop.is_empty:
        png = io.BytesIO()
        grey = np.interp(np.nan_to_num(crop.pixels), crop.limits, (0, 255))
        opacity = 255 * np.isfinite(crop.pixels)
        picture = Image.fromarray(np.dstack([grey, opacity]).astype(np.uint8))
        picture.save(png, "png", compress_level=1)
        left, right, bottom, top = crop.extent
        parts.append(
            f'<image x="{left:g}" y="{top:g}" width="{right - left:g}" height="{bottom - top:g}" '
            f'href="data:image/png;base64,{base64.b64encode(png.getvalue()).decode()}"/>'
        )
        parts.append(f'<polyline fill="none" points="{_list_points(crop.path)}"/>')
        for corners, colour in zip(place_pointers(crop), POINTER_COLOURS, strict=True):
            parts.append(f'<polygon fill="{colour}" points="{_list_points(corners)}"/>')
    view_box = _list_points(crop.side * np.array([(-0.5, -0.5), (1, 1)]))
    return f'<svg viewBox="{view_box}">{"".join(parts)}</svg>'


def _list_points(points: np.ndarray) -> str:
    return " ".join(f"{x:.4g},{y:.4g}" for x, y in points.tolist())


def _write_caption(entry: Entry, measured_g_dot_b: float) -> str:
    """Return the verdict, and below it the g·b of the line's vector and the measured one."""
    verdict = entry.verdict.label + entry.marks
    if entry.verdict in EXTINCT:
        verdict = f"<b>{verdict}</b>"
    elif not entry.verdict.is_judged:
        verdict = f"<i>{verdict}</i>"
    product = f"g·b = {entry.g_dot_b or '?'}"
    if np.isfinite(measured_g_dot_b):
        product += f" ({measured_g_dot_b:+g})" if measured_g_dot_b else " (0)"
    return f"{verdict}<br>{product}"
