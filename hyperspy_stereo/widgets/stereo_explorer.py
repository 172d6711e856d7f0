"""Two detectors under the mouse, and the stereo pair that follows them."""

from __future__ import annotations

from functools import partial
from html import escape
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets
import numpy as np
from matplotlib.colors import to_rgba
from matplotlib.figure import Figure
from matplotlib.patches import Circle
from matplotlib.patheffects import withStroke
from numpy.typing import ArrayLike

from hyperspy_stereo.image.grey_levels import stretch
from hyperspy_stereo.plotting.detector_chart import show_disc
from hyperspy_stereo.plotting.overlay import anaglyph, scale_bar
from hyperspy_stereo.plotting.style import EYES, KIKUCHI, new_figure, plain_style, png_of
from hyperspy_stereo.runtime.provenance import variable_name
from hyperspy_stereo.widgets.canvas import Latest, live_canvas
from hyperspy_stereo.widgets.cell_output import LastingPanel, in_red
from hyperspy_stereo.widgets.detector_pair import DetectorPair, LiveViews

if TYPE_CHECKING:
    from hyperspy_stereo.signals.stereo_pair import StereoPair


class StereoPicture:
    """The figure of the explorer; all artists are made once, and only their data change."""

    @plain_style
    def __init__(self, detectors: DetectorPair, pattern: ArrayLike, mrad_per_px: float) -> None:

        self.figure = new_figure(10.2, 4.55, 96)
        # With a fixed y, matplotlib does not lay out the titles again for each frame.
        title: dict[str, Any] = {"fontsize": 10, "pad": 4, "y": 1.0}
        self.axes, self.titles, self.images = {}, {}, {}
        for name, box, colour in (
            ("pattern", (0.006, 0.012, 0.362, 0.93), "black"),
            ("anaglyph", (0.374, 0.012, 0.39, 0.93), "black"),
            ("left", (0.772, 0.512, 0.222, 0.43), EYES[0]),
            ("right", (0.772, 0.012, 0.222, 0.43), EYES[1]),
        ):
            self.axes[name] = ax = self.figure.add_axes(box)
            ax.set_axis_off()
            self.titles[name] = ax.set_title("", color=colour, **title)
            if name != "pattern":
                self.images[name] = ax.imshow(np.ones((2, 2, 3)), interpolation="bilinear")
        self._size: Any = None
        self._bar: Any = None

        ax, disc = self.axes["pattern"], detectors.disc
        left, right, bottom, top = show_disc(ax, np.asarray(disc.centre), disc.radius, pattern)
        ax.images[0].set_interpolation("bilinear")
        self.titles["pattern"].set_text("mean pattern: drag the detectors")
        scale_bar(ax, (bottom - top, right - left), mrad_per_px, "mrad")
        line = detectors.line()
        if line is not None:
            ax.plot(*line.T, color=KIKUCHI, lw=1.2, alpha=0.9, scalex=False, scaley=False)
        halo = [withStroke(linewidth=3, foreground="white", alpha=0.85)]
        self.circles, self._letters = [], []
        for letter, colour in zip("LR", EYES, strict=True):
            style = {"fc": to_rgba(colour, 0.16), "ec": colour, "lw": 2.4, "zorder": 4}
            self.circles.append(ax.add_patch(Circle((0, 0), 1, **style)))
            text = ax.text(0, 0, letter, color=colour, fontsize=13, fontweight="bold", zorder=5)
            text.set(ha="center", va="center", path_effects=halo)
            self._letters.append(text)

    def show(self, detectors: DetectorPair, views: LiveViews) -> None:
        """Move the circles, dashed where a detector leaves the disc, and show the views."""
        for which, position in enumerate(detectors.positions):
            dashes = "--" if detectors.leaving[which] else "-"
            self.circles[which].set(center=position, radius=detectors.radius, linestyle=dashes)
            self._letters[which].set_position(position)
        inside = np.isfinite(views.left)
        coarse = "" if views.whole else ", thumbnail scan"
        self.titles["anaglyph"].set_text(f"anaglyph, red–cyan: {views.angle_text}{coarse}")
        pictures = {"anaglyph": anaglyph(views.left, views.right)}
        for name in ("left", "right"):
            self.titles[name].set_text(f"{name} view")
            pictures[name] = np.repeat(stretch(getattr(views, name))[..., None], 3, axis=-1)
        for name, picture in pictures.items():
            picture[~inside] = 1.0
            self.images[name].set_data(picture)
        # The size of the views depends on their rotation.
        size = (inside.shape, views.pixel_size)
        if size != self._size:
            self._size = size
            left, right, bottom, top = -0.5, inside.shape[1] - 0.5, inside.shape[0] - 0.5, -0.5
            for name, image in self.images.items():
                image.set_extent((left, right, bottom, top))
                self.axes[name].set(xlim=(left, right), ylim=(bottom, top))
            if self._bar is not None:
                self._bar.remove()
            self._bar = scale_bar(self.axes["anaglyph"], *size, views.units)


