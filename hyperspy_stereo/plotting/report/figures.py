"""The figures of a report, each with its caption."""

from __future__ import annotations

import base64
import io
from html import escape
from typing import TYPE_CHECKING, Any

import numpy as np
from matplotlib import rc_context
from matplotlib.collections import LineCollection
from matplotlib.figure import Figure
from matplotlib.ticker import MaxNLocator

from hyperspy_stereo.lines.series.agreement import describe_agreement
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.prediction import describe_prediction
from hyperspy_stereo.lines.series.record import depths_to_show, is_by_geometry
from hyperspy_stereo.plotting.annotated.labels import MAX_NUMBERED_LINES
from hyperspy_stereo.plotting.annotated.scans import plot_scans
from hyperspy_stereo.plotting.overlay import (
    plot_on_refocused,
    scale_bar,
    show_image,
    show_refocused,
)
from hyperspy_stereo.plotting.report.agreement import plot_agreement
from hyperspy_stereo.plotting.report.calibration_chart import draw_indexed_pattern, draw_overview
from hyperspy_stereo.plotting.report.match import (
    draw_image_matches,
    draw_series_matches,
    plot_match,
)
from hyperspy_stereo.plotting.report.prediction import plot_prediction
from hyperspy_stereo.plotting.style import OKABE_ITO, literal, new_figure, plain_style
from hyperspy_stereo.summaries import describe_explained

if TYPE_CHECKING:
    from hyperspy_stereo.lines.contrast_match import Match
    from hyperspy_stereo.lines.loops import SmallLoops
    from hyperspy_stereo.scan.cleaning.overview import ScanOverview
    from hyperspy_stereo.scan.indexing.picture import IndexedPattern

DPI = 150
WIDTH_INCH = 7.0
N_MATCH_ROWS = 4
N_LOOP_BINS = 20  # at most
OVERLAY_FONT_PT = 7.5


@plain_style
def figures_html(result: Any) -> str:
    """Return the figures of a network or a cloud, as HTML that contains them."""
    if len(result.points) == 0:
        return "<p>Nothing was found.</p>"
    is_network = hasattr(result, "line_index")
    scene = result.plot(backend="matplotlib", figsize=(WIDTH_INCH, 4.2))
    scene.get_layout_engine().set(rect=(0, 0, 0.97, 1))  # room for the label of the colour bar
    figures = [(scene, "The result in the imaged volume, coloured by depth.")]
    if is_network and np.isfinite(vectors_up_to_sign(result)).any():
        by_vector = result.plot("burgers", "matplotlib", figsize=(WIDTH_INCH, 4.6))
        figures.append((by_vector, "The same, coloured by Burgers vector."))
    if getattr(result, "series", None) is not None and result.series.images:
        figures += _series_figures(result)
    elif getattr(result, "refocused_image", None) is not None:
        things = "numbered lines with their sense" if is_network else "particles"
        caption = f"The refocused image (left), and the {things} on it, coloured by depth (right)."
        figures.append((_refocused(result), caption))
    elif is_network and result.source_images is not None:
        caption = (
            "The left view (left), and the right view with the lines projected onto it (right)."
        )
        figures.append((_views(result), caption))
    figures.append((_histograms(result, is_network), "Distributions of size, depth and its error."))
    if is_network and len(loops := result.small_loops()):
        caption = (
            f"Diameters of the small loops ({len(loops)}), and their mean (orange). Faint loops, "
            "and those below about two pixels, are missed."
        )
        if np.isfinite(loops.mean_diameter[1]):
            caption += (
                " The band is the error of the mean; that of one diameter is "
                f"{np.nanmean(loops.diameter_errors / loops.diameters):.0%}."
            )
        figures.append((_loop_histogram(loops), caption))
    return "\n".join(
        f'<figure><img alt="{escape(caption)}" src="{_data_address(figure)}">'
        f"<figcaption><b>Figure {number}.</b> {escape(caption)}</figcaption></figure>"
        for number, (figure, caption) in enumerate(figures, start=1)
    )


