"""Compares an orientation that a user has typed with the lattice that the pattern shows."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.naming import foil_of_matrix, named_setting
from hyperspy_stereo.crystal.orientation import FoilOrientation, rotated_foil
from hyperspy_stereo.crystal.reflectors import Reflectors
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.indexing.hints import MAX_LINE_DISTANCE_RAD, band_reflection, unit
from hyperspy_stereo.scan.indexing.lattice import MeasuredLattice
from hyperspy_stereo.scan.indexing.search import is_usual_scale

# By which a typed orientation may differ from the measured one, degrees. The azimuth also has the
# error of the scan rotation.
MAX_TILT_ERROR_DEG, MAX_AZIMUTH_ERROR_DEG = 4.0, 12.0
MAX_MISTAKE_ERROR_DEG = 20.0  # that is left once a usual mistake is undone


def compare_orientation(
    typed: FoilOrientation,
    lattice: MeasuredLattice,
    to_scan: np.ndarray,
    band_azimuth: float | None,
    convergence_angle: float,
) -> tuple[FoilOrientation, MeasuredLattice | None]:
    """Return the orientation to use, and the lattice that supports it, if any does."""
    measured = [lattice_in_scan(matrix, to_scan) for matrix in lattice.matrices]
    for matrix, on_detector in zip(measured, lattice.matrices, strict=True):
        setting = nearest_setting(typed.crystal, matrix, typed.matrix)[0]
        error = Rotation.from_matrix(setting @ typed.matrix.T).as_rotvec(degrees=True)
        if np.hypot(*error[:2]) < MAX_TILT_ERROR_DEG and abs(error[2]) < MAX_AZIMUTH_ERROR_DEG:
            # The pattern knows the tilt ten times better than a goniometer does.
            tilt = Rotation.from_rotvec(error * (1, 1, 0), degrees=True)
            return rotated_foil(typed, tilt.as_matrix()), replace(lattice, matrices=[on_detector])

    cause, foil = _undo_mistake(lattice.reflectors, typed, measured, to_scan, band_azimuth)
    scale = lattice.convergence_angle / convergence_angle
    if lattice.has_rivals or not is_usual_scale(scale):
        report_doubt(
            "The mean pattern does not confirm the given orientation, which is kept, because "
            f"the indexing is unsure. It suggests that {cause} The lines get no Burgers "
            f"vectors: compare the match with that of {foil!r}.",
            CalibrationWarning,
            DoubtCode.REFLECTION_CONTRADICTED,
        )
        return typed, None
    report_doubt(
        f"The mean pattern contradicts the given orientation: {cause} It shows {foil!r}, which is "
        "used. s.calibrate_crystal(crystal).refine(lines) needs no orientation.",
        CalibrationWarning,
    )
    return foil, lattice


def detector_to_scan(rotation: float, flip: bool) -> np.ndarray:
    """Return the matrix (3, 3) that takes directions on the detector to the scan."""
    mirror = np.diag([1.0, -1.0 if flip else 1.0, 1.0])
    return Rotation.from_euler("z", rotation, degrees=True).as_matrix() @ mirror


def lattice_in_scan(to_detector: np.ndarray, to_scan: np.ndarray) -> np.ndarray:
    """Return an orientation (3, 3) on the detector as the scan has it."""
    # A lattice is its own inverse, which turns a mirror image into a rotated one.
    return np.linalg.det(to_scan) * to_scan @ to_detector


def _undo_mistake(
    reflectors: Reflectors,
    typed: FoilOrientation,
    measured: list[np.ndarray],
    to_scan: np.ndarray,
    band_azimuth: float | None,
) -> tuple[str, FoilOrientation]:
    """Return the likeliest mistake in a typed orientation, and the measured one in its indices."""
    material, g = typed.crystal, np.array(typed.g)
    shown_g = band_reflection(reflectors, to_scan.T @ measured[0], typed.g, band_azimuth)
    x, y, _ = measured[0] @ (shown_g @ material.reciprocal)
    # The band leaves two azimuths, and the zone axis may have been given with either sense.
    turn = (np.degrees(np.arctan2(y, x)) - typed.azimuth + 90) % 180 - 90
    reversal = Rotation.from_rotvec(np.pi * typed.plane_normal(typed.g))
    mirrored = ", or the detector is mirrored against what scan_flip says"
    trials = []
    for is_reversed in (False, True):
        for degrees in (turn, turn + 180):
            change = Rotation.from_euler("z", degrees, degrees=True)
            meant = (change * reversal if is_reversed else change).as_matrix() @ typed.matrix
            causes = []
            if abs(degrees) > MAX_AZIMUTH_ERROR_DEG:
                azimuth = (typed.azimuth + degrees) % 360
                causes.append(
                    f"the azimuth of g in the scan is {azimuth:.0f}°, not {typed.azimuth:.0f}°"
                )
            if is_reversed:
                causes.append(f"the zone axis points along the beam, not to the source{mirrored}")
            for matrix in measured:
                setting, angle = nearest_setting(material, matrix, meant)
                cause = "; ".join(causes) or f"the beam is {angle:.0f}° from the zone axis"
                trials.append((round(angle) + len(causes), angle, cause, setting))
    _, angle, cause, setting = min(trials, key=lambda trial: trial[0])
    lean_of_g = abs(setting[2] @ unit(g @ material.reciprocal))
    if angle < MAX_MISTAKE_ERROR_DEG and lean_of_g < MAX_LINE_DISTANCE_RAD:
        return f"{cause}.", foil_of_matrix(material, setting, g, "scan")
    u, v, w = map(float, typed.zone_axis)
    named = named_setting(material, measured[0], shown_g, typed.g, (u, v, w))
    return "either g or the zone axis differs.", foil_of_matrix(material, *named, "scan")
