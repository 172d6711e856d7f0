"""The image of the editor of one micrograph, which stays quick with a camera's whole frame."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
from matplotlib.patheffects import withStroke

from hyperspy_stereo.image.grey_levels import to_grey_levels
from hyperspy_stereo.lines.detection.area.valid_area import fill_missing
from hyperspy_stereo.neural.tiles import binned
from hyperspy_stereo.plotting.annotated.counted_lines import (
    COUNTED,
    LOOPS,
    REMOVED,
    UNSURE,
    join_with_gaps,
    tint_excluded,
)
from hyperspy_stereo.plotting.overlay import scale_bar
from hyperspy_stereo.plotting.style import new_figure
from hyperspy_stereo.widgets.editing.editor_canvas import (
    GAINED,
    LOST,
    PICK_RADIUS_PX,
    PX_PER_INCH,
    ZoomCanvas,
)

MAX_SIZE_PX = np.array([760, 560])  # on the screen; with its tools it fits a laptop's 1280 x 800
MIN_WIDTH_PX = 300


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
