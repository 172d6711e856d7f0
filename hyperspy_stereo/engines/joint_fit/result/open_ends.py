"""Keeps the open ends of a series up to date while its lines are corrected."""

from __future__ import annotations

from dataclasses import replace

from hyperspy_stereo.engines.joint_fit.result.stored_fit import StoredFit
from hyperspy_stereo.engines.multiview.result.posed_images import PosedImages
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.poses import scan_poses


def mark_open_ends(network: LineSet) -> None:
    """Set ``series.is_open`` anew, if the network still knows its foil."""
    series = network.series
    if series is None or scan_poses(network) is None:
        return
    if series._fit_arrays:
        is_open = StoredFit(series._fit_arrays).find_open_ends(network)
    elif series._posed_arrays:
        is_open = PosedImages.of_series(series).find_open_ends(network)
    else:
        return
    network.series = replace(series, is_open=is_open)
