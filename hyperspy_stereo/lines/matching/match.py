"""Match the lines of two or more views."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import ArrayLike, NDArray

from hyperspy_stereo.geometry.views import as_offsets
from hyperspy_stereo.lines.binning import binned, unbinned
from hyperspy_stereo.lines.detection.scale import binning_factor
from hyperspy_stereo.lines.matches import MatchedLines, MatchSettings, MatchStatus
from hyperspy_stereo.lines.matching.appearance import (
    Appearance,
    Described,
    described_appearance,
    prepare_appearance,
    shipped_weights,
)
from hyperspy_stereo.lines.matching.bands import OVERLAP_PX, across_parallax, bands
from hyperspy_stereo.lines.matching.confidence import (
    FEATURES,
    calibration_constants,
    confidence_and_sigma,
    mean_along,
    second_best,
)
from hyperspy_stereo.lines.matching.disparity import (
    BEYOND,
    Labelling,
    Lines,
    estimate_range,
    lines_of,
    parts_of_views,
    solve_labels,
)
from hyperspy_stereo.lines.matching.shared_lines import share_lines
from hyperspy_stereo.lines.matching.subpixel import (
    correlation_peak,
    fuse,
    intersect_lines,
    parabola,
    smooth_along,
)
from hyperspy_stereo.lines.tracing import Chains, Ridges, build_chains, find_ridges, grow_mask
from hyperspy_stereo.runtime.threads import in_threads


def check_inputs(
    images: ArrayLike | None,
    masks: ArrayLike,
    candidates: ArrayLike | None,
    offsets: ArrayLike | None,
) -> tuple[NDArray | None, NDArray, NDArray | None, NDArray]:
    """Return images (float32 or None), masks, candidates (bool or None) and offsets (float)."""
    masks = np.asarray(masks)
    if masks.ndim != 3 or len(masks) < 2:
        raise ValueError(
            f"masks has the shape {masks.shape}; matching needs (views, height, width) with at "
            "least two views. Stack the masks of the views with numpy.stack."
        )
    if min(masks.shape[1:]) < 16:
        raise ValueError(
            f"The views are {masks.shape[1:]} px; matching needs at least 16 px a side."
        )
    if images is not None:
        images = np.asarray(images, np.float32)
        if images.shape != masks.shape:
            raise ValueError(
                f"images has the shape {images.shape} and masks {masks.shape}; they must be the "
                "same views on the same grid."
            )
        if not np.isfinite(images).all():
            raise ValueError(
                "images contains NaN or infinite values; fill them first, for example with the "
                "median of the view (numpy.nan_to_num)."
            )
        # Some detectors write amperes. A power of two changes no digit.
        images = np.ldexp(images, -int(np.frexp(np.abs(images).max(initial=0.0))[1]))
    if candidates is not None:
        candidates = np.asarray(candidates)
        if candidates.shape != masks.shape:
            raise ValueError(
                f"candidates has the shape {candidates.shape} and masks {masks.shape}; give a "
                "permissive mask of the same views, or None."
            )
        candidates = candidates.astype(bool)
    offsets = as_offsets(offsets, len(masks))
    distance = np.hypot(*(offsets[:, None] - offsets[None]).transpose(2, 0, 1))
    alike = np.argwhere(np.triu(distance < 1e-6, 1))
    if len(alike):
        raise ValueError(
            f"Views {alike[0, 0]} and {alike[0, 1]} look from the same direction, so there is no "
            "parallax between them: leave one out, or give their mean as one view."
        )
    return images, masks.astype(bool), candidates, offsets


def check_range(
    disparity_range: tuple[float, float], shape: tuple[int, int]
) -> tuple[float, float]:
    """Return the part of the range that lies within +- the longer side of views of `shape`."""
    try:
        low, high = (float(v) for v in disparity_range)
    except (TypeError, ValueError) as error:
        raise ValueError(
            f"disparity_range={disparity_range!r}: give (least, greatest) in px, or None."
        ) from error
    if not (np.isfinite(low) and np.isfinite(high) and low < high):
        raise ValueError(
            f"disparity_range=({low}, {high}): give two finite numbers, the smaller one first."
        )
    side = float(max(shape))
    if low >= side or high <= -side:
        raise ValueError(
            f"disparity_range=({low:g}, {high:g}) lies beyond the longer side of the views, "
            f"{side:g} px, where no line has a counterpart: give a range in px, or None."
        )
    return max(low, -side), min(high, side)


def match_views(
    images: np.ndarray | None,
    masks: np.ndarray,
    candidates: np.ndarray | None = None,
    offsets: np.ndarray | None = None,
    disparity_range: tuple[float, float] | None = None,
    settings: MatchSettings | None = None,
    weights: str | Path | Mapping[str, Any] | None = None,
) -> list[MatchedLines]:
    """Find the disparity of every point on the lines of two or more views.

    Lines, not pixels: candidates lie on the other view's lines, costs are minimised along each
    line by the Viterbi algorithm, and views exchange what they found. A line that is
    detected in one view only is added to the others, where it was matched with what they show.
    Where lines are 8 px wide or more, the views are binned first (see
    :mod:`~hyperspy_stereo.lines.binning`).

    Parameters
    ----------
    images : (V, H, W) ndarray or None
        Views, for their appearance; None matches by geometry only.
    masks : (V, H, W) bool ndarray
        Lines whose points are wanted: a strict detection.
    candidates : (V, H, W) bool ndarray, optional
        Lines that may be counterparts: a permissive detection. Default: ``masks``. A line that
        is missing in one strict mask gets a wrong match otherwise.
    offsets : (V, 2) ndarray, optional
        Position x, y of a feature in each view, per px of disparity. Default for two views:
        ``[[-0.5, 0], [0.5, 0]]``, so that disparity is x_right - x_left.
    disparity_range : tuple of float, optional
        Least and greatest disparity in px; what lies beyond +- the longer side is left out.
        Default: estimated from the data within +-16 % of the longer side.
    settings : MatchSettings, optional
        Weights and limits.
    weights : str, Path or mapping, optional
        Weights of the descriptor: a name, a file or a state dict; see `appearance.describe`.
        Default: those of the package.

    Returns
    -------
    list of MatchedLines
        One per view, with points on that view's lines, and where it shows those of the others.

    Raises
    ------
    ValueError
        For arrays of the wrong shape, fewer than two views, offsets that do not separate the
        views, an empty range, or values that are not finite.

    References
    ----------
    G. D. Forney, Proc. IEEE 61 (1973) 268 (Viterbi algorithm).

    Examples
    --------
    >>> import numpy as np
    >>> masks = np.zeros((2, 48, 64), bool)
    >>> masks[0, 8:40, 20:23] = masks[1, 8:40, 24:27] = True
    >>> left, right = match_views(None, masks)
    >>> bool(abs(np.median(left.disparity) - 4) < 0.2)
    True
    """
    images, masks, candidates, offsets = check_inputs(images, masks, candidates, offsets)
    span = None if disparity_range is None else check_range(disparity_range, masks.shape[1:])
    most = int(masks.sum(axis=(1, 2)).argmax())  # where lines show best, so does their width
    size = 1 if images is None else binning_factor(images[most], masks[most])
    if images is not None and size > 1:
        images, masks = binned(images, size), binned(masks, size, np.any)
        candidates = None if candidates is None else binned(candidates, size, np.any)
        span = None if span is None else (span[0] / size, span[1] / size)
    matches = []
    for v, raw in enumerate(
        raw_matches(images, masks, candidates, offsets, span, settings, weights)
    ):
        chains = raw.chains
        if len(chains) == 0:
            matches.append(MatchedLines.empty(v))
            continue
        confidence, sigma = confidence_and_sigma(raw.features, calibration_constants(raw.learned))
        if not raw.features[0, FEATURES.index("images")]:
            # Without images nothing at all speaks for a line that meets no other.
            confidence = np.where(raw.alone, 0.0, confidence)
        status = np.full(len(chains), MatchStatus.MATCHED, np.uint8)
        status[(confidence < 0.5) | raw.alone] = MatchStatus.UNMATCHED
        status[raw.outside] = MatchStatus.OUT_OF_VIEW
        status[~chains.real] = MatchStatus.NOT_REAL
        # What was grown beyond the last detected point of a line goes.
        keep = np.ones(len(chains), bool)
        for a, b in pairwise(chains.bounds):
            seen = np.nonzero(chains.real[a:b])[0]
            keep[a : a + seen[0]] = False
            keep[a + seen[-1] + 1 : b] = False
        line = chains.line.astype(np.int64)
        whole = MatchedLines(v, chains.points, raw.disparity, sigma, confidence, line, status)
        matches.append(whole.taken(keep))
    return [unbinned(match, size) for match in share_lines(matches, offsets, masks.shape[1:])]


@dataclass(frozen=True)
class RawMatch:
    """A view's lines with their disparities, before calibration."""

    chains: Chains
    disparity: np.ndarray  # (N,), px
    features: np.ndarray  # (N, F), the columns are `FEATURES`
    outside: np.ndarray  # (N,) bool: points whose counterpart leaves every other view
    alone: np.ndarray  # (N,) bool: points of lines that meet hardly any line in the other views
    learned: bool = False  # whether learned descriptors were compared


