"""The rotation of a scan near the focus, whose parallax needs the help of its lines."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.runtime.progress import follow_dask
from hyperspy_stereo.scan.bands.in_pattern import EDGES_PER_BAND_WIDTH
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.dead_pixels import without_lost_frames
from hyperspy_stereo.scan.detectors import incidence_of
from hyperspy_stereo.scan.light_field import light_field_masks
from hyperspy_stereo.scan.parallax import part_with_most_contrast
from hyperspy_stereo.scan.projection import project

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.engines.light_field.rotation import LineEvidence

PART_PX = 96  # side of the part of the scan that is tried, once it is binned
MIN_SIDE_PX = 24


def read_lines(scan: Signal2D, azimuth: float, band: dict, flip: bool) -> LineEvidence | None:
    """Return what the lines say of the rotation, as of an azimuth; None if there are none.

    The `azimuth` and the `band` are those of the Kikuchi line on the detector.
    """
    from hyperspy_stereo.engines.light_field import core_networks
    from hyperspy_stereo.engines.light_field.calibration import DEFAULT_WEIGHTS
    from hyperspy_stereo.engines.light_field.features import Optics
    from hyperspy_stereo.engines.light_field.line_net import LineNet
    from hyperspy_stereo.engines.light_field.rotation import try_rotations
    from hyperspy_stereo.engines.light_field.views import Views, choose_binning

    frames = scan_state.disc_frames(scan)
    with follow_dask(False):
        patterns, descan = frames.part()
    angle = float(scan.metadata.get_item(scan_state.CONVERGENCE_ANGLE))
    centre = float(np.mean(band.get("edges", band["w0"])))
    masks, grid = light_field_masks(
        frames.disc, patterns.shape[2:], azimuth, centre, angle, frames.dead
    )
    if len(masks) < 2 or min(patterns.shape[:2]) < MIN_SIDE_PX:
        return None
    step = scan_state.stated_step_nm(scan)
    binning = choose_binning(step, patterns.shape[:2])
    counts = without_lost_frames(np.asarray(project(patterns, masks, descan)))
    counts = part_with_most_contrast(counts, binning * PART_PX)

    cos, sin = np.cos(np.radians(azimuth)), np.sin(np.radians(azimuth))
    incidence = incidence_of(masks, frames.disc) @ [[cos, -sin], [sin, cos]] / frames.disc.radius
    incidence[:, 1] *= -1 if flip else 1
    views = Views(counts, grid, masks.sum(axis=(1, 2)), incidence, np.ones(counts.shape[1:], bool))
    width = None
    if "edges" in band:
        width = float(angle * np.ptp(band["edges"]) / frames.disc.radius / EDGES_PER_BAND_WIDTH)
    optics = Optics(step, angle, voltage=scan_state.plausible_voltage(scan), band_width=width)
    network, _ = core_networks.load_network(DEFAULT_WEIGHTS, "cpu")
    assert isinstance(network, LineNet)
    evidence = try_rotations(views, network, optics, binning)
    return None if evidence is None else evidence.rotated(azimuth if flip else -azimuth)
