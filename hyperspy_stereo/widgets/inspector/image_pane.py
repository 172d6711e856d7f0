"""The inspector's image: numbered lines over a picture that sliders change."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import numpy as np
from matplotlib.artist import Artist
from matplotlib.axes import Axes
from matplotlib.backends.backend_agg import RendererAgg
from matplotlib.collections import LineCollection
from matplotlib.lines import Line2D

from hyperspy_stereo.image.grey_levels import stretch
from hyperspy_stereo.lines.editing import REACH
from hyperspy_stereo.lines.record.labels import list_named_lines, titles_of
from hyperspy_stereo.plotting.annotated.colouring import line_scale
from hyperspy_stereo.plotting.annotated.labels import MAX_NUMBERED_LINES, LineLabels
from hyperspy_stereo.plotting.annotated.lines import g_arrow, sense_arrows
from hyperspy_stereo.plotting.overlay import REFOCUSED_PERCENTILES, scale_bar, show_image
from hyperspy_stereo.plotting.style import OKABE_ITO, SELECTED, new_figure
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.widgets.editing.editor_canvas import LOST, ZoomCanvas

WIDTH_PX = 352  # and the greatest height, on a laptop
MIN_HEIGHT_INCH = 1.5
ARROW_SIZE_PT = 9.0
MAX_BICUBIC_PX = 160  # a larger image is hardly enlarged, and the sliders gain the time
RING_SIZE_PT = 13.0
LABEL_SIZE_PT = 8.0
CLOSE_UP_PX = 200  # of the image, across a view in which a line can be judged
DOTTED = (0, (0.1, 2.2))


class ImagePane(ZoomCanvas):
    """An image with its lines; positions are in its pixels, of which the first is at `corner`."""

    def __init__(self, image: np.ndarray, lines: DislocationNetwork, corner: np.ndarray) -> None:
        height, width = image.shape
        inches = WIDTH_PX / 100 * min(width / height, 1)
        figure = new_figure(inches, max(inches * height / width, MIN_HEIGHT_INCH))
        ax = show_image(figure.add_axes((0, 0, 1, 1)), image)
        calibration = lines.view_geometry.scan_step, lines.units
        super().__init__(ax, scale_bar(ax, (height, width), *calibration), *calibration)
        ax.set_autoscale_on(False)
        self._whole = move_image(self.ax, corner)
        is_coarse = max(image.shape) <= MAX_BICUBIC_PX
        self.ax.images[0].set_interpolation("bicubic" if is_coarse else "bilinear")
        self.ax.images[0].set_interpolation_stage("data")  # several times faster than in colour
        self._lines = LineCollection([], color=OKABE_ITO["orange"], capstyle="round", alpha=0.9)
        ax.add_collection(self._lines, autolim=False)  # first, so that all marks cover them
        (self.highlight,) = ax.plot([], [], "o-", color=OKABE_ITO["yellow"], lw=2.4, mec="black")
        (self._marks,) = ax.plot([], [], "+", color=OKABE_ITO["vermilion"], ms=12, mew=2)
        (self._selected,) = self.ax.plot([], [], "-o", color=SELECTED, lw=2, ms=5, mec="white")
        (self._rings,) = self.ax.plot([], [], "o", mfc="none", mec=OKABE_ITO["sky"])
        (self.guide,) = self.ax.plot([], [], "--", color=OKABE_ITO["green"], lw=1.6)
        self._set_aside = LineCollection([], color=OKABE_ITO["sky"], lw=1.6)
        self._lost = LineCollection([], color=LOST, lw=1.8)
        self._outlines = LineCollection([], color="white", lw=1, linestyles="--")
        for collection in (self._set_aside, self._lost, self._outlines):
            self.ax.add_collection(collection, autolim=False)
        self._network = lines
        self._paths: list[np.ndarray] = []
        self._hovered: int | None = None
        #: Gives the outline (n, 2) that a click at a position would complete.
        self.outline_at: Callable[[np.ndarray], np.ndarray] | None = None
        self._side_px = WIDTH_PX
        self._is_dotted = np.zeros(0, bool)
        self._notes = _Layer(self._annotate)
        self.ax.add_artist(self._notes)
        self.show_image(image)

    def set_side(self, side_px: int) -> None:
        """Give the longer side of the image some pixels of the screen."""
        if side_px != self._side_px:
            factor, self._side_px = side_px / self._side_px, side_px
            self.resize(factor)

    def show_image(self, image: np.ndarray) -> None:
        """Show another image under the same lines."""
        self.show_levels(stretch(image, REFOCUSED_PERCENTILES))

    def show_levels(self, levels: np.ndarray) -> None:
        """Show an image whose grey levels run from 0 to 1 already."""
        self.ax.images[0].set_data(levels)
        self._redraw()

    def set_grey_limits(self, black: float, white: float) -> None:
        """Choose the levels of the image, from 0 to 1, that become black and white."""
        self.ax.images[0].set_clim(black, max(white, black + 1e-3))
        self._redraw()

    def show_lines(
        self, lines: DislocationNetwork, is_dotted: np.ndarray, ringed: list[int]
    ) -> None:
        """Show lines with their numbers and their sense, and rings around some of their points."""
        self._lines.set_linewidth(1.0)  # matplotlib repeats widths and styles to a common length
        self._lines.set_linestyle([DOTTED if each else "-" for each in is_dotted] or "-")
        self._is_dotted = is_dotted
        self._rings.set_data(*lines.points_in_scan[ringed, :2].T)
        has_same_points = np.array_equal(lines.points, self._network.points)
        if titles_of(lines) != titles_of(self._network):
            self._notes.forget()
        self._network = lines
        if not has_same_points or len(self._paths) != lines.n_lines:
            self._notes.forget()
            self._paths = lines.split_by_line(lines.points_in_scan[:, :2])
            self._lines.set_segments(self._paths)
        self._redraw()

    def _hover(self, position: np.ndarray) -> None:
        if self.outline_at is not None:
            self.highlight.set(data=tuple(self.outline_at(position).T), markevery=None)
            self._redraw()
            return
        distances = [np.hypot(*(path - position).T).min() for path in self._paths]
        nearest = int(np.argmin(distances)) if min(distances, default=np.inf) <= REACH else None
        if nearest != self._hovered:
            self._hovered = nearest
            self._put_on_line(self.highlight, nearest)
            self._redraw()

    def _put_on_line(self, curve: Line2D, number: int | None) -> None:
        """Lay a curve along the line of an index, with markers at its ends."""
        path = np.zeros((0, 2)) if number is None else self._paths[number]
        curve.set(data=tuple(path.T), markevery=[0, len(path) - 1] if len(path) else None)

    def _annotate(self) -> list[Artist]:
        """Return g, and numbers for the longest lines in view; a few lines also get arrows."""
        lines = self._network
        low, high = np.sort(self.ax.viewLim.get_points(), axis=0)
        points = lines.points_in_scan[:, :2]
        n_in_view = np.bincount(lines.line_index[((points > low) & (points < high)).all(axis=1)])
        # One line more than can be numbered tells the labels that they are in a crowd.
        n_chosen = min(int(np.count_nonzero(n_in_view)), MAX_NUMBERED_LINES + 1)
        is_named = np.isin(range(len(n_in_view)), list_named_lines(lines)) & (n_in_view > 0)
        chosen = np.lexsort([-n_in_view, ~is_named])[:n_chosen]
        paths = [self._paths[line] for line in chosen]
        numbers = np.array(titles_of(lines), str)[chosen].tolist()
        corner = g_arrow(self.ax, lines, 9.0)
        labels = LineLabels(self.ax, paths, numbers, LABEL_SIZE_PT, [self._bar, *corner])
        arrows = sense_arrows(
            self.ax, [] if n_chosen > MAX_NUMBERED_LINES else paths, ARROW_SIZE_PT
        )
        arrows.set_facecolor(OKABE_ITO["orange"])
        return [arrows, *corner, *labels.parts]

    def mark(self, number: int | None, clicks: list[np.ndarray]) -> None:
        """Mark the selected line, and the clicks that wait for another."""
        self._hovered = self.outline_at = None
        self._put_on_line(self.highlight, None)
        self._put_on_line(self._selected, number)
        self._selected.set_linestyle(":" if number is not None and self._is_dotted[number] else "-")
        self._marks.set_data(*np.reshape(clicks, (-1, 2)).T)
        self.guide.set_data([], [])
        self._redraw()

    def show_set_aside(self, paths: list[np.ndarray]) -> None:
        """Show the paths (n, 2) of lines that do not count, such as those that can be restored."""
        if paths or len(self._set_aside.get_segments()):
            self._set_aside.set_segments(paths)
            self._redraw()

    def show_sorting(self, lost: list[np.ndarray], outlines: list[np.ndarray]) -> None:
        """Show the paths (n, 2) of the lines that a mark has just taken, and those of polygons."""
        for collection, paths in ((self._lost, lost), (self._outlines, outlines)):
            if paths or len(collection.get_segments()):
                collection.set_segments(paths)
                self._redraw()

    def show_guide(self, ends: np.ndarray) -> None:
        """Show the straight line (2, 2) on which the next click belongs."""
        self.guide.set_data(*ends.T)
        self.look_at(ends.mean(axis=0), self.magnification)

    def point_out(self, position: np.ndarray) -> None:
        """Mark a position, and zoom in on it if the image is large."""
        self._marks.set_data(*position[:, None])
        self.look_at(position, max(self.magnification, np.ptp(self._whole[0]) / CLOSE_UP_PX))

    def bring_into_view(self, number: int) -> None:
        """Move to a line of which nothing is in view."""
        path = self._paths[number]
        if not self.ax.bbox.count_contains(self.ax.transData.transform(path)):
            self.look_at(path[len(path) // 2], self.magnification)

    def look_at(self, position: np.ndarray, magnification: float) -> None:
        """Bring a position as near to the middle as a magnification allows."""
        around = self._whole - self._whole.mean(axis=1, keepdims=True)
        self._set_limits(position[:, None] + around / magnification)

    def follow(self, other: ImagePane) -> None:
        """Show the part of the foil that another pane of the same lines shows."""
        centre = other.ax.viewLim.get_points().mean(axis=0)
        here, there = (np.vstack([np.zeros((0, 2)), *pane._paths]) for pane in (self, other))
        if len(here) == len(there) > 0:
            nearest = np.linalg.norm(there - centre, axis=1).argmin()
            centre += here[nearest] - there[nearest]
        self.look_at(centre, other.magnification)

    @property
    def magnification(self) -> float:
        """The zoom, which is 1 for the whole image."""
        return float(np.ptp(self._whole[0]) / np.ptp(self.ax.get_xlim()))

    @property
    def screen_pixel(self) -> float:
        """The size of a pixel of the screen, in px of the image."""
        return float(np.abs(self.ax.viewLim.size).max() / self._side_px)

    def set_lines_visible(self, is_visible: bool) -> None:
        """Show the lines, or the bare image."""
        marks = self._selected, self._rings, self._notes, self.highlight
        for artist in (self._lines, self._set_aside, *marks):
            artist.set_visible(is_visible)
        self._redraw()

    def _redraw(self) -> None:
        self._scale_marks()
        super()._redraw()

    def _scale_marks(self) -> None:
        """Thin the lines and rings while many lines are in view."""
        enlargement = self.magnification * self._side_px / WIDTH_PX
        scale = line_scale(round(len(self._is_dotted) / enlargement**2))
        self._lines.set_linewidth((scale * np.where(self._is_dotted, 1.8, 1.1)).tolist() or 1.1)
        self._rings.set(markersize=RING_SIZE_PT * scale**2, markeredgewidth=2 * scale**2)


def move_image(ax: Axes, corner: np.ndarray) -> np.ndarray:
    """Move the image of some axes and their limits by x and y; return those limits (2, 2)."""
    limits = np.array([ax.get_xlim(), ax.get_ylim()]) + corner[:, None]
    left, right, bottom, top = ax.images[0].get_extent() + np.repeat(corner, 2)
    ax.images[0].set_extent((left, right, bottom, top))
    ax.set(xlim=tuple(limits[0]), ylim=tuple(limits[1]))
    return limits


class _Layer(Artist):
    """Artists that are made and rendered once for each zoom: texts are too slow for a slider."""

    zorder = 5

    def __init__(self, make_artists: Callable[[], list[Artist]]) -> None:
        super().__init__()
        self._make_artists = make_artists
        self._rendered_for: tuple | None = None
        self._pixels = np.zeros((0, 0, 4), np.uint8)

    def forget(self) -> None:
        """Make the artists anew when they are next drawn."""
        self._rendered_for = None

    def draw(self, renderer: Any) -> None:
        if not self.get_visible() or self.axes is None:
            return
        size = int(renderer.width), int(renderer.height), renderer.dpi
        state = size, self.axes.get_xlim(), self.axes.get_ylim()
        if state != self._rendered_for:
            layer = RendererAgg(*size)
            for artist in sorted(self._make_artists(), key=Artist.get_zorder):
                artist.draw(layer)
                artist.remove()
            self._pixels, self._rendered_for = np.array(layer.buffer_rgba())[::-1], state
        renderer.draw_image(renderer.new_gc(), 0, 0, self._pixels)
