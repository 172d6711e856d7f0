"""From a map of lines to the arrays that are matched; checks that its views are registered."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.image.ridge_detector import PERMISSIVE, STRICT
from hyperspy_stereo.lines.detected_views import DetectedViews
from hyperspy_stereo.lines.detection.area.valid_area import fill_missing
from hyperspy_stereo.lines.matching.registered_views import check_first_pair, check_series
from hyperspy_stereo.runtime.view_entries import SEEN_FROM
from hyperspy_stereo.signals.view_stack import ViewStack


def detected_views(maps: ViewStack, lines: np.ndarray, images: np.ndarray | None) -> DetectedViews:
    """Return a map with its `lines` and `images` (V, H, W) as arrays; warn of misplaced views."""
    known = maps.metadata.get_item
    seen_from = known(SEEN_FROM)
    views = DetectedViews(
        lines=lines,
        images=None if images is None else fill_missing(images),
        seen=maps.view_geometry,
        threshold=float(known("Stereo.Detection.threshold", default=STRICT)),
        candidate_threshold=float(
            known("Stereo.Detection.candidate_threshold", default=PERMISSIVE)
        ),
        by_detector=known("Stereo.Detection.method") in ("unet", "ridge"),
        seen_from=None if seen_from is None else np.asarray(seen_from, dtype=float),
        inside=maps._inside_scan(),
        boundary=maps.attached("boundary"),
        displaced=(
            known("Stereo.Alignment.residual", default=0.0),
            known("Stereo.Alignment.residual_along", default=0.0),
        ),
    )
    is_registered = maps.geometry != "tilt" or maps.metadata.has_item("Stereo.Alignment")
    rows_below = check_first_pair(views, is_registered)
    if not is_registered and len(lines) > 2 and np.allclose(views.seen.offsets[:, 1], 0):
        check_series(views)
    return replace(views, rows_below=rows_below)
