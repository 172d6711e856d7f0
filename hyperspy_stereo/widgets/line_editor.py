"""Correcting detected lines with the mouse, while the 3D view follows."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Sequence
from html import escape
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets
import numpy as np
from matplotlib.collections import LineCollection
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.views import parallax_axis
from hyperspy_stereo.lines.editing import EditedViews, line_at, with_drawn_line, with_joined_lines
from hyperspy_stereo.lines.network import DislocationNetwork, drawn_along
from hyperspy_stereo.plotting.network_scene import for_both_eyes
from hyperspy_stereo.plotting.overlay import scale_bar, show_image, views_of
from hyperspy_stereo.plotting.style import OKABE_ITO, new_figure, png_of
from hyperspy_stereo.warning_classes import (
    ImageQualityWarning,
)
from hyperspy_stereo.widgets.canvas import live_canvas
from hyperspy_stereo.widgets.cell_output import LastingPanel, in_red

if TYPE_CHECKING:
    from hyperspy_stereo.signals.dislocation_map import DislocationMap
    from hyperspy_stereo.signals.view_stack import ViewStack

# What a tool does, by its name, and how many clicks it takes.
TOOLS = {
    "delete": ("Click a false line.", 1),
    "clear": ("Click both ends of a band, then its edge: the lines in it are deleted.", 3),
    "draw": ("Click where a line begins and where it ends: it follows what the image shows.", 2),
    "join": ("Click the two ends that belong together.", 2),
    "cut": ("Click where a line is to be split.", 1),
    "boundary": ("Click a line that is a boundary, a fault or a step.", 1),
}


class LineEditor(LastingPanel):
    """Corrects lines by clicks on a view, or by the same calls in a script.

    Made by ``maps.edit()`` or ``lines.edit(pair)``. Positions are x, y in px of the left view.

    Attributes
    ----------
    lines : DislocationNetwork
        As corrected so far.
    boundaries : list of (n, 3) ndarray
        Lines marked as boundaries, in the unit of the network.
    history : list of str
        The calls made so far.
    widget : ipywidgets.VBox
        The left view with its tools, and the lines in 3D.

    Examples
    --------
    >>> from hyperspy_stereo.datasets import stereo_pair
    >>> editor = stereo_pair().detect_dislocations().edit()
    >>> editor.delete((120, 170)).lines.n_lines - editor.undo().lines.n_lines
    -1
    """

    def __init__(
        self, lines: DislocationNetwork, pair: ViewStack, views: EditedViews, maker: str
    ) -> None:
        self.lines = lines
        self.boundaries: list[np.ndarray] = []
        self.history: list[str] = []
        self._pair, self._views, self._maker = pair, views, maker
        self._before: list[tuple[DislocationNetwork, list[np.ndarray]]] = []
        self._clicks: list[tuple[float, float]] = []
        height, width = views.images.shape[1:]
        self.figure = new_figure(4.0, float(np.clip(4.0 * height / width, 1.5, 6.5)), 100)
        self._ax = show_image(self.figure.add_axes((0, 0, 1, 1)), views.images[0])
        scale_bar(self._ax, (height, width), lines.pixel_size, lines.units)
        self._drawn: list[Any] = []
        self._in_scene: DislocationNetwork | None = None
        self._refresh()

    # Corrections -----------------------------------------------------------------------------

    def delete(self, at: ArrayLike) -> LineEditor:
        """Delete the line at a position."""
        number, _ = line_at(self.lines, self._views, at)
        return self._changed("delete", self.lines.keep(self.lines.line_index != number), at)

    def clear(self, start: ArrayLike, end: ArrayLike, edge: ArrayLike) -> LineEditor:
        """Delete the lines that have more than half of their points in a band.

        The band runs from `start` to `end`; `edge` is any position on its edge.
        """
        origin, along = np.asarray(start, dtype=float), np.subtract(end, start)
        length = max(float(np.hypot(*along)), 1.0)
        axes = np.array([along, along[::-1] * (-1, 1)]) / length  # along the band, and across it
        half_width = abs(axes[1] @ np.subtract(edge, origin))
        inside = []
        for line in self.lines.reproject(self._views.incidence[0]):
            u, v = axes @ (line - origin).T
            inside.append(((u >= 0) & (u <= length) & (abs(v) <= half_width)).mean() > 0.5)
        keep = ~np.array(inside, dtype=bool)[self.lines.line_index]
        return self._changed("clear", self.lines.keep(keep), start, end, edge)

    def draw(self, start: ArrayLike, end: ArrayLike) -> LineEditor:
        """Add the line that the image shows between two positions."""
        new = with_drawn_line(self.lines, self._views, start, end)
        return self._changed("draw", new, start, end)

    def join(self, first: ArrayLike, second: ArrayLike) -> LineEditor:
        """Join two lines at the ends nearest to two positions."""
        new = with_joined_lines(self.lines, self._views, first, second)
        return self._changed("join", new, first, second)

    def cut(self, at: ArrayLike) -> LineEditor:
        """Split a line at the point nearest to a position."""
        _, point = line_at(self.lines, self._views, at)
        keep = np.arange(len(self.lines.points)) != point
        return self._changed("cut", self.lines.keep(keep), at)

    def boundary(self, at: ArrayLike) -> LineEditor:
        """Mark the line at a position as a boundary: not a dislocation, but a training label."""
        number, _ = line_at(self.lines, self._views, at)
        others = self.lines.keep(self.lines.line_index != number)
        return self._changed("boundary", others, at, marked=[self.lines.lines[number]])

    def undo(self) -> LineEditor:
        """Undo the last correction."""
        if not self._before:
            raise ValueError("There is nothing to undo.")
        self.lines, self.boundaries = self._before.pop()
        self.history.pop()
        self._refresh()
        return self

    def _changed(
        self, tool: str, lines: DislocationNetwork, *positions: ArrayLike, marked: Sequence = ()
    ) -> LineEditor:
        self._before.append((self.lines, self.boundaries))
        shown = ", ".join(
            "({:.0f}, {:.0f})".format(*np.asarray(position)) for position in positions
        )
        self.history.append(f"editor.{tool}({shown})")
        self.lines, self.boundaries = lines, [*self.boundaries, *marked]
        self._refresh()
        return self

    # Results ---------------------------------------------------------------------------------

    @property
    def code(self) -> str:
        """Code that repeats the corrections."""
        return "\n".join([f"editor = {self._maker}", *self.history])

    @property
    def maps(self) -> DislocationMap:
        """The corrected lines as a map: labels for all views, with :attr:`code` in its metadata."""
        from hyperspy_stereo.signals.steps.detecting import as_map

        masks, edges = (
            np.stack([self._mask(lines, theta) for theta in self._pair.incidence])
            for lines in (self.lines.lines, self.boundaries)
        )
        return as_map(self._pair, masks, edges, {"method": "edited", "edits": self.code})

    def _mask(self, lines: list[np.ndarray], incidence: np.ndarray) -> np.ndarray:
        """(H, W) of 0 and 1: lines in the view of an incidence, 3 px wide."""
        shape = self._views.images.shape[1:]
        if not lines:
            return np.zeros(shape, np.float32)
        points = np.concatenate(lines) / self.lines.pixel_size
        index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
        projected = self.lines.view_geometry.project(points, incidence)
        drawn = drawn_along(projected, np.ones(len(points)), index, shape)
        return np.nan_to_num(drawn).astype(np.float32)

    # Notebook --------------------------------------------------------------------------------

    def _assemble(self) -> Any:

        self._tool = widgets.ToggleButtons(
            options=[(name.capitalize(), name) for name in TOOLS],
            tooltips=[text for text, _ in TOOLS.values()],
            style={"button_width": "84px"},
        )
        undo = widgets.Button(description="Undo", icon="undo", layout={"width": "84px"})
        undo.on_click(lambda _: self._try(self.undo))
        self._status = widgets.HTML(TOOLS["delete"][0])
        self._tool.observe(self._chosen, "value")
        canvas = live_canvas(self.figure)
        canvas.layout.width, canvas.layout.flex = f"{self.figure.bbox.width:.0f}px", "0 0 auto"
        canvas.mpl_connect("button_press_event", self._clicked)
        self._scene = widgets.Box(layout={"margin": "0 0 0 8px", "width": "400px"})
        self._show_scene()
        # On a narrow page the 3D view wraps to the next row.
        pictures = widgets.HBox([canvas, self._scene], layout={"flex_flow": "row wrap"})
        return widgets.VBox([widgets.HBox([self._tool, undo]), pictures, self._status])

    def _chosen(self, _: Any) -> None:
        self._clicks = []
        self._refresh()
        self._status.value = TOOLS[self._tool.value][0]

    def _clicked(self, event: Any) -> None:
        if event.inaxes is not self._ax or event.button != 1:
            return
        self._clicks.append((event.xdata, event.ydata))
        tool = self._tool.value
        if len(self._clicks) < TOOLS[tool][1]:
            self._refresh()
            return
        positions, self._clicks = self._clicks, []
        self._try(getattr(self, tool), *positions)

    def _try(self, correct: Callable[..., Any], *positions: Any) -> None:
        """Apply a correction; errors go to the status line, where the user sees them."""
        try:
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always", ImageQualityWarning)
                correct(*positions)
        except ValueError as error:
            self._refresh()
            self._status.value = in_red(error)
        else:
            last = f"<code>{escape(self.history[-1])}</code>" if self.history else "as detected"
            doubts = [
                in_red(each.message) for each in caught if each.category is ImageQualityWarning
            ]
            self._status.value = "<br>".join([f"{self.lines.n_lines} lines; {last}", *doubts])

    def _refresh(self) -> None:
        """Redraw the lines and the pending clicks."""

        for artist in self._drawn:
            artist.remove()
        first = self._views.incidence[0]
        style: dict[str, Any] = {"capstyle": "round", "alpha": 0.9, "lw": 1.6}
        kept = LineCollection(self.lines.reproject(first), color=OKABE_ITO["orange"], **style)
        size, view = self.lines.pixel_size, self.lines.view_geometry
        others = [view.project(line / size, first) for line in self.boundaries]
        edges = LineCollection(others, color=OKABE_ITO["sky"], **style)
        self._drawn = [self._ax.add_collection(lines, autolim=False) for lines in (kept, edges)]
        if self._clicks:
            self._drawn += self._ax.plot(
                *np.transpose(self._clicks), "+", color=OKABE_ITO["vermilion"], ms=12, mew=2
            )
        if self._widget is not None:
            self.figure.canvas.draw_idle()
            if self._in_scene is not self.lines:
                self._show_scene()

    def _show_scene(self) -> None:
        """The lines in 3D, without the controls of ``lines.plot()``."""
        self._in_scene = self.lines
        self._scene.children = (self.lines.plot(size=(400, 400), show=False).figure,)

    def _picture(self) -> bytes:
        return png_of(self.figure)

    def __repr__(self) -> str:
        return f"<LineEditor: {self.lines.n_lines} lines, {len(self.history)} corrections>"


def line_editor(lines: DislocationNetwork, pair: ViewStack, maker: str) -> LineEditor:
    """An editor of lines over the views that they were found in."""
    views = views_of(pair)
    if views.incidence is None:
        raise ValueError(
            "The incidences of the images are not known: give the StereoPair that the lines "
            "were found in."
        )
    if lines.image_shape != views.images.shape[1:]:
        raise ValueError(
            f"The lines were found in images of {lines.image_shape} px, these have "
            f"{views.images.shape[1:]}: give the StereoPair that they were found in."
        )
    images, incidence = for_both_eyes(views.images, views.incidence, lines.geometry)
    if views.inside is not None:
        images = np.where(views.inside, images, np.nan)
    along = parallax_axis(incidence)
    azimuth = float(np.degrees(np.arctan2(along[1], along[0])))
    return LineEditor(lines, pair, EditedViews(images, incidence, azimuth), maker)
