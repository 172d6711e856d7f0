"""Correcting the lines of one micrograph with the mouse, while its density follows."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets
import numpy as np
from matplotlib.patheffects import withStroke
from numpy.typing import ArrayLike

from hyperspy_stereo.files.paths import whole_file
from hyperspy_stereo.geometry.ellipses import MAJOR, outline_ellipses
from hyperspy_stereo.image.fingerprint import image_fingerprint, is_same_image
from hyperspy_stereo.image.grey_levels import to_grey_levels
from hyperspy_stereo.lines.detection.area.valid_area import fill_missing
from hyperspy_stereo.lines.detection.marks.corrections import Corrected
from hyperspy_stereo.neural.tiles import binned
from hyperspy_stereo.plotting.annotated.counted_lines import (
    COUNTED,
    EXCLUDED,
    LOOPS,
    REMOVED,
    UNSURE,
    join_with_gaps,
    tint_excluded,
)
from hyperspy_stereo.plotting.overlay import scale_bar
from hyperspy_stereo.plotting.style import new_figure
from hyperspy_stereo.signals.steps.lines.measuring import Measurement
from hyperspy_stereo.widgets.editing.correction_panel import CorrectionPanel
from hyperspy_stereo.widgets.editing.edit_file import Edit, EditFile, as_plain
from hyperspy_stereo.widgets.editing.editor_canvas import (
    GAINED,
    LOST,
    PICK_RADIUS_PX,
    PX_PER_INCH,
    ZoomCanvas,
)
from hyperspy_stereo.widgets.editing.room import Room
from hyperspy_stereo.widgets.editing.tools import (
    ANY_NUMBER,
    LABELS,
    POLYGON_TOOLS,
    Tool,
    make_button,
    make_tool_buttons,
)
from hyperspy_stereo.widgets.view3d import rigid

if TYPE_CHECKING:
    from hyperspy_stereo.signals.dislocation_map import DislocationMap
    from hyperspy_stereo.signals.results.projected import ProjectedLines

TOOLS = {
    "reject": Tool("Click a false line. All that look like it are removed too.", 1),
    "accept": Tool("Click a true line, also a purple one. All that look like it count too.", 1),
    "delete": Tool("Click a false line. It alone is removed.", 1),
    **POLYGON_TOOLS,
    "draw": Tool("Click along a missing line, then its last point again.", ANY_NUMBER),
    "loop": Tool("Click both ends of a loop's long axis, then its rim between them.", 3),
    "delete_loop": Tool("Click into a false loop. A line along it stays a line.", 1),
}
SIDE_WIDTH_PX, BUTTON_WIDTH_PX = 272, 86
GAPS_PX = 16  # around the image
LEGEND = {
    "━ counted": COUNTED,
    "━ removed": REMOVED,
    f'<span style="color:{UNSURE};background:{COUNTED}">┅</span> unsure': COUNTED,
    f'<span style="color:{LOOPS};background:#555">◯</span> loop': "inherit",
    "■ excluded": EXCLUDED,
    "━ just removed": LOST,
    "━ just added": GAINED,
}
MAX_SIZE_PX = np.array([760, 560])  # on the screen; with its tools it fits a laptop's 1280 x 800
MIN_WIDTH_PX = 300
SOURCE = "micrograph"
MAX_LENGTH_CHANGE = 0.01  # relative, of the lines that the corrections start from


class MicrographEditor(CorrectionPanel):
    """Corrects the lines of one image by clicks, or by the same calls in a script.

    Made by ``edit()`` of a single image's map. Positions are x, y in px of the image. The mouse
    wheel zooms, and dragging pans.

    Attributes
    ----------
    lines : ProjectedLines
        As corrected so far, with their density.
    widget : ipywidgets.VBox
        The image beside its tools.

    Examples
    --------
    >>> from hyperspy_stereo import Micrograph
    >>> y, x = np.mgrid[:96, :96]
    >>> image = np.random.default_rng(0).normal(100, 3, x.shape)
    >>> image -= 40 * np.exp(-((x - 40 - 6 * np.sin(y / 12)) ** 2) / 6)
    >>> editor = Micrograph(image).detect_dislocations().edit()
    >>> len(editor.lines.lines), len(editor.reject((40, 38)).lines.lines)
    (1, 0)
    """

    _tools = TOOLS | {"confirm": Tool("The lines need no correction.", 0)}

    def __init__(self, measurement: Measurement, maker: str, path: str | Path | None) -> None:
        super().__init__(measurement.start, maker)
        self._measurement = measurement
        self._canvas = None
        self._on_change: Callable[[], None] = lambda: None  # as a study follows the lines
        self._shown = self._before = measurement.start  # the present state, and the last one
        self.lines: ProjectedLines = measurement.measure(measurement.start)
        if path is not None:
            length = self.lines.total_length / measurement.pixel_size
            self._take_up(MicrographEditFile(path, measurement.image, length))

    # Corrections -----------------------------------------------------------------------------

    def reject(self, at: ArrayLike) -> MicrographEditor:
        """Mark the line at a position as false; pieces that look like it are removed too."""
        return self._correct("reject", at)

    def accept(self, at: ArrayLike) -> MicrographEditor:
        """Mark the line at a position as true, also a removed one; similar pieces follow."""
        return self._correct("accept", at)

    def delete(self, at: ArrayLike) -> MicrographEditor:
        """Remove the line at a position, and no other."""
        return self._correct("delete", at)

    def keep(self, *vertices: ArrayLike) -> MicrographEditor:
        """Count only the lines and the area in a polygon, or in several that are kept."""
        return self._correct("keep", *vertices)

    def exclude(self, *vertices: ArrayLike) -> MicrographEditor:
        """Count neither the lines nor the area in a polygon."""
        return self._correct("exclude", *vertices)

    def draw(self, *points: ArrayLike) -> MicrographEditor:
        """Add a line through some positions; it replaces detected pieces that it covers."""
        return self._correct("draw", *points)

    def loop(self, start: ArrayLike, end: ArrayLike, rim: ArrayLike) -> MicrographEditor:
        """Add a loop, by both ends of its long axis and by a further position on its rim."""
        return self._correct("loop", start, end, rim)

    def delete_loop(self, at: ArrayLike) -> MicrographEditor:
        """Remove the loop around a position; a detected line along it stays a line."""
        return self._correct("delete_loop", at)

    def confirm(self) -> MicrographEditor:
        """Record that the lines were checked by eye, as any correction does."""
        return self._correct("confirm")

    def _correct(self, tool: str, *positions: Any) -> MicrographEditor:
        self._carry_out(Edit(tool, as_plain(positions)))
        self._undone = []
        self._refresh()
        return self

    def _carry_out(self, edit: Edit) -> None:
        label = LABELS.get(edit.tool, edit.tool.capitalize())
        self._go_on(edit, label, getattr(self._state, edit.tool)(*edit.positions))

    def _keep(self, edits: list[Edit], by_hand: Corrected) -> None:
        if self._file is not None:
            self._file.write_edits([*edits, *self._unused])
        super()._keep(edits, by_hand)

    def _measure(self) -> None:
        """Let the result follow a new state, and say by how much it has changed."""
        earlier = self.lines
        self.lines = self._measurement.measure(self._state, self.history)
        self._before, self._shown = self._shown, self._state
        changes = [
            f"{_format_change(new / old - 1)} in {name}" if old else "new lines"
            for name, old, new in (
                ("length", earlier.total_length, self.lines.total_length),
                ("area", earlier.area, self.lines.area),
            )
            if not np.isclose(new, old, atol=0)
        ]
        if n_loops := len(self.lines._ellipses) - len(earlier._ellipses):
            changes.append(f"{n_loops:+} loop{'s' * (abs(n_loops) != 1)}")
        self._outcome += f": {', '.join(changes) or 'the same lines'}."
        self._on_change()

    def _take_up(self, file: MicrographEditFile) -> None:
        """Repeat the corrections of a file; those that fit no line any more stay in it."""
        edits, doubt = file.read_edits()
        self._check_tools(edits, file)
        self._adopt(file, doubt, self._repeat(edits))
        self._shown = self._state
        self._measure()

    # Results ---------------------------------------------------------------------------------

    @property
    def maps(self) -> DislocationMap:
        """The corrected lines as a map, which ``DetectorWeights.adapt`` takes as labels."""
        return self._measurement.to_map(self._state, self.code)

    # Notebook --------------------------------------------------------------------------------

    def _build_widgets(self) -> Any:
        measurement = self._measurement
        self._canvas = MicrographCanvas(
            measurement.image, measurement.pixel_size, measurement.units
        )
        _ = self._state.detected.appearances  # now, so that the first mark is as quick as others
        hints = {name: tool.hint for name, tool in TOOLS.items()}
        self._tool = make_tool_buttons(hints, self._choose_tool, BUTTON_WIDTH_PX)
        self._tool.layout.margin = "0"
        checked = make_button("Checked", lambda: self._try(self.confirm), BUTTON_WIDTH_PX)
        buttons = [*self._history_buttons(BUTTON_WIDTH_PX), checked]
        for label, factor in (("Zoom in", 2.0), ("Zoom out", 0.5)):
            buttons.append(make_button(label, partial(self._canvas.zoom, factor), BUTTON_WIDTH_PX))
        self._figures, self._status = widgets.HTML(), widgets.HTML(TOOLS["reject"].hint)
        keys = (f'<span style="color:{c};white-space:nowrap">{k}</span>' for k, c in LEGEND.items())
        wrapping = {"flex_flow": "row wrap"}
        rows = [self._figures, self._tool, widgets.HBox(buttons, layout=wrapping)]
        rows += [widgets.HTML(" &nbsp; ".join(keys)), self._status]
        side = widgets.VBox(rows, layout=rigid(SIDE_WIDTH_PX) | {"margin": "0 0 0 8px"})
        self._refresh()
        canvas, room = self._canvas, Room()
        room.observe(lambda _: canvas.fit_into(room.size[0] - SIDE_WIDTH_PX - GAPS_PX), "size")
        return widgets.VBox([widgets.HBox([canvas.live(self._click_once), side]), room])

    def _choose_tool(self, _: Any = None) -> None:
        self._clicks = []
        self._refresh()
        self._status.value = TOOLS[self._tool.value].hint

    def _click(self, position: tuple[float, float]) -> None:
        tool = self._tool.value
        if TOOLS[tool].n_positions == 1 and tool != "delete_loop":
            position = self._canvas.snap(position, counted_only=tool != "accept")
        elif tool in POLYGON_TOOLS:
            position = self._canvas.snap_to_border(position)
        self._add_click(tool, np.round(position, 1), self._canvas.screen_pixel)

    def _refresh(self) -> None:
        if self._state is not self._shown:
            self._measure()
        if self._canvas is None:
            return
        state, before, lines = self._state, self._before, self.lines
        paths = state.detected.pieces.paths
        lost, gained = (
            [paths[number] for number in np.flatnonzero(one.is_counted & ~other.is_counted)]
            for one, other in ((before, state), (state, before))
        )
        gained += state.drawn[len(before.drawn) :]
        lost, gained = (
            [p for line in each for p in state.area.clip(line)] for each in (lost, gained)
        )
        kinds = lines.removed_lines, lines.lines, lines.unsure_lines
        shown = [self._measurement.picture.to_pixels(each) for each in kinds]
        loops = list(outline_ellipses(state.list_loops()))
        lost += [outline_ellipses(e.ellipse[None])[0] for e in {*before.loops} - {*state.loops}]
        self._canvas.show([*shown, lost, gained, loops], state.area.is_valid, self._clicks)
        self._figures.value = _format_figures(lines)
        self._update_copies_later()

    def _describe_state(self) -> str:
        return self._outcome

    def _picture(self) -> bytes:
        return self.lines._png()

    def __repr__(self) -> str:
        return f"<MicrographEditor: {len(self.lines.lines)} lines, {len(self._edits)} corrections>"


def _format_change(change: float) -> str:
    return f"{change:+.0%}" if abs(change) >= 0.01 else f"{100 * change:+.1g}%"


def _format_figures(lines: ProjectedLines) -> str:
    """Return the density in large type, or what is missing for it, above length and area."""
    headline = lines._describe_density() if lines._has_thickness else "no density yet"
    advice = "" if lines._has_thickness else "<br>It needs <code>edit(thickness=...)</code>."
    loops = ""
    if len(diameters := lines._ellipses[:, MAJOR]):
        mean = f"{diameters.mean():.3g} {escape(lines.units)}"
        loops = f"{len(diameters)} loop{'s' * (len(diameters) != 1)} of {mean} on average<br>"
    return (
        f'<div style="line-height:1.4"><b style="font-size:1.35em">{escape(headline)}</b><br>'
        f"{len(lines.lines)} lines of {escape(lines._with_unit(lines.total_length))}<br>{loops}"
        f"in {escape(lines._with_unit(lines.area, power=2))}{advice}</div>"
    )


class MicrographCanvas(ZoomCanvas):
    """Shows an image with its counted and removed lines, and with what the last step changed."""

    def __init__(self, image: np.ndarray, pixel_size: float, units: str) -> None:
        height, width = image.shape
        size = np.array([width, height]) * np.min(MAX_SIZE_PX / (width, height))
        figure = new_figure(*np.maximum(size, 150) / PX_PER_INCH)
        ax = figure.add_axes((0, 0, 1, 1))
        ax.set_axis_off()
        self._picture = ax.imshow(np.zeros((2, 2, 3), np.uint8), origin="upper")
        ax.set(xlim=(-0.5, width - 0.5), ylim=(height - 0.5, -0.5))
        ax.set_autoscale_on(False)
        super().__init__(ax, scale_bar(ax, image.shape, pixel_size, units), pixel_size, units)

        self._usual_width_px = figure.get_figwidth() * PX_PER_INCH
        self._image = fill_missing(image)
        self._greys: dict[int, np.ndarray] = {}  # by their binning
        self._is_valid = np.ones(image.shape, bool)
        widths = {REMOVED: 1.1, COUNTED: 1.1, UNSURE: 1.1, LOST: 2.6, GAINED: 2.6, LOOPS: 1.1}
        self._layers = [ax.plot([], [], color=colour, lw=lw)[0] for colour, lw in widths.items()]
        self._layers[list(widths).index(UNSURE)].set_linestyle(":")
        outlined = [withStroke(linewidth=3, foreground="black")]
        (self._clicks,) = ax.plot([], [], "o-", color="white", ms=4, lw=1, path_effects=outlined)
        self._show_part()

    def fit_into(self, max_width_px: float) -> None:
        """Make the image narrower than its usual size where the page has less room."""
        width = min(max(max_width_px, MIN_WIDTH_PX), self._usual_width_px)
        factor = width / (self.figure.get_figwidth() * PX_PER_INCH)
        if not np.isclose(factor, 1):
            self.resize(float(factor))
            self._show_part()

    def show(
        self, layers: Sequence[Sequence[np.ndarray]], is_valid: np.ndarray, clicks: list[Any]
    ) -> None:
        """Draw removed, counted, unsure, lost and gained lines, loops, the area, and any clicks."""
        for artist, lines in zip(self._layers, layers, strict=True):
            artist.set_data(*join_with_gaps(lines))
        self._clicks.set_data(*np.reshape(clicks, (-1, 2)).T)
        if is_valid is not self._is_valid:
            self._is_valid = is_valid
            self._show_part()
        self._redraw()

    def snap(self, position: tuple[float, float], counted_only: bool) -> tuple[float, float]:
        """Return the point of a shown line that a click means, or the click itself."""
        layers = self._layers[1:2] if counted_only else self._layers[:2]
        points = np.vstack([np.asarray(layer.get_xydata()) for layer in layers])
        distances = np.nan_to_num(np.hypot(*(points - position).T), nan=np.inf)
        if distances.min(initial=np.inf) > PICK_RADIUS_PX * self.screen_pixel:
            return position
        x, y = points[distances.argmin()]
        return float(x), float(y)

    def _set_limits(self, limits: np.ndarray) -> None:
        super()._set_limits(limits)
        self._show_part()

    def _show_part(self) -> None:
        """Give the axes only the visible part of the image, in about the pixels of the screen."""
        binning = 2 ** int(np.log2(max(self.screen_pixel, 1.0)))
        if binning not in self._greys:
            self._greys[binning] = to_grey_levels(binned(self._image, binning))
        limits = np.sort([self.ax.get_ylim(), self.ax.get_xlim()]) + 0.5
        (top, bottom), (left, right) = (limits / binning).clip(0).astype(int)
        window = np.s_[top : bottom + 1, left : right + 1]
        grey = self._greys[binning][window]
        self._picture.set_data(tint_excluded(grey, self._is_valid[::binning, ::binning][window]))
        edges = binning * np.array([left, left + grey.shape[1], top + len(grey), top]) - 0.5
        self._picture.set_extent(tuple(edges))


class MicrographEditFile(EditFile):
    """The positions of all corrections, for one `image` whose detected lines have a `length`."""

    def __init__(self, path: str | Path, image: np.ndarray, length: float) -> None:
        super().__init__(path, SOURCE)
        self._image, self._length = image_fingerprint(image), length

    def read_edits(self) -> tuple[list[Edit], str]:
        """Return the corrections, and what a user has to be told about them."""
        if (content := self._content) is None:
            return [], ""
        with whole_file(self.path, "file of edits"):
            is_of_image = is_same_image(content["image"], self._image)
            length = float(content["length"])
            edits = [
                Edit(str(entry["tool"]), tuple((x, y) for x, y in entry["positions"]))
                for entry in content["edits"]
            ]
        if not is_of_image:
            raise ValueError(
                f"The corrections in {self.path.name} were made on another image, or before this "
                "one was changed. Open the file with that image, and give each image a file of "
                "its own."
            )
        if abs(length - self._length) <= MAX_LENGTH_CHANGE * length:
            return edits, ""
        return [edit for edit in edits if edit.tool != "confirm"], (  # nobody has seen these lines
            f"The corrections in {self.path.name} were made on other lines, as after a change of "
            "the weights or the settings. They are repeated on these: check the result."
        )

    def write_edits(self, edits: Sequence[Edit]) -> None:
        """Replace the file by one with these corrections."""
        entries = [{"tool": edit.tool, "positions": edit.positions} for edit in edits]
        self._write({"edits": entries, "length": self._length})
