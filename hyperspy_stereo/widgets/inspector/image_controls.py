"""The sliders and buttons below the inspector's image."""

from __future__ import annotations

from typing import Any

import ipywidgets as widgets
import numpy as np

from hyperspy_stereo.series.by_hand.scan_evidence import Evidence
from hyperspy_stereo.widgets.canvas import Latest
from hyperspy_stereo.widgets.inspector.image_pane import WIDTH_PX, ImagePane
from hyperspy_stereo.widgets.inspector.series_images import ImageEvidence

N_DEPTH_STEPS = 60
ROW_LAYOUT = {"height": "22px", "margin": "0", "flex": "0 0 auto"}
BUTTON_PX, CHECKBOX_PX = 28, 62


class ImageControls:
    """Depth, row, limits of grey and zoom. At their left ends, the first two are automatic.

    A plain image has neither depths nor rows, so that their sliders are left out.
    """

    def __init__(
        self, pane: ImagePane, evidence: Evidence | ImageEvidence[Any], units: str
    ) -> None:
        self._pane, self._evidence, self._latest = pane, evidence, Latest()
        self._depths: list[float | None] = [None]
        if (cores := evidence.cores) is not None:
            self._depths += np.linspace(cores.depths[0], cores.depths[-1], N_DEPTH_STEPS).tolist()
        self.depth = widgets.SelectionSlider(
            options=["each line", *(f"{depth:.3g} {units}" for depth in self._depths[1:])],
            description="Focus",
            tooltip="The depth that is sharp",
        )
        self.row = widgets.SelectionSlider(
            options=["clearest", *(f"{angle:.0f} mrad" for angle in evidence.row_incidence)],
            description="Row",
            tooltip="The part of the disc, across the Kikuchi band",
        )
        self.grey = widgets.FloatRangeSlider(
            value=(0, 1), max=1, step=0.01, readout=False, description="Grey"
        )
        self.grey.tooltip = "The intensities that are black and white"
        self.grey.observe(lambda change: pane.set_grey_limits(*change["new"]), "value")
        for slider in (self.depth, self.row):
            slider.observe(lambda _: self._latest.soon(self._show_image), "index")
            slider.layout = _of_width(WIDTH_PX)
        self.grey.layout = _of_width(WIDTH_PX - CHECKBOX_PX - 2 * BUTTON_PX - 8)
        for slider in (self.depth, self.row, self.grey):
            slider.style.description_width = "40px"
        last_row = widgets.HBox([self.grey, *self._buttons()], layout=_of_width(WIDTH_PX))
        last_row.layout.overflow = "hidden"
        self.rows = [self.depth, self.row, last_row] if len(evidence.row_incidence) else [last_row]

    def _buttons(self) -> list[Any]:
        self.has_lines = has_lines = widgets.Checkbox(True, description="Lines", indent=False)
        has_lines.layout = _of_width(CHECKBOX_PX) | {"margin": "-2px 0 0 8px"}
        has_lines.observe(lambda change: self._pane.set_lines_visible(change["new"]), "value")
        buttons = [has_lines]
        for name, icon, factor in (
            ("Zoom in", "search-plus", 2),
            ("Zoom out", "search-minus", 0.5),
        ):
            layout = _of_width(BUTTON_PX) | {"padding": "0"}
            buttons.append(widgets.Button(icon=icon, tooltip=name, layout=layout))
            buttons[-1].on_click(lambda _, factor=factor: self._pane.zoom(factor))
        return buttons

    def show_difference(self, levels: np.ndarray | None) -> None:
        """Show a difference, which has neither focus nor rows; None returns to the image."""
        was_difference = self.depth.disabled
        self.depth.disabled = self.row.disabled = levels is not None
        if levels is not None:
            self._pane.show_levels(levels)
        elif was_difference:
            self._show_image()

    def _show_image(self) -> None:
        row = self.row.index - 1 if self.row.index else None
        self._pane.show_image(self._evidence.image(self._depths[self.depth.index], row))


def _of_width(width: int) -> dict[str, str]:
    return ROW_LAYOUT | {"width": f"{width}px"}
