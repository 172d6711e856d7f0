"""The argument ``mask`` of ``denoise()``: the pixels that were recorded."""

from __future__ import annotations

import numpy as np
from scipy import ndimage


def mask_of_views(
    mask: np.ndarray,
    shape: tuple[int, ...],
    scan_shape: tuple[int, int] | None,
    transform: np.ndarray | None,
) -> np.ndarray:
    """Return a mask for views of a `shape`; one of their scan follows their `transform`."""
    mask = np.asarray(mask)
    if mask.shape == scan_shape and transform is not None:
        # an interpolated pixel counts as recorded only if all its neighbours are
        swapped = transform[::-1, [1, 0, 2]]
        fraction = ndimage.affine_transform(
            mask.astype(float), swapped[:, :2], swapped[:, 2], shape, order=1, mode="nearest"
        )
        mask = fraction > 0.99
    if mask.shape != shape:
        raise ValueError(
            f"the mask has shape {mask.shape}; it must be that of the images, {shape}"
            + (f", or of the scan, {scan_shape}." if scan_shape else ".")
        )
    if mask.mean() < 0.05:
        raise ValueError(
            f"the mask leaves {mask.mean():.1%} of the pixels, too few to learn from: True is "
            "what was recorded."
        )
    return mask.astype(bool)
