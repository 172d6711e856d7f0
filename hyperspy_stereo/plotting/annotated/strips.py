"""The proof of one refined line: its contrast laid straight, and its candidate Burgers vectors."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from scipy import ndimage

from hyperspy_stereo.crystal.indices import plane_text, vector_text
from hyperspy_stereo.crystallography.structure.shapes import match_candidates
from hyperspy_stereo.geometry.polyline import evenly, tangents
from hyperspy_stereo.lines.series.open_signs import format_g_dot_b, vectors_up_to_sign
from hyperspy_stereo.plotting.report.match import SMOOTHING_PX
from hyperspy_stereo.plotting.style import OKABE_ITO, SELECTED

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

HALF_WIDTH_PX = 7
MAX_CANDIDATES = 3
GREY_QUANTILE = 0.995  # of the measured contrast, which becomes black or white


def draw_proof(figure: Figure, network: DislocationNetwork, number: int) -> None:
    """Draw a line's contrast in a row on either side of the band, and its candidate vectors."""
    match = network.match
    assert match is not None  # callers have checked
    points = np.flatnonzero(network.line_index == number)
    path = evenly(network.points_in_scan[points, :2], 1.0)
    measured, simulated = (_strips(stack, path) for stack in (match.measured, match.simulated))
    power = (simulated[:, HALF_WIDTH_PX - 2 : HALF_WIDTH_PX + 3] ** 2).sum(axis=(1, 2))
    halves = np.array_split(np.arange(len(power)), 2)
    rows = [half[power[half].argmax()] for half in halves]

    grid = figure.add_gridspec(3, 3, width_ratios=(3, 3, 2), wspace=0.04, hspace=0.06)
    grid.update(left=0.09, right=0.985, top=0.84, bottom=0.02)
    for column, row in enumerate(rows):
        strips = {"measured": measured[row], "simulated": simulated[row]}
        strips["difference"] = measured[row] - simulated[row]
        limit = np.quantile(np.abs(measured[row]), GREY_QUANTILE)
        for position, (name, strip) in enumerate(strips.items()):
            ax = figure.add_subplot(grid[position, column], xticks=[], yticks=[])
            ax.imshow(
                strip, "gray", vmin=-limit, vmax=limit, aspect="auto", interpolation="bilinear"
            )
            if column == 0:
                ax.set_ylabel(name, size=9, rotation=0, ha="right", va="center")
            if position == 0:
                angle = f"{round(match.angles[row])}".replace("-", "−")
                ax.set_title(f"{angle} mrad from the middle of the band", size=9)
    _draw_candidates(figure.add_subplot(grid[:, 2]), network, points)


def _strips(images: np.ndarray, path: np.ndarray) -> np.ndarray:
    """Return images (R, H, W) along a path (n, 2) px, as (R, across, n)."""
    normals = tangents(path)[:, ::-1] * (-1, 1)
    across = np.arange(-HALF_WIDTH_PX, HALF_WIDTH_PX + 1)
    x, y = np.moveaxis(path + across[:, None, None] * normals, -1, 0)
    smoothed = ndimage.gaussian_filter(images, (0, SMOOTHING_PX, SMOOTHING_PX))
    return np.array([ndimage.map_coordinates(image, [y, x], order=1) for image in smoothed])


def _draw_candidates(ax: Axes, network: DislocationNetwork, points: np.ndarray) -> None:
    """Draw a bar for each of the likeliest Burgers vectors of the line with some points."""
    match, frame, first = network.match, network.crystal_frame, points[0]
    assert match is not None
    ax.set_axis_off()
    g_dot_b = match.g_dot_b[first]
    product = "g·b unsure" if np.isnan(g_dot_b) else f"g·b = {format_g_dot_b(g_dot_b, network)}"
    product = product.replace("-", "−")
    ax.set_title(f"support {match.support[points].mean():.2f}, {product}", size=9)
    if frame is None or match.probability is None or match.next_g is None:
        return
    labels, probability = match_candidates(network, first, frame)
    is_given = np.isfinite(vectors_up_to_sign(network)[first]).all()
    for rank, candidate in enumerate(np.argsort(-probability, kind="stable")[:MAX_CANDIDATES]):
        colour = SELECTED if is_given and rank == 0 else OKABE_ITO["sky"]
        ax.barh(rank, probability[candidate], 0.6, color=colour)
        label = vector_text(labels[candidate])
        ax.text(-0.04, rank, label, size=10, ha="right", va="center")
        ax.text(probability[candidate], rank, f" {probability[candidate]:.0%}", size=9, va="center")
    if not is_given and np.isfinite(g_dot_b) and match.next_g[first].any():
        advice = f"g = {plane_text(network.line_table().next_g[network.line_index[first]])}"
        ax.text(0.3, MAX_CANDIDATES, f"{advice} would decide", size=9, ha="center", va="center")
    ax.set(xlim=(-0.7, 1.3), ylim=(MAX_CANDIDATES + 0.5, -0.6))
