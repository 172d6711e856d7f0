"""Lines coloured by their Burgers vector, next to the table of g·b."""

from __future__ import annotations

from typing import TYPE_CHECKING

import matplotlib.pyplot as plt
from matplotlib.figure import Figure

from hyperspy_stereo.plotting.network_scene import network_scene
from hyperspy_stereo.plotting.renderers.upright import upright
from hyperspy_stereo.plotting.renderers.vector_view import print_figure
from hyperspy_stereo.plotting.scene import UNNAMED

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.signals.results.network import DislocationNetwork

LABEL_COLUMNS = 2.6  # width of the column of vectors, in columns of numbers
MIN_ROWS = 12  # so that a short table is not stretched


def plot_burgers(
    network: DislocationNetwork, table: pd.DataFrame, figsize: tuple[float, float]
) -> Figure:
    """Draw a network and its `g_dot_b_table`, which is the key to the colours."""
    figure, (left, right) = plt.subplots(
        1, 2, figsize=figsize, layout="constrained", width_ratios=(4, 3)
    )
    scene = upright(network_scene(network, "burgers"), network.view_geometry)
    print_figure(scene, left)
    if (legend := left.get_legend()) is not None:
        legend.remove()
    colours = dict(scene.scalar.legend)

    def write(row: int, label: str, cells: list[str], colour: str | None) -> None:
        if colour is not None:
            right.plot([0.1, 0.5], [row, row], color=colour, lw=3, solid_capstyle="round")
        right.text(0.7, row, label, va="center", size="small")
        for column, cell in enumerate(cells):
            right.text(
                LABEL_COLUMNS + column + 0.5, row, cell, ha="center", va="center", size="small"
            )

    write(0, r"$\mathbf{g \cdot b}$", [name.replace("-", "−") for name in table.columns], None)
    for row, (label, values) in enumerate(table.iterrows(), start=1):
        cells = [f"{value:g}".replace("-", "−") for value in values]
        write(row, "±" + str(label).replace("-", "−"), cells, colours.get(str(label)))
    undecided = network.n_lines - int(table["lines"].sum())
    write(len(table) + 1, "undecided", [""] * (table.shape[1] - 1) + [str(undecided)], UNNAMED)
    width = LABEL_COLUMNS + table.shape[1]
    right.hlines([-0.6, 0.5, len(table) + 1.6], 0, width, color=plt.rcParams["text.color"], lw=0.6)
    spare = max(MIN_ROWS - len(table) - 2, 0) / 2 + 1
    right.set(xlim=(0, width), ylim=(len(table) + 1 + spare, -spare))
    right.set_axis_off()
    return figure
