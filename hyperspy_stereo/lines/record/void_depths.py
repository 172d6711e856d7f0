"""Depths that are known to be mostly wrong do not keep the sigma of right ones."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.runtime.doubts import DoubtCode
from hyperspy_stereo.runtime.provenance import WithProvenance, stereo_entry

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

VOIDING_DOUBTS = {
    DoubtCode.ROTATION_CONTRADICTED,
    DoubtCode.TILT_CHECK_FAILED,
    DoubtCode.VIEWS_UNFIT,
}
# Two sigmas then cover nine in ten depths that are drawn at random within the foil.
SIGMA_PER_THICKNESS = 0.35
MIN_THICKNESS_ERROR = 0.5  # relative, of a thickness that rests on such depths


def has_void_depths(result: WithProvenance) -> bool:
    """Return whether the checks of a network or a cloud say that most of its depths are wrong."""
    doubts = VOIDING_DOUBTS
    # Matched lines are called flat because their sigma is large, so it needs no widening.
    if "estimated_recall" in stereo_entry(result, "Reconstruction", default={}):
        doubts = doubts | {DoubtCode.NEARLY_FLAT}
    return any(stereo_entry(result, "doubts", doubt) for doubt in doubts)


def widen_void_depths(network: LineSet) -> None:
    """Give void depths the sigma of a guess, and withdraw the estimates of their accuracy."""
    if network.n_lines == 0 or not has_void_depths(network):
        return
    thickness = np.fmax(network.foil_thickness, network.depth_extent)
    network.sigma = np.fmax(network.sigma, SIGMA_PER_THICKNESS * thickness)
    record = network.provenance["Stereo"].get("Reconstruction", {})
    if "estimated_recall" in record:
        withheld = {"estimated_recall": None, "estimated_precision": None}
        network.note(Reconstruction=record | withheld)
