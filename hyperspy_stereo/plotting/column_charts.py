"""Figures of atomic columns: numbers on the image, and over time."""

from __future__ import annotations

import numpy as np
from matplotlib import colormaps
from matplotlib.axes import Axes
from matplotlib.colors import to_rgba
from matplotlib.patheffects import withStroke
from numpy.typing import ArrayLike
from scipy.spatial import KDTree

from hyperspy_stereo.plotting.overlay import scale_bar, show_image
from hyperspy_stereo.plotting.style import OKABE_ITO, chart_axes, colour_limits, literal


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
