"""How much of the length of a network is screw, mixed or edge."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
from matplotlib.axes import Axes

from hyperspy_stereo.crystal.indices import vector_text
from hyperspy_stereo.crystallography.metallurgy.character import (
    MAX_SCREW_DEG,
    MIN_EDGE_DEG,
    measure_character,
)
from hyperspy_stereo.crystallography.metallurgy.glide import frame_with_planes
from hyperspy_stereo.geometry.polyline import point_lengths
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.plotting.annotated.colouring import draw_legend
from hyperspy_stereo.plotting.scene import known_burgers
from hyperspy_stereo.plotting.style import COLUMN_INCH, chart_axes, literal

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

BIN_DEG = 10
CLASS_EDGES_DEG = (0, MAX_SCREW_DEG, MIN_EDGE_DEG, 90)
AXIS_LABELS_EM = 3.6  # below the axes


def plot_character(network: DislocationNetwork, ax: Axes | None) -> Axes:
    """See `DislocationNetwork.plot_character`."""
    frame = frame_with_planes(network, "plot_character")
    ax = chart_axes(ax, COLUMN_INCH, 3.1)
    angles, vectors = measure_character(network), known_burgers(vectors_up_to_sign(network), frame)
    lengths = point_lengths(network.points, network.line_index) * np.isfinite(angles)
    angles = np.nan_to_num(angles)
    edges = np.arange(0, 91, BIN_DEG)
    stacked, legend = np.zeros(len(edges) - 1), {}
    for number, (name, colour) in enumerate(vectors.legend[: len(vectors.names) - 1]):
        heights, _ = np.histogram(angles, edges, weights=lengths * (vectors.values == number))
        ax.bar(edges[:-1], heights, BIN_DEG, stacked, align="edge", fc=colour, ec="white", lw=0.5)
        stacked = stacked + heights
        legend[vector_text(name)] = colour

    ax.set(xlim=(0, 90), xticks=CLASS_EDGES_DEG, ylim=(0, 1.05 * stacked.max() or 1))
    ax.set(
        xlabel="angle between line and $\\mathbf{b}$ (°)",
        ylabel=f"length ({literal(network.units)})",
    )
    ax.spines[["top", "right"]].set_visible(False)
    if not lengths.any():
        ax.text(45, 0.5, "no line has a Burgers vector", ha="center")
        return ax
    fractions, _ = np.histogram(angles, CLASS_EDGES_DEG, weights=lengths / lengths.sum())
    for number, name in enumerate(("screw", "mixed", "edge")):
        text = f"{name} {fractions[number]:.0%}"
        ax.text((number + 0.5) / 3, 1.02, text, transform=ax.transAxes, ha="center", size="small")
    for limit in CLASS_EDGES_DEG[1:-1]:
        ax.axvline(limit, color="0.6", lw=0.6, ls=":")
    draw_legend(ax, legend, AXIS_LABELS_EM)
    return ax