@plain_style
def match_html(match: Match | None) -> str:
    """Return the figure of a refined network's match, as HTML that contains it."""
    if match is None:
        return ""
    caption = f"The simulated images of the lines {describe_explained(match.explained)}."
    if len(match.angles) == 0:
        return f"<p>{escape(caption)}</p>"
    caption += " Each column is one incidence across the Kikuchi band."
    figure = plot_match(match, N_MATCH_ROWS, new_figure(WIDTH_INCH, 5, layout="constrained"))
    return _captioned(figure, caption)


@plain_style
def agreement_html(network: Any) -> str:
    """Return the figure of the check by tilting, as HTML that contains it."""
    if network.series.agreement is None:
        return ""
    caption = (
        f"Check by tilting, {describe_agreement(network.series.agreement)}. Each point is a depth "
        "of a line, against the depth from the position of the same line in "
        "the other scans. Both count from the middle of the compared lines."
    )
    figure = new_figure(WIDTH_INCH, 3.8, layout="constrained")
    plot_agreement(network, figure.add_subplot())
    return _captioned(figure, caption)


@plain_style
def prediction_html(network: Any) -> str:
    """Return the figure of the check by prediction, as HTML that contains it."""
    prediction = network.series.prediction
    if prediction is None:
        return ""
    caption = f"Check by prediction, {describe_prediction(prediction)}."
    if np.isnan(prediction.distances).all():
        return f"<p>{escape(caption)}</p>"
    caption += (
        " Images were left out in turn, and the lines were fitted to the others. The flat "
        "network has the same lines in the middle plane of the foil. Bars are medians, and "
        "whiskers join the quartiles."
    )
    figure = new_figure(WIDTH_INCH, 3.6, layout="constrained")
    plot_prediction(network, figure=figure)
    return _captioned(figure, caption)


@plain_style
def series_matches_html(network: Any) -> str:
    """Return the figure of a network's match with each of its scans, as HTML that contains it."""
    matches = network.series.matches
    if not matches or len(matches[0].angles) == 0:
        return ""
    figure = new_figure(WIDTH_INCH, 5, layout="constrained")
    if len(matches[0].angles) == 1:
        caption = (
            "Each image without its slow changes of brightness and any texture that was subtracted,"
            " and what the one fitted network gives for it. The percentage is the contrast above "
            "the noise that is explained."
        )
        draw_image_matches(figure, matches, network.metadata.Stereo.Series.g)
        return _captioned(figure, caption)
    caption = (
        "Each scan at the incidence with the strongest contrast, and what the one fitted network "
        "gives for it. The percentage is the contrast above the noise that is explained at all "
        "incidences."
    )
    draw_series_matches(figure, matches, network.metadata.Stereo.Series.g)
    return _captioned(figure, caption)


@plain_style
def overview_html(overview: ScanOverview) -> str:
    """Return the figure of a scan's mean pattern and dose, as HTML that contains it."""
    caption = (
        "Left: the mean pattern with the disc (blue), the Kikuchi band (orange) and the pixels "
        "that are not used (pink). Right: the counts in the disc as they were recorded, relative "
        "to their median" + ("; vacuum is outlined." if overview.vacuum.any() else ".")
    )
    figure = new_figure(WIDTH_INCH, 3.2, layout="constrained")
    draw_overview(figure, overview)
    return _captioned(figure, caption)


@plain_style
def indexed_pattern_html(indexed: IndexedPattern) -> str:
    """Return the figure of a pattern's Bragg lines, as HTML that contains it."""
    caption = (
        "Left: the mean pattern with the Bragg lines of g (orange) and of the next strongest "
        "reflections. Middle and right: the contrast of all lines above the background, as "
        "measured and as Bloch waves give it for the fitted orientation."
    )
    figure = new_figure(WIDTH_INCH, 2.6, layout="constrained")
    draw_indexed_pattern(figure, indexed)
    return _captioned(figure, caption)


def _captioned(figure: Figure, caption: str) -> str:
    image = f'<img alt="{escape(caption)}" src="{_data_address(figure)}">'
    return f"<figure>{image}<figcaption>{escape(caption)}</figcaption></figure>"


