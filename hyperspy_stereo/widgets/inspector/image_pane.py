"""The inspector's image: numbered lines over a picture that sliders change."""

from __future__ import annotations

from typing import Any

import numpy as np
from matplotlib.artist import Artist
from matplotlib.axes import Axes
from matplotlib.backends.backend_agg import RendererAgg

from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.plotting.annotated.colouring import line_scale
from hyperspy_stereo.plotting.annotated.labels import LineLabels
from hyperspy_stereo.plotting.annotated.lines import g_arrow, sense_arrows
from hyperspy_stereo.plotting.overlay import REFOCUSED_PERCENTILES, stretch
from hyperspy_stereo.plotting.style import OKABE_ITO, SELECTED
from hyperspy_stereo.widgets.editor_canvas import EditorCanvas

WIDTH_PX = 352  # and the greatest height
ARROW_SIZE_PT = 9.0
MAX_BICUBIC_PX = 160  # a larger image is hardly enlarged, and the sliders gain the time
RING_SIZE_PT = 13.0
LABEL_SIZE_PT = 8.0
DOTTED = (0, (0.1, 2.2))


class ImagePane(EditorCanvas):
    """An image with its lines; positions are in its pixels, of which the first is at `corner`."""

    def __init__(self, image: np.ndarray, lines: DislocationNetwork, corner: np.ndarray) -> None:
        inches = WIDTH_PX / 100 * min(image.shape[1] / image.shape[0], 1)
        super().__init__(image[None], lines.view_geometry.scan_step, lines.units, inches)
        self._whole = move_image(self.ax, corner)
        is_coarse = max(image.shape) <= MAX_BICUBIC_PX
        self.ax.images[0].set_interpolation("bicubic" if is_coarse else "bilinear")
        self.ax.images[0].set_interpolation_stage("data")  # several times faster than in colour
        (self._selected,) = self.ax.plot([], [], "-o", color=SELECTED, lw=2, ms=5, mec="white")
        (self._rings,) = self.ax.plot([], [], "o", mfc="none", mec=OKABE_ITO["sky"])
        self._labels: LineLabels | None = None
        self._corner: list[Artist] = []
        self._notes = _Layer()
        self.ax.add_artist(self._notes)
        self.show_image(image)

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
        paths = lines.split_by_line(lines.points_in_scan[:, :2])
        self._arrows = sense_arrows(self.ax, paths, ARROW_SIZE_PT)
        self._arrows.set_facecolor(OKABE_ITO["orange"])
        self._corner = g_arrow(self.ax, lines, 9.0)
        numbers = [str(label) for label in labels_of(lines)]
        obstacles = [self._bar, *self._corner]
        self._labels = LineLabels(self.ax, paths, numbers, LABEL_SIZE_PT, obstacles)
        self._notes.take_over([self._arrows, *self._corner, *self._labels.parts])
        self.show(paths, [], [])

    def mark(self, number: int | None, clicks: list[np.ndarray]) -> None:
        """Mark the selected line, and the clicks that wait for another."""
        path = np.zeros((0, 2)) if number is None else self._paths[number]
        self._selected.set(data=tuple(path.T), markevery=[0, len(path) - 1] if len(path) else None)
        self._selected.set_linestyle(":" if number is not None and self._is_dotted[number] else "-")
        self._marks.set_data(*np.reshape(clicks, (-1, 2)).T)
        self._redraw()

    def centre_on(self, position: np.ndarray) -> None:
        """Mark a position, and bring it as near to the middle as the zoom allows."""
        self._marks.set_data(*position[:, None])
        limits = np.array([self.ax.get_xlim(), self.ax.get_ylim()])
        self._set_limits(limits + (position - limits.mean(axis=1))[:, None])

    def set_lines_visible(self, is_visible: bool) -> None:
        """Show the lines, or the bare image."""
        for artist in (self._lines, self._selected, self._rings, self._notes, self.highlight):
            artist.set_visible(is_visible)
        self._redraw()

    def _redraw(self) -> None:
        if self._labels is not None:
            self._scale_marks()
        super()._redraw()

    def _set_limits(self, limits: np.ndarray) -> None:
        super()._set_limits(limits)
        if self._labels is not None:
            self._labels.obstacles = [self._bar, *self._corner]

    def _scale_marks(self) -> None:
        """Thin the lines and rings, and hide the arrows, while many lines are in view."""
        zoom = np.ptp(self._whole[0]) / np.ptp(self.ax.get_xlim())
        scale = line_scale(round(len(self._is_dotted) / zoom**2))
        self._lines.set_linewidth((scale * np.where(self._is_dotted, 1.8, 1.1)).tolist() or 1.1)
        self._rings.set(markersize=RING_SIZE_PT * scale**2, markeredgewidth=2 * scale**2)
        self._arrows.set_visible(scale == 1)


def move_image(ax: Axes, corner: np.ndarray) -> np.ndarray:
    """Move the image of some axes and their limits by x and y; return those limits (2, 2)."""
    limits = np.array([ax.get_xlim(), ax.get_ylim()]) + corner[:, None]
    left, right, bottom, top = ax.images[0].get_extent() + np.repeat(corner, 2)
    ax.images[0].set_extent((left, right, bottom, top))
    ax.set(xlim=tuple(limits[0]), ylim=tuple(limits[1]))
    return limits


class _Layer(Artist):
    """Artists that are rendered once for each zoom: texts are too slow for a slider."""

    zorder = 5

    def __init__(self) -> None:
        super().__init__()
        self._artists: list[Artist] = []
        self._rendered_for: tuple | None = None
        self._pixels = np.zeros((0, 0, 4), np.uint8)

    def take_over(self, artists: list[Artist]) -> None:
        """Draw some artists of the same axes in place of them, and no longer the earlier ones."""
        for artist in artists:
            artist.remove()
            artist.axes = self.axes
            artist.set_figure(self.figure)
        self._artists, self._rendered_for = artists, None

    def draw(self, renderer: Any) -> None:
        if not self.get_visible() or self.axes is None:
            return
        size = int(renderer.width), int(renderer.height), renderer.dpi
        state = size, self.axes.get_xlim(), self.axes.get_ylim()
        if state != self._rendered_for:
            layer = RendererAgg(*size)
            for artist in sorted(self._artists, key=Artist.get_zorder):
                artist.draw(layer)
            self._pixels, self._rendered_for = np.array(layer.buffer_rgba())[::-1], state
        renderer.draw_image(renderer.new_gc(), 0, 0, self._pixels)
