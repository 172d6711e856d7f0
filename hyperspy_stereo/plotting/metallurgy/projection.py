"""A network as it looks along a direction of its crystal, with Thompson's tetrahedron beside it."""

from __future__ import annotations

from itertools import combinations
from typing import TYPE_CHECKING

import numpy as np
from matplotlib import rcParams
from matplotlib.axes import Axes
from matplotlib.collections import LineCollection
from matplotlib.ticker import MaxNLocator
from mpl_toolkits.axes_grid1.anchored_artists import AnchoredSizeBar
from numpy.typing import ArrayLike
from scipy.linalg import null_space

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import as_fractions, plane_label, plane_text, vector_text
from hyperspy_stereo.crystallography.metallurgy.glide import frame_with_planes, plane_normal
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.series.open_signs import unsigned_label
from hyperspy_stereo.lines.summary import describe_caution
from hyperspy_stereo.plotting.annotated.colouring import colouring_of, draw_legend
from hyperspy_stereo.plotting.annotated.labels import LineLabels
from hyperspy_stereo.plotting.style import COLUMN_INCH, chart_axes, literal, write_caution

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

THOMPSON_CORNERS = {"A": (0.5, 0, 0.5), "B": (0, 0.5, 0.5), "C": (0.5, 0.5, 0), "D": (0, 0, 0)}
KEY_RADIUS, KEY_DISTANCE, MARGIN = 0.16, 0.28, 0.07  # in units of the size of the network
MAX_NUMBERS = 20  # of the longest lines
BEAM = np.array([0.0, 0.0, 1.0])


def plot_along(
    network: DislocationNetwork,
    direction: ArrayLike | None,
    edge_on: ArrayLike | None,
    colour: str,
    ax: Axes | None,
) -> Axes:
    """See `DislocationNetwork.plot_along`."""
    frame = frame_with_planes(network, "plot_along").rotated(network.view_geometry.scan_angle)
    to_view, title = choose_view(frame, direction, edge_on)
    colouring = colouring_of(network, colour)
    points = network.view_geometry.upright(network.points) @ to_view.T
    ax = chart_axes(ax, COLUMN_INCH, 3.6, "compressed")
    ax.set_axis_off()
    ax.set_title(title, size="medium")
    write_caution(ax, describe_caution(network))

    starts = np.flatnonzero(np.diff(network.line_index) == 0)
    starts = starts[np.argsort(-points[starts, 2])]  # nearer lines cover those behind them
    steps = np.stack([points[starts, :2], points[starts + 1, :2]], axis=1)
    ax.add_collection(
        LineCollection(list(steps), colors=colouring.colours[starts], lw=1.5, capstyle="round")
    )

    low, high = np.quantile(points[:, :2] if len(points) else np.eye(2), [0, 1], axis=0)
    size = float((high - low).max()) or network.pixel_size
    centre = np.array([high[0] + KEY_DISTANCE * size, (low[1] + high[1]) / 2])
    if _has_tetrahedron(frame):
        _draw_tetrahedron(ax, frame, to_view, centre, KEY_RADIUS * size, colouring.legend)
    else:
        _draw_axes(ax, frame, to_view, centre, KEY_RADIUS * size)
    low = np.minimum(low, centre - KEY_RADIUS * size) - MARGIN * size
    high = np.maximum(high, centre + KEY_RADIUS * size) + MARGIN * size
    ax.set(xlim=(low[0], high[0]), ylim=(high[1] + MARGIN * size, low[1]), aspect="equal")

    length = MaxNLocator(1, steps=[1, 2, 5]).tick_values(0, size / 6)[1]
    text = f"{length:g} {literal(network.units)}"
    bar = AnchoredSizeBar(
        ax.transData,
        length,
        text,
        "lower right",
        frameon=False,
        color=rcParams["text.color"],
        fontproperties={"size": "small"},
    )
    ax.add_artist(bar)
    paths, labels = network.split_by_line(points[:, :2]), labels_of(network)
    longest = np.argsort(-network.line_lengths)[:MAX_NUMBERS]
    numbers = [str(labels[line]) for line in longest]
    LineLabels(
        ax,
        [paths[line] for line in longest],
        numbers,
        0.68 * rcParams["font.size"],
        [bar, *ax.texts],
    )
    if colouring.scale is not None:
        ax.figure.colorbar(
            colouring.scale, ax=ax, location="bottom", shrink=0.8, **colouring.scale_options
        )
    draw_legend(ax, colouring.legend)
    return ax


