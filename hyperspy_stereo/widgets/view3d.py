"""An interactive figure with its controls, a picture for static viewers, and files."""

from __future__ import annotations

import base64
from collections.abc import Callable, Mapping
from dataclasses import replace
from html import escape
from itertools import chain, count, cycle
from pathlib import Path
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets
import numpy as np

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.measuring import Measurement, measure_points, with_error
from hyperspy_stereo.plotting.isosurface import at_threshold
from hyperspy_stereo.plotting.renderers.matplotlib_view import add_colour_key, bar_png, figure_of
from hyperspy_stereo.plotting.renderers.page import scene_html
from hyperspy_stereo.plotting.scene import Camera, Label, Lines, Scene, Segment, Tomogram, from_y_up
from hyperspy_stereo.plotting.style import SELECTED, png_of
from hyperspy_stereo.runtime.summaries import choose_depth_unit
from hyperspy_stereo.widgets.cell_output import COPY, LastingPanel, prepare_for_mouse, running_cell

if TYPE_CHECKING:
    from hyperspy_stereo.plotting.renderers.ipyvolume_view import IpyvolumeFigure

PAGE = """<iframe title="{title}" loading="lazy" srcdoc="{page}" style="display: block; border: 0;
width: 100%; max-width: {width}px; height: {height}px"></iframe>"""
RULER = SELECTED
# The surfaces of the foil that can show a view; the one at low depth is on top, as the beam runs
# downwards.
FACES = {"none": "none", "upper": "low", "lower": "high", "both": "both"}
DIRECTIONS = {
    "Home": (None, "First view"),
    "Image": (Camera(0, 90), "Along the beam: x right, y down, as in the images"),
    "Front": (Camera(0, 0), "Along y"),
    "Side": (Camera(90, 0), "Along x"),
}


def line_fractions(lines: Lines, number: int) -> tuple[np.ndarray, np.ndarray]:
    """Indices of the points of a numbered line, and how far along it each lies, from 0 to 1."""
    numbers = lines.list_numbers()
    if number not in numbers:
        is_deleted = number in range(max(numbers))
        raise ValueError(
            f"Line {number} was deleted, or joined to another."
            if is_deleted
            else f"There are {len(numbers)} lines, numbered from {min(numbers)} to "
            f"{max(numbers)}; {number!r} was given."
        )
    indices = np.flatnonzero(lines.line_index == numbers.index(number))
    points = lines.points[indices]
    along = arc_length(points)
    return indices, along / (along[-1] or 1.0)


def rigid(width: int) -> dict[str, str]:
    """Layout of a control that keeps its width, px."""
    return {"width": f"{width}px", "flex": "0 0 auto"}


