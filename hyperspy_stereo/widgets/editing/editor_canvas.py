"""The image of an editor, which zooms and pans."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.plotting.overlay import scale_bar
from hyperspy_stereo.plotting.style import OKABE_ITO
from hyperspy_stereo.widgets.canvas import MouseCanvas

PX_PER_INCH = 100  # of the page, whatever the screen makes of them
GAINED, LOST = OKABE_ITO["sky"], "#FF1F3D"  # the lines that a mark has just changed
ZOOM_STEP = 1.4
MIN_FIELD_PX = 24.0
PICK_RADIUS_PX = 10.0  # on the screen
DRAG_PX = 4.0  # on the screen: a press that moves farther pans, and is no click


class ZoomCanvas(MouseCanvas):
    """Axes with an image and its scale `bar`, which zoom, pan, and report clicks in its px."""

    def __init__(self, ax: Any, bar: Any, pixel_size: float, units: str) -> None:
        super().__init__(ax)
        self._bar, self._calibration = bar, (pixel_size, units)
        self._whole = np.array([ax.get_xlim(), ax.get_ylim()])

    def live(self, on_click: Callable[[tuple[float, float]], None]) -> Any:
        """Return the widget, which calls `on_click` with the position of each click."""
        self._on_click = on_click
        canvas = self._connect()
        canvas.capture_scroll = True
        canvas.mpl_connect("scroll_event", self._scrolled)
        return canvas

    @property
    def screen_pixel(self) -> float:
        """The size of a pixel of the screen, in px of the image."""
        return float(np.ptp(self.ax.get_xlim())) / (self.figure.get_figwidth() * PX_PER_INCH)

    def snap_to_border(self, position: ArrayLike) -> np.ndarray:
        """Return a position (2,), moved onto the border of the image if it is next to it."""
        radius = PICK_RADIUS_PX * self.screen_pixel
        first, last = np.sort(self._whole).T
        snapped = np.where(np.less(position, first + radius), first, position)
        return np.where(snapped > last - radius, last, snapped)

    def toggle_overlay(self) -> None:
        """Hide all lines on the image, or show them again."""
        for artist in (*self.ax.lines, *self.ax.collections):
            artist.set_visible(not artist.get_visible())
        self._redraw()

    def resize(self, factor: float) -> None:
        """Enlarge the figure and its widget by a factor."""
        self.figure.set_size_inches(factor * self.figure.get_size_inches())
        if self._is_live:
            canvas: Any = self.figure.canvas
            canvas.layout.width = f"{self.figure.get_figwidth() * PX_PER_INCH:.0f}px"
        self._redraw()

    def zoom(self, factor: float, at: tuple[float, float] | None = None) -> None:
        """Enlarge by a factor about a position, by default the middle."""
        limits = np.array([self.ax.get_xlim(), self.ax.get_ylim()])
        centre = (limits.mean(axis=1) if at is None else np.array(at))[:, None]
        width, whole = np.ptp(limits[0]), np.ptp(self._whole[0])
        factor = float(np.clip(factor, width / whole, max(width / MIN_FIELD_PX, 1)))
        self._set_limits(centre + (limits - centre) / factor)

    def _set_limits(self, limits: np.ndarray) -> None:
        """Show a part of the image, moved back if it reaches beyond it."""
        limits = limits + np.maximum(self._whole.min(axis=1) - limits.min(axis=1), 0)[:, None]
        limits = limits - np.maximum(limits.max(axis=1) - self._whole.max(axis=1), 0)[:, None]
        self.ax.set(xlim=tuple(limits[0]), ylim=tuple(limits[1]))
        self._bar.remove()
        self._bar = scale_bar(self.ax, tuple(np.ptp(limits, axis=1)[::-1]), *self._calibration)
        self._redraw()

    def _scrolled(self, event: Any) -> None:
        if event.inaxes is self.ax:
            self.zoom(ZOOM_STEP ** np.sign(event.step), (event.xdata, event.ydata))

    def _left(self, _: Any) -> None:
        self._press = None

    def _released(self, _: Any) -> None:
        press, self._press = self._press, None
        if press is not None and press.button == 1 and not self._is_dragging:
            self._on_click((press.xdata, press.ydata))

    def _moved(self, event: Any) -> None:
        if event.inaxes is not self.ax:
            return
        if self._press is None:
            self._hover(np.array([event.xdata, event.ydata]))
            return
        self._is_dragging |= np.hypot(event.x - self._press.x, event.y - self._press.y) > DRAG_PX
        if self._is_dragging:
            shift = np.array([[self._press.xdata - event.xdata], [self._press.ydata - event.ydata]])
            self._set_limits(np.array([self.ax.get_xlim(), self.ax.get_ylim()]) + shift)

    def _hover(self, position: np.ndarray) -> None:
        """Respond to the mouse at a position, while no button is pressed."""
