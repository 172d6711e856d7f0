"""Sliders for a dislocation in a foil, and the images that follow them."""

from __future__ import annotations

from dataclasses import asdict, dataclass, replace
from functools import cached_property, partial
from typing import Any, NamedTuple

import ipywidgets as widgets
import numpy as np
from matplotlib.patches import Rectangle
from scipy.interpolate import make_interp_spline

from hyperspy_stereo.plotting.overlay import scale_bar, show_grey
from hyperspy_stereo.plotting.style import OKABE_ITO, new_figure, plain_style, png_of
from hyperspy_stereo.simulation.beam import TwoBeam
from hyperspy_stereo.simulation.dislocation import Dislocation
from hyperspy_stereo.simulation.two_beam import bright_dark_field, perfect_crystal
from hyperspy_stereo.widgets.cell_output import LastingPanel

KINDS = ("screw", "60° mixed", "edge, b in the foil", "edge, b across the foil", "loop")
LOOP_RADIUS = 30.0  # nm


class CaseImages(NamedTuple):
    """Images (H, W) in units of the incident intensity, and their levels without a line."""

    bright: np.ndarray
    dark: np.ndarray
    left: np.ndarray
    right: np.ndarray
    background: tuple[float, float, float, float]


@dataclass(frozen=True)
class ContrastCase:
    """A dislocation through the middle of the field of view, and how it is imaged.

    Directions are arbitrary, so that g·b need not be a whole number as it is in a crystal. The
    length of g is 5 /nm and that of b 0.2 nm, so that g·b is 1 where they are parallel; the
    extinction distance is 40 nm.

    Attributes
    ----------
    kind : str
        One of `KINDS`. The loop has a radius of 30 nm and its Burgers vector along its normal.
    depth : float
        Depth of the middle of the line as a fraction of the thickness, 0 (entrance surface) to 1.
    inclination : float
        Of the line to the foil in degrees, -80 to 80; of the plane of a loop.
    azimuth : float
        Direction of the line in the image in degrees, from x right towards y down.
    reverse : bool
        Take -b instead of b.
    g_azimuth : float
        Direction of g in the image in degrees; 90 is along y, across the parallax.
    w : float
        s ξg, the excitation error in units of 1 / ξg.
    thickness : float
        Of the foil, nm.
    stereo_angle : float
        Between the left and the right view, degrees.
    shape : (int, int)
        Rows and columns of the images.
    pixel_size : float
        nm.

    Examples
    --------
    >>> ContrastCase("screw", azimuth=0.0, inclination=0.0).g_dot_b  # g is along y
    0.0
    """

    kind: str = "screw"
    depth: float = 0.5
    inclination: float = 35.0
    azimuth: float = 65.0
    reverse: bool = False
    g_azimuth: float = 90.0
    w: float = 0.0
    thickness: float = 200.0
    stereo_angle: float = 5.0
    shape: tuple[int, int] = (72, 96)
    pixel_size: float = 3.0

    def __post_init__(self) -> None:
        if self.kind not in KINDS:
            raise ValueError(f"kind is one of {', '.join(map(repr, KINDS))}; got {self.kind!r}.")
        for name, low, high in (
            ("depth", 0, 1),
            ("inclination", -80, 80),
            ("thickness", 10, 2000),
            ("stereo_angle", 0, 20),
        ):
            value = getattr(self, name)
            if not low <= value <= high:
                raise ValueError(f"{name} must lie between {low} and {high}; got {value!r}.")

    @property
    def line_direction(self) -> np.ndarray:
        """Unit vector along the line; for a loop, where its plane rises most steeply."""
        a, i = np.deg2rad(self.azimuth), np.deg2rad(self.inclination)
        return np.array([np.cos(i) * np.cos(a), np.cos(i) * np.sin(a), np.sin(i)])

    @property
    def burgers(self) -> np.ndarray:
        """Burgers vector, nm."""
        u = self.line_direction
        a = np.deg2rad(self.azimuth)
        level = np.array([-np.sin(a), np.cos(a), 0.0])
        direction = {
            "screw": u,
            "60° mixed": 0.5 * u + np.sqrt(0.75) * level,
            "edge, b in the foil": level,
            "edge, b across the foil": np.cross(u, level),
            "loop": np.cross(u, level),
        }[self.kind]
        return (-0.2 if self.reverse else 0.2) * direction

    @property
    def centre(self) -> np.ndarray:
        """The middle of the line, nm."""
        rows, columns = self.shape
        x, y = (columns - 1) / 2, (rows - 1) / 2
        return np.array([x * self.pixel_size, y * self.pixel_size, self.depth * self.thickness])

    @cached_property
    def dislocation(self) -> Dislocation:
        """The line or the loop."""

        if self.kind != "loop":
            return Dislocation(self.centre + np.outer([-10, 10], self.line_direction), self.burgers)
        a = np.deg2rad(self.azimuth)
        angle = np.linspace(0, 2 * np.pi, 13)[:, None]
        ring = np.cos(angle) * self.line_direction + np.sin(angle) * [-np.sin(a), np.cos(a), 0]
        return Dislocation(self.centre + LOOP_RADIUS * ring, self.burgers)

    @property
    def beam(self) -> TwoBeam:
        """The two-beam condition of rays along z."""

        a = np.deg2rad(self.g_azimuth)
        # A metal such as the high-entropy alloys: 1/nm, nm.
        g = 5.0 * np.array([np.cos(a), np.sin(a), 0.0])
        return TwoBeam(g, self.w / 40.0, xi_g=40.0, xi_g_abs=660.0, xi_0_abs=600.0)

    @property
    def g_dot_b(self) -> float:
        """g·b, rounded to 1e-9; a straight screw with 0 is invisible."""
        return round(float(self.beam.g @ self.burgers), 9) + 0.0

    @property
    def g_dot_b_cross_u(self) -> float:
        """g·(b × u): the residual contrast of a straight edge with g·b = 0."""
        return round(float(self.beam.g @ np.cross(self.burgers, self.line_direction)), 9) + 0.0

    @property
    def disparity(self) -> float:
        """x_right - x_left of the middle of the line in nm; 0 in the middle of the foil."""
        half = np.deg2rad(self.stereo_angle) / 2
        return float(2 * np.tan(half) * (self.depth - 0.5) * self.thickness)

    def images(self, slice_thickness: float | None = None) -> CaseImages:
        """Compute bright field, dark field, left and right view; takes about 0.1 s.

        Parameters
        ----------
        slice_thickness : float, optional
            nm. By default 2 for lines and 4 for loops, which have many segments: errors of 0.002
            and 0.006 of the incident intensity, less than the eye sees in the grey levels.
        """

        if slice_thickness is None:
            slice_thickness = 4.0 if self.kind == "loop" else 2.0
        line, beam, t = self.dislocation, self.beam, self.thickness
        axes = [np.arange(n) * self.pixel_size for n in self.shape[::-1]]
        slope = float(np.tan(np.deg2rad(self.stereo_angle) / 2))

        def fields(x: np.ndarray, y: np.ndarray) -> np.ndarray:
            """Bright and dark field, (2, H, W); the middle of the foil is in focus."""
            both = bright_dark_field(line, beam, t, x, y, incidence, t / 2, slice_thickness)
            return np.stack(both)

        images, levels = [], []
        # View 0, the left one, has the larger incidence.
        for incidence in ((0.0, 0.0), (slope, 0.0), (-slope, 0.0)):
            levels.append([float(level) for level in perfect_crystal(beam.at(incidence), t)])
            if self.kind != "loop":
                images.append(fields(*axes))
                continue
            # Far from a loop the images are smooth, and loops have many segments.
            coarse = [np.linspace(0, v[-1], -(-len(v) // 4) + 1) for v in axes]
            image = fields(*coarse)
            for axis, sparse, full in zip((2, 1), coarse, axes, strict=True):
                image = make_interp_spline(sparse, image, k=1, axis=axis)(full)
            x, y = (
                np.flatnonzero(np.abs(v - middle) < 2.4 * LOOP_RADIUS)
                for v, middle in zip(axes, self.centre, strict=False)
            )
            image[:, y[0] : y[-1] + 1, x[0] : x[-1] + 1] = fields(axes[0][x], axes[1][y])
            images.append(image)
        (bright, dark), (left, _), (right, _) = images
        first, second = levels[0]
        background = first, second, levels[1][0], levels[2][0]
        return CaseImages(bright, dark, left, right, background)


# Text, range, step and format of each slider.
SLIDERS = {
    "depth": ("depth / t", 0, 1, 0.02, ".2f"),
    "inclination": ("inclination (°)", -80, 80, 1, ".0f"),
    "azimuth": ("line azimuth (°)", 0, 180, 1, ".0f"),
    "g_azimuth": ("g azimuth (°)", 0, 180, 1, ".0f"),
    "w": ("w = s ξg", -3, 3, 0.1, "+.1f"),
    "thickness": ("thickness (nm)", 50, 300, 5, ".0f"),
    "stereo_angle": ("stereo angle (°)", 0, 10, 0.5, ".1f"),
}


class ContrastExplorer(LastingPanel):
    """A dislocation to experiment with: type, depth, inclination, g and s.

    Shows bright field, dark field, a section of the foil, a stereo pair and its anaglyph, which
    follow the sliders. Without a running kernel the picture of the last state is shown.

    Parameters
    ----------
    case : ContrastCase, optional
        What to start with.
    **settings
        Attributes of :class:`ContrastCase`, such as ``kind="loop"`` or ``w=1.0``.

    Attributes
    ----------
    case, images : ContrastCase, CaseImages
        What is shown.
    figure, widget : matplotlib.figure.Figure, ipywidgets.VBox
        The figure, which is not registered with pyplot, alone and with its sliders.

    Examples
    --------
    >>> explorer = ContrastExplorer(kind="screw", azimuth=90.0, shape=(24, 32))
    >>> explorer.set(g_azimuth=0.0).case.g_dot_b  # g across the line: out of contrast
    0.0
    """

    def __init__(self, case: ContrastCase | None = None, **settings: Any) -> None:
        self.case = replace(case or ContrastCase(), **settings)
        self.images: CaseImages = self.case.images()
        self._controls: dict[str, Any] = {}
        self._refresh()

    def set(self, **settings: Any) -> ContrastExplorer:
        """Change some settings, update images and sliders, and return the explorer.

        Parameters
        ----------
        **settings
            Attributes of :class:`ContrastCase`, except the grid of the images. A slider that does
            not reach a setting is extended.

        Raises
        ------
        TypeError, ValueError
            If there is no such setting, or it cannot have that value.
        """
        case = replace(self.case, **settings)
        if case.shape != self.case.shape or case.pixel_size != self.case.pixel_size:
            raise ValueError("The grid of the images is fixed: make a new ContrastExplorer.")
        self.images = case.images()
        self.case = case
        self._refresh()
        self._show_settings()
        return self

    def _show_settings(self) -> None:
        """Put the settings into the controls."""
        for name, control in self._controls.items():
            value = getattr(self.case, name)
            if name in SLIDERS:  # otherwise it would stop at its end and disagree with the picture
                control.min, control.max = min(control.min, value), max(control.max, value)
            control.value = value

    def _control_changed(self, name: str, change: dict) -> None:
        if change["new"] != getattr(self.case, name):  # otherwise `set` has moved the control
            self.set(**{name: change["new"]})

    @plain_style
    def _refresh(self) -> None:
        """Draw the current case."""

        case, blue, red = self.case, OKABE_ITO["blue"], OKABE_ITO["vermilion"]
        rows, columns = case.shape
        greys = []
        for image, level in zip(self.images[:4], self.images.background, strict=True):
            # Contrast weaker than a third of the background should look weak.
            reach = max(0.3 * level, float(np.percentile(np.abs(image - level), 99.5)))
            greys.append(np.clip((image - level) / (2 * reach) + 0.5, 0, 1))
        bright, dark, left, right = greys
        pictures = {
            "bright field": bright,
            "dark field": dark,
            "foil in section, along the line": None,
            "left view": left,
            "right view": right,
            "anaglyph, red–cyan": np.dstack([left, right, right]),
        }
        figure = self.figure = new_figure(10.2, 6.0, 96)
        for number, (title, picture) in enumerate(pictures.items()):
            row, column = divmod(number, 3)
            ax = figure.add_axes((0.008 + column * 0.331, 0.505 - 0.485 * row, 0.322, 0.415))
            ax.set_title(title, fontsize=10, pad=4)
            ax.set_axis_off()
            if picture is not None:
                show_grey(ax, picture).set_interpolation("bicubic")
                scale_bar(ax, case.shape, case.pixel_size, "nm")

        # The direction of g, in the upper left corner.
        a = np.deg2rad(case.g_azimuth)
        g, across = np.array([np.cos(a), np.sin(a)]), np.array([-np.sin(a), np.cos(a)])
        middle, half = np.array([0.13 * columns, 0.18 * rows]), 0.05 * columns * g
        ax, arrow = figure.axes[0], {"arrowstyle": "-|>", "color": blue, "lw": 2}
        ax.annotate("", middle + half, middle - half, arrowprops=arrow)
        x, y = middle + 0.06 * columns * across * np.sign(g[1] or 1)
        letter = ax.text(x, y, "g", color=blue)
        letter.set(fontsize=12, fontweight="bold", ha="center", va="center")

        # The section through the foil.
        ax, wide, t = figure.axes[2], case.pixel_size * columns / 2, case.thickness
        ax.set(xlim=(-1.03 * wide, 1.03 * wide), ylim=(1.16 * t, -0.12 * t))
        ax.add_patch(Rectangle((-wide, 0), 2 * wide, t, fc="#dfe3ea", ec="#3c4658", lw=0.8))
        ax.plot([-wide, wide], [t / 2, t / 2], "--", color="0.55", lw=0.8)
        i, depth = np.deg2rad(case.inclination), case.depth * t
        if case.kind == "loop":
            along, z = (LOOP_RADIUS * np.array([-1, 1]) * f(i) for f in (np.cos, np.sin))
        else:
            along = np.linspace(-wide, wide, 400)
            z = np.tan(i) * along
            inside = (depth + z >= 0) & (depth + z <= t)
            along, z = along[inside], z[inside]
        ax.plot(along, depth + z, color=red, lw=2.5)
        ax.plot([0], [depth], "o", color=red, ms=6)
        beam = {"arrowstyle": "-|>", "color": "black", "shrinkA": 0, "shrinkB": 0}
        for x in (0.06, 0.12):
            entrance = (x, 1 - 0.12 / 1.28)
            ax.annotate("", entrance, (x, 1.0), xycoords="axes fraction", arrowprops=beam)
        ax.text(0.15, 0.96, "beam", transform=ax.transAxes, fontsize=9, va="center")
        note = f"z = {depth:.0f} nm in a foil of {t:.0f} nm; dashed: in focus"
        ax.text(0, 1.03 * t, note, ha="center", va="top", fontsize=9)

        numbers = [f"g·b = {case.g_dot_b:.2f}"]
        if case.kind != "loop":
            numbers.append(f"g·(b × u) = {case.g_dot_b_cross_u:.2f}")
        numbers.append(f"s = {case.beam.s:+.3f} nm$^{{-1}}$ (w = {case.w:+.1f})")
        numbers.append(f"disparity of the middle {case.disparity:+.1f} nm")
        figure.text(0.5, 0.972, "      ".join(numbers), ha="center", va="center", fontsize=11)
        if self._widget is not None:
            self._shown.value = png_of(figure, compress_level=1)  # fast rather than small

    def _assemble(self) -> widgets.VBox:
        controls = self._controls
        controls["kind"] = widgets.Dropdown(options=KINDS, description="dislocation")
        for name, (text, low, high, step, form) in SLIDERS.items():
            controls[name] = widgets.FloatSlider(
                low, min=low, max=high, step=step, description=text, readout_format=form
            )
        controls["reverse"] = widgets.Checkbox(description="reverse b")
        self._show_settings()
        for name, control in controls.items():
            control.style.description_width = "112px"
            control.layout = {"width": "auto", "margin": "1px 2px"}  # as wide as its column
            control.observe(partial(self._control_changed, name), "value")
        every = list(controls.values())
        third = {"width": "33%", "overflow": "hidden"}
        columns = [widgets.VBox(every[i : i + 3], layout=third) for i in (0, 3, 6)]
        # A picture, not an interactive canvas: importing ipympl would take over the user's backend.
        self._shown = widgets.Image(value=png_of(self.figure, compress_level=1), format="png")
        return widgets.VBox([widgets.HBox(columns, layout={"max_width": "980px"}), self._shown])

    def _picture(self) -> bytes:
        return png_of(self.figure, compress_level=9)

    def __repr__(self) -> str:
        settings = ", ".join(f"{k}={v!r}" for k, v in list(asdict(self.case).items())[:8])
        return f"<ContrastExplorer: {settings}>"
