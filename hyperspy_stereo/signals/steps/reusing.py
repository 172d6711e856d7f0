"""Gives a scan the calibration of an earlier scan of the same settings, as far as that fits."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.runtime.doubt_records import add_doubts, doubts_of
from hyperspy_stereo.runtime.doubts import DoubtCode, collect_doubts, report_doubt, watch_doubts
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY, sources_of
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.calibration import microscope, scan_state
from hyperspy_stereo.scan.calibration.scan_state import CONVERGENCE_ANGLE, DEFOCUS_SIGN
from hyperspy_stereo.scan.cleaning.stage import clean_scan
from hyperspy_stereo.scan.cleaning.validity import discs_agree, patterns_agree
from hyperspy_stereo.signals.renewal import renewing
from hyperspy_stereo.signals.steps import calibrating

if TYPE_CHECKING:
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

BAND_VALUES = ("azimuth", "offset", "width", "edges", "sigma")
MAX_SETTING_ERROR = 0.01  # relative, between the values that two scans state
MAX_RADIUS_ERROR = 0.03  # relative, between two fits of one disc
OF_ROTATION = (
    DoubtCode.FOCUS_SIDE_UNKNOWN,
    DoubtCode.ROTATION_UNCERTAIN,
    DoubtCode.ROTATION_CONTRADICTED,
)


def reuse_calibration(scan: Diffraction4DStereo, earlier: Diffraction4DStereo) -> None:
    """See `Diffraction4DStereo.calibrate_like`."""
    _check_settings(scan, earlier)
    known = scan_state.clean_scan(earlier)
    step = scan_state.stated_step_nm(scan) or scan_state.stated_step_nm(earlier)
    has_same_raster = scan.data.shape == earlier.data.shape and (
        step == scan_state.stated_step_nm(earlier)
    )
    options = known.descan is not None, known.cleaning.enabled, step
    like = known if has_same_raster else None
    with watch_doubts() as doubts:
        cleaned = clean_scan(scan.data, None, scan_state.dead_pixels(scan), *options, like)
    disc = cleaned.disc
    if abs(disc.radius / known.disc.radius - 1) > MAX_RADIUS_ERROR:
        raise ValueError(
            f"The disc has a radius of {disc.radius:.1f} px in this scan, and of "
            f"{known.disc.radius:.1f} px in the earlier one: the aperture or the camera length "
            "differs. Calibrate this scan by itself, after set_microscope_parameters(...)."
        )
    energy, angle = (earlier.metadata.get_item(path) for path in (BEAM_ENERGY, CONVERGENCE_ANGLE))
    new_step = step if "step" in microscope.list_missing(scan) else None
    microscope.write_parameters(scan, energy, None, new_step, None)
    renewing.adopt_disc(scan, cleaned, angle, None, doubts, False)

    n_positions = scan.axes_manager.navigation_size
    has_same_pattern = discs_agree(disc, known.disc) and patterns_agree(
        known.pattern, cleaned.pattern, disc, cleaned.bad_pixels, n_positions
    )
    if has_same_pattern and earlier.metadata.has_item("Stereo.kikuchi_azimuth"):
        band = {name: earlier.metadata.get_item(f"Stereo.kikuchi_{name}") for name in BAND_VALUES}
        band |= {"w0": band["offset"], "azimuth_sigma": band["sigma"]}
        calibrating.write_kikuchi(scan, band["azimuth"], band)
        calibrating.locate_band(scan)
    if earlier.metadata.has_item("Stereo.scan_rotation"):
        _reuse_rotation(scan, earlier)
    name = ", ".join(sources_of(earlier)) or "an earlier scan"
    scan.metadata.set_item("Stereo.calibrated_like", name)


def _check_settings(scan: Diffraction4DStereo, earlier: Diffraction4DStereo) -> None:
    """Refuse an earlier scan that is not calibrated, or that states other settings."""
    if not hasattr(earlier, "calibrate_disc"):
        raise TypeError(
            f"calibrate_like() takes a calibrated 4D scan, got {type(earlier).__name__}."
        )
    if not earlier.metadata.has_item(scan_state.DISC):
        raise ValueError("The earlier scan is not calibrated: call its reconstruct() first.")
    shapes = [each.axes_manager.signal_shape for each in (scan, earlier)]
    differences = [] if shapes[0] == shapes[1] else ["patterns of {} and {} px".format(*shapes)]
    for path, unit in ((CONVERGENCE_ANGLE, "mrad"), (BEAM_ENERGY, "keV")):
        new, old = (each.metadata.get_item(path) for each in (scan, earlier))
        if None not in (new, old) and not np.isclose(new, old, rtol=MAX_SETTING_ERROR):
            differences.append(f"{new:g} and {old:g} {unit}")
    if differences:
        raise ValueError(
            f"This scan and the earlier one have other settings ({'; '.join(differences)}). "
            "Calibrate this scan by itself, after set_microscope_parameters(...)."
        )


def _reuse_rotation(scan: Diffraction4DStereo, earlier: Diffraction4DStereo) -> None:
    """Take over the rotation and the flip, unless the parallax of the scan contradicts them."""
    stereo = earlier.metadata.Stereo
    rotation, flip = float(stereo.scan_rotation), bool(stereo.get_item("scan_flip", default=False))
    scan_state.write(scan, scan_flip=flip, scan_flip_source=scan_state.flip_source(earlier))
    with collect_doubts() as trial:
        defocus, _ = calibrating.check_rotation(scan, rotation, flip, False)
    if trial:
        report_doubt(
            f"The rotation of the earlier scan, {rotation:.0f} degrees, does not fit this scan, "
            "and is measured anew. Was the scan direction changed?",
            CalibrationWarning,
        )
        scan.calibrate_rotation(show_progressbar=False)
        return
    scan_state.write(scan, scan_rotation=rotation, scan_rotation_sigma=None, scan_rotation_by=None)
    scan_state.write_defocus(scan, defocus)
    with watch_doubts() as of_sign:
        calibrating.warn_of_other_sign(scan, scan.metadata.get_item(DEFOCUS_SIGN))
    inherited = [doubt for doubt in doubts_of(earlier) if doubt.code in OF_ROTATION]
    add_doubts(scan, "calibrate_rotation", [*inherited, *of_sign], replaces=True)
