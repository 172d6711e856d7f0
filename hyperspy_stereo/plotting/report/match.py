"""The measured views of a scan next to those that its refined lines give."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
from scipy.ndimage import gaussian_filter

from hyperspy_stereo.plotting.overlay import scale_bar
from hyperspy_stereo.plotting.style import CellFigure, plain_style

if TYPE_CHECKING:
    from matplotlib.figure import Figure

    from hyperspy_stereo.lines.contrast_match import Match

PANEL_INCH = 2.1
SMOOTHING_PX = 0.6  # of all three alike, so that the eye sees past the noise
GREY_RANGE = 3.5  # standard deviations of a measured image


@plain_style
def plot_match(match: Match, n_rows: int, figure: Figure | None = None) -> Figure:
    """Draw `n_rows` of a match's incidences side by side, by default into a new pyplot figure."""
    if len(match.angles) == 0:
        raise ValueError(
            "This match keeps no images, as its lines were read from .csv or .vtp. Save and load "
            'them as ".npz".'
        )
    if not isinstance(n_rows, int | np.integer) or n_rows < 1:
        raise ValueError(f"n_rows is the number of incidences to show; {n_rows!r} was given.")
    # The outermost rows show little.
    margin = int(len(match.angles) >= n_rows + 2)
    rows = np.linspace(margin, len(match.angles) - 1 - margin, n_rows)
    rows = np.unique(np.rint(rows).astype(int))
    height, width = match.measured.shape[1:]
    if figure is None:
        import matplotlib.pyplot as plt

        figure = plt.figure(FigureClass=CellFigure, layout="constrained")
    panel_height = PANEL_INCH * np.clip(height / width, 0.4, 2.0)
    figure.set_size_inches(PANEL_INCH * len(rows) + 0.3, 3 * panel_height + 0.7)
    axes = figure.subplots(3, len(rows), squeeze=False)
    stacks = {"measured": match.measured, "simulated": match.simulated}
    stacks["difference"] = match.difference

    for column, row in zip(axes.T, rows, strict=True):
        images = [gaussian_filter(stack[row], SMOOTHING_PX) for stack in stacks.values()]
        limit = GREY_RANGE * images[0].std()
        for ax, image in zip(column, images, strict=True):
            ax.imshow(image, cmap="gray", vmin=-limit, vmax=limit, interpolation="bilinear")
            ax.set(xticks=[], yticks=[])
            ax.spines[:].set_visible(False)
        column[0].set_title(f"{round(match.angles[row])} mrad".replace("-", "−"), fontsize=10)
    for ax, name in zip(axes[:, 0], stacks, strict=True):
        ax.set_ylabel(name, fontsize=12)
    scale_bar(axes[-1, -1], (height, width), match.step, "nm")
    title = f"The lines explain {match.explained:.0%} of the contrast above the noise"
    figure.suptitle(
        "Too little contrast to judge the lines" if np.isnan(match.explained) else title
    )
    return figure
