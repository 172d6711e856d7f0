"""One camera and one crystal for all scans of a series."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.naming import foil_of_matrix
from hyperspy_stereo.crystal.one_grain import MAX_TILT_DEG, MAX_TWIST_DEG, Option, index_alike
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.joint_fit.camera import OwnCamera, Setup
from hyperspy_stereo.runtime.doubt_records import withdraw_doubts
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.bands.shared_camera import wrapped
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.calibration.rollback import Snapshot
from hyperspy_stereo.scan.indexing.doubts import find_better_lattice
from hyperspy_stereo.scan.indexing.hints import Hints
from hyperspy_stereo.scan.indexing.solution import Solution
from hyperspy_stereo.scan.indexing.typed_orientation import detector_to_scan, lattice_in_scan
from hyperspy_stereo.scan.rotation import UNCERTAIN
from hyperspy_stereo.series.remarks import Remarks
from hyperspy_stereo.signals.renewal import renewing
from hyperspy_stereo.signals.steps.crystal import indexing, orienting

if TYPE_CHECKING:
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

# A scan keeps its own rotation for its views up to this error, so that lines that were found
# earlier keep their frame.
MAX_KEPT_ERROR_DEG = 5.0
# Minus the logarithm of the odds of an orientation, for the square of the standard errors by which
# another beats it. It is half that of a Gaussian, as the errors of the model have long tails.
COST_PER_VARIANCE = 0.25
MIN_DECISIVE_PATTERNS = 2  # of one grain, which spare the search of other lattices


@dataclass(frozen=True, eq=False)
class Member:
    """A scan of the series, by the `name` that messages give it, with its indexed pattern."""

    number: int
    name: str
    scan: Diffraction4DStereo
    hints: Hints
    solution: Solution
    alone: Snapshot  # of the scan as it was calibrated by itself

    @property
    def confirms_hinted_g(self) -> bool:
        """Whether the user has named a reflection, and the pattern has it."""
        return self.hints.g is not None and not self.solution.contradicts_hints


def read_disc(scan: Diffraction4DStereo, convergence_angle: float | None) -> None:
    """Calibrate the disc of a scan unless that was done, which reads all its patterns."""
    known = scan.metadata.get_item
    is_other_angle = convergence_angle not in (None, known(scan_state.CONVERGENCE_ANGLE))
    if is_other_angle or known(scan_state.DISC) is None:
        scan.calibrate_disc(convergence_angle, show_progressbar=False)


def calibrate_alone(
    scan: Diffraction4DStereo, material: Crystal, hints: Hints, defocus_sign: int | None
) -> Solution:
    """Calibrate what a scan lacks besides its disc, and search its orientation."""
    renewing.renew_crystal(scan, is_replaced=True)
    renewing.renew(scan, False)
    refusal = scan._calibrate_missing_angles(defocus_sign)
    if refusal is not None and scan.metadata.get_item("Stereo.kikuchi_azimuth") is None:
        raise refusal  # a missing rotation is that of the other scans
    return indexing.search_pattern(scan, material, hints)


def read_camera(scan: Diffraction4DStereo) -> OwnCamera:
    """Return the rotation and the flip that a scan has in its metadata."""
    stereo = scan.metadata.Stereo
    return OwnCamera(
        rotation=stereo.get_item("scan_rotation"),
        sigma=stereo.get_item("scan_rotation_sigma"),
        band_azimuth=float(stereo.kikuchi_azimuth),
        flip=bool(stereo.get_item("scan_flip")),
        flip_source=scan_state.flip_source(scan),
    )


def share_calibration(
    members: Sequence[Member], setup: Setup, remarks: Remarks
) -> list[FoilOrientation]:
    """Give the scans a setup and one indexing; return their orientations in their scans."""
    rotations, sigma = setup.fit_rotations()
    for index, member in enumerate(members):
        member.alone.restore()
        _write_camera(member.scan, setup, index)
    if len(members) > 1 and sigma <= UNCERTAIN and not setup.offsets.any():
        remarks.withdraw(DoubtCode.ROTATION_UNCERTAIN)
        for member in members:
            withdraw_doubts(member.scan, "calibrate_rotation", DoubtCode.ROTATION_UNCERTAIN)
    return _share_crystal(members, rotations.tolist(), setup.flip, remarks)


def _write_camera(scan: Diffraction4DStereo, setup: Setup, index: int) -> None:
    """Write what a scan, as it was calibrated alone, takes from the setup of its series."""
    scan_state.write(scan, scan_flip=setup.flip, scan_flip_source=setup.flip_source)
    if setup.cameras[index].is_given:
        return
    if setup.is_reversed[index] and (defocus := scan_state.current_defocus(scan)) is not None:
        scan_state.write_defocus(scan, -defocus)
    rotations, sigma = setup.fit_rotations()
    own = float(setup.own_rotations[index])
    if abs(wrapped(own - rotations[index])) <= MAX_KEPT_ERROR_DEG:
        scan_state.write(scan, scan_rotation=own)
    else:
        scan_state.write(scan, scan_rotation=float(rotations[index]), scan_rotation_sigma=sigma)


def warn_of_setup(members: Sequence[Member], setup: Setup) -> None:
    """Name the scans whose rotations differ, and those whose own calibration was overruled."""
    rotations, _ = setup.fit_rotations()
    messages = []
    for index, (member, camera) in enumerate(zip(members, setup.cameras, strict=True)):
        if camera.flip_source != "assumed" and camera.flip != setup.flip:
            messages.append(
                f"{member.name} has scan_flip={camera.flip}, but the scans together have "
                f"{setup.flip}, which is taken."
            )
        if setup.contradicts(index):
            messages.append(
                f"{member.name} has a scan rotation of {setup.own_rotations[index]:.0f}° by "
                f"itself, and {members[0].name} has one of {setup.own_rotations[0]:.0f}°. Their "
                "lines do not confirm that difference, so the scans are joined with rotations of "
                f"{rotations[index]:.0f}° and {rotations[0]:.0f}°. If you know both rotations, "
                "give them by calibrate_rotation()."
            )
        elif setup.offsets[index] and not (camera.is_given and setup.cameras[0].is_given):
            messages.append(
                f"{member.name} has a scan rotation of {rotations[index]:.0f}°, which it keeps, "
                f"and {members[0].name} has one of {rotations[0]:.0f}°. If neither the rotation "
                "nor the camera length was changed at the microscope, one value is wrong: give the "
                "true rotation by calibrate_rotation()."
            )
    for message in messages:
        report_doubt(message, CalibrationWarning)


def _share_crystal(
    members: Sequence[Member], rotations: Sequence[float], flip: bool, remarks: Remarks
) -> list[FoilOrientation]:
    """Calibrate the crystal of each scan; return their orientations in the indices of the first."""
    material = members[0].solution.reflectors.crystal
    fits = [[(member.solution.best, 0.0), *member.solution.others] for member in members]
    options = [
        [Option(fit.matrix, COST_PER_VARIANCE * margin**2) for fit, margin in of_pattern]
        for of_pattern in fits
    ]
    indexings = index_alike(material, options)
    for member, chosen in zip(members, indexings, strict=True):
        if chosen.tilt > MAX_TILT_DEG or chosen.twist > MAX_TWIST_DEG:
            raise ValueError(
                f"{member.name} is of another grain than {members[0].name}: at the least, its "
                f"crystal is tilted by {chosen.tilt:.0f}° and turned by {chosen.twist:.0f}° about "
                "the beam, which a double-tilt holder does not do. Leave it out, or crop all scans "
                "to one grain. If another camera length has rotated its pattern that far, record "
                "all scans with one."
            )

    is_right_lattice = _is_right_lattice(members)
    foils: list[FoilOrientation] = []
    naming = np.eye(3)
    for member, rotation, chosen, own in zip(members, rotations, indexings, fits, strict=True):
        margins = np.sqrt(chosen.costs.clip(0) / COST_PER_VARIANCE)
        judged = [(fit, float(margin)) for (fit, _), margin in zip(own, margins, strict=True)]
        best, _ = judged.pop(chosen.choice)
        solution = replace(member.solution, best=best, others=judged)
        with remarks.of(member.name):
            indexing.accept_solution(member.scan, member.hints, solution, is_right_lattice)
        foil = orienting.calibrated_foil(member.scan, rotation, flip)
        to_scan = detector_to_scan(rotation, flip)
        matrix = lattice_in_scan(best.matrix @ chosen.symmetry, to_scan)
        if not foils:  # the first has the indices that its hints ask for
            naming = matrix.T @ foil.matrix
        foils.append(_renamed(foil, matrix @ naming, member.hints))
    return foils


def _is_right_lattice(members: Sequence[Member]) -> bool:
    """Return whether no other packing of the atoms explains the patterns of one grain better."""
    if sum(member.solution.is_decisive for member in members) >= MIN_DECISIVE_PATTERNS:
        return True
    worst = min(members, key=lambda member: member.solution.explained)
    return find_better_lattice(worst.solution, scan_state.beam_energy(worst.scan)) is None


def _renamed(foil: FoilOrientation, matrix: np.ndarray, hints: Hints) -> FoilOrientation:
    """Return an orientation as an equivalent `matrix` names it; g has the sign of its hint."""
    material = foil.crystal
    g = np.rint(material.direct @ matrix.T @ foil.g_vector()).astype(int)
    if hints.g is not None and np.array_equal(-g, hints.g):
        g = -g
    return foil_of_matrix(material, matrix, g, "scan")
