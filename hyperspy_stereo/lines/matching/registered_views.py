"""Whether views are registered, and the thickness that a registered pair shows."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy import ndimage

from hyperspy_stereo.lines.detected_views import DetectedViews, sets_to_match
from hyperspy_stereo.registration.face_parallax import measure_face_parallax
from hyperspy_stereo.registration.misplaced import pair_warnings, placement, vertical_misfit
from hyperspy_stereo.registration.tilt_series import misplaced_views
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning, ImageQualityWarning

MAX_SHIFT_PX = 2.0  # contrast moves a little with the tilt: up to here no view is misplaced
LINE_MARGIN_PX = 3  # beside a line, in which the texture of the faces is not read
MIN_DEPTHS_IN_FOIL = 0.8  # fraction of the lines' span in depth; nearer peaks are not both faces


def measure_face_distance(views: DetectedViews, depths: np.ndarray) -> dict[str, float]:
    """Return the record of the thickness of a tilted pair, if the texture shows both faces."""
    seen = views.seen
    is_pair = seen.kind == "tilt" and len(views.lines) == 2 and np.allclose(seen.offsets[:, 1], 0)
    if not is_pair or views.images is None or len(depths) == 0:
        return {}
    is_line = views.lines > views.threshold
    is_clear = ~ndimage.maximum_filter(is_line, 2 * LINE_MARGIN_PX + 1, axes=(1, 2))
    is_clear &= np.isfinite(views.images)
    parallax = measure_face_parallax(np.nan_to_num(views.images), is_clear)
    if parallax is None:
        return {}
    distance, error = seen.pixel_size / abs(seen.disparity_per_depth) * np.array(parallax)
    if distance < MIN_DEPTHS_IN_FOIL * np.ptp(np.quantile(depths, [0.1, 0.9])):
        return {}
    return {"face_distance": float(distance), "face_distance_error": float(error)}


def check_first_pair(views: DetectedViews, is_registered: bool) -> int:
    """Return by how many rows the second view lies lower, if two are matched along their rows."""
    first = sets_to_match(views)[0]
    if len(first.chosen) != 2:
        return 0
    if not np.allclose(replace(views.seen, incidence=first.incidence).offsets[:, 1], 0):
        return 0
    if first.images is not None and np.array_equal(*first.images):
        # from_images() says so, too, but does not read lazy images
        message = (
            "Both views are the same image, which holds no depth. One image is measured and "
            "corrected by Micrograph(image).detect_dislocations().edit()."
        )
        report_doubt(message, ImageQualityWarning, DoubtCode.VIEWS_UNFIT)
    lines = views.lines[first.chosen]
    placed = None if is_registered else placement(lines)
    for reason in pair_warnings(lines, placed):
        report_doubt(reason, AlignmentWarning)
    return round(vertical_misfit(lines, placed))


def check_series(views: DetectedViews) -> None:
    stack = views.lines if views.images is None else views.images
    shifts = misplaced_views(stack, views.seen.incidence)
    far = np.flatnonzero(np.nan_to_num(np.abs(shifts)).max(axis=1) > MAX_SHIFT_PX)
    if len(far):
        listed = "; ".join(f"view {v}: {shifts[v, 0]:+.1f}, {shifts[v, 1]:+.1f}" for v in far)
        report_doubt(
            f"Views are misaligned (x, y in px: {listed}), which can cause false or duplicate "
            "matches. Call views.align() before detect_dislocations().",
            AlignmentWarning,
            DoubtCode.VIEWS_UNFIT,
        )
