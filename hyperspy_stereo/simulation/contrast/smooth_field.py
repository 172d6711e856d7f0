"""The part of the dislocations' strain that is smooth: long ranged, on coarse grids.

The field of each dislocation is split in two, like the potential of charges in an Ewald sum: the
field of a line whose core is spread over some nm, which changes so slowly that a coarse grid
holds it, summed here exactly over straight segments; and the rest, which decays with the third
power of the distance and which `near_field` takes from the nearest tangent line.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.simulation.contrast.polyline import FAR, SQUARE, SampledLines, sample_lines
from hyperspy_stereo.simulation.dislocation import Dislocation, simplified


class SmoothField(NamedTuple):
    """Gradient of g.R: a grid over the whole volume, then what tight curves add near them."""

    # (n, 3): x, y, z of the first node of each grid in nm.
    origin: np.ndarray
    # (n,): Distance of its nodes in nm.
    spacing: np.ndarray
    # (n, 3): Number of its nodes along x, y and z.
    counts: np.ndarray
    # (n + 1,): Where its numbers begin in `gradient`.
    start: np.ndarray
    # d(g.R)/dx, /dy and /dz in turns per nm, shaped (nz, ny, 3, nx), one grid after the other.
    gradient: np.ndarray


class _Piece(NamedTuple):
    """A piece of a tight curve and the grid around it."""

    line: int
    points: np.ndarray  # of its samples, nm
    width: np.ndarray  # of the core of each segment between them, nm
    outer: float  # widths in nm of the cores between which the field differs
    inner: float
    bounds: np.ndarray  # beyond which the difference is zero, nm
    origin: np.ndarray
    counts: np.ndarray


def smooth_field(
    lines: Sequence[Dislocation],
    g: np.ndarray,
    poisson_ratio: float,
    box: np.ndarray,
    spread: float,
    height: float,
) -> tuple[SampledLines, SmoothField]:
    """Sampled lines, and over a box the strain of their cores widened to `spread` nm."""
    g32, nu = g.astype(np.float32), np.float32(poisson_ratio)
    # Around tight curves cores are as narrow as memory and the height of the slices allow: the
    # smooth part is taken at the middle of each slice, which resolves no narrower core.
    narrowest = min(0.6 * height, spread)
    while True:
        sampled = sample_lines(lines, g, poisson_ratio, spread, box, narrowest)
        pieces = _tight_pieces(sampled, box, spread)
        # 72 MB, which take about half a second.
        if sum(int(piece.counts.prod()) for piece in pieces) <= 6e6:
            break
        narrowest = min(1.5 * narrowest, spread)
    counts = np.ceil((box[1] - box[0]) / (spread / 2)).astype(int) + 4
    origin = (box[0] + box[1]) / 2 - spread / 2 * (counts - 1) / 2
    all_counts = np.array([counts, *(piece.counts for piece in pieces)], dtype=np.int64)
    start = np.concatenate([[0], np.cumsum(3 * all_counts.prod(1))]).astype(np.int64)
    values = np.zeros(start[-1], np.float32)
    grids = [
        values[first:last].reshape(nz, ny, 3, nx)
        for first, last, (nx, ny, nz) in zip(start[:-1], start[1:], all_counts, strict=True)
    ]
    if lines:
        table = np.concatenate([_whole_line(line, g, spread) for line in lines]).astype(np.float32)
        table[:, :3] -= origin.astype(np.float32)
        in_threads(partial(_sum_segments, table, g32, nu, spread / 2, grids[0]), range(counts[2]))
    for piece, gradient in zip(pieces, grids[1:], strict=True):
        # The field of the narrow core less that of the wide one.
        narrow = np.clip(piece.width, piece.inner, piece.outer) ** 2
        rows = _segments(piece.points, lines[piece.line].burgers, g, narrow)
        rows[:, :3] -= piece.origin
        wide = rows.copy()
        wide[:, 14] = piece.outer**2
        wide[:, [8, 10, 11, 12, 13]] *= -1
        table, spacing = np.concatenate([rows, wide]).astype(np.float32), piece.inner / 2
        nx, ny, nz = piece.counts
        in_threads(partial(_sum_segments, table, g32, nu, spacing, gradient), range(nz))
        for axis, shape in enumerate([(1, 1, 1, nx), (1, ny, 1, 1), (nz, 1, 1, 1)]):
            points = piece.origin[axis] + spacing * np.arange(piece.counts[axis])
            low, high = piece.bounds[:, axis]
            # Nothing in the outermost two nodes, at which points beyond the grid are taken.
            inside = np.minimum(points - low, high - points) - 2 * spacing
            fade = np.clip(inside / (1.4 * piece.outer), 0, 1)
            gradient *= (fade**2 * (3 - 2 * fade)).astype(np.float32).reshape(shape)
    origins = np.array([origin, *(piece.origin for piece in pieces)])
    spacings = np.array([spread / 2, *(piece.inner / 2 for piece in pieces)])
    return sampled, SmoothField(origins, spacings, all_counts, start, values)


def strain_on_grid(
    segments: np.ndarray,
    g: np.ndarray,
    poisson_ratio: float,
    axes: Sequence[np.ndarray],
    core_width: float,
) -> np.ndarray:
    """Return the gradient (nz, ny, 3, nx) of g.R in turns per nm, with cores spread over some nm.

    `segments` (n, 3, 3) are start, end and Burgers vector; `axes` are x, y and z of a cubic grid.
    """
    x, y, z = axes
    start, end, burgers = segments.transpose(1, 0, 2)
    length = np.linalg.norm(end - start, axis=1)
    tangent = (end - start) / length[:, None]
    # Counted from the point of each axis that is nearest to the grid, for single precision.
    start = start - (x[0], y[0], z[0])
    begin = (start * tangent).sum(axis=1)
    anchor = start - begin[:, None] * tangent
    m = np.cross(tangent, burgers)
    square = np.full(len(m), core_width**2)
    columns = [anchor, tangent, begin, begin + length, burgers @ g, tangent @ g, m, m @ g, square]
    table = np.column_stack(columns).astype(np.float32)
    gradient = np.zeros((len(z), len(y), 3, len(x)), np.float32)
    constants = g.astype(np.float32), np.float32(poisson_ratio), float(x[1] - x[0])
    in_threads(partial(_sum_segments, table, *constants, gradient), range(len(z)))
    return gradient


def _tight_pieces(sampled: SampledLines, box: np.ndarray, spread: float) -> list[_Piece]:
    """Lay grids around tight curves, for one halving of the core's width after the other."""
    pieces = []
    for line in range(len(sampled.turns)):
        rows = sampled.samples[sampled.start[line] : sampled.start[line + 1]]
        points = rows[:, :3]
        width = np.sqrt((rows[1:, SQUARE] + rows[:-1, SQUARE]) / 2)
        whole = np.linalg.norm(np.diff(points, axis=0), axis=1) < FAR / 2
        outer = spread
        while (width < 0.99 * outer).any():
            least = float(width.min())
            inner = least if least > 0.4 * outer else max(outer / 2, least)
            margin, spacing = 3.5 * outer, inner / 2
            for first, last in _runs(points, whole & (width < 0.99 * outer), 12 * outer):
                part = points[first : last + 1]
                bounds = np.array([part.min(0) - margin, part.max(0) + margin])
                low = np.maximum(bounds[0], box[0] - 3 * spacing)
                high = np.minimum(bounds[1], box[1] + 3 * spacing)
                if (high - low >= 3 * spacing).all():  # else it lies beyond the rays' volume
                    counts = np.ceil((high - low) / spacing).astype(int) + 4
                    origin = (low + high) / 2 - spacing * (counts - 1) / 2
                    pieces.append(
                        _Piece(line, part, width[first:last], outer, inner, bounds, origin, counts)
                    )
            outer = inner
    return pieces


