"""How far the traced length of one image is from the true one. Lengths are in px of the detector.

``python -m benchmarks detection density`` scores the constants, on images that nobody has checked.
"""

from __future__ import annotations

from typing import Any

import numpy as np
from scipy import ndimage

from hyperspy_stereo.geometry.polyline import measure_lengths
from hyperspy_stereo.lines.density import continued_lines

MERGING_WIDTH_PX = 6.0  # of the strip beside a line in which another one is lost
MAX_COVERAGE = 0.7  # of the area by those strips; beyond it, the traced length hardly grows
# Sigmas of the true length, as fractions of:
OF_COUNTED = 0.24  # false and missed lines that the detector is sure about
OF_UNSURE = 0.7
OF_HIDDEN = 0.9
# Strain contours that fill the image swallow lines. These are ratios of the contrast away from all
# lines to that on them, and the sigmas of the length at these ratios, as fractions of it.
STRAY_CONTRASTS, OF_STRAY_CONTRAST = (0.35, 0.6, 0.7), (0.0, 1.0, 2.0)
CONTRAST_SIGMAS_PX = 1.5, 6.0  # of the band in which a line has its contrast
LINE_RADIUS_PX = 6.0
CHECKED_FRACTION = 0.5  # of the error of the detection, which an eye is assumed to leave
MAX_UNSURE_DENSITY = 0.01  # 1/px; more of unsure lines, and than of counted ones, is a tangle


def estimate_hidden_length(length: float, area: float) -> float:
    """Return the length that other lines hide, if all are placed at random in an area."""
    coverage = min(MERGING_WIDTH_PX * length / (area or np.inf), MAX_COVERAGE)
    return length * (-np.log1p(-coverage) / coverage - 1) if coverage else 0.0


def measure_stray_contrast(
    image: np.ndarray, is_valid: np.ndarray, counted: np.ndarray, others: np.ndarray, pixel: float
) -> float:
    """Return the contrast away from all lines over that on the counted ones.

    `counted` and `others` (n, 2) are points of lines, and `pixel` is the detector's; all are in
    pixels of the image.
    """
    fine, coarse = (
        ndimage.gaussian_filter(image.astype(np.float32), pixel * sigma)
        for sigma in CONTRAST_SIGMAS_PX
    )
    power = (fine - coarse) ** 2
    points = np.rint(np.vstack([counted, others])[:, ::-1]).astype(int)
    rows, columns = points.clip(0, np.array(image.shape) - 1).T
    is_explained = ~is_valid
    is_explained[rows, columns] = True
    is_stray = ndimage.distance_transform_edt(~is_explained) > pixel * LINE_RADIUS_PX
    on_lines = power[rows, columns][: len(counted)]
    if not (is_stray.any() and on_lines.any()):
        return 0.0
    return float(np.sqrt(power[is_stray].mean() / on_lines.mean()))


def estimate_length_error(
    counted: float, unsure: float, area: float, is_checked: bool, stray_contrast: float = 0.0
) -> float:
    """Return the sigma of the true length by false, missed and hidden lines; NaN in a tangle."""
    is_tangle = unsure > max(counted, MAX_UNSURE_DENSITY * area)
    if not is_checked and (is_tangle or stray_contrast > STRAY_CONTRASTS[-1]):
        return np.nan
    swallowed = counted * np.interp(stray_contrast, STRAY_CONTRASTS, OF_STRAY_CONTRAST)
    of_detection = np.linalg.norm([OF_COUNTED * counted, OF_UNSURE * unsure, swallowed])
    if is_checked:
        of_detection *= CHECKED_FRACTION
    return float(np.hypot(of_detection, OF_HIDDEN * estimate_hidden_length(counted, area)))


def assess_lines(
    counted: list[np.ndarray],
    unsure: list[np.ndarray],
    n_pixels: float,
    working_pixel: float,
    pixel_size: float,
    is_checked: bool = True,
    stray_contrast: float = 0.0,
) -> dict[str, Any]:
    """Return the fields of `ProjectedLines` that follow from lines in px of the given image."""
    length = measure_lengths(counted).sum() / working_pixel
    unsure_length = measure_lengths(unsure).sum() / working_pixel
    area = n_pixels / working_pixel**2
    error = estimate_length_error(length, unsure_length, area, is_checked, stray_contrast)
    return {
        "hidden_length": float(estimate_hidden_length(length, area) * working_pixel * pixel_size),
        "length_error": float(error * working_pixel * pixel_size),
        "dislocation_index": continued_lines(counted, working_pixel).tolist(),
    }
