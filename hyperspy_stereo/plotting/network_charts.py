"""Charts of a network of lines: directions, depths, lengths."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
from matplotlib.axes import Axes
from matplotlib.patches import Circle
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.plotting.overlay import depth_scalar
from hyperspy_stereo.plotting.renderers.meshes import segments
from hyperspy_stereo.plotting.scene import AXIS_COLOURS
from hyperspy_stereo.plotting.style import OKABE_ITO, chart_axes, literal
from hyperspy_stereo.runtime.summaries import choose_depth_unit, format_with_error

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork


def stereographic(directions: ArrayLike) -> np.ndarray:
    """Stereographic projection of unsigned directions, viewed along the beam.

    Parameters
    ----------
    directions : array-like of shape (N, 3)
        Of any length; a direction and its opposite are the same line.

    Returns
    -------
    numpy.ndarray
        (N, 2): x to the right and y down as in the images; the beam is in the middle, directions
        in the plane of the foil lie on the unit circle. A line lies where its upward end points,
        towards the source of the electrons, as in ``CrystalLines.plot_stereogram``.

    Raises
    ------
    ValueError
        If the shape is wrong, or a direction has zero length.

    Notes
    -----
    r = tan(t / 2) for a direction inclined by t to the beam (C. Hammond, The Basics of
    Crystallography and Diffraction, ch. 12): angles between great circles are kept, areas are not.

    Examples
    --------
    >>> stereographic([[0, 0, 2], [1, 0, 0], [0, 1, 1]]).round(3)
    array([[ 0.   ,  0.   ],
           [ 1.   ,  0.   ],
           [ 0.   , -0.414]])
    """
    vectors = np.asarray(directions, dtype=float)
    if vectors.ndim != 2 or vectors.shape[1] != 3:
        raise ValueError(f"Directions are (N, 3); an array of shape {vectors.shape} was given.")
    length = np.linalg.norm(vectors, axis=1, keepdims=True)
    if not (length > 0).all():
        raise ValueError("A direction of no length points nowhere; leave it out.")
    unit = vectors / length
    up = np.where(unit[:, 2:] > 0, -unit, unit)  # z runs along the beam, away from the source
    return up[:, :2] / (1 - up[:, 2:]) + 0.0  # no -0


def line_directions(
    network: DislocationNetwork, span: float | None = None
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Directions of pieces of the lines.

    Parameters
    ----------
    network : DislocationNetwork
        May be empty.
    span : float, optional
        Length of a piece, in the unit of the network: depth noise makes short ones steep. By
        default a tenth of the longest line, at least 10 px. Closed lines get four pieces or more.

    Returns
    -------
    directions : numpy.ndarray
        (N, 3), ends of pieces minus their starts.
    line : numpy.ndarray
        (N,) numbers of their lines.
    sigma : numpy.ndarray
        (N,) degrees: how far the sigma of both ends can rotate a piece, up to 90.
    """
    if span is None:
        longest = float(network.line_lengths.max()) if network.n_lines else 0.0
        span = max(0.1 * longest, 10 * network.pixel_size)
    steps, errors, lines = [np.zeros((0, 3))], [np.zeros(0)], [np.zeros(0, int)]
    for number in range(network.n_lines):
        chosen = network.line_index == number
        points, sigma = network.points[chosen], network.sigma[chosen]
        along = arc_length(points)
        closed = len(points) > 2 and np.array_equal(points[0], points[-1])
        # A closed line runs in all directions of its plane.
        pieces = max(4 if closed else 1, round(along[-1] / span))
        ends = np.searchsorted(along, np.linspace(0, along[-1], pieces + 1)[1:-1])
        ends = np.unique([0, *ends, len(points) - 1])
        steps.append(np.diff(points[ends], axis=0))
        errors.append(np.hypot(sigma[ends[:-1]], sigma[ends[1:]]))
        lines.append(np.full(len(ends) - 1, number))
    step, error, line = (np.concatenate(parts) for parts in (steps, errors, lines))
    # Moving one end along z rotates a piece by the component across the piece.
    angle = error * np.hypot(step[:, 0], step[:, 1]) / np.maximum((step**2).sum(axis=1), 1e-12)
    kept = step.any(axis=1)  # a repeated point has no direction
    return step[kept], line[kept], np.minimum(np.rad2deg(angle[kept]), 90.0)


