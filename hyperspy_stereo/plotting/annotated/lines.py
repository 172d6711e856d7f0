"""Numbered lines on their image, with their sense, their Burgers vectors and g."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import numpy as np
from matplotlib import rcParams
from matplotlib.artist import Artist
from matplotlib.axes import Axes
from matplotlib.collections import Collection, PathCollection
from matplotlib.colors import is_color_like
from matplotlib.offsetbox import AnchoredOffsetbox, DrawingArea, HPacker, TextArea
from matplotlib.patches import FancyArrow
from matplotlib.path import Path
from matplotlib.transforms import Affine2D, IdentityTransform

from hyperspy_stereo.geometry.polyline import arc_length, loop_diameter
from hyperspy_stereo.plotting.annotated.labels import LineLabels
from hyperspy_stereo.plotting.overlay import (
    depth_bar,
    lines_by_depth,
    scale_bar,
    show_image,
    show_refocused,
)
from hyperspy_stereo.plotting.report.miller import plane_text, vector_text
from hyperspy_stereo.plotting.style import colour_limits

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork

ARROW_HEAD = Path([(0.6, 0), (-0.5, 0.42), (-0.2, 0), (-0.5, -0.42), (0.6, 0)], closed=True)
ARROW_FRACTION = 0.7  # of the length of a line, at which its arrow stands
ARROW_SIZE_PT, G_ARROW_PT = 9.0, 24.0
MIN_LOOP_PX = 11.0  # diameter in the image; an arrow would hide a smaller loop
MANY_LINES = 30  # with more, the labels are smaller


def plot_overlay(
    network: DislocationNetwork,
    ax: Axes | None,
    colour: str,
    vectors: bool,
    image: np.ndarray | None = None,
) -> Axes:
    """See `DislocationNetwork.plot_overlay`; an `image` of the scan replaces the refocused one."""
    if colour != "depth" and not is_color_like(colour):
        raise ValueError(f'colour is "depth", or one such as "orange"; {colour!r} was given.')
    has_bar = colour == "depth" and network.n_lines > 0
    ax, paths = _show_image_of(network, ax, 6.9 if has_bar else 6.0, image)
    ax.set_autoscale_on(False)
    corners: list[Artist] = list(ax.artists[-1:])  # the scale bar

    drawn = lines_by_depth(ax, np.vstack([np.zeros((0, 2)), *paths]), network, 1.1)
    arrows = sense_arrows(ax, paths)
    if has_bar:
        drawn.set_clim(*colour_limits(network.points[:, 2]))
        lines = zip(network.lines, paths, strict=True)
        depths = [line[_arrow_point(path), 2] for line, path in lines]
        arrows.set_facecolor(drawn.to_rgba(np.array(depths)))  # type: ignore[arg-type]
        depth_bar(ax, drawn, network.units)
    else:
        drawn.set(array=None, color=None if colour == "depth" else colour)
        arrows.set_facecolor("none" if colour == "depth" else colour)

    size = rcParams["font.size"] * (0.7 if network.n_lines > MANY_LINES else 0.9)
    corners += g_arrow(ax, network, rcParams["font.size"])
    LineLabels(ax, paths, _line_texts(network, vectors), size, corners)
    return ax


def sense_arrows(ax: Axes, paths: Sequence[np.ndarray]) -> Collection:
    """Draw an arrowhead on each path (n, 2) of an image, pointing from its start to its end."""
    heads, positions = [], []
    for path in paths:
        point = _arrow_point(path)
        x, y = path[min(point + 2, len(path) - 1)] - path[max(point - 2, 0)]
        heads.append(Affine2D().rotate(np.arctan2(-y, x)).transform_path(ARROW_HEAD))  # y is down
        positions.append(path[point])
    arrows = PathCollection(
        heads,
        [0 if loop_diameter(path) < MIN_LOOP_PX else ARROW_SIZE_PT**2 for path in paths],
        offsets=np.reshape(positions, (-1, 2)),
        offset_transform=ax.transData,
        transform=IdentityTransform(),
        edgecolor="0.15",
        linewidth=0.4,
        zorder=5,
    )
    return ax.add_collection(arrows, autolim=False)


def g_arrow(ax: Axes, network: DislocationNetwork, size: float) -> list[Artist]:
    """Draw the direction of g in the scan into a corner, if the lines know it."""
    record = network.provenance.get("Stereo", {})
    known = record.get("Refinement") or record.get("Crystal") or {}
    if network.refocused_image is None or not {"g", "azimuth"} <= known.keys():
        return []
    return [draw_g(ax, known["g"], known["azimuth"], size)]


def draw_g(ax: Axes, indices: str, azimuth: float, size: float) -> Artist:
    """Draw an arrow at `azimuth` degrees into a corner, with `indices` such as (1-11)."""
    x, y = G_ARROW_PT * np.cos(np.radians(azimuth)), -G_ARROW_PT * np.sin(np.radians(azimuth))
    shape: dict[str, Any] = {"width": 1.2, "head_width": 5.5, "length_includes_head": True}
    start = (G_ARROW_PT - x) / 2, (G_ARROW_PT - y) / 2
    arrow = DrawingArea(G_ARROW_PT, G_ARROW_PT)
    arrow.add_artist(FancyArrow(*start, x, y, fc="black", lw=0, **shape))
    label = f"$\\mathbf{{g}}$ = {plane_text(indices)}"
    text = TextArea(label, textprops={"size": size, "color": "black"})
    both = HPacker(children=[arrow, text], align="center", pad=0, sep=3)
    box = AnchoredOffsetbox("upper left", child=both, pad=0.3, borderpad=0.5)
    box.patch.set(alpha=0.75, linewidth=0, facecolor="white")
    box.set_zorder(6)
    return ax.add_artist(box)


def _arrow_point(path: np.ndarray) -> int:
    along = arc_length(path)
    return int(np.searchsorted(along, ARROW_FRACTION * along[-1]))


def _show_image_of(
    network: DislocationNetwork, ax: Axes | None, width: float, image: np.ndarray | None
) -> tuple[Axes, list[np.ndarray]]:
    """Draw the refocused image, or the left view of a pair; return the lines in its pixels."""
    if image is not None or network.refocused_image is not None:
        paths = network.split_by_line(network.points_in_scan[:, :2])
        return show_refocused(ax, network, width, image), paths
    if (source := network.source_images) is None:
        raise ValueError(
            "These lines keep no image to be drawn on. They do when they come from reconstruct(), "
            'or from a file that was saved as ".npz".'
        )
    ax = show_image(ax, source.images[0].astype(np.float32), width)
    scale_bar(ax, source.images.shape[1:], network.pixel_size, network.units)
    return ax, network.reproject(source.incidence[0])


def _line_texts(network: DislocationNetwork, vectors: bool) -> list[str]:
    """Return the number of each line, and its Burgers vector where that is wanted and known."""
    if not vectors or network.burgers is None or network.crystal_frame is None:
        return [str(number) for number in range(network.n_lines)]
    labels = network.line_table()["burgers"]
    return [
        f"{number}: {vector_text(label)}" if label else str(number)
        for number, label in enumerate(labels)
    ]
