"""The calibration of a scan in pictures: its disc and band, and its indexed Bragg lines."""

from __future__ import annotations

from typing import TYPE_CHECKING

import matplotlib.pyplot as plt
import numpy as np
from matplotlib.collections import LineCollection

from hyperspy_stereo.crystal.indices import plane_text
from hyperspy_stereo.plotting.overlay import scale_bar, show_image, show_tint
from hyperspy_stereo.plotting.style import KIKUCHI, OKABE_ITO, CellFigure, PaperFigure, plain_style

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure, SubFigure

    from hyperspy_stereo.scan.cleaning.overview import ScanOverview
    from hyperspy_stereo.scan.indexing.picture import IndexedPattern

MIN_DOSE_RANGE = 0.05  # relative, either way: an even dose is not stretched into a pattern
CONTRAST_RANGE = 3.0  # standard deviations of the measured contrast
LABEL_FRACTIONS = (0.0, 1.0, 0.15, 0.85, 0.3, 0.7)  # of a line, at which its label may stand


@plain_style
def calibration_figure(overview: ScanOverview, indexed: IndexedPattern | None) -> Figure:
    """Return a new pyplot figure of a scan's overview, above its indexed pattern if it has one."""
    size = 8.0, 3.4 if indexed is None else 6.4
    figure = plt.figure(figsize=size, FigureClass=CellFigure, layout="constrained")
    if indexed is None:
        draw_overview(figure, overview)
        return figure
    rows = figure.add_gridspec(2, 1, height_ratios=(3.4, 3.0))
    draw_overview(figure.add_subfigure(rows[0]), overview)
    draw_indexed_pattern(figure.add_subfigure(rows[1]), indexed)
    return figure


@plain_style
def first_look_figure(
    overview: ScanOverview, image: np.ndarray, title: str, step: float, units: str
) -> Figure:
    """Return a new pyplot figure of the mean pattern, beside an image of the scan."""
    figure = plt.figure(figsize=(8.0, 4.1), layout="constrained", FigureClass=PaperFigure)
    detector, scan = figure.subplots(1, 2)
    _draw_pattern(detector, overview)
    parts = "disc and Kikuchi band" if len(overview.band_edges) else "disc"
    detector.set_title(f"mean pattern, with {parts}", fontsize=10)
    show_image(scan, image).set_title(title, fontsize=10)
    scan.images[0].set_interpolation("lanczos")
    scale_bar(scan, image.shape, step, units)
    return figure


def _draw_pattern(detector: Axes, overview: ScanOverview) -> None:
    mask = overview.mask.astype(bool)
    show_image(detector, np.where(mask, np.nan, overview.pattern))
    show_tint(detector, "purple", mask.astype(float))
    detector.autoscale(False)
    detector.plot(*overview.rim.T, color=OKABE_ITO["sky"], lw=1.2)
    detector.add_collection(LineCollection(list(overview.band_edges), color=KIKUCHI, lw=1.2))
    detector.set_title("mean pattern", fontsize=10)


def draw_overview(figure: Figure | SubFigure, overview: ScanOverview) -> None:
    """Draw the mean pattern with disc and band, beside the counts in the disc over the scan."""
    detector, scan = figure.subplots(1, 2)
    _draw_pattern(detector, overview)
    deviation = float(np.nanquantile(np.abs(overview.dose - 1), 0.98))
    deviation = min(max(deviation, MIN_DOSE_RANGE), 1.0)
    dose = scan.imshow(overview.dose, cmap="gray", vmin=1 - deviation, vmax=1 + deviation)
    if overview.vacuum.any():
        scan.contour(overview.vacuum, [0.5], colors=OKABE_ITO["green"], linewidths=1)
    scan.set(xticks=[], yticks=[])
    scan.set_title("counts in the disc, over the scan", fontsize=10)
    figure.colorbar(dose, ax=scan, shrink=0.85, extend="both")


def draw_indexed_pattern(figure: Figure | SubFigure, indexed: IndexedPattern) -> None:
    """Draw the pattern under its Bragg lines, and their contrast as measured and as fitted."""
    pattern, measured, fitted = indexed.images
    axes = figure.subplots(1, 3, sharex=True, sharey=True)
    limit = CONTRAST_RANGE * np.nanstd(measured)
    axes[0].imshow(np.sqrt(np.maximum(pattern, 0)), cmap="gray", interpolation="nearest")
    for ax, image in zip(axes[1:], (measured, fitted), strict=True):
        ax.imshow(image, cmap="gray", vmin=-limit, vmax=limit, interpolation="nearest")
    for ax, title in zip(axes, ("Bragg lines", "their contrast, measured", "fitted"), strict=True):
        ax.set_title(title, fontsize=10)
        ax.set_axis_off()
    rows, columns = np.nonzero(np.isfinite(pattern))
    axes[0].set(xlim=(columns.min() - 0.5, columns.max() + 0.5))
    axes[0].set(ylim=(rows.max() + 0.5, rows.min() - 0.5))
    _draw_labelled_lines(axes[0], indexed)


def _draw_labelled_lines(ax: Axes, indexed: IndexedPattern) -> None:
    colours = [KIKUCHI] + [OKABE_ITO["sky"]] * (len(indexed.lines) - 1)
    ax.add_collection(LineCollection(list(indexed.lines), colors=colours, lw=0.7), autolim=False)
    width = abs(np.diff(ax.get_xlim())[0])
    taken = np.zeros((0, 2))
    for (start, end), label, colour in zip(indexed.lines, indexed.labels, colours, strict=False):
        positions = start + np.outer(0.08 + 0.84 * np.array(LABEL_FRACTIONS), end - start)
        # A label is about twice as wide as high.
        distances = np.abs((positions[:, None] - taken) * (0.45, 1)).max(axis=2)
        clearance = distances.min(axis=1, initial=np.inf)
        x, y = positions[np.minimum(clearance, 0.075 * width).argmax()]
        taken = np.vstack([taken, (x, y)])
        text = ax.text(x, y, plane_text(label), color=colour, size=8.5, ha="center", va="center")
        text.set_bbox({"facecolor": "black", "edgecolor": "none", "alpha": 0.75, "pad": 1})
