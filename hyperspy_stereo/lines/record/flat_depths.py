"""Says when depths are hardly better than one depth for all lines, and what would help.

``python -m benchmarks scans few-views development`` shows how well the limits tell such results.
"""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.summaries import format_depth
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

HARDLY_BETTER = "The depths may be hardly better than one depth for all lines"
# Flat lines have a third of their length at its depth; this is the estimate of a traced result.
MIN_ESTIMATED_RECALL = 0.57
# Of matched lines: the depth that the middle 80 % of the points span, in their median sigmas.
MIN_SPAN_SIGMAS = 6.0
MIN_INCLINED_SPAN_SIGMAS = 4.0  # the same about their best plane
PRECISE_DISPARITY_PX = 0.15  # with a smaller sigma, lines at one depth are a finding
MANY_SEGMENTS = 16


def warn_of_traced_flat(has_scan: bool, n_segments: int, causes: list[str]) -> None:
    """Warn that little of the length is estimated to be at its depth, for some `causes`."""
    remedies = [*causes, _advise_on_detectors(has_scan, n_segments)]
    _warn("half of the visible length or more may be missing or misplaced", " ".join(remedies))


def warn_if_matched_flat(lines: LineSet, has_scan: bool) -> None:
    """Warn if the depths of matched lines differ by little more than their errors."""
    if lines.n_lines == 0:
        return
    depths = lines.points[:, 2]
    span = np.ptp(np.quantile(depths, [0.1, 0.9]))
    sigma = np.median(lines.sigma)
    is_flat = span < MIN_SPAN_SIGMAS * sigma
    if lines.geometry == "tilt" and not is_flat:  # the foil may be inclined
        plane = np.column_stack([lines.points[:, :2], np.ones(len(depths))])
        from_plane = depths - plane @ np.linalg.lstsq(plane, depths, rcond=None)[0]
        span = np.ptp(np.quantile(from_plane, [0.1, 0.9]))
        is_flat = span < MIN_INCLINED_SPAN_SIGMAS * sigma
    sigma_px = sigma / lines.pixel_size * abs(lines.view_geometry.disparity_per_depth)
    if not is_flat or sigma_px < PRECISE_DISPARITY_PX:
        return
    if lines.geometry == "tilt":
        remedy = "Unless the lines do lie in one layer, tilt further, or record finer pixels."
    elif has_scan:
        remedy = "Use all views of the scan, by s.reconstruct()."
    else:
        remedy = (
            "Use a wider probe, or tilt the specimen. Segments give better depths if "
            "from_segments() has their radii, kikuchi and a pixel size, and the later steps keep "
            "their defaults."
        )
    extent, error = (format_depth(each, lines.units) for each in (span, sigma))
    _warn(f"they span {extent}, and err by {error}", remedy)


def _advise_on_detectors(has_scan: bool, n_segments: int) -> str:
    """Return how to get more views than those of so many segments; 0 stands for a whole scan."""
    if n_segments == 0:
        return "Tilted images or scans give far more parallax: see reconstruct_series()."
    if has_scan:
        return "Use all views of the scan, by s.reconstruct()."
    better = "more segments" if n_segments < MANY_SEGMENTS else "a 4D scan"
    return f"Check kikuchi and the azimuths of the segments; or record {better}, or tilted images."


def _warn(fact: str, remedy: str) -> None:
    report_doubt(f"{HARDLY_BETTER}: {fact}. {remedy}", ImageQualityWarning, DoubtCode.NEARLY_FLAT)