def raw_matches(
    images: np.ndarray | None,
    masks: np.ndarray,
    candidates: np.ndarray | None = None,
    offsets: np.ndarray | None = None,
    disparity_range: tuple[float, float] | None = None,
    settings: MatchSettings | None = None,
    weights: str | Path | Mapping[str, Any] | None = None,
) -> list[RawMatch]:
    """Match, and give the features from which confidence and sigma are calibrated."""
    settings = settings or MatchSettings()
    images, masks, candidates, offsets = check_inputs(images, masks, candidates, offsets)
    span = None if disparity_range is None else check_range(disparity_range, masks.shape[1:])
    n_views, shape = len(masks), masks.shape[1:]
    appearances: Sequence[Appearance | Described | None] = [None] * n_views
    ridges: Sequence[list[Ridges] | None] = [None] * n_views
    if images is not None:
        kind = settings.descriptor
        if kind not in (None, "learned", "correlation"):
            raise ValueError(
                f'descriptor={kind!r}: choose "learned", "correlation", or None for learned '
                "descriptors where there are weights."
            )
        known = weights is not None or shipped_weights() is not None
        views: Sequence[Appearance | Described]
        if kind == "learned" or (kind is None and known):
            along_rows = not np.ptp(offsets[:, 1])
            views = in_threads(lambda view: described_appearance(view, weights, along_rows), images)
        else:
            views = in_threads(lambda view: prepare_appearance(view, settings.window), images)
        flat = [view.flat for view in views]
        appearances, ridges = views, in_threads(find_ridges, flat)

    def traced(job: tuple) -> Lines:
        detected, appearance, ridges_of_view = job
        mask = detected if appearance is None else grow_mask(detected, ridges_of_view)
        limits = settings.spur, settings.bridge, settings.deflection, settings.gap
        return lines_of(build_chains(mask, detected, *limits), shape, appearance)

    sets = [masks]
    if candidates is not None and (candidates & ~masks).any():
        sets.append(candidates | masks)
    jobs = [job for each in sets for job in zip(each, appearances, ridges, strict=True)]
    lines = in_threads(traced, jobs)
    del jobs, ridges  # as large as several views
    strict, permissive = lines[:n_views], lines[-n_views:]
    matches = [_unmatched(each.chains, isinstance(appearances[0], Described)) for each in strict]
    if not any(len(each.chains) for each in strict):
        return matches
    if span is None:
        span = estimate_range(strict, permissive, appearances, offsets, shape, settings)
    # On multiples of the step, so that whole-pixel shifts are among them.
    step = settings.label_step
    first, last = np.floor(span[0] / step), np.ceil(span[1] / step)
    labels = step * np.arange(first, max(last, first + 2) + 1)

    across = across_parallax(offsets)
    overlap = OVERLAP_PX + np.abs(labels).max() * np.ptp(offsets @ across)
    for band in bands([each.chains.points for each in permissive], across, len(labels)):
        widened = partial(band.contains, margin=overlap)
        parts = parts_of_views(strict, permissive, widened)
        in_band = _matches_of(*parts, appearances, offsets, labels, settings)
        for whole, part in zip(matches, in_band, strict=True):
            target, source = band.contains(whole.chains.points), band.contains(part.chains.points)
            for name in ("disparity", "features", "outside", "alone"):
                getattr(whole, name)[target] = getattr(part, name)[source]
    for match in matches:  # of the whole line, not of what a band has of it
        n_points = np.diff(match.chains.bounds)[match.chains.line]
        match.features[:, FEATURES.index("length")] = np.log(n_points)
    return matches


