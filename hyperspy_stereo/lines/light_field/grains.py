"""The whole of a second grain, of which the U-Net knows only what lies near the first one."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

MIN_SEED_FRACTION = 0.01  # of the foil, that the U-Net takes for another grain
MIN_CORE_PX = 150  # area of the cores, by which the first grain is known
# Fractions of the way from the rocking curve of the second grain to that of the first: the median
# scatter within either, and how far a pixel of the second may be.
MAX_SCATTER, MAX_WAY_TO_FIRST = 0.16, 0.25


def whole_other_grain(
    levels: np.ndarray, other_grain: np.ndarray, is_foil: np.ndarray, has_core: np.ndarray
) -> np.ndarray:
    """Return where (H, W) the rocking curve goes on as in the pixels that are `other_grain`.

    Parameters
    ----------
    levels : (R, H, W) ndarray
        The local rocking curve of a `LightField`.
    other_grain, is_foil, has_core : (H, W) bool ndarray
        What the U-Net says of each pixel.
    """
    seeds, in_first = other_grain & is_foil, has_core & is_foil & ~other_grain
    if seeds.sum() <= MIN_SEED_FRACTION * is_foil.sum() or in_first.sum() < MIN_CORE_PX:
        return np.zeros_like(seeds)
    second, first = (np.median(levels[:, pixels], axis=1) for pixels in (seeds, in_first))
    difference = first - second
    way = np.tensordot(difference, levels - second[:, None, None], 1)
    way /= difference @ difference + 1e-12
    scatter = max(np.median(np.abs(way[seeds])), np.median(np.abs(way[in_first] - 1)))
    is_alike = is_foil & (way < MAX_WAY_TO_FIRST) & (scatter < MAX_SCATTER)
    return ndimage.binary_propagation(seeds & is_alike, mask=is_alike)
