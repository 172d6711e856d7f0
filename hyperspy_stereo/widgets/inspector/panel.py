"""The inspector's widgets: one selection for all panes, and clicks that become corrections."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from html import escape
from itertools import compress
from time import monotonic
from typing import TYPE_CHECKING, Any, NamedTuple, cast

import ipywidgets as widgets
import numpy as np
from matplotlib import colormaps

from hyperspy_stereo.engines.light_field.by_hand.corrections import traces_of
from hyperspy_stereo.engines.light_field.by_hand.picking import RADIUS_PX
from hyperspy_stereo.lines.editing import band_corners
from hyperspy_stereo.lines.record.labels import labels_of, titles_of
from hyperspy_stereo.lines.series.chosen_area import list_outlines
from hyperspy_stereo.lines.series.depthless import has_depths, lacks_depth
from hyperspy_stereo.lines.series.findings import list_set_aside
from hyperspy_stereo.lines.series.nodes import find_open_nodes
from hyperspy_stereo.lines.series.record import is_in_each_field, recording_noun, series_of
from hyperspy_stereo.lines.series.verdicts import (
    EXTINCT,
    Verdict,
    line_verdicts,
    measured_verdicts,
    undoubted_verdicts,
)
from hyperspy_stereo.plotting.annotated.labels import MAX_NUMBERED_LINES
from hyperspy_stereo.plotting.annotated.strips import draw_proof
from hyperspy_stereo.plotting.network_scene import depth_scalar, plot_network
from hyperspy_stereo.plotting.style import SELECTED, new_figure, plain_style, png_of
from hyperspy_stereo.runtime.progress import watched_by
from hyperspy_stereo.series.by_hand.difference import difference_image
from hyperspy_stereo.series.by_hand.refit import NOT_BY_CONTRAST, is_by_parallax
from hyperspy_stereo.series.by_hand.restoring import list_fault_outlines
from hyperspy_stereo.widgets.cell_output import in_red, prepare_for_mouse
from hyperspy_stereo.widgets.editing.correction_panel import DOUBLE_CLICK_SECONDS
from hyperspy_stereo.widgets.editing.room import Room
from hyperspy_stereo.widgets.editing.tools import POLYGON_TOOLS, make_tool_buttons
from hyperspy_stereo.widgets.inspector import crop_row
from hyperspy_stereo.widgets.inspector.image_controls import ImageControls
from hyperspy_stereo.widgets.inspector.image_pane import WIDTH_PX as IMAGE_PX
from hyperspy_stereo.widgets.inspector.image_pane import ImagePane
from hyperspy_stereo.widgets.inspector.line_list import LineList
from hyperspy_stereo.widgets.inspector.section import depth_jumps
from hyperspy_stereo.widgets.inspector.section_pane import SIZE_INCH as SECTION_INCH
from hyperspy_stereo.widgets.inspector.section_pane import SectionPane
from hyperspy_stereo.widgets.inspector.series_bar import VECTOR_HEIGHT_PX, SeriesBar
from hyperspy_stereo.widgets.inspector.sorting_bar import SortingBar
from hyperspy_stereo.widgets.inspector.wording import describe_vector
from hyperspy_stereo.widgets.questions import pane as question_pane
from hyperspy_stereo.widgets.questions.question import round_position
from hyperspy_stereo.widgets.view3d import rigid

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.widgets.editor import Editor
    from hyperspy_stereo.widgets.inspector.inspector import Inspector
    from hyperspy_stereo.widgets.inspector.series_inspector import SeriesInspector
    from hyperspy_stereo.widgets.line_editor import LineEditor

CLICK_TOOLS = ("cut", "join", "extend", "draw", "delete", "restore", "clear", "boundary")
FREE_TOOLS = ("draw", "restore", "accept", "confirm_fault", "clear")  # that click on no line
TOOLS_PX = 490  # width of the buttons of up to eight tools
REFINE_HINT = "<i>Refine</i> tests it against the scan, and finds its Burgers vector."
SELECT_HINT = "Click a line in the image, the table or 3D."
SECTION_HINT = " In the section, drag it to another depth."
RIGHT_VIEW_HINT = "Check that the lines fit this view too. Correct them in the left view."
SERIES_HINT = (
    " Click a crop below to overrule its visibility. A line is dotted where it is not seen."
)
QUESTION_HINT = (
    "Answer by the keys in brackets. The pointers stand beside the line, and the mouse shows its "
    "course. Click <i>Questions</i> again to return to the lines."
)
DEPTH_HINT = "Click a point of a line, switch to another {noun}, and click the same point there."
# The panes fit beside JupyterLab's file browser at 1280 x 800 px. Further room goes to the image.
WIDTH_PX, STATUS_HEIGHT_PX, PROOF_HEIGHT_PX = 834, 48, 112
SORTING_ROW_PX = 16  # that the second row of tools of a series takes from the status
SCENE_WIDTH_PX, LIST_WIDTH_PX, LIST_HEIGHT_PX = 244, 224, 250
MAX_IMAGE_PX = 1100  # a larger image is slow to follow the mouse
AROUND_IMAGE_PX = 340  # height of all rows above and below it
# A pair has no section: its scene stands above its list, and its image is larger.
PAIR_COLUMN_PX, PAIR_SCENE_HEIGHT_PX, PAIR_FACTS_HEIGHT_PX, AROUND_PAIR_PX = 330, 300, 20, 170
SCENE_TOOLS_PX = 26  # height of the icons above the scene
CLICK_RADIUS_PX = 8.0  # on the screen, within which a click means a line at any zoom
SELECTED_RADIUS_PX = 2.5  # within which a click means the selected line, also at a crossing
STYLE = """
.stereo-text .widget-html-content { line-height: 16px; }
.stereo-pane :is(.jupyter-matplotlib, .jupyter-matplotlib-canvas-div) { margin: 0; }
.stereo-compact { --jp-widgets-inline-height: 22px; --jp-widgets-font-size: 12px; flex: none; }
.stereo-compact { --jp-widgets-margin: 1px 2px; }
.stereo-compact button, .stereo-tools .widget-toggle-button { padding: 0; }
.stereo-compact .widget-checkbox input[type='checkbox'] { margin-right: 4px; }
"""


class _ScanPanes(NamedTuple):
    """The panes that show one scan, and their widgets on either side of the panel."""

    image: ImagePane
    controls: ImageControls
    section: SectionPane | None
    left: list[Any]
    right: list[Any]


class Panel:
    """The panes and the controls of an inspector."""

    def __init__(self, inspector: Editor) -> None:
        self._inspector = inspector
        self._shown: DislocationNetwork | None = None
        self._in_scene: DislocationNetwork | None = None
        self._marked: int | None = None  # the line that was selected at the last refresh
        self._first_selected = inspector.selected
        self._panes: _ScanPanes | None = None
        self._refined_at = -np.inf  # seconds
        self._sighting: tuple[int, np.ndarray] | None = None  # scan and point that await a depth
        self._panes_by_scan: dict[int, _ScanPanes] = {}
        self._has_numbers = inspector.lines.n_lines <= MAX_NUMBERED_LINES
        self._is_pair = inspector._evidence.cores is None
        is_series = inspector.lines.series is not None and not self._is_pair
        list_height = LIST_HEIGHT_PX - is_series * VECTOR_HEIGHT_PX
        self._has_depths = has_depths(inspector.lines)
        list_size = LIST_WIDTH_PX, list_height
        select_hint = SELECT_HINT + SECTION_HINT
        if self._is_pair:
            list_size = PAIR_COLUMN_PX, IMAGE_PX - PAIR_SCENE_HEIGHT_PX
            select_hint = SELECT_HINT
        elif not self._has_depths:  # the list takes the room of the section and of the scene
            list_size = LIST_WIDTH_PX + SCENE_WIDTH_PX, list_height + round(100 * SECTION_INCH[1])
            select_hint = "Click a line in the image or the table."
        self.table = LineList(list_size, inspector.select)
        self._hints = {"select": select_hint + is_series * SERIES_HINT}
        status_height = STATUS_HEIGHT_PX - inspector._can_sort * SORTING_ROW_PX
        self.status = _text(self._hints["select"], status_height)
        self.proof = widgets.Image(format="png", layout={"margin": "0"})
        facts_height = PAIR_FACTS_HEIGHT_PX if self._is_pair else PROOF_HEIGHT_PX
        self._facts = _text("", facts_height)

        self._section_box = _fixed([], *np.rint(100 * np.array(SECTION_INCH)).astype(int))
        self._left = left = widgets.VBox(layout=rigid(IMAGE_PX))
        right = widgets.VBox([self.table.widget])
        if self._is_pair:
            scene = self._build_scene(PAIR_COLUMN_PX, PAIR_SCENE_HEIGHT_PX)
            right.children = [scene, self.table.widget]
        elif self._has_depths:
            scene = self._build_scene(SCENE_WIDTH_PX, list_height)
            right.children = [self._section_box, widgets.HBox([scene, self.table.widget])]
        right.layout.margin = "0 0 4px 8px"
        right.layout.flex = "0 0 auto"
        # On a narrow page the panes scroll: below each other they would be higher than a screen.
        self._lines_pane = widgets.HBox([left, right], layout={"overflow": "auto hidden"})
        self._below = _fixed([], WIDTH_PX, facts_height)
        self.series_bar = None
        self.sorting_bar: SortingBar | None = None
        self.question_pane: question_pane.QuestionPane | None = None
        if is_series:
            callbacks = self._switch, self._go_to, self._set_vector, self._overrule
            self.series_bar = SeriesBar(cast("Inspector", inspector), *callbacks)
            self.series_bar.difference.observe(lambda _: self._show_difference(), "value")
            right.children += (self.series_bar.vector,)
            self._below = self.series_bar.evidence
        styles = STYLE + crop_row.STYLE + question_pane.STYLE
        style = widgets.HTML(f"<style>{styles}</style>", layout={"display": "none"})
        self.room = Room()
        self.room.observe(lambda _: self._fill_room(), "size")
        tools = self._tool_bar()
        if inspector._can_sort:
            tools = widgets.VBox([tools, self._build_sorting()]).add_class("stereo-compact")
        self._middle = widgets.VBox([self._lines_pane])
        rows = [style, tools, self.status, self._middle, self._below, self.room]
        self.widget = widgets.VBox(rows)
        self.refresh()

    def _build_scene(self, width: int, height: int) -> widgets.Box:
        inspector = self._inspector
        size = width, height - SCENE_TOOLS_PX
        view = plot_network(inspector.lines, size=size, show=False, numbers=self._has_numbers)
        self.view = cast(Any, view)
        self.view.follow_clicks(lambda point: inspector.select(inspector.lines.line_index[point]))
        return _fixed([self.view.figure], width, height)

    def _tool_bar(self) -> widgets.HBox:
        inspector = self._inspector
        names = [name for name in CLICK_TOOLS if name in inspector._tools]
        self._hints |= {name: inspector._tools[name].hint for name in names}
        if not list_set_aside(inspector._start):
            self._hints.pop("restore", None)
        if len(inspector._scan_indices) > 1 and self._has_depths:
            self._hints["depth"] = DEPTH_HINT.format(noun=recording_noun(inspector.lines))
        width = min(TOOLS_PX // len(self._hints) - 4, 66)
        self.tool = make_tool_buttons(self._hints, self._chosen, width)
        controls = [self.tool, *inspector._history_buttons(78)]
        if self._is_pair:
            controls.append(widgets.ToggleButton(description="Right view", layout=rigid(96)))
            controls[-1].observe(self._switch_view, "value")
        else:
            controls += self._build_refining()
        return widgets.HBox(controls, layout={"flex_flow": "row wrap"})

    def _build_refining(self) -> list[Any]:
        inspector = self._inspector
        refine = widgets.Button(description="Refine", button_style="primary", layout=rigid(76))
        why_not = NOT_BY_CONTRAST if is_by_parallax(inspector.lines) else inspector._why_not_refined
        refine.disabled = bool(why_not)
        refine.tooltip = why_not or inspector._tools["refine"].hint
        refine.on_click(self._refine)
        self.progress = widgets.FloatProgress(max=1, layout=rigid(80) | {"visibility": "hidden"})
        return [refine, self.progress]

    def _build_sorting(self) -> widgets.HBox:
        inspector = cast("SeriesInspector", self._inspector)
        self.sorting_bar = bar = SortingBar(inspector, self._middle_of, self._chosen)
        self._hints |= bar.hints
        bar.asks.observe(self._switch_pane, "value")
        return bar.widget

    @property
    def _clicks(self) -> list[np.ndarray]:
        return self._inspector._clicks

    @property
    def _chosen_tool(self) -> str:
        """The tool that is pressed in either row; in the right view of a pair, a click selects."""
        if self.tool.disabled:
            return "select"
        return self.tool.value or (self.sorting_bar and self.sorting_bar.tool.value) or "select"

    # Questions -------------------------------------------------------------------------------

    def open_questions(self) -> None:
        """Show the questions in place of the lines."""
        assert self.sorting_bar is not None
        self.sorting_bar.asks.value = True

    def _switch_pane(self, change: dict[str, Any]) -> None:
        inspector = cast("SeriesInspector", self._inspector)
        assert self.series_bar is not None
        self.question_pane = None
        if change["new"]:
            crops = self.series_bar.crops
            self.question_pane = question_pane.QuestionPane(
                inspector, lambda *which: crops.draw(inspector.lines, *which), describe_vector
            )
            prepare_for_mouse(self.question_pane.widget)
            if inspector.selected == self._first_selected:  # which the user has not chosen
                inspector.selected = None
        self.status.value = QUESTION_HINT if change["new"] else self._hints[self._chosen_tool]
        # The lines stay in the page, since a canvas that is put back has lost its size.
        self._lines_pane.layout.display = "none" if change["new"] else None
        self._below.layout.display = None
        asked = [] if self.question_pane is None else [self.question_pane.widget]
        self._middle.children = self._lines_pane, *asked
        self.refresh()

    # Drawing ---------------------------------------------------------------------------------

    def refresh(self) -> None:
        """Show the inspector's lines and its selection in all panes."""
        if self.question_pane is not None:
            self._inspector.selected = self.question_pane.choose_line()
            self.question_pane.refresh()
            self._below.layout.display = "none" if self.question_pane.asks_for_points else None
        else:
            self._refresh_lines()
        if self.series_bar is not None:
            self.series_bar.refresh()
        if self.sorting_bar is not None:
            self.sorting_bar.refresh(len(cast("SeriesInspector", self._inspector).questions))

    def _refresh_lines(self) -> None:
        lines, number = self._inspector._seen, self._inspector.selected
        previous = self._panes
        keeps_section = False
        if lines is not self._shown:
            if self._shown is not None and number == self._marked:  # as after a new verdict
                keeps_section = np.array_equal(lines.points, self._shown.points)
            self._show_scan(lines)
            self._show_lines(lines)
            self._show_difference()
        if previous is not None and previous is not self._panes:
            self.image.follow(previous.image)
            self.controls.has_lines.value = previous.controls.has_lines.value
        if number is not None and number != self._marked:
            self.image.bring_into_view(number)
            self.status.value = self._hints[self._chosen_tool]  # it may be about the last line
        self._clicks.clear()
        self._show_set_aside()
        self.table.mark(number)
        self.image.mark(number, [])
        if self.section and self._has_depths and (not keeps_section or previous is not self._panes):
            self.section.show(lines, number, number is not None and self._has_jump[number])
        if self._has_depths:
            self._show_tubes(number)
        self._marked = number
        if self.series_bar is None:
            self._show_proof(lines, number)

    def _show_scan(self, lines: DislocationNetwork) -> None:
        """Put in the panes of the inspector's scan; each scan keeps its sliders."""
        index, evidence = self._inspector._scan_index, self._inspector._evidence
        self._step = lines.view_geometry.scan_step
        if index not in self._panes_by_scan:
            image = ImagePane(evidence.image(None, None), lines, evidence.corner)
            controls = ImageControls(image, evidence, lines.units)
            left = [
                _fixed([image.live(self._inspector._click_once)], IMAGE_PX, IMAGE_PX),
                *controls.rows,
            ]
            left += [] if self.series_bar is None else [self.series_bar.leads]
            section, right = None, []
            if evidence.cores is not None:
                section = SectionPane(evidence.cores, self._step)
                # A canvas stays in the page when it is replaced, unless its own box goes with it.
                canvas = section.live(self._clicked, self._dragged)
                right = [widgets.Box([canvas], layout={"overflow": "clip"})]
            for widget in (*left, *right):
                prepare_for_mouse(widget)
            self._panes_by_scan[index] = _ScanPanes(image, controls, section, left, right)
        self._panes = self._panes_by_scan[index]
        self.image, self.controls, self.section, left, right = self._panes
        self._left.children, self._section_box.children = left, right
        self._fill_room()

    def _fill_room(self) -> None:
        """Make the image as large as the window allows, and the list as much longer."""
        width, height = self.room.size
        side = min(width - (WIDTH_PX - IMAGE_PX), height - AROUND_IMAGE_PX)
        if self._is_pair:
            side = min(width - PAIR_COLUMN_PX - 12, height - AROUND_PAIR_PX)
        side = int(np.clip(side, IMAGE_PX, MAX_IMAGE_PX))
        box = self._left.children[0]
        box.layout.width = box.layout.height = self._left.layout.width = f"{side}px"
        self.image.set_side(side)
        self.table.lengthen(side - IMAGE_PX)

    def _show_lines(self, lines: DislocationNetwork) -> None:
        network, scan = self._inspector.lines, self._inspector._scan_index
        self._shown, self._traces = lines, traces_of(lines)
        open_points = [node.points[0] for node in find_open_nodes(network)]
        self._has_jump = [False] * lines.n_lines
        if network.series is None or self._is_pair:
            if (cores := self._inspector._evidence.cores) is not None:
                self._has_jump = [len(depth_jumps(cores, trace)) > 0 for trace in self._traces]
            g_dot_b = None if lines.match is None else lines.match.g_dot_b
            is_unseen = np.zeros(lines.n_lines, bool)
        else:  # one scan cannot overrule the depths that all have given
            g_dot_b = network.series.g_dot_b[:, scan]
            is_unseen = np.isin(line_verdicts(network)[:, scan], EXTINCT)
        self.image.show_lines(lines, is_unseen, open_points)
        depths = np.where(lacks_depth(network), np.nan, lines.points[:, 2])
        self.table.show(network, depths, self._has_jump, g_dot_b)

    def _show_set_aside(self) -> None:
        """Show what the chosen tool can bring back or confirm, and what was sorted out."""
        inspector, tool = self._inspector, self._chosen_tool
        index, corner = inspector._scan_index, inspector._evidence.corner
        paths = cast("LineEditor", inspector)._list_excluded_paths() if self._is_pair else []
        if tool in ("restore", "accept"):
            restorable = cast("Inspector", inspector)._restorable
            paths = [trace.points[:, :2] / self._step for _, trace in restorable]
        elif tool == "confirm_fault":
            paths = [outline + corner for _, outline in list_fault_outlines(inspector.lines, index)]
        self.image.show_set_aside(paths)

        lost = []
        if inspector._made and (step := inspector._made[-1]).edit.tool == "reject":
            before = inspector._in_this_scan(step.before)
            is_lost = ~np.isin(labels_of(before), labels_of(inspector.lines))
            lost = list(compress(before.split_by_line(before.points_in_scan[:, :2]), is_lost))
        polygons = [each.vertices for each in list_outlines(inspector.lines) if each.image == index]
        outlines = [np.vstack([each, each[0]]) + corner for each in polygons]
        if tool in POLYGON_TOOLS and len(self._clicks) > 1:
            outlines.append(np.array(self._clicks) / self._step)
        self.image.show_sorting(lost, outlines)

    def show_clicks(self) -> None:
        """Show the clicks that wait for a further one."""
        pixels = [each[:2] / self._step for each in self._clicks]
        self.image.mark(self._inspector.selected, pixels)
        if self._chosen_tool == "clear" and len(pixels) == 2:
            self.image.outline_at = partial(band_corners, *pixels)
        self._show_set_aside()

    def _show_difference(self) -> None:
        """Show the difference in place of the image while its box is ticked."""
        levels = None
        if self.series_bar is not None and self.series_bar.difference.value:
            try:
                levels = difference_image(self._inspector.lines, self._inspector._scan_index)
            except ValueError as refusal:
                self.series_bar.difference.value, self.status.value = False, in_red(refusal)
        self.controls.show_difference(levels)

    def _show_tubes(self, number: int | None) -> None:
        """Show the lines in 3D; the browser gets a new mesh only if their points have changed."""
        network, earlier = self._inspector.lines, self._in_scene
        self._in_scene = network
        is_reshaped = earlier is None or not np.array_equal(earlier.points, network.points)
        if not is_reshaped and number == self._marked:
            return
        depth = depth_scalar(network)
        marked = replace(
            depth,
            values=np.where(network.line_index == number, np.nan, depth.values),
            cmap=colormaps[depth.cmap].with_extremes(bad=SELECTED),
        )
        geometry = network.view_geometry
        tubes = replace(
            self.view.scene.lines,
            points=geometry.upright(network.points) if geometry.is_rotated_scan else network.points,
            line_index=network.line_index,
            scalars={"depth": marked},
            sigma=None,
            line_labels=tuple(titles_of(network)),
            line_numbers=tuple(labels_of(network)),
        )
        show = self.view._show_lines if is_reshaped else self.view._recolour_lines
        show(tubes)

    @plain_style
    def _show_proof(self, lines: DislocationNetwork, number: int | None) -> None:
        """Show the contrast of a line that was fitted, and else what is known of it."""
        if number is None or not _has_proof(lines, number):
            hint = "" if self._is_pair or self._inspector._why_not_refined else REFINE_HINT
            network = self._inspector.lines
            self._facts.value = "" if number is None else f"{_facts_of(network, number)} {hint}"
            self._below.children = [self._facts]
            return
        figure = new_figure(WIDTH_PX / 100, PROOF_HEIGHT_PX / 100)
        draw_proof(figure, lines, number)
        self.proof.value, self._below.children = png_of(figure, compress_level=1), [self.proof]

    # Mouse -----------------------------------------------------------------------------------

    def _chosen(self, change: dict[str, Any]) -> None:
        if change["new"] is None:  # released, as a tool of the other row was chosen
            return
        if self.sorting_bar is not None:
            other = self.tool if change["owner"] is self.sorting_bar.tool else self.sorting_bar.tool
            other.value = None
            self.sorting_bar.asks.value = False
        self._clicks.clear()
        self._sighting = None
        self.show_clicks()
        self.status.value = self._hints[self._chosen_tool]

    def _switch(self, index: int) -> None:
        inspector = cast("SeriesInspector", self._inspector)  # no other offers a second scan
        if index != inspector._scan_index:
            self.status.value = f"Reading the {recording_noun(inspector.lines)} …"
            inspector._try(inspector.show_scan, index)
            if self._sighting is not None and self._sighting[0] != inspector._scan_index:
                first, point = self._sighting
                _, ends = inspector._project_ray(point, first, inspector._scan_index)
                self.image.show_guide(ends / self._step)
                self.status.value = "Now click the same point here. It is on the dashed green line."

    def _switch_view(self, change: dict[str, Any]) -> None:
        inspector, is_right = cast("LineEditor", self._inspector), change["new"]
        inspector._shown_view, inspector._last_seen = int(is_right), None
        self.tool.disabled = is_right
        self.refresh()
        self.image.show_image(inspector._evidence.intensity)
        self.status.value = RIGHT_VIEW_HINT if is_right else self._hints[self._chosen_tool]

    def _go_to(self, point: int, text: str) -> None:
        """Select the line of a point, and show it in a recording that contains that point."""
        series = series_of(self._inspector.lines, "inspect")
        is_inside = is_in_each_field(series.positions[point], series.shapes)
        containing = [index for index in self._inspector._scan_indices if is_inside[index]]
        if containing and self._inspector._scan_index not in containing:
            self._switch(containing[0])
        lines = self._inspector._seen
        self._inspector.select(lines.line_index[point])
        self.image.point_out(lines.points_in_scan[point, :2])
        self.status.value = escape(text)

    def _set_vector(self, label: str) -> None:
        inspector = cast("Inspector", self._inspector)
        if (number := inspector.selected) is not None:
            inspector._try(inspector.set_vector, self._middle_of(number), label)

    def _overrule(self, index: int) -> None:
        inspector = cast("Inspector", self._inspector)
        if (number := inspector.selected) is None:
            return
        measured = Verdict(measured_verdicts(inspector.lines)[number, index])
        present = Verdict(undoubted_verdicts(inspector.lines)[number, index])
        verdict = crop_row.next_verdict(measured, present)
        label = None if verdict is None else verdict.label
        inspector._try(inspector.overrule, self._middle_of(number), index, label)

    def _middle_of(self, number: int) -> np.ndarray:
        seen = self._inspector._seen
        points = seen.view_geometry.upright(seen.points[seen.line_index == number])
        return round_position(points[len(points) // 2])

    def _refine(self, button: widgets.Button) -> None:
        if monotonic() - self._refined_at < DOUBLE_CLICK_SECONDS:
            return
        button.disabled, self.progress.layout.visibility = True, "visible"
        self._show_progress("Preparing the fit", 0.0)
        try:
            with watched_by(self._show_progress):
                self._inspector._try(cast("Inspector", self._inspector).refine, False)
        finally:
            button.disabled, self.progress.layout.visibility = False, "hidden"
            self._refined_at = monotonic()

    def _show_progress(self, stage: str, fraction: float) -> None:
        self.status.value, self.progress.value = f"{escape(stage)} …", fraction

    def _clicked_image(self, pixel: tuple[float, float]) -> None:
        position, tool = self._step * np.array(pixel), self._chosen_tool
        is_on_line = tool in ("select", "cut", "delete", "join", "reject", "set_name", "boundary")
        if is_on_line or (tool == "extend" and not self._clicks):
            position = self._snap_to_line(position)
        if tool == "select":
            self._select_at(position)
        elif tool == "depth":
            self._sight(position)
        elif tool in POLYGON_TOOLS:
            vertex = round_position(self._step * self.image.snap_to_border(pixel))
            self._inspector._add_click(tool, vertex, self._step * self.image.screen_pixel)
        elif tool in FREE_TOOLS or (tool == "extend" and self._clicks):
            self._clicked(position)
        else:
            self._clicked(self._on_selected_line(position, is_end=tool in ("join", "extend")))

    def _snap_to_line(self, position: np.ndarray) -> np.ndarray:
        """Move a click onto a line that is near on the screen, but many pixels of a field away."""
        points = self._inspector._seen.points_in_scan[:, :2]
        distances = np.linalg.norm(points - position / self._step, axis=1)
        if RADIUS_PX < distances.min(initial=np.inf) < CLICK_RADIUS_PX * self.image.screen_pixel:
            return self._step * points[distances.argmin()]
        return position

    def _sight(self, position: np.ndarray) -> None:
        """Note a point of a line; a click in another scan then gives its depth."""
        inspector = cast("SeriesInspector", self._inspector)
        shown = inspector._scan_index
        if self._sighting is None or self._sighting[0] == shown:
            self._sighting = shown, self._on_selected_line(position, is_end=False)
            self.image.mark(inspector.selected, [position / self._step])
            return
        first, point = self._sighting
        self._sighting = None

        def triangulate() -> None:
            inspector.show_scan(first).triangulate(point, shown, position).show_scan(shown)

        inspector._try(triangulate)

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
        is_taken = any(np.array_equal(round_position(point), click) for click in self._clicks)
        is_near = distances.min() < SELECTED_RADIUS_PX * self._step
        return point if is_near and not is_taken else position

    def _clicked(self, position: np.ndarray) -> None:
        """Use the chosen tool at a position of the image or the section."""
        inspector, tool = self._inspector, self._chosen_tool
        if tool in inspector._tools and tool not in POLYGON_TOOLS:
            inspector._add_click(tool, round_position(position))
        else:  # in the section: show where that is
            self.image.mark(inspector.selected, [position[:2] / self._step])

    def _dragged(self, start: np.ndarray, goal: np.ndarray) -> None:
        inspector = cast("Inspector", self._inspector)
        inspector._try(inspector.drag, round_position(start), round_position(goal))


def _fixed(children: list[Any], width: int, height: int) -> widgets.Box:
    """Return a box whose size in px does not follow its content."""
    layout = rigid(width) | {"height": f"{height}px", "overflow": "clip"}
    return widgets.Box(children, layout=layout).add_class("stereo-pane")


def _text(html: str, height: int) -> widgets.HTML:
    """Return a text of a fixed height in px, which scrolls if it is longer."""
    layout = {"height": f"{height}px", "max_width": f"{WIDTH_PX}px", "overflow": "hidden auto"}
    text = widgets.HTML(html, layout=layout | {"margin": "0 2px"})
    return text.add_class("stereo-text")


def _has_proof(lines: DislocationNetwork, number: int) -> bool:
    if lines.match is None or len(lines.match.angles) == 0:
        return False
    return bool(np.isfinite(lines.match.support[lines.line_index == number]).any())


def _facts_of(lines: DislocationNetwork, number: int) -> str:
    """Return HTML about a line."""
    own, units = lines.line_index == number, escape(lines.units)
    depths = lines.points[own, 2]
    return (
        f"<b>Line {labels_of(lines)[number]}</b>: {lines.line_lengths[number]:.4g} {units} long, "
        f"at depths of {depths.min():.3g} to {depths.max():.3g} {units}, σ "
        f"{np.median(lines.sigma[own]):.2g} {units}, confidence {lines.confidence[own].mean():.2f}."
    )
