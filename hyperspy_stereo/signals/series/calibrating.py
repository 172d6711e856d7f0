"""One camera and one crystal for all scans of a series."""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.naming import foil_of_matrix
from hyperspy_stereo.crystal.one_grain import Option, index_alike
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.scan.bands.shared_camera import (
    BandDirections,
    SharedCamera,
    fit_camera,
    wrapped,
)
from hyperspy_stereo.scan.indexing.hints import Hints
from hyperspy_stereo.scan.indexing.solution import Solution
from hyperspy_stereo.scan.rotation import UNCERTAIN, UNCERTAIN_ROTATION
from hyperspy_stereo.signals import scan_state
from hyperspy_stereo.signals.renewal import renewing
from hyperspy_stereo.signals.series.remarks import Remarks
from hyperspy_stereo.signals.steps import calibrating
from hyperspy_stereo.signals.steps.crystal import indexing, orienting
from hyperspy_stereo.warning_classes import CalibrationWarning, warnings_of, withdraw_warnings

if TYPE_CHECKING:
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

GIVEN_SIGMA_DEG = 0.1  # of a rotation that the user has calibrated
# Of a scan's own rotation from the shared one. Up to the first it is kept for its views, so that
# lines that were found earlier keep their frame. Beyond the second the scan itself was rotated.
MAX_KEPT_ERROR_DEG, MAX_MEASURING_ERROR_DEG = 5.0, 20.0
MAX_TILT_DEG, MAX_TWIST_DEG = 45.0, 20.0  # from the first scan, within one grain
# Minus the logarithm of the odds of an orientation, for the square of the standard errors by which
# another beats it. It is half that of a Gaussian, as the errors of the model have long tails.
COST_PER_VARIANCE = 0.25


@dataclass(frozen=True, eq=False)
class Member:
    """A scan of the series, by the `name` that messages give it, with its indexed pattern."""

    number: int
    name: str
    scan: Diffraction4DStereo
    hints: Hints
    solution: Solution


def calibrate_alone(
    scan: Diffraction4DStereo,
    material: Crystal,
    hints: Hints,
    convergence_angle: float | None,
    defocus_sign: int | None,
) -> Solution:
    """Calibrate what a scan lacks as `reconstruct` does, and index its pattern."""
    known = scan.metadata.get_item
    is_other_angle = convergence_angle not in (None, known(scan_state.CONVERGENCE_ANGLE))
    if is_other_angle or known(scan_state.DISC) is None:
        scan.calibrate_disc(convergence_angle, show_progressbar=False)
    renewing.renew_crystal(scan, is_replaced=True)
    renewing.renew(scan, False)
    refusal = scan._calibrate_missing_angles(defocus_sign)
    if refusal is not None and known("Stereo.kikuchi_azimuth") is None:
        raise refusal  # a missing rotation is that of the other scans
    return indexing.solve_pattern(scan, material, hints)


def share_calibration(
    members: Sequence[Member], defocus_sign: int | None, remarks: Remarks
) -> list[FoilOrientation]:
    """Give the scans one camera and one indexing; return their orientations in their scans."""
    cameras = _share_camera(members, defocus_sign)
    if len(members) > 1 and max(camera.sigma for camera in cameras) <= UNCERTAIN:
        remarks.withdraw(UNCERTAIN_ROTATION)
        for member in members:
            for text in warnings_of(member.scan):
                if text.startswith(UNCERTAIN_ROTATION):
                    withdraw_warnings(member.scan, "calibrate_rotation", text)
    return _share_crystal(members, cameras, remarks)


def _share_camera(members: Sequence[Member], defocus_sign: int | None) -> list[SharedCamera]:
    """Fit rotation and flip to all scans, and give them to those that contradict; return each's."""
    bands = [_band_directions(member.scan) for member in members]
    if not any(bands):
        raise ValueError(
            "None of the scans shows the parallax from which the scan rotation is measured. Give "
            "it to one of them, by calibrate_rotation(rotation=...)."
        )
    camera = fit_camera([band for band in bands if band], is_signed=defocus_sign is not None)
    sources = {
        scan_state.flip_source(member.scan)
        for member in members
        if bool(member.scan.metadata.get_item("Stereo.scan_flip")) == camera.flip
    }
    source = "measured" if camera.shows_flip or "measured" in sources else "assumed"
    source = "given" if "given" in sources else source
    return [
        _adopt_camera(member, band, camera, source)
        for member, band in zip(members, bands, strict=True)
    ]


