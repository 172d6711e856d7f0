"""Where an image is black, saturated or painted over, so that it could not show a line."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.image.sampling import nearest_values

WINDOW_PX = 11  # side of the square in which the grain is measured
TYPICAL_QUANTILE = 0.75  # of the grain of an image, of which much can be blank
MAX_BLANK_GRAIN = 0.15  # relative to the typical grain
ROUNDING = 1e-6  # relative to the values, below which an area is flat
MIN_NOISY_GRAIN = 0.05  # beside the lines, relative to that on them
BESIDE_PX = 20 * np.array([(np.cos(angle), np.sin(angle)) for angle in np.arange(12) * np.pi / 6])


def find_blank_areas(image: np.ndarray, shown: np.ndarray) -> np.ndarray:
    """Return the mask of the areas that lack the noise and the fine texture of the specimen.

    An image that has no grain even beside its `shown` lines, whose positions (n, 2) are given, is
    a simulation without noise. Its even background is not blank.
    """
    detail = np.abs(image - ndimage.uniform_filter(image, 3))
    # The mean of the roots gives little weight to the few pixels of a line or an edge.
    grain = ndimage.uniform_filter(np.sqrt(detail), WINDOW_PX) ** 2
    is_flat = grain <= ROUNDING * np.abs(image).max()
    if is_flat.all():
        return is_flat
    if len(shown):
        beside = nearest_values(grain, shown[:, None] + BESIDE_PX)
        on_lines = np.median(nearest_values(grain, shown))
        if np.quantile(beside, TYPICAL_QUANTILE) < MIN_NOISY_GRAIN * on_lines:
            return np.zeros(image.shape, bool)
    typical = np.quantile(grain[~is_flat], TYPICAL_QUANTILE)
    # Along the rim of a blank area, the window includes some of the specimen.
    return ndimage.maximum_filter(grain < MAX_BLANK_GRAIN * typical, WINDOW_PX // 2)
