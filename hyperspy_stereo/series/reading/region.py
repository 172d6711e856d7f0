"""The size of the images, and the part of the first that a region of interest chooses."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.engines.multiview.preparing import binning_for, fine_binning_for
from hyperspy_stereo.image.inputs.roi import Grid, describe_roi, roi_contains
from hyperspy_stereo.lines.detection.scale import MAX_SIDE_PX as MAX_VIEW_SIDE_PX
from hyperspy_stereo.lines.series.names import list_images
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.units import MAX_PIXEL_NM
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.series.reading.pixels import image_axes

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.engines.multiview.recorded import RecordedImage

MIN_REGION_PX = 16**2  # pixels, binned as for the contrast fit
MAX_SIDE_PX = 8192
MAX_SERIES_PX = 2**31  # of all images together, as they are binned on reading
BYTES_PER_PIXEL = 5  # an intensity and a mask
MAX_HARMLESS_BINNED_NM = 3.0  # lines are still resolved in pixels that are binned to this size
MIN_FIELD_NM = 10.0  # below it, µm and nm have been confused
# Beyond these, Å and nm may have been confused.
MIN_PLAUSIBLE_FIELD_NM = 60.0
MAX_PLAUSIBLE_PIXEL_NM = 12.0
MAX_FIELD_RATIO = 5.0  # between an image and the median of its series
CHECK_UNIT = (
    "Check the unit of the pixel size; the column 'pixel size' of the acquisition table replaces "
    "it."
)
N_EXTENT_SAMPLES = 256  # along each side of an image


def check_size(signal: Signal2D, pixel_size: float, roi: Any, is_first: bool) -> None:
    """Refuse an image with too many pixels, or with an impossible pixel size (nm), by its axes."""
    axes = image_axes(signal)
    sides = np.array([axis.size for axis in axes])
    if sides.max() > MAX_SIDE_PX:
        raise ValueError(
            f"It has {sides[0]} x {sides[1]} pixels, and the limit is {MAX_SIDE_PX} on a side. Bin "
            "it with s.rebin(scale=(2, 2)), or cut it with s.isig[...] or a roi of hs.roi."
        )
    if pixel_size * sides.max() < MIN_FIELD_NM:
        raise ValueError(
            f"With a pixel size of {pixel_size:.3g} nm, it spans only "
            f"{pixel_size * sides.max():.3g} nm. {CHECK_UNIT}"
        )
    if pixel_size > MAX_PIXEL_NM:
        raise ValueError(
            f"A pixel size of {pixel_size:.4g} nm cannot show dislocations. {CHECK_UNIT}"
        )
    if is_first:
        _warn_of_coarse_detection(signal, pixel_size, roi)


def _warn_of_coarse_detection(signal: Signal2D, pixel_size: float, roi: Any) -> None:
    """Warn if the field has so many pixels that it is binned beyond the width of its lines."""
    axes = image_axes(signal)
    sides = np.array([axis.size for axis in axes], float)
    if roi is not None:
        samples = [np.linspace(axis.low_value, axis.high_value, N_EXTENT_SAMPLES) for axis in axes]
        x, y = np.meshgrid(*samples)
        is_inside = roi_contains(roi, x, y, Grid.of_axes(axes))
        sides *= [is_inside.any(axis=0).mean(), is_inside.any(axis=1).mean()]
    binning = sides.max() / MAX_VIEW_SIDE_PX
    if binning > 1 and binning * pixel_size > MAX_HARMLESS_BINNED_NM:
        report_doubt(
            f"The field of view spans {sides[0]:.0f} x {sides[1]:.0f} pixels, and is binned to "
            f"{MAX_VIEW_SIDE_PX} on a side to detect its lines, so that narrow lines may be lost. "
            "To keep them, choose a part of the first image with roi=hs.roi.RectangularROI(left, "
            "top, right, bottom).",
            ImageQualityWarning,
        )


def check_memory(signals: Sequence[Signal2D], pixel_sizes: Sequence[float]) -> None:
    """Refuse a series whose images together have too many pixels; their sizes are in nm."""
    n_pixels = 0.0
    for signal, pixel_size in zip(signals, pixel_sizes, strict=True):
        width, height = (axis.size for axis in image_axes(signal))
        n_pixels += width * height / fine_binning_for((height, width), pixel_size) ** 2
    if n_pixels > MAX_SERIES_PX:
        raise ValueError(
            f"The {len(signals)} images would take {BYTES_PER_PIXEL * n_pixels / 2**30:.0f} GB of "
            f"memory, and the limit is {BYTES_PER_PIXEL * MAX_SERIES_PX / 2**30:.0f} GB. Give "
            "fewer images, bin them with s.rebin(scale=(2, 2)), or cut them with s.isig[...]."
        )


def warn_of_unusual_sizes(
    signals: Sequence[Signal2D], names: Sequence[str], pixel_sizes: Sequence[float]
) -> list[str]:
    """Warn of pixel sizes in nm that may be in another unit, and return the warnings."""
    sizes = np.array(pixel_sizes)
    fields = sizes * [max(axis.size for axis in image_axes(signal)) for signal in signals]
    doubts = {
        "is unusually coarse for dislocations": sizes > MAX_PLAUSIBLE_PIXEL_NM,
        "makes the field of view narrower than a foil is thick": fields < MIN_PLAUSIBLE_FIELD_NM,
        "gives another field of view than the other images have": (
            np.abs(np.log(fields / np.median(fields))) > np.log(MAX_FIELD_RATIO)
        ),
    }
    messages = [
        f"The pixel size of {list_images(names, is_meant)}, {sizes[is_meant][0]:.3g} nm, {doubt}. "
        f"{CHECK_UNIT}"
        for doubt, is_meant in doubts.items()
        if is_meant.any()
    ]
    for message in messages:
        report_doubt(message, CalibrationWarning)
    return messages


def region_of(roi: Any, signal: Signal2D, image: RecordedImage) -> np.ndarray:
    """Return the mask of the binned pixels whose centres are in a region; all without one."""
    height, width = image.intensity.shape
    if roi is None:
        return np.ones((height, width), bool)
    x_axis, y_axis = image_axes(signal)
    rows, columns = (np.indices((height, width)) + 0.5) * image.binning - 0.5
    x = x_axis.offset + x_axis.scale * columns
    y = y_axis.offset + y_axis.scale * rows
    region = roi_contains(roi, x, y, Grid.of_axes([x_axis, y_axis]))
    count = np.count_nonzero(region & image.is_valid)
    count //= binning_for(region.shape, image.step) ** 2
    if count < MIN_REGION_PX:
        raise ValueError(
            f"The roi, {describe_roi(roi)}, contains {count} binned pixels of the specimen in "
            f"{image.name}, and {MIN_REGION_PX} are needed. Give it in the units of that image: x "
            f"runs from {x.min():.4g} to {x.max():.4g} {x_axis.units}, and y from {y.min():.4g} to "
            f"{y.max():.4g}."
        )
    return region
