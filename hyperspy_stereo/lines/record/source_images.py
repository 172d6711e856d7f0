"""The images that a result keeps: two views to search again, and the refocused image to show."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

import numpy as np
from scipy import ndimage

from hyperspy_stereo.geometry.affine import apply_affine, invert_affine
from hyperspy_stereo.image.focal_series import FocalSeries
from hyperspy_stereo.image.sampling import nearest_values, shifted_linearly
from hyperspy_stereo.runtime.threads import in_threads

LEVELS = 255  # in which probabilities are stored
PLANE_STEP_PX, MAX_PLANES = 1.0, 16  # of parallax in the outermost view
BLEND_SIGMA_PX = 2.0  # over which one plane of focus gives way to the next
BACKGROUND_DISTANCE_PX = 6.0  # from a line
MIN_ROW_DARKNESS = 0.3  # of that of the row in which lines are darkest


@dataclass(frozen=True, eq=False)
class SourceImages:
    """A left and a right view (2, H, W) on the grid of a network."""

    images: np.ndarray  # float16, relative to their typical value; NaN outside a scan
    lines: np.ndarray  # uint8: probability of a line, in `LEVELS`
    boundary: np.ndarray  # the same for boundaries; empty if they were not looked for
    incidence: np.ndarray  # (2, 2), mrad
    # Of a light field: `refocused_image`, in the frame of the scan. Empty for other views.
    refocused: np.ndarray = field(default_factory=lambda: np.zeros((0, 0), np.float32))

    @classmethod
    def of_views(
        cls,
        images: np.ndarray,
        lines: np.ndarray,
        boundary: np.ndarray | None,
        incidence: np.ndarray,
        inside: np.ndarray | None = None,
    ) -> SourceImages:
        """Store two views compactly; `lines` and `boundary` are probabilities."""
        stored = np.empty(images.shape, np.float16)
        for number, image in enumerate(images):
            typical = np.percentile(np.abs(image[::4, ::4]), 90) or 1.0
            stored[number] = np.clip(image / typical, -1000, 1000)
        if inside is not None:
            stored[:, ~inside] = np.nan
        boundary = np.zeros(0) if boundary is None else boundary
        lines, boundary = (
            np.rint(LEVELS * np.float32(p)).astype(np.uint8) for p in (lines, boundary)
        )
        return cls(stored, lines, boundary, np.array(incidence, float))

    def filled(self, view: int) -> np.ndarray:
        """Return a view as float32, continued beyond the scan by its nearest pixels."""
        image = self.images[view].astype(np.float32)
        is_missing = np.isnan(image)
        if not is_missing.any():
            return image
        nearest = ndimage.distance_transform_edt(is_missing, None, False, True)
        return image[tuple(nearest)]


def half_disc_views(
    views: np.ndarray, incidence: np.ndarray, depth: float
) -> tuple[np.ndarray, np.ndarray]:
    """Return the means (2, H, W) of the left and right third of a disc, and their incidences.

    The `views` (V, H, W) with their `incidence` (V, 2) in mrad are focused at `depth`, px.
    """

    def mean_view(members: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        direction = incidence[members].mean(axis=0)
        shifts = depth * np.tan((incidence[members] - direction) / 1000)
        image = np.zeros(views.shape[1:], np.float32)
        for number, shift in zip(np.flatnonzero(members), shifts, strict=True):
            image += shifted_linearly(views[number].astype(np.float32), shift)
        return image, direction

    limit = np.abs(incidence[:, 0]).max() / 3
    thirds = incidence[:, 0] > limit, incidence[:, 0] < -limit
    images, directions = zip(*in_threads(mean_view, thirds), strict=True)
    return np.stack(images), np.array(directions)


def refocused_image(
    views: np.ndarray, slopes: np.ndarray, points: np.ndarray, inside: np.ndarray | None
) -> np.ndarray:
    """Return the sum (H, W) of views, focused everywhere at the depth of the nearest point.

    Parameters
    ----------
    views : (V, H, W) ndarray
        Views of one exposure.
    slopes : (V, 2) ndarray
        Tangent of the incidence of each view.
    points : (N, 3) ndarray
        x, y and z of lines or particles, px. Without any, the sharpest plane is returned.
    inside : (H, W) bool ndarray or None
        Pixels that contain data. The image is continued beyond them.
    """
    max_slope = float(np.hypot(*slopes.T).max()) or 1.0
    if inside is not None and inside.any():
        rows, columns = ndimage.distance_transform_edt(~inside, None, False, True)
        views = views[:, rows, columns]
    if len(points) == 0:
        series = FocalSeries(views, slopes / max_slope)
        return series.image(series.sharpest_depth())

    depths = points[:, 2] * max_slope
    series = FocalSeries(views, slopes / max_slope, max_depth=np.abs(depths).max() + 1)
    last_pixel = np.array(views.shape[:0:-1]) - 1
    x, y = np.rint(points[:, :2]).astype(int).clip(0, last_pixel).T
    depth_map = np.full(views.shape[1:], np.nan)
    depth_map[y, x] = depths
    nearest = ndimage.distance_transform_edt(np.isnan(depth_map), None, False, True)
    depth_map = ndimage.gaussian_filter(depth_map[tuple(nearest)], BLEND_SIGMA_PX)
    return image_in_focus(series, depth_map, float(np.median(depths)))


def image_in_focus(
    series: FocalSeries, depth_map: np.ndarray, middle: float, members: np.ndarray | None = None
) -> np.ndarray:
    """Return the sum of some views with each pixel in focus at its own depth (H, W).

    It is blended from planes, one of which lies at the depth `middle`.
    """
    step = max(PLANE_STEP_PX, np.ptp(depth_map) / MAX_PLANES)
    plane_map = (depth_map - middle) / step
    image = np.zeros(series.shape, np.float32)
    for plane in range(int(np.floor(plane_map.min())), int(np.ceil(plane_map.max())) + 1):
        weight = np.maximum(1 - np.abs(plane_map - plane), 0)
        image += weight * series.image(middle + step * plane, members=members)
    return image


def views_with_dark_lines(
    views: np.ndarray, slopes: np.ndarray, rows: np.ndarray, points: np.ndarray
) -> np.ndarray:
    """Return which views (V,) belong to the `rows` (V,) of a disc that show lines darkest.

    Far from the Kikuchi band a dislocation is faint or bright, and would fade in the sum. The
    `points` (N, 3) of the lines are in px; without any, all views are chosen.
    """
    if len(points) == 0:
        return np.ones(len(views), bool)
    numbers, row_index = np.unique(rows, return_inverse=True)
    at_lines, beside_lines = np.zeros((2, len(numbers)))
    angles = np.pi / 4 * np.arange(8)
    ring = BACKGROUND_DISTANCE_PX * np.column_stack([np.cos(angles), np.sin(angles)])
    offsets = np.vstack([np.zeros(2), ring])[:, None]
    for view, slope, row in zip(views, slopes, row_index, strict=True):
        values = nearest_values(view, points[:, :2] - points[:, 2:] * slope + offsets)
        at_lines[row] += values[0].mean(dtype=float)
        beside_lines[row] += values[1:].mean(dtype=float)
    darkness = 1 - at_lines / np.maximum(beside_lines, 1e-30)
    if darkness.max() <= 0:
        return np.ones(len(views), bool)
    return darkness[row_index] >= MIN_ROW_DARKNESS * darkness.max()


def rows_with_dark_lines(images: Sequence[np.ndarray], xy: np.ndarray) -> np.ndarray:
    """Return `views_with_dark_lines` for one refocused image of each row, and points (N, 2)."""
    points = np.column_stack([xy, np.zeros(len(xy))])
    rows = np.arange(len(images))
    return views_with_dark_lines(np.array(images), np.zeros((len(rows), 2)), rows, points)


def in_scan_frame(
    image: np.ndarray, to_scan: np.ndarray, scan_shape: tuple[int, int] | None
) -> np.ndarray:
    """Return an image of rotated views on the grid of their scan; NaN where they have no data."""
    if scan_shape is None:
        return image.astype(np.float32)
    rows, columns = np.indices(scan_shape).reshape(2, -1)
    x, y = apply_affine(invert_affine(to_scan), np.column_stack([columns, rows])).T
    upright = ndimage.map_coordinates(image, [y, x], np.float32, order=3, mode="nearest")
    height, width = image.shape
    upright[(x < -0.51) | (x > width - 0.49) | (y < -0.51) | (y > height - 0.49)] = np.nan
    return upright.reshape(scan_shape)
