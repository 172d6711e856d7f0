"""The values of an image at positions between its pixels."""

from __future__ import annotations

import numpy as np


def nearest_values(image: np.ndarray, xy: np.ndarray) -> np.ndarray:
    """Return the values (...) of the pixels nearest to positions (..., 2), also beyond the edge.

    ``ndimage.map_coordinates`` gives the same with order 0, but costs more for each call.
    """
    height, width = image.shape
    columns = np.minimum(np.maximum(xy[..., 0] + 0.5, 0), width - 1).astype(int)
    rows = np.minimum(np.maximum(xy[..., 1] + 0.5, 0), height - 1).astype(int)
    return image[rows, columns]
