"""Two images side by side, in which clicks mark the same points."""

from __future__ import annotations

import os
from collections.abc import Sequence
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING, Any

import ipywidgets
import numpy as np
from matplotlib.axes import Axes
from matplotlib.patheffects import withStroke

from hyperspy_stereo.engines.multiview.overlay.marks import MIN_MARKS, Marks, map_positions
from hyperspy_stereo.engines.multiview.preparing import binned
from hyperspy_stereo.image.fingerprint import image_fingerprint
from hyperspy_stereo.plotting.style import OKABE_ITO, literal, new_figure, png_of
from hyperspy_stereo.series.reading import points as point_files
from hyperspy_stereo.series.reading.images import name_images
from hyperspy_stereo.series.reading.logbook.arguments import open_images
from hyperspy_stereo.series.reading.pixels import check_kind, image_of
from hyperspy_stereo.widgets.canvas import live_canvas
from hyperspy_stereo.widgets.cell_output import LastingPanel, in_red, running_cell

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

SIZE_INCH = 8.4, 4.4
DPI = 100
SHOWN_SIDE_PX = 600  # to about which a large image is binned
GREY_QUANTILES = 0.005, 0.995
NO_MARKS = Marks(np.zeros((0, 2)), np.zeros((0, 2)))


def mark_points(
    images: Sequence[Signal2D | str | os.PathLike] | str | os.PathLike,
    path: str | os.PathLike | None = None,
) -> PointMarker:
    """Click corresponding points in images that ``reconstruct_series`` cannot register by itself.

    Choose an image, and click three or more points both in it and in the first image: particles,
    nodes, or the ends of lines. Spread them over the field of view.

    Parameters
    ----------
    images : sequence of Signal2D or path; or a folder or an acquisition table
        The images, as ``reconstruct_series`` gets them.
    path : str or Path, optional
        A ``.json`` file that keeps each click, and whose points are shown again. For a folder or a
        table it is ``points.json`` there, which ``reconstruct_series`` finds by itself.

    Returns
    -------
    PointMarker
        The panel. Give its ``points``, or the `path`, to ``reconstruct_series`` as `points`.

    Examples
    --------
    >>> marker = mark_points(images, "points.json")  # doctest: +SKIP
    >>> network = reconstruct_series(images, "Fe", g=g, points="points.json")  # doctest: +SKIP
    """
    file = point_files.locate_points_file(images) if path is None else Path(path)
    marker = PointMarker(open_images(images), file and file.absolute())
    if running_cell() is not None:
        marker.show()
    return marker


