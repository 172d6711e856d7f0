"""From the matched points of each view to one network of lines."""

from __future__ import annotations

import heapq
from collections.abc import Sequence
from dataclasses import dataclass, fields
from itertools import pairwise
from typing import TYPE_CHECKING, Any

import numpy as np
from numpy.typing import ArrayLike
from scipy.ndimage import binary_dilation, map_coordinates, uniform_filter1d
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import point_lengths, runs, tangents
from hyperspy_stereo.geometry.views import ViewGeometry, as_offsets
from hyperspy_stereo.lines.matches import MatchedLines, MatchStatus, is_ring

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import AnyLines

# Why a point is not in a line; index 0 is for points that are.
REASONS = ("kept", "unmatched", "out of view", "low confidence", "too short", "gap")
KEPT, NO_COUNTERPART, OUTSIDE, DOUBTFUL, SHORT, GAP = range(len(REASONS))


def network_from_matches(
    cls: type[AnyLines],
    matches: Sequence[Any],
    seen: ViewGeometry,
    offsets: ArrayLike | None = None,
    min_confidence: float = 0.5,
    min_length: float | None = None,
    max_gap: float | None = None,
) -> AnyLines:
    """Network from one match for each view; the lines are those of view 0.

    Points are neither smoothed nor moved. Lengths are in units; by default 10 px for the shortest
    line, and 6 px for the longest gap that a line steps over.
    """
    if not 0 <= min_confidence <= 1:
        raise ValueError(f"min_confidence lies between 0 and 1; {min_confidence!r} was given.")
    shortest = 10.0 if min_length is None else min_length / seen.pixel_size
    longest_gap = 6.0 if max_gap is None else max_gap / seen.pixel_size
    if not (shortest >= 0 and longest_gap >= 0):
        raise ValueError(
            f"min_length and max_gap are lengths; {min_length!r} and {max_gap!r} were given."
        )
    given = sorted(match.view for match in matches)
    if given != list(range(len(seen.incidence))):
        raise ValueError(
            f"One match for each of the {len(seen.incidence)} views is needed, as "
            f"lines.match_views returns them; matches of the views {given} were given."
        )
    first = next(match for match in matches if match.view == 0)
    match = MatchedLines(0, *(np.asarray(getattr(first, f.name)) for f in fields(MatchedLines)[1:]))

    match = _rings_closed(match, _reasons(match, min_confidence) == KEPT)
    piece, reason = _cut(match, min_confidence, shortest, longest_gap)
    length = point_lengths(match.points, match.line) * seen.pixel_size
    rejected = {
        name: (int((reason == i).sum()), float(length[reason == i].sum()))
        for i, name in enumerate(REASONS)
    }
    kept, line = match.taken(piece >= 0), piece[piece >= 0]
    disparity, sigma = (_bridged(v, kept.points, line) for v in (kept.disparity, kept.sigma))
    b = seen.offsets if offsets is None else as_offsets(offsets, len(seen.incidence))
    xyz, depth_per_disparity = seen.lift(kept.points, disparity, b)
    return cls.seen_by(
        seen,
        xyz * seen.pixel_size,
        line,
        np.abs(sigma) * depth_per_disparity * seen.pixel_size,
        np.nan_to_num(kept.confidence),
        rejected=rejected,
    )


def _reasons(match: MatchedLines, min_confidence: float) -> np.ndarray:
    """Why each point cannot be in a line, before pieces are looked at."""
    reason = np.full(len(match.status), KEPT, dtype=np.uint8)
    reason[~(match.confidence >= min_confidence)] = DOUBTFUL
    reason[~np.isfinite(match.disparity) | (match.status == MatchStatus.UNMATCHED)] = NO_COUNTERPART
    reason[match.status == MatchStatus.OUT_OF_VIEW] = OUTSIDE
    reason[match.status == MatchStatus.NOT_REAL] = GAP
    return reason


def _rings_closed(match: MatchedLines, good: np.ndarray) -> MatchedLines:
    """Let each closed line begin behind its longest gap, or end where it begins."""
    order = [np.zeros(0, int)]
    for first, last in pairwise(match.bounds):
        own = np.arange(first, last)
        bad = ~good[own]
        if not is_ring(match.points[own]) or bad.all():
            order.append(own)
        elif not bad.any():
            order.append(np.append(own, first))
        else:
            begin = int(np.argmin(bad))  # a good point: no gap is cut when counting from here
            run = np.zeros(len(own), int)
            for k, is_bad in enumerate(np.roll(bad, -begin)):
                run[k] = (run[k - 1] + 1) if is_bad and k else int(is_bad)
            order.append(np.roll(own, -(begin + int(np.argmax(run)) + 1)))
    return match.taken(np.concatenate(order))


