"""Correcting detected lines with the mouse, while the 3D view follows."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets
import numpy as np
from numpy.typing import ArrayLike
from skimage.measure import points_in_poly

from hyperspy_stereo.geometry.affine import apply_affine
from hyperspy_stereo.geometry.views import parallax_axis
from hyperspy_stereo.lines.editing import (
    EditedViews,
    band_corners,
    line_at,
    with_drawn_line,
    with_joined_lines,
)
from hyperspy_stereo.lines.line_set import drawn_along
from hyperspy_stereo.plotting.network_scene import for_both_eyes, network_scene
from hyperspy_stereo.plotting.overlay import views_of
from hyperspy_stereo.plotting.renderers.matplotlib_view import bar_png
from hyperspy_stereo.plotting.renderers.upright import upright
from hyperspy_stereo.plotting.style import png_of
from hyperspy_stereo.runtime.doubt_records import add_doubts
from hyperspy_stereo.runtime.doubts import watch_doubts
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.widgets.cell_output import in_red
from hyperspy_stereo.widgets.editing.edit_file import Corrections, Edit, EditFile
from hyperspy_stereo.widgets.editing.editor_canvas import EditorCanvas
from hyperspy_stereo.widgets.editing.tools import Tool, make_tool_buttons
from hyperspy_stereo.widgets.editor import Editor

if TYPE_CHECKING:
    from hyperspy_stereo.signals.dislocation_map import DislocationMap
    from hyperspy_stereo.signals.view_stack import ViewStack

BUTTON_PX = 84
SCENE_SIZE_PX = (340, 400)
TOOLS = {
    "delete": Tool("Click a false line.", 1),
    "clear": Tool("Click both ends of a band, then its edge: the lines in it are deleted.", 3),
    "draw": Tool(
        "Click where a line begins and where it ends: it follows what the image shows.", 2
    ),
    "join": Tool("Click the two ends that belong together.", 2),
    "cut": Tool("Click where a line is to be split.", 1),
    "boundary": Tool("Click a line that is a boundary, a stacking fault or a step.", 1),
}


class LineEditor(Editor):
    """Corrects lines by clicks on a view, or by the same calls in a script.

    Made by ``maps.edit()`` or ``lines.edit(pair)``. Positions are x, y in px of the left view.
    The mouse wheel zooms, and dragging pans.

    Attributes
    ----------
    lines : DislocationNetwork
        As corrected so far.
    widget : ipywidgets.VBox
        The left view with its tools, and the lines in 3D.

    Examples
    --------
    >>> from hyperspy_stereo.datasets import stereo_pair
    >>> editor = stereo_pair().detect_dislocations().edit()
    >>> editor.delete((120, 170)).lines.n_lines - editor.undo().lines.n_lines
    -1
    """

    _tools = TOOLS

    def __init__(
        self,
        lines: DislocationNetwork,
        pair: ViewStack,
        views: EditedViews,
        maker: str,
        path: str | Path | None = None,
    ) -> None:
        file = None if path is None else EditFile(path, "pair")
        saved = Corrections(lines) if file is None else file.corrections_for(lines, views.images[0])
        super().__init__(saved.start, maker)
        self._pair, self._views = pair, views
        self._shown_view = 0
        self._canvas = EditorCanvas(views.images, lines.pixel_size, lines.units)
        self.figure = self._canvas.figure
        if file is not None:
            self._take_up(file, saved)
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
        corners = band_corners(start, end, edge)
        lines = self.lines.reproject(self._views.incidence[0])
        is_inside = [points_in_poly(line, corners).mean() > 0.5 for line in lines]
        keep = ~np.array(is_inside, bool)[self.lines.line_index]
        return self._changed("clear", self.lines.keep(keep), start, end, edge)

    def draw(self, start: ArrayLike, end: ArrayLike) -> LineEditor:
        """Add the line that the image shows between two positions."""
        with watch_doubts() as doubts:
            new = with_drawn_line(self.lines, self._views, start, end)
            self._changed("draw", new, start, end)
        add_doubts(self.lines, "edit", doubts)
        return self

    def join(self, first: ArrayLike, second: ArrayLike) -> LineEditor:
        """Join two lines at the ends nearest to two positions."""
        new = with_joined_lines(self.lines, self._views, first, second)
        self._changed("join", new, first, second)
        # In pixels of the scan, for its `refine`, which does not cut a line there.
        middle = apply_affine(new.to_scan, np.add(first, second)[None] / 2)[0].tolist()
        new.note(joins=[*new.provenance["Stereo"].get("joins", []), middle])
        return self

    def cut(self, at: ArrayLike) -> LineEditor:
        """Split a line at the point nearest to a position."""
        _, point = line_at(self.lines, self._views, at)
        keep = np.arange(len(self.lines.points)) != point
        return self._changed("cut", self.lines.keep(keep), at)

    def boundary(self, at: ArrayLike) -> LineEditor:
        """Mark the line at a position as a boundary: not a dislocation, but a training label."""
        number, _ = line_at(self.lines, self._views, at)
        others = self.lines.keep(self.lines.line_index != number)
        return self._changed("boundary", others, at)

    def _changed(
        self, tool: str, lines: DislocationNetwork, *positions: ArrayLike, **details: Any
    ) -> LineEditor:
        lines.provenance = self.lines.provenance
        return super()._changed(tool, lines, *positions, **details)

    def _describe(self, edit: Edit, lines: DislocationNetwork) -> str:
        change = lines.total_length / (self.lines.total_length or np.inf) - 1
        return f"{edit.tool.capitalize()}: {change:+.0%} in length."

    # Results ---------------------------------------------------------------------------------

    @property
    def boundaries(self) -> list[np.ndarray]:
        """Lines marked as boundaries, each (n, 3) in the unit of the network."""
        marked = self._uses_of("boundary")
        return [lines.lines[line_at(lines, self._views, at)[0]] for lines, at in marked]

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

    def _build_widgets(self) -> Any:
        hints = {name: tool.hint for name, tool in TOOLS.items()}
        self._tool = make_tool_buttons(hints, self._choose_tool, BUTTON_PX)
        self._status = widgets.HTML(TOOLS["delete"].hint)
        other = widgets.ToggleButton(description="Right view", layout={"width": "96px"})
        other.observe(lambda change: self._show_view(int(change["new"])), "value")
        buttons = [*self._history_buttons(BUTTON_PX), other, *self._zoom_buttons(BUTTON_PX)]
        self._in_scene = self.lines
        self._view = self.lines.plot(size=SCENE_SIZE_PX, show=False)
        key = widgets.Image(value=bar_png(self._view.scene, SCENE_SIZE_PX[1]), format="png")
        scene = widgets.HBox([self._view.figure, key], layout={"margin": "0 0 0 8px"})
        # On a narrow page the 3D view wraps to the next row.
        wrapping = {"flex_flow": "row wrap"}
        pictures = widgets.HBox([self._canvas.live(self._click_once), scene], layout=wrapping)
        tools = widgets.HBox([self._tool, *buttons], layout=wrapping)
        return widgets.VBox([tools, pictures, self._status])

    def _show_view(self, view: int) -> None:
        self._shown_view, self._clicks = view, []
        self._canvas.show_view(view)
        self._refresh()

    def _click(self, position: tuple[float, float]) -> None:
        if self._shown_view:
            self._status.value = in_red("Corrections are made in the left view: switch back to it.")
            return
        self._add_click(self._tool.value, np.round(position))

    def _refresh(self) -> None:
        """Redraw the lines and the pending clicks; in 3D too, if the lines have changed."""
        incidence = self._views.incidence[self._shown_view]
        size, geometry = self.lines.pixel_size, self.lines.view_geometry
        boundaries = [geometry.project(line / size, incidence) for line in self.boundaries]
        if self._edits and self._edits[-1].tool == "clear" and not self._shown_view:
            boundaries.append(band_corners(*self._edits[-1].positions))
        self._canvas.show(self.lines.reproject(incidence), boundaries, self._clicks)
        if len(self._clicks) == 2:  # only a band takes a third
            self._canvas.outline_at = partial(band_corners, *self._clicks)
        if self._widget is None or self._in_scene is self.lines:
            return
        self._in_scene, shown = self.lines, self._view.scene
        same_style = {"radius": shown.lines.radius, "depth_limits": shown.scalar.limits}
        scene = upright(network_scene(self.lines, planes=False, **same_style), geometry)
        assert scene.lines is not None  # the scene of a network has them
        self._view._show_lines(scene.lines)
        self._update_copies_later()

    def _picture(self) -> bytes:
        """Return the whole left view with the lines, whatever part of it is on the screen."""
        canvas = EditorCanvas(self._views.images, self.lines.pixel_size, self.lines.units)
        canvas.show(self.lines.reproject(self._views.incidence[0]), [], [])
        return png_of(canvas.figure, compress_level=3)


def line_editor(
    lines: DislocationNetwork, pair: ViewStack, maker: str, path: str | Path | None = None
) -> LineEditor:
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
    return LineEditor(lines, pair, EditedViews(images, incidence, azimuth), maker, path)
