"""What the panel shows of each step from a pair to lines and their crystal."""

from __future__ import annotations

from html import escape
from typing import TYPE_CHECKING, Any

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from hyperspy_stereo.lines.line_set import drawn_along
from hyperspy_stereo.plotting import overlay
from hyperspy_stereo.plotting.annotated.palette import UNNAMED, colour_of_vector
from hyperspy_stereo.plotting.network_scene import for_both_eyes
from hyperspy_stereo.plotting.style import new_figure, plain_style, png_of
from hyperspy_stereo.signals.steps.showing.display import displayed_views, pixel_scale

if TYPE_CHECKING:
    from hyperspy_stereo.crystallography.lines import CrystalLines
    from hyperspy_stereo.signals.stereo_pair import StereoPair


@plain_style
def aligned_figure(pair: StereoPair) -> Figure:
    """The left view, and the anaglyph of the outermost views."""
    views, scale = displayed_views(pair, both_eyes=True), pixel_scale(pair)
    figure, left, right = _panels(views.shape[1:], "left view", "anaglyph, red–cyan")
    overlay.scale_bar(overlay.show_image(left, views[0]), views.shape[1:], *scale)
    overlay.plot_anaglyph(views[0], views[1], right, *scale)
    return figure


@plain_style
def detected_figure(maps: Any, averaged: bool = False) -> Figure:
    """What was detected in the outermost views of a DislocationMap, or in the means at its ends."""
    # The views of a light field are mostly noise one by one.
    views = displayed_views(maps, maps.attached("images"), both_eyes=averaged)
    line = np.nan_to_num(displayed_views(maps, both_eyes=averaged))
    boundary = maps.attached("boundary")
    threshold = float(maps.metadata.Stereo.Detection.threshold)
    titles = [f"{name} view: lines orange, boundaries blue" for name in ("left", "right")]
    figure, *axes = _panels(views.shape[1:], *titles)
    for ax, view in zip(axes, (0, -1), strict=True):
        edge = None if boundary is None else boundary[view]
        overlay.plot_detection(views[view], line[view], edge, threshold, ax, *pixel_scale(maps))
    return figure


@plain_style
def matched_figure(network: Any, view: np.ndarray | None) -> Figure:
    """Disparity and its sigma, along the matched lines of the left view, without pyplot.

    Parameters
    ----------
    network : DislocationNetwork
        With the matches of its view 0.
    view : numpy.ndarray or None
        (H, W), drawn pale beneath.
    """

    disparity = network.disparity_map()
    match = network.views[0]
    sigma = drawn_along(match.points, match.sigma, match.line, disparity.shape)
    figure, left, right = _panels(disparity.shape, "disparity, left view", "its standard error")
    overlay.plot_disparity(disparity, view, left)
    worst = float(np.quantile(match.sigma, 0.95)) if len(match.sigma) else 1.0
    overlay.plot_disparity(sigma, view, right, (0.0, worst), "σ (px)", cmap="plasma")
    return figure


@plain_style
def traced_figure(network: Any, views: StereoPair) -> Figure:
    """The lines of a light field on its left and its right view, coloured by depth."""
    stack = overlay.views_of(views)
    images, incidence = for_both_eyes(stack.images, views.incidence, views.geometry)
    eyes = overlay.Views(images, stack.inside, incidence)
    figure, left, right = _panels(images.shape[1:], "left view", "right view")
    overlay.plot_reprojection(network, eyes, 0, ax=left, colour_bar=False)
    overlay.plot_reprojection(network, eyes, 1, ax=right)
    return figure


def _panels(shape: tuple[int, int], *titles: str) -> tuple[Figure, Axes, Axes]:
    """A figure with two image axes side by side."""
    height = float(np.clip(4.3 * shape[0] / shape[1] + 0.35, 2.0, 4.3))
    figure = new_figure(8.6, height, 96, layout="constrained")
    left, right = figure.subplots(1, 2)
    for ax, title in zip((left, right), titles, strict=True):
        ax.set_title(title, fontsize=10)
    return figure, left, right


@plain_style
def crystal_page(crystal: CrystalLines) -> tuple[bytes, str]:
    """Stereogram as PNG, and a table of directions, planes and Burgers vectors in HTML."""
    import orix.plot  # noqa: F401 - registers the projection

    candidates = crystal.burgers_candidates()
    names = sorted(set(candidates.candidate[candidates.left == 1]))
    colours = {name: colour_of_vector(name).lower() for name in names}
    figure = new_figure(380 / 96, 380 / 96, 96, layout="constrained")
    ax = figure.add_subplot(projection="stereographic")
    crystal.plot_stereogram(ax, c=[colours.get(c, UNNAMED) for c in candidates.candidate])

    def fitted(row: dict[str, Any], name: str) -> str:
        """A direction or plane with its error, and how many others fit as well."""
        error, others = row[f"{name}_error"], row[f"{name}s"] - 1
        if np.isnan(error):
            return "–"
        text = f"none within ± {2 * error:.0f}°"
        if row[name]:
            text = f"{escape(row[name])} ± {error:.0f}°"
        return text + (f", or {others} more" if others > 0 else "")

    units = escape(crystal.network.units)
    cells = [
        ("line", f"length ({units})", "direction", "habit plane", "b", "decided by", "g·b", "∠ b")
    ]
    for row in crystal.to_dataframe().merge(candidates, on="line").to_dict("records"):
        vector = row["candidate"] or "none visible"
        if row["left"] > 1:
            left = row["candidates"].split(", ")
            vector += ": " + ", ".join(left[:2])
            vector += f" or {len(left) - 2} more" if len(left) > 2 else ""
        swatch = colours.get(row["candidate"], UNNAMED)
        angle = f"{row['angle']:.0f} ± {row['angle_error']:.0f}°"
        cells.append(
            (
                str(row["line"]),
                f"{row['length']:.0f}",
                fitted(row, "direction"),
                fitted(row, "plane"),
                f'<span style="color:{swatch}">&#9632;</span> {escape(vector)}',
                escape(row["decided_by"] or "–"),
                "–" if np.isnan(row["g.b"]) else f"{row['g.b']:+.3g}",
                "–" if np.isnan(row["angle"]) else angle,
            )
        )
    style = "padding:1px 10px 1px 0;white-space:nowrap;text-align:left"
    rows = ["".join(f'<td style="{style}">{cell}</td>' for cell in row) for row in cells]
    rows[0] = rows[0].replace("td", "th")
    table = "".join(f"<tr>{row}</tr>" for row in rows)
    table = f'<table style="line-height:1.45;border-collapse:collapse">{table}</table>'
    if (candidates.left > 1).any():
        table += (
            "<p>One g seldom determines which of the visible Burgers vectors a line has. A second "
            "g, for which some of them are invisible, narrows them down, and so does their type, "
            "if it is known: <code>burgers_candidates(kind)</code>.</p>"
        )
    return png_of(figure), table
