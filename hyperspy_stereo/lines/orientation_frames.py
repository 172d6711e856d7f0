"""One orientation in two frames: that of a scan, and that of its views, in which lines are kept."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.naming import foil_of_matrix
from hyperspy_stereo.crystal.orientation import FoilOrientation, rotated_foil
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.crystal.text import crystal_of_text
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

# Of an orientation from what the lines know of it, in degrees: up to the first it is as good as
# exact, and beyond the second it is another one.
EXACT_DEG, CONTRADICTING_DEG = 6.0, 15.0


def in_views(foil: FoilOrientation, network: LineSet) -> FoilOrientation:
    """Return an orientation in the frame of a network's points.

    One that does not state its frame is taken in that of the views, unless it fits the Kikuchi band
    or the crystal of the lines only in that of the scan.
    """
    CrystalFrame.of_foil(foil)  # refuses what is no orientation
    geometry = network.view_geometry
    readings = {"views": foil, "scan": _about_beam(foil, -geometry.scan_angle, "views")}
    if not geometry.is_rotated_scan:
        return readings[foil.frame or "views"]
    errors = {frame: _error(reading, network) for frame, reading in readings.items()}
    frame = foil.frame or _likelier_frame(errors, "views", geometry.scan_angle)
    if network.crystal_frame is not None and errors[frame] > CONTRADICTING_DEG:
        report_doubt(
            f"The given orientation is {errors[frame]:.0f}° from the one that these lines have "
            "from their scan, and is used in its place. Leave it out, or give s.foil_orientation.",
            CalibrationWarning,
        )
    return readings[frame]


def in_scan(foil: FoilOrientation, network: LineSet) -> FoilOrientation:
    """Return an orientation in the frame of the scan of a network; see `in_views`."""
    CrystalFrame.of_foil(foil)
    frame, geometry = foil.frame or "scan", network.view_geometry
    if foil.frame is None and geometry.is_rotated_scan:
        as_in_scan = _about_beam(foil, -geometry.scan_angle, "views")
        errors = {"views": _off_band(foil), "scan": _off_band(as_in_scan)}
        frame = _likelier_frame(errors, "scan", 0.0)
    return foil if frame == "scan" else _about_beam(foil, geometry.scan_angle, "scan")


def _about_beam(foil: FoilOrientation, degrees: float, frame: str) -> FoilOrientation:
    return rotated_foil(foil, Rotation.from_euler("z", degrees, degrees=True).as_matrix(), frame)


def _error(foil: FoilOrientation, network: LineSet) -> float:
    """Return by how many degrees an orientation in the views contradicts the lines."""
    if network.crystal_frame is None:
        return _off_band(foil)
    return nearest_setting(foil.crystal, foil.matrix, network.crystal_frame.axes.T)[1]


def _off_band(foil: FoilOrientation) -> float:
    """Return the degrees between g and the normal of the band, which runs along rows of views."""
    x, y, _ = foil.g_vector()
    return float(np.degrees(np.arctan2(abs(x), abs(y))))


def _likelier_frame(errors: dict[str, float], usual: str, scan_angle: float) -> str:
    other = "views" if usual == "scan" else "scan"
    if errors[other] < CONTRADICTING_DEG and errors[usual] > max(EXACT_DEG, 2 * errors[other]):
        return other
    if abs(scan_angle) > 90 and errors[other] < EXACT_DEG and errors[usual] > errors[other] - 1:
        report_doubt(
            f"The views of this scan are rotated by {scan_angle:.0f}°, and the azimuth of g is "
            f"taken in the {usual}. If it is that in the {other}, all indices are wrong: give "
            f'FoilOrientation(..., frame="{other}"), or s.foil_orientation.',
            CalibrationWarning,
        )
    return usual


def measured_orientation(network: LineSet) -> FoilOrientation:
    """Return the orientation that a series has measured, in the frame of its points."""
    series, frame = network.series, network.crystal_frame
    if series is None or frame is None:
        raise ValueError(
            "Only the lines of reconstruct_series() know their whole orientation. Give it: "
            "in_crystal(s.foil_orientation), or a FoilOrientation(crystal, zone_axis, g, azimuth)."
        )
    structure = (series._fit_arrays or series._posed_arrays).get("crystal")
    material = (
        crystal(frame.name) if structure is None else crystal_of_text(structure.tobytes().decode())
    )
    matrix = np.linalg.solve(material.direct, frame.cell).T
    reflections = series.reflections[series.reflections.any(axis=1)]
    if series.reflections[0].any():
        return foil_of_matrix(material, matrix, reflections[0], "views")
    # The g of another image may be far from the zone of the first.
    g = reflections[0]
    zone_axis = np.cross(g, np.eye(3, dtype=int)[np.abs(g).argmin()])
    upright = FoilOrientation(material, zone_axis.tolist(), g.tolist())
    return rotated_foil(upright, matrix @ upright.matrix.T, "views")
