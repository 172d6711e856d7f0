"""How far the traced length of one image is from the true one. Lengths are in px of the detector.

``python -m benchmarks detection density`` scores the constants, on images that nobody has checked.
"""

from __future__ import annotations

import numpy as np

MERGING_WIDTH_PX = 6.0  # of the strip beside a line in which another one is lost
MAX_COVERAGE = 0.7  # of the area by those strips; beyond it, the traced length hardly grows
# Sigmas of the true length, as fractions of:
OF_COUNTED, OF_UNSURE, OF_HIDDEN = 0.12, 0.7, 0.6
CHECKED_FRACTION = 0.5  # of the error of the detection, which an eye is assumed to leave
MAX_UNSURE_DENSITY = 0.01  # 1/px; more of unsure lines, and than of counted ones, is a tangle


def estimate_hidden_length(length: float, area: float) -> float:
    """Return the length that other lines hide, if all are placed at random in an area."""
    coverage = min(MERGING_WIDTH_PX * length / (area or np.inf), MAX_COVERAGE)
    return length * (-np.log1p(-coverage) / coverage - 1) if coverage else 0.0


def estimate_length_error(counted: float, unsure: float, area: float, is_checked: bool) -> float:
    """Return the sigma of the true length by false, missed and hidden lines; NaN in a tangle."""
    if not is_checked and unsure > max(counted, MAX_UNSURE_DENSITY * area):
        return np.nan
    of_detection = np.hypot(OF_COUNTED * counted, OF_UNSURE * unsure)
    if is_checked:
        of_detection *= CHECKED_FRACTION
    return float(np.hypot(of_detection, OF_HIDDEN * estimate_hidden_length(counted, area)))
