"""From detected lines to lines in space: match, combine, fit, smooth."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from itertools import pairwise

import numpy as np
from scipy.ndimage import uniform_filter1d
from scipy.spatial import cKDTree
from tqdm import tqdm

from hyperspy_stereo.geometry.polyline import arc_length, bridge, point_lengths, runs, tangents
from hyperspy_stereo.geometry.views import parallax_axis, stereo_angle
from hyperspy_stereo.image.boundary_bands import MAX_ANGLE_DEG, find_boundary_bands
from hyperspy_stereo.image.straight_lines import on_long_straight_lines
from hyperspy_stereo.lines.detected_views import DetectedViews, ViewSet, sets_to_match
from hyperspy_stereo.lines.fit.error_bars import with_tilt_errors
from hyperspy_stereo.lines.line_set import AnyLines, LineSet
from hyperspy_stereo.lines.matches import MatchedLines, MatchStatus
from hyperspy_stereo.lines.matching.combining import join_networks, network_from_matches
from hyperspy_stereo.lines.matching.confidence import chance_warnings, with_existence
from hyperspy_stereo.lines.matching.match import match_views
from hyperspy_stereo.lines.matching.smoothing import (
    cut_at_jumps,
    drop_lines_along_parallax,
    smooth_depths,
)
from hyperspy_stereo.lines.record.source_images import SourceImages
from hyperspy_stereo.lines.selection import selected_part
from hyperspy_stereo.registration.foreshortening import foreshortening, stretched
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning, CalibrationWarning

MAX_FORESHORTENING_PX = 0.25
# A line through a thicker foil would leave the range of disparities that is searched in views more
# than 5 degrees apart.
MAX_DEPTH_PER_WIDTH = 4

# Takes two views with their parallax along one direction, and any range of disparities.
Tracer = Callable[[DetectedViews, tuple[float, float] | None], list[MatchedLines]]
# Fraction of a boundary's length along which lines must run. Less is a pile-up in front of it.
MIN_COVERED = 0.68
MIN_BOUNDARY_PROBABILITY = 0.5
VOTING_POINTS = 31  # a line that touches a boundary for less than half of these stays whole
MIN_REMAINDER_PX = 25.0  # what is left of a line that was mostly a boundary
# Parallax across the main one, relative to it, from which lines of any direction have a depth.
MAX_CROSS_PARALLAX = 0.1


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


def without_boundaries(network: AnyLines, views: DetectedViews) -> AnyLines:
    """Return the network without the stretches that run along a boundary."""
    if views.boundary is None or network.n_lines == 0:
        return network
    points = network.points / network.pixel_size
    lines = runs(np.arange(len(points)), network.line_index)
    # Each view shows other stretches of a boundary as what they are. In a long series they lie
    # far apart, and only the middle ones are laid over each other.
    middle = _middle_views(views)
    masks = views.lines[middle] > views.candidate_threshold
    xy = views.seen.project(points, views.seen.incidence[middle].mean(axis=0))
    direction = np.concatenate([tangents(xy[line]) for line in lines])
    in_band = _along_the_parallax(views, masks, xy, direction)
    # The detector may have recognised a boundary only at its ends.
    with_ends = masks | (views.boundary[middle] > MIN_BOUNDARY_PROBABILITY)
    if not np.array_equal(with_ends, masks):
        in_band |= _along_the_parallax(views, with_ends, xy, direction)
    for band in find_boundary_bands(views.boundary[middle].max(axis=0), masks.any(axis=0)):
        along = band.contains(xy, direction)
        if band.fraction_covered(xy[along]) >= MIN_COVERED:
            in_band |= along
    if not in_band.any():
        return network

    lengths = point_lengths(points[:, :2], network.line_index)
    keep = np.ones(len(points), bool)
    for line in lines:
        keep[line] = uniform_filter1d(in_band[line] * 1.0, VOTING_POINTS, mode="reflect") < 0.5
        if keep[line].all():
            continue
        for remainder in runs(line[keep[line]], network.line_index):
            keep[remainder] = lengths[remainder].sum() >= MIN_REMAINDER_PX
    return network if keep.all() else selected_part(network, keep, "boundary")


def _along_the_parallax(
    views: DetectedViews, masks: np.ndarray, xy: np.ndarray, direction: np.ndarray
) -> np.ndarray:
    """Return which points (N, 2) lie on long straight lines whose depth no view can measure.

    A thin boundary that is seen edge-on looks like a dislocation, and users turn it across the
    tilt axis to keep it so. It slides along itself from view to view.
    """
    incidence = views.seen.incidence - views.seen.incidence.mean(axis=0)
    axis = parallax_axis(incidence)
    normal = np.array([-axis[1], axis[0]])
    if np.ptp(incidence @ normal) > MAX_CROSS_PARALLAX * np.ptp(incidence @ axis):
        return np.zeros(len(xy), bool)
    is_on_line = np.abs(direction @ normal) < np.sin(np.radians(MAX_ANGLE_DEG))
    for mask in masks:
        if is_on_line.any():
            is_on_line[is_on_line] = on_long_straight_lines(xy[is_on_line], mask, axis)
    return is_on_line


def _middle_views(views: DetectedViews) -> np.ndarray:
    """Return the numbers of the two views that are nearest to the mean direction."""
    incidence = views.seen.incidence
    return np.argsort(np.linalg.norm(incidence - incidence.mean(axis=0), axis=1))[:2]


@dataclass(frozen=True)
class JoiningLimits:
    """When two ends belong together."""

    gap: float = 32.0  # px between them, across another line or a faint stretch
    tangent: float = 12.0  # px at an end that give its direction
    bend: float = 40.0  # degrees between the two directions, and between each and the gap
    disparity: float = 0.3  # px by which their depths may differ, beyond their errors
    slope: float = 0.08  # px of disparity that each px of the gap adds to this


LIMITS = JoiningLimits()

MAX_DOUBTFUL_PX = 60.0  # longest stretch of a line whose depth is interpolated
MIN_ANCHOR_PX = 8.0  # of certain matches on either side of it
# Disparity per px of line: by which its ends may differ, and by which its sigma grows inwards.
MAX_SLOPE, SIGMA_SLOPE = 0.15, 0.04


def with_doubtful_stretches(match: MatchedLines, min_confidence: float) -> MatchedLines:
    """Interpolate the disparity where a line goes on but its match is doubtful; sigma says so."""
    is_certain = match.matched & (match.confidence >= min_confidence)
    arc = arc_length(match.points) if len(match.points) else np.zeros(0)
    anchors = [
        run
        for run in runs(np.flatnonzero(is_certain), match.line)
        if len(run) and arc[run[-1]] - arc[run[0]] >= MIN_ANCHOR_PX
    ]
    disparity, sigma = match.disparity.copy(), match.sigma.copy()
    confidence, status = match.confidence.copy(), match.status.copy()
    for before, after in pairwise(anchors):
        ends, between = [before[-1], after[0]], slice(before[-1] + 1, after[0])
        length = np.ptp(arc[ends])
        if np.ptp(match.line[ends]) or length > MAX_DOUBTFUL_PX:
            continue
        if np.ptp(disparity[ends]) > 1 + MAX_SLOPE * length:
            continue
        if np.isin(status[between], MatchStatus.OUT_OF_VIEW).any():
            continue
        distance = np.abs(arc[between, None] - arc[ends]).min(axis=1)
        disparity[between] = np.interp(arc[between], arc[ends], disparity[ends])
        sigma[between] = np.hypot(sigma[ends].max(), SIGMA_SLOPE * distance)
        confidence[between] = confidence[ends].min()
        status[between] = MatchStatus.MATCHED
    return replace(match, disparity=disparity, sigma=sigma, confidence=confidence, status=status)


def with_whole_lines(network: AnyLines) -> AnyLines:
    """Join lines (N points) whose ends lie near, point at each other and have the same depth."""
    if network.n_lines < 2:
        return network
    starts = np.flatnonzero(np.diff(network.line_index, prepend=-1))
    last = np.append(starts[1:], len(network.line_index)) - 1
    ends = np.stack([starts, last], axis=1).ravel()  # 2 n and 2 n + 1 of line n
    size = network.pixel_size
    xyz, per_depth = network.points / size, network.view_geometry.disparity_per_depth
    outwards = np.array([_direction(xyz[a : b + 1, :2]) for a, b in zip(starts, last, strict=True)])
    outwards = outwards.reshape(-1, 2)
    pairs = cKDTree(xyz[ends, :2]).query_pairs(LIMITS.gap, output_type="ndarray")
    pairs = pairs[pairs[:, 0] // 2 != pairs[:, 1] // 2]
    one, other = pairs.T
    step = xyz[ends[other], :2] - xyz[ends[one], :2]
    gap = np.hypot(*step.T)
    kink = _angle(outwards[one], -outwards[other])
    # Over a gap of a pixel or two its direction is that of the pixels.
    skew = np.maximum(_angle(outwards[one], step), _angle(-outwards[other], step)) * (gap > 4)
    sigma = network.sigma[ends] / size
    off = np.abs(xyz[ends[one], 2] - xyz[ends[other], 2]) * per_depth
    errors = np.hypot(sigma[one], sigma[other]) * per_depth
    allowed = LIMITS.disparity + LIMITS.slope * gap + 2 * errors
    fits = (np.maximum(kink, skew) < LIMITS.bend) & (off < allowed)
    cost = gap / LIMITS.gap + np.maximum(kink, skew) / LIMITS.bend + off / allowed
    partner = np.full(len(ends), -1)
    best = np.argsort(cost[fits], kind="stable")
    for a, b in pairs[fits][best]:
        if partner[a] < 0 and partner[b] < 0 and _far_end(partner, a) != b:  # no ring
            partner[a], partner[b] = b, a
    return _joined(network, starts, last, partner) if (partner >= 0).any() else network


def _direction(line: np.ndarray) -> np.ndarray:
    """(2, 2): where the ends of a line (n, 2) point to, out of the line."""
    arc = arc_length(line)
    first = min(int(np.searchsorted(arc, LIMITS.tangent)), len(line) - 1)
    final = max(int(np.searchsorted(arc, arc[-1] - LIMITS.tangent)) - 1, 0)
    return np.stack([line[0] - line[first], line[-1] - line[final]])


def _angle(a: np.ndarray, b: np.ndarray) -> np.ndarray:
    """Degrees between vectors (K, 2)."""
    cross = a[:, 0] * b[:, 1] - a[:, 1] * b[:, 0]
    return np.abs(np.degrees(np.arctan2(cross, (a * b).sum(axis=1))))


def _far_end(partner: np.ndarray, end: int) -> int:
    """The free end of the chain of lines that begins with an end."""
    end ^= 1
    while partner[end] >= 0:
        end = partner[end] ^ 1
    return end


def _joined(
    network: AnyLines, starts: np.ndarray, last: np.ndarray, partner: np.ndarray
) -> AnyLines:
    """The network with its lines in the order of their chains, gaps filled by straight pieces."""
    values = np.column_stack([network.points, network.sigma, network.confidence])
    lines, done = [], np.zeros(len(starts), bool)
    for first in range(len(starts)):
        if done[first]:
            continue
        end = _far_end(partner, 2 * first)
        parts: list[np.ndarray] = []
        while True:
            number = end // 2
            part = values[starts[number] : last[number] + 1][:: 1 - 2 * (end % 2)]
            if parts:
                parts.append(bridge(parts[-1][-1], part[0], network.pixel_size))
            parts.append(part)
            done[number] = True
            end = partner[end ^ 1]
            if end < 0:
                break
        lines.append(np.concatenate(parts))
    x = np.concatenate(lines)
    index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    return network.replaced(points=x[:, :3], line_index=index, sigma=x[:, 3], confidence=x[:, 4])
