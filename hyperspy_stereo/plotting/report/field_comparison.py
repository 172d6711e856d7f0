"""The picture of a simulated field: from its micrographs to the network, beside the truth."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np
from matplotlib import rc_context
from matplotlib.figure import Figure, SubFigure
from matplotlib.lines import Line2D

from hyperspy_stereo.crystal.indices import vector_text
from hyperspy_stereo.crystallography.evidence_table.choosing import choose_examples, group_columns
from hyperspy_stereo.crystallography.evidence_table.rows import collect_rows
from hyperspy_stereo.lines.series.record import reflection_labels, series_of
from hyperspy_stereo.lines.series.verdicts import Verdict, line_verdicts
from hyperspy_stereo.plotting.annotated.lines import g_text
from hyperspy_stereo.plotting.annotated.scans import draw_scan
from hyperspy_stereo.plotting.evidence.crops import crop_line
from hyperspy_stereo.plotting.evidence.row import draw_crop, write_verdict
from hyperspy_stereo.plotting.network_scene import network_scene
from hyperspy_stereo.plotting.renderers.matplotlib_view import draw_scene
from hyperspy_stereo.plotting.report.comparison import draw_side_view
from hyperspy_stereo.plotting.scene import Camera
from hyperspy_stereo.plotting.style import new_figure, plain_style

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

CAMERA = Camera(azimuth=14, elevation=68)
SCENE_SHAPE = 730, 1180  # px
TUBE_RADIUS_NM = 5.0
N_EXAMPLES = 2  # lines whose evidence is shown
N_CANDIDATES = 6  # lines with different vectors, among which they are chosen
PATTERN_BOX = 0.74, 0.01, 0.25, 0.25  # left, bottom, width and height, as fractions of the image
TITLE_PT = 14
FONT_PT = 11.5


@plain_style
def field_comparison_figure(
    network: DislocationNetwork, pattern: np.ndarray, true_lines: Sequence[np.ndarray]
) -> Figure:
    """Show the first image with its `pattern`, the network, some evidence, and the true depths."""
    examples = _choose_vanishing(network)
    figure = new_figure(13, 8.4, layout="constrained")
    grid = figure.add_gridspec(2, 2, width_ratios=(5, 8), height_ratios=(5.2, 3.2), hspace=0.05)
    panels = [figure.add_subfigure(grid[cell]) for cell in range(4)]
    recorded, in_3d, evidence, from_side = panels
    titles = (
        f"One of {len(series_of(network).images)} simulated micrographs, and its pattern",
        "The network that is found in them",
        "The evidence for its vectors",
        "From the side; the true lines are grey",
    )
    for panel, title in zip(panels, titles, strict=True):
        panel.suptitle(title, size=TITLE_PT)

    with rc_context({"font.size": FONT_PT}):
        ax = recorded.add_subplot()
        draw_scan(ax, network, 0, examples)
        inset = ax.inset_axes(PATTERN_BOX, xticks=[], yticks=[])
        inset.imshow(np.sqrt(pattern), cmap="gray")
        inset.spines[:].set_color("white")
        _draw_network(in_3d, network)
        _draw_evidence(evidence, network, examples)
        draw_side_view(from_side.add_subplot(), network, true_lines, line_width=1.3)
    return figure


def _choose_vanishing(network: DislocationNetwork) -> list[int]:
    """Return lines that vanish in some image, and that no image shows end-on."""
    vanishes = (line_verdicts(network) == Verdict.INVISIBLE).any(axis=1)
    paths = network.split_by_line(series_of(network).positions)  # each (points, images, 2)
    extents = [np.ptp(path, axis=0).max(axis=1).min() for path in paths]
    candidates = choose_examples(network, N_CANDIDATES)
    candidates.sort(key=lambda line: (vanishes[line], extents[line]), reverse=True)
    return candidates[:N_EXAMPLES]


def _draw_network(panel: SubFigure, network: DislocationNetwork) -> None:
    """Draw the lines in their foil, with the list of vectors beside it."""
    scene = network_scene(network, "burgers", TUBE_RADIUS_NM, camera=CAMERA)
    ax = panel.add_subplot()
    draw_scene(scene, ax, SCENE_SHAPE)
    handles = [
        Line2D([], [], color=colour, lw=4, label=vector_text(name) if "[" in name else name)
        for name, colour in scene.scalar.legend
    ]
    ax.legend(handles=handles, loc="lower right", frameon=False, handlelength=1, labelspacing=0.3)


def _draw_evidence(panel: SubFigure, network: DislocationNetwork, lines: list[int]) -> None:
    """Draw a row of crops for each line, with a column for each reflection."""
    columns = group_columns(series_of(network), None)
    rows = collect_rows(network, lines, columns)
    axes = panel.subplots(len(rows), len(columns), squeeze=False)
    for row, row_axes in zip(rows, axes, strict=True):
        for entry, ax in zip(row.entries, row_axes, strict=True):
            draw_crop(ax, crop_line(network, row.line, entry.image, "recorded"))
            write_verdict(ax, entry)
        vector = vector_text(row.burgers) if row.has_vector else row.burgers
        row_axes[0].set_ylabel(f"line {row.number}\n{vector}", rotation=0, ha="right", va="center")
    reflections = reflection_labels(network)
    for entry, ax in zip(rows[0].entries, axes[0], strict=True):
        ax.set_title(g_text(reflections[entry.image]), size="small")
