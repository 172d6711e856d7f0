"""A matplotlib canvas that responds to the mouse, and a throttle for its events."""

from __future__ import annotations

import asyncio
import io
from collections.abc import Callable
from typing import Any

import matplotlib
import numpy as np
from matplotlib.figure import Figure
from PIL import Image


def live_canvas(figure: Figure) -> Any:
    """An ipympl canvas for a figure, without its tool bar."""

    # Importing ipympl makes it the backend of all figures, unless it already is. The previous one
    # is restored by name only: it may be one that cannot be loaded here, such as qt.
    before = matplotlib.get_backend()
    matplotlib.rcParams["backend"] = "module://ipympl.backend_nbagg"
    try:
        from ipympl.backend_nbagg import Canvas, FigureManager
    finally:
        matplotlib.rcParams["backend"] = before

    class QuickCanvas(Canvas):
        """Compresses pictures lightly: the browser is near, and compression is slow."""

        _png_is_old: bool  # of ipympl

        def get_diff_image(self) -> bytes | None:
            if not self._png_is_old:
                return None
            pixels = np.array(self.get_renderer().buffer_rgba())
            # What ipympl keeps for viewers without a kernel.
            self._last_buff = pixels.view(np.uint32).squeeze(2)
            self._png_is_old = self._force_full = False
            self.set_image_mode("full")
            with io.BytesIO() as packed:
                Image.fromarray(pixels).convert("RGB").save(packed, format="png", compress_level=1)
                return packed.getvalue()

    canvas = QuickCanvas(figure)
    canvas.header_visible = canvas.footer_visible = canvas.resizable = False
    canvas.toolbar_visible = False
    canvas.syncing_data_url = False  # a second compression, for a copy that the panels make anyway
    FigureManager(canvas, 0)  # binds itself to the canvas, which sends nothing without one
    return canvas


class MouseCanvas:
    """Axes whose widget reports the mouse to `_moved`, `_released` and `_left`."""

    _moved: Callable[[Any], None]
    _released: Callable[[Any], None]
    _left: Callable[[Any], None]  # a release outside of the canvas is never reported

    def __init__(self, ax: Any) -> None:
        self.ax, self.figure = ax, ax.figure
        self._press: Any = None
        self._is_live = self._is_dragging = False
        self._latest = Latest()

    def _connect(self) -> Any:
        self._is_live = True
        canvas = live_canvas(self.figure)
        canvas.layout.width, canvas.layout.flex = f"{self.figure.bbox.width:.0f}px", "0 0 auto"
        canvas.mpl_connect("button_press_event", self._pressed)
        canvas.mpl_connect("button_release_event", self._released)
        canvas.mpl_connect("motion_notify_event", self._moved)
        canvas.mpl_connect("figure_leave_event", self._left)
        return canvas

    def _pressed(self, event: Any) -> None:
        if event.inaxes is self.ax:
            self._press, self._is_dragging = event, False

    def _redraw(self) -> None:
        if self._is_live:
            self._latest.soon(self.figure.canvas.draw_idle)


class Latest:
    """Runs only the newest of many calls, once the kernel has read all of them."""

    def __init__(self) -> None:
        self._waiting: asyncio.TimerHandle | None = None
        self._function: Callable[[], None]  # set whenever a call is waiting

    def soon(self, function: Callable[[], None]) -> None:
        """Run a function shortly, in place of any that is waiting."""
        if self._waiting is not None:
            self._function = function
        else:
            # Enough for the kernel to read what has come in the meantime.
            self.after_pause(function, 0.015)

    def after_pause(self, function: Callable[[], None], seconds: float) -> None:
        """Run a function once nothing else has been requested for some seconds."""
        self.cancel()
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:
            function()
            return
        self._function = function
        self._waiting = loop.call_later(seconds, self._run)

    def cancel(self) -> None:
        """Forget the waiting call."""
        if self._waiting is not None:
            self._waiting.cancel()
            self._waiting = None

    def _run(self) -> None:
        self._waiting = None
        self._function()
