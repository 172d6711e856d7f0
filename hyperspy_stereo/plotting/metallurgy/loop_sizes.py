"""The histogram of the diameters of loops."""

from __future__ import annotations

from itertools import cycle
from typing import TYPE_CHECKING

import numpy as np
from matplotlib.axes import Axes
from matplotlib.ticker import MaxNLocator

from hyperspy_stereo.crystal.indices import vector_text
from hyperspy_stereo.lines.series.answers import UNDECIDED
from hyperspy_stereo.plotting.annotated.colouring import CLASS_COLOURS, UNSURE_COLOUR
from hyperspy_stereo.plotting.style import COLUMN_INCH, OKABE_ITO, chart_axes, literal

if TYPE_CHECKING:
    from hyperspy_stereo.lines.loops import SmallLoops

MAX_BINS = 20


def plot_loops(loops: SmallLoops, ax: Axes | None) -> Axes:
    """See `DislocationNetwork.plot_loops`."""
    if len(loops) == 0:
        raise ValueError(
            "No loop was found, so there are no diameters to draw. small_loops(max_diameter=...) "
            "also counts larger closed lines."
        )
    ax = chart_axes(ax, COLUMN_INCH, 2.6)
    edges = MaxNLocator(MAX_BINS, steps=[1, 2, 5]).tick_values(0, 1.2 * loops.diameters.max())
    names = loops.classes["class"].tolist()
    palette = dict(zip(names, cycle(CLASS_COLOURS)))
    palette[UNDECIDED] = UNSURE_COLOUR if len(names) > 1 else OKABE_ITO["blue"]
    classes = np.asarray(loops.table.get("class", [UNDECIDED] * len(loops)))
    present = [name for name in names if name in classes]
    ax.hist(
        [loops.diameters[classes == name] for name in present],
        edges,
        stacked=True,
        color=[palette[name] for name in present],
        label=[name if name == UNDECIDED else vector_text(name) for name in present]
        if "class" in loops.table
        else None,
        edgecolor="white",
    )
    ax.axvline(loops.mean_diameter[0], color="0.2", lw=1, ls="--", label="mean")
    ax.legend(frameon=False, fontsize="small")
    ax.set(xlabel=f"diameter ({literal(loops.units)})", ylabel="loops")
    ax.yaxis.set_major_locator(MaxNLocator(5, integer=True))
    ax.spines[["top", "right"]].set_visible(False)
    return ax
