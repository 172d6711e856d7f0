"""Disparities finer than the labels of a match, smoothed along lines."""

from __future__ import annotations

from itertools import pairwise

import numpy as np
from scipy.linalg.lapack import dpbsv

from hyperspy_stereo.lines.tracing import Chains


def parabola(cost: np.ndarray, choice: np.ndarray, labels: np.ndarray) -> np.ndarray:
    """Vertex of the parabola through the cost at the chosen label and its two neighbours."""
    value = labels[choice].astype(float)
    if len(labels) < 3 or choice.size == 0:
        return value
    inner = np.clip(choice, 1, len(labels) - 2)
    rows = np.arange(choice.size)
    a, b, c = (cost[rows, inner + k].astype(float) for k in (-1, 0, 1))
    bend = a - 2 * b + c
    move = np.where(bend > 1e-6, 0.5 * (a - c) / np.maximum(bend, 1e-6), 0.0)
    return value + np.clip(move, -0.5, 0.5) * (labels[1] - labels[0]) * (inner == choice)


def correlation_peak(
    correlation: list[np.ndarray], choice: np.ndarray, labels: np.ndarray, reach: float = 2.0
) -> tuple[np.ndarray, np.ndarray]:
    """Sub-pixel disparity of the best correlation near the choice, and how sharp its peak is."""
    total = np.mean([np.nan_to_num(c, nan=0.0) for c in correlation], axis=0)
    steps = int(reach / (labels[1] - labels[0]))
    away = np.arange(-steps, steps + 1)
    index = np.clip(choice[:, None] + away, 0, len(labels) - 1)
    rows = np.arange(choice.size)
    # Of two peaks the nearer one, so that noise does not pull to the edge of the search.
    near = np.take_along_axis(total, index, 1) - 0.02 * np.abs(away)
    best = index[rows, near.argmax(1)]
    sides = [total[rows, np.clip(best + k, 0, len(labels) - 1)] for k in (-steps, steps)]
    sharp = np.clip(total[rows, best] - 0.5 * (sides[0] + sides[1]), 0.0, 1.0)
    return parabola(-total, best, labels), sharp


def intersect_lines(
    chains: Chains,
    start: np.ndarray,
    partners: list[tuple[np.ndarray, Chains, np.ndarray]],
) -> tuple[np.ndarray, np.ndarray]:
    """Disparity at which each point's row meets the partner lines."""
    total, weight = np.zeros(len(chains)), np.zeros(len(chains))
    for hit, lines, baseline in partners:
        if len(lines) == 0:
            continue
        j = np.maximum(hit, 0)
        tangent = lines.tangent[j]
        step = lines.points[j] - chains.points
        sine = baseline[0] * tangent[:, 1] - baseline[1] * tangent[:, 0]
        offset = step[:, 0] * tangent[:, 1] - step[:, 1] * tangent[:, 0]
        value = offset * sine / np.maximum(sine**2, 1e-6)
        good = (hit >= 0) & (np.abs(value - start) < 1.5)
        w = np.where(good, sine**2, 0.0)
        total += w * value
        weight += w
    return np.where(weight > 0, total / np.maximum(weight, 1e-12), start), weight


def fuse(
    chains: Chains,
    start: np.ndarray,
    crossing: np.ndarray,
    sine2: np.ndarray,
    peak: np.ndarray,
    sharpness: np.ndarray,
    sine: np.ndarray,
) -> tuple[np.ndarray, np.ndarray]:
    """Combine two measures of disparity by the noise that each shows on these very views."""
    clear = (sine2 > 0.3) & chains.real
    usual = float(np.median(sharpness[clear])) if clear.any() else 0.3

    def weight(value: np.ndarray, good: np.ndarray, default: float) -> float:
        """That of a noise of 0.15 px over its own, from second differences over 12 px."""
        noise, lag = default, 12
        if len(value) > 2 * lag:
            usable = chains.line[2 * lag :] == chains.line[: -2 * lag]
            usable &= good[2 * lag :] & good[: -2 * lag] & good[lag:-lag]
            if usable.sum() >= 40:
                bend = value[2 * lag :] - 2 * value[lag:-lag] + value[: -2 * lag]
                median = np.median(np.abs(bend[usable] / np.sqrt(6)))
                noise = float(np.clip(1.4826 * median, 0.08, 1.5))
        return (0.15 / noise) ** 2

    w_line = sine2 * weight(crossing, clear, 0.2)
    sharp = weight(peak, clear & (sharpness > 0.5 * usual), 0.5)
    # Along the parallax a correlation says nothing.
    steep = np.clip(sine**2 / 0.1, 0.005, 1)
    w_peak = steep * np.minimum(sharpness / max(usual, 0.05), 1) ** 2 * sharp
    w_start = steep * 0.05
    total = w_line + w_peak + w_start
    return (w_line * crossing + w_peak * peak + w_start * start) / total, total


