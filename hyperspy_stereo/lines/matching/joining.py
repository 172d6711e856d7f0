"""Pieces that continue each other become one line again."""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import pairwise
from typing import TYPE_CHECKING

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import arc_length, bridge, runs
from hyperspy_stereo.lines.matches import MatchedLines, MatchStatus

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import AnyLines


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
