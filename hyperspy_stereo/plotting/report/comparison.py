"""The lines of a simulated scan or series, next to the true ones."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np
from matplotlib import rc_context
from matplotlib.axes import Axes
from matplotlib.collections import LineCollection
from matplotlib.colors import same_color
from matplotlib.figure import Figure
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.lines.series.record import fitted_pixel_size, series_of
from hyperspy_stereo.plotting.annotated.colouring import UNSURE_COLOUR, colouring_of
from hyperspy_stereo.plotting.annotated.scans import draw_scan
from hyperspy_stereo.plotting.overlay import scale_bar, show_image
from hyperspy_stereo.plotting.renderers.meshes import segments
from hyperspy_stereo.plotting.report.agreement import plot_agreement
from hyperspy_stereo.plotting.scene import Camera
from hyperspy_stereo.plotting.style import colour_limits, literal, new_figure, plain_style

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

DEPTH_COLOURS = "viridis"
IMAGE_DEMO_CAMERA = Camera(azimuth=38, elevation=58)  # by default, its lines hide each other
MAX_LARGE_PANELS = 4
SMALL_FONT_PT = 7.5  # above six images in a row
TRUE_WIDTH_FACTOR = 3.3  # of a true line over a found one


@plain_style
def comparison_figure(
    network: DislocationNetwork, image: np.ndarray, true_lines: Sequence[np.ndarray]
) -> Figure:
    """Show the refocused image, the lines that were found, and the true ones; also from the side.

    Parameters
    ----------
    network : DislocationNetwork
        Lines that were found in the scan.
    image : (Ny, Nx) ndarray
        Refocused image of the scan.
    true_lines : sequence of (n, 3) ndarray
        x and y from the first position of the scan and z from the focus, in the network's unit.
    """
    step, units = network.pixel_size, literal(network.units)
    rows, columns = image.shape
    found = segments(network.points_in_scan * (1, 1, step), network.line_index)
    true_index = np.repeat(np.arange(len(true_lines)), [len(line) for line in true_lines])
    true = segments(np.concatenate(true_lines) / (step, step, 1), true_index)
    true = true[((true[..., :2] > -1) & (true[..., :2] < (columns, rows))).all(axis=(1, 2))]

    limits = colour_limits(true[..., 2])
    margin = 0.1 * (limits[1] - limits[0])
    side_height = (limits[1] - limits[0] + 2 * margin) / step
    figure = new_figure(13.5, 4.2 * (rows + side_height) / columns + 0.5, layout="constrained")
    top, side = figure.subplots(2, 3, height_ratios=(rows, side_height))
    titles = "one scan, refocused", "lines found in it", "true lines"
    for ax, title in zip(top, titles, strict=True):
        show_image(ax, image, pale=0.0 if ax is top[0] else 0.3).set_title(title, fontsize=15)
        ax.images[0].set_interpolation("bicubic")
    scale_bar(top[0], image.shape, step, network.units)

    for ax, side_ax, pieces in zip(top[1:], side[1:], (found, true), strict=True):
        drawn = _draw_lines(ax, pieces, limits)
        _draw_lines(side_ax, pieces[..., [0, 2, 2]], limits)
        side_ax.set(xlim=(-0.5, columns - 0.5), ylim=(limits[1] + margin, limits[0] - margin))
        side_ax.set(xticks=[], yticks=[], facecolor="0.93")
        side_ax.spines[:].set_visible(False)
        side_ax.set_xlabel("from the side; the beam runs downwards")
    _plot_depths(side[0], found[:, 0], true[:, 0], limits, units)
    bar = figure.colorbar(drawn, ax=[*top, *side], pad=0.01, aspect=35, shrink=0.9)
    bar.set_label(f"depth from the focus ({units})", fontsize=12)
    bar.ax.invert_yaxis()
    return figure


@plain_style
def series_comparison_figure(
    network: DislocationNetwork, true_lines: Sequence[np.ndarray]
) -> Figure:
    """Show the recordings of a series, its network in 3D and beside the truth, and its check.

    The true lines are those of the first scan, as in `comparison_figure`.
    """
    series = series_of(network)
    is_crowded = len(series.images) > MAX_LARGE_PANELS
    heights = (2.4 if is_crowded else 4.5, 4.1)  # inches
    figure = new_figure(12.5, sum(heights), layout="constrained")
    rows = figure.add_gridspec(2, 1, height_ratios=heights, hspace=0.04)
    upper = figure.add_subfigure(rows[0])
    lower = figure.add_subfigure(rows[1])
    for number, ax in enumerate(upper.subplots(1, len(series.images))):
        with rc_context({"font.size": SMALL_FONT_PT} if is_crowded else {}):
            draw_scan(ax, network, number, range(network.n_lines))

    in_3d, from_side, check = lower.subplots(1, 3, width_ratios=(1.7, 1.1, 1))
    camera = IMAGE_DEMO_CAMERA if is_crowded else Camera()
    network.plot("burgers", backend="matplotlib", ax=in_3d, numbers=True, camera=camera)
    in_3d.set_title("one network, with Burgers vectors")

    draw_side_view(from_side, network, true_lines, line_width=1.8)
    from_side.set(title="from the side; the truth is grey", box_aspect=1 / 1.1)

    plot_agreement(network, check)
    if series.agreement is not None:
        check.set_title("the check by tilting")
    return figure


def draw_side_view(
    ax: Axes, network: DislocationNetwork, true_lines: Sequence[np.ndarray], line_width: float
) -> None:
    """Draw x and the depth of the lines of a series, on top of the true lines in grey."""
    height, width = fitted_pixel_size(network) * series_of(network).shapes[0]

    def side_view(line: np.ndarray) -> np.ndarray:
        """Return x and z of the points within the first image."""
        is_inside = ((line[:, :2] >= 0) & (line[:, :2] <= (width, height))).all(axis=1)
        return np.where(is_inside, line[:, ::2].T, np.nan)

    true_width = TRUE_WIDTH_FACTOR * line_width
    for line in true_lines:
        ax.plot(*side_view(evenly(line, 1.0)), color="0.82", lw=true_width, solid_capstyle="round")
    colours = network.split_by_line(colouring_of(network, "burgers").colours)
    found_lines = network.split_by_line(network.points_in_scan * network.pixel_size)
    for line, (colour, *_) in zip(found_lines, colours, strict=True):
        is_grey = same_color(colour, UNSURE_COLOUR)  # it would vanish on the true line
        ax.plot(*side_view(line), color="0.4" if is_grey else colour, lw=line_width)
    ax.set(xlim=(0, width), xlabel="x (nm)", ylabel="depth (nm)")
    ax.invert_yaxis()
    ax.spines[["top", "right"]].set_visible(False)


def _draw_lines(ax: Axes, pieces: np.ndarray, limits: tuple[float, float]) -> LineCollection:
    """Draw straight `pieces` (M, 2, 3) coloured by their third coordinate, the deepest first."""
    pieces = pieces[np.argsort(-pieces[:, 0, 2])]
    lines = LineCollection(list(pieces[..., :2]), cmap=DEPTH_COLOURS, lw=2.2, capstyle="round")
    lines.set_array(pieces[..., 2].mean(axis=1))
    lines.set_clim(*limits)
    ax.add_collection(lines, autolim=False)
    return lines


def _plot_depths(
    ax: Axes, found: np.ndarray, true: np.ndarray, limits: tuple[float, float], units: str
) -> None:
    """Plot the depth of each found point against that of the true point nearest in the image."""
    _, nearest = cKDTree(true[:, :2]).query(found[:, :2])
    ax.plot(limits, limits, color="0.6", lw=1, zorder=0)
    ax.scatter(true[nearest, 2], found[:, 2], s=4, color="0.15", alpha=0.5, lw=0)
    ax.set(xlabel=f"true depth ({units})", ylabel=f"found depth ({units})")
    ax.spines[["top", "right"]].set_visible(False)
