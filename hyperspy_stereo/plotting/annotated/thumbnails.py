"""The small pictures with which signals and results show themselves in a notebook."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

import numpy as np
from matplotlib.collections import LineCollection

from hyperspy_stereo.plotting.overlay import show_image, show_tint
from hyperspy_stereo.plotting.renderers.meshes import segments
from hyperspy_stereo.plotting.style import colour_limits, new_figure, plain_style, png_of

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

PANEL_INCH, FONT_SIZE = 1.8, 8
MAX_SIDE_PX = 256  # of an image that is drawn; a larger one is sampled


def sample_image(image: np.ndarray) -> np.ndarray:
    """Return as many pixels of images (..., H, W) as a thumbnail can show."""
    stride = -(-max(image.shape[-2:]) // MAX_SIDE_PX)
    return image[..., ::stride, ::stride]


@plain_style
def draw_images(images: Mapping[str, np.ndarray], lines: np.ndarray | None = None) -> bytes:
    """Return images side by side under their titles as a PNG, with a mask of `lines` on each."""
    figure = new_figure(PANEL_INCH * len(images), PANEL_INCH + 0.15, layout="constrained")
    axes = figure.subplots(1, len(images), squeeze=False)[0]
    for number, (ax, (title, image)) in enumerate(zip(axes, images.items(), strict=True)):
        shown = image if np.isfinite(image).any() else np.zeros(image.shape)
        show_image(ax, shown).set_title(title, fontsize=FONT_SIZE, pad=3)
        if lines is not None:
            show_tint(ax, "orange", 0.9 * lines[number])
    return png_of(figure)


@plain_style
def draw_lines(network: DislocationNetwork) -> bytes:
    """Return a PNG of some lines from above and, if they have depths, from the side."""
    points = network.points_in_scan * network.pixel_size
    pieces = segments(points, network.line_index)
    limits = colour_limits(points[:, 2], 0.01)
    panels = {"from above": 1, "from the side": 2} if limits[1] > limits[0] else {"lines": 1}
    figure = new_figure(2.3, 0.7 + 1.3 * len(panels), layout="constrained")
    extents = np.ptp(points, axis=0).clip(min=1e-9)
    heights = [np.clip(extents[axis] / extents[0], 0.3, 1.5) for axis in panels.values()]
    axes = figure.subplots(len(panels), squeeze=False, height_ratios=heights)[:, 0]
    for ax, (title, vertical) in zip(axes, panels.items(), strict=True):
        drawn = LineCollection(list(pieces[..., [0, vertical]]), linewidths=1, clim=limits)
        drawn.set_array(pieces[..., 2].mean(axis=1))
        ax.add_collection(drawn)
        ax.autoscale()  # the limits only grow to equal scales, so that no line is cut off
        ax.invert_yaxis()
        ax.set_aspect("equal", "datalim")
        ax.set_title(title, fontsize=FONT_SIZE, pad=3)
        ax.set_ylabel(f"{'y' if vertical == 1 else 'depth'} ({network.units})", fontsize=FONT_SIZE)
        ax.tick_params(labelsize=FONT_SIZE - 1, length=2)
    axes[-1].set_xlabel(f"x ({network.units})", fontsize=FONT_SIZE)
    return png_of(figure)
