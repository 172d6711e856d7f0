"""Single pixels that are dead or far too bright."""

from __future__ import annotations

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view
from scipy import ndimage

from hyperspy_stereo.image.ridges import MAD

LIMIT = 5.0  # both channels are clipped to this on either side
OUTLIER_RANGES = 2.0  # from the median, in ranges of the middle 99 % of the values


def out_of_range(image: np.ndarray) -> bool:
    """Whether some pixels lie so far from all others that `normalised` would clip them."""
    step = max(1, min(image.shape) // 128)
    low, middle, high = np.percentile(image[::step, ::step], (5, 50, 95))
    reach = LIMIT * (high - low)
    return bool(image.max() > middle + reach or image.min() < middle - reach)


def despike(image: np.ndarray) -> np.ndarray:
    """Bring single pixels that stand out from all their neighbours back to the nearest of them."""
    ring = np.ones((3, 3), bool)
    ring[1, 1] = False
    low = ndimage.minimum_filter(image, footprint=ring, mode="nearest")
    high = ndimage.maximum_filter(image, footprint=ring, mode="nearest")
    limit = 3 * MAD * float(np.median(np.abs(image - ndimage.median_filter(image, 3))))
    spikes = (image < low - limit) | (image > high + limit)
    if spikes.mean() > 0.005:  # more are single electrons
        return image
    return np.where(spikes, np.clip(image, low, high), image)


def without_outliers(image: np.ndarray) -> np.ndarray:
    """Return an image or a volume whose specks far beyond the range of all else are filled."""
    low, middle, high = np.percentile(image, (0.5, 50, 99.5))
    is_outlier = np.abs(image - middle) > OUTLIER_RANGES * (high - low)
    return filled(image, is_outlier) if high > low and is_outlier.any() else image


def filled(pattern: np.ndarray, odd: np.ndarray) -> np.ndarray:
    """A pattern, as float64, whose dead pixels hold the mean of the good ones nearby.

    Parameters
    ----------
    pattern, odd
        (H, W) counts, and bool that is True at dead pixels.

    Examples
    --------
    >>> filled(np.array([[2.0, 0.0, 4.0]]), np.array([[False, True, False]]))
    array([[2., 3., 4.]])
    """
    image, left = np.array(pattern, dtype=np.float64), np.asarray(odd, bool)
    if left.all():
        return image
    good = (~left).astype(float)
    clean = np.where(left, 0.0, image)
    reach = 0.7
    rows, columns = np.nonzero(left)
    while len(rows) and reach < max(image.shape):
        weight, total = (_blur_at(each, reach, rows, columns) for each in (good, clean))
        is_near = weight > 0.05
        image[rows[is_near], columns[is_near]] = total[is_near] / weight[is_near]
        rows, columns = rows[~is_near], columns[~is_near]
        reach *= 1.6
    image[rows, columns] = clean.sum() / good.sum()  # the good pixels are few at any distance
    return image


def _blur_at(image: np.ndarray, sigma: float, rows: np.ndarray, columns: np.ndarray) -> np.ndarray:
    """Return some pixels of an image after a Gaussian blur; a few are blurred by themselves."""
    radius = int(4 * sigma + 0.5)  # as SciPy truncates it
    offsets = np.arange(-radius, radius + 1)
    if len(rows) * len(offsets) > image.size / 4:
        return ndimage.gaussian_filter(image, sigma, mode="constant")[rows, columns]
    kernel = np.exp(-0.5 * (offsets / sigma) ** 2)
    kernel /= kernel.sum()
    windows = sliding_window_view(np.pad(image, radius), (len(offsets), len(offsets)))
    return windows[rows, columns] @ kernel @ kernel
