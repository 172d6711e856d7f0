"""One micrograph with the lines and the area that its density counts."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from matplotlib.artist import Artist
from matplotlib.axes import Axes
from matplotlib.colors import to_rgb
from matplotlib.lines import Line2D
from matplotlib.patches import Patch

from hyperspy_stereo.lines.detection.area.valid_area import fill_missing
from hyperspy_stereo.neural.tiles import binned
from hyperspy_stereo.plotting.overlay import scale_bar, stretch
from hyperspy_stereo.plotting.style import OKABE_ITO

COUNTED, REMOVED, EXCLUDED = (OKABE_ITO[name] for name in ("orange", "purple", "green"))
UNSURE = "white"  # dots on a counted or a removed line
EXCLUDED_OPACITY = 0.35
MAX_PICTURE_PX = 1400  # along a side, beyond which the picture of a result is binned
LINE_WIDTH_PT = 1.1
LEGEND_ENTRY_INCH = 1.0
MIN_SAME_CORRELATION = 0.97  # of two parts of one image, each with its own stretch of contrast


class Picture(NamedTuple):
    """A micrograph as a result keeps it.

    Attributes
    ----------
    grey : (h, w) uint8 ndarray
        The image with its contrast stretched.
    is_valid : (h, w) bool ndarray
        The area that counts.
    binning : int
        Pixels of the given image along the side of one of these.
    pixel_size : float
        Size of a pixel of the given image, in the unit of the lines.
    origin, signs : (float, float)
        x and y of the first pixel, and whether they rise (1) or fall (-1) from it.
    """

    grey: np.ndarray
    is_valid: np.ndarray
    binning: int
    pixel_size: float
    origin: tuple[float, float] = (0.0, 0.0)
    signs: tuple[float, float] = (1.0, 1.0)

    @classmethod
    def of_image(cls, image: np.ndarray, is_valid: np.ndarray, pixel_size: float) -> Picture:
        """Return the picture of an image and of its valid area."""
        binning = -(-max(image.shape) // MAX_PICTURE_PX)
        grey = to_grey_levels(binned(fill_missing(image), binning))
        return cls(grey, is_valid[::binning, ::binning], binning, pixel_size)

    def to_positions(self, lines: Sequence[np.ndarray]) -> list[np.ndarray]:
        """Return lines (n, 2) in px of the given image as positions on its axes."""
        step = self.pixel_size * np.array(self.signs)
        return [line * step + self.origin for line in lines]

    def to_pixels(self, lines: Sequence[np.ndarray]) -> list[np.ndarray]:
        """Undo `to_positions`."""
        step = self.pixel_size * np.array(self.signs)
        return [(line - self.origin) / step for line in lines]

    def measure_shared_fraction(self, other: Picture) -> float:
        """Return the fraction of the smaller valid area that both have from the same image."""
        step = self.binning * self.pixel_size
        if not np.isclose(step, other.binning * other.pixel_size) or self.signs != other.signs:
            return 0.0
        shift = np.rint(np.subtract(other.origin, self.origin) * self.signs / step)
        shift = shift[::-1].astype(int)
        first = np.maximum(shift, 0)
        last = np.maximum(np.minimum(self.grey.shape, shift + other.grey.shape), first)
        own, theirs = (tuple(map(slice, first - each, last - each)) for each in (0, shift))
        is_shared = self.is_valid[own] & other.is_valid[theirs]
        greys = self.grey[own][is_shared], other.grey[theirs][is_shared]
        if not is_shared.any() or min(map(np.ptp, greys)) == 0:
            return 0.0
        is_same = np.corrcoef(greys)[0, 1] > MIN_SAME_CORRELATION
        return float(is_same * is_shared.sum() / min(self.is_valid.sum(), other.is_valid.sum()))


def to_grey_levels(image: np.ndarray) -> np.ndarray:
    """Return a finite image with its contrast stretched, as bytes."""
    return np.rint(255 * stretch(image)).astype(np.uint8)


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
) -> None:
    """Draw lines in their unit on a picture, with a scale bar, and a legend below the axes."""
    pixel = 1.0
    if picture is not None:
        pixel = picture.pixel_size
        counted, removed, unsure = map(picture.to_pixels, (counted, removed, unsure))
    handles: list[Artist] = []
    for lines, colour, label in ((counted, COUNTED, "counted"), (removed, REMOVED, "removed")):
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
