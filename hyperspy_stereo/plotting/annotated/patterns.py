"""Diffraction patterns with their indexed spots."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.patches import Circle
from matplotlib.patheffects import withStroke

from hyperspy_stereo.crystal.indices import plane_text
from hyperspy_stereo.image.peaks import far_from_earlier
from hyperspy_stereo.plotting.style import OKABE_ITO, literal, plain_style

PANEL_INCH = 2.9
TITLE_INCH = 0.3
MAX_LABELS = 12
LABEL_SPACING = 0.11  # of the side of the pattern
MARK_RADIUS = 0.022  # of the side
MIN_LINEAR_RANGE = 1e-3  # of the brightest pixel; above it, the grey scale is logarithmic
OUTLINE = [withStroke(linewidth=2, foreground="black")]


class PatternPanel(NamedTuple):
    """What is drawn of one pattern; positions are column and row before its binning."""

    intensity: np.ndarray  # binned, from 0 to 1
    binning: int
    title: str
    spots: np.ndarray  # (n, 2), the brightest first
    labels: list[str]  # such as "(1-11)", and empty for a spot without indices
    arrow: np.ndarray | None  # (2, 2): the direct beam and g
    g_label: str
    remark: str


def arrange_panels(panels: Sequence[PatternPanel]) -> tuple[tuple[int, int], tuple[float, float]]:
    """Return the numbers of rows and columns, and the width and height of the figure in inches."""
    n_rows = -(-len(panels) // 4)
    n_columns = -(-len(panels) // n_rows)
    aspect = max(np.divide(*panel.intensity.shape) for panel in panels)
    size = n_columns * PANEL_INCH, n_rows * (aspect * PANEL_INCH + TITLE_INCH)
    return (n_rows, n_columns), size


@plain_style
def draw_patterns(figure: Figure, panels: Sequence[PatternPanel]) -> Figure:
    """Replace all that a figure shows by one axes for each pattern."""
    figure.clear()
    (n_rows, n_columns), _ = arrange_panels(panels)
    title_height = TITLE_INCH / figure.get_figheight()
    for index, panel in enumerate(panels):
        row, column = divmod(index, n_columns)
        left, bottom = (column + 0.01) / n_columns, 1 - (row + 0.99) / n_rows
        ax = figure.add_axes((left, bottom, 0.98 / n_columns, 1 / n_rows - title_height))
        _draw_pattern(ax, panel)
    return figure


def _draw_pattern(ax: Axes, panel: PatternPanel) -> None:
    height, width = panel.binning * np.array(panel.intensity.shape)
    side = min(height, width)
    linear_range = max(2 * float(np.median(panel.intensity)), MIN_LINEAR_RANGE)
    extent = (-0.5, width - 0.5, height - 0.5, -0.5)
    ax.imshow(np.arcsinh(panel.intensity / linear_range), cmap="gray", extent=extent)
    ax.set_title(literal(panel.title), fontsize=9, pad=4)
    ax.set_axis_off()

    def write(text: str, position: np.ndarray, colour: str, offset: np.ndarray) -> None:
        x, y = np.clip(position + offset * side, 0.05 * side, np.array([width, height]) - side / 20)
        ax.text(x, y, text, c=colour, size=8, ha="center", va="center", path_effects=OUTLINE)

    def encircle(position: np.ndarray, colour: str, linewidth: float) -> None:
        ax.add_artist(
            Circle(tuple(position), MARK_RADIUS * side, fc="none", ec=colour, lw=linewidth)
        )

    if panel.remark:
        remark = textwrap.fill(panel.remark, 34)
        box = {"fc": OKABE_ITO["vermilion"], "lw": 0}
        ax.text(0.03, 0.03, remark, c="white", size=8, bbox=box, transform=ax.transAxes, zorder=9)
    if panel.arrow is None:
        return

    # Labels stand beside the row, so that none covers its next spot.
    direct_beam, g = panel.arrow
    along_x, along_y = (g - direct_beam) / np.linalg.norm(g - direct_beam)
    beside = np.array([0.075 * along_y, -0.06 * along_x]) * (1 if along_x > 0 else -1)
    indexed = np.flatnonzero([bool(label) for label in panel.labels])
    has_room = far_from_earlier(
        np.vstack([panel.arrow, panel.spots[indexed]]), LABEL_SPACING * side
    )
    for index in indexed:
        encircle(panel.spots[index], OKABE_ITO["sky"], 0.6)
    for index in indexed[has_room[2:]][:MAX_LABELS]:
        write(plane_text(panel.labels[index]), panel.spots[index], OKABE_ITO["sky"], beside)

    orange = OKABE_ITO["orange"]
    style = {"arrowstyle": "-|>", "color": orange, "shrinkA": 4, "shrinkB": 4, "lw": 1.3}
    ax.annotate("", g, direct_beam, arrowprops=style)
    for position, text in ((direct_beam, "0"), (g, plane_text(panel.g_label))):
        encircle(position, orange, 1.3)
        write(text, position, orange, beside)
    heading = f"g = {plane_text(panel.g_label)}"
    ax.text(0.03, 0.96, heading, c=orange, va="top", transform=ax.transAxes, path_effects=OUTLINE)
