"""The directions of whole dislocations, among their vectors and the traces of glide planes."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
from matplotlib import rcParams
from matplotlib.axes import Axes
from matplotlib.patches import Circle

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import plane_label, plane_text
from hyperspy_stereo.crystallography.metallurgy.dislocations import Dislocation, Pieces
from hyperspy_stereo.crystallography.metallurgy.glide import (
    frame_with_planes,
    judge_glide,
    plane_normal,
)
from hyperspy_stereo.crystallography.structure.nodes import find_skeleton
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.record import fitted_pixel_size
from hyperspy_stereo.plotting.annotated.colouring import UNSURE_COLOUR, colouring_of, draw_legend
from hyperspy_stereo.plotting.annotated.labels import LineLabels
from hyperspy_stereo.plotting.network_charts import stereographic
from hyperspy_stereo.plotting.style import COLUMN_INCH, chart_axes

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

MIN_CHORD_PX, MIN_STRAIGHTNESS = (
    6.0,
    0.5,
)  # of a line with a direction; the second is chord / length
MAX_TRACES, MAX_NUMBERS = 6, 30
LIMIT = 1.12  # of the axes, in radii


def plot_stereogram(network: DislocationNetwork, ax: Axes | None) -> Axes:
    """See `DislocationNetwork.plot_stereogram`."""
    frame = frame_with_planes(network, "plot_stereogram")
    upright = frame.rotated(network.view_geometry.scan_angle)
    ax = chart_axes(ax, COLUMN_INCH, 4.3, "compressed")
    ax.set(xlim=(-LIMIT, LIMIT), ylim=(LIMIT, -LIMIT), aspect="equal")
    ax.set_axis_off()
    ax.add_patch(Circle((0, 0), 1, fill=False, lw=0.8, ec=rcParams["axes.edgecolor"]))
    ax.plot(0, 0, "+", color="0.5", mew=0.6)

    dislocations = Pieces(network, find_skeleton(network)).dislocations()
    paths, texts = [], []
    for hkl in _choose_planes(network, dislocations, frame):
        paths.append(_trace_of(plane_normal(upright, hkl)))
        texts.append(f"({plane_text(plane_label(hkl, frame.hexagonal))})")
        ax.plot(*paths[-1].T, color="0.55", lw=0.7, zorder=1)

    colouring, vectors = colouring_of(network, "burgers"), vectors_up_to_sign(network)
    has_vector = np.nan_to_num(vectors).any(axis=1)
    distinct, firsts = np.unique(vectors[has_vector], axis=0, return_index=True)
    for uvw, colour in zip(distinct, colouring.colours[has_vector][firsts], strict=True):
        ax.plot(*stereographic([uvw @ upright.cell]).T, "D", mfc="none", mec=colour, ms=9, mew=1.3)

    points, labels = network.view_geometry.upright(network.points), labels_of(network)
    lengths = np.array([arc_length(points[each.points])[-1] for each in dislocations])
    min_chord = MIN_CHORD_PX * fitted_pixel_size(network)
    for number in np.argsort(-lengths):
        own, length = dislocations[number].points, lengths[number]
        chord = points[own[-1]] - points[own[0]]
        if np.linalg.norm(chord) < max(min_chord, MIN_STRAIGHTNESS * length):
            continue
        is_named = np.isfinite(dislocations[number].uvw[0])
        colour = colouring.colours[own[has_vector[own].argmax()]] if is_named else UNSURE_COLOUR
        pole, size = stereographic([chord]), 3 + 4 * np.sqrt(length / lengths.max())
        ax.plot(*pole.T, "o", color=colour, ms=size, mec="0.15", mew=0.5)
        if len(dislocations) <= MAX_NUMBERS:
            paths.append(pole)
            texts.append(str(labels[network.line_index[own.min()]]))
    LineLabels(ax, paths, texts, 0.72 * rcParams["font.size"])
    ax.set_title("● line direction    ◇ Burgers vector", size="small", pad=0)
    draw_legend(ax, colouring.legend)
    return ax


def _choose_planes(
    network: DislocationNetwork, dislocations: list[Dislocation], frame: CrystalFrame
) -> list[tuple[int, ...]]:
    """Return the glide planes with most dislocations, and among equal ones the densest."""
    occupied = [judge_glide(network, each, frame).plane for each in dislocations]

    def rank(hkl: tuple[int, ...]) -> tuple[int, float]:
        return -occupied.count(hkl), float(np.linalg.norm(np.linalg.solve(frame.cell, hkl)))

    return sorted(frame.slip_planes, key=rank)[:MAX_TRACES]


def _trace_of(normal: np.ndarray) -> np.ndarray:
    """Return the projection (n, 2) of the directions in a plane."""
    azimuth = np.arctan2(normal[1], normal[0])
    strike = np.array([-np.sin(azimuth), np.cos(azimuth), 0])
    angles = np.radians(np.arange(0.5, 180))[:, None]
    return stereographic(np.cos(angles) * strike + np.sin(angles) * np.cross(normal, strike))