# px beyond which a measured disparity counts less and less (Cauchy).
SCALE = 0.7
# Weight of the squared second difference.
STIFFNESS = 500.0


def smooth_along(
    chains: Chains, value: np.ndarray, weight: np.ndarray
) -> tuple[np.ndarray, np.ndarray]:
    """Robust smoothing along lines: small second differences, Cauchy loss.

    A line whose disparity goes over from one line to another one within a few points is cut there.
    """
    if len(value) < 3:
        return value.copy(), weight.copy()
    # A larger difference between neighbours is a jump, across which nothing is smoothed.
    joined = (np.diff(chains.line) == 0) & (np.abs(np.diff(value)) < 4.0)
    weight = weight.copy()
    for first, last in pairwise(chains.bounds):
        own, steps = slice(first, last), slice(first, max(last - 1, first))
        weight[own], joined[steps] = _cut_at_jumps(value[own], weight[own], joined[steps])
    return _smoothed(value, weight, joined)


def _cut_at_jumps(
    value: np.ndarray, weight: np.ndarray, joined: np.ndarray
) -> tuple[np.ndarray, np.ndarray]:
    """Weights and joints of one line after cutting it where that pays, widest jumps first."""
    span = 4  # points over which a change is measured
    if len(value) <= span:
        return weight, joined
    change = value[span:] - value[:-span]
    jumps = []
    for sign in (1, -1):
        # More than 0.5 px per point: at a stereo angle of 8 degrees a line inclined by 74 degrees.
        steep = np.diff(np.concatenate([[0], sign * change > 0.5 * span, [0]]).astype(int))
        # The first and the last point are where the line was, and where it goes on.
        starts, stops = np.flatnonzero(steep > 0) + 1, np.flatnonzero(steep < 0) + span - 1
        for a, b in zip(starts.tolist(), stops.tolist(), strict=True):
            left, right = np.arange(max(a - 10, 0), a), np.arange(b, min(b + 10, len(value)))
            if min(len(left), len(right)) < 4:
                continue
            here = np.arange(b - a)
            before, after = (
                np.polyval(
                    np.polyfit(side - a, value[side], 1, w=np.sqrt(weight[side] + 1e-6)), here
                )
                for side in (left, right)
            )
            nearer = np.abs(value[a:b] - before) > np.abs(value[a:b] - after)
            middle = a + int(nearer.argmax()) if nearer.any() else b
            height = float(np.abs(before - after)[len(here) // 2])
            if height >= 1.5:  # px of disparity
                jumps.append((height, a, b, middle))

    def cost(weight: np.ndarray, joined: np.ndarray) -> float:
        """Distance of a smooth line from the measured disparities, and its bends."""
        smooth, _ = _smoothed(value, weight, joined)
        far = weight * SCALE**2 * np.log1p(((value - smooth) / SCALE) ** 2)
        bends = np.diff(smooth, 2) * (joined[:-1] & joined[1:])
        return float(far.sum() + STIFFNESS * (bends**2).sum())

    for _, a, b, middle in sorted(jumps, key=lambda jump: -jump[0]):
        # The steep part leads from one line to the other: it counts as little in both, so that it
        # does not speak for the jump.
        less, cut = weight.copy(), joined.copy()
        less[a:b] *= 1e-3
        cut[middle - 1] = False
        # 1.5 px^2 of a disparity that is measured to 0.15 px: less is as often an error of the
        # labels, which smoothing heals.
        if cost(less, joined) - cost(less, cut) > 1.5:
            weight, joined = less, cut
    return weight, joined


def _smoothed(
    value: np.ndarray, weight: np.ndarray, joined: np.ndarray, iterations: int = 6
) -> tuple[np.ndarray, np.ndarray]:
    """Smooth disparities and their support; `joined`: which neighbours belong together."""
    n = len(value)
    bend = (joined[:-1] & joined[1:]) * STIFFNESS
    # A little first-difference stiffness ties pieces too short for a second difference.
    tie = joined * 0.01
    main, first, second = np.zeros(n), np.zeros(n), np.zeros(n)
    main[:-2] += bend
    main[1:-1] += 4 * bend
    main[2:] += bend
    first[1:-1] += -2 * bend
    first[2:] += -2 * bend
    second[2:] += bend
    main[:-1] += tie
    main[1:] += tie
    first[1:] -= tie
    smooth, support = value, weight
    for _ in range(iterations):
        bands = np.stack([second, first, main + support + 1e-6])
        # solveh_banded does the same, and checks its input for longer than it solves.
        smooth = dpbsv(bands, (support + 1e-6) * value)[1]
        support = weight / (1 + ((value - smooth) / SCALE) ** 2)
    return smooth, support
