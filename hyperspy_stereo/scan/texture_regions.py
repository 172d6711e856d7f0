"""The regions of equal lattice or texture in an image or a volume."""

from __future__ import annotations

from itertools import combinations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.image.local_spectra import LocalSpectra, local_spectra
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.scan.regions import Regions, region_probabilities

MIN_WINDOWS_PER_REGION = 4


def find_texture_regions(
    values: np.ndarray, number: int, window_px: float, ignore_rotation: bool
) -> Regions:
    """Return a `number` of regions in normalised values, by their spectra within a window."""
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
