"""How a scan was read for some lines, so that refining and inspecting them read it the same way."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.engines.light_field.calibration import DEFAULT_WEIGHTS, KIND
from hyperspy_stereo.engines.light_field.depth_scale import stretch_volume
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.geometry.affine import as_affine
from hyperspy_stereo.geometry.views import rotate_incidence
from hyperspy_stereo.runtime.doubt_records import add_doubts, doubt_codes_of, withdraw_doubts
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.provenance import stereo_entry
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.signals.renewal import renewing
from hyperspy_stereo.signals.steps import calibrating, light_field

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.signals.scan import Diffraction4DStereo
    from hyperspy_stereo.signals.view_stack import ViewStack

# Beyond these, scan and lines contradict each other: the direction of the parallax, and the
# convergence angle, relative.
MAX_PARALLAX_ERROR_DEG, MAX_ANGLE_ERROR = 20.0, 0.02


@dataclass(frozen=True, eq=False)
class ScanReading:
    """A scan with band, rotation and flip of some lines, and the U-Net that they come from."""

    scan: Diffraction4DStereo
    settings: dict[str, Any]  # weights and device, as `light_field.detect_cores` takes them
    depth_scale: float = 1.0  # by which a measured thickness has stretched the lines

    @classmethod
    def of(
        cls, scan: Diffraction4DStereo, lines: DislocationNetwork, show_progressbar: bool | None
    ) -> ScanReading:
        """Give a scan what it lacks of the calibration of its lines; refuse a contradiction."""
        record = lines.provenance.get("Stereo", {})
        _restore_disc(scan, lines, show_progressbar)
        if "kikuchi_azimuth" in record.get("Disc", {}):
            _restore_band(scan, record["Disc"])
        if "scan_rotation" in record:
            _restore_rotation(scan, lines, record)
        return cls(scan, {}).with_network_of(lines)

    def with_network_of(self, lines: DislocationNetwork) -> ScanReading:
        """Return the same reading by the U-Net that other lines of the scan come from."""
        depth_scale = stereo_entry(lines, "Reconstruction", "depth_scale", default=1.0)
        return ScanReading(self.scan, _network_settings(lines), depth_scale)

    def cores(
        self, step: float, direction: str | float = "auto", rotation: float | None = None
    ) -> ScanCores:
        """Return the volume of the U-Net, in the unit of `step`; it is computed only once."""
        return self.cores_of(light_field.views_in_memory(self.scan, direction, rotation), step)

    def cores_of(self, views: ViewStack, step: float) -> ScanCores:
        """Return the `cores` in a light field of the scan."""
        cores, _ = light_field.detect_cores(views, self.settings, False, self.scan)
        cores = stretch_volume(cores, self.depth_scale)
        angle = float(self.scan.metadata.get_item(scan_state.CONVERGENCE_ANGLE))
        return ScanCores.of(cores, as_affine(views.view_geometry.to_scan), step, angle)


def _restore_disc(
    scan: Diffraction4DStereo, lines: DislocationNetwork, show_progressbar: bool | None
) -> None:
    is_of_scan = lines.metadata.has_item(scan_state.DISC)
    recorded = lines.metadata.get_item(scan_state.CONVERGENCE_ANGLE) if is_of_scan else None
    angle = scan.metadata.get_item(scan_state.CONVERGENCE_ANGLE)
    edits = lines.metadata.get_item("Stereo.edits", default=[])
    is_rescaled = any("stereo angle" in edit for edit in edits)  # so that they differ on purpose
    if angle and recorded and not is_rescaled and abs(angle / recorded - 1) > MAX_ANGLE_ERROR:
        raise ValueError(
            f"The lines were found with a convergence angle of {recorded:.4g} mrad, and the scan "
            f"has {angle:.4g} mrad, so that their depths do not agree. Call reconstruct() again, "
            f"or calibrate_disc({recorded:.4g}) if that is the right angle."
        )
    if not scan.metadata.has_item(scan_state.DISC):
        scan.calibrate_disc(angle or recorded, show_progressbar=show_progressbar)
    renewing.renew(scan, False)


def _restore_band(scan: Diffraction4DStereo, disc: dict[str, Any]) -> None:
    """Take the band of the lines, unless the user has given the scan another."""
    stereo, azimuth = scan.metadata.Stereo, disc["kikuchi_azimuth"]
    if stereo.has_item("kikuchi_azimuth"):
        turn = abs((stereo.kikuchi_azimuth - azimuth + 90) % 180 - 90)
        if turn < renewing.MAX_BAND_TURN_DEG or not stereo.has_item("kikuchi_width"):
            return
    band = {"w0": disc["kikuchi_offset"], "edges": disc.get("kikuchi_edges")}
    calibrating.write_kikuchi(scan, azimuth, band | {"width": disc.get("kikuchi_width")})
    calibrating.locate_band(scan)


def _restore_rotation(
    scan: Diffraction4DStereo, lines: DislocationNetwork, record: dict[str, Any]
) -> None:
    """Take the rotation of the lines, unless the scan has one that is known up to its sign."""
    stereo, flip = scan.metadata.Stereo, bool(record.get("scan_flip"))
    if stereo.has_item("scan_rotation") and DoubtCode.FOCUS_SIDE_UNKNOWN not in doubt_codes_of(
        scan
    ):
        _check_rotation(scan, record)
        return
    rotation, source = record["scan_rotation"], record.get("scan_flip_source")
    if scan_state.flip_source(scan) == "given":  # which leaves the parallax along the band alone
        given = bool(stereo.scan_flip)
        rotation += 2 * record.get("kikuchi_azimuth", 0.0) * (int(given) - int(flip))
        rotation, flip, source = 180 - (180 - rotation) % 360, given, "given"
    sigma = record.get("scan_rotation_sigma")
    scan_state.write(scan, scan_rotation=rotation, scan_rotation_sigma=sigma)
    scan_state.write(scan, scan_flip=flip, scan_flip_source=source or "assumed")
    to_scan_units = abs(scan.axes_manager.navigation_axes[0].scale) / lines.view_geometry.scan_step
    scan_state.write_defocus(
        scan, record["defocus"] * to_scan_units if "defocus" in record else None
    )
    withdraw_doubts(scan, "calibrate_rotation")
    if DoubtCode.FOCUS_SIDE_UNKNOWN in doubt_codes_of(lines):
        add_doubts(scan, "calibrate_rotation", [calibrating.MAY_BE_MIRRORED])


def _check_rotation(scan: Diffraction4DStereo, record: dict[str, Any]) -> None:
    """Refuse a scan whose parallax along the band runs another way than that of the lines."""
    stereo, azimuth = scan.metadata.Stereo, np.radians(record.get("kikuchi_azimuth", 0.0))
    along_band = np.array([[np.cos(azimuth), np.sin(azimuth)]])
    now = rotate_incidence(
        along_band, stereo.scan_rotation, flip=bool(stereo.get_item("scan_flip"))
    )
    then = rotate_incidence(along_band, record["scan_rotation"], flip=bool(record.get("scan_flip")))
    if now[0] @ then[0] < np.cos(np.radians(MAX_PARALLAX_ERROR_DEG)):
        raise ValueError(
            f"The lines were found with a scan rotation of {record['scan_rotation']:.0f}°, and the "
            f"scan now has {stereo.scan_rotation:.0f}°, so that their depths do not agree. Call "
            f"reconstruct() again, or calibrate_rotation({record['scan_rotation']:.1f}) if that "
            "is the right one."
        )


def _network_settings(lines: DislocationNetwork) -> dict[str, Any]:
    """Return the weights and the device that lines were found with, if they can be used here."""
    from hyperspy_stereo.engines.light_field.core_networks import RETIRED_WEIGHTS
    from hyperspy_stereo.neural.device import checked_device
    from hyperspy_stereo.weights.weight_files import read_info

    detection = lines.provenance.get("Stereo", {}).get("Detection", {})
    if detection.get("method") != light_field.LAYOUT or "weights" not in detection:
        return {}
    if detection.get("read") == "segments":  # their weights cannot read the whole scan
        return {}
    settings, identity = {}, detection["weights"]
    weights = identity.get("file", identity["name"])
    if weights in RETIRED_WEIGHTS:
        return {}
    try:
        info = read_info(weights, KIND)
    except ValueError, OSError:
        info = {}
    if info.get("sha256") != identity["sha256"]:
        report_doubt(
            f"The lines were found with the weights {weights!r}, which are missing or have "
            f"changed: {DEFAULT_WEIGHTS!r} judge them. Put the file back, or reconstruct again.",
            CalibrationWarning,
        )
    else:
        settings["weights"] = weights
    if "device" in detection:
        with suppress(ValueError):  # another computer lacks that card, and gets the same result
            settings["device"] = checked_device(detection["device"])
    return settings
