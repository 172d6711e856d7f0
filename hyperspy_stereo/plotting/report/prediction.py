"""The figure of the check by prediction: a left-out image, and the distances in all images."""

from __future__ import annotations

from typing import TYPE_CHECKING

import matplotlib.pyplot as plt
import numpy as np
from matplotlib.axes import Axes
from matplotlib.collections import LineCollection
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.patheffects import withStroke

from hyperspy_stereo.crystal.indices import plane_text
from hyperspy_stereo.lines.series.agreement import VERDICTS
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.names import image_number
from hyperspy_stereo.lines.series.prediction import (
    Prediction,
    describe_prediction,
    distances_from_seen,
)
from hyperspy_stereo.lines.series.record import Series, series_of
from hyperspy_stereo.plotting.annotated.colouring import line_scale
from hyperspy_stereo.plotting.overlay import show_series_image
from hyperspy_stereo.plotting.style import OKABE_ITO, PaperFigure

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

FIGURE_INCH, CHART_INCH = (8.6, 4.3), (4.6, 4.0)
PREDICTED, FLAT = OKABE_ITO["orange"], OKABE_ITO["sky"]
BAR_WIDTH = 0.38  # of the distance between two images
HEADROOM = 1.25  # of the chart above its highest whisker, for the legend
MAX_LABELS, MAX_ROOMY_LABELS = 10, 6  # of images under the chart


def plot_prediction(
    network: DislocationNetwork, ax: Axes | None = None, figure: Figure | None = None
) -> Axes:
    """See `DislocationNetwork.plot_agreement`; without `ax` it draws into a `figure`, if given."""
    series = series_of(network, "plot_agreement")
    prediction = series.prediction
    if prediction is None or np.isnan(prediction.distances).all():
        reason = "not made" if prediction is None else describe_prediction(prediction)
        raise ValueError(
            f"The cross-validation has no distances to draw ({reason}). Look at plot_scans() "
            "instead."
        )
    numbers = [image_number(network, index) for index in range(len(series.steps))]
    if ax is None:
        size = FIGURE_INCH if series.images else CHART_INCH
        figure = figure or plt.figure(figsize=size, layout="constrained", FigureClass=PaperFigure)
        if series.images:
            image_ax, ax = figure.subplots(1, 2)
            _draw_worst_image(image_ax, series, prediction, numbers)
        else:
            ax = figure.add_subplot()
    _draw_distances(ax, prediction, list(SeriesMetadata(network).g), numbers)
    return ax


def _draw_worst_image(ax: Axes, series: Series, prediction: Prediction, numbers: list[int]) -> None:
    """Draw the predicted lines and those of the flat network on the image that fits least."""
    index = prediction.worst_image
    assert index is not None
    # Without the slow changes of brightness, the lines are far easier to see.
    contrast = series.matches[index].measured[0] if series.matches else None
    show_series_image(ax, series, index, image=contrast)
    ax.set_autoscale_on(False)
    ax.set_title(f"image {numbers[index]}, the worst, left out of the fit", fontsize="medium")

    points = np.flatnonzero(prediction.image == index)
    stretches = np.split(points, np.flatnonzero(np.diff(prediction.line[points])) + 1)
    scale = line_scale(2 * len(stretches))
    rim = [withStroke(linewidth=1.9 * scale, foreground="0.15")]
    for positions, colour in ((prediction.flat, FLAT), (prediction.predicted, PREDICTED)):
        paths = [positions[stretch] for stretch in stretches]
        lines = LineCollection(
            paths, color=colour, lw=1.2 * scale, capstyle="round", path_effects=rim
        )
        ax.add_collection(lines, autolim=False)
    ax.legend(
        [Line2D([], [], color=colour, lw=1.3, path_effects=rim) for colour in (PREDICTED, FLAT)],
        ["predicted by the others", "flat network"],
        loc="upper center",
        bbox_to_anchor=(0.5, 0),
        ncols=2,
        frameon=False,
        fontsize="small",
    )


def _draw_distances(ax: Axes, prediction: Prediction, g: list[str], numbers: list[int]) -> None:
    """Draw two bars for each image: the median distances, with their quartiles as whiskers."""
    judged = np.flatnonzero(np.isfinite(prediction.distances))
    highest = 0.0
    for side, positions, colour, name in (
        (-1, prediction.predicted, PREDICTED, "prediction"),
        (1, prediction.flat, FLAT, "flat network"),
    ):
        distances = distances_from_seen(prediction, positions)
        by_image = [distances[prediction.image == index] for index in judged]
        low, median, high = np.transpose([np.percentile(each, [25, 50, 75]) for each in by_image])
        ax.bar(
            judged + side * BAR_WIDTH / 2,
            median,
            BAR_WIDTH,
            yerr=[median - low, high - median],
            color=colour,
            error_kw={"ecolor": "0.35", "lw": 0.8},
            label=f"{name}: {np.median(distances):.1f} nm",
        )
        highest = max(highest, high.max())
    for index in np.flatnonzero(np.isnan(prediction.distances)).tolist():
        ax.text(index, 0, " too few lines", rotation=90, ha="center", va="bottom", color="0.45")
    labels = [f"{number}\n{plane_text(label)}" for number, label in zip(numbers, g, strict=True)]
    stride = -(-len(g) // MAX_LABELS)
    size = "medium" if len(g) <= MAX_ROOMY_LABELS else "x-small"
    ax.set_xticks(range(0, len(g), stride), labels[::stride], fontsize=size)
    ax.set(xlim=(-0.6, len(g) - 0.4), ylim=(0, HEADROOM * highest or 1))
    ax.set(xlabel="left-out image and its $\\mathbf{g}$", ylabel="distance of the seen lines (nm)")
    verdict = VERDICTS[prediction.passed]
    if prediction.is_mirrored:  # the distances cannot show that
        verdict += ",\nthe indices fit the mirror image"
    ax.set_title(f"cross-validation: {verdict}", fontsize="medium")
    ax.spines[["top", "right"]].set_visible(False)
    ax.legend(
        loc="upper center",
        ncols=2,
        frameon=False,
        fontsize="small",
        columnspacing=1.0,
        handlelength=1.0,
    )
