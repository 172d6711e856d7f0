"""What only the operator knows of a scan: how it is set, and what is said if it is missing."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.files.axes import pixel_along
from hyperspy_stereo.geometry.lengths import Length, as_lengths
from hyperspy_stereo.runtime.arguments import real_number
from hyperspy_stereo.runtime.doubt_records import doubt_codes_of
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY
from hyperspy_stereo.runtime.units import ENERGY_LIMITS_KEV, METRES
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.calibration.scan_state import CONVERGENCE_ANGLE, DEFOCUS_SIGN

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

#: The arguments of ``set_microscope_parameters``, with what each of them means.
PARAMETERS = {
    "convergence_angle": "the probe's convergence semi-angle in mrad",
    "step": "the scan step in nm",
    "beam_energy": "the beam energy in keV",
    "defocus_sign": "the side of the focus (1 if the specimen lies beyond it, -1 if before it)",
}
STEP_LIMITS_NM = (1e-3, 1e3)
MAX_STEP_DIFFERENCE = 0.02  # relative, between x and y


def write_parameters(
    scan: Signal2D,
    beam_energy: float | None,
    convergence_angle: float | None,
    step: Length | None,
    defocus_sign: int | None,
) -> None:
    """Write the values that are not None; if any is refused, none is written."""
    check_defocus_sign(defocus_sign)
    angle = None if convergence_angle is None else check_semi_angle(convergence_angle)
    energy = _check_within(beam_energy, "beam_energy", "keV", ENERGY_LIMITS_KEV)
    step = _check_within(as_lengths(step, "step", "nm"), "step", "nm", STEP_LIMITS_NM)
    if step is not None:
        _refuse_two_steps(scan)
    if energy is not None:
        scan.calibration.beam_energy = energy  # pyxem keeps the wavelength too
    if angle is not None:
        scan.metadata.set_item(CONVERGENCE_ANGLE, angle)
    if defocus_sign is not None:
        scan.metadata.set_item(DEFOCUS_SIGN, int(defocus_sign))
    if step is not None:
        for axis in scan.axes_manager.navigation_axes[:2]:
            axis.offset *= step / abs(axis.scale)
            axis.scale = np.sign(axis.scale) * step
            axis.units = "nm"
        scan_state.current_defocus(scan)


def _refuse_two_steps(scan: Signal2D) -> None:
    axes = scan.axes_manager.navigation_axes[:2]
    sizes = [abs(size) * METRES.get(unit, 1.0) for size, unit in map(pixel_along, axes)]
    if len(sizes) == 2 and abs(sizes[1] / sizes[0] - 1) > MAX_STEP_DIFFERENCE:
        raise ValueError(
            f"The steps of this scan are {sizes[1] / sizes[0]:.3g} times as long along y as along "
            "x, so that one step would distort it. rebin() it to square steps first, or, if its "
            "axes are wrong, give both the same scale."
        )


def follow_defocus_sign(scan: Signal2D, given: int | None) -> int | None:
    """Return the side of the focus for a step; one that is given replaces one that was set."""
    check_defocus_sign(given)
    if given is not None and scan.metadata.has_item(DEFOCUS_SIGN):
        scan.metadata.set_item(DEFOCUS_SIGN, int(given))
    return scan.metadata.get_item(DEFOCUS_SIGN, default=given)


def check_defocus_sign(sign: int | None) -> None:
    """Refuse what is no side of the focus."""
    if sign not in (None, -1, 1):
        raise ValueError(f"defocus_sign must be 1, -1 or None, got {sign!r}.")


def check_semi_angle(value: float) -> float:
    """Return the probe's convergence semi-angle in mrad, checked for other units."""
    angle = real_number(value, "convergence_angle", "mrad")
    if not 0 < angle < 500:
        raise ValueError(f"convergence_angle must be a semi-angle in mrad above 0, got {angle:g}.")
    if angle < 0.2:  # mrad
        raise ValueError(
            f"convergence_angle is a semi-angle in mrad, and no probe has as little as {angle:g} "
            f"mrad; {angle:g} rad would be {1000 * angle:g} mrad."
        )
    return angle


def list_missing(scan: Signal2D, defocus_sign: int | None = None) -> list[str]:
    """Return the `PARAMETERS` that a scan lacks, unless a call has given the side of the focus."""
    has = scan.metadata.has_item
    is_rotation_signed = has("Stereo.scan_rotation") and (
        DoubtCode.FOCUS_SIDE_UNKNOWN not in doubt_codes_of(scan)
    )
    is_known = {
        "convergence_angle": has(CONVERGENCE_ANGLE),
        "step": scan_state.stated_step_nm(scan) is not None,
        "beam_energy": has(BEAM_ENERGY),
        "defocus_sign": defocus_sign is not None or has(DEFOCUS_SIGN) or is_rotation_signed,
    }
    return [name for name in PARAMETERS if not is_known[name]]


def describe_missing(names: list[str]) -> str:
    """Return sentences that name some of the `PARAMETERS`, and the call that sets them."""
    meanings = "; ".join(PARAMETERS[name] for name in names)
    arguments = ", ".join(f"{name}=..." for name in names)
    return f"Not known of this scan: {meanings}. Call s.set_microscope_parameters({arguments})."


def refuse_unknown_angle(scan: Signal2D, defocus_sign: int | None = None) -> None:
    """Raise an error that lists all that is missing, if the convergence angle cannot be known."""
    if not scan.metadata.has_item(CONVERGENCE_ANGLE) and not scan_state.stated_mrad_per_px(scan):
        raise ValueError(
            f"{describe_missing(list_missing(scan, defocus_sign))} To go on, give "
            "convergence_angle at least; calibrate_disc(convergence_angle=...) takes it too."
        )


def warn_of_unknown_step(scan: Signal2D, defocus_sign: int | None) -> None:
    """Warn of all that is missing, if lengths will be in pixels."""
    missing = list_missing(scan, defocus_sign)
    if "step" in missing:
        message = f"All lengths will be in pixels. {describe_missing(missing)}"
        report_doubt(message, CalibrationWarning)


def read_angle_from_axes(scan: Signal2D, radius_px: float) -> float:
    """Return the semi-angle that the scale of the detector gives a disc, and say so."""
    angle = check_semi_angle(radius_px * scan_state.stated_mrad_per_px(scan))
    report_doubt(
        f"The convergence semi-angle is taken to be {angle:.3g} mrad, from the scale of the "
        "detector axes; all depths follow it. If you know better, call "
        "s.set_microscope_parameters(convergence_angle=...).",
        CalibrationWarning,
    )
    return angle


def _check_within(
    value: float | None, name: str, unit: str, limits: tuple[float, float]
) -> float | None:
    number = None if value is None else real_number(value, name, unit)
    if number is not None and not limits[0] <= number <= limits[1]:
        raise ValueError(
            f"{name} is in {unit}, from {limits[0]:g} to {limits[1]:g}, but {number:g} was given: "
            "check its unit."
        )
    return number