def _band_directions(scan: Diffraction4DStereo) -> BandDirections | None:
    stereo = scan.metadata.Stereo
    if not stereo.has_item("scan_rotation"):
        return None
    flip, azimuth = bool(stereo.get_item("scan_flip")), float(stereo.kikuchi_azimuth)
    return BandDirections(
        in_scan=stereo.scan_rotation + (-azimuth if flip else azimuth),
        on_detector=azimuth,
        sigma=stereo.get_item("scan_rotation_sigma") or GIVEN_SIGMA_DEG,
        flip=None if scan_state.flip_source(scan) == "assumed" else flip,
    )


def _adopt_camera(
    member: Member, band: BandDirections | None, camera: SharedCamera, flip_source: str
) -> SharedCamera:
    """Write what a scan takes from the shared camera; return the camera that holds for it."""
    scan = member.scan
    if band is not None and band.flip is (not camera.flip):
        warnings.warn(
            f"{member.name} has scan_flip={band.flip}, but the Kikuchi bands of all scans agree "
            f"only with {camera.flip}, which is taken.",
            CalibrationWarning,
            stacklevel=5,
        )
    scan_state.write(scan, scan_flip=camera.flip, scan_flip_source=flip_source)
    if band is None:
        scan_state.write(scan, scan_rotation=camera.rotation, scan_rotation_sigma=camera.sigma)
        return camera

    own, is_given = band.rotation(camera.flip), band.sigma == GIVEN_SIGMA_DEG
    if not is_given and abs(wrapped(own - camera.rotation)) > 180 - MAX_MEASURING_ERROR_DEG:
        own = wrapped(own + 180)  # its focus was on the other side of the foil
        if (defocus := scan_state.current_defocus(scan)) is not None:
            scan_state.write_defocus(scan, -defocus)
    error = abs(wrapped(own - camera.rotation))
    if error > max(MAX_MEASURING_ERROR_DEG, calibrating.MAX_ROTATION_SIGMAS * band.sigma):
        warnings.warn(
            f"{member.name} has a scan rotation of {own:.0f}°, which it keeps, and the others have "
            f"{camera.rotation:.0f}°. If that was not changed at the microscope, give it by "
            f"calibrate_rotation({camera.rotation:.0f}).",
            CalibrationWarning,
            stacklevel=5,
        )
        camera = camera._replace(rotation=own, sigma=band.sigma)
    elif error > MAX_KEPT_ERROR_DEG and not is_given:
        own = camera.rotation
        scan_state.write(scan, scan_rotation_sigma=camera.sigma)
    scan_state.write(scan, scan_rotation=own)
    return camera


def _share_crystal(
    members: Sequence[Member], cameras: Sequence[SharedCamera], remarks: Remarks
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
                "to one grain."
            )

    foils: list[FoilOrientation] = []
    naming = np.eye(3)
    for member, camera, chosen, own in zip(members, cameras, indexings, fits, strict=True):
        margins = np.sqrt(chosen.costs.clip(0) / COST_PER_VARIANCE)
        judged = [(fit, float(margin)) for (fit, _), margin in zip(own, margins, strict=True)]
        best, _ = judged.pop(chosen.choice)
        solution = replace(member.solution, best=best, others=judged)
        with remarks.of(member.name):
            indexing.accept_solution(member.scan, member.hints, solution)
        foil = orienting.calibrated_foil(member.scan, camera.rotation, camera.flip)
        to_scan = orienting.detector_to_scan(camera.rotation, camera.flip)
        matrix = orienting.lattice_in_scan(best.matrix @ chosen.symmetry, to_scan)
        if not foils:  # the first has the indices that its hints ask for
            naming = matrix.T @ foil.matrix
        foils.append(_renamed(foil, matrix @ naming, member.hints))
    return foils


def _renamed(foil: FoilOrientation, matrix: np.ndarray, hints: Hints) -> FoilOrientation:
    """Return an orientation as an equivalent `matrix` names it; g has the sign of its hint."""
    material = foil.crystal
    g = np.rint(material.direct @ matrix.T @ foil.g_vector()).astype(int)
    if hints.g is not None and np.array_equal(-g, hints.g):
        g = -g
    return foil_of_matrix(material, matrix, g, "scan")
