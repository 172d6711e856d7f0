"""Pixel sizes that a file holds and its reader loses, and scans exchanged with their patterns."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from typing import TYPE_CHECKING
from xml.etree import ElementTree

import numpy as np
from hyperspy.signals import Signal2D

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.units import (
    MAX_PIXEL_NM,
    METRES,
    MICROMETRE,
    known_pixel_size,
    length_name,
)
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

if TYPE_CHECKING:
    from hyperspy.axes import UniformDataAxis
    from hyperspy.signals import BaseSignal


STEP_TOLERANCE = 0.01  # relative, within which two scan steps are the same
TIFF_UNITS_NM = {2: 2.54e7, 3: 1e7, 4: 1e6, 5: 1e3}  # by the tag ResolutionUnit
# Units of angles and of reciprocal lengths.
_RECIPROCAL = re.compile(r"[mµu]?rad|deg|°|1/.+|.+(\^?-1|⁻¹|\$\^\{-1\}\$)", re.IGNORECASE)
# Tags of the image in Gatan's files.
_GATAN = "ImageList.TagGroup0.ImageTags.Meta Data"


def restore_pixel_sizes(signal) -> None:
    """Set the axes of a signal as its file means them, in place."""
    axes = signal.axes_manager
    described = signal.original_metadata.get_item("ImageDescription", default="")
    unit = re.search(r"^unit=(.+)$", str(described), re.MULTILINE)
    if unit and str(described).startswith("ImageJ"):
        # ImageJ writes letters beyond ASCII as Java does: \u00B5m
        name = length_name(unit[1].strip().encode("latin-1", "replace").decode("unicode_escape"))
        for axis in axes.signal_axes:
            if name is not None and (not isinstance(axis.units, str) or not axis.units):
                axis.units = name
    image_axes = axes.signal_axes
    if len(image_axes) == 2 and all(_is_uncalibrated(axis) for axis in image_axes):
        for axis, (size, name) in zip(image_axes, _read_tiff_pixel(signal), strict=False):
            axis.scale, axis.offset, axis.units = size, size * axis.offset, name
    camera = signal.original_metadata.get_item("de_metadata")
    if camera is not None:  # Direct Electron, whose reader always says 1 nm
        for axis in axes.navigation_axes:
            size = camera.get_item(f"Specimen Pixel Size {str(axis.name).upper()} (nanometers)")
            if size is not None and (axis.scale, axis.units) == (1, "nm"):
                axis.scale = float(size)
    for axis in axes._axes:
        if axis.is_uniform and (length_name(axis.units) or axis.scale == 0):
            calibrate(axis)


def _is_uncalibrated(axis: UniformDataAxis) -> bool:
    return axis.is_uniform and axis.scale == 1 and not (isinstance(axis.units, str) and axis.units)


def _read_tiff_pixel(signal: BaseSignal) -> list[tuple[float, str]]:
    """Return the size and unit of a pixel along x and y by the standard tags of a TIFF, if any."""
    tag = signal.original_metadata.get_item
    description = str(tag("ImageDescription", default=""))
    if description.rstrip().endswith("OME>"):
        pixels = ElementTree.fromstring(description).find(".//{*}Pixels[@PhysicalSizeX]")
        stated = {} if pixels is None else pixels.attrib
        return [
            (float(stated[name]), stated.get(f"{name}Unit", MICROMETRE))
            for name in ("PhysicalSizeX", "PhysicalSizeY")
            if name in stated
        ]
    unit_nm = TIFF_UNITS_NM.get(tag("ResolutionUnit"), math.inf)
    fractions = [tag(name, default=(0, 0)) for name in ("XResolution", "YResolution")]
    sizes = [unit_nm * length / n_pixels for n_pixels, length in fractions if n_pixels]
    # Larger pixels are those of a printer or of the camera.
    return [(size, "nm") for size in sizes if 0 < size <= MAX_PIXEL_NM]


def measure_pixel_aspect(signal: BaseSignal) -> float:
    """Return the height of a signal's pixels over their width."""
    width, height = (
        abs(size) * METRES.get(unit, 1.0)
        for size, unit in map(pixel_along, signal.axes_manager.signal_axes)
    )
    return height / width


def refuse_oblong_pixels(signal: BaseSignal) -> None:
    """Refuse images whose pixels one typed size cannot describe."""
    if not math.isclose(aspect := measure_pixel_aspect(signal), 1, rel_tol=STEP_TOLERANCE):
        raise ValueError(
            f"The pixels are not square, but {aspect:.3g} times as high as wide, so that one "
            "pixel_size would distort the image. Leave it out, or set the scale of each axis."
        )


def pixel_along(axis: UniformDataAxis) -> tuple[float, str]:
    """Scale and unit of an axis that is in px or a length; 1 px where it has no size."""
    scale, length = float(axis.scale), length_name(axis.units)
    # Files that write -1 for "unknown" have no offset; an image that was mirrored has one.
    size = -scale if scale < 0 and axis.offset else scale
    if not known_pixel_size(size, length or "nm"):  # what is no size in nm is no number of px
        return 1.0, "px"
    return scale, length or "px"


def calibrate(axis: UniformDataAxis) -> None:
    """Take out a size that stands for "unknown", and name a length as results do."""
    scale, units = pixel_along(axis)
    if scale != axis.scale:
        axis.scale, axis.units, axis.offset = scale, units, 0.0
    elif units != "px":
        axis.units = units


