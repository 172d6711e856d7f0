"""How far the traced length of one image is from the true one. Constants are in px of the detector.

``python -m benchmarks detection density`` scores the constants, and prints the last two.
"""

from __future__ import annotations

from math import hypot
from typing import Any, NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.geometry.polyline import measure_lengths
from hyperspy_stereo.lines.density import continued_lines

MERGING_WIDTH_PX = 6.0  # of the strip beside a line in which another one is lost
MAX_COVERAGE = 0.7  # of the area by those strips; beyond it, the traced length hardly grows
# Sigmas of the true length, as fractions of:
FALSE_OF_DOUBTFUL, MISSED_OF_DOUBTFUL = 0.7, 0.4  # the counted length times its improbability
MISSED_OF_UNSURE = 0.5  # removed lines; those that were removed with confidence add nothing
OF_HIDDEN = 0.7
# Improbabilities of lines for which no calibrated one is known:
OTHER_DETECTOR_DOUBT = 0.3
BY_EYE_DOUBT = 0.15  # it gives the difference between two tracings of one image
# Strain contours that fill the image swallow lines, and blur those that are left. Between these
# limits, the sigma of the swallowed length rises from nothing to the counted length.
STRAY_CONTRASTS = 0.35, 0.7  # away from all lines, over that on them
BLURRED_DOUBTS = 0.14, 0.22
CONTRAST_SIGMAS_PX = 1.5, 6.0  # of the band in which a line has its contrast
LINE_RADIUS_PX = 6.0
CHECKED_FRACTION = 0.85  # of the error by false and missed lines, which simulated marks leave
COMMON_FRACTION = 0.85  # of that error, which images share; the most among the scored kinds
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


class Evidence(NamedTuple):
    """What an image says against its counted lines.

    Attributes
    ----------
    doubt : float
        Mean probability along them that there is no line.
    unsure_counted, unsure_removed : float
        Lengths that the detector could as well have judged otherwise, in px of the given image.
    stray_contrast : float
        See `measure_stray_contrast`.
    """

    doubt: float = BY_EYE_DOUBT
    unsure_counted: float = 0.0
    unsure_removed: float = 0.0
    stray_contrast: float = 0.0

    @property
    def swallowed_fraction(self) -> float:
        """The sigma of the length in strain contours, over the counted one; at most 1."""
        is_filled = np.interp(self.stray_contrast, STRAY_CONTRASTS, (0, 1))
        return float(is_filled * np.interp(self.doubt, BLURRED_DOUBTS, (0, 1)))


def assess_lines(
    counted: list[np.ndarray],
    evidence: Evidence,
    n_pixels: float,
    working_pixel: float,
    pixel_size: float,
    is_checked: bool = False,
) -> dict[str, Any]:
    """Return the fields of `ProjectedLines` that follow from lines in px of the given image."""
    length = float(measure_lengths(counted).sum())
    hidden = working_pixel * estimate_hidden_length(
        length / working_pixel, n_pixels / working_pixel**2
    )
    false = FALSE_OF_DOUBTFUL * evidence.doubt * length
    missed = hypot(
        MISSED_OF_DOUBTFUL * evidence.doubt * length,
        MISSED_OF_UNSURE * evidence.unsure_removed,
        evidence.swallowed_fraction * length,
    )
    left = CHECKED_FRACTION if is_checked else 1.0
    errors = {"false": left * false, "missed": left * missed, "hidden": OF_HIDDEN * hidden}
    errors = {cause: float(error * pixel_size) for cause, error in errors.items()}

    unsure = evidence.unsure_counted + evidence.unsure_removed
    is_tangle = unsure > max(length, MAX_UNSURE_DENSITY * n_pixels / working_pixel)
    is_withheld = not is_checked and (is_tangle or evidence.swallowed_fraction == 1)
    return {
        "hidden_length": float(hidden * pixel_size),
        "length_error": np.nan if is_withheld else hypot(*errors.values()),
        "length_errors": errors,
        "dislocation_index": continued_lines(counted, working_pixel).tolist(),
    }
