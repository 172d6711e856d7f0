"""From detected lines to lines in space: match, combine, fit, smooth."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import numpy as np
from tqdm import tqdm

from hyperspy_stereo.geometry.views import parallax_axis, stereo_angle
from hyperspy_stereo.lines.detected_views import DetectedViews, ViewSet, sets_to_match
from hyperspy_stereo.lines.fit.error_bars import with_tilt_errors
from hyperspy_stereo.lines.line_set import AnyLines, LineSet
from hyperspy_stereo.lines.matches import MatchedLines
from hyperspy_stereo.lines.matching.boundary_lines import without_boundaries
from hyperspy_stereo.lines.matching.combining import join_networks, network_from_matches
from hyperspy_stereo.lines.matching.confidence import chance_warnings, with_existence
from hyperspy_stereo.lines.matching.joining import with_doubtful_stretches, with_whole_lines
from hyperspy_stereo.lines.matching.match import match_views
from hyperspy_stereo.lines.matching.smoothing import (
    cut_at_jumps,
    drop_lines_along_parallax,
    smooth_depths,
)
from hyperspy_stereo.lines.record.source_images import SourceImages
from hyperspy_stereo.registration.foreshortening import foreshortening, stretched
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning, CalibrationWarning

MAX_FORESHORTENING_PX = 0.25
# A line through a thicker foil would leave the range of disparities that is searched in views more
# than 5 degrees apart.
MAX_DEPTH_PER_WIDTH = 4

# Takes two views with their parallax along one direction, and any range of disparities.
Tracer = Callable[[DetectedViews, tuple[float, float] | None], list[MatchedLines]]


def reconstruct_lines(
    views: DetectedViews,
    disparity_range: tuple[float, float] | None = None,
    min_confidence: float = 0.5,
    min_length: float | None = None,
    refine: str | None = "auto",
    show_progressbar: bool = False,
    tracer: Tracer | None = None,
) -> LineSet:
    """Match the lines of all views, combine what pairs of views show, and fit it to all images.

    A `tracer` takes the place of the matcher, and its depths are fitted only on request.
    """
    if refine == "joint" and views.images is None:
        raise ValueError(
            'refine="joint" fits lines to the images, and this map holds none: make it by '
            "detect_dislocations() or DislocationMap.from_masks(masks, pair), or leave "
            'refine="auto".'
        )
    sets = sets_to_match(views)
    networks = []
    for each in tqdm(sets, desc="Views matched", delay=2.0, disable=not show_progressbar):
        networks.append(_match(views, each, disparity_range, min_confidence, min_length, tracer))

    masks = [views.lines[each.chosen] > views.threshold for each in sets]
    network = without_boundaries(join_networks(networks, min_length, masks), views)
    network = with_whole_lines(network)
    is_matched_pair = len(views.lines) == 2 and tracer is None
    if is_matched_pair:
        network = drop_lines_along_parallax(cut_at_jumps(network, min_length))
    _warn_if_too_deep(network, max(views.lines.shape[1:]))

    # Series of dozens of tilts would take long, and much memory.
    is_series = views.seen.kind == "tilt" and len(views.lines) > 2
    is_fitted = refine == "joint" or (refine == "auto" and not is_series and tracer is None)
    is_blank = network.n_lines == 0 and not (views.lines > views.threshold).any()
    if views.images is not None and is_fitted and not is_blank:
        network = _fit(network, views, views.images, show_progressbar)
    if is_matched_pair and refine is not None:
        network = smooth_depths(network)
    network = with_tilt_errors(network, *views.displaced)
    network.source_images = _source_images(views, sets[0])
    if views.rows_below:  # the second view shows the lines that much lower
        left, right = network.views
        network.views = (
            left,
            replace(right, points=right.points + np.array([0, views.rows_below])),
        )
    return network


def _match(
    views: DetectedViews,
    each: ViewSet,
    disparity_range: tuple[float, float] | None,
    min_confidence: float,
    min_length: float | None,
    tracer: Tracer | None,
) -> LineSet:
    """Return the lines that one set of views shows."""
    seen, shape = views.seen, views.lines.shape[1:]
    # Tilted views that disagree at their edges for being foreshortened are matched as inclined rays
    # would show the level specimen.
    uneven = seen.kind == "tilt" and foreshortening(each.incidence, shape) > MAX_FORESHORTENING_PX
    part = replace(seen, incidence=each.incidence, kind="tiltless" if uneven else seen.kind)

    def level(stack: np.ndarray) -> np.ndarray:
        return _raised(stretched(stack, each.incidence) if uneven else stack, views.rows_below)

    lines = views.lines[each.chosen]
    images = None if each.images is None else level(each.images)
    if tracer is not None:
        levelled = replace(views, lines=level(lines), images=images, seen=part)
        matches = tracer(levelled, disparity_range)
    else:
        masks = level(lines > views.threshold)
        matches = match_views(
            images,
            masks,
            candidates=masks | level(lines > views.candidate_threshold),
            offsets=part.offsets,
            disparity_range=disparity_range,
        )
        if views.by_detector:
            matches = with_existence(matches, level(lines), part.offsets, views.threshold)
    if len(views.lines) == 2:
        for reason in chance_warnings(matches, shape, disparity_range):
            report_doubt(reason, AlignmentWarning, DoubtCode.VIEWS_UNFIT)
    matches = [with_doubtful_stretches(match, min_confidence) for match in matches]
    network = network_from_matches(LineSet, matches, part, None, min_confidence, min_length)
    return network.replaced(geometry="tilt") if uneven else network


def _fit(
    network: AnyLines, views: DetectedViews, images: np.ndarray, show_progressbar: bool
) -> AnyLines:
    """Fit the depths of the lines to the images of all views."""
    incidence = views.seen.incidence
    if views.groups is not None:
        images, incidence = views.groups.bundled(images), views.groups.bundled(incidence)
    if len(images) == 2:
        images = _raised(images, views.rows_below)
    if views.inside is not None:
        images = np.where(views.inside, images, np.nan)
    along = parallax_axis(incidence)
    azimuth = float(np.degrees(np.arctan2(along[1], along[0])))
    return network.refine(images, incidence, azimuth, show_progressbar=show_progressbar)


def _source_images(views: DetectedViews, matched: ViewSet) -> SourceImages | None:
    """Return the outermost two of the views that were matched, for the network to keep."""
    if matched.images is None:
        return None
    along = matched.incidence @ parallax_axis(matched.incidence)
    outer = [along.argmax(), along.argmin()]
    maps = matched.chosen[outer]
    images = _raised(matched.images[outer], views.rows_below)
    lines = _raised(views.lines[maps], views.rows_below)
    boundary = None if views.boundary is None else views.boundary[maps]
    return SourceImages.of_views(images, lines, boundary, matched.incidence[outer], views.inside)


def _warn_if_too_deep(network: LineSet, side_px: int) -> None:
    width = side_px * network.pixel_size
    span = np.ptp(np.percentile(network.points[:, 2], (5, 95))) if network.n_lines else 0.0
    if span > MAX_DEPTH_PER_WIDTH * width:
        report_doubt(
            f"The lines span {span:.3g} {network.units} of depth, {span / width:.0f} times the "
            f"width of the images. The stereo angle is {stereo_angle(network.incidence):.2g} "
            "degrees: check that stereo_angle was given in degrees and incidences in mrad.",
            CalibrationWarning,
            DoubtCode.VIEWS_UNFIT,
        )


def _raised(views: np.ndarray, below: int) -> np.ndarray:
    """Two views, (2, H, W), the second moved up by whole pixels; its last row is repeated."""
    if below == 0:
        return views
    rows = np.clip(np.arange(views.shape[1]) + below, 0, views.shape[1] - 1)
    return np.stack([views[0], views[1][rows]])
