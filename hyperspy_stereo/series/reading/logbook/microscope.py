"""The holder's axis and the rotation of the patterns, taken over from an earlier series."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hyperspy_stereo.files.stated.microscope_tags import read_scan_rotation
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.reading.optics import describe_optics, list_changes, name_illumination
from hyperspy_stereo.series.reading.pixels import check_kind
from hyperspy_stereo.series.reading.scan_rotation import relative_rotations
from hyperspy_stereo.series.request import OperatorNotes
from hyperspy_stereo.signals.loading import load
from hyperspy_stereo.signals.results.network import DislocationNetwork

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

ASK_FOR_CALIBRATION = (
    "Calibrate these settings too: see 'The mirror image and the sign of g' in the manual."
)


def reuse_calibration(earlier: Any, first: Signal2D, given: OperatorNotes) -> dict[str, Any]:
    """Return the arguments that an earlier result has settled, unless they are `given` anew."""
    network = load(Path(earlier)) if isinstance(earlier, str | os.PathLike) else earlier
    record = SeriesMetadata(network) if isinstance(network, DislocationNetwork) else None
    # A direction that was only fitted is open by 180°, and must not pass for a known one.
    if record is None or not record.has("open") or len(record.open) > 0:
        raise ValueError(
            "microscope must be the result of images that were reconstructed with a holder_axis, "
            "and with a pattern_rotation if they had patterns; or its .npz file. See 'The mirror "
            "image and the sign of g' in the manual."
        )
    axis = record.holder_axis
    settled: dict[str, Any] = {"holder_axis": (axis, axis + 90 * record.beta_sign)}
    if given.patterns is not None and record.has("pattern_rotation"):
        settled["pattern_rotation"] = record.pattern_rotation
    reused = {name: value for name, value in settled.items() if getattr(given, name) is None}
    if not reused:
        return {}
    check_kind(first, "The first image")
    patterns = given.patterns if "pattern_rotation" in reused else None
    if not _check_optics(record, describe_optics(first, patterns, given.mode)):
        return {}
    _check_scan_rotation(record, read_scan_rotation(first), list(reused))
    if "pattern_rotation" in reused and record.are_patterns_flipped:
        report_doubt(
            "The patterns of the earlier series were mirrored against its images. Only tilts about "
            "two axes show that again. With one axis, reverse the rows of each pattern first.",
            CalibrationWarning,
        )
    return reused


def _check_optics(record: SeriesMetadata, present: dict[str, Any]) -> bool:
    """Warn of changed settings, and return whether the calibration may still hold."""
    earlier = record.optics
    changes = list(list_changes(earlier, present))
    illumination = present.get("illumination")
    old_illumination = earlier.get("illumination") or name_illumination(record.mode)
    if illumination and old_illumination and illumination != old_illumination:
        if "illumination" in earlier:
            report_doubt(
                f"The earlier series was recorded in {old_illumination}, and this one in "
                f"{illumination}, which has other directions. So microscope is not used. "
                f"{ASK_FOR_CALIBRATION}",
                CalibrationWarning,
            )
            return False
        changes.append(f"the images were taken for {old_illumination}, and are {illumination}")
    if changes:
        report_doubt(
            f"The calibration of the earlier series is used, but {'; '.join(changes)}. If that "
            f"rotates the images by 180°, depths and signs are reversed. {ASK_FOR_CALIBRATION}",
            CalibrationWarning,
        )
    return True


def _check_scan_rotation(record: SeriesMetadata, present: float | None, names: list[str]) -> None:
    earlier = record.scan_rotation
    values = " and ".join(f"{name}={getattr(record, name):.0f}" for name in names)
    if relative_rotations([earlier, present]).any():
        raise ValueError(
            f"The microscope was calibrated at a scan rotation of {earlier:.4g}°, with {values}, "
            f"and the first image has {present:.4g}°. Add the degrees by which that change rotates "
            f"the specimen clockwise in the image, and give {' and '.join(names)} instead."
        )
    if (earlier is None) != (present is None):
        report_doubt(
            f"The earlier series gives {values}, but only one of the two series states a scan "
            "rotation. That holds only for the same camera, or the same rotation of the scan.",
            CalibrationWarning,
        )
