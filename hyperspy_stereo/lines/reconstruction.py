"""From detected lines to lines in space: match, combine, fit."""

from __future__ import annotations

import warnings
from dataclasses import dataclass, replace

import numpy as np
from tqdm.auto import tqdm

from hyperspy_stereo.geometry.views import ViewGeometry, parallax_axis, stereo_angle
from hyperspy_stereo.lines.combining import join_networks, network_from_matches
from hyperspy_stereo.lines.confidence import chance_warnings, with_existence
from hyperspy_stereo.lines.fit.error_bars import with_tilt_errors
from hyperspy_stereo.lines.joining import with_whole_lines
from hyperspy_stereo.lines.matching import match_views
from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.registration.foreshortening import foreshortening, stretched
from hyperspy_stereo.registration.misplaced import pair_warnings, placement, vertical_misfit
from hyperspy_stereo.registration.series import misplaced_views
from hyperspy_stereo.scan.groups import ViewGroups, view_groups
from hyperspy_stereo.warning_classes import (
    AlignmentWarning,
    CalibrationWarning,
    ImageQualityWarning,
)


@dataclass(frozen=True, eq=False)
class DetectedViews:
    """A map of lines as arrays; V views of one size."""

    lines: np.ndarray  # (V, H, W), probability of a line, or a mask
    images: np.ndarray | None  # (V, H, W)
    seen: ViewGeometry
    # Probabilities above which a pixel shows a line, and may show the counterpart of one.
    threshold: float
    candidate_threshold: float
    by_detector: bool  # masks that were drawn by hand hold no probabilities
    registered: bool
    # (V, 2), mrad: from where the lines of each view were seen, if not from its own incidence.
    seen_from: np.ndarray | None = None
    inside: np.ndarray | None = None  # (H, W) bool: what lies within the scan
    # px by which registration left the views displaced, across and along the parallax.
    displaced: tuple[float, float] = (0.0, 0.0)


@dataclass(frozen=True, eq=False)
class _ToMatch:
    """Views to match with each other: their images, incidences, and the numbers of their maps."""

    images: np.ndarray | None
    incidence: np.ndarray
    chosen: np.ndarray


def reconstruct_lines(
    views: DetectedViews,
    disparity_range: tuple[float, float] | None = None,
    min_confidence: float = 0.5,
    min_length: float | None = None,
    refine: str | None = "auto",
    show_progressbar: bool = False,
) -> DislocationNetwork:
    """Match the lines of all views, combine what pairs of views show, and fit it to all images."""
    seen, shape = views.seen, views.lines.shape[1:]
    tilted, n_views = seen.kind == "tilt", len(views.lines)
    groups = None if tilted else view_groups(seen.incidence)
    sets = _sets_to_match(views, groups)
    if refine == "joint" and views.images is None:
        raise ValueError(
            'refine="joint" fits lines to the images, and this map holds none: make it by '
            "detect_dislocations() or DislocationMap.from_masks(masks, pair), or leave "
            'refine="auto".'
        )

    below = 0  # rows by which the second of two views lies lower
    first = sets[0]
    if len(first.chosen) == 2 and _along_rows(replace(seen, incidence=first.incidence)):
        if first.images is not None and np.array_equal(*first.images):
            # from_images() says so, too, but does not read lazy images
            warnings.warn(
                "Both views are the same image, which holds no depth.",
                ImageQualityWarning,
                stacklevel=3,
            )
        lines = views.lines[first.chosen]
        placed = None if views.registered else placement(lines)
        for reason in pair_warnings(lines, placed):
            warnings.warn(reason, AlignmentWarning, stacklevel=3)
        below = round(vertical_misfit(lines, placed))
    if not views.registered and n_views > 2 and _along_rows(seen):
        shifts = misplaced_views(
            views.lines if views.images is None else views.images, seen.incidence
        )
        # Contrast moves a little with the tilt: 2 px are no misplaced view.
        far = np.flatnonzero(np.nan_to_num(np.abs(shifts)).max(axis=1) > 2.0)
        if len(far):
            found = "; ".join(f"view {v}: {shifts[v, 0]:+.1f}, {shifts[v, 1]:+.1f}" for v in far)
            warnings.warn(
                "Some views lie elsewhere than the depths in the others want them, and lines can "
                f"be matched wrongly or twice (x, y in px: {found}). Register the images before "
                "detect_dislocations(): views.align().",
                AlignmentWarning,
                stacklevel=3,
            )

    # Match.
    strict, candidates = (views.lines > t for t in (views.threshold, views.candidate_threshold))
    networks = []
    for each in tqdm(sets, desc="Views matched", delay=2.0, disable=not show_progressbar):
        # Tilted views that disagree at their edges for being foreshortened are matched as inclined
        # rays would show the level specimen.
        uneven = tilted and foreshortening(each.incidence, shape) > 0.25
        part = replace(seen, incidence=each.incidence, kind="tiltless" if uneven else seen.kind)

        def level(stack: np.ndarray, uneven=uneven, incidence=each.incidence) -> np.ndarray:
            return _raised(stretched(stack, incidence) if uneven else stack, below)

        masks = level(strict[each.chosen])
        matches = match_views(
            None if each.images is None else level(each.images),
            masks,
            candidates=masks | level(candidates[each.chosen]),
            offsets=part.offsets,
            disparity_range=disparity_range,
        )
        if views.by_detector:
            probability = level(views.lines[each.chosen])
            matches = with_existence(matches, probability, part.offsets, views.threshold)
        for reason in chance_warnings(matches, shape, disparity_range) if n_views == 2 else ():
            warnings.warn(reason, AlignmentWarning, stacklevel=3)
        network = network_from_matches(
            DislocationNetwork, matches, part, None, min_confidence, min_length
        )
        networks.append(network.replaced(geometry="tilt") if uneven else network)

    # Combine.
    network = join_networks(networks, min_length, [strict[each.chosen] for each in sets])
    network = with_whole_lines(network)
    width = max(shape) * seen.pixel_size
    span = np.ptp(np.percentile(network.points[:, 2], (5, 95))) if network.n_lines else 0.0
    # A line through so thick a foil would leave the range of disparities that is searched in views
    # more than 5 degrees apart.
    if span > 4 * width:
        warnings.warn(
            f"The lines span {span:.3g} {seen.units} of depth, {span / width:.0f} times the "
            f"width of the images. The stereo angle is {stereo_angle(network.incidence):.2g} "
            "degrees: check that stereo_angle was given in degrees and incidences in mrad.",
            CalibrationWarning,
            stacklevel=3,
        )

    # Fit. Series of dozens of tilts would take long, and much memory.
    wanted = refine == "joint" or (refine == "auto" and (not tilted or n_views == 2))
    images, incidence = views.images, seen.incidence
    if wanted and images is not None:
        if groups is not None:
            images, incidence = groups.bundled(images), groups.bundled(incidence)
        if len(images) == 2:
            images = _raised(images, below)
        if views.inside is not None:
            images = np.where(views.inside, images, np.nan)
        along = parallax_axis(incidence)
        azimuth = float(np.degrees(np.arctan2(along[1], along[0])))
        network = network.refine(images, incidence, azimuth, show_progressbar=show_progressbar)
    network = with_tilt_errors(network, *views.displaced)
    if below:  # the second view shows the lines that much lower
        left, right = network.views
        right = replace(right, points=right.points + np.array([0, below]))
        network.views = (left, right)
    return network


