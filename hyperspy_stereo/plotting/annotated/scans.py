"""The scans of a series side by side, with the same numbered lines on each."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import matplotlib.pyplot as plt
import numpy as np
from matplotlib import rcParams
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.transforms import Bbox

from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.record import (
    choose_recordings,
    find_unseen_lines,
    recording_noun,
    reflection_labels,
    series_of,
)
from hyperspy_stereo.plotting.annotated.colouring import (
    colouring_of,
    draw_rimmed_lines,
    legend_handles,
    line_scale,
)
from hyperspy_stereo.plotting.annotated.labels import MAX_NUMBERED_LINES, LineLabels
from hyperspy_stereo.plotting.annotated.lines import LEGEND_STYLE, MANY_LINES, draw_g, sense_arrows
from hyperspy_stereo.plotting.overlay import (
    scale_bar,
    show_recording,
)
from hyperspy_stereo.plotting.scene import UNNAMED
from hyperspy_stereo.plotting.style import OKABE_ITO, CellFigure

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork

PANEL_INCH, HEADER_INCH, LEGEND_INCH = 3.7, 0.4, 0.55
MAX_COLUMNS = 3
MAX_PANELS = 9  # unless the recordings are chosen
N_LONGEST = 10  # lines that are numbered among many
LINE_PT = 1.2
CROWDED_LINE_PT = 0.8


def plot_scans(
    network: DislocationNetwork,
    lines: bool,
    figsize: tuple[float, float] | None,
    figure: Figure | None = None,
    indices: Sequence[int] | None = None,
) -> Figure:
    """See `DislocationNetwork.plot_scans`; it draws into a `figure` if one is given."""
    series = series_of(network, "plot_scans")
    if not series.images:
        raise ValueError(
            "These lines keep no images of their series. They do when they come from "
            'reconstruct_series(), or from a file that was saved as ".npz".'
        )
    n_all = len(series.images)
    shown = choose_recordings(series.reflections, MAX_PANELS)
    if indices is not None:
        shown = np.ravel(indices).tolist()
    if not shown or not all(type(index) is int and 0 <= index < n_all for index in shown):
        raise ValueError(f"indices are whole numbers from 0 to {n_all - 1}; got {indices!r}.")
    n_scans = len(shown)
    n_columns = 2 if n_scans == 4 else min(n_scans, MAX_COLUMNS)
    n_rows, aspect = -(-n_scans // n_columns), np.max(np.divide(*series.shapes[shown].T))
    width = n_columns * PANEL_INCH if figure is None else figure.get_figwidth()
    row_height = min(aspect, 2) * width / n_columns + HEADER_INCH
    size = figsize or (width, n_rows * row_height + LEGEND_INCH * lines)
    figure = figure or plt.figure(FigureClass=CellFigure, layout="constrained")
    figure.set_size_inches(size)
    if indices is None and n_scans < n_all:
        figure.suptitle(f"{n_scans} of {n_all} {recording_noun(network)}s", fontsize="medium")

    has_vectors = np.isfinite(vectors_up_to_sign(network)).any()
    colouring = colouring_of(network, "burgers" if has_vectors else OKABE_ITO["orange"])
    colours = network.split_by_line(colouring.colours)
    panels = np.arange(n_rows * n_columns).reshape(n_rows, n_columns)
    if _has_column_for_each_reflection(series.reflections[shown], n_rows, n_columns):
        panels = panels.T
    for number, panel in zip(shown, panels.ravel().tolist(), strict=False):
        draw_scan(figure.add_subplot(n_rows, n_columns, panel + 1), network, number, colours, lines)
    if lines:
        handles = legend_handles(colouring.legend)
        unseen = f"not seen in this {recording_noun(network)}"
        handles.append(Line2D([], [], color=UNNAMED, ls=":", label=unseen))
        per_row = -(-len(handles) // (1 + (len(handles) > 8)))
        figure.legend(
            handles=handles,
            loc="outside lower center",
            ncols=per_row,
            fontsize="small",
            **LEGEND_STYLE,
        )
    return figure


def _has_column_for_each_reflection(reflections: np.ndarray, n_rows: int, n_columns: int) -> bool:
    """Return whether each run of `n_rows` images shares one g, as the tilts of a pair do."""
    if len(reflections) != n_rows * n_columns:
        return False
    by_column = reflections.reshape(n_columns, n_rows, 3)
    return bool((by_column == by_column[:, :1]).all())


def draw_scan(
    ax: Axes, network: DislocationNetwork, number: int, colours: list[np.ndarray], lines: bool
) -> None:
    """Draw the image of one scan with the numbers of the lines, and perhaps the `lines`."""
    series = network.series
    assert series is not None
    image = series.images[number]
    show_recording(ax, image)
    ax.set_axis_off()
    ax.set_autoscale_on(False)
    size = rcParams["font.size"]
    label = reflection_labels(network)[number]
    prefix = f"image {number + 1}, " if kind_of(network).is_numbered else ""
    # Above the image, where they cover no line.
    for box, x, corner in (
        (draw_g(ax, label, series.azimuths[number], size, prefix), 0, "lower left"),
        (scale_bar(ax, image.shape, series.steps[number], "nm"), 1, "lower right"),
    ):
        box.set_bbox_to_anchor(Bbox.from_bounds(x, 1, 0, 0), ax.transAxes)
        box.loc, box.borderpad = box.codes[corner], 0.1
        box.set_clip_on(False)
    paths = network.split_by_line(series.positions[:, number].astype(float))
    is_crowded = network.n_lines > MAX_NUMBERED_LINES
    numbered = np.arange(network.n_lines)
    if is_crowded:
        numbered = np.argsort(-network.line_lengths)[:N_LONGEST]
    numbered_paths = [paths[line] for line in numbered]
    if lines:
        width = line_scale(network.n_lines) * (CROWDED_LINE_PT if is_crowded else LINE_PT)
        is_unseen = find_unseen_lines(network, number)
        for line in np.flatnonzero(is_unseen):
            ax.plot(*paths[line].T, ":", color=colours[line][0], lw=1.6 * width, in_layout=False)
        visible = np.flatnonzero(~is_unseen)
        draw_rimmed_lines(
            ax,
            [paths[line] for line in visible],
            [colours[line] for line in visible],
            width,
            rim_scale=0 if is_crowded else 1,
        )
        arrows = sense_arrows(ax, numbered_paths, 0.7 * size)
        arrows.set_facecolor([colours[line][0] for line in numbered])
    labels = labels_of(network)
    texts = [str(labels[line]) for line in numbered]
    LineLabels(ax, numbered_paths, texts, size * (0.65 if network.n_lines > MANY_LINES else 0.8))