def plot_directions(
    network: DislocationNetwork,
    ax: Axes | None = None,
    span: float | None = None,
    axes: tuple[str, str, str] = ("x", "y", "z"),
    axis_vectors: ArrayLike | None = None,
) -> Axes:
    """Stereogram of the directions of the lines.

    Each piece of a line is a dot where its upward end points, towards the electron source. The area
    of the dot is proportional to its length, and the colour shows the error of its direction.

    Parameters
    ----------
    network, span
        As in :func:`~hyperspy_stereo.plotting.network_charts.line_directions`.
    ax : matplotlib.axes.Axes, optional
        Where to draw; a new figure by default.
    axes : (str, str, str)
        Names of three directions to mark.
    axis_vectors : array-like of shape (3, 3), optional
        These directions as rows, in specimen coordinates; x, y and z (the beam) by default.

    Raises
    ------
    ValueError
        If an axis has zero length.

    Examples
    --------
    >>> from hyperspy_stereo.lines import DislocationNetwork
    >>> network = DislocationNetwork([[0, 0, 0], [30, 0, 40]], [0, 0], units="nm")
    >>> len(plot_directions(network).collections[0].get_offsets())
    1
    """

    directions, _, sigma = line_directions(network, span)
    ax = chart_axes(ax, 5.4, 4.6)
    # The rim, circles of 30 and 60 degrees from the beam, and two diameters.
    ax.add_patch(Circle((0, 0), 1, fc="#f7f8fa", ec="black", lw=1.2, zorder=1))
    for angle in (30, 60):
        radius = np.tan(np.deg2rad(angle) / 2)
        ax.add_patch(Circle((0, 0), radius, fill=False, ec="0.75", lw=0.8, zorder=2))
        at = 0.71 * radius
        ax.text(at, at, f"{angle}°", fontsize=8, color="0.45", zorder=2, va="top")
    ax.plot([-1, 1], [0, 0], [0, 0], [-1, 1], color="0.75", lw=0.8, zorder=2)
    ax.set(xlim=(-1.2, 1.2), ylim=(1.2, -1.2), aspect="equal")
    ax.set_axis_off()

    order = np.argsort(-sigma, kind="stable")
    x, y = stereographic(directions[order]).T
    length = np.linalg.norm(directions[order], axis=1)
    worst = max(5.0, *np.quantile(sigma, [0.9])) if len(sigma) else 5.0
    dots = ax.scatter(x, y, 60 * length / length.max(initial=1e-12), sigma[order], cmap="viridis_r")
    dots.set(clim=(0, worst), alpha=0.85, linewidth=0.4, edgecolor="white", zorder=3)
    ax.figure.colorbar(dots, ax=ax, shrink=0.7, pad=0.06, label="σ of the direction (°)")
    marks = stereographic(np.eye(3) if axis_vectors is None else axis_vectors)
    for name, mark, colour in zip(axes, marks, AXIS_COLOURS, strict=True):
        ax.plot(*mark, "+", color=colour, ms=12, mew=2.2, zorder=4)
        outwards = mark if mark.any() else np.array([1.0, -1.0])
        x, y = mark + 0.1 * outwards / np.linalg.norm(outwards)
        ax.text(x, y, name, color=colour, fontweight="bold", ha="center", va="center", zorder=5)
    return ax


def plot_depths(network: DislocationNetwork, bins: int = 40, ax: Axes | None = None) -> Axes:
    """Length of line in each slice of depth.

    Depth runs downwards, as the beam does. The bar on the right is the median sigma.

    Parameters
    ----------
    network : DislocationNetwork
        May be empty.
    bins : int
        Number of slices over the depth range of the points.
    ax : matplotlib.axes.Axes, optional
        Where to draw; a new figure by default.

    Examples
    --------
    >>> from hyperspy_stereo.lines import DislocationNetwork
    >>> network = DislocationNetwork([[0, 0, 0], [30, 0, 40]], [0, 0], units="nm")
    >>> plot_depths(network).get_ylabel()
    'depth z (nm)'
    """
    ax = chart_axes(ax, 4.4, 4.2)
    factor, units = choose_depth_unit(network.units)
    depth = depth_scalar(network)
    start, end = segments(network.points, network.line_index).swapaxes(0, 1)
    if len(start):
        length = factor * np.linalg.norm(end - start, axis=1)
        depths = segments(depth.values, network.line_index).mean(axis=1)
        total, edges = np.histogram(depths, bins=bins, weights=length)
        blue, red = OKABE_ITO["blue"], OKABE_ITO["vermilion"]
        ax.barh(edges[:-1], total, np.diff(edges), align="edge", color=blue, ec="white", lw=0.3)
        sigma, middle = factor * float(np.median(network.sigma)), float(np.mean(edges[[0, -1]]))
        label = f"median σ {sigma:.2g} {literal(units)}"
        ax.errorbar(1.06 * total.max(), middle, sigma, color=red, capsize=4, lw=1.6, label=label)
        ax.legend(frameon=False, fontsize=9, loc="lower right")
    ax.set(xlabel=f"length of lines ({literal(units)})", ylabel=literal(depth.label))
    ax.yaxis.set_inverted(True)  # idempotent, for axes that are reused
    ax.spines[["top", "right"]].set_visible(False)
    return ax


def plot_lengths(network: DislocationNetwork, bins: int = 20, ax: Axes | None = None) -> Axes:
    """Histogram of the lengths of the lines, with their density in the title.

    Parameters
    ----------
    network, bins, ax
        As in :func:`plot_depths`.

    Examples
    --------
    >>> from hyperspy_stereo.lines import DislocationNetwork
    >>> network = DislocationNetwork([[0, 0, 0], [30, 0, 40]], [0, 0], units="nm")
    >>> plot_lengths(network).get_ylabel()
    'lines'
    """
    ax = chart_axes(ax, 4.8, 3.6)
    if network.n_lines:
        ax.hist(network.line_lengths, bins=bins, color=OKABE_ITO["blue"], ec="white", lw=0.3)
    title = f"{network.n_lines} lines, {network.total_length:.4g} {literal(network.units)}"
    if np.isfinite(network.density):
        density = format_with_error(network.density, network.density_error, network.density_units)
        title += f"\ndensity {literal(density)}"
    ax.set_title(title, fontsize=10)
    ax.set(xlabel=f"length of a line ({literal(network.units)})", ylabel="lines")
    ax.locator_params(axis="y", integer=True)
    ax.spines[["top", "right"]].set_visible(False)
    return ax
