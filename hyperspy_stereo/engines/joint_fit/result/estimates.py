"""What a series of scans estimates of itself: its thickness, and how sure it is.

``python -m benchmarks scans series development`` prints what these numbers were chosen by.
"""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.refinement.views import scan_positions
from hyperspy_stereo.lines.density import MISSED_INVISIBLE
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

# Relative standard deviations of the thickness, with and without texture on the entrance face.
THICKNESS_ERRORS = {True: 0.04, False: 0.12}
# The found length over that of the lines which any reflection shows, and its relative sigma.
FOUND_FRACTION, LENGTH_ERROR = 1.0, 0.14
POOR_QUALITY = 0.48  # below it, a quarter of the length or more is usually missing


def estimate_thickness(first: PlacedScan, own_lines: LineSet, has_texture: bool) -> dict:
    """Return the record of the mean thickness along the first beam, where lines were sought."""
    views, foil = first.model.views, first.model.foil
    top, bottom = foil.faces(scan_positions(views.shape, views.step)[views.is_fitted])
    thickness, of_wedge = float(np.mean(bottom - top)), 1.0
    if own_lines.field_map is not None and not views.is_fitted.all():
        # No faces are fitted in a wedge, but the U-Net sees how it thins.
        seen = own_lines.field_map.thickness.ravel()
        of_wedge = float(np.nanmean(seen) / np.nanmean(seen[views.is_fitted]))
    error = float(np.hypot(THICKNESS_ERRORS[has_texture], 1 - of_wedge))
    return {
        "thickness_nm": of_wedge * thickness,
        "thickness_error_nm": error * of_wedge * thickness,
    }


def estimate_quality(network: LineSet, visible_fraction: float) -> dict:
    """Return the record of how sure the vectors of a network are, and how much of it is found."""
    series = series_of(network, "quality")
    certainty = series.probability.max(axis=1)[series.is_shared]
    return {
        "quality": float(certainty.sum() / max(np.count_nonzero(certainty), 1)),
        "found_fraction": FOUND_FRACTION * (1 - MISSED_INVISIBLE * (1 - visible_fraction)),
        "length_error": LENGTH_ERROR,
    }


def warn_if_poor(network: LineSet) -> bool:
    """Warn if much of a network may be missing or wrong; return whether it is."""
    is_poor = SeriesMetadata(network).quality < POOR_QUALITY
    if is_poor:
        report_doubt(
            "Much of the length may be missing from these scans, or at a wrong depth. Check the "
            "crystal and the beam energy, and look at the difference in network.inspect(scans). A "
            "further strong reflection or a higher dose would help.",
            ImageQualityWarning,
        )
    return is_poor
