"""Figures of atomic columns: numbers on the image, their histogram, and counts over time."""

from __future__ import annotations

from typing import TYPE_CHECKING

import matplotlib.pyplot as plt
import numpy as np
from matplotlib import colormaps
from matplotlib.axes import Axes
from matplotlib.colors import to_rgba
from matplotlib.figure import Figure
from matplotlib.patheffects import withStroke
from numpy.typing import ArrayLike
from scipy.spatial import KDTree

from hyperspy_stereo.plotting.overlay import scale_bar, show_image
from hyperspy_stereo.plotting.style import (
    OKABE_ITO,
    PaperFigure,
    chart_axes,
    colour_limits,
    literal,
)

if TYPE_CHECKING:
    from hyperspy_stereo.columns.mixture import Mixture


def plot_columns(
    image: ArrayLike,
    positions: ArrayLike,
    numbers: ArrayLike | None,
    probability: ArrayLike,
    pixel_size: float = 1.0,
    units: str = "px",
    ax: Axes | None = None,
    cmap: str = "viridis",
) -> Axes:
    """Draw columns (x, y in px) over their image, with their numbers coloured by `cmap`."""
    shape, xy = np.shape(image), np.asarray(positions, float).reshape(-1, 2)
    ax = show_image(ax, image, width=7.0)
    alpha = 0.25 + 0.75 * np.clip(np.asarray(probability, float), 0, 1)
    if numbers is None:
        edges = [to_rgba(OKABE_ITO["orange"], opacity) for opacity in alpha]
        ax.scatter(xy[:, 0], xy[:, 1], s=40, facecolors="none", edgecolors=edges)
    else:
        numbers = np.asarray(numbers, float)
        low, high = colour_limits(numbers)
        colours = colormaps[cmap](0.25 + 0.75 * (numbers - low) / max(high - low, 1e-9))
        # The text is as large as the spacing of the columns allows.
        spacing = np.median(KDTree(xy).query(xy, k=2)[0][:, 1]) if len(xy) > 1 else 20.0
        inches = ax.get_window_extent().width / ax.figure.dpi
        size = float(np.clip(72 * inches / shape[1] * spacing * 0.5, 4, 13))
        edge = [withStroke(linewidth=size / 6, foreground="black")]
        digits = 0 if np.equal(numbers, np.round(numbers)).all() else 1
        for (x, y), number, colour, opacity in zip(xy, numbers, colours, alpha, strict=True):
            text = ax.text(x, y, f"{number:.{digits}f}", ha="center", va="center", clip_on=True)
            text.set(color=colour, alpha=opacity, size=size, weight="bold", path_effects=edge)
    scale_bar(ax, shape, pixel_size, units)
    return ax


def plot_mixture(cross_section: np.ndarray, mixtures: list[Mixture], components: int) -> Figure:
    """Draw the histogram with the mixture of so many components, and the criterion of all."""
    figure = plt.figure(figsize=(9, 3.4), layout="constrained", FigureClass=PaperFigure)
    left, right = figure.subplots(1, 2, width_ratios=(3, 2))
    mixture = mixtures[components - 1]
    bins = max(4 * components, 20)
    _, edges, _ = left.hist(cross_section, bins, color=OKABE_ITO["sky"], edgecolor="white")
    values = np.linspace(edges[0], edges[-1], 400)
    gaussians = np.exp(-(((values[:, None] - mixture.means) / mixture.sigma) ** 2) / 2)
    area = len(cross_section) * (edges[1] - edges[0]) * mixture.weights
    curves = gaussians * area / (np.sqrt(2 * np.pi) * mixture.sigma)
    left.plot(values, curves, color=OKABE_ITO["blue"], lw=0.8)
    left.plot(values, curves.sum(axis=1), color="black", lw=1.2)
    left.set(xlabel="cross-section (Å² × unit of the image)", ylabel="columns")
    top = left.secondary_xaxis("top")
    top.set_xticks(mixture.means, [str(atoms) for atoms in mixture.atoms])
    top.set_xlabel("atoms")

    criterion = [each.icl for each in mixtures]
    right.plot(np.arange(len(mixtures)) + 1, criterion, ".-", color=OKABE_ITO["blue"])
    right.plot(components, mixture.icl, "o", ms=10, mfc="none", color=OKABE_ITO["orange"], mew=2)
    right.set(xlabel="components", ylabel="ICL criterion")
    right.locator_params("x", integer=True)
    return figure


def plot_counts(
    times: ArrayLike, counts: np.ndarray, units: str, where: str, ax: Axes | None = None
) -> Axes:
    """Draw (T, 3) atoms over time, with the lowest and the highest likely number."""

    ax = chart_axes(ax, 6, 3.2)
    errors = np.abs(counts[:, 1:] - counts[:, :1]).T
    ax.errorbar(times, counts[:, 0], errors, fmt="o-", color=OKABE_ITO["blue"], capsize=3)
    ax.set(xlabel=f"time ({literal(units)})", ylabel=f"atoms in {where}")
    ax.locator_params("y", integer=True)
    return ax


def mark_changes(ax: Axes, times: np.ndarray, changes: np.ndarray) -> None:
    """Draw a triangle at each time at which columns change, with their number if it is several."""
    for label, is_kind, marker, colour, height in (
        ("a column gains atoms", changes > 0, "^", OKABE_ITO["green"], 0.95),
        ("a column loses atoms", changes < 0, "v", OKABE_ITO["vermilion"], 0.05),
    ):
        moments, n_columns = np.unique(times[is_kind], return_counts=True)
        if not len(moments):
            continue
        at_edge = ax.get_xaxis_transform()
        heights = np.full(len(moments), height)
        ax.plot(moments, heights, marker, color=colour, transform=at_edge, label=label)
        for moment, number in zip(moments[n_columns > 1], n_columns[n_columns > 1], strict=True):
            inwards = height + np.copysign(0.06, 0.5 - height)
            text = ax.text(moment, inwards, str(number), color=colour, transform=at_edge)
            text.set(ha="center", va="center", size="small")
    if len(changes):
        ax.margins(y=0.2)
        ax.legend(loc="lower right", bbox_to_anchor=(1, 1), ncols=2, frameon=False)
