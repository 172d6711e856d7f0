"""Dislocations as densely sampled lines with smooth tangents and frames that do not twist."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.dislocation import Dislocation

# Columns of a sample: x, y, z in nm; the unit tangent; two axes normal to it, first x second =
# along; factors of the logarithm, sin 2 psi, cos 2 psi and the constant of g.R in turns;
# 1 / r_c**2 in 1/nm**2, r_c being where the line's own field has faded; length from the nearest
# free end in nm, below zero beyond it, else `FAR`; square of the width in nm of the core of the
# line's smooth part; length from the line's start in nm.
POINT, ALONG, FIRST, SECOND, TERMS, TAPER, INSIDE, SQUARE, ARC = 0, 3, 6, 9, 12, 16, 17, 18, 19
REACH = 3.6  # of a line's own field, in widths of the smooth part's core
FAR = 1e5  # nm; stands for a line that never ends


class SampledLines(NamedTuple):
    """Lines one after the other, as the kernels read them."""

    # (n_lines + 1,): Where each line's samples begin.
    start: np.ndarray
    # (n, 20): One row for each sample, see `POINT`.
    samples: np.ndarray
    # (n_lines,) each: g.b / (2 pi); longest length in nm over which any part may be taken as
    # straight; whether it is a loop; whether it ends in the foil; where a line has several near
    # parts, the stride in samples at which to look for them, else 0.
    turns: np.ndarray
    cell: np.ndarray
    closed: np.ndarray
    ends: np.ndarray
    stride: np.ndarray
    # (n_balls, 6): Balls x, y, z, radius that cover the line's reach, the line each belongs to, and
    # the length in nm over which its part of the line may be taken as straight.
    balls: np.ndarray


def sample_lines(
    lines: Sequence[Dislocation],
    g: np.ndarray,
    poisson_ratio: float,
    spread: float,
    box: np.ndarray,
    narrowest: float,
) -> SampledLines:
    """Sample dislocations for the tangent-line field."""
    reach = REACH * spread
    samples, balls, numbers = [np.zeros((0, 20))], [np.zeros((0, 6))], [np.zeros((0, 5))]
    for index, line in enumerate(lines):
        closed = line.closed
        points, along, arc, inside, curvature = _sample(line, reach, box)
        first = _carried(along, *np.eye(3)[np.abs(along[0]).argmin()])
        second = np.cross(along, first)
        if closed:  # the frame's mismatch after a turn around the loop is spread evenly
            twist = np.arctan2(first[-1] @ second[0], first[-1] @ first[0])
            turn = np.linspace(0, twist, len(along))[:, None]
            c, s = np.cos(turn), np.sin(turn)
            first, second = c * first - s * second, s * first + c * second
        radius = np.minimum(
            _clearance(points, arc, closed, reach), 0.8 / np.maximum(curvature, 1e-9)
        )
        radius = _faded(np.clip(radius, 0.5, reach), arc, closed)
        square = np.full(len(arc), spread**2)
        if radius.min() < 0.7 * reach:
            # A narrower core instead of one that is cut off. It reaches up to 6 more widths, as the
            # fields of tight curves add up.
            width = radius / (REACH + 6.0 * (1 - radius / reach))
            square = np.clip(width, narrowest, spread) ** 2
        kappa = 0.5 / (1 - poisson_ratio)
        m = np.cross(along, line.burgers)
        m1, m2, g1, g2 = (m * first).sum(1), (m * second).sum(1), first @ g, second @ g
        factors = [
            -0.5 * (1 - kappa) * (m1 * g1 + m2 * g2),
            0.5 * kappa * (m1 * g2 + m2 * g1),
            0.5 * kappa * (m1 * g1 - m2 * g2),
            0.5 * kappa * (m1 * g1 + m2 * g2),
        ]
        terms = np.stack(factors, axis=1) / (2 * np.pi)
        samples.append(
            np.column_stack(
                [points, along, first, second, terms, radius**-2.0, inside, square, arc]
            )
        )
        cell = np.minimum(np.sqrt(0.8 / np.maximum(curvature, 1e-9)), 0.35 * radius)
        cell = _faded(np.minimum(cell, 16.0), arc, closed)
        several = closed or radius.min() < 0.999 * reach
        stride = max(1, int(radius.min() / 6)) if several else 0
        ends = not (closed or line.extend)
        turns = g @ line.burgers / (2 * np.pi)
        numbers.append(np.array([[turns, cell.max(), closed, ends, stride]]))
        balls.append(_balls(points, radius, cell, index, box))
    all_turns, cells, loops, free, strides = np.concatenate(numbers).T.copy()
    return SampledLines(
        np.cumsum([len(rows) for rows in samples]),
        np.concatenate(samples),
        all_turns,
        cells,
        loops.astype(bool),
        free.astype(bool),
        strides.astype(np.int64),
        np.concatenate(balls),
    )


def _sample(line: Dislocation, reach: float, box: np.ndarray) -> tuple[np.ndarray, ...]:
    """Points, unit tangents, arc, length inside free ends, and curvature along a line."""
    corners = line.points
    chords = np.diff(corners, axis=0)
    lengths = np.linalg.norm(chords, axis=1)
    chords = chords / lengths[:, None]
    arcs = np.concatenate([[0.0], np.cumsum(lengths)])
    knots, directions = _tangent_knots(chords, lengths, arcs, line.closed)
    turns = np.linalg.norm(np.diff(directions, axis=0), axis=1)
    spans = np.diff(knots)
    counts = np.ceil(np.maximum(spans / np.where(turns < 1e-9, 32.0, 4.0), turns / 0.1))
    counts = np.maximum(counts, 1).astype(int)
    first = np.cumsum(counts) - counts
    within = (np.arange(counts.sum()) - np.repeat(first, counts)) / np.repeat(counts, counts)
    arc = np.append(np.repeat(knots[:-1], counts) + np.repeat(spans, counts) * within, knots[-1])
    points = np.stack([np.interp(arc, arcs, corners[:, i]) for i in range(3)], axis=1)
    along = np.stack([np.interp(arc, knots, directions[:, i]) for i in range(3)], axis=1)
    along /= np.maximum(np.linalg.norm(along, axis=1), 1e-12)[:, None]
    curvature = np.linalg.norm(np.diff(along, axis=0), axis=1) / np.diff(arc)
    curvature = np.maximum(np.append(curvature, 0), np.append(0, curvature))
    if line.closed:
        curvature[0] = curvature[-1] = max(curvature[0], curvature[-1])
        return points, along, arc, np.full(len(arc), FAR), curvature
    # Samples beyond both ends: close by inside the box, and one far away.
    low, high, steps = box[0] - 2 * reach, box[1] + 2 * reach, []
    for end, direction in ((points[0], -along[0]), (points[-1], along[-1])):
        with np.errstate(divide="ignore", invalid="ignore"):
            leave = np.where(direction > 0, (high - end) / direction, (low - end) / direction)
        leave = leave[np.abs(direction) > 1e-9].min()
        near = np.arange(32.0, min(max(leave, 0.0), FAR / 4) + 32.0, 32.0)
        steps.append(np.append(near, FAR))
    before, after = steps[0][::-1], steps[1]
    points = np.concatenate(
        [points[0] - before[:, None] * along[0], points, points[-1] + after[:, None] * along[-1]]
    )
    along = np.pad(along, ((len(before), len(after)), (0, 0)), mode="edge")
    total = arc[-1]
    arc = np.concatenate([-before, arc, total + after])
    inside = np.full(len(arc), FAR) if line.extend else np.minimum(arc, total - arc)
    return points, along, arc, inside, np.pad(curvature, (len(before), len(after)))


def _tangent_knots(
    chords: np.ndarray, lengths: np.ndarray, arcs: np.ndarray, closed: bool
) -> tuple[np.ndarray, np.ndarray]:
    """Points along the arc and tangents between which the tangent turns evenly."""
    corner = np.arange(len(chords) + 1)
    after, behind = corner % len(chords), corner - 1
    forward, backward = chords[after], chords[behind]
    if not closed:
        backward[0], forward[-1] = chords[0], chords[-1]
    # Corners that turn by more than 0.6 rad are corners, not pieces of a smooth curve.
    sharp = (backward * forward).sum(axis=1) < np.cos(0.6)
    mean = backward * lengths[after, None] + forward * lengths[behind, None]
    mean[sharp] = (backward + forward)[sharp]
    size = np.linalg.norm(mean, axis=1)
    mean[size < 1e-6], size[size < 1e-6] = forward[size < 1e-6], 1.0
    # They turn within 8 nm, with straight line on both sides.
    before = arcs - np.minimum(8.0, lengths[behind] / 3)
    beyond = arcs + np.minimum(8.0, lengths[after] / 3)
    keep = np.stack([sharp & (corner > 0), corner >= 0, sharp & (corner < len(chords))], axis=1)
    knots = np.stack([before, arcs, beyond], axis=1)
    directions = np.stack([backward, mean / size[:, None], forward], axis=1)
    return knots[keep], directions[keep]


def _balls(
    points: np.ndarray, radius: np.ndarray, cell: np.ndarray, index: int, box: np.ndarray
) -> np.ndarray:
    """Balls around pieces of some 16 nm that hold every point of the line's reach."""
    lengths = np.linalg.norm(np.diff(points, axis=0), axis=1)
    keep = lengths < FAR / 2
    a, b, lengths = points[:-1][keep], points[1:][keep], lengths[keep]
    wide = np.maximum(radius[:-1], radius[1:])[keep]
    straight = np.minimum(cell[:-1], cell[1:])[keep]
    group = np.cumsum(lengths) // 16 + np.cumsum(lengths >= 32) * 1e6
    _, first, member = np.unique(group, return_index=True, return_inverse=True)
    least, most = np.minimum.reduceat, np.maximum.reduceat
    centres = (least(a, first) + most(a, first) + least(b, first) + most(b, first)) / 4
    far = np.linalg.norm((a + b) / 2 - centres[member], axis=1) + lengths / 2 + wide
    line = np.full(len(first), index)
    balls = np.column_stack([centres, most(far, first), line, least(straight, first)])
    low, high = box[0] - balls[:, 3:4], box[1] + balls[:, 3:4]
    return balls[((balls[:, :3] > low) & (balls[:, :3] < high)).all(1)]


