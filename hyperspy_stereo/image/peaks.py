"""Local maxima, as scikit-image finds them; its time grows with the square of their number."""

from __future__ import annotations

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree


def find_peaks(image: np.ndarray, distance: int, threshold: float, border: int = 0) -> np.ndarray:
    """Return row and column (n, 2) of the pixels that are highest within `distance`, highest first.

    Those up to `threshold`, and those in a `border` of so many px, are left out.
    """
    is_highest = image == ndimage.maximum_filter(image, 2 * distance + 1, mode="nearest")
    if is_highest.all():  # a constant image
        return np.zeros((0, 2), int)
    peaks = np.argwhere(is_highest & (image > threshold))
    peaks = peaks[((peaks >= border) & (peaks < np.subtract(image.shape, border))).all(axis=1)]
    peaks = peaks[np.argsort(-image[peaks[:, 0], peaks[:, 1]], kind="stable")]
    return peaks[far_from_earlier(peaks, distance - 0.5, norm=np.inf)]  # one of each plateau


def far_from_earlier(positions: np.ndarray, distance: float, norm: float = 2) -> np.ndarray:
    """Return which positions (n, 2) stay, if each of them removes later ones within `distance`."""
    pairs = cKDTree(positions).query_pairs(distance, p=norm, output_type="ndarray")
    stays = np.ones(len(positions), bool)
    for earlier, later in pairs[np.argsort(pairs[:, 0])]:
        stays[later] &= not stays[earlier]
    return stays
