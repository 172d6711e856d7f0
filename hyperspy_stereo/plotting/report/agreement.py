"""The figure of the check by tilting: the depths of the network against those by the tilt."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

import matplotlib.pyplot as plt
import numpy as np
from matplotlib.axes import Axes
from scipy.spatial import cKDTree

from hyperspy_stereo.crystal.indices import plane_text
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.series.agreement import VERDICTS, Agreement
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.plotting.annotated.labels import LineLabels
from hyperspy_stereo.plotting.report.prediction import plot_prediction
from hyperspy_stereo.plotting.scene import LINE_COLOURS
from hyperspy_stereo.plotting.style import PaperFigure

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

FIGURE_INCH = (4.6, 4.6)
MARKERS = "os^Dv"
MIN_LIMIT_NM, MARGIN = 20.0, 1.12  # of the axes
MAX_NUMBERS, MIN_OUTLIERS = 6, 3  # lines that are numbered, and the points that each needs
SAME_LINE_NM = 6.0
MANY_POINTS = 600  # from which the markers shrink


def plot_agreement(network: DislocationNetwork, ax: Axes | None = None) -> Axes:
    """See `DislocationNetwork.plot_agreement`."""
    if kind_of(network).check == "prediction":
        return plot_prediction(network, ax)
    agreement = series_of(network, "plot_agreement").agreement
    if agreement is None:
        raise ValueError(
            "These lines were saved by version 0.4, which did not keep the depths of the single "
            "scans. Call reconstruct_series() again."
        )
    if ax is None:
        ax = plt.figure(
            figsize=FIGURE_INCH, layout="constrained", FigureClass=PaperFigure
        ).add_subplot()
    depths = agreement._compared
    limits = MARGIN * np.abs([depths.by_scan, depths.by_tilt]).max(initial=MIN_LIMIT_NM)
    limits = np.array([-limits, limits])
    shrinking = (MANY_POINTS / max(len(depths.scan), MANY_POINTS)) ** 0.4
    for number, g in enumerate(SeriesMetadata(network).g):
        is_of_scan = depths.scan == number
        ax.plot(
            depths.by_tilt[is_of_scan],
            depths.by_scan[is_of_scan],
            MARKERS[number % len(MARKERS)],
            color=LINE_COLOURS[number % len(LINE_COLOURS)],
            markersize=0.32 * plt.rcParams["font.size"] * shrinking,
            markeredgewidth=0,
            alpha=0.7,
            label=f"scan {number + 1}, $\\mathbf{{g}}$ = {plane_text(g)}",
        )
    ax.plot(limits, limits, color="0.45", lw=0.8, zorder=1)
    if len(depths.scan):
        width, label = 2 * np.median(depths._sigma), "equal, ± 2 σ (median)"
        ax.fill_between(limits, limits - width, limits + width, fc="0.5", alpha=0.15, label=label)
    ax.set(xlim=tuple(limits), ylim=tuple(limits), aspect="equal")
    judged = "from one scan" if agreement.by_fit is None else "of the network"
    ax.set(xlabel="depth by tilting (nm)", ylabel=f"depth {judged} (nm)")
    ax.spines[["top", "right"]].set_visible(False)
    ax.text(0.03, 0.98, _describe(agreement), transform=ax.transAxes, va="top", linespacing=1.4)
    ax.legend(loc="lower right", frameon=False, fontsize="small", markerscale=1.6 / shrinking)
    _number_outliers(ax, network, depths)
    return ax


def _number_outliers(ax: Axes, network: DislocationNetwork, depths: Agreement) -> None:
    """Write the numbers of the lines with the most points beyond two sigma."""
    series, labels = series_of(network, "plot_agreement"), labels_of(network)
    outliers = defaultdict(list)
    is_outlier = np.abs(depths.by_scan - depths.by_tilt) > 2 * depths._sigma
    for scan, step in enumerate(series.steps):
        chosen = np.flatnonzero(is_outlier & (depths.scan == scan))
        distances, nearest = cKDTree(step * series.positions[:, scan]).query(
            depths.positions[chosen]
        )
        is_on_line = distances < SAME_LINE_NM
        for point, line in zip(
            chosen[is_on_line], network.line_index[nearest[is_on_line]], strict=True
        ):
            outliers[labels[line]].append((depths.by_tilt[point], depths.by_scan[point]))
    worst = sorted(outliers, key=lambda label: -len(outliers[label]))[:MAX_NUMBERS]
    worst = [label for label in worst if len(outliers[label]) >= MIN_OUTLIERS]
    middles = [np.array([outliers[label][len(outliers[label]) // 2]]) for label in worst]
    LineLabels(ax, middles, list(map(str, worst)), 0.8 * plt.rcParams["font.size"], list(ax.texts))


def _describe(agreement: Agreement) -> str:
    if np.isnan(agreement.slope):
        return "too few common lines\nat different depths"
    return (
        f"slope {agreement.slope:.2f} ± {agreement.slope_error:.2f}\n"
        f"{agreement.within_two_sigma:.0%} within 2 σ\n"
        f"{agreement.n_lines} lines: {VERDICTS[agreement.passed].lower()}"
    )
