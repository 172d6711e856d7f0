"""A median filter for small squares that gives SciPy's values by vectorised sorting."""

from __future__ import annotations

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view

STRIP_VALUES = 2**17  # that are sorted at a time, so that they stay in the processor's cache


def median_of_squares(image: np.ndarray, side: int) -> np.ndarray:
    """Return the median of the square around each pixel; the image goes on as its edge is.

    The `side` is odd, and the image has no NaN.
    """
    padded = np.pad(image, side // 2, mode="edge")
    if side == 3:
        return _median_of_nine(padded)
    squares = sliding_window_view(padded, (side, side))
    medians = np.empty_like(image)
    n_rows = max(STRIP_VALUES // (image.shape[1] * side**2), 1)
    for first in range(0, len(image), n_rows):
        strip = squares[first : first + n_rows]
        values = np.sort(strip.reshape(*strip.shape[:2], -1))  # faster than a partition
        medians[first : first + n_rows] = values[..., side**2 // 2]
    return medians


def _median_of_nine(padded: np.ndarray) -> np.ndarray:
    """Take the median of three sorted columns from their lows, their middles and their highs."""
    rows = padded[:-2], padded[1:-1], padded[2:]
    lows, middles, highs = (
        (image[:, :-2], image[:, 1:-1], image[:, 2:])
        for image in (np.min(rows, axis=0), _median_of_three(*rows), np.max(rows, axis=0))
    )
    return _median_of_three(np.max(lows, axis=0), _median_of_three(*middles), np.min(highs, axis=0))


def _median_of_three(a: np.ndarray, b: np.ndarray, c: np.ndarray) -> np.ndarray:
    return np.maximum(np.minimum(a, b), np.minimum(np.maximum(a, b), c))
