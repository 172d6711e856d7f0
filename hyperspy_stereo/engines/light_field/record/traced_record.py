"""What traced lines record of their field and their quality, and the doubts that follow."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.light_field.cores import (
    MAX_VACUUM,
    MIN_VACUUM_FRACTION,
    OTHER_GRAIN,
    VACUUM,
    CoreVolume,
    find_faulted,
    is_usable,
)
from hyperspy_stereo.engines.light_field.paths.loops import count_inclusions
from hyperspy_stereo.engines.light_field.record.quality import Quality, causes_of_poor_result
from hyperspy_stereo.geometry.affine import apply_affine, invert_affine
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.record.field_map import FieldMap
from hyperspy_stereo.lines.record.flat_depths import MIN_ESTIMATED_RECALL, warn_of_traced_flat
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning

MAX_STEP_NM, ANGLES_MRAD = 10.0, (7.0, 120.0)  # a little beyond what was trained
MIN_ELECTRONS = 1000.0  # per position, in the disc
# From these on a finding is told: fractions of the field, a number, and an angle.
MIN_FRACTIONS = {"vacuum": MIN_VACUUM_FRACTION, "other_grain": 0.02, "planar_faults": 0.01}
MIN_INCLUSIONS = 5
MIN_BENDING_MRAD = 15.0


def describe_traced(
    network: LineSet, cores: CoreVolume, angle: float, bending: float
) -> dict[str, Any]:
    """Give lines the map of their field; warn of what else it shows, and return its record."""
    _describe_field(network, cores, angle)
    findings = findings_of(cores, float(bending))
    for message in warnings_for(findings):
        report_doubt(message, ImageQualityWarning)
    return {"findings": findings} if findings else {}


def judge_traced(
    network: LineSet, cores: CoreVolume, angle: float, quality: Quality, has_scan: bool
) -> dict[str, Any]:
    """Return the record of the thickness and the quality of some lines, and warn if it is poor."""
    thickness = float(cores.thickness * thickness_per_px(cores, network.pixel_size, angle))
    record: dict[str, Any] = {
        "thickness": thickness,
        "thickness_error": cores.thickness_error * thickness,
        "length_error": cores.calibration.length_error,
        "length_factor": cores.calibration.length_factor,
    }
    record |= quality.to_record(cores)
    causes = causes_of_poor_result(cores, quality)
    if quality.recall < MIN_ESTIMATED_RECALL:
        warn_of_traced_flat(has_scan, cores.n_segments, causes)
    elif quality.is_poor and not cores.n_segments:  # segments seldom reach what is asked of a scan
        report_doubt(
            f"Much of the visible length may be missing, or at a wrong depth. {' '.join(causes)}",
            ImageQualityWarning,
            DoubtCode.POORLY_TRACED,
        )
    if cores.is_mirrored:
        report_doubt(
            "The depths may be mirrored: by their contrast, the lines nearest to the source "
            "lie at the exit surface. Reconstruct with the other defocus_sign, or rotate by "
            "180° more.",
            CalibrationWarning,
            DoubtCode.DEPTHS_MIRRORED,
        )
    return record


def warn_if_unlike_training(cores: CoreVolume, step_nm: float, angle: float) -> None:
    """Warn of a dose, a step or a semi-angle (mrad) for which the U-Net was not trained."""
    reasons = []
    if cores.electrons < MIN_ELECTRONS:
        reasons.append(
            f"The dose is low: the noise is that of about {cores.electrons:.0f} electrons per "
            "position, and faint lines will be missed. Raise the dwell time or the probe current "
            "to 10,000 or more, or bin the scan."
        )
    if step_nm > MAX_STEP_NM:
        reasons.append(
            f"The scan step is {step_nm:.3g} nm, and the U-Net was trained on 1 to 8 nm: the "
            "parallax is a small fraction of a pixel. Scan with a finer step."
        )
    if not ANGLES_MRAD[0] <= angle <= ANGLES_MRAD[1]:
        reasons.append(
            f"The convergence semi-angle is {angle:.3g} mrad, and the U-Net was trained on 8 to "
            "100 mrad, so that the depths may be wrong. Choose a condenser aperture in that range, "
            "or tilt the specimen and use a StereoPair."
        )
    for reason in reasons:
        report_doubt(reason, ImageQualityWarning)


def _describe_field(network: LineSet, cores: CoreVolume, angle: float) -> None:
    """Give lines the map of where they were looked for."""
    geometry, unit = network.view_geometry, thickness_per_px(cores, network.pixel_size, angle)
    shape = geometry.scan_shape or geometry.image_shape
    assert shape is not None
    positions = np.argwhere(np.ones(shape, bool))[:, ::-1]
    if geometry.scan_shape is not None:
        positions = apply_affine(invert_affine(network.to_scan), positions)
    x, y = cores.voxels_at(positions).T
    nearest = ndimage.distance_transform_edt(~cores.inside, None, False, True)

    def in_scan(image: np.ndarray) -> np.ndarray:
        values = ndimage.map_coordinates(image[*nearest], [y, x], order=1, mode="nearest")
        return values.reshape(shape)

    regions = np.array([in_scan(region) for region in cores.regions])
    thickness = unit * in_scan(cores.faces[1] - cores.faces[0]).clip(0)
    is_left_out, is_vacuum = ~is_usable(regions), regions[VACUUM] > regions[OTHER_GRAIN]
    thickness[is_left_out] = np.nan
    left_out = is_left_out & is_vacuum, is_left_out & ~is_vacuum
    is_faulted = find_faulted(regions)
    network.field_map = FieldMap(*left_out, is_faulted, thickness.astype(np.float32))
    network.foil_fraction = cores.searched_fraction


def thickness_per_px(cores: CoreVolume, pixel_size: float, angle: float) -> float:
    """Return the thickness, in the unit of a pixel, for each px of parallax between the faces."""
    depth_per_px = cores.binning * pixel_size / np.tan(angle / 1000)
    return float(cores.calibration.thickness_factor * depth_per_px)


def findings_of(cores: CoreVolume, bending: float) -> dict[str, Any]:
    """Return what is to be told of a volume, whose band moves by `bending` mrad over the field."""
    findings: dict[str, Any] = {"bending": bending} if bending >= MIN_BENDING_MRAD else {}
    if cores.inside.any():
        regions = cores.regions[:, cores.inside]
        is_in_region = [
            regions[VACUUM] > MAX_VACUUM,
            regions[OTHER_GRAIN] > 0.5,
            find_faulted(regions),
        ]
        fractions = zip(MIN_FRACTIONS, np.mean(is_in_region, axis=1).tolist(), strict=True)
        findings |= {name: value for name, value in fractions if value >= MIN_FRACTIONS[name]}
    if (n_inclusions := count_inclusions(cores)) >= MIN_INCLUSIONS:
        findings["inclusions"] = n_inclusions
    return findings


def warnings_for(findings: Mapping[str, Any]) -> list[str]:
    """Return a message for each finding that changes what the lines mean."""
    messages = {
        "vacuum": (
            "The scan reaches the edge of the foil: {:.0%} of it is vacuum. That part is left out "
            "of the lines and of their density; plot_overlay() shows it. A thin wedge can seem "
            "twice as thick as it is: for a density, scan a thicker part."
        ),
        "other_grain": (
            "A second grain, which lacks the Kikuchi band that is used, fills {:.0%} of the scan. "
            "It is left out of the lines and of their density; plot_overlay() shows it. For its "
            "lines, crop the scan to it with s.inav and reconstruct that, or tilt it to a band."
        ),
        "planar_faults": (
            "Stacking faults or other planar defects show their fringes in {:.0%} of the scan. The "
            "partials at their borders are among the lines, and lines that cross the fringes are "
            "less sure."
        ),
        "bending": (
            "The lattice bends by {:.0f} mrad over the scan. The views follow the Kikuchi band, "
            "but have less room in the disc: a smaller field of view gives more accurate depths."
        ),
    }
    return [text.format(findings[name]) for name, text in messages.items() if name in findings]
