"""Corrects a given orientation by the Kikuchi band that a scan shows."""

from __future__ import annotations

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.orientation import FoilOrientation, rotated_foil
from hyperspy_stereo.engines.refinement.views import BandViews
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

AZIMUTH_SIGMA_DEG = 2.0  # of the direction of g as it is given
MAX_AZIMUTH_ERROR_DEG, MAX_USABLE_ERROR_DEG = 12.0, 60.0


def align_with_band(
    foil: FoilOrientation, views: BandViews, rotation_sigma: float
) -> FoilOrientation:
    """Return the orientation with the azimuth and the tilt of g that the Kikuchi band measures."""
    g = foil.g_vector()
    across = views.normal[1] * g[0] - views.normal[0] * g[1]
    error = float(np.degrees(np.arctan2(across, views.normal @ g[:2])))
    fact = (
        f"The azimuth of g is given as {foil.azimuth:.0f}°, and the Kikuchi band has it at "
        f"{foil.azimuth + error:.0f}° or {(foil.azimuth + error + 180) % 360:.0f}°."
    )
    if abs(error) > MAX_USABLE_ERROR_DEG:
        raise ValueError(
            f"{fact} Give the direction of g in the scan, from x (right) towards y (down): it "
            "decides the sign of every Burgers vector."
        )
    trust = AZIMUTH_SIGMA_DEG**2 / (AZIMUTH_SIGMA_DEG**2 + rotation_sigma**2)
    if abs(error) > MAX_AZIMUTH_ERROR_DEG:
        message = f"{fact} The first of these is used; check it, and the scan rotation."
        report_doubt(message, CalibrationWarning)
        trust = 1.0
    foil = rotated_foil(foil, Rotation.from_euler("z", trust * error, degrees=True).as_matrix())
    # The middle of the band lies in the lattice planes.
    g = foil.g_vector() / np.linalg.norm(g)
    excess = g[2] + float(views.slope @ views.normal)
    return rotated_foil(foil, Rotation.from_rotvec(excess * np.cross([0, 0, 1], g)).as_matrix())
