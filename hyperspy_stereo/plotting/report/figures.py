"""The figures of a report, each with its caption."""

from __future__ import annotations

import base64
import io
from typing import TYPE_CHECKING, Any

import numpy as np
from markupsafe import Markup
from matplotlib import rc_context, rcParams
from matplotlib.backends.backend_agg import FigureCanvasAgg
from matplotlib.collections import LineCollection
from matplotlib.figure import Figure
from matplotlib.image import imsave

from hyperspy_stereo.lines.series.agreement import describe_agreement
from hyperspy_stereo.lines.series.depthless import has_depths
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.names import image_number
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.prediction import describe_prediction
from hyperspy_stereo.lines.series.record import choose_recordings, depths_to_show, recording_noun
from hyperspy_stereo.plotting.annotated.colouring import choose_colour
from hyperspy_stereo.plotting.annotated.scans import HEADER_INCH, MAX_PANELS, plot_scans
from hyperspy_stereo.plotting.evidence.figure import plot_evidence
from hyperspy_stereo.plotting.metallurgy.loop_sizes import plot_loops
from hyperspy_stereo.plotting.overlay import (
    plot_on_refocused,
    scale_bar,
    show_image,
    show_refocused,
    show_series_image,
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
from hyperspy_stereo.runtime.markup import html_paragraphs, render
from hyperspy_stereo.runtime.summaries import describe_explained

if TYPE_CHECKING:
    from hyperspy_stereo.lines.contrast_match import Match
    from hyperspy_stereo.lines.loops import SmallLoops
    from hyperspy_stereo.scan.cleaning.overview import ScanOverview
    from hyperspy_stereo.scan.indexing.picture import IndexedPattern

DPI = 150
WIDTH_INCH = 7.0
LEGEND_INCH = 0.45
N_MATCH_ROWS = 4
N_EVIDENCE_ROWS = 3
OVERLAY_FONT_PT = 7.5
CHART_FONT_PT = 9.0


@plain_style
def micrograph_html(result: Any) -> str:
    """Return the image that a result was found in beside the result on it, as HTML."""
    is_network = hasattr(result, "line_index")
    if getattr(result, "series", None) is not None and result.series.images:
        if not has_depths(result):
            return _captioned(*_series_figure(result))
        caption = f"The first {recording_noun(result)} (left), and the lines on it (right)."
        with rc_context({"savefig.bbox": "tight"}):  # a long legend reaches beyond the figure
            return _captioned(_first_recording(result), caption)
    if getattr(result, "refocused_image", None) is not None:
        things = "numbered lines with their sense" if is_network else "particles"
        caption = f"The refocused image (left), and the {things} on it, coloured by depth (right)."
        return _captioned(_refocused(result), caption)
    if is_network and result.source_images is not None:
        caption = (
            "The left view (left), and the right view with the lines projected onto it (right)."
        )
        return _captioned(_views(result), caption)
    return ""


@plain_style
def scene_html(result: Any) -> str:
    """Return a network or a cloud in space, as HTML that contains the figure."""
    if len(result.points) == 0:
        return html_paragraphs(["Nothing was found."])
    colour, meaning = ("burgers", "Burgers vector") if has_vectors(result) else ("depth", "depth")
    figure = new_figure(WIDTH_INCH, 4.4)
    # The picture is cropped to all that is drawn, including the key to the colours.
    with rc_context({"font.size": CHART_FONT_PT, "savefig.bbox": "tight"}):
        result.plot(colour, "matplotlib", ax=figure.add_axes((0, 0, 0.9, 1)))
        return _captioned(figure, f"The result in the imaged volume, coloured by {meaning}.")


def rotatable_html(network: Any) -> str:
    """Return a frame with the page on which a network can be rotated and measured."""
    from hyperspy_stereo.plotting.network_scene import network_scene
    from hyperspy_stereo.plotting.renderers import page

    if network.n_lines == 0:
        return ""
    scene = network_scene(network, "burgers" if has_vectors(network) else "depth")
    return render("frame", scene.title, page.scene_html(scene))


def has_vectors(result: Any) -> bool:
    """Return whether a result is a network in which any line has a Burgers vector."""
    is_in_crystal = getattr(result, "crystal_frame", None) is not None
    return is_in_crystal and bool(np.isfinite(vectors_up_to_sign(result)).any())


@plain_style
def character_html(network: Any) -> str:
    """Return the histogram of the character beside the stereogram, as HTML that contains them."""
    caption = (
        "Left: the length of the lines with a Burgers vector, from screw to edge. Right: the "
        "directions of whole dislocations and the traces of glide planes, seen along the beam. "
        "The colours are those of the network."
    )
    figure = new_figure(WIDTH_INCH, 3.3)
    with rc_context({"font.size": CHART_FONT_PT}):
        network.plot_character(figure.add_axes((0.1, 0.14, 0.38, 0.78)))
        network.plot_stereogram(figure.add_axes((0.52, 0.0, 0.48, 0.95)))
        for ax in figure.axes:
            if (legend := ax.get_legend()) is not None:
                legend.remove()
        return _captioned(figure, caption)


@plain_style
def evidence_html(network: Any) -> str:
    """Return some lines of a series under each reflection, as HTML that contains the figure."""
    if not network.series.images or network.crystal_frame is None or network.n_lines == 0:
        return ""
    caption = (
        "Some lines under each reflection; plot_evidence() draws any others. Each crop has the "
        "range of contrast of its whole image."
    )
    figure = plot_evidence(network, figure=new_figure(WIDTH_INCH, 3), n_examples=N_EVIDENCE_ROWS)
    return _captioned(figure, caption)


@plain_style
def figures_html(result: Any) -> str:
    """Return a series under each reflection, and the distributions of any result, as HTML."""
    if len(result.points) == 0:
        return ""
    is_network = hasattr(result, "line_index")
    figures = []
    has_recordings = getattr(result, "series", None) is not None and result.series.images
    if has_recordings and has_depths(result):
        figures.append(_series_figure(result))
    if not is_network or has_depths(result):
        figures.append(
            (_histograms(result, is_network), "Distributions of size, depth and its error.")
        )
    if is_network and len(loops := result.small_loops()):
        caption = (
            f"Diameters of the small loops ({len(loops)}), and their mean (line). Faint loops, "
            "and those below about two pixels, are missed."
        )
        if np.isfinite(loops.diameter_errors).any():
            caption += (
                " The band is the error of the mean; that of one diameter is "
                f"{np.nanmean(loops.diameter_errors / loops.diameters):.0%}."
            )
        figures.append((_loop_histogram(loops), caption))
    return Markup().join(_captioned(figure, caption) for figure, caption in figures)


@plain_style
def match_html(match: Match | None) -> str:
    """Return the figure of a refined network's match, as HTML that contains it."""
    if match is None:
        return ""
    caption = f"The simulated images of the lines {describe_explained(match.explained)}."
    if len(match.angles) == 0:
        return html_paragraphs([caption])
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
    caption = f"Cross-validation, {describe_prediction(prediction)}."
    if np.isnan(prediction.distances).all():
        return html_paragraphs([caption])
    caption += (
        " Images were left out in turn, and the lines were fitted to the others. The "
        "flat network has the same lines in the middle plane of the foil. Bars are "
        "medians, and whiskers join the quartiles."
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
        numbers = [image_number(network, index) for index in range(len(matches))]
        draw_image_matches(figure, matches, SeriesMetadata(network).g, numbers)
        return _captioned(figure, caption)
    caption = (
        "Each scan at the incidence with the strongest contrast, and what the one fitted network "
        "gives for it. The percentage is the contrast above the noise that is explained at all "
        "incidences."
    )
    draw_series_matches(figure, matches, SeriesMetadata(network).g)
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
    return render("figure", _data_address(figure), caption)


def _series_figure(network: Any) -> tuple[Figure, str]:
    """Return one recording for each reflection under the lines, and the caption."""
    caption = (
        f"{kind_of(network).pictures}, under the different reflections. A line has one number in "
        "all, and its vector holds for its arrow."
    )
    if not has_depths(network):
        caption = "The lines of all images, under each reflection. A line has one number in all."
    reflections = network.series.reflections
    n_panels = np.clip(len(np.unique(reflections, axis=0)), 2, MAX_PANELS)
    figure = new_figure(WIDTH_INCH, 3, layout="constrained")
    with rc_context({"font.size": OVERLAY_FONT_PT}):
        plot_scans(network, True, None, figure, choose_recordings(reflections, n_panels))
    return figure, caption


def _first_recording(network: Any) -> Figure:
    height, width = network.series.images[0].shape
    figure_height = min(0.5 * WIDTH_INCH * height / width, 6) + LEGEND_INCH
    figure = new_figure(WIDTH_INCH, figure_height, layout="constrained")
    bare, drawn = figure.subplots(1, 2)
    with rc_context({"font.size": OVERLAY_FONT_PT}):
        show_series_image(bare, network.series, 0)
        colour = choose_colour(network) if has_vectors(network) else "depth"
        network.plot_overlay(drawn, colour)
    return figure


def _refocused(result: Any) -> Figure:
    height, width = result.refocused_image.shape
    figure_height = min(0.44 * WIDTH_INCH * height / width, 6) + HEADER_INCH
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
    plot_loops(loops, figure.add_subplot())
    return figure


def _data_address(figure: Figure) -> str:
    buffer = io.BytesIO()
    options: dict[str, Any] = {"dpi": DPI, "format": "png", "pil_kwargs": {"compress_level": 3}}
    if figure.get_layout_engine() is None or rcParams["savefig.bbox"] == "tight":
        figure.savefig(buffer, **options)
    else:  # savefig would go through all artists twice
        figure.set_dpi(DPI)
        canvas = FigureCanvasAgg(figure)
        canvas.draw()
        imsave(buffer, np.asarray(canvas.buffer_rgba()), **options)
    return "data:image/png;base64," + base64.b64encode(buffer.getvalue()).decode("ascii")
