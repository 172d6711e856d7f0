"""Small round particles that the U-Net has missed, by their likeness to those that it has found.

Beads of a few pixels are at the limit of its finest scale, so that it finds them in one frame and
loses them in the next.
"""

from __future__ import annotations

import numpy as np
from scipy.spatial import cKDTree
from skimage.feature import match_template, peak_local_max

from hyperspy_stereo.particles.detection.masks import Mask
from hyperspy_stereo.particles.profile import OUTLINE, Detections

MAX_RADIUS_PX = 8.0
MIN_CIRCULARITY = 0.85
MAX_RADIUS_RATIO = 1.25  # to the median, of the particles that make the template
MIN_EXAMPLES = 4
TEMPLATE_RADII = 2.0  # half the side of the template
# Of the median over the examples: a sibling has nearly their shape, and half of their contrast.
MIN_CORRELATION_FRACTION, MIN_CONTRAST_FRACTION = 0.8, 0.5
MIN_CORRELATION = 0.6  # of the examples themselves; fainter ones are like bumps of the background


def find_missed_siblings(image: np.ndarray, found: Detections) -> list[Mask]:
    """Return discs at the spots that look like small round particles, and were not `found`."""
    examples, radius = _choose_examples(found)
    half = int(np.ceil(TEMPLATE_RADII * radius))
    if len(examples) < MIN_EXAMPLES:
        return []
    columns, rows = np.rint(examples).astype(int).T
    padded = np.pad(image, half, mode="reflect")
    patches = np.lib.stride_tricks.sliding_window_view(padded, (2 * half + 1, 2 * half + 1))
    template = np.median(patches[rows, columns], axis=0)
    template -= template.mean()

    correlation = match_template(image, template, pad_input=True, mode="reflect")
    usual_correlation = np.median(correlation[rows, columns])
    if usual_correlation < MIN_CORRELATION:
        return []
    level = MIN_CORRELATION_FRACTION * usual_correlation
    peaks = peak_local_max(correlation, int(np.ceil(radius)), level)
    usual_contrast = np.median(np.tensordot(patches[rows, columns], template))
    contrasts = np.tensordot(patches[*peaks.T], template)
    peaks = peaks[contrasts > MIN_CONTRAST_FRACTION * usual_contrast]
    return [_draw_disc(peak, radius) for peak in _drop_known(peaks, found, radius)]


def _choose_examples(found: Detections) -> tuple[np.ndarray, float]:
    """Return the positions (n, 2) and the radius of the small round particles of one size."""
    if found.outline is None:
        return np.zeros((0, 2)), 1.0
    is_round = found.outline[:, OUTLINE.index("circularity")] > MIN_CIRCULARITY
    is_bead = is_round & (found.radius < MAX_RADIUS_PX)
    if not is_bead.any():
        return np.zeros((0, 2)), 1.0
    radius = float(np.median(found.radius[is_bead]))
    is_bead &= np.abs(np.log(found.radius / radius)) < np.log(MAX_RADIUS_RATIO)
    return found.positions[is_bead], radius


def _drop_known(peaks: np.ndarray, found: Detections, radius: float) -> np.ndarray:
    """Return the peaks (n, 2) that are in no known particle, unless that is many times larger."""
    assert found.outline is not None
    lengths = found.outline[:, OUTLINE.index("length")]
    is_comparable = found.radius < 2 * MAX_RADIUS_PX
    distances = lengths[is_comparable] / 2 + radius / 2
    covered = cKDTree(peaks[:, ::-1]).query_ball_point(found.positions[is_comparable], distances)
    return np.delete(peaks, [number for numbers in covered for number in numbers], axis=0)


def _draw_disc(centre: np.ndarray, radius: float) -> Mask:
    half = int(radius)
    y, x = np.mgrid[-half : half + 1, -half : half + 1]
    rows, columns = (slice(int(middle) - half, int(middle) + half + 1) for middle in centre)
    return Mask((rows, columns), np.hypot(x, y) <= radius)
