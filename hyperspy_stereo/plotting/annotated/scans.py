"""The scans of a series side by side, with the same numbered lines on each."""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import compress
from typing import TYPE_CHECKING

import matplotlib.pyplot as plt
import numpy as np
from matplotlib import rcParams
from matplotlib.artist import Artist
from matplotlib.axes import Axes
from matplotlib.collections import LineCollection
from matplotlib.figure import Figure
from matplotlib.lines import Line2D

from hyperspy_stereo.crystallography.evidence_table.choosing import check_indices
from hyperspy_stereo.lines.record.labels import find_numbered_lines, list_named_lines, titles_of
from hyperspy_stereo.lines.series.depthless import has_depths
from hyperspy_stereo.lines.series.findings import Kind, list_set_aside, list_sheets
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.names import image_number
from hyperspy_stereo.lines.series.record import (
    choose_recordings,
    measured_image,
    recording_noun,
    reflection_labels,
    step_units,
)
from hyperspy_stereo.lines.series.unplaced import find_placed_images
from hyperspy_stereo.lines.series.verdicts import EXTINCT, line_verdicts
from hyperspy_stereo.plotting.annotated.colouring import (
    choose_colour,
    colouring_of,
    draw_rimmed_lines,
    legend_handles,
    line_scale,
)
from hyperspy_stereo.plotting.annotated.findings import (
    draw_chosen_area,
    draw_findings,
    finding_handles,
    project_findings,
)
from hyperspy_stereo.plotting.annotated.labels import MAX_NUMBERED_LINES, LineLabels
from hyperspy_stereo.plotting.annotated.lines import LEGEND_STYLE, draw_g, move_above, sense_arrows
from hyperspy_stereo.plotting.evidence.crops import series_with_images
from hyperspy_stereo.plotting.overlay import scale_bar, show_recording
from hyperspy_stereo.plotting.scene import UNNAMED
from hyperspy_stereo.plotting.style import CellFigure

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

PANEL_INCH, HEADER_INCH, LEGEND_INCH = 3.7, 0.4, 0.55
MAX_COLUMNS = 3
MAX_PANELS = 9  # unless the recordings are chosen
MAX_ENTRIES_IN_ONE_ROW = 8  # of the legend
N_LONGEST = 10  # lines that are numbered among many
LINE_PT = 1.2
CROWDED_LINE_PT = 0.8


