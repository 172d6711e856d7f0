"""Tells views and maps when their scan was calibrated again, or their file has changed."""

from __future__ import annotations

import weakref
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.files.lazy_sources import file_stamps, is_in_memory
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY, CONVERGENCE_ANGLE
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.signals.view_stack import ViewStack

ROTATION = "scan rotation"
CALIBRATIONS = {
    "convergence angle": CONVERGENCE_ANGLE,
    "beam energy": BEAM_ENERGY,
    "disc": "Stereo.Disc.radius",
    "centre of the disc": "Stereo.Disc.centre",
    "Kikuchi band": "Stereo.kikuchi_azimuth",
    ROTATION: "Stereo.scan_rotation",
    "flip": "Stereo.scan_flip",
}
TOLERANCE = 1e-3  # relative


@dataclass(frozen=True, eq=False)
class Ancestry:
    """What some views depend on outside themselves. It keeps no scan alive, and is never saved."""

    scan: weakref.ref[Signal2D] | None
    calibration: dict[str, Any]  # that the scan had, by name
    lazy_data: Any  # from which the views are computed; None if they are in memory
    stamps: tuple  # of the files of those data
    detection: Any = None  # of a map with a volume: all views that were read, and how


def note_scan(views: ViewStack, scan: Signal2D, has_own_rotation: bool) -> None:
    """Let new views notice changes of the calibration and of the file of their scan."""
    calibration = _read_calibration(scan)
    if has_own_rotation:
        calibration.pop(ROTATION, None)
    lazy_data = scan.data if scan._lazy else None
    views._ancestry = Ancestry(weakref.ref(scan), calibration, lazy_data, file_stamps(scan.data))


def hand_on(views: ViewStack, maps: ViewStack, read_views: ViewStack | None = None) -> None:
    """Give a map the ancestry of its views, whose changes so far have been told.

    A lazy map depends on the files of the `read_views`, by default those same views.
    """
    ancestry = views._ancestry or Ancestry(None, {}, views.data, file_stamps(views.data))
    scan = ancestry.scan and ancestry.scan()
    if scan is not None:
        present = _read_calibration(scan)
        told = {name: present.get(name, old) for name, old in ancestry.calibration.items()}
        ancestry = replace(ancestry, calibration=told)
    data = (views if read_views is None else read_views).data
    maps._ancestry = replace(ancestry, lazy_data=None) if is_in_memory(data) else ancestry


def note_detection(maps: ViewStack, detection: Any) -> None:
    """Let a map lead back to the views in which it was detected, so that they can be split."""
    maps._ancestry = replace(maps._ancestry or Ancestry(None, {}, None, ()), detection=detection)


def check_files(views: ViewStack) -> None:
    """Refuse lazy views whose file is no longer the one that they were made from."""
    ancestry = views._ancestry
    if ancestry is None or ancestry.lazy_data is None or is_in_memory(views.data):
        return
    if file_stamps(ancestry.lazy_data) != ancestry.stamps:
        raise ValueError(
            "These views are lazy, and their file was overwritten, moved or closed after they were "
            "made. Load the file and make them again; compute() makes them independent of it."
        )


def warn_of_new_calibration(views: ViewStack) -> None:
    """Warn if the scan of some views has another calibration than they were made with."""
    ancestry = views._ancestry
    scan = ancestry and ancestry.scan and ancestry.scan()
    if ancestry is None or scan is None:
        return
    present = _read_calibration(scan)
    changed = [
        name
        for name, old in ancestry.calibration.items()
        if not np.allclose(old, present.get(name, old), rtol=TOLERANCE)
    ]
    if changed:
        report_doubt(
            "The calibration of the scan has changed since these views were made (its "
            f"{', '.join(changed)}), and they keep the earlier one. To use the new one, call "
            "virtual_stereo() again, and repeat the steps after it.",
            CalibrationWarning,
        )


def _read_calibration(scan: Signal2D) -> dict[str, Any]:
    values = {name: scan.metadata.get_item(path) for name, path in CALIBRATIONS.items()}
    values["scan step"] = abs(scan.axes_manager.navigation_axes[0].scale)
    return {
        name: np.array(value, float)
        for name, value in values.items()
        if value is not None and not isinstance(value, str)
    }