def _cut(
    match: MatchedLines, min_confidence: float, shortest: float, longest_gap: float
) -> tuple[np.ndarray, np.ndarray]:
    """Which piece of line each point belongs to, -1 for none, and why; lengths in px."""
    count = len(match.points)
    piece = np.full(count, -1)
    reason = _reasons(match, min_confidence)
    good = np.flatnonzero(reason == KEPT)
    if good.size == 0:
        return piece, reason
    arc = np.zeros(count)
    arc[1:] = np.cumsum(np.linalg.norm(np.diff(match.points, axis=0), axis=1))
    bad = np.cumsum((reason != KEPT) & (reason != GAP))
    a, b = good[:-1], good[1:]
    near = arc[b] - arc[a] <= longest_gap
    bridged = (bad[a] == bad[b]) & (b > a + 1)
    # A larger change of disparity no single line shows: at 12 degrees it is an inclination of 82
    # degrees to the foil.
    smooth = np.abs(match.disparity[b] - match.disparity[a]) <= 1 + 0.5 * (arc[b] - arc[a])
    joined = (match.line[a] == match.line[b]) & (near | bridged) & smooth
    piece[good] = np.concatenate([[0], np.cumsum(~joined)])
    for start, stop in zip(a[joined & bridged], b[joined & bridged], strict=True):
        piece[start:stop] = piece[start]
    reason[(piece >= 0) & (reason == GAP)] = KEPT

    member = np.flatnonzero(piece >= 0)
    length = np.bincount(piece[member], point_lengths(match.points[member], piece[member]))
    short = (length < shortest) | (np.bincount(piece[member]) < 2)
    dropped = member[short[piece[member]]]
    reason[dropped] = SHORT
    piece[member] = (np.cumsum(~short) - 1)[piece[member]]
    piece[dropped] = -1
    return piece, reason


def _bridged(values: np.ndarray, points: np.ndarray, line: np.ndarray) -> np.ndarray:
    """Fill what is not finite along each line linearly; points of filled gaps may have no value."""
    known = np.isfinite(values)
    if known.all() or not known.any():
        return np.nan_to_num(values)
    # Lines are far from each other on this axis, so that nothing is interpolated across two of
    # them; each line begins and ends with a matched point.
    arc = np.cumsum(2 * point_lengths(points, line))
    arc += line * (arc[-1] + 1)
    return np.where(known, values, np.interp(arc, arc[known], values[known]))


@dataclass(frozen=True)
class Agreement:
    """When lines that pairs of views show are the same; chosen on simulated bands of views."""

    near: float = 2.5  # px between two images of one line
    alike: float = 1.0  # px of disparity between their matches
    angle: float = 25.0  # degrees between them
    # Multiple of these limits within which a second line is a duplicate: the image of a line moves
    # with the excitation error, and would count twice in a density.
    duplicate: float = 1.6
    least_share: float = 0.2  # of the other pairs, that must agree with a point
    # Share of all views that must show a line there: fringes and edges look like one in some rows.
    seen: float = 0.5
    stretch: int = 9  # points over which the votes for a line are averaged


AGREEMENT = Agreement()


