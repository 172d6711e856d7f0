"""Brings back a line that was set aside as a curtain, a fringe or a particle."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.engines.light_field.by_hand.drawing import Trace
from hyperspy_stereo.engines.multiview.polylines import resample
from hyperspy_stereo.lines.series.findings import ALL_IMAGES, Finding, list_set_aside
from hyperspy_stereo.lines.series.poses import moved_points
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.signals.results.network import DislocationNetwork

RESTORED_CONFIDENCE = 1.0  # the user has looked at the line


def list_restorable(
    network: DislocationNetwork, image: int, pose: np.ndarray
) -> list[tuple[Finding, Trace]]:
    """Return what is set aside in an image, with its trace in the frame to which a `pose` leads."""
    step = network.view_geometry.scan_step
    restorable = []
    for finding in list_set_aside(network):
        if finding.image in (image, ALL_IMAGES):
            points = moved_points(pose, step * resample(finding.points, 1.0))
            sigma = step * finding.error if np.isfinite(finding.error) else 0.0
            values = np.outer([sigma, RESTORED_CONFIDENCE], np.ones(len(points)))
            restorable.append((finding, Trace(points, *values)))
    return restorable


def forget_finding(network: DislocationNetwork, finding: Finding) -> None:
    """Take a finding out of the record of a network."""
    series = series_of(network, "restore")
    others = tuple(each for each in series._findings if each is not finding)
    network.series = replace(series, _findings=others)