def _unmatched(chains: Chains, learned: bool) -> RawMatch:
    """Return room for the matches of all points."""
    n = len(chains)
    flags = np.zeros((2, n), bool)
    return RawMatch(chains, np.zeros(n), np.zeros((n, len(FEATURES))), flags[0], flags[1], learned)


def _matches_of(
    strict: list[Lines],
    permissive: list[Lines],
    appearances: Sequence[Appearance | Described | None],
    offsets: np.ndarray,
    labels: np.ndarray,
    settings: MatchSettings,
) -> list[RawMatch]:
    """Choose among the disparities `labels` for all given points at once."""
    solved = solve_labels(strict, permissive, appearances, offsets, labels, settings)

    def finished(v: int) -> RawMatch:
        chains = strict[v].chains
        if len(chains) == 0:
            return _unmatched(chains, False)
        return _measured(v, chains, permissive, solved[v], offsets, labels, appearances[v])

    return in_threads(finished, range(len(strict)))


def _measured(
    v: int,
    chains: Chains,
    permissive: Sequence[Lines],
    labelling: Labelling,
    offsets: np.ndarray,
    labels: np.ndarray,
    appearance: Appearance | Described | None,
) -> RawMatch:
    """Sub-pixel disparities of the lines of one view, and what speaks for them."""
    rows, step = np.arange(len(chains)), labels[1] - labels[0]
    marginals = labelling.marginals
    choice = marginals.argmin(1)
    start, hits = parabola(marginals, choice, labels), labelling.hits_at(choice)
    baselines = [offsets[o] - offsets[v] for o in labelling.views]
    others = [permissive[o].chains for o in labelling.views]
    met = list(zip(hits, others, baselines, strict=True))
    crossing, sine2 = intersect_lines(chains, start, met)
    correlation = labelling.correlation
    if correlation:
        peak, sharpness = correlation_peak(correlation, choice, labels)
        at_choice = np.mean([np.nan_to_num(c[rows, choice]) for c in correlation], axis=0)
    else:
        peak, sharpness = start, np.full(len(chains), 0.4)
        at_choice = np.zeros(len(chains))
    across = [
        np.abs(b[0] * chains.tangent[:, 1] - b[1] * chains.tangent[:, 0]) / np.hypot(*b)
        for b in baselines
    ]
    sine = np.max(across, axis=0)
    value, weight = fuse(chains, start, crossing, sine2, peak, sharpness, sine)
    disparity, support = smooth_along(chains, value, weight * np.where(chains.real, 1.0, 0.1))

    # Left-right difference in px, and how sure the points that were hit are of themselves.
    back, partner_gap = np.full(len(choice), np.inf), np.zeros(len(choice))
    for hit, theirs in zip(hits, labelling.partners, strict=True):
        if len(theirs):
            chosen, on = theirs.argmin(1), np.maximum(hit, 0)
            difference = step * np.abs(chosen[on] - choice)
            back = np.minimum(back, np.where(hit >= 0, difference, np.inf))
            gap = second_best(theirs, chosen, step)[on]
            partner_gap = np.maximum(partner_gap, np.where(hit >= 0, gap, 0.0))

    outside = (hits == BEYOND).all(0)
    gap = np.log1p(second_best(marginals, choice, step))
    back, cost = np.log1p(np.minimum(back, 8.0)), labelling.unary[rows, choice]
    # How each match came about, as numbers of order one.
    columns = {
        "gap": gap,
        "gap_along": mean_along(chains, gap),
        "back": back,
        "back_along": mean_along(chains, back),
        "hits": (hits >= 0).mean(0),
        "sine": sine,
        "cost": mean_along(chains, cost, 9),
        "rivals": (labelling.unary < cost[:, None] + 0.7).mean(1),
        "correlation": mean_along(chains, at_choice, 9),
        "partner_gap": np.log1p(partner_gap),
        "residual": np.log1p(np.abs(value - disparity)),
        "weight": mean_along(chains, np.log(support + 0.01), 9),
        "length": np.log(np.diff(chains.bounds)[chains.line]),
        "real": chains.real,
        "outside": outside,
        "labels": np.full(len(rows), np.log(len(labels))),
        "images": np.full(len(rows), float(bool(correlation))),
        "edge": (choice < 2) | (choice > len(labels) - 3),
    }
    features = np.column_stack([columns[name] for name in FEATURES])
    seen = (hits >= 0).any(0).astype(float)
    share = np.add.reduceat(seen, chains.bounds[:-1]) / np.diff(chains.bounds)
    alone = (share < 0.1)[chains.line]
    return RawMatch(chains, disparity, features, outside, alone, isinstance(appearance, Described))
