"""What all figures share: colours, and a white background whatever the user's style is."""

from __future__ import annotations

import io
import textwrap
from collections.abc import Callable
from contextlib import ExitStack
from functools import wraps
from pathlib import Path
from typing import Any, Final

import matplotlib.pyplot as plt
import numpy as np
from matplotlib.axes import Axes
from matplotlib.backends.backend_agg import FigureCanvasAgg
from matplotlib.figure import Figure
from matplotlib.layout_engine import ConstrainedLayoutEngine
from matplotlib.patches import Rectangle
from matplotlib.patheffects import withStroke

from hyperspy_stereo.files.kinds import PICTURE_MARK

# M. Okabe, K. Ito, Color Universal Design (2008): distinct for any colour vision.
OKABE_ITO = {
    "orange": "#E69F00",
    "sky": "#56B4E9",
    "green": "#009E73",
    "yellow": "#F0E442",
    "blue": "#0072B2",
    "vermilion": "#D55E00",
    "purple": "#CC79A7",
    "black": "#000000",
}
# Colours of the left and the right view, as in the glasses: the left eye looks through red.
EYES = (OKABE_ITO["vermilion"], OKABE_ITO["sky"])
KIKUCHI = OKABE_ITO["orange"]
COLUMN_INCH = 3.35  # width of a column of a journal
SELECTED = "#C8006E"  # in none of the colour maps
CAUTION_SIZE_PT, CAUTION_COLOUR = 8, "#a33b00"
LETTER_WIDTH = 0.65  # of bold labels, as a fraction of their size
VECTOR_FORMATS = "pdf", "eps", "ps", "svg"
MAX_LAYOUT_PASSES = 10
TRUETYPE: Final = 42  # matplotlib's default is Type 3


def shows_stills() -> bool:
    """Return whether figures become still pictures below the cells of a notebook."""
    return "inline" in plt.get_backend()


class PaperFigure(Figure):
    """A figure whose PDF, EPS or SVG has all pixels of its images, and fonts that journals take."""

    def savefig(self, fname: Any, **options: Any) -> None:
        """Save the figure as matplotlib does."""
        suffix = Path(fname).suffix[1:] if isinstance(fname, str | Path) else ""
        is_vector = (options.get("format") or suffix).lower() in VECTOR_FORMATS
        images = [image for ax in self.axes for image in ax.images] if is_vector else []
        with (
            ExitStack() as restore,
            plt.rc_context({"pdf.fonttype": TRUETYPE, "ps.fonttype": TRUETYPE}),
        ):
            for image in images:
                restore.callback(image.set_interpolation, image.get_interpolation())
                image.set_interpolation("none")  # any other resamples it to the dpi of the figure
            self._settle_layout()
            super().savefig(fname, **options)

    def _settle_layout(self) -> None:
        """Repeat the layout until all is inside: beside axes of fixed aspect, one pass is short."""
        engine = self.get_layout_engine()
        if not isinstance(engine, ConstrainedLayoutEngine):
            return
        for _ in range(MAX_LAYOUT_PASSES):
            engine.execute(self)
            drawn = self.get_tightbbox()
            if all(self.bbox_inches.contains(*corner) for corner in drawn.corners()):
                break


class CellFigure(PaperFigure):
    """A pyplot figure that a notebook shows once, also when it is the result of its cell."""

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict[str, Any]:
        if shows_stills():
            plt.close(self)  # what is still open is shown again after the cell
        return {}


def plain_style[**P, T](draw: Callable[P, T]) -> Callable[P, T]:
    """Let a function draw or save with matplotlib's defaults."""

    @wraps(draw)
    def plain(*args: P.args, **kwargs: P.kwargs) -> T:

        saved_on = plt.rcParams["savefig.facecolor"]
        with plt.style.context("default"):
            result = draw(*args, **kwargs)
            is_interactive = plt.isinteractive()
        # A notebook turns this on at its first figure. The style's end would turn it off again,
        # and no later figure would be shown.
        plt.rcParams["interactive"] = is_interactive
        if isinstance(result, Figure) and saved_on != "auto":
            # The user's style saves all figures on a colour of its own: paint over it.
            background = Rectangle((0, 0), 1, 1, fc=result.get_facecolor(), lw=0, zorder=-1)
            result.add_artist(background).set_transform(result.transFigure)
        return result

    return plain


def write_caution(ax: Axes, caution: str, alignment: str = "top") -> None:
    """Write a caution, if there is one, at the upper edge of axes, with a vertical `alignment`."""
    if not caution:
        return
    width_pt = 72 * ax.bbox.width / ax.figure.dpi
    n_letters = max(int(width_pt / (LETTER_WIDTH * CAUTION_SIZE_PT)), 1)
    text = ax.text(0.01, 0.99, textwrap.fill(caution, n_letters), transform=ax.transAxes)
    text.set(color=CAUTION_COLOUR, fontsize=CAUTION_SIZE_PT, va=alignment, zorder=8)
    text.set_path_effects([withStroke(linewidth=2.5, foreground="white")])


def literal(text: object) -> str:
    """Return a user's text such that matplotlib does not read a formula in it."""
    return str(text).replace("$", r"\$")


def either_spelling[**P, T](draw: Callable[P, T]) -> Callable[P, T]:
    """Let a function with a `colour` parameter accept `color` as well."""

    @wraps(draw)
    def spelled(*args: P.args, **kwargs: P.kwargs) -> T:
        if "color" in kwargs:
            kwargs["colour"] = kwargs.pop("color")
        return draw(*args, **kwargs)

    return spelled


def new_figure(width: float, height: float, dpi: float = 100.0, **more: Any) -> Figure:
    """A white figure that is not registered with pyplot; size in inches."""

    figure = Figure((width, height), dpi=dpi, facecolor="white", **more)
    FigureCanvasAgg(figure)
    return figure


@plain_style
def png_of(figure: Figure, **options: Any) -> bytes:
    """A figure as PNG bytes; the options are Pillow's."""
    buffer = io.BytesIO()
    mark = {"Comment": PICTURE_MARK}
    figure.savefig(buffer, format="png", dpi=figure.dpi, metadata=mark, pil_kwargs=options)
    return buffer.getvalue()


def chart_axes(ax: Axes | None, width: float, height: float, layout: str = "constrained") -> Axes:
    """The given axes, or those of a new pyplot figure; size in inches."""
    return ax or plt.subplots(figsize=(width, height), layout=layout, FigureClass=PaperFigure)[1]


def colour_limits(values: np.ndarray, clipped: float = 0.0) -> tuple[float, float]:
    """Range of the finite values, less a fraction at either end; 0 to 1 if there are none."""
    finite = values[np.isfinite(values)]
    low, high = np.quantile(finite, [clipped, 1 - clipped]) if finite.size else (0, 1)
    return float(low), float(high)