def _runs(points: np.ndarray, wanted: np.ndarray, longest: float) -> list[tuple[int, int]]:
    """First and last sample of runs of wanted segments that fit in a cube."""
    runs, first = [], None
    for i in range(len(wanted) + 1):
        more = i < len(wanted) and wanted[i]
        if first is not None and (
            not more or np.ptp(points[first : i + 2], axis=0).max() > longest
        ):
            runs.append((first, i))
            first = None
        if more and first is None:
            first = i
    return runs


def _whole_line(line: Dislocation, g: np.ndarray, spread: float) -> np.ndarray:
    """Segments of a dislocation from end to end, or extended to infinity."""
    points = line.points
    if line.closed:  # from the same corner, wherever the loop is written from
        first = int(np.lexsort(points[:-1].T)[0])
        points = np.concatenate([points[first:-1], points[: first + 1]])
    rows = _segments(simplified(points, 0.5), line.burgers, g, spread**2)
    if line.extend and not line.closed:
        rows[0, 6], rows[-1, 7] = -1e7, 1e7
    return rows


def _segments(
    points: np.ndarray, burgers: np.ndarray, g: np.ndarray, square: ArrayLike
) -> np.ndarray:
    """Rows: start, tangent t, both ends along t, g.b, g.t, m = t x b, g.m, square of the width."""
    steps = np.diff(points, axis=0)
    lengths = np.linalg.norm(steps, axis=1)
    along = steps / lengths[:, None]
    m, begin = np.cross(along, burgers), np.zeros(len(steps))
    gb, square = np.full(len(steps), g @ burgers), np.broadcast_to(square, len(steps))
    return np.column_stack([points[:-1], along, begin, lengths, gb, along @ g, m, m @ g, square])