class StereoExplorer(LastingPanel):
    """Two draggable detectors on the mean pattern; the pair, its anaglyph and its angle follow.

    Made by :meth:`hyperspy_stereo.Diffraction4DStereo.interactive_stereo`. Without a browser the
    detectors are moved by :meth:`set`; a notebook that is only read shows the last picture.

    Parameters
    ----------
    detectors : DetectorPair
        Their initial state.
    scan : LiveScan
        What they look at: ``quick(detectors)`` and ``whole(detectors)`` give
        :class:`~hyperspy_stereo.widgets.detector_pair.LiveViews`, ``pair(detectors)`` the signal.
    pattern, mrad_per_px : array-like of shape (H, W), float
        The mean pattern and its scale.
    note : str
        Shown below the pictures.

    Attributes
    ----------
    detectors, views : DetectorPair, LiveViews
        The current state.
    widget : ipywidgets.VBox
        The pictures with their controls.

    Notes
    -----
    It uses plain matplotlib mouse events on its own ipympl canvas rather than HyperSpy's
    ``CircleROI``, which needs ``s.plot()`` under an interactive backend, recomputes for every mouse
    event however many are waiting, and knows neither a partner nor a line to stay on.
    """

    def __init__(
        self,
        detectors: DetectorPair,
        scan: Any,
        pattern: ArrayLike,
        mrad_per_px: float,
        note: str = "",
    ) -> None:
        self.detectors = detectors
        self.views: LiveViews = scan.whole(detectors)
        self._scan, self._note, self._mrad_per_px = scan, note, mrad_per_px
        self._grabbed: tuple[int, np.ndarray] | None = None
        self._latest = Latest()
        self._controls: dict[str, Any] = {}
        self._artists = StereoPicture(detectors, pattern, mrad_per_px)
        self._refresh()

    @property
    def figure(self) -> Figure:
        """The pictures; not registered with pyplot."""
        return self._artists.figure

    @property
    def pair(self) -> StereoPair:
        """The pair of views that the detectors see now; what :attr:`code` makes."""
        return self._scan.pair(self.detectors)

    @property
    def code(self) -> str:
        """The call that makes :attr:`pair`, for a script."""
        name = variable_name(self._scan.signal, "s")
        return self.detectors.code(name, rotation=self._scan.rotation)

    @property
    def text(self) -> str:
        """What is printed below the pictures: the stereo angle and the detectors."""
        d, mrad = self.detectors, self._mrad_per_px
        both = ", ".join(f"({x:.1f}, {y:.1f})" for x, y in d.positions)
        return (
            f"stereo angle {self.views.angle_text}; detectors at {both} px, radius "
            f"{d.radius:.1f} px = {d.radius * mrad:.1f} mrad"
        )

    @property
    def warnings(self) -> list[str]:
        """Warnings about these views."""
        return [*self.detectors.warnings(), *([self._note] if self._note else [])]

    def set(
        self,
        left: ArrayLike | None = None,
        right: ArrayLike | None = None,
        radius: float | None = None,
        snap: bool | None = None,
        linked: bool | None = None,
    ) -> StereoExplorer:
        """Change the detectors, update pictures and controls, and return the explorer.

        Parameters
        ----------
        left, right : (x, y), optional
            Where to move a detector, px of the pattern; snapping and linking apply as in a drag.
        radius, snap, linked : optional
            As in :class:`DetectorPair`.

        Raises
        ------
        TypeError, ValueError
            If there is no Kikuchi line to snap to, a position or the radius is invalid, or the
            detectors would coincide.
        """
        detectors = self.detectors.with_rules(snap, linked)
        if radius is not None:
            if isinstance(radius, bool) or not isinstance(radius, int | float | np.number):
                raise TypeError(f"radius={radius!r}: give a number of px.")
            if not radius > 0:
                raise ValueError(f"radius={radius!r}: give px above 0.")
            detectors = detectors.with_radius(radius)
        if left is not None or right is not None:
            detectors = detectors.placed(left, right)
        self._latest.cancel()
        self.detectors, self.views = detectors, self._scan.whole(detectors)
        self._refresh()
        for name, control in self._controls.items():
            control.value = getattr(detectors, name)
        return self

    def _refresh(self) -> None:
        """Show where the detectors are and what they see."""
        self._artists.show(self.detectors, self.views)
        if self._widget is not None:
            self._show_text()
            self.figure.canvas.draw_idle()

    def _assemble(self) -> Any:

        canvas = live_canvas(self.figure)
        canvas.mpl_connect("button_press_event", self._pressed)
        canvas.mpl_connect("motion_notify_event", self._dragged)
        canvas.mpl_connect("button_release_event", self._released)
        pair, (low, high) = self.detectors, self.detectors.limits
        radius = widgets.FloatSlider(pair.radius, min=low, max=high, step=(high - low) / 100)
        radius.description, radius.readout_format = "radius (px)", ".1f"
        radius.layout.width = "320px"
        checkbox = partial(widgets.Checkbox, indent=False, layout={"width": "170px"})
        snap = checkbox(pair.snap, description="on the Kikuchi line", disabled=pair.azimuth is None)
        linked = checkbox(pair.linked, description="opposite each other")
        self._controls = {"radius": radius, "snap": snap, "linked": linked}
        for name, control in self._controls.items():
            control.observe(partial(self._control_changed, name), "value")
        self._status = widgets.HTML(layout={"max_width": "980px", "margin": "0 0 0 6px"})
        self._show_text()
        return widgets.VBox([widgets.HBox([radius, snap, linked]), canvas, self._status])

    def _pressed(self, event: Any) -> None:
        if event.inaxes is self._artists.axes["pattern"] and event.button == 1:  # the left one
            point = np.array([event.xdata, event.ydata])
            which = self.detectors.at(point)
            if which is not None:
                # The detector does not jump to the mouse: it keeps its offset.
                self._grabbed = which, np.asarray(self.detectors.positions[which]) - point

    def _dragged(self, event: Any) -> None:
        if self._grabbed is not None and event.x is not None:
            which, offset = self._grabbed
            # Where the mouse is on the pattern; beyond the axes too.
            to_pattern = self._artists.axes["pattern"].transData.inverted()
            position = to_pattern.transform((event.x, event.y))
            self.detectors = self.detectors.moved(which, position + offset)
            self._latest.soon(self._step)

    def _released(self, event: Any) -> None:
        if self._grabbed is not None:
            self._dragged(event)
            self._grabbed = None
            self._latest.after_pause(self._settle, 0.0)

    def _control_changed(self, name: str, change: dict) -> None:
        if round(change["new"], 2) == getattr(self.detectors, name):
            return  # `set` has moved the control; radii are rounded to 0.01 px
        if name == "radius":
            self.detectors = self.detectors.with_radius(change["new"])
        else:
            self.detectors = self.detectors.with_rules(**{name: change["new"]})
        self._latest.soon(self._step)

    def _step(self) -> None:
        """Follow the detectors with what is in memory."""
        self.views = self._scan.quick(self.detectors)
        self._refresh()
        if self._grabbed is None and not self.views.whole:
            self._latest.after_pause(self._settle, 0.5)

    def _settle(self) -> None:
        """The detectors have come to rest: show the whole scan."""
        if self._scan.has_thumbnail:
            self._show_text("computing the whole scan …")
            try:
                self.views = self._scan.whole(self.detectors)
            except (OSError, ValueError) as error:
                # In a callback nobody would see it.
                self._show_text(f"The whole scan could not be read: {error}")
                return
        else:
            self.views = self._scan.quick(self.detectors)
        self._refresh()

    def _show_text(self, busy: str = "") -> None:
        lines = [f"<b>{escape(self.text)}</b>"]
        lines += [in_red(f"⚠ {warning}") for warning in self.warnings]
        lines.append(f"<i>{escape(busy)}</i>" if busy else f"<code>{escape(self.code)}</code>")
        self._status.value = '<div style="line-height:1.5">' + "<br>".join(lines) + "</div>"

    def _picture(self) -> bytes:
        return png_of(self.figure)

    def __repr__(self) -> str:
        return f"<StereoExplorer: {self.text}>"
