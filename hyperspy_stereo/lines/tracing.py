"""From a mask to chains of points: lines that run on through junctions, crossings and gaps."""

from __future__ import annotations

import math
from dataclasses import dataclass
from itertools import pairwise

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view
from scipy import ndimage
from skimage.morphology import skeletonize

from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.image.smoothing import gaussian, squared_distance
from hyperspy_stereo.runtime.compiled import compiled, compiled_part

CENTRE_SIGMA_PX = 1.5  # along a centre line; the steps of its pixels would add up to 8 %
MIN_CENTRE_LINE_PX = 5.0


@dataclass(frozen=True)
class Ridges:
    """Ridges and valleys of a view at one width."""

    response: np.ndarray  # (H, W) float32: curvature across the strongest ridge or valley
    # (H, W) uint8: direction across it, the nearest of four: steps of 45 degrees from x towards y.
    octant: np.ndarray


def find_ridges(flat: np.ndarray) -> list[Ridges]:
    """Find what the lines of a view may be continued by, at two widths."""
    found = []
    for sigma in (1.5, 2.5):
        down, right = np.gradient(gaussian(flat, sigma))
        yy, xy = np.gradient(down)
        xx = np.gradient(right, axis=1)
        mean, half = 0.5 * (xx + yy), 0.5 * np.hypot(xx - yy, 2 * xy)
        angle = 0.5 * np.arctan2(2 * xy, xx - yy)
        # The axis of the larger eigenvalue; the smaller one's is at a right angle to it.
        falling = mean < 0
        octant = np.round((angle + falling * np.pi / 2) / (np.pi / 4)).astype(np.int8) % 4
        response = np.where(falling, mean - half, mean + half)
        found.append(Ridges(response, octant.astype(np.uint8)))
    return found


def grow_mask(
    mask: np.ndarray, ridges: list[Ridges], reach: float = 40.0, share: float = 0.4
) -> np.ndarray:
    """Add the ridges of the image that continue the lines of a mask, up to `reach` px from it."""
    fewest = 30  # px
    distance = squared_distance(np.ascontiguousarray(mask))  # compiled for one layout only
    background = distance > 6**2
    if mask.sum() < fewest or background.sum() < fewest:
        return mask.copy()
    inner = ndimage.binary_erosion(mask, np.ones((2, 2)))
    inner = inner if inner.sum() >= fewest else mask
    # The width at which the lines stand out best from the background.
    clarity, strength, across = 0.0, None, None
    for each in ridges:
        typical = float(np.median(each.response[inner]))
        spread = max(1.4826 * float(np.median(np.abs(each.response[background]))), 1e-9)
        if abs(typical) / spread > clarity:
            clarity = abs(typical) / spread
            strength, across = np.sign(typical) * each.response / spread, each.octant
    if strength is None or clarity < 4.0:
        return mask.copy()

    # Crests: pixels that are highest across the ridge.
    padded = np.pad(strength, 1, constant_values=-np.inf)
    height, width = strength.shape
    crest = np.zeros(strength.shape, bool)
    for k, (dy, dx) in enumerate(((0, 1), (1, 1), (1, 0), (1, -1))):
        ahead = padded[1 + dy : 1 + dy + height, 1 + dx : 1 + dx + width]
        behind = padded[1 - dy : 1 - dy + height, 1 - dx : 1 - dx + width]
        crest |= (across == k) & (strength >= ahead) & (strength >= behind)
    weak = crest & (strength > max(3.0, share * clarity)) & (distance <= reach**2) & ~mask

    # Only what starts within 5 px of a free end continues a line: ridges next to a line are its
    # own flanks.
    thin = skeletonize(mask)
    neighbours = ndimage.convolve(thin.astype(np.uint8), np.ones((3, 3), np.uint8), mode="constant")
    rows, columns = np.nonzero(thin & (neighbours <= 2))
    y, x = np.mgrid[:11, :11]
    disc = np.hypot(y - 5, x - 5) <= 5
    near = np.zeros((height + 10, width + 10), bool)
    near[rows[:, None] + y[disc], columns[:, None] + x[disc]] = True
    pieces, n_pieces = ndimage.label(weak, np.ones((3, 3)))
    keep = np.zeros(n_pieces + 1, bool)
    keep[np.unique(pieces[near[5:-5, 5:-5]])] = True
    keep &= np.bincount(pieces.ravel(), minlength=n_pieces + 1) >= 4
    keep[0] = False
    return mask | keep[pieces]


