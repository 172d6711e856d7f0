"""The measured views of a scan next to those that its refined lines give."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np
from scipy.ndimage import gaussian_filter

from hyperspy_stereo.crystal.indices import plane_text
from hyperspy_stereo.plotting.overlay import scale_bar
from hyperspy_stereo.plotting.style import CellFigure, plain_style

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

    from hyperspy_stereo.lines.contrast_match import Match

STACKS = ("measured", "simulated", "difference")
PANEL_INCH, SINGLE_PANEL_INCH = 2.1, 2.8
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
    evenly_spaced = np.linspace(margin, len(match.angles) - 1 - margin, n_rows)
    rows = np.unique(np.rint(evenly_spaced).astype(int))
    if figure is None:
        import matplotlib.pyplot as plt

        figure = plt.figure(FigureClass=CellFigure, layout="constrained")
    if len(match.angles) == 1:  # of an image
        axes = _draw_rows(figure, [match], SINGLE_PANEL_INCH)
    else:
        axes = _draw_columns(figure, [(match, row) for row in rows])
        for ax, row in zip(axes[0], rows, strict=True):
            ax.set_title(f"{round(match.angles[row])} mrad".replace("-", "−"), fontsize=10)
    scale_bar(axes[-1, -1], match.measured.shape[1:], match.step, "nm")
    title = f"The lines explain {match.explained:.0%} of the contrast above the noise"
    figure.suptitle(
        "Too little contrast to judge the lines" if np.isnan(match.explained) else title
    )
    return figure


def draw_series_matches(figure: Figure, matches: Sequence[Match], g: Sequence[str]) -> None:
    """Draw a column for each scan of a series, at the incidence with the strongest contrast."""
    rows = [int(match.simulated.var(axis=(1, 2)).argmax()) for match in matches]
    axes = _draw_columns(figure, list(zip(matches, rows, strict=True)))
    for column, match, label in zip(axes.T, matches, g, strict=True):
        explained = "" if np.isnan(match.explained) else f": {match.explained:.0%}"
        column[0].set_title(f"$\\mathbf{{g}}$ = {plane_text(label)}{explained}", fontsize=11)
        scale_bar(column[-1], match.measured.shape[1:], match.step, "nm")


def draw_image_matches(
    figure: Figure, matches: Sequence[Match], g: Sequence[str], numbers: Sequence[int]
) -> None:
    """Draw a row for each image of a series."""
    axes = _draw_rows(figure, matches, PANEL_INCH)
    for row, match, label, number in zip(axes, matches, g, numbers, strict=True):
        explained = "" if np.isnan(match.explained) else f": {match.explained:.0%}"
        name = f"image {number}{explained}\n$\\mathbf{{g}}$ = {plane_text(label)}"
        row[0].set_ylabel(name, fontsize=9)  # the row of a wide image is low
        scale_bar(row[-1], match.measured.shape[1:], match.step, "nm")


def _draw_rows(figure: Figure, matches: Sequence[Match], panel_inch: float) -> np.ndarray:
    """Draw the three `STACKS` of some matches of one incidence side by side; return the axes."""
    aspects = np.clip([np.divide(*match.measured.shape[1:]) for match in matches], 0.4, 2.0)
    figure.set_size_inches(len(STACKS) * panel_inch + 0.3, panel_inch * aspects.sum() + 0.6)
    axes = figure.subplots(len(matches), len(STACKS), squeeze=False, height_ratios=aspects)
    for row, match in zip(axes, matches, strict=True):
        _draw_stacks(row, match, 0)
    for ax, name in zip(axes[0], STACKS, strict=True):
        ax.set_title(name, fontsize=11)
    return axes


def _draw_columns(figure: Figure, columns: Sequence[tuple[Match, int]]) -> np.ndarray:
    """Draw the three `STACKS` of some matches at one incidence each; return the axes."""
    height, width = columns[0][0].measured.shape[1:]
    panel_height = PANEL_INCH * np.clip(height / width, 0.4, 2.0)
    figure.set_size_inches(PANEL_INCH * len(columns) + 0.3, 3 * panel_height + 0.7)
    axes = figure.subplots(len(STACKS), len(columns), squeeze=False)
    for column, (match, row) in zip(axes.T, columns, strict=True):
        _draw_stacks(column, match, row)
    for ax, name in zip(axes[:, 0], STACKS, strict=True):
        ax.set_ylabel(name, fontsize=12)
    return axes


def _draw_stacks(axes: Sequence[Axes], match: Match, row: int) -> None:
    """Draw the three `STACKS` of a match at one incidence, on one grey scale."""
    images = [gaussian_filter(getattr(match, name)[row], SMOOTHING_PX) for name in STACKS]
    limit = GREY_RANGE * images[0].std()
    for ax, image in zip(axes, images, strict=True):
        ax.imshow(image, cmap="gray", vmin=-limit, vmax=limit, interpolation="bilinear")
        ax.set(xticks=[], yticks=[])
        ax.spines[:].set_visible(False)