def _series_figures(network: Any) -> list[tuple[Figure, str]]:
    """Return the recordings of a series under its lines; of a whole field, the first in large."""
    figures = []
    kind = kind_of(network)
    caption = f"{kind.pictures}. A line has one number in all, and its vector holds for its arrow."
    is_crowded = network.n_lines > MAX_NUMBERED_LINES
    if is_crowded:
        caption = f"{kind.pictures}, with the numbers of the longest lines."
    with rc_context({"font.size": OVERLAY_FONT_PT}):
        if is_crowded or is_by_geometry(network):
            aspect = np.clip(np.divide(*network.series.shapes[0]), 0.4, 1.4)
            large = new_figure(WIDTH_INCH, 0.9 * aspect * WIDTH_INCH, layout="constrained")
            network.plot_overlay(large.add_subplot(), vectors=not is_crowded)
            figures.append((large, f"The lines on the first {kind.noun}, coloured by depth."))
        panels = plot_scans(network, True, None, new_figure(WIDTH_INCH, 3, layout="constrained"))
    return [*figures, (panels, caption)]


def _refocused(result: Any) -> Figure:
    height, width = result.refocused_image.shape
    figure_height = min(0.44 * WIDTH_INCH * height / width, 6)
    figure = new_figure(WIDTH_INCH, max(figure_height, 1.5), layout="constrained")
    bare, drawn = figure.subplots(1, 2)
    show_refocused(bare, result)
    if hasattr(result, "line_index"):
        with rc_context({"font.size": OVERLAY_FONT_PT}):
            result.plot_overlay(drawn)
    else:
        plot_on_refocused(result, drawn, width=0.9)
    return figure


def _views(network: Any) -> Figure:
    source = network.source_images
    height, width = source.images.shape[1:]
    figure = new_figure(WIDTH_INCH, min(WIDTH_INCH / 2 * height / width, 6), layout="constrained")
    axes = figure.subplots(1, 2)
    for ax, image in zip(axes, source.images, strict=True):
        show_image(ax, image.astype(np.float32))
    scale_bar(axes[0], (height, width), network.pixel_size, network.units)
    lines = LineCollection(
        network.reproject(source.incidence[1]), color=OKABE_ITO["orange"], lw=0.7
    )
    axes[1].add_collection(lines, autolim=False)
    return figure


def _histograms(result: Any, is_network: bool) -> Figure:
    size = (
        ("line length", "lines", result.line_lengths)
        if is_network
        else ("radius", "particles", result.radius)
    )
    counted = "points" if is_network else "particles"
    sigma = result.sigma if is_network else result.sigma[:, 2]
    depths, depth_name = depths_to_show(result)
    panels = size, (depth_name, counted, depths), ("σ of the depth", counted, sigma)
    figure = new_figure(WIDTH_INCH, 2.1, layout="constrained")
    for ax, (name, count, values) in zip(figure.subplots(1, 3), panels, strict=True):
        ax.hist(np.float32(values[np.isfinite(values)]).astype(float), 20, color=OKABE_ITO["blue"])
        ax.set(xlabel=f"{name} ({literal(result.units)})", ylabel=count)
        ax.yaxis.get_major_locator().set_params(integer=True)
        ax.spines[["top", "right"]].set_visible(False)
    return figure


def _loop_histogram(loops: SmallLoops) -> Figure:
    figure = new_figure(WIDTH_INCH, 2.3, layout="constrained")
    ax = figure.add_subplot()
    edges = MaxNLocator(N_LOOP_BINS, steps=[1, 2, 5]).tick_values(0, 1.2 * loops.diameters.max())
    ax.hist(loops.diameters, edges, color=OKABE_ITO["blue"], edgecolor="white")
    mean, error = loops.mean_diameter
    ax.axvline(mean, color=OKABE_ITO["orange"])
    if np.isfinite(error):
        ax.axvspan(mean - error, mean + error, color=OKABE_ITO["orange"], alpha=0.2, lw=0, zorder=0)
    ax.set(xlabel=f"diameter ({literal(loops.units)})", ylabel="small loops")
    ax.yaxis.set_major_locator(MaxNLocator(5, integer=True))
    ax.spines[["top", "right"]].set_visible(False)
    return figure


def _data_address(figure: Figure) -> str:
    buffer = io.BytesIO()
    figure.savefig(buffer, format="png", dpi=DPI, pil_kwargs={"compress_level": 3})
    return "data:image/png;base64," + base64.b64encode(buffer.getvalue()).decode("ascii")
