"""The inspector's widgets: one selection for all panes, and clicks that become corrections."""

from __future__ import annotations

from dataclasses import replace
from html import escape
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets
import numpy as np
from matplotlib import colormaps

from hyperspy_stereo.lines.light_field.corrections import RADIUS_PX, traces_of
from hyperspy_stereo.plotting.annotated.section import depth_jumps
from hyperspy_stereo.plotting.annotated.strips import draw_proof
from hyperspy_stereo.plotting.network_scene import network_scene
from hyperspy_stereo.plotting.renderers.upright import upright
from hyperspy_stereo.plotting.style import SELECTED, new_figure, plain_style, png_of
from hyperspy_stereo.widgets.canvas import Latest
from hyperspy_stereo.widgets.inspector.image_pane import ImagePane
from hyperspy_stereo.widgets.inspector.section_pane import SectionPane
from hyperspy_stereo.widgets.view3d import rigid

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork
    from hyperspy_stereo.widgets.inspector.inspector import Inspector

CLICK_TOOLS = ("cut", "join", "extend", "draw", "delete")
SELECT_HINT = "Click a line, here or in 3D. In the section, drag it to another depth."
SCENE_SIZE_PX = (440, 320)
PROOF_SIZE_INCH = (9.0, 1.9)
N_DEPTH_STEPS = 60
SELECTED_RADIUS_PX = 2.5  # within which a click means the selected line, also at a crossing
DIGITS = 5  # of a clicked position, so that the code repeats it exactly


