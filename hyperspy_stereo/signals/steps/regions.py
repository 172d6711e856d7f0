"""From an image or a tomogram to its regions of equal lattice or texture."""

from __future__ import annotations

from itertools import combinations

import numpy as np
from hyperspy.signals import BaseSignal
from scipy import ndimage

from hyperspy_stereo.files.pictures import without_colour
from hyperspy_stereo.geometry.lengths import Length, as_length
from hyperspy_stereo.image.bad_pixels import without_outliers
from hyperspy_stereo.image.local_spectra import (
    MIN_WINDOW_PX,
    LocalSpectra,
    default_window,
    local_spectra,
)
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.scan.regions import Regions, region_probabilities
from hyperspy_stereo.signals import checks

MIN_WINDOWS_PER_REGION = 4


def texture_regions(
    signal: BaseSignal, ndim: int, number: int, window: Length | None, ignore_rotation: bool
) -> Regions:
    """See `Micrograph.regions`; `ndim` is 2 for an image and 3 for a volume."""
    if not isinstance(number, int | np.integer) or not 2 <= number <= 20:
        raise ValueError(f"number must be a whole number of regions from 2 to 20, got {number!r}.")
    values = _checked_values(signal, ndim)
    window_px = default_window(values) if window is None else _window_in_px(signal, window)
    spectra = local_spectra(values, window_px)
    features = spectra.features(ignore_rotation)
    if features[..., 0].size < MIN_WINDOWS_PER_REGION * number:
        raise ValueError(
            f"Only {features[..., 0].size} windows of {window_px:.0f} px fit into the shape "
            f"{values.shape}, too few for {number} regions: give a smaller window or number."
        )
    probabilities = region_probabilities(features, number)
    if ignore_rotation:
        probabilities = _with_equal_lattices_merged(probabilities, spectra)

    labels = np.zeros(values.shape, int)
    probability = np.zeros(values.shape, np.float32)
    for label in range(number):
        # An interface is located only to within the step from one window to the next.
        smooth = ndimage.gaussian_filter(probabilities[..., label], 1.0, mode="nearest")
        at_pixels = spectra.at_pixels(smooth, values.shape)
        labels[at_pixels > probability] = label
        np.maximum(probability, at_pixels, out=probability)
    sizes = np.bincount(labels.ravel(), minlength=number)
    order = np.argsort(-sizes, kind="stable")
    if not sizes.all():
        report_doubt(
            f"Only {np.count_nonzero(sizes)} of {number} regions differ in lattice or texture, and "
            f"the others are empty. The window has {window_px:.0f} px: a larger one tells finer "
            "differences apart, a smaller one finds smaller regions.",
            ImageQualityWarning,
        )
    of_windows = probabilities.argmax(axis=-1)
    patterns = np.stack([spectra.mean_spectrum(of_windows == label) for label in order])
    return Regions(np.argsort(order)[labels], np.minimum(probability, 1), patterns)


def _checked_values(signal: BaseSignal, ndim: int) -> np.ndarray:
    """Return the data of one image or volume, with a mean of 0 and a variance of 1."""
    name = "image" if ndim == 2 else "tomogram"
    if signal.data.ndim != ndim:
        raise ValueError(
            f"Regions are found in one {name} with {ndim} axes, but the data have the shape "
            f"{signal.data.shape}: take one frame by inav[...]."
        )
    values = np.asarray(without_colour(signal.data))
    if ndim == 2:
        checks.image_array(values, "The image")
    if min(values.shape) < MIN_WINDOW_PX[ndim]:
        raise ValueError(
            f"The {name} has the shape {values.shape}, but a spectrum needs at least "
            f"{MIN_WINDOW_PX[ndim]} px along each axis."
        )
    checks.has_contrast(checks.finite_image(values, f"The {name}"), f"The {name}")
    values = without_outliers(values)
    return ((values - values.mean(dtype=float)) / values.std(dtype=float)).astype(np.float32)


def _window_in_px(signal: BaseSignal, window: Length) -> float:
    axis = signal.axes_manager.signal_axes[0]
    units = axis.units if isinstance(axis.units, str) else "px"
    window = as_length(window, "window", units)
    window_px = round(window / abs(axis.scale))
    smallest, largest = MIN_WINDOW_PX[signal.data.ndim], min(signal.data.shape)
    if not smallest <= window_px <= largest:
        raise ValueError(
            f"window is {window:g} {units}, or {window_px} px; it must be between {smallest} and "
            f"{largest} px. Give it in the unit of the axes."
        )
    return window_px


def _with_equal_lattices_merged(probabilities: np.ndarray, spectra: LocalSpectra) -> np.ndarray:
    """Join regions that were split only because so many were asked for."""
    merged = probabilities.copy()
    for first, second in combinations(range(merged.shape[-1]), 2):
        labels = merged.argmax(axis=-1)
        one, other = labels == first, labels == second
        if one.any() and other.any() and spectra.have_same_spacings(one, other):
            merged[..., first] += merged[..., second]
            merged[..., second] = 0
    return merged