def _along_rows(seen: ViewGeometry) -> bool:
    """Whether the parallax runs along the rows."""
    return np.allclose(seen.offsets[:, 1], 0)


def _raised(views: np.ndarray, below: int) -> np.ndarray:
    """Two views, (2, H, W), the second moved up by whole pixels; its last row is repeated."""
    if below == 0:
        return views
    rows = np.clip(np.arange(views.shape[1]) + below, 0, views.shape[1] - 1)
    return np.stack([views[0], views[1][rows]])


def _sets_to_match(views: DetectedViews, groups: ViewGroups | None) -> list[_ToMatch]:
    """All views, or pairs of groups of them where they are dense.

    Single views of dozens are noisy, and say no more about a match than the means of two groups.
    The lines are fitted to all of them.
    """
    images, incidence, seen_from = views.images, views.seen.incidence, views.seen_from
    lines_from = incidence if seen_from is None else seen_from
    if groups is None:
        sets = [_ToMatch(images, incidence, np.arange(len(incidence)))]
    else:
        ends = groups.means(incidence)[: 2 * groups.pairs]
        nearest = np.array([np.hypot(*(lines_from - end).T).argmin() for end in ends])
        means = None if images is None else groups.means(images)
        sets = [
            _ToMatch(None if means is None else means[two], ends[two], nearest[two])
            for two in np.arange(len(ends)).reshape(-1, 2)
        ]
    if seen_from is None:
        return sets
    # Lines that were detected in means of neighbouring views belong to these neighbours: all but a
    # few of them must still be there, within a tenth of the stereo angle.
    whole = []
    for each in sets:
        moved = seen_from[each.chosen] - each.incidence
        moved = np.hypot(*(moved - moved.mean(axis=0)).T).max()
        if moved <= 0.1 * np.hypot(*np.ptp(each.incidence, axis=0)):
            whole.append(replace(each, incidence=seen_from[each.chosen]))
    if not whole:
        raise ValueError(
            "These views were detected in means of neighbouring ones, of which some are missing "
            "now, or look from elsewhere; depths would be wrong. Take views out, or set their "
            "incidences, before detect_dislocations()."
        )
    return whole
