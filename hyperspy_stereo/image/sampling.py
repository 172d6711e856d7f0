"""The values of an image at positions between its pixels."""

from __future__ import annotations

import numpy as np
from numpy.typing import ArrayLike


def nearest_values(image: np.ndarray, xy: np.ndarray) -> np.ndarray:
    """Return the values (...) of the pixels nearest to positions (..., 2), also beyond the edge.

    ``ndimage.map_coordinates`` gives the same with order 0, but costs more for each call.
    """
    height, width = image.shape
    columns = np.minimum(np.maximum(xy[..., 0] + 0.5, 0), width - 1).astype(int)
    rows = np.minimum(np.maximum(xy[..., 1] + 0.5, 0), height - 1).astype(int)
    return image[rows, columns]


def shifted_linearly(image: np.ndarray, shift: ArrayLike) -> np.ndarray:
    """Return an image of floats moved by x and y in px; beyond its edge it goes on as that is.

    ``ndimage.shift`` gives the same with order 1, but is slower.
    """
    for axis, distance in zip((1, 0), np.asarray(shift, float).tolist(), strict=True):
        whole, fraction = divmod(-distance, 1)
        first = np.arange(image.shape[axis]) + int(whole)
        before, after = (image.take(first + step, axis, mode="clip") for step in (0, 1))
        image = before + fraction * (after - before)
    return image


def values_at(image: np.ndarray, positions: np.ndarray) -> np.ndarray:
    """(N,) values of an image at the pixels nearest to positions (N, 2)."""
    x, y = np.clip(np.round(positions).astype(int), 0, np.subtract(image.shape[::-1], 1)).T
    return image[y, x]
