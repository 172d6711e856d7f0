"""The parts of a scan in which no lines were looked for, marked on its image."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
from scipy import ndimage

if TYPE_CHECKING:
    from matplotlib.axes import Axes

    from hyperspy_stereo.lines.record.field_map import FieldMap

COLOUR, OPACITY = "#4878a8", 0.35
MIN_LABEL_RADIUS = 0.04  # of the image's side; a smaller part has no room for its name
WEDGE_SIGMA_PX = 8.0  # changes of brightness that are slower than this are those of the thickness


def without_wedge(image: np.ndarray, vacuum: np.ndarray) -> np.ndarray:
    """Level an image that brightens towards the `vacuum`, which would leave its lines no grey.

    The vacuum itself is NaN.
    """
    is_foil = np.isfinite(image) & ~vacuum
    weights = ndimage.gaussian_filter(1.0 * is_foil, WEDGE_SIGMA_PX) + 1e-9
    background = ndimage.gaussian_filter(np.where(is_foil, image, 0), WEDGE_SIGMA_PX) / weights
    return np.where(vacuum, np.nan, image - background)


def show_left_out(ax: Axes, field_map: FieldMap) -> None:
    """Tint and name vacuum and other grains, on axes in px of the scan."""
    limits = {"xlim": ax.get_xlim(), "ylim": ax.get_ylim()}
    for name, region in (("vacuum", field_map.vacuum), ("second grain", field_map.other_grain)):
        if not region.any():
            continue
        # With a border, the tint reaches the edge of the outermost pixels.
        outline = ndimage.gaussian_filter(np.pad(1.0 * region, 1, mode="edge"), 1.0)
        y, x = (np.arange(size) - 1 for size in outline.shape)
        ax.contourf(x, y, outline, levels=[0.5, 2], colors=COLOUR, alpha=OPACITY, zorder=1)
        room = ndimage.distance_transform_edt(np.pad(region, 1))[1:-1, 1:-1]
        if room.max() > MIN_LABEL_RADIUS * max(region.shape):
            row, column = np.argwhere(room == room.max())[0]
            text = f"{name}\n(left out)"
            box = {"facecolor": "white", "alpha": 0.7, "linewidth": 0, "pad": 1.5}
            ax.text(
                column, row, text, ha="center", va="center", size="small", bbox=box, clip_on=True
            )
    ax.set(**limits)
