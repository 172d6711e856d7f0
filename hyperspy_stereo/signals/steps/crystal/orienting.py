"""The orientation of a crystal in the frame of its scan: as calibrated, or typed and checked.

The metadata keep it on the detector, so that it follows every later change of rotation and flip.
"""

from __future__ import annotations

import json
from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.burgers import visible_fraction
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import direction_label, plane_label
from hyperspy_stereo.crystal.naming import foil_of_matrix, named_setting
from hyperspy_stereo.crystal.orientation import FoilOrientation, rotated_foil
from hyperspy_stereo.crystal.reflectors import reflectors_of
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.runtime.doubts import Doubt, DoubtCode, report_doubt, report_doubts
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.indexing.hints import MAX_LINE_DISTANCE_RAD, band_reflection, unit
from hyperspy_stereo.scan.indexing.picture import IndexedPattern
from hyperspy_stereo.scan.indexing.search import is_usual_scale
from hyperspy_stereo.signals import scan_state
from hyperspy_stereo.signals.steps import calibrating
from hyperspy_stereo.signals.steps.crystal import indexing
from hyperspy_stereo.signals.steps.crystal.lattice import MeasuredLattice

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.signals.results.network import DislocationNetwork

# By which a typed orientation may differ from the measured one, degrees. The azimuth also has the
# error of the scan rotation.
MAX_TILT_ERROR_DEG, MAX_AZIMUTH_ERROR_DEG = 4.0, 12.0
MAX_MISTAKE_ERROR_DEG = 20.0  # that is left once a usual mistake is undone
FLIP_UNKNOWN = Doubt(
    "It is not known whether the detector is mirrored against the scan, and this scan does not "
    "show it. If it is, every sign of b is reversed, and Miller indices are those of a mirror "
    "image. Measure it once on a calibration specimen, and give calibrate_rotation(scan_flip=...).",
    CalibrationWarning,
    DoubtCode.FLIP_UNKNOWN,
)


def detector_to_scan(rotation: float, flip: bool) -> np.ndarray:
    """Return the matrix (3, 3) that takes directions on the detector to the scan."""
    mirror = np.diag([1.0, -1.0 if flip else 1.0, 1.0])
    return Rotation.from_euler("z", rotation, degrees=True).as_matrix() @ mirror


def lattice_in_scan(to_detector: np.ndarray, to_scan: np.ndarray) -> np.ndarray:
    """Return an orientation (3, 3) on the detector as the scan has it."""
    # A lattice is its own inverse, which turns a mirror image into a rotated one.
    return np.linalg.det(to_scan) * to_scan @ to_detector


def calibrated_foil(scan: Signal2D, rotation: float, flip: bool) -> FoilOrientation:
    """Return the orientation that `calibrate_crystal` has found, for a rotation and a flip."""
    node = scan.metadata.get_item(scan_state.CRYSTAL)
    material, hints = indexing.given_crystal(node)
    to_scan = detector_to_scan(rotation, flip)
    to_detector = np.asarray(node.to_detector, float)
    reflectors = reflectors_of(material, float(node.beam_energy))
    band_azimuth = scan.metadata.get_item("Stereo.kikuchi_azimuth")
    g = band_reflection(reflectors, to_detector, hints.g, band_azimuth) * (-1 if flip else 1)
    matrix = lattice_in_scan(to_detector, to_scan)
    matrix, g = named_setting(material, matrix, g, hints.g, hints.zone_axis)
    return foil_of_matrix(material, matrix, g, "scan")


def indexed_pattern(scan: Signal2D, rotation: float, flip: bool) -> IndexedPattern:
    """Return the picture of the calibrated crystal, with the indices of `calibrated_foil`."""
    node, foil = scan.metadata.get_item(scan_state.CRYSTAL), calibrated_foil(scan, rotation, flip)
    return IndexedPattern.of(
        np.asarray(node.images),
        np.asarray(node.centre, float),
        float(node.rad_per_px),
        reflectors_of(foil.crystal, float(node.beam_energy)),
        detector_to_scan(rotation, flip).T @ foil.matrix,
        foil.g,
    )


def crystal_record(scan: Signal2D, rotation: float, flip: bool) -> dict:
    """Return what a result records of the calibrated crystal."""
    node, foil = scan.metadata.get_item(scan_state.CRYSTAL), calibrated_foil(scan, rotation, flip)
    four = foil.crystal.hexagonal
    kept = ("name", "beam_energy", "convergence_angle", "explained", "significance", "is_sure")
    return {name: node.get_item(name) for name in kept} | {
        "zone_axis": direction_label(foil.zone_axis, four),
        "g": plane_label(foil.g, four),
        "azimuth": foil.azimuth,
        "visible_fraction": visible_fraction(foil.crystal, foil.g),
    }