def plot_scans(
    network: DislocationNetwork,
    lines: bool,
    figsize: tuple[float, float] | None,
    figure: Figure | None = None,
    indices: Sequence[int] | None = None,
    numbers: bool | Sequence[int] = True,
    colour: str | None = None,
    set_aside: bool = False,
) -> Figure:
    """See `DislocationNetwork.plot_scans`; it draws into a `figure` if one is given."""
    series = series_with_images(network, "plot_scans")
    n_all = len(series.images)
    if indices is None:
        shown = choose_recordings(series.reflections, MAX_PANELS)
    else:
        shown = check_indices(series, indices)
    numbered = _choose_numbered(network, numbers)
    n_scans = len(shown)
    n_columns = 2 if n_scans == 4 else min(n_scans, MAX_COLUMNS)
    n_rows, aspect = -(-n_scans // n_columns), np.max(np.divide(*series.shapes[shown].T))
    width = n_columns * PANEL_INCH if figure is None else figure.get_figwidth()
    row_height = min(aspect, 2) * width / n_columns + HEADER_INCH
    size = figsize or (width, n_rows * row_height + LEGEND_INCH * (lines or set_aside))
    figure = figure or plt.figure(FigureClass=CellFigure, layout="constrained")
    figure.set_size_inches(size)
    if indices is None and n_scans < n_all:
        figure.suptitle(f"{n_scans} of {n_all} {recording_noun(network)}s", fontsize="medium")

    sheets = [each for each in list_sheets(network) if set_aside or each.kind != Kind.FAULT]
    findings = sheets * lines + list_set_aside(network) * set_aside
    of_findings = project_findings(network, findings)
    colouring = colouring_of(network, colour or ("white" if set_aside else choose_colour(network)))
    colours = network.split_by_line(colouring.colours)
    panels = np.arange(n_rows * n_columns).reshape(n_rows, n_columns)
    if _has_column_for_each_reflection(series.reflections[shown], n_rows, n_columns):
        panels = panels.T
    is_extinct = np.isin(line_verdicts(network), EXTINCT)
    for index, panel in zip(shown, panels.ravel().tolist(), strict=False):
        ax = figure.add_subplot(n_rows, n_columns, panel + 1)
        paths = draw_scan(ax, network, index, numbered)
        draw_findings(ax, findings, of_findings, index)
        if lines:
            draw_chosen_area(ax, network, index)
            _draw_lines(ax, paths, colours, is_extinct[:, index])
        if lines and has_depths(network):  # only a signed vector needs a sense
            numbered_paths = [paths[line] for line in numbered]
            arrows = sense_arrows(ax, numbered_paths, 0.7 * rcParams["font.size"])
            arrows.set_facecolor([colours[line][0] for line in numbered])
    handles = finding_handles(findings)
    if lines:
        dotted = Line2D([], [], color=UNNAMED, ls=":", label="invisible or residual")
        handles = [*legend_handles(colouring.legend), dotted, *handles]
    if handles:
        _draw_legend_below(figure, handles)
    return figure


def _draw_legend_below(figure: Figure, handles: Sequence[Artist]) -> None:
    """Draw a legend in as few rows as the width of the figure allows."""
    min_rows = 1 if len(handles) <= MAX_ENTRIES_IN_ONE_ROW else 2
    for n_rows in range(min_rows, len(handles) + 1):
        legend = figure.legend(
            handles=handles,
            loc="outside lower center",
            ncols=math.ceil(len(handles) / n_rows),
            fontsize="small",
            **LEGEND_STYLE,
        )
        if n_rows == len(handles) or legend.get_window_extent().width <= figure.bbox.width:
            return
        legend.remove()


def _has_column_for_each_reflection(reflections: np.ndarray, n_rows: int, n_columns: int) -> bool:
    """Return whether each run of `n_rows` images shares one g, as the tilts of a pair do."""
    if len(reflections) != n_rows * n_columns:
        return False
    by_column = reflections.reshape(n_columns, n_rows, 3)
    return bool((by_column == by_column[:, :1]).all())


def _choose_numbered(network: DislocationNetwork, numbers: bool | Sequence[int]) -> list[int]:
    """Return the indices of the lines that get their numbers where there is room."""
    if not isinstance(numbers, bool):
        return find_numbered_lines(network, numbers)
    if not numbers:
        return []
    if named := list_named_lines(network):
        return named
    if network.n_lines > MAX_NUMBERED_LINES:
        return np.argsort(-network.line_lengths)[:N_LONGEST].tolist()
    return list(range(network.n_lines))


def draw_scan(
    ax: Axes, network: DislocationNetwork, index: int, numbered: Sequence[int]
) -> list[np.ndarray]:
    """Draw one recording with its g and the numbers of some lines; return all lines in its px."""
    series = network.series
    assert series is not None
    image = measured_image(series, index)
    show_recording(ax, image)
    ax.set_axis_off()
    ax.set_autoscale_on(False)
    label = reflection_labels(network)[index]
    prefix = f"image {image_number(network, index)}, " if kind_of(network).is_numbered else ""
    if not find_placed_images(network)[index]:
        prefix += "not registered, "
    move_above(ax, draw_g(ax, label, series.azimuths[index], rcParams["font.size"], prefix), "left")
    move_above(ax, scale_bar(ax, image.shape, series.steps[index], step_units(network)), "right")

    paths = network.split_by_line(series.positions[:, index].astype(float))
    titles = titles_of(network)
    texts = [titles[line] for line in numbered]
    LineLabels(ax, [paths[line] for line in numbered], texts, 0.8 * rcParams["font.size"])
    return paths


def _draw_lines(
    ax: Axes, paths: list[np.ndarray], colours: list[np.ndarray], is_extinct: np.ndarray
) -> None:
    """Draw all lines on one recording, and dot those that it does not show."""
    is_crowded = len(paths) > MAX_NUMBERED_LINES
    width = line_scale(len(paths)) * (CROWDED_LINE_PT if is_crowded else LINE_PT)
    dotted = LineCollection(
        list(compress(paths, is_extinct)),
        colors=[of_points[0] for of_points in compress(colours, is_extinct)],
        linestyles=":",
        linewidths=1.6 * width,
    )
    ax.add_collection(dotted, autolim=False)
    draw_rimmed_lines(
        ax,
        list(compress(paths, ~is_extinct)),
        list(compress(colours, ~is_extinct)),
        width,
        rim_scale=0 if is_crowded else 1,
    )
