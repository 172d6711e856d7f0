"""One micrograph with the lines and the area that its density counts."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from matplotlib.artist import Artist
from matplotlib.axes import Axes
from matplotlib.colors import to_rgb
from matplotlib.lines import Line2D
from matplotlib.patches import Patch

from hyperspy_stereo.geometry.ellipses import outline_ellipses
from hyperspy_stereo.lines.projected.picture import Picture
from hyperspy_stereo.plotting.overlay import scale_bar
from hyperspy_stereo.plotting.style import OKABE_ITO

COUNTED, REMOVED, EXCLUDED = (OKABE_ITO[name] for name in ("orange", "purple", "green"))
LOOPS = OKABE_ITO["yellow"]
UNSURE = "white"  # dots on a counted or a removed line
EXCLUDED_OPACITY = 0.35
LINE_WIDTH_PT = 1.1
LEGEND_ENTRY_INCH = 1.0


def tint_excluded(grey: np.ndarray, is_valid: np.ndarray) -> np.ndarray:
    """Return the colours (h, w, 3) of grey levels, with the excluded area in green."""
    levels = np.repeat(np.arange(256.0)[:, None], 3, axis=1)
    tinted = (1 - EXCLUDED_OPACITY) * levels + EXCLUDED_OPACITY * 255 * np.array(to_rgb(EXCLUDED))
    return np.vstack([tinted, levels]).astype(np.uint8)[grey + np.uint16(256) * is_valid]


def join_with_gaps(lines: Sequence[np.ndarray]) -> np.ndarray:
    """Return x and y (2, n) of all lines with NaN between them, which one artist draws quickly."""
    gap = np.full((1, 2), np.nan)
    return np.vstack([gap, *(part for line in lines for part in (line, gap))]).T


def draw_counted_lines(
    ax: Axes,
    picture: Picture | None,
    counted: Sequence[np.ndarray],
    removed: Sequence[np.ndarray],
    unsure: Sequence[np.ndarray],
    units: str,
    loops: np.ndarray,
) -> None:
    """Draw lines and ellipses in their unit on a picture, with a scale bar and a legend."""
    outlines = list(outline_ellipses(loops))
    pixel = 1.0
    if picture is not None:
        pixel = picture.pixel_size
        counted, removed, unsure, outlines = map(
            picture.to_pixels, (counted, removed, unsure, outlines)
        )
    handles: list[Artist] = []
    kinds = (counted, COUNTED, "counted"), (removed, REMOVED, "removed"), (outlines, LOOPS, "loops")
    for lines, colour, label in kinds:
        if lines:
            x, y = join_with_gaps(lines)
            ax.plot(x, y, color=colour, lw=LINE_WIDTH_PT, solid_capstyle="round", gid=label)
            handles.append(Line2D([], [], color=colour, lw=2, label=label))
    if unsure:
        x, y = join_with_gaps(unsure)
        ax.plot(x, y, ":", color=UNSURE, lw=LINE_WIDTH_PT, gid="unsure")
        handles.append(Line2D([], [], ls=":", color=UNSURE, gapcolor=COUNTED, lw=2, label="unsure"))
    if picture is None:
        ax.set_aspect("equal")
        ax.invert_yaxis()
    else:
        height, width = picture.binning * np.array(picture.grey.shape)
        extent = (-0.5, width - 0.5, height - 0.5, -0.5)
        ax.imshow(tint_excluded(picture.grey, picture.is_valid), extent=extent, origin="upper")
        ax.set(xlim=extent[:2], ylim=extent[2:])
        if not picture.is_valid.all():
            handles.append(Patch(color=EXCLUDED, alpha=0.5, lw=0, label="excluded area"))
    scale_bar(ax, (np.ptp(ax.get_ylim()), np.ptp(ax.get_xlim())), pixel, units)
    if handles:
        width_inch = ax.get_window_extent().width / ax.figure.dpi
        ax.legend(
            handles=handles,
            ncols=len(handles) if width_inch > len(handles) * LEGEND_ENTRY_INCH else 2,
            frameon=False,
            loc="upper center",
            bbox_to_anchor=(0.5, 0),
            borderaxespad=0.2,
        )
