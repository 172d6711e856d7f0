"""The plot of a study, and its sheet of overlays."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import cycle
from textwrap import fill
from typing import TYPE_CHECKING

import matplotlib.pyplot as plt
import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import MaxNLocator

from hyperspy_stereo.plotting.annotated.counted_lines import draw_counted_lines
from hyperspy_stereo.plotting.style import (
    OKABE_ITO,
    CellFigure,
    chart_axes,
    literal,
    new_figure,
    plain_style,
    png_of,
)
from hyperspy_stereo.runtime.summaries import SUPERSCRIPTS

if TYPE_CHECKING:
    from hyperspy_stereo.series.study.result import Study

HEIGHT_INCH, SPECIMEN_INCH, MARGIN_INCH = 3.2, 1.4, 1.0
DOTS_WIDTH, MEAN_OFFSET = 0.26, 0.2  # of the distance between two specimens
SIZES_INCH, MAX_BINS = (4.4, 3.0), 25
COLOURS = [OKABE_ITO[name] for name in ("blue", "orange", "green", "purple")] + ["black"]
N_COLUMNS, PANEL_INCH = 3, 3.0
LINE_WIDTH_PT = 0.8


def plot_specimens(study: Study, ax: Axes | None) -> Axes:
    """See `Study.plot`."""
    specimens, areas = study.specimens(), study.areas().reset_index()
    ax = chart_axes(ax, *_choose_size(len(specimens)))
    exponent = int(np.log10(areas.density.max())) if areas.density.max() > 0 else 0
    for position, name in enumerate(specimens.index):
        densities = areas.density[areas.specimen == name] / 10.0**exponent
        offsets = DOTS_WIDTH * (np.arange(len(densities)) + 0.5) / max(len(densities), 1)
        label = "area" if position == 0 else None
        ax.plot(position - offsets, densities, "o", color=OKABE_ITO["blue"], ms=5, label=label)
    means, errors = specimens[["density", "density_error"]].to_numpy(float).T / 10.0**exponent
    positions = np.arange(len(specimens))
    ax.errorbar(positions + MEAN_OFFSET, means, errors, fmt="sk", capsize=3, label="mean ± 1σ")
    ax.set_xticks(positions, [literal(fill(name, 17)) for name in specimens.index])
    unit = f"10{str(exponent).translate(SUPERSCRIPTS)} m⁻²"
    ax.set(
        xlim=(-0.6, len(specimens) - 0.4), ylim=(0, None), ylabel=f"dislocation density ({unit})"
    )
    ax.spines[["top", "right"]].set_visible(False)
    ax.legend(frameon=False, ncols=2, loc="lower center", bbox_to_anchor=(0.5, 1), borderpad=0)
    return ax


def plot_loop_sizes(study: Study, ax: Axes | None) -> Axes:
    """See `Study.plot_loops`."""
    loops = study.loops()
    if len(loops) == 0:
        raise ValueError("No loop was found, so there are no diameters to draw.")
    ax = chart_axes(ax, *SIZES_INCH)
    n_bins = int(np.clip(2 * np.sqrt(len(loops) / loops.specimen.nunique()), 6, MAX_BINS))
    edges = MaxNLocator(n_bins, steps=[1, 2, 5]).tick_values(0, 1.1 * loops.diameter.max())
    for (name, diameters), colour in zip(
        loops.groupby("specimen", sort=False).diameter, cycle(COLOURS), strict=False
    ):
        percentages = 100 * np.histogram(diameters, edges)[0] / len(diameters)
        label = literal(f"{name} ({len(diameters)})")
        ax.stairs(percentages, edges, fill=True, color=colour, alpha=0.15)
        ax.stairs(percentages, edges, color=colour, lw=1.5, label=label)
    ax.set(xlabel="diameter (nm)", ylabel="loops (%)", xlim=(0, edges[-1]))
    ax.spines[["top", "right"]].set_visible(False)
    ax.legend(frameon=False)
    return ax


@plain_style
def draw_sizes_png(study: Study, dpi: float) -> bytes:
    """Return the plot of the diameters of the loops."""
    figure = new_figure(*SIZES_INCH, dpi, layout="constrained")
    plot_loop_sizes(study, figure.add_subplot())
    return png_of(figure)


def _choose_size(n_specimens: int) -> tuple[float, float]:
    return MARGIN_INCH + SPECIMEN_INCH * max(n_specimens, 2), HEIGHT_INCH


@plain_style
def draw_png(study: Study, dpi: float = 100.0) -> bytes:
    """Return the plot of a study."""
    figure = new_figure(*_choose_size(study._images.specimen.nunique()), dpi, layout="constrained")
    plot_specimens(study, figure.add_subplot())
    return png_of(figure)


def plot_sheet(study: Study, names: Sequence[str], figure: Figure | None = None) -> Figure:
    """Draw some images of a study with their lines, by default into a new pyplot figure."""
    figure = figure or plt.figure(FigureClass=CellFigure)
    n_rows = max(-(-len(names) // N_COLUMNS), 1)
    figure.set_size_inches(N_COLUMNS * PANEL_INCH, n_rows * 1.12 * PANEL_INCH)
    margins = {"left": 0.01, "right": 0.99, "bottom": 0.01, "top": 1 - 0.11 / n_rows}
    grid = figure.add_gridspec(n_rows, N_COLUMNS, wspace=0.04, hspace=0.16, **margins)
    for number, name in enumerate(names):
        result, row = study[name], study._images.loc[name]
        ax = figure.add_subplot(grid[number])
        ax.set_axis_off()
        picture = result.picture and result.picture._replace(all_pixels=None)
        lines = result.lines, result.removed_lines, result.unsure_lines
        draw_counted_lines(ax, picture, *lines, result.units, result._ellipses)
        if legend := ax.get_legend():
            legend.remove()
        plt.setp(ax.lines, linewidth=LINE_WIDTH_PT)
        facts = [row.specimen, row.status or ("checked" if row.checked else "not checked")]
        ax.set_title(literal(f"{name}\n{', '.join(facts)}"), size=8, pad=2)
    return figure
