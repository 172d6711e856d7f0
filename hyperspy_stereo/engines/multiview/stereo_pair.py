"""A stereo pair as a series of two views: posed and traced by its lines, without a crystal."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.cameras import project
from hyperspy_stereo.engines.multiview.certainty import assess_lines
from hyperspy_stereo.engines.multiview.coverage import SAME_LINE_PX
from hyperspy_stereo.engines.multiview.polylines import Polylines, interpolate_along, resample
from hyperspy_stereo.engines.multiview.posing.bundle import Bundle
from hyperspy_stereo.engines.multiview.posing.pair import (
    ONE_REFLECTION,
    find_foil,
    pair_rotations,
    pose_pair,
)
from hyperspy_stereo.engines.multiview.sightings import sight_lines
from hyperspy_stereo.engines.multiview.tracing.search import trace_lines
from hyperspy_stereo.engines.multiview.views.line_view import (
    MIN_CURVE_PROBABILITY,
    MIN_SIDE_PX,
    LineView,
)
from hyperspy_stereo.geometry.views import ViewGeometry, stereo_angle
from hyperspy_stereo.image.margins import blank_margins, widened
from hyperspy_stereo.lines.detected_views import DetectedViews
from hyperspy_stereo.lines.detection.neural_detector import detector_info, unet_probability
from hyperspy_stereo.lines.detection.scale import choose_tracing_pixel
from hyperspy_stereo.lines.matches import MatchedLines, MatchStatus
from hyperspy_stereo.registration.pair import LinePose, on_working_grid
from hyperspy_stereo.runtime.threads import in_threads, one_blas_thread

# Matching is the more accurate at 10 degrees; at 17, tracing is as accurate and twice as fast.
MIN_TRACED_ANGLE_DEG = 13.0
MAX_POSED_SIDE_PX = 768  # larger images are reduced before they are posed
MASK_SIGMA_PX = 0.8  # by which a drawn mask is blurred, so that it has crests
MAP_LINE_PX = 3  # width of the lines in a map


def suits_tracing(seen: ViewGeometry) -> bool:
    """Return whether some views are a pair that is tilted far enough to be traced."""
    if seen.kind != "tilt" or len(seen.incidence) != 2:
        return False
    return stereo_angle(seen.incidence) >= MIN_TRACED_ANGLE_DEG


@one_blas_thread()
def pose_by_lines(images: np.ndarray, angle: float, tilt_axis: float | None) -> LinePose | None:
    """Return the pose of two images (2, H, W) with dark or bright lines; None if these cannot tell.

    The stereo `angle` and any known `tilt_axis` are in degrees.
    """
    small, scale = on_working_grid(list(images.astype(np.float32)), MAX_POSED_SIDE_PX)
    if min(small[0].shape) < MIN_SIDE_PX:
        return None
    detector_info()  # the weights are read once, before any thread asks for them
    maps = in_threads(lambda image: unet_probability(image)[0], small)
    views, pixel_size = views_of_maps(maps, small)
    pose = pose_pair(views, angle, tilt_axis)
    return None if pose is None else pose.enlarged(pixel_size / scale)


def views_of_maps(
    maps: Sequence[np.ndarray], images: Sequence[np.ndarray] | None
) -> tuple[list[LineView], float]:
    """Return the views of some maps of lines, and their working pixel in pixels of the maps."""
    shape = np.array(maps[0].shape)
    if images is None:
        is_valid = np.ones(shape, bool)
        return [LineView(each, each, is_valid, np.zeros(2)) for each in maps], 1.0
    pixel_size = choose_tracing_pixel(images, maps)

    def reduce(array: np.ndarray, order: int) -> np.ndarray:
        reduced = tuple((shape / pixel_size).astype(int))
        offset = (pixel_size - 1) / 2
        matrix = pixel_size * np.eye(2)
        return ndimage.affine_transform(array, matrix, offset, reduced, order=order, mode="nearest")

    views = []
    for probability, image in zip(maps, images, strict=True):
        is_valid = ~widened(blank_margins(image))
        smooth = ndimage.gaussian_filter(image.astype(np.float32), (pixel_size - 1) / 2)
        thickened = ndimage.maximum_filter(
            probability, 2 * round(MAP_LINE_PX * (pixel_size - 1) / 2) + 1
        )
        arrays = reduce(smooth, 1), reduce(thickened, 1), reduce(is_valid, 0)
        views.append(LineView(*arrays, np.zeros(2)))
    return views, pixel_size


@one_blas_thread()
def trace_pair(
    detected: DetectedViews, disparity_range: tuple[float, float] | None
) -> list[MatchedLines]:
    """Trace the lines of two registered views in space, and return them as matches of each view."""
    levels = [0, detected.threshold, 1], [0, MIN_CURVE_PROBABILITY, 1]
    maps = np.interp(detected.lines, *levels).astype(np.float32)
    if not detected.by_detector:
        maps = ndimage.gaussian_filter(maps, MASK_SIGMA_PX, axes=(1, 2))
    images = None if detected.images is None else list(detected.images)
    views, pixel_size = views_of_maps(list(maps), images)
    if not all(view.curves for view in views):
        nothing = np.zeros((0, 2))
        return [_list_unmatched(n, view, nothing, pixel_size) for n, view in enumerate(views)]

    along = detected.seen.offsets[1] - detected.seen.offsets[0]
    azimuth = float(np.degrees(np.arctan2(along[1], along[0])))
    rotations = pair_rotations(stereo_angle(detected.seen.incidence), azimuth)
    limits = None if disparity_range is None else np.divide(disparity_range, pixel_size)
    foil = find_foil(views, rotations, limits)
    cameras = foil.cameras
    bundle = trace_lines(views, cameras, ONE_REFLECTION, foil.faces)
    traced = _sample_lines(bundle, views, 1 / pixel_size)

    positions = project(cameras, traced.points[:, :3])
    disparity = pixel_size * (positions[1] - positions[0]) @ along / (along @ along)
    parallax_per_depth = np.linalg.norm(cameras[1, :, 2] - cameras[0, :, 2])
    sigma = pixel_size * parallax_per_depth * traced.points[:, 3]
    status = np.full(len(sigma), MatchStatus.MATCHED, np.uint8)
    if disparity_range is not None:
        status[disparity != disparity.clip(*disparity_range)] = MatchStatus.UNMATCHED
    matches = []
    for index, view in enumerate(views):
        points = _to_map_pixels(positions[index], pixel_size)
        confidence = traced.points[:, 4]
        found = MatchedLines(index, points, disparity, sigma, confidence, traced.line, status)
        matches.append(
            found.followed_by(_list_unmatched(index, view, positions[index], pixel_size))
        )
    return matches


def _sample_lines(bundle: Bundle, views: Sequence[LineView], spacing: float) -> Polylines:
    """Return lines at a finer spacing; the points (N, 5) are x, y, z, sigma and probability."""
    cameras, faces, lines = bundle
    if not lines:
        return Polylines([np.zeros((0, 5))])
    stacked = Polylines(lines)
    sightings = sight_lines(stacked, views, cameras)
    certainty = assess_lines(stacked, sightings, cameras, ONE_REFLECTION, faces)
    values = np.column_stack([stacked.points, certainty.sigmas, certainty.probabilities])
    in_lines = zip(lines, stacked.split(values), strict=True)
    return Polylines(
        [interpolate_along(line, own, resample(line, spacing)) for line, own in in_lines]
    )


def _list_unmatched(
    index: int, view: LineView, explained: np.ndarray, pixel_size: float
) -> MatchedLines:
    """Return the stretches of a view's curves that are far from some `explained` positions."""
    if not view.curves:
        return MatchedLines.empty(index)
    curves = Polylines([resample(curve, 1 / pixel_size) for curve in view.curves])
    distances, _ = cKDTree(explained).query(curves.points, distance_upper_bound=SAME_LINE_PX)
    runs = curves.stretches(np.isinf(distances))
    if not runs:
        return MatchedLines.empty(index)
    left_over = Polylines([_to_map_pixels(curves.points[run], pixel_size) for run in runs])
    unknown = np.full(len(left_over.points), np.nan)
    confidence = np.zeros(len(unknown))
    status = np.full(len(unknown), MatchStatus.UNMATCHED, np.uint8)
    return MatchedLines(
        index, left_over.points, unknown, unknown, confidence, left_over.line, status
    )


def _to_map_pixels(positions: np.ndarray, pixel_size: float) -> np.ndarray:
    return pixel_size * (positions + 0.5) - 0.5
