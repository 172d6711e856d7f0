"""From recorded views to line integrals, without blank borders, X-ray hits and blocked views."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage

from hyperspy_stereo.image.margins import blank_margins, widened
from hyperspy_stereo.image.ridges import MAD

MIN_TRANSMISSION = 0.01  # below which a pixel is noise, or outside the specimen
CLEAR_SKEW = 0.15  # of the fine detail, from which it tells dark objects from bright ones
SAMPLED_ROWS = 64  # give the noise of a view
# A hit is this many times as bright as anything in its rows of the typical view, where an object
# would stay at every tilt, and so many standard deviations above the noise.
MIN_HIT_RATIO, MIN_HIT_SIGMAS = 3.0, 8.0
MIN_PEAK_FRACTION = 0.1  # of the brightest row, for empty ones: faint hits in vacuum do no harm
HIT_WINDOW_PX = 5  # side of the square whose median replaces a hit
MIN_HIT_SHARPNESS = 0.7  # fraction of its brightness by which a hit exceeds that median
MAX_HIT_FRACTION = 0.01  # of a view; more bright pixels are a fault of the whole view
MIN_VIEWS_TO_COMPARE = 5
# Contrast of a view relative to the typical one: a shutter leaves none, and the edge of a grid bar
# or the logarithm of a few counts has far more than a specimen.
MIN_CONTRAST_RATIO, MAX_CONTRAST_RATIO = 0.15, 5.0
MIN_BRIGHTNESS_RATIO = 0.02  # of a bright-field view relative to the typical one


@dataclass(frozen=True, eq=False)
class CleanViews:
    """Views (V, H, W) whose faults were filled, each one's median, and what was filled."""

    images: np.ndarray
    backgrounds: np.ndarray
    blank_fractions: np.ndarray
    n_hits: int


def noise_sigma(image: np.ndarray) -> float:
    """Return the standard deviation of a pixel, from second differences along the rows."""
    differences = np.diff(image[:: len(image) // SAMPLED_ROWS + 1], 2, axis=1)
    return float(MAD * np.median(np.abs(differences)) / np.sqrt(6)) if differences.size else 0.0


def clean_views(recorded: np.ndarray) -> CleanViews:
    """Fill blank borders with the background, and X-ray hits with their surroundings."""
    images = np.array(recorded, np.float32)
    backgrounds, blank_fractions = np.zeros((2, len(images)), np.float32)
    for number, image in enumerate(images):
        is_blank = blank_margins(image)
        blank_fractions[number] = is_blank.mean()
        if not is_blank.any():
            backgrounds[number] = _median(image)
            continue
        is_blank = widened(is_blank)
        backgrounds[number] = 0.0 if is_blank.all() else _median(image[~is_blank])
        image[is_blank] = backgrounds[number]
    n_hits = _remove_hits(images, backgrounds) if len(images) >= MIN_VIEWS_TO_COMPARE else 0
    return CleanViews(images, backgrounds, blank_fractions, n_hits)


def _median(values: np.ndarray) -> float:
    """Return the middle value; one partition is several times faster than NumPy's median."""
    return float(np.partition(values, values.size // 2, axis=None)[values.size // 2])


def _remove_hits(images: np.ndarray, backgrounds: np.ndarray) -> int:
    """Replace X-ray hits and hot pixels in place, and return how many pixels that were."""
    # The lesser of two neighbours, so that a pixel which is hot in all views does not hide itself.
    row_peaks = np.array([np.minimum(view[:, 1:], view[:, :-1]).max(axis=1) for view in images])
    row_peaks = ndimage.maximum_filter1d(row_peaks - backgrounds[:, None], HIT_WINDOW_PX, axis=1)
    typical_peaks = np.median(row_peaks, axis=0)
    typical_peaks = np.maximum(typical_peaks, MIN_PEAK_FRACTION * typical_peaks.max())
    n_hits = 0
    for image, background in zip(images, backgrounds, strict=True):
        sigma = noise_sigma(image)
        limits = background + np.maximum(MIN_HIT_RATIO * typical_peaks, MIN_HIT_SIGMAS * sigma)
        is_bright = image > limits[:, None]
        # Without noise to compare with, bright pixels are single electrons or a drawing.
        if sigma == 0 or not 0 < np.count_nonzero(is_bright) <= MAX_HIT_FRACTION * image.size:
            continue
        rows, columns = np.nonzero(is_bright)
        padded = np.pad(image, HIT_WINDOW_PX // 2, mode="reflect")
        windows = np.lib.stride_tricks.sliding_window_view(padded, (HIT_WINDOW_PX,) * 2)
        medians = np.median(windows[rows, columns], axis=(1, 2))
        values = image[rows, columns]
        is_hit = values - medians > MIN_HIT_SHARPNESS * (values - background)
        image[rows[is_hit], columns[is_hit]] = medians[is_hit]
        n_hits += int(is_hit.sum())
    return n_hits


def object_skew(image: np.ndarray) -> float:
    """Return the skew of an image's detail: above 0 for bright objects, below for dark ones."""
    smooth = ndimage.gaussian_filter(np.asarray(image, float), 1.5)
    detail = smooth - ndimage.uniform_filter(smooth, max(min(image.shape) // 6, 3))
    detail -= detail.mean()
    return float(np.mean(detail**2 * detail) / max(detail.std() ** 3, 1e-300))


def line_integrals(views: CleanViews, polarity: str) -> np.ndarray:
    """Return images (V, H, W) in which objects add up and are bright, on a background of 0."""
    result = np.empty_like(views.images)
    # One rule for all views: noise below 0 in a few of them must not change their unit.
    is_transmission = np.median(views.images.min(axis=(1, 2))) >= 0
    is_transmission &= np.median(views.backgrounds) > 0
    for view, image, background in zip(result, views.images, views.backgrounds, strict=True):
        if polarity == "bright":
            view[:] = image - background
        elif not is_transmission:
            view[:] = background - image
        elif background > 0:  # transmissions multiply
            view[:] = -np.log(np.maximum(image / background, MIN_TRANSMISSION))
        else:
            view[:] = 0
    return result


def blocked_views(
    views: CleanViews, integrals: np.ndarray, polarity: str, window: int | None = None
) -> np.ndarray:
    """Return which views (V,) show a shutter, a grid bar or nothing in place of the specimen.

    A specimen that changes may begin as nothing: with a `window`, each view is compared only with
    so many before and after it.
    """
    is_constant = np.ptp(views.images, axis=(1, 2)) == 0
    if np.count_nonzero(~is_constant) < MIN_VIEWS_TO_COMPARE:
        return is_constant
    contrast = np.array([view.std() for view in integrals])
    if window is None:
        typical = np.median(contrast[~is_constant])
    else:
        typical = ndimage.median_filter(contrast, 2 * window + 1, mode="reflect")
    is_blocked = contrast < MIN_CONTRAST_RATIO * typical
    is_blocked |= contrast > MAX_CONTRAST_RATIO * typical
    brightness = np.median(views.backgrounds)
    if polarity == "dark" and brightness > np.median(views.images[:, ::4, ::4].std(axis=(1, 2))):
        is_blocked |= views.backgrounds < MIN_BRIGHTNESS_RATIO * brightness
    return is_blocked
