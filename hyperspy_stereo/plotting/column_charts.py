"""Figures of atomic columns: numbers on the image, and over time."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.plotting.overlay import grey_of, image_axes, scale_bar, show_grey
from hyperspy_stereo.plotting.style import OKABE_ITO

if TYPE_CHECKING:
    from matplotlib.axes import Axes


def plot_columns(
    image: ArrayLike,
    places: ArrayLike,
    numbers: ArrayLike | None,
    sure: ArrayLike,
    pixel_size: float = 1.0,
    units: str = "px",
    ax: Axes | None = None,
    cmap: str = "viridis",
) -> Axes:
    """Draw columns over their image.

    Parameters
    ----------
    image : array-like of shape (H, W)
        What they were read in.
    places : array-like of shape (N, 2)
        x and y in px.
    numbers : array-like of shape (N,), optional
        Written at each column: atoms, or relative thickness. Circles without them.
    sure : array-like of shape (N,)
        Probability of what is drawn; the less likely, the fainter it is.
    pixel_size, units : float, str
        For the scale bar.
    ax : matplotlib.axes.Axes, optional
        Where to draw; a new figure by default.
    cmap : str, default "viridis"
        Colours from the smallest to the largest number.

    Returns
    -------
    matplotlib.axes.Axes
    """
    from matplotlib import colormaps
    from matplotlib.colors import to_rgba
    from matplotlib.patheffects import withStroke

    picture, places = grey_of(image), np.asarray(places, float).reshape(-1, 2)
    ax = image_axes(ax, picture.shape, width=7.0)
    show_grey(ax, picture)
    alpha = 0.25 + 0.75 * np.clip(np.asarray(sure, float), 0, 1)
    if numbers is None:
        edges = [to_rgba(OKABE_ITO["orange"], visible) for visible in alpha]
        ax.scatter(places[:, 0], places[:, 1], s=40, facecolors="none", edgecolors=edges)
    else:
        numbers = np.asarray(numbers, float)
        low, high = (numbers.min(), numbers.max()) if len(numbers) else (0.0, 1.0)
        colours = colormaps[cmap](0.25 + 0.75 * (numbers - low) / max(high - low, 1e-9))
        # as large as the distance of the columns lets them be
        inches = ax.get_window_extent().width / ax.figure.dpi
        size = float(np.clip(72 * inches / picture.shape[1] * _spacing(places) * 0.5, 4, 13))
        edge = [withStroke(linewidth=size / 6, foreground="black")]
        whole = bool(np.equal(numbers, np.round(numbers)).all())
        for (x, y), number, colour, visible in zip(places, numbers, colours, alpha, strict=True):
            text = f"{number:.0f}" if whole else f"{number:.1f}"
            look = {"color": colour, "alpha": visible, "fontsize": size, "fontweight": "bold"}
            ax.text(x, y, text, ha="center", va="center", path_effects=edge, clip_on=True, **look)
    scale_bar(ax, picture.shape, pixel_size, units)
    return ax


def plot_counts(
    times: ArrayLike, counts: np.ndarray, units: str, where: str, ax: Axes | None = None
) -> Axes:
    """Draw (T, 3) atoms over time, with the lowest and the highest number that is likely."""
    import matplotlib.pyplot as plt

    ax = ax or plt.subplots(figsize=(6, 3.2), layout="constrained")[1]
    errors = np.abs(counts[:, 1:] - counts[:, :1]).T
    ax.errorbar(times, counts[:, 0], errors, fmt="o-", color=OKABE_ITO["blue"], capsize=3)
    ax.set(xlabel=f"time ({units})", ylabel=f"atoms in {where}")
    ax.locator_params("y", integer=True)
    return ax


def _spacing(places: np.ndarray) -> float:
    """Usual distance of neighbours."""
    from scipy.spatial import cKDTree

    if len(places) < 2:
        return 20.0
    return float(np.median(cKDTree(places).query(places, k=2)[0][:, 1]))
