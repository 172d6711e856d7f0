"""Figures of particles: over an image, histograms, g(r), the effect of the stereo angle."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import numpy as np
from matplotlib.axes import Axes
from matplotlib.collections import PolyCollection
from matplotlib.figure import Figure
from numpy.typing import ArrayLike

from hyperspy_stereo.plotting.overlay import circles, scale_bar, show_image
from hyperspy_stereo.plotting.scene import LINE_COLOURS
from hyperspy_stereo.plotting.style import OKABE_ITO, chart_axes, literal, new_figure

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.particles.cloud import ParticleCloud
    from hyperspy_stereo.particles.distribution.radial_distribution import RadialDistribution


def plot_particle_image(
    image: ArrayLike,
    positions: ArrayLike,
    radius: ArrayLike,
    pixel_size: float = 1.0,
    units: str = "px",
    ax: Axes | None = None,
    contours: ArrayLike | None = None,
) -> Axes:
    """Draw detected particles as circles or outlines over their image.

    Parameters
    ----------
    image : array-like of shape (H, W)
        One view.
    positions, radius : array-like of shape (N, 2) and (N,)
        px.
    pixel_size, units, ax
        As in :func:`plot_anaglyph`.
    contours : array-like of shape (N, M, 2), optional
        Points along each outline in px, which are drawn in place of the circles.
    """
    ax = show_image(ax, image)
    style: dict[str, Any] = {"facecolor": "none", "edgecolor": OKABE_ITO["orange"], "lw": 0.9}
    if contours is None:
        circles(ax, positions, radius, **style)
    else:
        ax.add_collection(PolyCollection(list(np.asarray(contours)), **style), autolim=False)
    scale_bar(ax, np.shape(image), pixel_size, units)
    return ax


def plot_particle_histogram(
    cloud: ParticleCloud, column: str = "radius", bins: int | str = "auto", ax: Axes | None = None
) -> Axes:
    """Histogram of one property of the particles.

    Parameters
    ----------
    cloud : ParticleCloud
        Not empty.
    column : str
        Of :meth:`~hyperspy_stereo.ParticleCloud.to_dataframe`.
    bins : int or str
        As for ``numpy.histogram``.
    ax : matplotlib.axes.Axes, optional
        Where to draw; a new figure by default.

    Raises
    ------
    ValueError
        If there is no such column, or no particle.
    """
    table = cloud.to_dataframe()
    if column not in table:
        raise ValueError(f"column must be one of {list(table)}; {column!r} was given.")
    if len(table) == 0:
        raise ValueError("There is no particle to count: see the map it was made from.")
    values = table[column].to_numpy(dtype=float)
    ax = chart_axes(ax, 5, 3.4)
    ax.hist(values[np.isfinite(values)], bins=bins, color=OKABE_ITO["sky"], edgecolor="white")
    units = {"azimuth": "°", "inclination": "°", "area": f"{cloud.units}²"}
    units |= dict.fromkeys(
        ("x", "y", "z", "radius", "length", "width", "nearest_neighbour"), cloud.units
    )
    unit = cloud.units if column.startswith("sigma") else units.get(column)
    ax.set(
        xlabel=column.replace("_", " ") + (f" ({literal(unit)})" if unit else ""),
        ylabel="particles",
    )
    return ax


def plot_radial_distribution(
    distributions: Sequence[RadialDistribution],
    labels: Sequence[str] | None = None,
    potential: bool = False,
    ax: Axes | None = None,
) -> Axes:
    """Draw one or several g(r) with bands of two sigma.

    Parameters
    ----------
    distributions : sequence of RadialDistribution
        In one unit.
    labels : sequence of str, optional
        For the legend.
    potential : bool
        Draw U(r) = -kT ln g(r) instead.
    ax : matplotlib.axes.Axes, optional
        Where to draw; a new figure by default.

    Raises
    ------
    ValueError
        If units or the number of labels differ.
    """
    units = {d.units for d in distributions}
    if len(units) != 1:
        raise ValueError(f"All g(r) must be in one unit; {sorted(units)} were given.")
    if labels is not None and len(labels) != len(distributions):
        raise ValueError(f"{len(distributions)} g(r) need as many labels; got {len(labels)}.")
    ax = chart_axes(ax, 5, 3.4)
    for k, d in enumerate(distributions):
        colour = LINE_COLOURS[k % len(LINE_COLOURS)]
        value, error = (d.potential, d.potential_error) if potential else (d.g, d.error)
        shown = np.isfinite(value) & np.isfinite(error)
        r, value, error = d.r[shown], value[shown], error[shown]
        ax.fill_between(r, value - 2 * error, value + 2 * error, color=colour, alpha=0.2, lw=0)
        ax.plot(
            r, value, color=colour, lw=1.4, label=None if labels is None else literal(labels[k])
        )
        peak = d.first_peak()
        if np.isfinite(peak.position) and not potential:
            ax.axvline(peak.position, color=colour, lw=0.8, ls=":")
    if not potential:
        # Small shells hold no pairs: their bands would fill the picture.
        bands = [(d.g + 2 * d.error)[d.error < 0.5 * max(d.g.max(), 1e-9)] for d in distributions]
        top = max(float(band.max(initial=1.5)) for band in bands)
        ax.set_ylim(-0.03 * top, 1.08 * top)
    ax.axhline(0.0 if potential else 1.0, color="#777777", lw=0.7)
    ax.set(xlabel=f"r ({literal(units.pop())})", ylabel="U(r) (kT)" if potential else "g(r)")
    if labels is not None:
        ax.legend(frameon=False)
    return ax


def plot_angle_effect(table: pd.DataFrame) -> Figure:
    """Draw how a cloud depends on the assumed stereo angle.

    Parameters
    ----------
    table : pandas.DataFrame
        From :func:`hyperspy_stereo.particles.distribution.stereo_angle.stereo_angle_effect`.
    """
    units = table.attrs.get("units", "px")
    figure = new_figure(9, 3, layout="constrained")
    shown = (
        ("thickness", f"thickness ({literal(units)})"),
        ("first_peak", f"first peak of g(r) ({literal(units)})"),
        ("log_likelihood", "log-likelihood of one distance law"),
    )
    for ax, (column, label) in zip(figure.subplots(1, 3), shown, strict=True):
        style = {"color": OKABE_ITO["blue"], "marker": "o", "ms": 3, "lw": 1}
        ax.errorbar(table["angle"], table[column], table.get(f"{column}_error"), **style)
        ax.axvline(table.attrs["best_angle"], color=OKABE_ITO["vermilion"], lw=0.9, ls=":")
        ax.set(xlabel="assumed stereo angle (°)", ylabel=label)
    return figure
