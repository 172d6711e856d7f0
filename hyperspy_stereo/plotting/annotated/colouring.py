"""Colours for the lines on an image, and lines that show on dark and on bright ground."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import cycle, pairwise
from typing import TYPE_CHECKING, Any

import numpy as np
from matplotlib import patheffects, rcParams
from matplotlib.axes import Axes
from matplotlib.cm import ScalarMappable
from matplotlib.collections import LineCollection
from matplotlib.colors import Normalize, is_color_like, to_rgba, to_rgba_array
from matplotlib.lines import Line2D
from matplotlib.transforms import offset_copy

from hyperspy_stereo.crystal.indices import vector_text
from hyperspy_stereo.crystallography.metallurgy.character import measure_character
from hyperspy_stereo.lines.series.answers import label_vectors, list_answers, list_classes
from hyperspy_stereo.lines.series.depthless import NO_DEPTH, has_depths, lacks_depth, require_depths
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.plotting.annotated.palette import RARE_COLOURS, colour_of_vector
from hyperspy_stereo.plotting.overlay import depth_scalar
from hyperspy_stereo.plotting.scene import known_burgers
from hyperspy_stereo.plotting.style import OKABE_ITO, literal

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

UNSURE, UNSURE_COLOUR = "vector undecided", "#c4c4c4"
# Added to the width of a line, pt: the white rim sets it off from dark ground, the black one from
# bright ground.
WHITE_RIM_PT, BLACK_RIM_PT = 1.0, 1.9
CLASS_COLOURS = [
    OKABE_ITO[name] for name in ("orange", "sky", "purple", "green", "yellow", "vermilion")
]
SET_COLOURS = [OKABE_ITO["yellow"], *RARE_COLOURS[::-1]]  # unlike those of common vectors
MAX_SET_SIZE = 2  # of the sets of vectors that get a colour
MIN_GAIN = 2  # factor on the number of coloured lines, for which classes are shown instead
MAX_FULL_WIDTH_LINES = 60
LEGEND_FONT_SCALE = 0.85
LEGEND_COLUMN_EM = 8.4  # width of an entry, in units of its font size
MAX_LEGEND_COLUMNS = 4


@dataclass(frozen=True, eq=False)
class Colouring:
    """The colour (N, 4) of each point, with the `scale` or the `legend` that explains them."""

    colours: np.ndarray
    scale: ScalarMappable | None = None
    scale_options: dict[str, Any] = field(default_factory=dict)
    legend: dict[str, str] = field(default_factory=dict)


def colouring_of(network: DislocationNetwork, colour: str) -> Colouring:
    """Return the colouring for a `colour` of `DislocationNetwork.plot_overlay`."""
    if colour == "depth" and not has_depths(network):
        colour = choose_colour(network)
    if colour == "class":
        return _by_class(network)
    if colour == "vectors":
        return _by_set(network)
    if colour == "depth":
        depth = depth_scalar(network)
        scale = ScalarMappable(Normalize(*depth.limits), depth.cmap)
        options = {"label": literal(depth.label)}
        colours = np.asarray(scale.to_rgba(depth.values))
        colours[lacks_depth(network)] = to_rgba(UNSURE_COLOUR)
        legend = {NO_DEPTH: UNSURE_COLOUR} if lacks_depth(network).any() else {}
        return Colouring(colours, scale, options, legend)
    if colour not in ("burgers", "character"):
        if not is_color_like(colour):
            raise ValueError(
                'colour is "depth", "burgers", "character", "vectors", "class", or one such as '
                f'"orange"; {colour!r} was given.'
            )
        return Colouring(np.tile(to_rgba(colour), (len(network.points), 1)))
    if network.burgers is None or network.crystal_frame is None:
        raise ValueError(
            f'The colour "{colour}" needs Burgers vectors, and these lines have none. They come '
            "from s.refine() or reconstruct_series()."
        )
    return _by_vector(network) if colour == "burgers" else _by_character(network)


def choose_colour(network: DislocationNetwork) -> str:
    """Return the colouring by vectors, by sets or by classes that tells most lines apart."""
    answers = list_answers(network)
    classes = [answer.vector_class for answer in answers if answer.vector_class]
    n_classed = len(classes) if len(set(classes)) > 1 else 0
    n_sets = sum(0 < len(answer.vectors) <= MAX_SET_SIZE for answer in answers)
    n_vectors = np.unique(network.line_index[np.isfinite(vectors_up_to_sign(network)[:, 0])]).size
    if n_classed > MIN_GAIN * (n_vectors if has_depths(network) else n_sets):
        return "class"
    if not has_depths(network) and n_sets > n_vectors:
        return "vectors"
    return "burgers" if n_vectors else OKABE_ITO["orange"]


def _by_set(network: DislocationNetwork) -> Colouring:
    answers = list_answers(network)
    of_lines = [tuple(sorted(label_vectors(each, network.crystal_frame))) for each in answers]
    counts = Counter(labels for labels in of_lines if 0 < len(labels) <= MAX_SET_SIZE)
    commonest = sorted(labels for labels, _ in counts.most_common(len(CLASS_COLOURS)))
    fixed: dict[tuple[str, ...], str] = {
        labels: colour_of_vector(labels[0]) for labels in commonest if len(labels) == 1
    }
    spare = (colour for colour in SET_COLOURS if colour not in fixed.values())
    palette = {labels: fixed.get(labels) or next(spare) for labels in commonest}
    colours = to_rgba_array([palette.get(labels, UNSURE_COLOUR) for labels in of_lines])
    legend = {"\nor ".join(map(vector_text, labels)): colour for labels, colour in palette.items()}
    if set(of_lines) - palette.keys():
        legend["other or undecided"] = UNSURE_COLOUR
    return Colouring(colours[network.line_index], legend=legend)


def _by_class(network: DislocationNetwork) -> Colouring:
    of_lines = [answer.vector_class for answer in list_answers(network)]
    palette = dict(zip(list_classes(network), cycle(CLASS_COLOURS)))
    colours = to_rgba_array([palette.get(name, UNSURE_COLOUR) for name in of_lines])
    legend = {vector_text(name): colour for name, colour in palette.items() if name in of_lines}
    if "" in of_lines:
        legend["class undecided"] = UNSURE_COLOUR
    return Colouring(colours[network.line_index], legend=legend)


def _by_vector(network: DislocationNetwork) -> Colouring:
    assert network.burgers is not None and network.crystal_frame is not None
    scalar = known_burgers(vectors_up_to_sign(network), network.crystal_frame)
    colours, is_unsure = to_rgba_array(scalar.rgb()), scalar.values < 0
    colours[is_unsure] = to_rgba(UNSURE_COLOUR)
    legend = {vector_text(name): colour for name, colour in scalar.legend[: len(scalar.names) - 1]}
    return Colouring(colours, legend=legend | ({UNSURE: UNSURE_COLOUR} if is_unsure.any() else {}))


def _by_character(network: DislocationNetwork) -> Colouring:
    require_depths(network, "The character")
    angles = measure_character(network)
    scale = ScalarMappable(Normalize(0, 90), "plasma")
    colours, is_unsure = np.asarray(scale.to_rgba(angles)), np.isnan(angles)
    colours[is_unsure] = to_rgba(UNSURE_COLOUR)
    options = {"label": "character: 0° screw, 90° edge", "ticks": [0, 30, 60, 90], "format": "%d°"}
    return Colouring(colours, scale, options, {UNSURE: UNSURE_COLOUR} if is_unsure.any() else {})


def line_scale(n_lines: int) -> float:
    """Return the factor on the width of lines and arrows that keeps their image visible."""
    return min(MAX_FULL_WIDTH_LINES / max(n_lines, 1), 1.0) ** 0.4


def draw_rimmed_lines(
    ax: Axes,
    paths: Sequence[np.ndarray],
    colours: Sequence[np.ndarray],
    width: float,
    rim_scale: float = 1.0,
) -> None:
    """Draw paths (n, 2) with a colour (n, 4) at each point; their `width` is in pt."""
    runs = []
    run_colours: list[np.ndarray] = []
    for path, of_points in zip(paths, colours, strict=True):
        starts = np.flatnonzero(np.diff(of_points[:-1], axis=0, prepend=-1).any(axis=1))
        runs += [path[start : stop + 1] for start, stop in pairwise([*starts, len(path)])]
        run_colours.extend(of_points[starts])
    style: dict[str, Any] = {"capstyle": "round", "joinstyle": "round"}
    for colour, rim in (("0.1", BLACK_RIM_PT), ("white", WHITE_RIM_PT)) if rim_scale else ():
        rims = LineCollection(paths, color=colour, lw=width + rim_scale * rim, **style)
        ax.add_collection(rims, autolim=False)
    cores = LineCollection(runs, colors=np.reshape(run_colours, (-1, 4)), lw=width, **style)
    ax.add_collection(cores, autolim=False)


def legend_handles(legend: dict[str, str]) -> list[Line2D]:
    """Return a labelled piece of line for each entry of a legend."""
    rim = [patheffects.withStroke(linewidth=3.6, foreground="0.1")]
    return [
        Line2D([], [], color=colour, lw=2.6, path_effects=rim, label=text)
        for text, colour in legend.items()
    ]


def width_in_em(ax: Axes) -> float:
    """Return about the width of the room for some axes, in units of the font size."""
    cell = ax.get_subplotspec()
    fraction = (
        ax.get_position().width if cell is None else len(cell.colspan) / cell.get_geometry()[1]
    )
    return 72 * fraction * ax.figure.bbox.width / ax.figure.dpi / rcParams["font.size"]


def draw_legend(ax: Axes, legend: dict[str, str], gap_em: float = 0.0) -> None:
    """Draw a legend below some axes, in as many columns as their width allows."""
    if not legend:
        return
    n_columns = int(width_in_em(ax) / LEGEND_FONT_SCALE / LEGEND_COLUMN_EM)
    gap_pt = gap_em * rcParams["font.size"]
    ax.legend(
        handles=legend_handles(legend),
        loc="upper center",
        bbox_to_anchor=(0.5, 0),
        bbox_transform=offset_copy(ax.transAxes, ax.figure.figure, y=-gap_pt, units="points"),
        ncols=int(np.clip(n_columns, 1, MAX_LEGEND_COLUMNS)),
        fontsize=LEGEND_FONT_SCALE * rcParams["font.size"],
        frameon=False,
        borderaxespad=0.2,
        columnspacing=1.0,
        handlelength=1.1,
        handletextpad=0.6,
        labelspacing=0.25,
    )
