"""The volume of cores along one line, length against depth, with the line drawn on it."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from matplotlib.axes import Axes
from matplotlib.lines import Line2D
from matplotlib.patheffects import withStroke
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.light_field.by_hand.corrections import traces_of
from hyperspy_stereo.engines.light_field.by_hand.drawing import Trace
from hyperspy_stereo.engines.light_field.by_hand.picking import is_in_bounding_box
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.geometry.polyline import arc_length, evenly
from hyperspy_stereo.lines.record.labels import titles_of
from hyperspy_stereo.plotting.style import OKABE_ITO, SELECTED, literal
from hyperspy_stereo.signals.results.network import DislocationNetwork

BEYOND_ENDS_PX = 8  # for which the section goes straight on: the line may continue there
CROSSING_PX = 1.5  # from the line, within which another one crosses it
JUMP_BINS, SLOPE_WINDOW_PX = 1.5, 7  # a step in depth, beyond the median slope around it
GAMMA = 0.5  # of the probabilities, so that a faint rival depth is visible
FACE_MARGIN = 0.15  # of the thickness, shown above and below the foil


def draw_section(
    ax: Axes, cores: ScanCores, lines: DislocationNetwork, number: int, marks_jumps: bool = True
) -> Line2D:
    """Draw the section along the line of an index; return the curve of its depths."""
    traces, labels, units = traces_of(lines), titles_of(lines), lines.units
    trace, step = traces[number], cores.voxel_size
    along = arc_length(trace.points[:, :2])
    path = _prolonged(trace, step)
    margin = 0.0 if trace.is_loop else BEYOND_ENDS_PX * step
    lengths = arc_length(path) - margin
    section = cores.section(path)

    probability = (section.profiles * section.presence[:, None]).T
    half_bin = cores.bin_height / 2
    extent = lengths[0], lengths[-1], cores.depths[-1] + half_bin, cores.depths[0] - half_bin
    darkest = np.quantile(probability.max(axis=0), 0.9) ** GAMMA
    picture = ax.imshow(probability**GAMMA, "gray_r", vmin=0, vmax=max(darkest, 0.4), extent=extent)
    picture.set_interpolation("bilinear")
    faces = cores.faces(path)
    ax.plot(lengths, faces.T, color=OKABE_ITO["blue"], lw=0.9, ls="--")

    depths = trace.points[:, 2]
    band = depths - 2 * trace.sigma, depths + 2 * trace.sigma
    ax.fill_between(along, *band, color=SELECTED, alpha=0.15, lw=0)
    (curve,) = ax.plot(along, depths, color=SELECTED, lw=1.4)
    _mark_crossings(ax, traces, labels, number, along, CROSSING_PX * step)
    for length in depth_jumps(cores, trace) if marks_jumps else ():
        ax.axvline(length, color=OKABE_ITO["vermilion"], lw=1.2, ls=":")
        ax.text(length, 0.98, " jump", transform=ax.get_xaxis_transform(), size=8, va="top")

    top, bottom = min(faces.min(), depths.min()), max(faces.max(), depths.max())
    spare = FACE_MARGIN * (bottom - top)
    ax.set(xlim=(lengths[0], lengths[-1]), ylim=(bottom + spare, top - spare), aspect="auto")
    ax.set_xlabel(
        f"along line {labels[number]} in the image ({literal(units)})", size=9, labelpad=2
    )
    ax.set_ylabel(f"depth z ({literal(units)})", size=9, labelpad=2)
    ax.tick_params(labelsize=8)
    return curve


def depth_jumps(cores: ScanCores, trace: Trace) -> np.ndarray:
    """Return the lengths along a line at which it, or the cores under it, jump in depth."""
    path = evenly(trace.points[:, :2], cores.voxel_size)
    along = arc_length(trace.points[:, :2])
    lengths = np.linspace(0, along[-1], len(path))
    steps = np.diff(np.interp(lengths, along, trace.points[:, 2]))
    unexpected = np.abs(steps - ndimage.median_filter(steps, SLOPE_WINDOW_PX, mode="mirror"))
    own_jumps = np.flatnonzero(unexpected > JUMP_BINS * cores.bin_height) + 1
    points = np.union1d(own_jumps, cores.section(path).jumps())
    # The last pixels of a line that ends on another one show that one's depth.
    points = points[np.minimum(points, len(path) - points) > SLOPE_WINDOW_PX // 2 + 1]
    return lengths[points[np.diff(points, prepend=-SLOPE_WINDOW_PX) >= SLOPE_WINDOW_PX]]


def _prolonged(trace: Trace, step: float) -> np.ndarray:
    """Return a line's path (n, 2) in even steps, continued straight beyond both of its ends."""
    path = evenly(trace.points[:, :2], step)
    if trace.is_loop:
        return path
    beyond = []
    for inwards in (path, path[::-1]):
        direction = inwards[0] - inwards[min(4, len(inwards) - 1)]
        direction = direction / max(np.hypot(*direction), 1e-12)
        beyond.append(inwards[0] + step * np.outer(np.arange(1, BEYOND_ENDS_PX + 1), direction))
    return np.vstack([beyond[0][::-1], path, beyond[1]])


def _mark_crossings(
    ax: Axes,
    traces: Sequence[Trace],
    labels: list[str],
    number: int,
    along: np.ndarray,
    radius: float,
) -> None:
    """Mark, with their numbers, the other lines where they come nearest in the image."""
    own = cKDTree(traces[number].points[:, :2])
    points = np.vstack([trace.points[:, :2] for trace in traces])
    owners = np.repeat(np.arange(len(traces)), [len(trace) for trace in traces])
    is_near = is_in_bounding_box(points, traces[number].points, radius)
    distances, _ = own.query(points[is_near], distance_upper_bound=radius)
    for other in np.setdiff1d(owners[is_near][distances < radius], number):
        trace = traces[other]
        distances, nearest = own.query(trace.points[:, :2])
        near = np.flatnonzero(distances < radius)
        for run in np.split(near, np.flatnonzero(np.diff(near) > 1) + 1):
            point = run[distances[run].argmin()]
            position = along[nearest[point]], trace.points[point, 2]
            ax.plot(*position, "o", mfc=OKABE_ITO["orange"], mec="white", ms=6)
            text = ax.annotate(labels[other], position, (4, 3), textcoords="offset points")
            text.set(size=8, path_effects=[withStroke(linewidth=2, foreground="white")])