class Panel:
    """The panes and the controls of an inspector."""

    def __init__(self, inspector: Inspector) -> None:
        self._inspector, self._evidence = inspector, inspector._evidence
        lines = inspector.lines
        self._step = lines.view_geometry.scan_step
        self._shown: DislocationNetwork | None = None
        self._clicks: list[np.ndarray] = []
        self._latest = Latest()
        self.image = ImagePane(self._evidence.image(None, None), lines)
        self.section = SectionPane(self._evidence.cores, self._step, lines.units)
        self.view = lines.plot(size=SCENE_SIZE_PX, show=False, numbers=True)
        self.view.follow_clicks(lambda point: inspector.select(inspector.lines.line_index[point]))
        self.proof = widgets.Image(format="png", layout={"max_width": "900px"})
        self.status = widgets.HTML(SELECT_HINT)
        self._facts = widgets.HTML()

        left = widgets.VBox([self.image.live(self._clicked_image), *self._image_controls()])
        section = self.section.live(self._clicked, self._dragged)
        scene = widgets.Box([self.view.figure], layout=rigid(SCENE_SIZE_PX[0]))
        panes = widgets.HBox([left, widgets.VBox([section, scene])])
        panes.layout.flex_flow = "row wrap"  # on a narrow page
        self.widget = widgets.VBox([self._tool_bar(), self.status, panes, self._facts, self.proof])
        self.refresh()

    def _tool_bar(self) -> widgets.HBox:
        inspector = self._inspector
        self._hints = {"select": SELECT_HINT}
        self._hints |= {name: inspector._tools[name].hint for name in CLICK_TOOLS}
        self.tool = widgets.ToggleButtons(
            options=[(name.capitalize(), name) for name in self._hints],
            tooltips=list(self._hints.values()),
            style={"button_width": "76px"},
        )
        self.tool.observe(self._chosen, "value")
        undo = widgets.Button(description="Undo", icon="undo", layout=rigid(84))
        undo.on_click(lambda _: inspector._try(inspector.undo))
        refine = widgets.Button(description="Refine", button_style="primary", layout=rigid(84))
        refine.tooltip = inspector._tools["refine"].hint
        refine.on_click(self._refine)
        self.number = widgets.Dropdown(description="Line", layout=rigid(150))
        self.number.style.description_width = "40px"
        self.number.observe(self._number_chosen, "value")
        controls = [self.tool, undo, refine, self.number]
        return widgets.HBox(controls, layout={"flex_flow": "row wrap"})

    def _image_controls(self) -> list[Any]:
        """Return the sliders; at their left ends, they choose for the user."""
        cores, units = self._evidence.cores, self._inspector.lines.units
        depths = np.linspace(cores.depths[0], cores.depths[-1], N_DEPTH_STEPS)
        self._depths = [None, *depths.tolist()]
        angles = self._evidence.row_incidence
        self.depth = widgets.SelectionSlider(
            options=["each line", *(f"{depth:.3g} {units}" for depth in depths)],
            description="Focus",
            tooltip="The depth that is sharp",
        )
        self.row = widgets.SelectionSlider(
            options=["clearest", *(f"{angle:.0f} mrad" for angle in angles)],
            description="Row",
            tooltip="The part of the disc, across the Kikuchi band",
        )
        for slider in (self.depth, self.row):
            slider.layout.width, slider.style.description_width = "440px", "44px"
            slider.observe(lambda _: self._latest.soon(self._show_image), "index")
        self.has_lines = widgets.Checkbox(True, description="Lines", indent=False, layout=rigid(90))
        self.has_lines.observe(lambda change: self.image.set_lines_visible(change["new"]), "value")
        buttons = [self.has_lines]
        for name, factor in (("Zoom in", 2.0), ("Zoom out", 0.5)):
            buttons.append(widgets.Button(description=name, layout=rigid(84)))
            buttons[-1].on_click(lambda _, factor=factor: self.image.zoom(factor))
        return [self.depth, self.row, widgets.HBox(buttons)]

    # Drawing ---------------------------------------------------------------------------------

    def refresh(self) -> None:
        """Show the inspector's lines and its selection in all panes."""
        lines, number = self._inspector.lines, self._inspector.selected
        if lines is not self._shown:
            self._shown, self._traces = lines, traces_of(lines)
            self.image.show_lines(lines)
            self._line_names = [
                (f"{n} (jump)" if len(depth_jumps(self._evidence.cores, trace)) else str(n), n)
                for n, trace in enumerate(self._traces)
            ]
            radius = self.view.scene.lines.radius
            scene = network_scene(lines, radius=radius, numbers=True)
            self._tubes = upright(scene, lines.view_geometry).lines
        self.number.unobserve(self._number_chosen, "value")
        self.number.options, self.number.value = self._line_names, number
        self.number.observe(self._number_chosen, "value")
        self._clicks = []
        self.image.mark(number, [])
        self.section.show(self._traces, number)
        self._show_tubes(number)
        self._facts.value = "" if number is None else _facts_of(lines, number)
        self._show_proof(lines, number)

    def _show_image(self) -> None:
        row = self.row.index - 1 if self.row.index else None
        self.image.show_image(self._evidence.image(self._depths[self.depth.index], row))

    def _show_tubes(self, number: int | None) -> None:
        assert self._tubes is not None  # the scene of a network has them
        depth = self._tubes.scalars["depth"]
        values = np.where(self._tubes.line_index == number, np.nan, depth.values)
        marked = replace(
            depth, values=values, cmap=colormaps[depth.cmap].with_extremes(bad=SELECTED)
        )
        self.view._show_lines(replace(self._tubes, scalars={"depth": marked}))

    @plain_style
    def _show_proof(self, lines: DislocationNetwork, number: int | None) -> None:
        if number is None or lines.match is None or len(lines.match.angles) == 0:
            self.proof.layout.display = "none"
            return
        figure = new_figure(*PROOF_SIZE_INCH)
        draw_proof(figure, lines, number)
        self.proof.value, self.proof.layout.display = png_of(figure, compress_level=1), ""

    # Mouse -----------------------------------------------------------------------------------

    def _chosen(self, _: Any) -> None:
        self._clicks = []
        self.image.mark(self._inspector.selected, [])
        self.status.value = self._hints[self.tool.value]

    def _number_chosen(self, change: dict[str, Any]) -> None:
        self._inspector.select(change["new"])

    def _refine(self, button: widgets.Button) -> None:
        self.status.value, button.disabled = "Fitting the contrast of the lines …", True
        try:
            self._inspector._try(self._inspector.refine, False)
        finally:
            button.disabled = False

    def _clicked_image(self, pixel: tuple[float, float]) -> None:
        position, tool = self._step * np.array(pixel), self.tool.value
        if tool == "select":
            self._select_at(position)
        elif tool == "draw" or (tool == "extend" and self._clicks):
            self._clicked(position)
        else:
            self._clicked(self._on_selected_line(position, is_end=tool in ("join", "extend")))

    def _select_at(self, position: np.ndarray) -> None:
        """Select the nearest line; where lines cross, each click takes the next of them."""
        offsets = (trace.points[:, :2] - position for trace in self._traces)
        distances = np.array([np.hypot(*offset.T).min() for offset in offsets]) / self._step
        if distances.min(initial=np.inf) > RADIUS_PX:
            self._inspector.select(None)
            return
        near = np.flatnonzero(distances < distances.min() + 1).tolist()
        selected = self._inspector.selected
        following = near[(near.index(selected) + 1) % len(near)] if selected in near else None
        self._inspector.select(int(distances.argmin()) if following is None else following)

    def _on_selected_line(self, position: np.ndarray, is_end: bool) -> np.ndarray:
        """Return the point (3,) of the selected line under a click, or else the click (2,)."""
        if (number := self._inspector.selected) is None:
            return position
        points = self._traces[number].points
        points = points[[0, -1]] if is_end else points
        distances = np.hypot(*(points[:, :2] - position).T)
        point = points[distances.argmin()]
        is_taken = any(np.array_equal(_rounded(point), click) for click in self._clicks)
        is_near = distances.min() < SELECTED_RADIUS_PX * self._step
        return point if is_near and not is_taken else position

    def _clicked(self, position: np.ndarray) -> None:
        """Use the chosen tool at a position of the image or the section."""
        inspector, tool = self._inspector, self.tool.value
        if tool != "select":
            self._clicks.append(_rounded(position))
        if tool == "select":  # in the section: show where that is
            self.image.mark(inspector.selected, [position[:2] / self._step])
        elif len(self._clicks) < inspector._tools[tool].n_positions:
            self.image.mark(inspector.selected, [click[:2] / self._step for click in self._clicks])
        else:
            inspector._try(getattr(inspector, tool), *self._clicks)

    def _dragged(self, start: np.ndarray, goal: np.ndarray) -> None:
        self._inspector._try(self._inspector.drag, _rounded(start), _rounded(goal))


def _rounded(position: np.ndarray) -> np.ndarray:
    return np.array([float(f"{value:.{DIGITS}g}") for value in position])


def _facts_of(lines: DislocationNetwork, number: int) -> str:
    """Return one sentence of HTML about a line."""
    own, units = lines.line_index == number, escape(lines.units)
    depths = lines.points[own, 2]
    facts = (
        f"<b>Line {number}</b>: {lines.line_lengths[number]:.4g} {units} long, at depths of "
        f"{depths.min():.3g} to {depths.max():.3g} {units}, σ {np.median(lines.sigma[own]):.2g} "
        f"{units}, confidence {lines.confidence[own].mean():.2f}."
    )
    if lines.match is None:
        return f"{facts} <i>Refine</i> tests it against the scan, and finds its Burgers vector."
    return f"{facts} All lines explain {lines.match.explained:.0%} of the contrast."
