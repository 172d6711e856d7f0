"""What the files of Gatan and Velox state, and RosettaSciIO leaves in the original tags."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from hyperspy_stereo.signals.scan_state import CONVERGENCE_ANGLE
from hyperspy_stereo.signals.steps.tilting.stage import read_number

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

ACQUISITION_MODE = "Acquisition_instrument.TEM.acquisition_mode"
# The columns of these names in a table of notes, in degrees.
NOTED_SCAN_ROTATION = "Stereo.Notes.scan_rotation"
NOTED_IMAGE_ROTATION = "Stereo.Notes.image_rotation"

GATAN_TAGS = "ImageList.TagGroup0.ImageTags"
GATAN_OPERATION = f"{GATAN_TAGS}.Microscope Info.Operation Mode"
VELOX_OPERATING_MODES = {"1": "TEM", "2": "STEM"}
SCAN_ROTATION_TAGS = {  # with the degrees in their unit
    f"{GATAN_TAGS}.DigiScan.Rotation": 1.0,
    "Scan.ScanRotation": math.degrees(1),
}


def read_illumination(signal: Signal2D) -> str | None:
    """Return "TEM" or "STEM" if the file says which it is."""
    tags = signal.original_metadata
    # Gatan's files of some microscopes call the illumination "TEM" while the beam is scanned.
    operation = str(tags.get_item(GATAN_OPERATION))
    if operation.upper() == "SCANNING" or tags.has_item(f"{GATAN_TAGS}.DigiScan"):
        return "STEM"
    if stated := signal.metadata.get_item(ACQUISITION_MODE):
        return str(stated).upper()
    return VELOX_OPERATING_MODES.get(str(tags.get_item("Optics.OperatingMode")))


def read_convergence_angle(signal: Signal2D) -> float | None:
    """Return the semi-angle of the probe in mrad, if it is stated."""
    if angle := read_number(signal, CONVERGENCE_ANGLE):  # 0 stands for "unknown"
        return angle
    # Velox states one under a parallel beam too.
    radians = read_number(signal, "Optics.BeamConvergence", "original_metadata")
    return 1e3 * radians if radians and read_illumination(signal) == "STEM" else None


def read_scan_rotation(signal: Signal2D) -> float | None:
    """Return the scan rotation in degrees, with the zero and the sense of the microscope."""
    noted = read_number(signal, NOTED_SCAN_ROTATION)
    if noted is not None or read_illumination(signal) == "TEM":
        return noted
    for tag, degrees in SCAN_ROTATION_TAGS.items():
        if (angle := read_number(signal, tag, "original_metadata")) is not None:
            return degrees * angle
    return None


def is_in_diffraction_mode(signal: Signal2D) -> bool:
    """Return whether a Gatan camera has recorded the back focal plane."""
    operation = str(signal.original_metadata.get_item(GATAN_OPERATION))
    return operation.upper() == "DIFFRACTION" and read_illumination(signal) != "STEM"
