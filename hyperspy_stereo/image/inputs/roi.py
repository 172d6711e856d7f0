"""The argument ``roi``: a region of interest of HyperSpy, or a mask.

``hyperspy.roi`` brings matplotlib, so it is imported only once there is a region.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

import numpy as np
from hyperspy.signals import BaseSignal
from skimage.measure import points_in_poly

from hyperspy_stereo.geometry.polygon import fill_polygon
from hyperspy_stereo.image.sampling import nearest_values


class Grid(NamedTuple):
    """The `shape` of an image, and x and y (2,) of its first pixel and of its `step`."""

    shape: tuple[int, ...]
    origin: np.ndarray
    step: np.ndarray

    @classmethod
    def of_axes(cls, axes: Sequence[Any]) -> Grid:
        """Return the grid of HyperSpy's axes x and y."""
        x, y = axes
        return cls((y.size, x.size), np.array([x.offset, y.offset]), np.array([x.scale, y.scale]))

    def to_pixels(self, positions: np.ndarray) -> np.ndarray:
        """Return positions (..., 2) in px."""
        return (positions - self.origin) / self.step


def mask_of_roi(roi: Any, signal: BaseSignal) -> np.ndarray | None:
    """Return which pixels (H, W) of a signal's images are in a region; None without a region."""
    if roi is None:
        return None
    from hyperspy import roi as rois

    x_axis, y_axis = axes = signal.axes_manager.signal_axes
    grid = Grid.of_axes(axes)
    if not isinstance(roi, rois.BaseROI):
        mask = _check_mask(roi, grid.shape)
    elif isinstance(_check_shape(roi), rois.PolygonROI):
        mask = fill_polygon(grid.to_pixels(np.array(roi.vertices, float)), grid.shape)
    else:
        mask = roi_contains(roi, x_axis.axis[None], y_axis.axis[:, None], grid)
    if not mask.any():
        units = x_axis.units if isinstance(x_axis.units, str) else "px"
        raise ValueError(
            f"The roi, {describe_roi(roi)}, contains no pixel. Give it in the units of the image: "
            f"x runs from {x_axis.low_value:.4g} to {x_axis.high_value:.4g} {units}, and y from "
            f"{y_axis.low_value:.4g} to {y_axis.high_value:.4g}."
        )
    return mask


def roi_contains(roi: Any, x: np.ndarray, y: np.ndarray, grid: Grid) -> np.ndarray:
    """Return which positions are in a region of interest, or in a mask of the pixels of a grid."""
    from hyperspy import roi as rois

    if not isinstance(roi, rois.BaseROI):
        pixels = grid.to_pixels(np.stack([x, y], axis=-1))
        return nearest_values(np.pad(_check_mask(roi, grid.shape), 1), pixels + 1)
    _check_shape(roi)
    if isinstance(roi, rois.RectangularROI):
        return (roi.left <= x) & (x < roi.right) & (roi.top <= y) & (y < roi.bottom)
    if isinstance(roi, rois.CircleROI):
        distance = np.hypot(x - roi.cx, y - roi.cy)
        return (roi.r_inner <= distance) & (distance <= roi.r)
    points = np.column_stack([x.ravel(), y.ravel()])
    return points_in_poly(points, np.array(roi.vertices, float)).reshape(x.shape)


def describe_roi(roi: Any) -> str:
    """Return a region of interest in words, for records and messages."""
    from hyperspy import roi as rois

    if isinstance(roi, rois.BaseROI):
        return repr(roi)
    return f"a mask of {np.count_nonzero(_values_of(roi))} pixels"


def _check_shape(roi: Any) -> Any:
    from hyperspy import roi as rois

    if not isinstance(roi, rois.RectangularROI | rois.CircleROI | rois.PolygonROI):
        raise TypeError(_wrong_kind(roi))
    if not roi.is_valid() or (isinstance(roi, rois.PolygonROI) and not roi.vertices):
        raise ValueError(
            f"roi={roi!r} has no extent yet. Give its coordinates, or draw it on the image with "
            "roi.add_widget(image)."
        )
    return roi


def _check_mask(roi: Any, shape: tuple[int, ...]) -> np.ndarray:
    mask = _values_of(roi)
    if mask.ndim != 2 or mask.dtype.kind not in "buif":
        raise TypeError(_wrong_kind(roi))
    if mask.shape != tuple(shape):
        raise ValueError(
            f"roi is a mask of the shape {mask.shape}, and the image has {tuple(shape)}. Give a "
            "mask with the rows and columns of the image, or a PolygonROI for a list of vertices."
        )
    if mask.dtype != bool and not np.isin(mask, (0, mask.max())).all():
        raise ValueError(
            "roi is an array with more than two values. Give a mask that is True in the region, "
            "such as labels == 3."
        )
    return mask != 0


def _values_of(roi: Any) -> np.ndarray:
    return np.asarray(roi.data if isinstance(roi, BaseSignal) else roi)


def _wrong_kind(roi: Any) -> str:
    return (
        f"roi is a {type(roi).__name__}: give a RectangularROI, a CircleROI or a PolygonROI of "
        "hs.roi in the units of the image, or a mask of its shape. In a series, that is the first "
        "image."
    )
