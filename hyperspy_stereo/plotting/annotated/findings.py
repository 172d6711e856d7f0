"""Faults, boundaries and the lines that were set aside, drawn on one image of a series."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np
from matplotlib.axes import Axes
from matplotlib.collections import LineCollection
from matplotlib.lines import Line2D
from matplotlib.patches import Polygon

from hyperspy_stereo.lines.series.chosen_area import list_outlines
from hyperspy_stereo.lines.series.findings import ALL_IMAGES, PLURALS, Finding, Kind
from hyperspy_stereo.lines.series.poses import positions_in_scans
from hyperspy_stereo.plotting.style import OKABE_ITO

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

COLOURS = {
    Kind.FAULT_FRINGE: OKABE_ITO["purple"],
    Kind.CURTAIN: OKABE_ITO["sky"],
    Kind.PARTICLE: OKABE_ITO["yellow"],
    Kind.FRINGE: OKABE_ITO["vermilion"],
    Kind.SEAM: OKABE_ITO["blue"],
    Kind.FAULT: OKABE_ITO["green"],
    Kind.BOUNDARY: OKABE_ITO["blue"],
    Kind.CONFIRMED_FAULT: OKABE_ITO["green"],
    Kind.MARKED: OKABE_ITO["orange"],
    Kind.CLASSIFIED: OKABE_ITO["green"],
}
WIDTH_PT = 1.0


def project_findings(network: DislocationNetwork, findings: Sequence[Finding]) -> list[np.ndarray]:
    """Return the positions (n, S, 2) of each finding in all images."""
    if not findings:
        return []
    positions = positions_in_scans(network, np.vstack([each.points for each in findings]))
    return np.split(positions, np.cumsum([len(each.points) for each in findings])[:-1])


def draw_findings(
    ax: Axes, findings: Sequence[Finding], positions: Sequence[np.ndarray], image: int
) -> None:
    """Draw the findings of one image, with the `positions` of `project_findings`."""
    for kind in {each.kind for each in findings}:
        paths = [
            path[:, image]
            for each, path in zip(findings, positions, strict=True)
            if each.kind == kind and each.image in (image, ALL_IMAGES)
        ]
        lines = LineCollection(paths, color=COLOURS[kind], lw=WIDTH_PT, ls=_dashes(kind))
        ax.add_collection(lines, autolim=False)


def draw_chosen_area(ax: Axes, network: DislocationNetwork, image: int) -> None:
    """Draw the polygons that a user has set on one image."""
    for outline in list_outlines(network):
        if outline.image == image:
            polygon = Polygon(outline.vertices, fill=False, ec="white", ls="--", lw=WIDTH_PT)
            ax.add_artist(polygon).set_zorder(3)


def finding_handles(findings: Sequence[Finding]) -> list[Line2D]:
    """Return an entry of a legend for each kind among some findings."""
    return [
        Line2D([], [], color=COLOURS[kind], lw=2 * WIDTH_PT, ls=_dashes(kind), label=PLURALS[kind])
        for kind in sorted({each.kind for each in findings})
    ]


def _dashes(kind: Kind) -> str:
    return "--" if kind.is_sheet else "-"
