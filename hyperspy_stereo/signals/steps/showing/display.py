"""What widgets need of a stack of views to show it."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

if TYPE_CHECKING:
    from hyperspy_stereo.signals.view_stack import ViewStack


def displayed_views(
    stack: ViewStack, images: np.ndarray | None = None, both_eyes: bool = False
) -> np.ndarray:
    """Return the views (V, H, W), or `images` on their grid, with NaN outside the scan.

    With `both_eyes` only the outermost left and right ones are returned, (2, H, W).
    """
    images = stack._views_array() if images is None else images
    if both_eyes:
        images = stack._for_both_eyes(images)
    return stack._shown(np.asarray(images))


def pixel_scale(stack: ViewStack) -> tuple[float, str]:
    """Return the size of a pixel and its unit, for a scale bar."""
    return stack._image_axes()