def choose_view(
    frame: CrystalFrame, direction: ArrayLike | None, edge_on: ArrayLike | None
) -> tuple[np.ndarray, str]:
    """Return the axes (3, 3) of a view, which are right, down and ahead, and its title."""
    ahead, phrases = BEAM, []
    if direction is not None:
        ahead = frame.direction(direction)
        uvw = np.linalg.solve(frame.cell.T, ahead)
        indices = frame.vector_label(uvw / np.abs(uvw).max()).partition("[")[2]
        phrases.append(f"along {vector_text(f'[{indices}')}")
    if edge_on is None:
        down = _perpendicular_part(np.array([0.0, 1.0, 0.0]), ahead)
    else:
        hkl = _plane_indices(frame, edge_on)
        down = -plane_normal(frame, hkl)
        if direction is not None and not np.isclose(down @ ahead, 0, atol=1e-6):
            raise ValueError(
                f"The direction {direction!s} does not lie in the plane {edge_on!s}, which "
                "therefore is not edge-on. Give a direction within the plane, or only the plane."
            )
        ahead = _perpendicular_part(ahead, down)
        phrases.append(f"({plane_text(plane_label(hkl, frame.hexagonal))}) edge-on and level")
    return np.array([np.cross(down, ahead), down, ahead]), ", ".join(phrases) or "along the beam"


def _plane_indices(frame: CrystalFrame, plane: ArrayLike) -> tuple[int, ...]:
    h, k, *_, last = as_fractions(np.ravel(plane).tolist(), "edge_on", frame.hexagonal)
    hkl = int(h), int(k), int(last)
    if hkl != (h, k, last):
        raise ValueError(f"edge_on needs whole indices, such as (1, 1, 1); {plane!s} was given.")
    return hkl


def _perpendicular_part(vector: np.ndarray, axis: np.ndarray) -> np.ndarray:
    """Return the unit vector across an axis that is nearest to a vector."""
    part = vector - (vector @ axis) * axis
    return null_space(axis[None])[:, 0] if np.allclose(part, 0) else part / np.linalg.norm(part)


def _has_tetrahedron(frame: CrystalFrame) -> bool:
    return not frame.hexagonal and (1, 1, 1) in frame.slip_planes


def _draw_tetrahedron(
    ax: Axes,
    frame: CrystalFrame,
    to_view: np.ndarray,
    centre: np.ndarray,
    radius: float,
    legend: dict[str, str],
) -> None:
    """Draw each edge in the colour of its vector, and dashed if it is hidden."""
    uvw = np.array(list(THOMPSON_CORNERS.values()))
    corners = (uvw - uvw.mean(axis=0)) @ frame.cell @ to_view.T
    corners /= np.linalg.norm(corners, axis=1).max()
    positions = centre + radius * corners[:, :2]
    for one, other in combinations(range(4), 2):
        # A face is turned away if the opposite corner is nearer than the middle.
        is_hidden = (np.delete(corners[:, 2], [one, other]) < -1e-6).all()
        colour = legend.get(vector_text(unsigned_label(uvw[one] - uvw[other], frame)), "0.4")
        ax.plot(*positions[[one, other]].T, color=colour, lw=1.3, ls="--" if is_hidden else "-")
    _name_points(ax, list(THOMPSON_CORNERS), centre, radius, corners)


def _draw_axes(
    ax: Axes, frame: CrystalFrame, to_view: np.ndarray, centre: np.ndarray, radius: float
) -> None:
    tips = 0.7 * frame.cell @ to_view.T / np.linalg.norm(frame.cell, axis=1, keepdims=True)
    for tip in tips:
        ax.plot(*np.transpose([centre, centre + radius * tip[:2]]), color="0.4", lw=1.0)
    names = ["$a_1$", "$a_2$", "$c$"] if frame.hexagonal else ["[100]", "[010]", "[001]"]
    _name_points(ax, names, centre, radius, tips)


def _name_points(
    ax: Axes, names: list[str], centre: np.ndarray, radius: float, points: np.ndarray
) -> None:
    """Write names beside points (n, 3) about a centre; those behind each other share a label."""
    by_position: dict[tuple[float, ...], list[str]] = {}
    for name, point in zip(names, points, strict=True):
        by_position.setdefault(tuple(point[:2].round(1)), []).append(name)
    for (x, y), together in by_position.items():
        azimuth = np.arctan2(y, x)
        offset = np.array([x, y]) + 0.33 * np.array([np.cos(azimuth), np.sin(azimuth)])
        x, y = centre + radius * offset
        ax.text(x, y, ",".join(together), ha="center", va="center", size="x-small")
