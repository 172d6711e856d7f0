"""The orientation of a crystal in the frame of its scan: as calibrated, or typed and checked.

The metadata keep it on the detector, so that it follows every later change of rotation and flip.
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.burgers import visible_fraction
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import direction_label, plane_label
from hyperspy_stereo.crystal.naming import foil_of_matrix, named_setting
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.reflectors import reflectors_of
from hyperspy_stereo.runtime.doubts import Doubt, DoubtCode, report_doubt, report_doubts
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.indexing.doubts import doubt_lattice
from hyperspy_stereo.scan.indexing.hints import band_reflection, checked_hints
from hyperspy_stereo.scan.indexing.lattice import MeasuredLattice
from hyperspy_stereo.scan.indexing.picture import IndexedPattern
from hyperspy_stereo.scan.indexing.typed_orientation import (
    compare_orientation,
    detector_to_scan,
    lattice_in_scan,
)
from hyperspy_stereo.signals.steps import calibrating
from hyperspy_stereo.signals.steps.crystal import indexing

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.signals.results.network import DislocationNetwork

FLIP_UNKNOWN = Doubt(
    "It is not known whether the detector is mirrored against the scan, and this scan does not "
    "show it. So b and g·b get no sign, and Miller indices may be those of a mirror image. "
    "Measure it once on a calibration specimen, and give calibrate_rotation(scan_flip=...).",
    CalibrationWarning,
    DoubtCode.FLIP_UNKNOWN,
)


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
    band_azimuth = scan.metadata.get_item("Stereo.kikuchi_azimuth")
    angle = scan.metadata.get_item(scan_state.CONVERGENCE_ANGLE)
    foil, confirmed = compare_orientation(typed, lattice, to_scan, band_azimuth, angle)
    calibrating.correct_band(scan, confirmed)
    return foil, confirmed is not None


def _measure_lattice(scan: Signal2D, typed: FoilOrientation) -> MeasuredLattice | None:
    """Return the lattice of the typed crystal as the pattern shows it; None if it tells nothing."""
    calibrated = scan_state.read_lattice(scan)
    if calibrated and not calibrated.has_rivals and calibrated.reflectors.crystal == typed.crystal:
        return calibrated
    hints = checked_hints(typed.crystal, typed.g, [float(u) for u in typed.zone_axis])
    try:
        solution = indexing.solve_pattern(scan, typed.crystal, hints)
    except ValueError:
        return None
    if doubt_lattice(solution, scan_state.beam_energy(scan)):
        return None
    return MeasuredLattice.of_solution(solution)
