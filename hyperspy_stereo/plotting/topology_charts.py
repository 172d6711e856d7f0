"""Pictures of a topological score: conditions in a row, the best one marked."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import matplotlib.pyplot as plt
import numpy as np
from matplotlib.axes import Axes
from matplotlib.collections import LineCollection
from matplotlib.colors import to_rgb
from matplotlib.figure import Figure
from matplotlib.patches import Patch, Rectangle

from hyperspy_stereo.image.grey_levels import stretch
from hyperspy_stereo.plotting.overlay import image_axes, scale_bar, show_grey, show_image
from hyperspy_stereo.plotting.style import COLUMN_INCH, OKABE_ITO, PaperFigure, chart_axes, literal
from hyperspy_stereo.topology.verdict import Source, list_differences, name_kinds

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.topology.agreement import Agreement
    from hyperspy_stereo.topology.results import NetworkTopology, TopologyScore


#: Found, missed and false lines: distinct for any colour vision, and in grey.
TINTS = {"found": OKABE_ITO["black"], "missed": OKABE_ITO["sky"], "false": OKABE_ITO["vermilion"]}
CLASS_STYLES = {"piece": ("o", "blue"), "loop": ("s", "vermilion"), "branch": ("^", "green")}
BREAK_STYLES = {"cut": ("X", "blue"), "joined": ("o", "orange")}
FIGURE_INCH, MIN_PANEL_INCH, TITLE_INCH = 6.0, 2.6, 0.45
MAX_COLUMNS = 3
PALE_IMAGE = 0.45  # grey level of the darkest pixel, on which black lines still show


def plot_segmentation(mask: np.ndarray, truth: np.ndarray, ax: Axes | None = None) -> Axes:
    """Draw a mask over the truth: found lines black, missed ones blue, false ones red.

    Parameters
    ----------
    mask, truth : ndarray of bool, shape (H, W)
        What was detected, and the ground truth.
    ax : matplotlib.axes.Axes, optional
        Where to draw; a new figure by default.

    Raises
    ------
    ValueError
        If they are not two pictures of one shape.
    """

    mask, truth = np.asarray(mask, dtype=bool), np.asarray(truth, dtype=bool)
    if mask.ndim != 2 or mask.shape != truth.shape:
        raise ValueError(
            f"the mask has the shape {mask.shape} and the truth {truth.shape}; both must be one "
            "image (H, W)."
        )
    picture = np.ones((*mask.shape, 3))
    parts = {"found": mask & truth, "missed": truth & ~mask, "false": mask & ~truth}
    for name, where in parts.items():
        picture[where] = to_rgb(TINTS[name])
    ax = image_axes(ax, mask.shape)
    ax.imshow(picture, interpolation="nearest", origin="upper")
    return ax


def plot_topology_score(score: TopologyScore) -> Figure:
    """Draw the distances as a table of pictures, a column for each condition; the least is green.

    Rows: the images (if any), the segmentations over the truth, the relative distances of each
    filtration in H0 and H1, and the final score with its interval.

    Parameters
    ----------
    score : TopologyScore
        Of pictures (H, W).

    Raises
    ------
    ValueError
        If the masks are volumes.
    """

    if score.masks[0].ndim != 2:
        raise ValueError("volumes cannot be drawn as images; use to_dataframe() or matrix.")
    count, images, green = len(score), score.images, OKABE_ITO["green"]
    best = int(score.scores.final.argmin()) if count > 1 else -1
    heights = [*([] if images is None else [1.5]), 1.5, 2.7, 2.7, 1.7]
    size = (max(1.6 * count + 1.6, 5.0), sum(heights) + 0.9)
    figure = plt.figure(figsize=size, layout="constrained", FigureClass=PaperFigure)
    grid = figure.add_gridspec(len(heights), count, height_ratios=heights)
    for column, label in enumerate(score.labels):
        axes = [figure.add_subplot(grid[row, column]) for row in range(len(heights) - 3)]
        mask, truth = score.masks[column], score.truths[column % len(score.truths)]
        if images is not None:
            show_grey(image_axes(axes[0], mask.shape), stretch(images[column]))
            if column == 0:
                scale_bar(axes[0], mask.shape, score.pixel_size, score.units)
        plot_segmentation(mask, truth, axes[-1])
        colour, weight = (green, "bold") if column == best else ("black", "normal")
        axes[0].set_title(literal(label), color=colour, fontweight=weight, fontsize=10)

    # Relative distances, filtration by condition.
    for dimension, values in enumerate(score.matrix[:2]):
        ax = figure.add_subplot(grid[dimension - 3, :])
        drawn = ax.imshow(
            values, "viridis", vmin=0, aspect="auto", interpolation="nearest", origin="upper"
        )
        ax.set_yticks(range(len(score.filtrations)), score.filtrations, fontsize=7)
        ax.set_xticks([])
        figure.colorbar(drawn, ax=ax, label=f"distance, H{dimension}", pad=0.01)
        if best >= 0:
            frame = Rectangle((best - 0.5, -0.5), 1, len(values), fill=False, ec=green, lw=2)
            ax.add_patch(frame).set_clip_on(False)

    # Final scores with their intervals.
    ax = figure.add_subplot(grid[-1, :])
    final = np.atleast_1d(score.final)
    ax.bar(range(count), final, 0.7, color=[green if n == best else "0.6" for n in range(count)])
    known = np.flatnonzero(np.isfinite(score.interval).all(axis=1))
    if len(known):
        errors = np.abs(score.interval[known] - final[known, None]).T
        ax.errorbar(known, final[known], yerr=errors, fmt="none", ecolor="black", capsize=3)
    ax.set_xticks(range(count), [literal(label) for label in score.labels])
    ax.set(xlim=(-0.5, count - 0.5), ylabel="distance (0 is the truth)")
    ax.spines[["top", "right"]].set_visible(False)
    patches = [Patch(color=colour, label=f"{name} lines") for name, colour in TINTS.items()]
    figure.legend(handles=patches, loc="outside lower center", ncols=len(patches), frameon=False)
    return figure


def plot_network_diagram(topology: NetworkTopology, ax: Axes | None = None) -> Axes:
    """See `NetworkTopology.plot`."""
    ax, diagram = chart_axes(ax, COLUMN_INCH, COLUMN_INCH), topology.diagram
    for kind, classes in diagram.groupby("kind", sort=False):
        marker, colour = CLASS_STYLES[kind]
        ax.plot(classes.top, classes.bottom, marker, color=OKABE_ITO[colour], ms=4, label=kind)
    if len(diagram):
        limits = diagram.top.min(), diagram.bottom.max()
        ax.plot(limits, limits, color="0.6", lw=0.8, zorder=1)
        ax.legend(loc="lower right", frameon=False, fontsize="x-small", handletextpad=0.2)
    ax.set_title("The depths that each piece spans", fontsize="medium")
    units = literal(topology.units)
    ax.set(xlabel=f"from depth ({units})", ylabel=f"to depth ({units})", aspect="equal")
    ax.spines[["top", "right"]].set_visible(False)
    return ax


def plot_differences(
    agreement: Agreement, source: Source, title: str, units: str, ax: Axes | None = None
) -> Axes:
    """Draw two networks along the beam, with what is lost, added, cut and falsely joined."""
    ax = chart_axes(ax, 2 * COLUMN_INCH, 1.4 * COLUMN_INCH, layout="compressed")
    _draw_differences(ax, agreement, source)
    ax.autoscale_view()
    ax.yaxis.set_inverted(True)
    units = literal(units)
    ax.set(xlabel=f"x ({units})", ylabel=f"y ({units})", aspect="equal")
    ax.set_title(title, fontsize="medium")
    ax.legend(loc="upper left", bbox_to_anchor=(1.01, 1), frameon=False, fontsize="small")
    return ax


def _draw_differences(
    ax: Axes, agreement: Agreement, source: Source, pixel_size: float = 1.0, width: float = 1.6
) -> None:
    """Draw labelled lines of a `width` in pt and their breaks, in units of `pixel_size`."""
    names = name_kinds(source)
    parts = (
        (agreement.lines, True, "in both", TINTS["found"]),
        (agreement.reference, False, names["lost"], TINTS["missed"]),
        (agreement.lines, False, names["added"], TINTS["false"]),
    )
    for (samples, is_matched, *_), are_matched, label, colour in parts:
        edges = samples.edges[is_matched[samples.edges].all(axis=1) == are_matched]
        steps = agreement.tolerance.lateral / pixel_size * samples.points[edges, :2]
        lines = LineCollection(list(steps), colors=colour, label=label, lw=width, capstyle="round")
        ax.add_collection(lines)
    differences = list_differences(agreement)
    for kind, (marker, colour) in BREAK_STYLES.items():
        x, y = differences.loc[differences.kind == kind, ["x", "y"]].to_numpy().T / pixel_size
        ax.plot(x, y, marker, c=OKABE_ITO[colour], mec="white", ms=5.5 * width, label=names[kind])


def plot_mask_differences(score: TopologyScore, agreements: Sequence[Agreement]) -> Figure:
    """See `TopologyScore.plot`."""
    count, shape = len(score), score.masks[0].shape
    n_columns = min(count, MAX_COLUMNS)
    n_rows = -(-count // n_columns)
    panel_width = max(FIGURE_INCH / n_columns, MIN_PANEL_INCH)
    panel_height = panel_width * min(shape[0] / shape[1], 1.2) + TITLE_INCH
    size = n_columns * panel_width, n_rows * panel_height + TITLE_INCH
    figure = plt.figure(figsize=size, layout="constrained", FigureClass=PaperFigure)
    for number, agreement in enumerate(agreements):
        ax = figure.add_subplot(n_rows, n_columns, number + 1)
        if score.images is None:
            show_image(ax, np.ones(shape), pale=1.0)
        else:
            show_image(ax, score.images[number], pale=PALE_IMAGE)
        ax.set_autoscale_on(False)
        _draw_differences(ax, agreement, Source.MASK, score.pixel_size, 1.3 if count == 1 else 1.0)
        title = f"similarity {score[number].similarity:.2f}, by chance {score[number].chance:.2f}"
        if count > 1:
            title = f"{literal(score.labels[number])}\n{title}"
        is_best = count > 1 and number == score.ranking[0]
        colour, weight = (OKABE_ITO["green"], "bold") if is_best else ("black", "normal")
        ax.set_title(title, color=colour, fontweight=weight, fontsize="small")
    scale_bar(ax, shape, score.pixel_size, score.units)
    handles, _ = ax.get_legend_handles_labels()
    figure.legend(
        handles=handles, loc="outside lower center", ncols=5, frameon=False, fontsize="small"
    )
    return figure


def plot_ranking(table: pd.DataFrame, ax: Axes | None = None) -> Axes:
    """Draw the table of a `ConditionRanking` as bars, with the best in green."""
    ax = chart_axes(ax, max(0.9 * len(table) + 1, 1.3 * COLUMN_INCH), 0.9 * COLUMN_INCH)
    positions = np.arange(len(table))
    is_best = table["rank"] == table["rank"][~table.in_doubt].min()
    ax.bar(positions, table.similarity, 0.7, color=np.where(is_best, OKABE_ITO["green"], "0.75"))
    if table.in_doubt.any():
        heights = table.similarity.where(table.in_doubt)
        ax.bar(positions, heights, 0.7, fill=False, hatch="///", linewidth=0, label="in doubt")
    if table.estimate.notna().any():
        ax.plot(positions + 0.2, table.estimate, "D", color=OKABE_ITO["blue"], label="estimated F1")
    ax.vlines(positions, table.low, table.high, color="black", label="95 % interval")
    ax.hlines(table.chance, positions - 0.35, positions + 0.35, "black", ":", label="chance")
    ax.set_xticks(positions, [literal(label) for label in table.index])
    ax.set(ylim=(0, 1.02), ylabel="similarity to half of the recording")
    ax.legend(loc="lower center", bbox_to_anchor=(0.5, 1), ncols=2, frameon=False, fontsize="small")
    ax.spines[["top", "right"]].set_visible(False)
    return ax
