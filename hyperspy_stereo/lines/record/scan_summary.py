"""The overview of a scan, from the calibration that it or its views keep."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.cleaning.overview import ScanOverview, outlines
from hyperspy_stereo.scan.disc import Disc

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D


def scan_overview(signal: Signal2D, node: Any, band: Any) -> ScanOverview | None:
    """Return the overview of a scan or of its views; None if they were made without one.

    `node` is the branch of the metadata with the disc, and `band` that with the Kikuchi line and
    the dead pixels.
    """
    cleaning = scan_state.cleaning(signal)
    if cleaning.bright_field is None or node is None or not node.has_item("pattern"):
        return None
    offsets = []
    if band.has_item("kikuchi_azimuth"):
        offsets = list(band.get_item("kikuchi_edges", default=[band.kikuchi_offset]))
    disc = Disc(tuple(node.centre), float(node.radius), 0.0)
    stretch = np.asarray(node.stretch) if node.has_item("stretch") else None
    rim, edges = outlines(disc, stretch, band.get_item("kikuchi_azimuth", default=0.0), offsets)
    pattern, dose = np.asarray(node.pattern), cleaning.in_order(cleaning.bright_field)
    mask = np.asarray(band.get_item("dead_pixels", default=np.zeros(pattern.shape)), bool)
    vacuum = np.zeros(dose.shape, bool)
    if cleaning.vacuum is not None:
        vacuum = cleaning.in_order(cleaning.vacuum)
    dose = (dose / max(np.median(dose), 1e-12)).astype(np.float32)
    return ScanOverview(pattern, mask, rim, edges, dose, vacuum, cleaning.notes)
