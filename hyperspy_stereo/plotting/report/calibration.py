"""The calibration of a scan: as plain values for a file, and in words."""

from __future__ import annotations

from typing import Any


def calibration_of(record: dict[str, Any]) -> dict[str, Any]:
    """Return the calibration in the record of a scan's result; None is what was not found."""
    stereo = record.get("Stereo", {})
    disc = stereo.get("Disc", {})
    microscope = record.get("Acquisition_instrument", {}).get("TEM", {})
    return {
        "convergence_angle_mrad": microscope.get("convergence_angle"),
        "disc_centre_px": disc.get("centre"),
        "disc_radius_px": disc.get("radius"),
        "kikuchi_azimuth_deg": _kikuchi_azimuth(stereo),
        "scan_rotation_deg": stereo.get("scan_rotation"),
        "scan_rotation_sigma_deg": stereo.get("scan_rotation_sigma"),
        "scan_flip": stereo.get("scan_flip"),
        "scan_flip_source": stereo.get("scan_flip_source"),
        "crystal": stereo.get("Crystal"),
        "defocus": stereo.get("defocus"),
        "corrections": list(stereo.get("Cleaning", {}).get("notes") or []),
    }


def _kikuchi_azimuth(stereo: dict[str, Any]) -> float | None:
    """Return the azimuth that the detectors lay along, or else the calibrated one."""
    if stereo.get("Detector", {}).get("along_band") is False:  # its azimuth is a placeholder
        return None
    return stereo.get("kikuchi_azimuth", stereo.get("Disc", {}).get("kikuchi_azimuth"))


def calibration_rows(calibration: dict[str, Any], units: str) -> list[tuple[str, str]]:
    """Return names and values of a calibration; `units` are those of the scan."""
    x, y = calibration["disc_centre_px"]
    disc = f"centre ({x:.2f}, {y:.2f}) px, radius {calibration['disc_radius_px']:.2f} px"
    if (angle := calibration["convergence_angle_mrad"]) is not None:
        disc += f" = {angle:.4g} mrad"
    azimuth = calibration["kikuchi_azimuth_deg"]
    band = "none found" if azimuth is None else f"azimuth {azimuth:.1f}°"

    rotation = "not known"
    if (degrees := calibration["scan_rotation_deg"]) is not None:
        sigma = calibration["scan_rotation_sigma_deg"]
        rotation = f"{degrees:.1f}°" + ("" if sigma is None else f" ± {sigma:.1f}°")
        rotation += ", detector mirrored" if calibration["scan_flip"] else ""
        if calibration["scan_flip_source"] == "assumed":
            rotation += " (flip assumed)"
    rows = [("disc", disc), ("Kikuchi line", band), ("scan rotation", rotation)]
    if (defocus := calibration["defocus"]) is not None:
        rows.append(("defocus", f"{defocus:.0f} {units}, at the depth of the strongest contrast"))
    if (crystal := calibration["crystal"]) is not None:
        orientation = f"{crystal['name']}, beam from {crystal['zone_axis']}, g = {crystal['g']}"
        orientation += f" at {crystal['azimuth']:.0f}°" + (
            "" if crystal["is_sure"] else " (unsure)"
        )
        fit = f"{crystal['explained']:.0%} explained, semi-angle {crystal['convergence_angle']:.1f}"
        rows += [("crystal", orientation), ("Bragg lines", f"{fit} mrad")]
    return rows
