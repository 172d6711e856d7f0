"""The inspector of a stereo pair, whose corrections are fitted to both views."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from numpy.typing import ArrayLike
from skimage.measure import points_in_poly

from hyperspy_stereo.engines.light_field.by_hand.change import find_new_lines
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
from hyperspy_stereo.lines.record.labels import labels_of, set_labels
from hyperspy_stereo.plotting.network_scene import for_both_eyes
from hyperspy_stereo.plotting.overlay import views_of
from hyperspy_stereo.runtime.doubt_records import add_doubts
from hyperspy_stereo.runtime.doubts import watch_doubts
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.widgets.editing.edit_file import Corrections, EditFile
from hyperspy_stereo.widgets.editing.tools import Tool
from hyperspy_stereo.widgets.editor import Editor
from hyperspy_stereo.widgets.inspector.inspector import TOOLS as SCAN_TOOLS
from hyperspy_stereo.widgets.inspector.series_images import ImageEvidence

if TYPE_CHECKING:
    from hyperspy_stereo.signals.dislocation_map import DislocationMap
    from hyperspy_stereo.signals.view_stack import ViewStack

TOOLS = {
    "cut": Tool("Click where a line is to be split.", 1),
    "join": Tool("Click two ends that belong together.", 2),
    "draw": SCAN_TOOLS["draw"],
    "delete": SCAN_TOOLS["delete"],
    "clear": Tool("Click both ends of a band, then its edge: the lines in it are deleted.", 3),
    "boundary": Tool("Click a line that is a boundary, a stacking fault or a step.", 1),
}


class LineEditor(Editor):
    """The inspector of a stereo pair: it corrects lines by clicks, or by the same calls.

    Made by ``maps.edit()``, ``lines.edit(pair)`` or ``lines.inspect(pair)``. Positions are x, y in
    px of the left view. Each correction numbers the lines anew.

    Attributes
    ----------
    lines : DislocationNetwork
        As corrected so far.
    selected : int or None
        The index of the line that all panes show.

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
        self._position_unit = lines.pixel_size
        self._begin(file, saved)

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
        self.selected = max(find_new_lines(self.lines, lines), default=None)
        return super()._changed(tool, lines, *positions, **details)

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

    @property
    def _evidence(self) -> ImageEvidence[None]:
        return ImageEvidence(self._views.images[self._shown_view], np.zeros(2), None)

    def _project(self, points: np.ndarray) -> np.ndarray:
        """Return x and y (n, 2) of points (n, 3) in px of the shown view."""
        incidence = self._views.incidence[self._shown_view]
        return self.lines.view_geometry.project(points / self.lines.pixel_size, incidence)

    def _in_this_scan(self, lines: DislocationNetwork) -> DislocationNetwork:
        size = lines.pixel_size
        points = np.column_stack([size * self._project(lines.points), lines.points[:, 2]])
        seen = DislocationNetwork(points, lines.line_index, units=lines.units, pixel_size=size)
        set_labels(seen, labels_of(lines), lines)
        return seen

    def _list_excluded_paths(self) -> list[np.ndarray]:
        """Return the boundaries, and a band that was just cleared, in px of the shown view."""
        paths = [self._project(line) for line in self.boundaries]
        if self._edits and self._edits[-1].tool == "clear" and not self._shown_view:
            paths.append(band_corners(*self._edits[-1].positions))
        return paths

    def _use_tool(self, name: str, clicks: list[np.ndarray]) -> None:
        pixels = [np.round(click[:2] / self._position_unit, 1) for click in clicks]
        super()._use_tool(name, pixels)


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