def describe_crystal(
    scan: Signal2D, network: DislocationNetwork, rotation: float, flip: bool
) -> None:
    """Give lines the record and the picture of the calibrated crystal of their scan."""
    network.note(Crystal=crystal_record(scan, rotation, flip))
    network.indexed_pattern = indexed_pattern(scan, rotation, flip)


def hand_on_crystal(scan: Signal2D, views: Signal2D, rotation: float, flip: bool) -> None:
    """Give the views of a scan its calibrated crystal, for the lines that will be found in them."""
    warn_of_unknown_flip(scan)
    frame = CrystalFrame.of_foil(calibrated_foil(scan, rotation, flip))
    picture = indexed_pattern(scan, rotation, flip)
    scan_state.write(views, scan_state.CRYSTAL, **crystal_record(scan, rotation, flip))
    scan_state.write(
        views,
        scan_state.CRYSTAL,
        structure=json.dumps(frame.to_list()),
        images=picture.images,
        Bragg={"lines": picture.lines, "labels": "\n".join(picture.labels)},
    )


def warn_of_unknown_flip(scan: Signal2D) -> None:
    """Warn if the flip of the detector was neither given nor measured."""
    if scan_state.flip_source(scan) == "assumed":
        report_doubts([FLIP_UNKNOWN])


def checked_foil(
    scan: Signal2D, typed: FoilOrientation, rotation: float, flip: bool
) -> tuple[FoilOrientation, bool]:
    """Return a typed orientation as the pattern corrects it, and whether it could be checked.

    A pattern that confirms or replaces the orientation also corrects the band of the scan.
    """
    lattice = _measure_lattice(scan, typed)
    if lattice is None:
        if typed.azimuth == 0 and typed.tilt == (0, 0):
            report_doubt(
                "The azimuth of g is 0, which is its default, and the mean pattern could not "
                "be indexed to check it. If g points the other way, every sign of b is "
                "reversed.",
                CalibrationWarning,
                DoubtCode.G_UNCHECKED,
            )
        return typed, False
    to_scan = detector_to_scan(rotation, flip)
    measured = [lattice_in_scan(matrix, to_scan) for matrix in lattice.matrices]
    for matrix, on_detector in zip(measured, lattice.matrices, strict=True):
        setting = nearest_setting(typed.crystal, matrix, typed.matrix)[0]
        error = Rotation.from_matrix(setting @ typed.matrix.T).as_rotvec(degrees=True)
        if np.hypot(*error[:2]) < MAX_TILT_ERROR_DEG and abs(error[2]) < MAX_AZIMUTH_ERROR_DEG:
            # The pattern knows the tilt ten times better than a goniometer does.
            tilt = Rotation.from_rotvec(error * (1, 1, 0), degrees=True)
            calibrating.correct_band(scan, replace(lattice, matrices=[on_detector]))
            return rotated_foil(typed, tilt.as_matrix()), True

    band_azimuth = scan.metadata.get_item("Stereo.kikuchi_azimuth")
    cause, foil = _undo_mistake(scan, typed, measured, to_scan, band_azimuth)
    scale = lattice.convergence_angle / scan.metadata.get_item(scan_state.CONVERGENCE_ANGLE)
    if lattice.has_rivals or not is_usual_scale(scale):
        report_doubt(
            "The mean pattern does not confirm the given orientation, which is kept, because "
            f"the indexing is unsure. It suggests that {cause} The lines get no Burgers "
            f"vectors: compare the match with that of {foil!r}.",
            CalibrationWarning,
            DoubtCode.REFLECTION_CONTRADICTED,
        )
        return typed, False
    calibrating.correct_band(scan, lattice)
    report_doubt(
        f"The mean pattern contradicts the given orientation: {cause} It shows {foil!r}, which is "
        "used. s.calibrate_crystal(crystal).refine(lines) needs no orientation.",
        CalibrationWarning,
    )
    return foil, True


def _measure_lattice(scan: Signal2D, typed: FoilOrientation) -> MeasuredLattice | None:
    """Return the lattice of the typed crystal as the pattern shows it; None if it tells nothing."""
    calibrated = MeasuredLattice.of_scan(scan)
    if calibrated and not calibrated.has_rivals and calibrated.reflectors.crystal == typed.crystal:
        return calibrated
    hints = indexing.checked_hints(typed.crystal, typed.g, [float(u) for u in typed.zone_axis])
    try:
        solution = indexing.solve_pattern(scan, typed.crystal, hints)
    except ValueError:
        return None
    if indexing.doubt_lattice(scan, solution):
        return None
    return MeasuredLattice.of_solution(solution)


def _undo_mistake(
    scan: Signal2D,
    typed: FoilOrientation,
    measured: list[np.ndarray],
    to_scan: np.ndarray,
    band_azimuth: float | None,
) -> tuple[str, FoilOrientation]:
    """Return the likeliest mistake in a typed orientation, and the measured one in its indices."""
    material, g = typed.crystal, np.array(typed.g)
    reflectors = reflectors_of(material, scan_state.beam_energy(scan))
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