def set_step(axes: Sequence[UniformDataAxis], step: float, file_name: str) -> None:
    """Give the axes x and y a step in nm, and name the steps of the file that it replaces."""
    if step <= 0:
        raise ValueError(f"pixel is {step:g}; the scan step must be above 0 nm.")
    if all(axis.units in METRES for axis in axes):
        x, y = (abs(axis.scale) * METRES[axis.units] / METRES["nm"] for axis in axes)
        message = f"{file_name} has steps of {x:.4g} nm in x and {y:.4g} nm in y"
        message += f", which pixel replaces by {step:g} nm."
        if not math.isclose(x, y, rel_tol=STEP_TOLERANCE):
            raise ValueError(f"{message} That would distort the lines: rebin to square pixels.")
        if not all(math.isclose(own, step, rel_tol=STEP_TOLERANCE) for own in (x, y)):
            report_doubt(message, CalibrationWarning)
    for axis, name in zip(axes, "xy", strict=True):
        axis.name = name
        axis.scale = math.copysign(step, axis.scale)
        axis.units = "nm"


def is_reciprocal(axis: UniformDataAxis) -> bool:
    """Return whether an axis has the unit of a diffraction pattern."""
    return bool(_RECIPROCAL.fullmatch(str(axis.units).replace(" ", "")))


def patterns_first(signal) -> bool:
    """Whether the navigation axes of a scan are those of its patterns."""
    axes = signal.axes_manager
    if (axes.navigation_dimension, axes.signal_dimension) != (2, 2):
        return False
    scan, pattern = (
        [str(axis.units).replace(" ", "") for axis in group]
        for group in (axes.navigation_axes, axes.signal_axes)
    )
    if all(map(length_name, pattern)) and any(map(_RECIPROCAL.fullmatch, scan)):
        return True
    if any(map(length_name, scan)) or any(map(_RECIPROCAL.fullmatch, pattern)):
        return False
    tags = signal.original_metadata.get_item(_GATAN)
    return (
        tags is not None
        # The reader's names for the last two axes, which keep them when they are transposed.
        and [str(axis.name) for axis in axes.signal_axes] == ["x", "y"]
        and tags.get_item("Format") == "Diffraction image"
        and not tags.get_item("Data Order Swapped", default=False)
    )


def length_unit(units: object, name: str, axes: str = "image.axes_manager.signal_axes") -> str:
    """Unit of an image of a specimen: a length, or "px" where none is known."""
    if not isinstance(units, str) or units.strip() in ("", "px", "pixel", "pixels"):
        return "px"
    length = length_name(units)
    if length is None:
        raise ValueError(
            f"{name} is calibrated in {units!r}, but an image of a specimen needs a length, such "
            "as 'nm' or 'µm', or 'px'. Patterns and Fourier transforms are no views; if it does "
            f"show the specimen, correct it: for axis in {axes}: axis.scale, axis.units = 2.5, "
            "'nm'."
        )
    return length


def grid_of(signal) -> dict:
    """Name, size, scale and offset of the image axes (x, y), to compare with later ones."""
    axes = signal.axes_manager.signal_axes
    return {
        "names": [str(axis.name) for axis in axes],
        "size": [int(axis.size) for axis in axes],
        "scale": [float(axis.scale) for axis in axes],
        "offset": [float(axis.offset) for axis in axes],
    }


def pixel_map(before: dict, after: dict) -> np.ndarray:
    """Affine (2, 3) from pixels of the grid `after` to pixels of the grid `before`."""
    if list(before["names"]) != list(after["names"]):
        raise ValueError(
            f"the image axes are {after['names']} but were {list(before['names'])} when the views "
            "were made: transpose the scan before virtual_stereo(), not its views."
        )
    result = np.zeros((2, 3))
    for i in range(2):
        size, scale, offset = (before[name][i] for name in ("size", "scale", "offset"))
        new_size, new_scale, new_offset = (after[name][i] for name in ("size", "scale", "offset"))
        slope, shift = new_scale / scale, (new_offset - offset) / scale
        ends = np.array([-0.5, new_size - 0.5]) * slope + shift
        if ends.min() < -1 or ends.max() > size:
            raise ValueError(
                f"the images have {new_size} px of {new_scale:g} from {new_offset:g}, which is no "
                f"part of the {size} px of {scale:g} from {offset:g} that the views were made "
                "with: crop them by isig[...] or crop(), or call virtual_stereo() or align() again."
            )
        result[i, i], result[i, 2] = slope, shift
    return result


def angstrom_per_unit(signal: Signal2D) -> float:
    """How many Angstrom the unit of the image's axes is, after a check that it is a length."""
    x, y = signal.axes_manager.signal_axes
    name = length_name(x.units)
    if name is None or length_name(y.units) != name:
        raise ValueError(
            f"the pixels of this image are not calibrated (units: {x.units}, {y.units}); say how "
            "large they are before columns are searched: for axis in s.axes_manager.signal_axes: "
            "axis.scale, axis.units = 0.25, 'Å'"
        )
    if not np.isclose(x.scale, y.scale, rtol=0.01):
        raise ValueError(
            f"pixels must be square, but are {x.scale:g} x {y.scale:g} {x.units}: rebin() the "
            "image, or correct its axes."
        )
    return METRES[name] * 1e10
