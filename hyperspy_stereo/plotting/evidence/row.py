"""The parts of a row of the evidence: crops, pointers, verdicts, the scale and the arrows of g."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np
from matplotlib import rcParams
from matplotlib.axes import Axes
from matplotlib.collections import PolyCollection
from matplotlib.offsetbox import AnchoredOffsetbox, TextArea, VPacker
from mpl_toolkits.axes_grid1.anchored_artists import AnchoredSizeBar
from scipy.spatial.distance import cdist

from hyperspy_stereo.crystallography.evidence_table.rows import Entry
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.lines.series.names import name_recording
from hyperspy_stereo.lines.series.record import reflection_labels, series_of
from hyperspy_stereo.lines.series.verdicts import DOUBTED, EXTINCT
from hyperspy_stereo.plotting.annotated.lines import arrow_area, g_text
from hyperspy_stereo.plotting.evidence.crops import Crop
from hyperspy_stereo.plotting.scene import nice_length
from hyperspy_stereo.plotting.style import OKABE_ITO

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

FONT_SCALE = 0.75  # of all texts, relative to the font size of the style
G_ARROW_EM = 2.2
POINTER_FRACTIONS = (0.3, 0.75)  # of the length of the shown stretch
POINTER_COLOURS = (OKABE_ITO["orange"], "white")  # in the order of the line's sense
POINTER_GAP_PX = 5.5  # between the core and a tip, which leaves the image of the line free
POINTER_LENGTH = 0.085  # fraction of the side of a crop
N_POINTER_DIRECTIONS = 36
SIDE_PREFERENCE = 0.15  # fraction of its clearance that a pointer gives up to stay on one side
MAX_BAR_FRACTION = 0.45  # of the side of a crop
MUTED = "0.45"


def text_size() -> float:
    """Return the size of the texts around the crops in pt."""
    return FONT_SCALE * rcParams["font.size"]


def draw_heads(axes: Sequence[Axes], network: DislocationNetwork, images: Sequence[int]) -> None:
    """Draw the g and the name of each recording above its axes."""
    azimuths = series_of(network, "plot_evidence").azimuths
    reflections = reflection_labels(network)
    for ax, image in zip(axes, images, strict=True):
        name = name_recording(network, image)
        parts = [
            arrow_area(azimuths[image], G_ARROW_EM * text_size(), rcParams["text.color"]),
            TextArea(g_text(reflections[image]), textprops={"size": 1.1 * text_size()}),
            TextArea(name, textprops={"size": 0.9 * text_size(), "color": MUTED}),
        ]
        head = AnchoredOffsetbox(
            "lower center",
            child=VPacker(children=list(parts), align="center", sep=1),
            pad=0,
            borderpad=0.2,
            frameon=False,
            bbox_to_anchor=(0.5, 1),
            bbox_transform=ax.transAxes,
        )
        ax.add_artist(head).set_clip_on(False)


def draw_crop(ax: Axes, crop: Crop) -> None:
    """Draw a crop, and two pointers beside its line."""
    if not crop.is_empty:
        ax.imshow(
            crop.pixels,
            cmap="gray",
            clim=crop.limits,
            extent=crop.extent,
            origin="upper",
            interpolation="bicubic",
            interpolation_stage="data",
        )
        pointers = PolyCollection(place_pointers(crop), fc=POINTER_COLOURS, ec="black", lw=0.4)
        ax.add_collection(pointers, autolim=False)
    half = crop.side / 2
    ax.set(xlim=(-half, half), ylim=(half, -half), aspect="equal", xticks=[], yticks=[])
    ax.spines[:].set(linewidth=0.4, color=MUTED)


def place_pointers(crop: Crop) -> list[np.ndarray]:
    """Return triangles (3, 2) that point at a line from where they cover least of it."""
    path = evenly(crop.path, crop.step / 2) if np.ptp(crop.path, axis=0).any() else crop.path
    length = POINTER_LENGTH * crop.side
    gap = POINTER_GAP_PX * crop.step
    angles = np.linspace(0, 2 * np.pi, N_POINTER_DIRECTIONS, endpoint=False)
    directions = np.column_stack([np.cos(angles), np.sin(angles)])

    triangles = []
    for fraction in POINTER_FRACTIONS:
        point = round(fraction * (len(path) - 1))
        tangent = path[min(point + 4, len(path) - 1)] - path[max(point - 4, 0)]
        bases = path[point] + (gap + length) * directions
        clearance = cdist(bases, path).min(axis=1) / (gap + length)
        to_the_right = np.sin(angles - np.arctan2(tangent[1], tangent[0]))
        is_inside = np.abs(bases).max(axis=1) < crop.side / 2
        best = np.argmax(clearance + SIDE_PREFERENCE * to_the_right + is_inside / 2)
        tip = path[point] + gap * directions[best]
        across = 0.35 * length * directions[best, ::-1] * (-1, 1)
        triangles.append(np.array([tip, bases[best] + across, bases[best] - across]))
    return triangles


def write_verdict(ax: Axes, entry: Entry) -> None:
    """Write the verdict and g·b below a crop; an extinction is bold."""
    text = entry.verdict.label + entry.marks
    if entry.g_dot_b:
        text += f"\ng·b = {entry.g_dot_b}".replace("-", "−")
    colour = rcParams["text.color"] if entry.verdict.is_judged else MUTED
    ax.set_xlabel(
        text,
        size=text_size(),
        labelpad=2,
        weight="bold" if entry.verdict in EXTINCT else "normal",
        color=OKABE_ITO["vermilion"] if entry.verdict in DOUBTED else colour,
    )


def draw_scale_bar(ax: Axes, units: str) -> None:
    """Draw a scale bar to the left of a crop."""
    side = np.ptp(ax.get_xlim())
    length = nice_length(MAX_BAR_FRACTION * side)
    bar = AnchoredSizeBar(
        ax.transData,
        length,
        f"{length:g} {units}",
        "lower right",
        borderpad=0,
        sep=1.5,
        frameon=False,
        size_vertical=0.012 * side,
        color=rcParams["text.color"],
        label_top=True,
        fontproperties={"size": 0.9 * text_size()},
        bbox_to_anchor=(-0.06, -0.15),
        bbox_transform=ax.transAxes,
    )
    ax.add_artist(bar).set_clip_on(False)
