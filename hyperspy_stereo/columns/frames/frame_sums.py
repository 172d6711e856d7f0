"""How many frames of a film are added, so that their columns can be read."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.columns.dark_field.finder import find_by_fit
from hyperspy_stereo.columns.found import signal_to_noise

#: Cross-section over its error that the median column of a dark-field frame needs.
READABLE_SIGNIFICANCE = 7.0


def choose_frames_to_add(
    image: np.ndarray, size: int, pixel: float, mode: str, spacing: float | None
) -> int:
    """Return how many of `size` frames like an image are needed; lengths are in Angstrom."""
    if size < 2:
        return 1
    if mode == "HRTEM":
        shortfall = 3.0 / (signal_to_noise(image) * 0.25 / pixel)
    else:
        shortfall = READABLE_SIGNIFICANCE / _median_significance(image, pixel, spacing)
    return int(np.clip(np.ceil(shortfall**2), 1, size))


def _median_significance(image: np.ndarray, pixel: float, spacing: float | None) -> float:
    """Return cross-section over error of the median column of a dark-field frame."""
    invisible = 1.0
    try:
        found = find_by_fit(image, pixel, spacing)
    except ValueError:  # a single frame shows no lattice
        return invisible
    ratios = found.cross_section / found.cross_section_sigma
    return max(float(np.median(ratios)), invisible) if len(found) else invisible
