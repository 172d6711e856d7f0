"""Numbered lines on their image, with their sense, their Burgers vectors and g."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Literal

import numpy as np
from matplotlib import rcParams
from matplotlib.artist import Artist
from matplotlib.axes import Axes
from matplotlib.collections import Collection, PathCollection
from matplotlib.offsetbox import AnchoredOffsetbox, DrawingArea, HPacker, TextArea
from matplotlib.patches import FancyArrow
from matplotlib.path import Path
from matplotlib.patheffects import withStroke
from matplotlib.transforms import Affine2D, Bbox, IdentityTransform

from hyperspy_stereo.crystal.indices import plane_text, vector_text
from hyperspy_stereo.geometry.polyline import arc_length, loop_diameter
from hyperspy_stereo.lines.record.labels import titles_of
from hyperspy_stereo.lines.series.depthless import has_depths
from hyperspy_stereo.lines.series.open_signs import format_g_dot_b, has_unsigned_match
from hyperspy_stereo.lines.series.record import (
    UNKNOWN_G,
    first_image,
    reflection_labels,
    step_units,
)
from hyperspy_stereo.lines.summary import describe_caution
from hyperspy_stereo.plotting.annotated.colouring import (
    colouring_of,
    draw_legend,
    draw_rimmed_lines,
    line_scale,
    width_in_em,
)
from hyperspy_stereo.plotting.annotated.findings import draw_chosen_area
from hyperspy_stereo.plotting.annotated.labels import MAX_NUMBERED_LINES, LineLabels
from hyperspy_stereo.plotting.overlay import (
    depth_bar,
    scale_bar,
    show_image,
    show_refocused,
    show_series_image,
)
from hyperspy_stereo.plotting.style import write_caution

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

ARROW_HEAD = Path([(0.6, 0), (-0.5, 0.42), (-0.2, 0), (-0.5, -0.42), (0.6, 0)], closed=True)
ARROW_FRACTION = 0.7  # of the length of a line, at which its arrow stands
ARROW_EDGE_PT = 0.6
G_ARROW_EM = 2.4
LINE_WIDTH = 0.11  # relative to the font size, so that one setting suits a slide or a column
RIM_SCALE = 0.4  # of the rims of `draw_rimmed_lines`, for each pt of the line
ARROW_EM = 0.8
LEGEND_STYLE: dict[str, Any] = {"frameon": False, "columnspacing": 1.2, "handlelength": 1.4}
MIN_LOOP_PX = 11.0  # diameter in the image; an arrow would hide a smaller loop
MANY_LINES = 30  # with more, the labels are smaller
MIN_ROOM_EM2 = 55.0  # of the image for each line; with less, vectors in the labels would bury it


def plot_overlay(
    network: DislocationNetwork,
    ax: Axes | None,
    colour: str,
    vectors: bool,
    image: np.ndarray | None = None,
    figsize: tuple[float, float] | None = None,
    numbers: bool | None = None,
) -> Axes:
    """See `DislocationNetwork.plot_overlay`; an `image` of the scan replaces the refocused one."""
    if ax is not None and figsize is not None:
        raise ValueError("figsize is the size of a new figure: give either it or ax.")
    colouring = colouring_of(network, colour)
    has_scale = colouring.scale is not None and network.n_lines > 0
    ax, paths = _show_image_of(network, ax, 6.9 if has_scale else 6.0, image)
    if figsize is not None:
        ax.figure.figure.set_size_inches(figsize)
        ax.figure.figure.set_layout_engine("compressed")  # keeps the image in the middle
    ax.set_autoscale_on(False)
    font_size = rcParams["font.size"]
    move_above(ax, ax.artists[-1], "right")  # the scale bar
    for arrow in g_arrow(ax, network, font_size):
        move_above(ax, arrow, "left")

    colours = network.split_by_line(colouring.colours)
    scale = line_scale(network.n_lines)
    width = scale**0.5 * LINE_WIDTH * font_size
    draw_rimmed_lines(ax, paths, colours, width, RIM_SCALE * width)
    if signed := np.flatnonzero(_find_signed_lines(network)).tolist():
        arrows = sense_arrows(ax, [paths[line] for line in signed], ARROW_EM * scale * font_size)
        arrows.set(
            facecolor=[colours[line][_arrow_point(paths[line])] for line in signed],
            linewidth=scale * ARROW_EDGE_PT,
            path_effects=[withStroke(linewidth=1.4 * scale**2, foreground="white")],
        )
    if colouring.scale is not None and has_scale and colour == "depth":
        depth_bar(ax, colouring.scale, colouring.scale_options["label"])
    elif colouring.scale is not None and has_scale:
        ax.figure.colorbar(colouring.scale, ax=ax, shrink=0.85, pad=0.02, **colouring.scale_options)
    draw_legend(ax, colouring.legend)
    write_caution(ax, describe_caution(network))

    if numbers is None:  # tables of vectors refer to the numbers
        numbers = network.burgers is not None or network.n_lines <= MAX_NUMBERED_LINES
    if numbers:
        is_crowded = width_in_em(ax) ** 2 < MIN_ROOM_EM2 * network.n_lines
        size = font_size * (0.7 if is_crowded or network.n_lines > MANY_LINES else 0.9)
        LineLabels(ax, paths, _line_texts(network, vectors and not is_crowded), size)
    return ax


def _find_signed_lines(network: DislocationNetwork) -> np.ndarray:
    """Return which lines (L,) have a b or a g·b with a sign, which holds for one sense only."""
    if network.burgers is None or not has_depths(network):
        return np.zeros(network.n_lines, bool)
    has_vector = np.isfinite(network.burgers[:, 0])
    is_signed = np.bincount(network.line_index, has_vector, network.n_lines) > 0
    if network.match is not None and not has_unsigned_match(network):
        table = network.line_table()
        if "g_dot_b" in table:
            is_signed |= np.nan_to_num(table["g_dot_b"].to_numpy(float)) != 0
    return is_signed


def sense_arrows(ax: Axes, paths: Sequence[np.ndarray], size: float) -> Collection:
    """Draw an arrowhead of a `size` in pt on each path (n, 2), pointing towards its end."""
    heads, positions = [], []
    for path in paths:
        point = _arrow_point(path)
        x, y = path[min(point + 2, len(path) - 1)] - path[max(point - 2, 0)]
        heads.append(Affine2D().rotate(np.arctan2(-y, x)).transform_path(ARROW_HEAD))  # y is down
        positions.append(path[point])
    arrows = PathCollection(
        heads,
        [0 if loop_diameter(path) < MIN_LOOP_PX else size**2 for path in paths],
        offsets=np.reshape(positions, (-1, 2)),
        offset_transform=ax.transData,
        transform=IdentityTransform(),
        edgecolor="0.15",
        linewidth=ARROW_EDGE_PT,
        zorder=5,
    )
    return ax.add_collection(arrows, autolim=False)


def g_arrow(ax: Axes, network: DislocationNetwork, size: float) -> list[Artist]:
    """Draw the direction of g in the scan into a corner, if the lines know it."""
    if network.series is not None and first_image(network) is not None:
        return [draw_g(ax, reflection_labels(network)[0], network.series.azimuths[0], size)]
    record = network.provenance.get("Stereo", {})
    known = record.get("Refinement") or record.get("Crystal") or {}
    if network.refocused_image is None or not {"g", "azimuth"} <= known.keys():
        return []
    return [draw_g(ax, known["g"], known["azimuth"], size)]


def draw_g(
    ax: Axes, indices: str, azimuth: float | None, size: float, prefix: str = ""
) -> AnchoredOffsetbox:
    """Draw an arrow at `azimuth` degrees into a corner, with `indices` such as (1-11)."""
    arrow = arrow_area(azimuth, G_ARROW_EM * size, "black")
    text = TextArea(prefix + g_text(indices), textprops={"size": size, "color": "black"})
    both = HPacker(children=[arrow, text], align="center", pad=0, sep=3)
    box = AnchoredOffsetbox("upper left", child=both, pad=0.3, borderpad=0.5)
    box.patch.set(alpha=0.75, linewidth=0, facecolor="white")
    box.set_zorder(6)
    ax.add_artist(box)
    return box


def g_text(indices: str) -> str:
    """Return the mathtext that names a reflection such as (1-11)."""
    return r"$\mathbf{g}$ " + ("unknown" if indices == UNKNOWN_G else f"= {plane_text(indices)}")


def arrow_area(azimuth: float | None, length: float, colour: str) -> DrawingArea:
    """Return a box with an arrow of `length` pt at `azimuth` degrees; it is empty without one."""
    if azimuth is None or np.isnan(azimuth):
        return DrawingArea(0, length)
    x = length * np.cos(np.radians(azimuth))
    y = -length * np.sin(np.radians(azimuth))
    start = (length - x) / 2, (length - y) / 2
    shape: dict[str, Any] = {"width": 0.05 * length, "head_width": 0.23 * length}
    area = DrawingArea(length, length)
    area.add_artist(FancyArrow(*start, x, y, fc=colour, lw=0, length_includes_head=True, **shape))
    return area


def move_above(ax: Axes, box: Artist, side: Literal["left", "right"]) -> None:
    """Move the arrow of g or a scale bar above a corner of its image, where it covers no line."""
    assert isinstance(box, AnchoredOffsetbox)
    box.set_bbox_to_anchor(Bbox.from_bounds(int(side == "right"), 1, 0, 0), ax.transAxes)
    box.loc = box.codes[f"lower {side}"]
    box.borderpad = 0.1
    box.set_clip_on(False)


def _arrow_point(path: np.ndarray) -> int:
    along = arc_length(path)
    return int(np.searchsorted(along, ARROW_FRACTION * along[-1]))


def _show_image_of(
    network: DislocationNetwork, ax: Axes | None, width: float, image: np.ndarray | None
) -> tuple[Axes, list[np.ndarray]]:
    """Draw the refocused image, the first of a series or a pair; return the lines in its pixels."""
    if network.series is not None and first_image(network) is not None:
        paths = network.split_by_line(network.series.positions[:, 0].astype(float))
        ax = show_series_image(ax, network.series, 0, width, units=step_units(network))
        draw_chosen_area(ax, network, 0)
        return ax, paths
    if image is not None or network.refocused_image is not None:
        paths = network.split_by_line(network.points_in_scan[:, :2])
        return show_refocused(ax, network, width, image), paths
    if (source := network.source_images) is None:
        raise ValueError(
            "These lines keep no image to be drawn on. They do when they come from reconstruct() "
            'or reconstruct_series(), or from a file that was saved as ".npz".'
        )
    ax = show_image(ax, source.images[0].astype(np.float32), width)
    scale_bar(ax, source.images.shape[1:], network.pixel_size, network.units)
    return ax, network.reproject(source.incidence[0])


def _line_texts(network: DislocationNetwork, vectors: bool) -> list[str]:
    """Return the label of each line; with `vectors` also its Burgers vector, or else its g·b."""
    texts = titles_of(network)
    if not vectors or network.burgers is None or network.crystal_frame is None:
        return texts
    table = network.line_table()
    products = table.get("abs_g_dot_b", table.get("g_dot_b", np.full(len(table), np.nan)))
    for number, (vector, g_dot_b) in enumerate(zip(table["burgers"], products, strict=True)):
        if vector:
            texts[number] += f": {vector_text(vector)}"
        elif np.isfinite(g_dot_b):
            texts[number] += f": g·b = {format_g_dot_b(g_dot_b, network)}".replace("-", "−")
        elif "refuted" in table and table["refuted"][number]:
            texts[number] += ": refuted"
    return texts
