"""The part of the first image that a HyperSpy region of interest chooses."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np
from hyperspy import roi as rois
from skimage.measure import points_in_poly

from hyperspy_stereo.signals.series.images.pixels import image_axes

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.multiview.recorded import RecordedImage

MIN_REGION_PX = 16**2  # binned pixels


def region_of(roi: Any, signal: Signal2D, image: RecordedImage) -> np.ndarray:
    """Return the mask of the binned pixels whose centres are in a region; all without one."""
    height, width = image.intensity.shape
    if roi is None:
        return np.ones((height, width), bool)
    x_axis, y_axis = image_axes(signal)
    rows, columns = (np.indices((height, width)) + 0.5) * image.binning - 0.5
    x = x_axis.offset + x_axis.scale * columns
    y = y_axis.offset + y_axis.scale * rows
    region = _contains(roi, x, y)
    count = np.count_nonzero(region & image.is_valid)
    if count < MIN_REGION_PX:
        raise ValueError(
            f"roi={roi!r} contains {count} binned pixels of the specimen in {image.name}, and "
            f"{MIN_REGION_PX} are needed. Give it in the units of that image: x runs from "
            f"{x.min():.4g} to {x.max():.4g} {x_axis.units}, and y from {y.min():.4g} to "
            f"{y.max():.4g}."
        )
    return region


def _contains(roi: Any, x: np.ndarray, y: np.ndarray) -> np.ndarray:
    if not isinstance(roi, rois.RectangularROI | rois.CircleROI | rois.PolygonROI):
        raise TypeError(
            f"roi is a {type(roi).__name__}: give a RectangularROI, a CircleROI or a PolygonROI of "
            "hs.roi, in the units of the first image."
        )
    if not roi.is_valid():
        raise ValueError(
            f"roi={roi!r} has no extent yet. Give its coordinates, or draw it on the first image "
            "with roi.add_widget(image)."
        )
    if isinstance(roi, rois.RectangularROI):
        return (roi.left <= x) & (x < roi.right) & (roi.top <= y) & (y < roi.bottom)
    if isinstance(roi, rois.CircleROI):
        distance = np.hypot(x - roi.cx, y - roi.cy)
        return (roi.r_inner <= distance) & (distance <= roi.r)
    points = np.column_stack([x.ravel(), y.ravel()])
    return points_in_poly(points, np.array(roi.vertices, float)).reshape(x.shape)