@dataclass(frozen=True)
class Branches:
    """Branches of a skeleton: pixel walks between free ends and junctions."""

    paths: list[np.ndarray]  # (n, 2): x, y in px along each branch
    junctions: np.ndarray  # (B, 2) int: at the first and last point of each, -1 for a free end
    closed: np.ndarray  # (B,) bool: closed curves without a junction
    centres: np.ndarray  # (J, 2): x, y of the junctions in px


def trace_branches(mask: np.ndarray, spur: float = 7.0) -> Branches:
    """Skeletonise a mask, prune its spurs twice, and walk along what is left."""
    thin = skeletonize(np.pad(np.asarray(mask, bool), 1))
    for attempt in range(3):
        nodes, pieces, n_pieces = _label_skeleton(thin)
        flat, sizes = _order_pieces(pieces, n_pieces)
        bounds = np.concatenate([[0], np.cumsum(sizes)])
        ends = np.empty((n_pieces, 2), np.int64)
        closed = np.empty(n_pieces, bool)
        _find_ends(flat, bounds, nodes, ends, closed)
        # Spurs are short and lead from a junction of three or more to nowhere.
        degree = np.bincount(ends[ends >= 0], minlength=1)
        short = ((ends < 0).sum(1) == 1) & (sizes < spur) & (degree[ends.max(1)] >= 3)
        if attempt == 2 or not short.any():
            break
        thin.ravel()[flat[np.repeat(short, sizes)]] = False
        # What a spur leaves at its junction is a corner; thinning again makes it a plain walk.
        thin = skeletonize(thin)
    points = np.column_stack([flat % thin.shape[1], flat // thin.shape[1]]) - 1.0
    rows, columns = np.nonzero(nodes)
    number = nodes[rows, columns] - 1
    count = np.bincount(number)[:, None]
    centres = np.column_stack([np.bincount(number, along) for along in (columns, rows)]) / count
    return Branches([points[a:b] for a, b in pairwise(bounds)], ends, closed, centres - 1.0)


def trace_centre_lines(mask: np.ndarray) -> list[np.ndarray]:
    """Return the smooth centre lines (n, 2) of a mask, from junction to junction, in px."""
    lines = []
    branches = trace_branches(mask)
    for points, ends in zip(branches.paths, branches.junctions, strict=True):
        head, tail = (branches.centres[[end]] if end >= 0 else np.zeros((0, 2)) for end in ends)
        whole = np.vstack([head, points, tail])
        smooth = ndimage.gaussian_filter1d(whole, CENTRE_SIGMA_PX, axis=0, mode="nearest")
        smooth[[0, -1]] = whole[[0, -1]]
        if (ends >= 0).all() or arc_length(smooth)[-1] >= MIN_CENTRE_LINE_PX:
            lines.append(smooth)
    return lines


def _label_skeleton(skeleton: np.ndarray) -> tuple[np.ndarray, np.ndarray, int]:
    """Return the labels of junctions, those of the pieces between them, and how many pieces."""
    rows, columns = np.nonzero(skeleton)
    neighbourhoods = sliding_window_view(skeleton, (3, 3))[rows - 1, columns - 1]
    n_neighbours = neighbourhoods.sum(axis=(1, 2)) - 1
    is_junction = np.zeros_like(skeleton)
    is_junction[rows, columns] = n_neighbours > 2
    connectivity = np.ones((3, 3), bool)
    junctions, _ = ndimage.label(is_junction, connectivity)
    pieces, n_pieces = ndimage.label(skeleton & ~is_junction, connectivity)
    return junctions, pieces, n_pieces


@compiled_part()
def _lowest(nodes, pixel, but):
    """Number of a junction next to a pixel, the lowest that is not ``but``; -1 for none."""
    r, c = pixel // nodes.shape[1], pixel % nodes.shape[1]
    found = -1
    for i in range(r - 1, r + 2):
        for j in range(c - 1, c + 2):
            k = nodes[i, j] - 1
            if k >= 0 and k != but and (found < 0 or k < found):
                found = k
    return found


@compiled(nogil=True)
def _find_ends(flat, bounds, nodes, ends, closed):
    """Junctions at the ends of walks, two different ones if possible; and which are rings."""
    width = nodes.shape[1]
    for k in range(bounds.size - 1):
        first, last = flat[bounds[k]], flat[bounds[k + 1] - 1]
        a = _lowest(nodes, first, -1)
        b = _lowest(nodes, last, a)
        if b < 0 and bounds[k + 1] - bounds[k] > 1:
            b = _lowest(nodes, last, -1)
        ends[k, 0], ends[k, 1] = a, b
        near = abs(first // width - last // width) <= 1 and abs(first % width - last % width) <= 1
        closed[k] = a < 0 and b < 0 and bounds[k + 1] - bounds[k] > 8 and near


def _order_pieces(pieces: np.ndarray, n_pieces: int) -> tuple[np.ndarray, np.ndarray]:
    """Pixels of each 8-connected piece in walking order (flat indices, sizes)."""
    start = np.full(n_pieces + 1, -1, np.int64)
    is_end = np.zeros(n_pieces + 1, bool)
    visited = np.zeros(pieces.shape, bool)
    flat = np.empty(np.count_nonzero(pieces), np.int64)
    sizes = np.zeros(n_pieces, np.int64)
    _walk_pieces(pieces, start, is_end, visited, flat, sizes)
    return flat[: sizes.sum()], sizes


@compiled(nogil=True)
def _walk_pieces(pieces, start, is_end, visited, flat, sizes):
    height, width = pieces.shape
    for r in range(height):
        for c in range(width):
            k = pieces[r, c]
            if k == 0:
                continue
            around = 0
            for i in range(max(r - 1, 0), min(r + 2, height)):
                for j in range(max(c - 1, 0), min(c + 2, width)):
                    if pieces[i, j] == k:
                        around += 1
            if start[k] < 0 or (around <= 2 and not is_end[k]):
                start[k] = r * width + c
                is_end[k] = around <= 2
    n = 0
    for k in range(1, len(start)):
        r, c = start[k] // width, start[k] % width
        first = n
        while r >= 0:
            visited[r, c] = True
            flat[n] = r * width + c
            n += 1
            nr, nc, best = -1, -1, 3
            for i in range(max(r - 1, 0), min(r + 2, height)):
                for j in range(max(c - 1, 0), min(c + 2, width)):
                    if pieces[i, j] == k and not visited[i, j]:
                        away = abs(i - r) + abs(j - c)
                        if away < best:
                            nr, nc, best = i, j, away
            r, c = nr, nc
        sizes[k - 1] = n - first


@dataclass(frozen=True)
class Chains:
    """Smooth lines of one view; the points of a line are contiguous and in order."""

    points: np.ndarray  # (N, 2): x, y in px, about one per pixel
    tangent: np.ndarray  # (N, 2): unit vectors along the line
    line: np.ndarray  # (N,) int: number of the line
    bounds: np.ndarray  # (L + 1,) int: first point of every line, and N
    closed: np.ndarray  # (L,) bool: lines that close on themselves
    real: np.ndarray  # (N,) bool: False where a gap of the mask is bridged
    free_end: np.ndarray  # (N,) bool: points at a free end inside the frame
    joint: np.ndarray  # (N,) bool: points where branches were linked, and maybe wrongly

    def __len__(self) -> int:
        return len(self.points)


def build_chains(
    mask: np.ndarray,
    detected: np.ndarray | None = None,
    spur: float = 7.0,
    bridge: float = 18.0,
    deflection: float = 30.0,
    gap: float = 24.0,
) -> Chains:
    """Turn a line mask into chains; lengths in px, `deflection` in degrees."""
    branches = trace_branches(mask, spur)
    links, absorbed = _linked_ends(branches, bridge, deflection, gap)

    # Order branches into walks: lists of (branch, backwards), and whether each closes. They start
    # at an unlinked end; what remains afterwards closes on itself.
    left = [b for b in range(len(branches.paths)) if b not in absorbed]
    starts = [(b, side) for b in left for side in (0, 1) if (b, side) not in links]
    seen, walks = set(), []
    for start in starts + [(b, 0) for b in left]:
        if start[0] in seen:
            continue
        walk: list[tuple[int, bool]] = []
        end: tuple[int, int] | None = start
        while end is not None and end[0] not in seen:
            seen.add(end[0])
            walk.append((end[0], end[1] == 1))
            end = links.get((end[0], 1 - end[1]))
        ring = end is not None and end[0] == start[0]
        walks.append((walk, ring or (len(walk) == 1 and bool(branches.closed[walk[0][0]]))))

    shown = np.asarray(mask if detected is None else detected, bool)
    height, width = shown.shape
    points, real, free_end, rings, joint = [], [], [], [], []
    for walk, ring in walks:
        pieces: list[np.ndarray] = []
        linked: list[bool] = []
        for b, backwards in walk:
            path = branches.paths[b][::-1] if backwards else branches.paths[b]
            if pieces:
                fill = _between(pieces[-1][-1], path[0])
                linked += [False] * (len(pieces[-1]) - 1) + [True] * (len(fill) + 1)
                pieces.append(fill)
            pieces.append(path)
        if ring:
            pieces.append(_between(pieces[-1][-1], pieces[0][0]))
        raw = np.concatenate(pieces)
        on = np.round(raw).astype(int)
        there = shown[on[:, 1], on[:, 0]]
        if len(raw) < 3 or not there.any():
            continue
        free = np.zeros(len(raw), bool)
        if not ring:
            for spot, (b, backwards) in ((0, walk[0]), (-1, walk[-1])):
                side = int(backwards) if spot == 0 else 1 - int(backwards)
                x, y = raw[spot]
                inside = 4 <= x < width - 4 and 4 <= y < height - 4
                free[spot] = branches.junctions[b, side] < 0 and inside
        points.append(raw)
        joint.append(np.array(linked + [False] * (len(raw) - len(linked)), bool))
        real.append(there)
        free_end.append(free)
        rings.append(ring)
    if not points:
        none, flags = np.zeros((0, 2)), np.zeros(0, bool)
        return Chains(none, none, np.zeros(0, int), np.zeros(1, int), flags, flags, flags, flags)
    sizes = np.array([len(p) for p in points])
    bounds, closed = np.concatenate([[0], np.cumsum(sizes)]), np.array(rings, bool)
    return Chains(
        *_smooth(np.concatenate(points), bounds, closed),
        np.repeat(np.arange(len(sizes)), sizes),
        bounds,
        closed,
        np.concatenate(real),
        np.concatenate(free_end),
        np.concatenate(joint),
    )


def _linked_ends(
    branches: Branches, bridge: float, deflection: float, gap: float
) -> tuple[dict[tuple[int, int], tuple[int, int]], set[int]]:
    """Which ends (branch, side) continue each other, and branches that two crossing lines share."""
    paths, junctions = branches.paths, branches.junctions
    links: dict[tuple[int, int], tuple[int, int]] = {}
    absorbed: set[int] = set()
    if not paths:
        return links, absorbed
    long_enough = 6.0  # px; a shorter branch has no direction

    # Unit vectors out of each end, from what lies 2 to 14 px inside.
    points, n = np.concatenate(paths), np.array([len(path) for path in paths])
    last = np.cumsum(n) - 1
    first = last - n + 1
    skip = np.where(n > 6, 2, 0)
    far = np.minimum(skip + 12, n - 1)
    ways = points[first + skip] - points[first + far], points[last - skip] - points[last - far]
    outward = np.stack(ways, 1)
    outward /= np.maximum(np.hypot(outward[..., 0], outward[..., 1]), 1e-9)[..., None]
    heading = {(b, side): outward[b, side].tolist() for b in range(len(paths)) for side in (0, 1)}
    ends: list[list[tuple[int, int]]] = [[] for _ in branches.centres]
    for end in heading:
        if junctions[end] >= 0:
            ends[junctions[end]].append(end)

    def turn(e: tuple[int, int], f: tuple[int, int]) -> float:
        """Angle in degrees between walking out at one end and in at the other."""
        u, v = heading[e], heading[f]
        return math.degrees(math.acos(min(max(-u[0] * v[0] - u[1] * v[1], -1.0), 1.0)))

    def in_line(e: tuple[int, int], f: tuple[int, int]) -> bool:
        """Whether a line that leaves at one end meets the other, not a parallel one next to it."""
        step = paths[f[0]][-f[1]] - paths[e[0]][-e[1]]
        # The skeleton of a crossing may displace a line by 4 px.
        offset = max(4.0, math.hypot(*step) * math.sin(math.radians(deflection)))
        return all(abs(u[0] * step[1] - u[1] * step[0]) <= offset for u in (heading[e], heading[f]))

    # Two lines that cross at a small angle share a bridge between two junctions of three.
    for b in sorted(range(len(paths)), key=lambda b: len(paths[b])):
        one, other = junctions[b]
        if len(paths[b]) > bridge or one < 0 or other < 0 or one == other:
            continue
        sides = [[e for e in ends[j] if e[0] != b and e not in links] for j in (one, other)]
        if any(len(s) != 2 for s in sides) or any(len(ends[j]) != 3 for j in (one, other)):
            continue
        if any(len(paths[e[0]]) < long_enough for s in sides for e in s):
            continue
        (a1, a2), (b1, b2) = sides
        if len({a1[0], a2[0], b1[0], b2[0]}) < 4:
            continue
        pairings = [((a1, b1), (a2, b2)), ((a1, b2), (a2, b1))]
        worst = [max(turn(p, q) for p, q in pairs) for pairs in pairings]
        best = int(np.argmin(worst))
        if worst[best] < deflection and all(in_line(p, q) for p, q in pairings[best]):
            for p, q in pairings[best]:
                links[p], links[q] = q, p
            absorbed.add(b)

    # Lines that run on through a junction.
    for own in ends:
        free = [e for e in own if e not in links and e[0] not in absorbed]
        pairs = [(e, f) for i, e in enumerate(free) for f in free[i + 1 :] if e[0] != f[0]]
        limit = deflection if len(own) > 2 else 181.0
        for angle, e, f in sorted((turn(e, f), e, f) for e, f in pairs):
            if angle < limit and e not in links and f not in links:
                links[e], links[f] = f, e

    # Free ends that face each other across a gap of the mask.
    free = [
        e
        for e in heading
        if junctions[e] < 0 and not branches.closed[e[0]] and e not in links
        if e[0] not in absorbed and len(paths[e[0]]) >= long_enough
    ]
    if gap <= 0 or len(free) < 2:
        return links, absorbed
    spot = np.array([paths[b][-side] for b, side in free])
    step = spot[None] - spot[:, None]
    length = np.hypot(step[..., 0], step[..., 1])
    unit = step / np.maximum(length, 1e-9)[..., None]
    out = np.array([heading[e] for e in free])
    leave = np.degrees(np.arccos(np.clip((unit * out[:, None]).sum(-1), -1, 1)))
    bent = np.maximum(leave, leave.T)
    i, j = np.nonzero(np.triu((length <= gap) & (bent < deflection), 1))
    for k in np.argsort(length[i, j] * (1 + bent[i, j] / deflection)):
        e, f = free[i[k]], free[j[k]]
        if e[0] != f[0] and e not in links and f not in links:
            links[e], links[f] = f, e
    return links, absorbed


def _between(a: np.ndarray, b: np.ndarray) -> np.ndarray:
    """Points about a pixel apart on the way from one point to another, without these."""
    n = int(np.ceil(np.hypot(*(b - a)))) - 1
    return a + np.arange(1, n + 1)[:, None] / (n + 1) * (b - a)


def _smooth(
    raw: np.ndarray, bounds: np.ndarray, closed: np.ndarray
) -> tuple[np.ndarray, np.ndarray]:
    """Smoothed points of lines, and their tangents."""
    kernels = []
    for sigma in (2.0, 3.0):  # points, of positions and of directions
        x = np.arange(int(4.0 * sigma + 0.5) + 1)
        half = np.exp(-0.5 / sigma**2 * x**2)
        kernels.append((x, half / (2 * half.sum() - half[0])))
    (_, even), (x, weights) = kernels
    xy, slope = np.empty((2, *raw.shape))
    _filter_lines(raw, bounds, closed, even, weights * (-x / 3.0**2), xy, slope)
    return xy, slope / np.maximum(np.hypot(slope[:, 0], slope[:, 1]), 1e-9)[:, None]


@compiled_part()
def _beyond(raw, a, b, closed, i, axis):
    """Coordinate of a point of a line, or of what continues it: its other end or reflection."""
    # A ring of one point is its own neighbour; with a pad of 0 the next line would be read.
    pad = max(min(12, b - a - 1), 1 if closed else 0)
    if i < a:
        m = min(a - i, pad)
        return raw[b - m, axis] if closed else 2 * raw[a, axis] - raw[a + m, axis]
    if i >= b:
        m = min(i - b + 1, pad)
        # Odd reflection keeps the end points and the direction at them.
        return raw[a + m - 1, axis] if closed else 2 * raw[b - 1, axis] - raw[b - 1 - m, axis]
    return raw[i, axis]


@compiled(nogil=True)
def _filter_lines(raw, bounds, closed, even, odd, xy, slope):
    """Lines under a symmetric and an antisymmetric kernel, whose halves are given."""
    for line in range(bounds.size - 1):
        a, b, ring = bounds[line], bounds[line + 1], closed[line]
        for i in range(a, b):
            for axis in range(2):
                total = raw[i, axis] * even[0]
                for k in range(even.size - 1, 0, -1):
                    before = _beyond(raw, a, b, ring, i - k, axis)
                    total += (before + _beyond(raw, a, b, ring, i + k, axis)) * even[k]
                xy[i, axis] = total
                total = 0.0
                for k in range(odd.size - 1, 0, -1):
                    before = _beyond(raw, a, b, ring, i - k, axis)
                    total += (before - _beyond(raw, a, b, ring, i + k, axis)) * odd[k]
                slope[i, axis] = total
