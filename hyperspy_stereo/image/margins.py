"""Blank margins and corners, which shifting, rotating or exporting leaves around an image."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

MIN_RIM_FRACTION = 0.1  # of the outermost pixels that have the value of a margin
MIN_AREA_PX = 24  # of a margin; fewer pixels are equal by chance
MIN_PICTURE_FRACTION = 0.4  # of the image; a square that is rotated by 45 degrees fills half
MAX_EQUAL_FRACTION = 0.5  # pixels of the picture that have the margin's value, over its area
MIN_CONVEXITY = 0.85  # area of the picture over that between its outermost pixels
# The edge of a picture is a step, whereas a particle fades into an empty background.
# Least contrast at the edge over the median one, and the same for what is surrounded on all sides.
MIN_EDGE_CONTRAST, MIN_ISLAND_EDGE_CONTRAST = 0.5, 0.85
MIN_EDGE_STEP = 0.02  # of strong contrast; lines without noise fade into their background by less
EDGE_PX = 2  # over which interpolation mixes margin and picture


def blank_margins(image: np.ndarray) -> np.ndarray:
    """Return the mask of areas of one value, or of NaN, that lie around the picture.

    The even background of a drawing, and a saturated one with objects in it, are no margins.
    """
    rim = _rim(image)
    values, counts = np.unique(rim, return_counts=True)
    fills = values[(counts >= MIN_RIM_FRACTION * len(rim)) | np.isnan(values)]
    is_blank = np.zeros(image.shape, bool)
    for fill in fills:
        is_filled = np.isnan(image) if np.isnan(fill) else image == fill
        margin = _touching_the_rim(is_filled)
        if np.isnan(fill) or _surrounds_a_picture(image, margin, float(fill)):
            is_blank |= margin
    return is_blank


def widened(mask: np.ndarray) -> np.ndarray:
    """Return a mask of margins together with the pixels that they were interpolated into."""
    grown = mask.copy()
    for rows in (grown, grown.T):  # several times faster than SciPy's dilation
        for _ in range(EDGE_PX):
            rows[1:] |= rows[:-1].copy()
            rows[:-1] |= rows[1:].copy()
    return grown


def _rim(image: np.ndarray) -> np.ndarray:
    return np.concatenate([image[0], image[-1], image[:, 0], image[:, -1]])


def _touching_the_rim(mask: np.ndarray) -> np.ndarray:
    """Return the areas of a mask that reach the rim of the image."""
    areas, count = ndimage.label(mask)
    is_kept = np.zeros(count + 1, bool)
    is_kept[_rim(areas)] = True
    is_kept &= np.bincount(areas[mask], minlength=count + 1) >= MIN_AREA_PX
    return is_kept[areas]


def _surrounds_a_picture(image: np.ndarray, margin: np.ndarray, fill: float) -> bool:
    """Return whether what a margin leaves is large, convex, and unlike it up to its edge."""
    in_picture = ~margin
    area = np.count_nonzero(in_picture)
    if not MIN_PICTURE_FRACTION * image.size <= area < image.size:
        return False
    if np.count_nonzero(in_picture & (image == fill)) > MAX_EQUAL_FRACTION * (image.size - area):
        return False
    for rows in (in_picture, in_picture.T):
        spans = rows.shape[1] - rows.argmax(axis=1) - rows[:, ::-1].argmax(axis=1)
        if area < MIN_CONVEXITY * spans[rows.any(axis=1)].sum():
            return False
    edge_contrast = np.abs(image[widened(margin) & in_picture].astype(float) - fill)
    contrast = np.abs(image[::4, ::4][in_picture[::4, ::4]].astype(float) - fill)
    low, median, high = np.nanquantile(contrast, [0.1, 0.5, 0.9])
    is_drawing = low == high
    min_contrast = MIN_ISLAND_EDGE_CONTRAST if _rim(margin).all() else MIN_EDGE_CONTRAST
    # Half of the edge may be the interpolated pixels.
    is_step = np.nanquantile(edge_contrast, 0.75) >= max(
        min_contrast * median, MIN_EDGE_STEP * high
    )
    return bool(is_step and not is_drawing)
