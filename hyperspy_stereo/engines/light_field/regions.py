"""Vacuum and a second grain, by what the U-Net cannot see: it reads local contrast alone."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.light_field.cores import MAX_VACUUM, MIN_REGION_FRACTION

MIN_SEED_FRACTION = 0.01  # of the foil, that the U-Net takes for another grain
MIN_CORE_PX = 150  # area of the cores, by which the first grain is known
# Fractions of the way from the rocking curve of the second grain to that of the first: the median
# scatter within either, and how far a pixel of the second may be.
MAX_SCATTER, MAX_WAY_TO_FIRST = 0.16, 0.25
MIN_VACUUM_BRIGHTNESS = 1.02  # of the disc, relative to that behind the foil


def false_vacuum(vacuum: np.ndarray, brightness: np.ndarray, inside: np.ndarray) -> np.ndarray:
    """Return the parts (H, W) that are taken for vacuum, but are no brighter than the foil.

    Parameters
    ----------
    vacuum : (H, W) ndarray
        Its probability according to the U-Net, to which a featureless foil can look the same.
    brightness : (H, W) ndarray
        Counts in the disc.
    inside : (H, W) bool ndarray
        Within the scan.
    """
    labels, n_parts = ndimage.label(inside & (vacuum > MIN_REGION_FRACTION))
    is_foil = inside & (vacuum < MAX_VACUUM)
    of_foil = np.median(brightness[is_foil]) if is_foil.any() else np.inf
    numbers = np.arange(1, n_parts + 1)
    of_parts = np.array(ndimage.median(brightness, labels, numbers))
    return np.isin(labels, numbers[of_parts < MIN_VACUUM_BRIGHTNESS * of_foil])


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
