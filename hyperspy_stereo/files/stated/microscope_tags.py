"""What the files of Gatan, Velox and TIA state, and RosettaSciIO leaves in the original tags."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from hyperspy_stereo.files.stated.stage_tilts import read_number
from hyperspy_stereo.runtime.provenance import CONVERGENCE_ANGLE

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

ACQUISITION_MODE = "Acquisition_instrument.TEM.acquisition_mode"
DETECTOR_ANGLES = "Acquisition_instrument.TEM.detector_angles"
# The columns of these names in a table of notes, in degrees.
NOTED_SCAN_ROTATION = "Stereo.Notes.scan_rotation"
NOTED_IMAGE_ROTATION = "Stereo.Notes.image_rotation"

GATAN_TAGS = "ImageList.TagGroup0.ImageTags"
GATAN_STACK_TAGS = f"{GATAN_TAGS}.source.Tags at creation"  # of a stack that was built of images
VELOX_OPERATING_MODES = {"1": "TEM", "2": "STEM"}
VELOX_SCAN_ROTATION = "Scan.ScanRotation"  # rad
TIA_SCAN_ROTATION = "ObjectInfo.ExperimentalDescription.Stem rotation_deg"
MAX_ANGLE_MRAD = 200.0  # of a probe or a bright-field detector


def read_illumination(signal: Signal2D) -> str | None:
    """Return "TEM" or "STEM" if the file says which it is."""
    tags = signal.original_metadata
    # Gatan's files of some microscopes call the illumination "TEM" while the beam is scanned.
    if _read_operation(signal) == "SCANNING" or tags.has_item(f"{_gatan_tags(signal)}.DigiScan"):
        return "STEM"
    if stated := signal.metadata.get_item(ACQUISITION_MODE):
        return str(stated).upper()
    return VELOX_OPERATING_MODES.get(str(tags.get_item("Optics.OperatingMode")))


def read_convergence_angle(signal: Signal2D) -> float | None:
    """Return the semi-angle of the probe in mrad, if a possible one is stated.

    Files have zero or a negative number for an angle that they do not know.
    """
    angles = [read_number(signal, CONVERGENCE_ANGLE) or 0]
    if read_illumination(signal) == "STEM":  # Velox states one under a parallel beam too
        radians = read_number(signal, "Optics.BeamConvergence", "original_metadata")
        angles.append(1e3 * (radians or 0))
    return next((angle for angle in angles if 0 < angle <= MAX_ANGLE_MRAD), None)


def read_detector_angles(signal: Signal2D) -> tuple[float, float] | None:
    """Return the inner and the outer semi-angle of an annular detector in mrad, if stated."""
    if (stated := signal.metadata.get_item(DETECTOR_ANGLES)) is not None:
        return float(stated[0]), float(stated[1])
    name = signal.original_metadata.get_item("BinaryResult.Detector")
    detectors = signal.original_metadata.get_item("Detectors")
    for detector in [] if detectors is None else detectors.as_dictionary().values():
        if detector.get("DetectorName") == name and "CollectionAngleRange" in detector:
            inner, outer = (
                1e3 * float(detector["CollectionAngleRange"][end]) for end in ("begin", "end")
            )
            return (inner, outer) if 0 < inner < outer else None
    return None


def read_scan_rotation(signal: Signal2D) -> float | None:
    """Return the scan rotation in degrees, with the zero and the sense of the microscope."""
    noted = read_number(signal, NOTED_SCAN_ROTATION)
    if noted is not None or read_illumination(signal) == "TEM":
        return noted
    degrees_per_unit = {
        f"{_gatan_tags(signal)}.DigiScan.Rotation": 1.0,
        VELOX_SCAN_ROTATION: math.degrees(1),
        TIA_SCAN_ROTATION: 1.0,
    }
    for tag, degrees in degrees_per_unit.items():
        if (angle := read_number(signal, tag, "original_metadata")) is not None:
            return degrees * angle
    return None


def read_camera(signal: Signal2D) -> str | None:
    """Return the name of the camera of a TEM image or of a pattern, if it is stated."""
    if read_illumination(signal) == "STEM":  # all detectors of a scan have the same directions
        return None
    paths = f"{_gatan_tags(signal)}.Acquisition.Device.Name", "BinaryResult.Detector"
    names = [signal.original_metadata.get_item(path) for path in paths]
    return next((str(name) for name in names if name), None)


def is_in_diffraction_mode(signal: Signal2D) -> bool:
    """Return whether a Gatan camera has recorded the back focal plane."""
    return _read_operation(signal) == "DIFFRACTION" and read_illumination(signal) != "STEM"


def is_in_imaging_mode(signal: Signal2D) -> bool:
    """Return whether the beam was scanned, or a Gatan camera has recorded the image plane."""
    return _read_operation(signal) == "IMAGING" or read_illumination(signal) == "STEM"


def _gatan_tags(signal: Signal2D) -> str:
    return GATAN_STACK_TAGS if signal.original_metadata.has_item(GATAN_STACK_TAGS) else GATAN_TAGS


def _read_operation(signal: Signal2D) -> str:
    path = f"{_gatan_tags(signal)}.Microscope Info.Operation Mode"
    return str(signal.original_metadata.get_item(path)).upper()