class PointMarker(LastingPanel):
    """What `mark_points` returns."""

    def __init__(
        self, signals: Sequence[Signal2D], file: Path | None, next_step: str | None = None
    ) -> None:
        if len(signals) < 2:
            raise ValueError(f"Points correspond between two or more images; got {len(signals)}.")
        self._names = name_images(signals)
        self._file = file
        saved = "" if file is None else f", or with their file {escape(file.name)}"
        self._next_step = next_step or f"Reconstruct with <code>points=marker.points</code>{saved}."
        self._fingerprints, self._shapes, self._shown = [], [], []
        for signal, name in zip(signals, self._names, strict=True):
            check_kind(signal, name)
            image = image_of(signal)
            self._fingerprints.append(image_fingerprint(image))
            self._shapes.append(image.shape)
            self._shown.append(binned(image, max(min(image.shape) // SHOWN_SIDE_PX, 1)))
        self._marks: dict[int, Marks] = {}
        self._other_pairs: list[point_files.SavedPair] = []  # of the file, for other images
        self._pending: dict[int, tuple[float, float]] = {}  # a click that awaits its partner
        self._read_file()

        self._figure = new_figure(*SIZE_INCH, DPI)
        margins = {"left": 0.005, "right": 0.995, "bottom": 0.01, "top": 0.93, "wspace": 0.02}
        self._figure.subplots(1, 2, gridspec_kw=margins)
        options = [(name, index) for index, name in enumerate(self._names)][1:]
        self._chosen = ipywidgets.Dropdown(options=options, value=min(self._marks, default=1))
        self._chosen.observe(self._on_choice, "value")
        self._undo_button = ipywidgets.Button(description="Undo")
        self._undo_button.on_click(self._undo)
        self._status = ipywidgets.HTML()
        self._refresh()

    @property
    def points(self) -> dict[int, tuple[list, list]]:
        """The points of each image that has three or more, for ``reconstruct_series``."""
        return {
            index: (marks.in_first.tolist(), marks.in_other.tolist())
            for index, marks in self._marks.items()
            if len(marks.in_first) >= MIN_MARKS
        }

    def _choose_image(self, index: int) -> None:
        """Show the image of an index, from 1, beside the first one."""
        self._chosen.value = max(index, 1)

    def __repr__(self) -> str:
        return f"<PointMarker with points in {len(self.points)} of {len(self._names)} images>"

    @property
    def _present(self) -> Marks:
        return self._marks.get(self._chosen.value, NO_MARKS)

    def _assemble(self) -> Any:
        canvas = live_canvas(self._figure)
        canvas.mpl_connect("button_press_event", self._on_click)
        tools = ipywidgets.HBox([ipywidgets.Label("Place"), self._chosen, self._undo_button])
        return ipywidgets.VBox([tools, canvas, self._status])

    def _picture(self) -> bytes:
        return png_of(self._figure)

    def _on_choice(self, _: Any) -> None:
        self._pending = {}
        self._refresh()

    def _on_click(self, event: Any) -> None:
        if event.inaxes is None or event.button != 1:
            return
        side = self._figure.axes.index(event.inaxes)
        self._pending[side] = round(event.xdata, 1), round(event.ydata, 1)
        if len(self._pending) < 2:
            self._refresh()
            return
        in_first = np.vstack([self._present.in_first, self._pending.pop(0)])
        in_other = np.vstack([self._present.in_other, self._pending.pop(1)])
        self._set_marks(Marks(in_first, in_other))

    def _undo(self, _: Any) -> None:
        if self._pending:
            self._on_choice(None)
        else:
            self._set_marks(Marks(self._present.in_first[:-1], self._present.in_other[:-1]))

    def _set_marks(self, marks: Marks) -> None:
        try:
            self._read_file()  # another panel may have marked other images since
            self._marks[self._chosen.value] = marks
            self._write_file()
        except (ValueError, OSError) as problem:
            self._status.value = in_red(problem)
        else:
            self._refresh()

    def _read_file(self) -> None:
        if self._file is None:
            return
        point_files.POINTS.check_target(self._file)
        self._other_pairs = []
        has_pairs = self._file.exists() and self._file.stat().st_size
        for pair in point_files.read_pairs(self._file) if has_pairs else []:
            if (linked := pair.find_other(self._fingerprints)) is None:
                self._other_pairs.append(pair)
            else:
                self._marks.update([linked])

    def _write_file(self) -> None:
        if self._file is None:
            return
        pairs = list(self._other_pairs)
        for index, marks in self._marks.items():
            if len(marks.in_first):
                names = self._names[0], self._names[index]
                fingerprints = self._fingerprints[0], self._fingerprints[index]
                pairs.append(point_files.SavedPair(names, fingerprints, marks))
        point_files.write_pairs(self._file, pairs)

    def _refresh(self) -> None:
        for side, index in enumerate((0, self._chosen.value)):
            ax = self._figure.axes[side]
            _draw_image(ax, self._shown[index], self._shapes[index], self._names[index])
            pending = [self._pending[side]] if side in self._pending else []
            _draw_points(ax, [*self._present[side], *pending])
        if len(self._present.in_first) >= MIN_MARKS:
            corners = np.array([(0, 0), (1, 0), (1, 1), (0, 1), (0, 0)]) * self._shapes[0][::-1]
            outline = map_positions(self._present.fit_affine(), corners)
            self._figure.axes[1].plot(*outline.T, color=OKABE_ITO["orange"], ls="--", lw=1)
        if self._widget is not None:
            self._figure.canvas.draw_idle()
        self._undo_button.disabled = not (self._pending or len(self._present.in_first))
        self._status.value = self._describe()

    def _describe(self) -> str:
        index = self._chosen.value
        n_points = len(self._present.in_first)
        if self._pending:
            return f"Now click point {n_points + 1} in the other image."
        if n_points < MIN_MARKS:
            return f"Click point {n_points + 1} of {MIN_MARKS}: a particle, a node or a line's end."
        try:
            point_files.check_marks(self._present, self._shapes[0], self._shapes[index])
        except ValueError as problem:
            return in_red(problem)
        return (
            f"{n_points} points register {escape(self._names[index])}; the dashed frame is the "
            f"first image. {self._next_step}"
        )


def _draw_image(ax: Axes, image: np.ndarray, shape: tuple[int, ...], name: str) -> None:
    """Draw a binned image in the pixels of its original `shape`."""
    height, width = shape
    low, high = np.nanquantile(image, GREY_QUANTILES)
    ax.clear()
    extent = -0.5, width - 0.5, height - 0.5, -0.5
    ax.imshow(image, cmap="gray", vmin=low, vmax=high, extent=extent, origin="upper")
    ax.set(xticks=[], yticks=[], autoscale_on=False)
    ax.set_title(literal(name), size=10)


def _draw_points(ax: Axes, points: Sequence[Any]) -> None:
    rim = [withStroke(linewidth=2.5, foreground="black")]
    style: dict[str, Any] = {"color": OKABE_ITO["orange"], "path_effects": rim}
    for number, (x, y) in enumerate(points, 1):
        ax.plot(x, y, "o", markerfacecolor="none", markersize=10, **style)
        ax.annotate(str(number), (x, y), (7, 5), textcoords="offset points", **style)