@compiled()
def _carried(along: np.ndarray, x: float, y: float, z: float) -> np.ndarray:
    """Unit normals along a line, from x, y, z on: each is the last one less its tangential part."""
    normal = np.empty((len(along), 3))
    for i in range(len(along)):
        overlap = x * along[i, 0] + y * along[i, 1] + z * along[i, 2]
        x, y, z = x - overlap * along[i, 0], y - overlap * along[i, 1], z - overlap * along[i, 2]
        length = max(np.sqrt(x * x + y * y + z * z), 1e-12)
        x, y, z = x / length, y / length, z / length
        normal[i, 0], normal[i, 1], normal[i, 2] = x, y, z
    return normal


def _clearance(points: np.ndarray, arc: np.ndarray, closed: bool, reach: float) -> np.ndarray:
    """Half the distance to another part of the same line: one much nearer than the way along it."""
    i, j = cKDTree(points).query_pairs(2 * reach, output_type="ndarray").T
    way, gap = np.abs(arc[i] - arc[j]), ((points[i] - points[j]) ** 2).sum(axis=1)
    if closed:
        way = np.minimum(way, arc[-1] - arc[0] - way)
    other = (way >= 2.0) & (way * way > 1.57**2 * gap)
    nearest = np.full(len(points), 4 * reach * reach)
    for index in (i, j):
        np.minimum.at(nearest, index[other], gap[other])
    return 0.5 * np.sqrt(nearest)


@compiled()
def _faded(radius: np.ndarray, arc: np.ndarray, closed: bool) -> np.ndarray:
    """Let the reach change along the line by no more than half of the way."""
    out = radius.copy()
    for _ in range(2 if closed else 1):  # a second time around a loop, past its first point
        for i in range(1, len(out)):
            out[i] = min(out[i], out[i - 1] + 0.5 * (arc[i] - arc[i - 1]))
        for i in range(len(out) - 2, -1, -1):
            out[i] = min(out[i], out[i + 1] + 0.5 * (arc[i + 1] - arc[i]))
        if closed:
            out[0] = out[-1] = min(out[0], out[-1])
    return out