@compiled(fastmath=True, error_model="numpy", nogil=True)
def _sum_segments(table, g, poisson_ratio, spacing, gradient, k):
    """Add all segments to plane k of a grid."""
    for j in range(gradient.shape[1]):
        out = gradient[k, j]
        for s in range(len(table)):
            _add_segment(
                table[s], g, poisson_ratio, np.float32(spacing), np.float32(k), np.float32(j), out
            )


@compiled(fastmath=True, error_model="numpy")
def _add_segment(segment, g, poisson_ratio, spacing, k, j, out):
    one = np.float32(1.0)
    scale = np.float32(0.25 / np.pi)
    kappa = np.float32(0.5) / (one - poisson_ratio)
    tx, ty, tz = segment[3], segment[4], segment[5]
    begin, end, gb, gt = segment[6], segment[7], segment[8], segment[9]
    mx, my, mz, gm = segment[10], segment[11], segment[12], segment[13]
    square = segment[14]
    gx, gy, gz = g[0], g[1], g[2]
    dy = j * spacing - segment[1]
    dz = k * spacing - segment[2]
    for i in range(out.shape[1]):
        dx = np.float32(i) * spacing - segment[0]
        w = dx * tx + dy * ty + dz * tz
        px, py, pz = dx - w * tx, dy - w * ty, dz - w * tz
        wa, wb = w - begin, w - end
        rho = px * px + py * py + pz * pz + square
        inverse = one / rho
        ia = one / np.sqrt(rho + wa * wa)
        ib = one / np.sqrt(rho + wb * wb)
        ia2, ib2 = ia * ia, ib * ib
        i1 = ia - ib
        i3 = ia * ia2 - ib * ib2
        w1 = (wa * ia - wb * ib) * inverse
        w3 = wa * ia * ia2 - wb * ib * ib2
        gp = gx * px + gy * py + gz * pz
        mp = mx * px + my * py + mz * pz
        gj = -gp * w1 + gt * i1
        # W, I1 and the last bracket are vectors whose product with the ray is the change of g.R.
        c_p = -w1 * gm * (one - kappa) - kappa * mp * (gp * (w1 + w1 + w3) * inverse - gt * i3)
        c_t = i1 * gm * (one - kappa) - kappa * mp * (gt * w1 - gp * i3 - gt * w3)
        c_m = -kappa * gj
        c_g = kappa * mp * w1
        c_x = gb * w1
        out[0, i] += scale * (c_x * (ty * pz - tz * py) + c_p * px + c_t * tx + c_m * mx + c_g * gx)
        out[1, i] += scale * (c_x * (tz * px - tx * pz) + c_p * py + c_t * ty + c_m * my + c_g * gy)
        out[2, i] += scale * (c_x * (tx * py - ty * px) + c_p * pz + c_t * tz + c_m * mz + c_g * gz)
