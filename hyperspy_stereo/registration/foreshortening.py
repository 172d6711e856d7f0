"""Foreshortening of tilted views, and its removal.

A tilted specimen is foreshortened across the tilt axis by the cosine of the tilt. Two opposite
tilts are foreshortened equally. With three, a feature in the middle view does not lie halfway
between its positions in the others, so no single disparity describes it.
"""

from __future__ import annotations

import numpy as np
from numpy.typing import ArrayLike
from scipy import ndimage

from hyperspy_stereo.geometry.views import projection_matrices


def foreshortening(incidence: ArrayLike, shape: tuple[int, int]) -> float:
    """Disagreement between the views at the edge of the frame that foreshortening causes, px."""
    shorten = _shortening(incidence)
    edge = (np.array(shape[::-1]) - 1) / 2
    return float(np.abs((shorten - shorten[0]) @ edge).max())


def stretched(views: ArrayLike, incidence: ArrayLike) -> np.ndarray:
    """Stretch tilted views about the middle of the frame until the foreshortening is gone."""
    views = np.asarray(views)
    middle = (np.array(views.shape[1:]) - 1) / 2
    order = 0 if views.dtype == bool else 1
    result = np.empty_like(views)
    for view, shorten, out in zip(views, _shortening(incidence), result, strict=True):
        rows_first = shorten[::-1, ::-1]
        offset = middle - rows_first @ middle
        ndimage.affine_transform(view, rows_first, offset, output=out, order=order, mode="nearest")
    return result


def _shortening(incidence: ArrayLike) -> np.ndarray:
    """(V, 2, 2): offset from the tilt axis in the level specimen -> in the view."""
    return projection_matrices(incidence, "tilt")[0][:, :, :2]