class View3D(LastingPanel):
    """A scene in a notebook: rotate it with the mouse, choose colours, look at a section.

    The notebook also keeps a copy that needs no kernel: it still rotates when the file is opened
    the next day, or on a web page. Methods that change the view return it; those that save it
    return the path.

    Parameters
    ----------
    scene : Scene
        What to show.
    size : (int, int)
        Width and height of the figure, px.
    checks : mapping of str to callable, optional
        Functions that draw the network over each view (PNG bytes), by name; shown on request.

    Attributes
    ----------
    widget : ipywidgets.VBox
        The figure with its controls and colour bar.
    measurement : Measurement or None
        The last measurement.

    Examples
    --------
    >>> from hyperspy_stereo.lines import DislocationNetwork
    >>> view = DislocationNetwork([[0, 0, 0], [30, 0, 40]], [0, 0], units="nm").plot()
    >>> view.measure((0, 0.0), (0, 1.0)).distance
    50.0
    """

    def __init__(
        self,
        scene: Scene,
        size: tuple[int, int] = (640, 480),
        checks: Mapping[str, Callable[[], bytes]] | None = None,
    ) -> None:
        self.scene = scene
        self.size = size
        self.measurement: Measurement | None = None
        self._checks = dict(checks or {})
        self._drawn: IpyvolumeFigure | None = None
        self._controls: dict[str, Any] = {}

    @property
    def figure(self) -> Any:
        """The ipyvolume figure; built on first use."""
        return self._draw().figure

    def _draw(self) -> IpyvolumeFigure:
        if self._drawn is None:
            from hyperspy_stereo.plotting.renderers.ipyvolume_view import IpyvolumeFigure

            self._drawn = IpyvolumeFigure(self.scene, self.size)
            prepare_for_mouse(self._drawn.clicks)
        return self._drawn

    def colour_by(self, name: str) -> View3D:
        """Let the colours show another scalar ("depth", "sigma", "confidence", "line", "burgers").

        Raises
        ------
        ValueError
            If there is no such scalar.
        """
        self.scene = self.scene.coloured_by(name)
        if self._drawn is not None:
            self._drawn.colour_by(self.scene.scalar)
        if self._controls:
            self._controls["bar"].value = bar_png(self.scene, self.size[1])
            self._controls["colour"].value = name
        return self

    def measure(self, start: tuple[int, float], end: tuple[int, float]) -> Measurement:
        """Measure between two points on lines, and show the bar between them.

        Parameters
        ----------
        start, end : (int, float)
            The number that is printed on a line, and how far along it, from 0 (its start) to 1
            (its end).

        Returns
        -------
        Measurement
            Distance, depth difference and inclination with their 1-sigma.

        Raises
        ------
        ValueError
            If there is no such line, or the fraction is not within 0..1.
        """
        lines = self.scene.lines
        if lines is None or len(lines.points) == 0:
            raise ValueError("There are no lines to measure between.")
        ends = []
        for line, fraction in (start, end):
            indices, fractions = line_fractions(lines, line)
            if not 0 <= fraction <= 1:
                raise ValueError(
                    f"A position on a line is a fraction of its length, from 0 to 1; {fraction!r} "
                    "was given."
                )
            ends.append(indices[np.argmin(np.abs(fractions - fraction))])
        sigma = np.zeros((2, 3)) if lines.sigma is None else lines.sigma[ends]
        first, second = lines.points[ends]
        self.measurement = m = measure_points(first, second, sigma[0], sigma[1], self.scene.units)
        if self._drawn is not None:
            self._drawn.show_ruler(Segment(m.start, m.end, RULER, 3.0))
        return m

    def clear_measurement(self) -> View3D:
        """Remove the bar."""
        self.measurement = None
        if self._drawn is not None:
            self._drawn.hide_ruler()
        return self

    def follow_clicks(self, follow: Callable[[int], None] | None) -> View3D:
        """Call a function with the index of each clicked line point; None stops this.

        Clicks arrive only while the figure is on screen, and not in stereo mode.
        """
        self._draw().on_click = follow
        return self

    def show_images(self, faces: str = "both") -> View3D:
        """Choose the surfaces of the foil that show a view.

        An image behind the lines is drawn as it is, one in front of them as a veil.

        Parameters
        ----------
        faces : {"none", "low", "high", "both"}
            The first view lies on the upper surface, which is at low depth, the last one on the
            lower, at high depth.

        Raises
        ------
        ValueError
            If there are no images, or there is no such choice.
        """
        if faces not in FACES.values():
            known = ", ".join(map(repr, FACES.values()))
            raise ValueError(f"faces is one of {known}; {faces!r} was given.")
        if not self.scene.pictures:
            raise ValueError("This view contains no images: make it by lines.plot(images=pair).")
        self.scene = replace(self.scene, faces=faces)
        if self._drawn is not None:
            self._drawn.show_images(faces)
        if self._controls:
            self._controls["images"].value = faces
        return self

    def set_threshold(self, threshold: float) -> View3D:
        """Show the surface of the tomogram at another of its values.

        Raises
        ------
        ValueError
            If the view holds no tomogram.
        """
        if self.scene.tomogram is None:
            raise ValueError("This view contains no tomogram: make it by plot(volume=tomogram).")
        if threshold != self.scene.tomogram.threshold:
            self.scene = at_threshold(self.scene, threshold)
            if self._drawn is not None:
                self._drawn.show_surface(self.scene.meshes[0])
        return self

    def _threshold_slider(self, tomogram: Tomogram) -> widgets.FloatSlider:
        low, high = min(tomogram.limits[0], tomogram.threshold), tomogram.limits[1]
        slider = widgets.FloatSlider(
            value=tomogram.threshold,
            min=low,
            max=high,
            step=(high - low) / 100,
            description="Threshold",
            continuous_update=False,
            readout_format=".2g",
            layout={"width": "320px"},
        )
        slider.observe(lambda change: self.set_threshold(change["new"]), "value")
        return slider

    def _show_lines(self, lines: Lines) -> None:
        """Show other lines in place, from where the user has moved the camera."""
        self.scene = replace(self.scene, lines=lines)
        if self._drawn is not None:
            self._drawn.scene = self.scene
            self._drawn.show_lines(lines)

    def _recolour_lines(self, lines: Lines) -> None:
        """Like `_show_lines` for lines that differ only in their colours, which is much faster."""
        self.scene = replace(self.scene, lines=lines)
        if self._drawn is not None:
            self._drawn.scene = self.scene
            self._drawn.colour_by(self.scene.scalar)

    def _thickness_slider(self) -> list[widgets.FloatLogSlider]:
        """Return a slider for the radius of the tubes, if there are any."""
        if (lines := self.scene.lines) is None:
            return []
        slider = widgets.FloatLogSlider(1.0, base=2, min=-2, max=2, description="Thickness")
        slider.readout, slider.continuous_update, slider.layout = False, False, rigid(180)
        slider.observe(
            lambda change: self._show_lines(replace(lines, radius=lines.radius * change["new"])),
            "value",
        )
        return [slider]

    def _direction_buttons(self) -> list[widgets.Button]:
        buttons = []
        for name, (camera, tooltip) in DIRECTIONS.items():
            button = widgets.Button(description=name, tooltip=tooltip, layout=rigid(68))
            button.on_click(lambda _, camera=camera: self._draw().reset_view(camera))
            buttons.append(button)
        return buttons

    def _save_button(self) -> tuple[widgets.Button, widgets.Label]:
        """Return a button that saves the picture next to the notebook, and the file's name."""
        button, name = (
            widgets.Button(description="Save picture", layout=rigid(110)),
            widgets.Label(),
        )

        def save(_: Any) -> None:
            free = (path for n in count(1) if not (path := Path(f"view_{n}.png")).exists())
            name.value = self.save_png(next(free)).name

        button.on_click(save)
        return button, name

    def _assemble(self) -> widgets.Box:
        drawn, scene, controls = self._draw(), self.scene, self._controls
        bar = bar_png(scene, self.size[1])
        controls["bar"] = widgets.Image(value=bar, format="png", layout={"flex": "0 0 auto"})

        def recolour(change: dict) -> None:
            if change["new"] != self.scene.colour:  # otherwise `colour_by` has set the list
                self.colour_by(change["new"])

        top: list[Any] = []
        if scene.scalars:
            controls["colour"] = colour = widgets.Dropdown(
                options=list(scene.scalars), value=scene.colour, description="Colour"
            )
            colour.layout = rigid(190)
            colour.observe(recolour, "value")
            top.append(colour)

        margin = 0.02 * (scene.foil.high - scene.foil.low)
        factor, unit = choose_depth_unit(scene.units)
        low = factor * (scene.depth_range[0] - margin - scene.depth_origin)
        high = factor * (scene.depth_range[1] + margin - scene.depth_origin)

        def show_section(change: Any) -> None:
            drawn.show_depths(*(depth / factor + scene.depth_origin for depth in change["new"]))

        section = widgets.FloatRangeSlider(
            value=(low, high),
            min=low,
            max=high,
            step=(high - low) / 200,
            description=f"Depth ({unit})",
            continuous_update=False,
            readout_format=".0f" if high - low > 20 else ".3g",
            layout={"width": "340px"},
        )
        section.add_class("whole-readout")
        section.observe(show_section, "value")
        # Two pictures side by side, for those who can fuse them or have a stereo viewer.
        stereo = widgets.ToggleButton(description="Stereo", icon="eye", layout=rigid(100))
        widgets.link((drawn.figure, "stereo"), (stereo, "value"))
        # Where a slider is narrow, as in the panel, its readout would be cut off.
        style = "<style>.whole-readout .widget-readout { flex: none; }</style>"
        top += [*self._thickness_slider(), section, widgets.HTML(style, layout={"display": "none"})]

        second = [*self._direction_buttons(), stereo]
        if scene.tomogram is not None:
            top.append(self._threshold_slider(scene.tomogram))
        if scene.pictures:
            controls["images"] = faces = widgets.Dropdown(
                options=FACES, value=scene.faces, description="Images", layout={"width": "190px"}
            )
            faces.observe(lambda change: self.show_images(change["new"]), "value")
            top.append(faces)
        tools = [self._ruler(scene.lines)] if scene.lines and len(scene.lines.points) else []
        tools += [self._check()] if self._checks else []
        second += [*(toggle for toggle, _ in tools), *self._save_button()]

        rows = [widgets.HBox(top, layout={"flex_flow": "row wrap"})]  # for narrow notebooks
        rows.append(widgets.HBox(second, layout={"flex_flow": "row wrap"}))
        rows.append(widgets.HBox([drawn.figure, controls["bar"]]))
        return widgets.VBox(rows + [box for _, box in tools])

    def _ruler(self, lines: Lines) -> tuple[Any, Any]:
        """A button, and what it opens: sliders for two points on lines, and the measurement."""
        toggle = widgets.ToggleButton(description="Measure", icon="arrows-h", layout=rigid(120))
        result = widgets.HTML(layout={"flex": "0 0 auto"})
        ends, numbers = [], lines.list_numbers()
        for name, start in (("A: line", 0.0), ("B: line", 1.0)):
            line = widgets.Dropdown(options=sorted(numbers), description=name)
            line.layout.width = "150px"
            along = widgets.FloatSlider(start, max=1, step=0.005, description="along it")
            along.readout, along.layout.width = False, "280px"
            ends.append((line, along))
        hint = widgets.HTML("Click two points on lines, or choose them here:")
        sliders = widgets.VBox([hint, *map(widgets.HBox, ends)])
        box = widgets.HBox([sliders, result], layout={"display": "none"})
        alternating = cycle(ends)

        def measure(_: Any = None) -> None:
            m = self.measure(*((line.value, along.value) for line, along in ends))
            units = f" {escape(m.units)}"
            rows = (
                ("distance", m.distance, m.distance_error, units),
                ("depth difference", m.depth, m.depth_error, units),
                ("in the plane", m.in_plane, m.in_plane_error, units),
                ("inclination", m.inclination, m.inclination_error, "°"),
            )
            cells = "".join(
                f'<tr><td style="padding-right:12px">{name}</td>'
                f"<td><b>{with_error(value, error)}{unit}</b></td></tr>"
                for name, value, error, unit in rows
            )
            style = "line-height:1.35;margin-left:12px;white-space:nowrap"
            result.value = f'<table style="{style}">{cells}</table>'

        def clicked(point: int) -> None:
            line, along = next(alternating)
            line.value = numbers[lines.line_index[point]]
            indices, fractions = line_fractions(lines, line.value)
            along.value = fractions[point - indices[0]]

        def opened(change: dict) -> None:
            box.layout.display = "" if change["new"] else "none"
            self.follow_clicks(clicked if change["new"] else None)
            if change["new"]:
                measure()
            else:
                self.clear_measurement()

        for slider in chain(*ends):
            slider.observe(measure, "value")
        toggle.observe(opened, "value")
        return toggle, box

    def _check(self) -> tuple[Any, Any]:
        """A button, and what it opens: the lines over a view, drawn on request."""
        toggle = widgets.ToggleButton(description="Check", icon="check", layout=rigid(110))
        toggle.tooltip = "The lines drawn over the views that they were found in"
        options = list(self._checks)
        if len(options) <= 6:  # a button each
            names = widgets.ToggleButtons(options=options, style={"button_width": "96px"})
        else:
            names = widgets.Dropdown(options=options, layout={"width": "140px"})
        picture = widgets.Image(format="png", layout={"align_self": "flex-start"})
        box = widgets.VBox([names, picture], layout={"display": "none"})

        def draw(_: Any) -> None:
            box.layout.display = "" if toggle.value else "none"
            if toggle.value:
                picture.value = self._checks[names.value]()

        toggle.observe(draw, "value")
        names.observe(draw, "value")
        return toggle, box

    def save_png(
        self,
        path: str | Path,
        source: str = "auto",
        scale: float = 2.0,
        size: tuple[int, int] | None = None,
    ) -> Path:
        """Save a picture.

        Parameters
        ----------
        path : str or Path
            Ends with ``.png``.
        source : {"auto", "browser", "matplotlib"}
            "matplotlib" draws the scene from its first direction and needs no browser. "browser"
            takes what the notebook shows, in its current orientation, and adds the key to the
            colours at its right; the file is written only after the running cell has ended. "auto"
            writes the former at once, and replaces it with the latter if the figure is on screen.
        scale : float
            Factor on the number of pixels.
        size : (int, int), optional
            Width and height before `scale`, px; those of the figure by default.

        Raises
        ------
        ValueError
            If the name does not end with ``.png``, `source` is unknown, or the size is too small.
        RuntimeError
            If "browser" is requested before the view was shown.
        """
        path = _with_suffix(path, ".png")
        kinds.DRAWING.check_target(path)
        if source not in ("auto", "browser", "matplotlib"):
            raise ValueError(f'source is "auto", "browser" or "matplotlib"; {source!r} was given.')
        if source == "browser" and self._widget is None:
            raise RuntimeError(
                "No browser shows this view yet: put it at the end of a cell first, or use "
                'source="matplotlib".'
            )
        pixels = self.size if size is None else tuple(size)
        if len(pixels) != 2 or min(pixels) * scale < 40:
            raise ValueError(
                f"size=(width, height) in px, times scale at least 40; {pixels} was given."
            )
        if source != "browser":
            write_file(path, self._picture(pixels, scale))
        if source != "matplotlib" and self._widget is not None:
            figure = self.figure

            def write(data: str) -> None:
                figure.on_screenshot(write, remove=True)
                screenshot = base64.b64decode(data.partition(",")[2])
                write_file(path, add_colour_key(screenshot, self.scene, scale))

            figure.on_screenshot(write)
            figure.screenshot(width=int(pixels[0] * scale), height=int(pixels[1] * scale))
        return path

    def save_html(self, path: str | Path) -> Path:
        """Save a page that shows the scene in any browser, without a network or Python.

        Raises
        ------
        ValueError
            If the name does not end with ``.html``.
        """
        path = _with_suffix(path, ".html")
        kinds.SCENE_PAGE.check_target(path)
        return write_file(path, scene_html(self.scene))

    def save_turntable(self, path: str | Path, **settings: Any) -> Path:
        """Save the rotating scene as ``.gif``, or as pictures into a folder.

        Drawn by matplotlib, without a browser; settings (n_frames, size, turn, seconds,
        show_progressbar) and errors are those of
        :func:`hyperspy_stereo.plotting.turntable.save_turntable`.
        """
        from hyperspy_stereo.plotting.turntable import save_turntable

        return save_turntable(self.scene, path, **{"size": self.size, **settings})

    def show(self) -> None:
        """Show the view in the output of the running cell; outside notebooks, do nothing."""
        if running_cell() is not None:
            super().show()

    def _lasting_copy(self, bundle: dict[str, Any]) -> str:
        title, page = escape(repr(self)), escape(scene_html(self.scene))
        width, height = self.size[0] + 120, self.size[1] + 60  # with colour bar and buttons
        content = PAGE.format(title=title, page=page, width=width, height=height)
        return COPY.format(figure=self.figure.model_id, content=content)

    def _picture(self, size: tuple[int, int] | None = None, scale: float = 1.0) -> bytes:
        """The scene with the ruler, drawn by matplotlib."""
        scene, m = self.scene, self.measurement
        if m is not None:
            up = from_y_up(scene.camera.axes()[1])
            above = (m.start + m.end) / 2 + 0.045 * scene.foil.size * up
            bar = Segment(m.start, m.end, RULER, 3.0)
            text = Label(above, f"{m.distance:.3g} {m.units}", RULER)
            scene = replace(scene, bars=(*scene.bars, bar), labels=(*scene.labels, text))
        return png_of(figure_of(scene, size or self.size, scale))

    def __repr__(self) -> str:
        return f"<View3D: {self.scene.title}, coloured by {self.scene.colour}>"


def _with_suffix(path: str | Path, suffix: str) -> Path:
    path = Path(path)
    if path.suffix.lower() != suffix:
        raise ValueError(f"The name of the file ends with {suffix}; {path.name!r} was given.")
    return path