def join_networks(
    networks: Sequence[AnyLines],
    min_length: float | None = None,
    masks: Sequence[np.ndarray] | None = None,
) -> AnyLines:
    """Join the lines that pairs of views of one specimen agree on.

    Each point gets a vote of every other pair that has a line there, in the same direction and at
    the same depth. Lines are taken in the order of their votes, and where two are the same, the
    first stays. Depths are the means of those that agree.

    Parameters
    ----------
    networks : sequence of DislocationNetwork
        One for each pair, in one frame of the images. The first one's incidence stays.
    min_length : float, optional
        Pieces shorter than this along the image, in units, are left out. Default 10 px.
    masks : sequence of (V, H, W) bool ndarray, optional
        Where the views of each network show lines. With them a line must be seen in at least half
        of all views.

    Returns
    -------
    DislocationNetwork
        In the frame of the first, with its thickness of the foil if that was set. May be empty.
        What fewer than a fifth of the other pairs agree with, or too few views show, is counted
        as "low confidence" among the rejected.

    Raises
    ------
    ValueError
        If unit, pixel size or shape of the images differ.

    Examples
    --------
    >>> from hyperspy_stereo.lines import DislocationNetwork
    >>> line = np.column_stack([np.arange(30.0), np.full(30, 9.0), np.zeros(30)])
    >>> about = {"incidence": [[40, 0], [-40, 0]], "image_shape": (20, 30)}
    >>> alone = np.concatenate([line, line + [0, 8, 5]])
    >>> one = DislocationNetwork(alone, np.repeat([0, 1], 30), **about)
    >>> other = DislocationNetwork(line + [0, 1, 2], np.zeros(30, int), **about)
    >>> joined = join_networks([one, other])
    >>> joined.n_lines, float(joined.points[0, 2])
    (1, 1.0)
    """
    first = networks[0]
    for number, network in enumerate(networks):
        for name in ("units", "pixel_size", "image_shape"):
            if (value := getattr(network, name)) != getattr(first, name):
                raise ValueError(
                    f"Networks can be joined in one frame only; {name} is "
                    f"{getattr(first, name)!r} for the first and {value!r} for number {number}."
                )
    found = [network for network in networks if network.n_lines]
    if len(networks) == 1 or not found:
        return first
    size, limits, seen = first.pixel_size, AGREEMENT, first.view_geometry
    points = np.concatenate([network.points for network in found]) / size
    starts = np.cumsum([0, *(network.n_lines for network in found)])
    line = np.concatenate([n.line_index + s for n, s in zip(found, starts, strict=False)])
    lines = runs(np.arange(len(line)), line)
    pair = np.repeat(np.arange(len(found)), [len(network.points) for network in found])

    def averaged(values: np.ndarray) -> np.ndarray:
        return np.concatenate(
            [uniform_filter1d(values[own], limits.stretch, mode="nearest") for own in lines]
        )

    # Positions and directions on one scale: within 1 of each other, two points are of one line. The
    # double angle is the same for both directions of a line.
    step = np.concatenate([tangents(points[own]) for own in lines])
    twice = 2 * np.arctan2(step[:, 1], step[:, 0])
    direction = np.column_stack([np.cos(twice), np.sin(twice)])
    direction /= 2 * np.sin(np.deg2rad(limits.angle))
    pose = np.column_stack([points[:, :2] / limits.near, direction])

    # How many other pairs agree with each point, and the mean depth of those and its own.
    pose_and_depth = np.column_stack([pose, points[:, 2] * seen.disparity_per_depth / limits.alike])
    votes, depth = np.zeros(len(points)), points[:, 2].copy()
    for number in range(pair[-1] + 1):
        theirs, others = np.flatnonzero(pair == number), np.flatnonzero(pair != number)
        far, twin = cKDTree(pose_and_depth[theirs]).query(
            pose_and_depth[others], p=np.inf, distance_upper_bound=1.0
        )
        agrees = np.isfinite(far)
        votes[others[agrees]] += 1
        depth[others[agrees]] += points[theirs[twin[agrees]], 2]
    depth /= votes + 1

    shown = np.ones(len(points))
    if masks is not None:
        shares, xyz = [], np.column_stack([points[:, :2], depth])
        for network, views in zip(networks, masks, strict=True):
            for xy, mask in zip(network.view_geometry.project(xyz), views, strict=True):
                near = binary_dilation(mask, np.ones((3, 3), bool)).astype(np.float32)
                shares.append(map_coordinates(near, xy.T[::-1], order=1, mode="nearest"))
        shown = np.mean(shares, axis=0)
    votes, change = averaged(votes), averaged(depth - points[:, 2])
    shortest = 10.0 if min_length is None else min_length / size
    agreed = votes >= limits.least_share * (len(networks) - 1)
    agreed &= averaged(shown) >= limits.seen
    kept, covered = _best_first(agreed, votes, points, line, pose, shortest)
    left, _ = _best_first(~covered, votes + 1, points, line, pose, shortest)
    points[:, 2] += change

    def tally(parts: list[np.ndarray]) -> tuple[int, float]:
        along = [np.hypot(*np.diff(points[part, :2], axis=0).T).sum() for part in parts]
        return sum(map(len, parts)), size * float(sum(along))

    own = np.concatenate([*kept, np.zeros(0, int)]).astype(int)
    return first.replaced(
        points=points[own] * size,
        line_index=np.repeat(np.arange(len(kept)), [len(part) for part in kept]),
        sigma=np.concatenate([network.sigma for network in found])[own],
        confidence=np.concatenate([network.confidence for network in found])[own],
        rejected={"kept": tally(kept), "low confidence": tally(left)},
    )


def _best_first(
    free: np.ndarray, votes: np.ndarray, points, line, pose, shortest: float
) -> tuple[list[np.ndarray], np.ndarray]:
    """Pieces of lines in the order of their votes, none next to another; and points they cover."""
    free, covered = free.copy(), np.zeros(len(free), bool)
    tree, along = cKDTree(pose), point_lengths(points[:, :2], line)

    def pieces(own: np.ndarray) -> list[tuple[float, int, np.ndarray]]:
        long = [part for part in runs(own[free[own]], line) if along[part].sum() >= shortest]
        return [(-votes[part].sum(), part[0], part) for part in long if len(part) > 1]

    queue, kept = pieces(np.arange(len(free))), []
    heapq.heapify(queue)
    while queue:
        _, _, part = heapq.heappop(queue)
        if not free[part].all():  # a better line lies there by now
            for rest in pieces(part):
                heapq.heappush(queue, rest)
            continue
        kept.append(part)
        near = tree.query_ball_point(pose[part], AGREEMENT.duplicate, p=np.inf)
        covering = np.concatenate(near).astype(int)
        free[covering], covered[covering] = False, True
    return kept, covered
