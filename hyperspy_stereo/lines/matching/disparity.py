"""The disparity of every point of a line: what each costs, and the best path along the line."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import pairwise

import numpy as np
from scipy.ndimage import uniform_filter1d

from hyperspy_stereo.lines.fit.chain_marginals import chain_marginals
from hyperspy_stereo.lines.matches import MatchSettings
from hyperspy_stereo.lines.matching.appearance import Appearance, Described, similarity_volume
from hyperspy_stereo.lines.matching.bands import (
    SAMPLED_PX,
    across_parallax,
    bands,
    in_strips,
    part_of_chains,
)
from hyperspy_stereo.lines.matching.neighbours import neighbour_costs
from hyperspy_stereo.lines.tracing import Chains
from hyperspy_stereo.runtime.compiled import compiled, compiled_part
from hyperspy_stereo.runtime.threads import in_threads

BEYOND = -2  # in place of a hit where a label leads outside the other view
UNREAL = 0.3  # weight of points where no line was detected
SEARCH = 0.16  # of the longer side: the greatest disparity that is looked for, either way
MAX_RANGE_LABELS = 401
# Cost by which a line must prefer a disparity beyond the range. It rises where lines times
# disparities are more than usual, as each is a chance for a false match.
CERTAIN_LOSS, USUAL_CHANCES = 60.0, 100_000
NO_HIT = 2.5  # px; a line farther away than this is not met


@dataclass(frozen=True)
class Lines:
    """Chains of a view with what costs need of them."""

    chains: Chains
    slot: np.ndarray  # (H, W) int32: row of ``candidates`` for points in each pixel, or -1
    candidates: np.ndarray  # (K, 5) int32: chain points that may be met in a pixel, then -1
    contrast: np.ndarray  # (N,) float32: log of the contrast at every point, 0 without images


def lines_of(
    chains: Chains, shape: tuple[int, int], appearance: Appearance | Described | None
) -> Lines:
    """Chains with their candidates and their contrast, averaged over about 9 px of line."""
    contrast = np.zeros(len(chains), np.float32)
    if appearance is not None and len(chains):
        x, y = np.round(chains.points).astype(int).T
        rows, columns = np.clip(y, 0, shape[0] - 1), np.clip(x, 0, shape[1] - 1)
        value = appearance.smooth[rows, columns]
        for a, b in pairwise(chains.bounds):
            contrast[a:b] = uniform_filter1d(value[a:b], 9, mode="nearest")
        contrast = np.log(np.maximum(np.abs(contrast), 0.02)).astype(np.float32)
    return Lines(chains, *candidate_map(chains, shape), contrast)


def parts_of_views(
    strict: list[Lines], permissive: list[Lines], choose: Callable[[np.ndarray], np.ndarray]
) -> tuple[list[Lines], list[Lines]]:
    """Return both kinds of lines with only the points that `choose` picks from (N, 2)."""
    parts = [_part(lines, choose(lines.chains.points)) for lines in strict]
    if all(a is b for a, b in zip(strict, permissive, strict=True)):
        return parts, parts
    return parts, [_part(lines, choose(lines.chains.points)) for lines in permissive]


def _part(lines: Lines, chosen: np.ndarray) -> Lines:
    if chosen.all():
        return lines
    numbers = np.append(np.where(chosen, np.cumsum(chosen) - 1, -1), -1).astype(np.int32)
    candidates = _renumbered(lines.candidates, numbers)
    return Lines(
        part_of_chains(lines.chains, chosen), lines.slot, candidates, lines.contrast[chosen]
    )


@compiled(nogil=True)
def _renumbered(candidates, numbers):
    """Give candidates their new numbers; those without one go, and the others move up."""
    out = np.full(candidates.shape, -1, np.int32)
    for row in range(len(candidates)):
        count = 0
        for k in range(candidates.shape[1]):
            if numbers[candidates[row, k]] >= 0:
                out[row, count] = numbers[candidates[row, k]]
                count += 1
    return out


def candidate_map(chains: Chains, shape: tuple[int, int]) -> tuple[np.ndarray, np.ndarray]:
    """Which chain points may be met in each pixel."""
    index = np.full(shape, -1, np.int32)
    x, y = np.round(chains.points).astype(int).T
    x, y = np.clip(x, 0, shape[1] - 1), np.clip(y, 0, shape[0] - 1)
    index[y, x] = np.arange(len(chains))
    # The reach has to exceed NO_HIT + 0.71 (half a pixel's diagonal) + 1 (half a piece of line) +
    # 0.71 (where in its pixel the point lies): then every pixel with candidates has a nearest
    # point, and `candidates` a row for it.
    reach = 7
    nearest = np.full(shape, -1, np.int32)
    squared_distances = np.full(shape, reach**2 + 1, np.int32)
    _spread_indices(index, reach, squared_distances, nearest)
    slot = np.full(shape, -1, np.int32)
    candidates = np.full((np.count_nonzero(nearest >= 0), 5), -1, np.int32)
    n_rows = _list_candidates(nearest, chains.points, chains.tangent, slot, candidates)
    return slot, candidates[:n_rows].copy()


@compiled(nogil=True)
def _spread_indices(index, reach, least, out):
    """Spread each index to the pixels around it; of two as near the one further left, or up."""
    height, width = index.shape
    for c in range(width):
        for r in range(height):
            if index[r, c] < 0:
                continue
            for y in range(max(r - reach, 0), min(r + reach + 1, height)):
                for x in range(max(c - reach, 0), min(c + reach + 1, width)):
                    away = (y - r) ** 2 + (x - c) ** 2
                    if away < least[y, x]:
                        least[y, x] = away
                        out[y, x] = index[r, c]


@compiled_part()
def _squared_distance(dx, dy, u, v):
    """Squared distance of a point from a piece of line, 2 px long, of direction u, v."""
    across = dx * v - dy * u
    beyond = max(abs(dx * u + dy * v) - 1.0, 0.0)
    return across * across + beyond * beyond


@compiled(nogil=True)
def _list_candidates(nearest, xy, uv, slot, found):
    height, width = nearest.shape
    # Within half a pixel's diagonal of a place where the line is met.
    most = (NO_HIT + 0.71) ** 2
    n = 0
    for r in range(height):
        for c in range(width):
            # Rows are counted by these pixels, and compiled code does not check its bounds.
            if nearest[r, c] < 0:
                continue
            count = 0
            for m in range(5):
                y = r + (1 if m == 1 else (-1 if m == 2 else 0))
                x = c + (1 if m == 3 else (-1 if m == 4 else 0))
                if y < 0 or x < 0 or y >= height or x >= width or nearest[y, x] < 0:
                    continue
                j = nearest[y, x]
                known = False
                for k in range(count):
                    known |= found[n, k] == j
                if (
                    not known
                    and _squared_distance(c - xy[j, 0], r - xy[j, 1], uv[j, 0], uv[j, 1]) <= most
                ):
                    found[n, count] = j
                    count += 1
            if count > 0:
                slot[r, c] = n
                n += 1
    return n


@compiled(nogil=True, error_model="numpy")
def _geometry(ours, slot, candidates, theirs, shifts, weights, caps, cost, hit):
    """Costs and hits; points are x, y, tangent, log of contrast."""
    height, width = slot.shape
    n, n_labels = ours.shape[0], shifts.shape[0]
    w_distance, w_angle, w_contrast = weights
    c_distance, c_angle, c_contrast = caps
    worst = w_distance + w_angle + w_contrast
    for i in range(n):
        px, py, tx, ty, contrast = ours[i]
        for k in range(n_labels):
            qx, qy = px + shifts[k, 0], py + shifts[k, 1]
            c, r = int(np.floor(qx + 0.5)), int(np.floor(qy + 0.5))
            if c < 0 or r < 0 or c >= width or r >= height:
                cost[i, k] = np.nan
                continue
            best, best_j = worst, -1
            place = slot[r, c]
            for m in range(5 if place >= 0 else 0):
                j = candidates[place, m]
                if j < 0:
                    break
                u, v = theirs[j, 2], theirs[j, 3]
                square = _squared_distance(qx - theirs[j, 0], qy - theirs[j, 1], u, v)
                if square > NO_HIT**2:
                    continue
                angle = abs(tx * v - ty * u)
                change = abs(contrast - theirs[j, 4])
                # Squared: centre lines of detected masks are uncertain by half a pixel, which on
                # a line along the rows would be many px of disparity.
                value = w_distance * min(square / c_distance**2, 1.0)
                value += w_angle * min(angle / c_angle, 1.0)
                value += w_contrast * min(change / c_contrast, 1.0)
                if best_j < 0 or value < best:
                    best, best_j = value, j
            cost[i, k], hit[i, k] = best, best_j


@compiled(nogil=True)
def _add_unlikeness(cost, likeness, weight):
    for i in range(cost.shape[0]):
        for k in range(cost.shape[1]):
            cost[i, k] += weight * (np.float32(1) - likeness[i, k])


@compiled(nogil=True)
def _mean_and_mark_beyond(costs, hits, real, beyond):
    """Mean over the views that see a label; in place, hits of the others become `BEYOND`."""
    out = np.empty(costs.shape[1:], np.float32)
    for i in range(out.shape[0]):
        weight = np.float32(1) if real[i] else np.float32(UNREAL)
        for k in range(out.shape[1]):
            total, seen = np.float32(0), 0
            for v in range(hits.shape[0]):
                if np.isnan(costs[v, i, k]):
                    hits[v, i, k] = BEYOND
                else:
                    total += costs[v, i, k]
                    seen += 1
            out[i, k] = weight * (total / np.float32(seen) if seen > 0 else beyond)
    return out


@compiled(nogil=True)
def _with_doubt(unary, hits, marginals, starts, real, belief, beyond):
    out = np.empty(unary.shape, np.float32)
    n_labels = unary.shape[1]
    doubt, seen = np.empty((2, n_labels), np.float32)
    one, most = np.float32(1), np.float32(3.0)
    for i in range(unary.shape[0]):
        weight = belief if real[i] else belief * np.float32(UNREAL)
        doubt[:] = 0
        seen[:] = 0
        for v in range(hits.shape[0]):
            hit, start = hits[v, i], starts[v]
            for k in range(n_labels):
                seen[k] += one if hit[k] != BEYOND else np.float32(0)
            for k in range(n_labels):
                doubt[k] += one if hit[k] != BEYOND else np.float32(0)
            # Few labels hit a line: alone in a loop, they leave the others to vector instructions.
            for k in range(n_labels):
                if hit[k] >= 0:
                    doubt[k] += min(marginals[start + hit[k], k], most) / most - one
        for k in range(n_labels):
            mean = doubt[k] / max(seen[k], one) if seen[k] > 0 else beyond
            out[i, k] = unary[i, k] + weight * mean
    return out


def costs_with_doubt(
    unary: np.ndarray,
    hits: np.ndarray,
    marginals: list[np.ndarray],
    real: np.ndarray,
    belief: float,
    beyond: float,
) -> np.ndarray:
    """Costs of labels, and what the other views doubt of them."""
    starts = np.cumsum([0] + [len(m) for m in marginals])
    joined = marginals[0] if len(marginals) == 1 else np.concatenate(marginals)
    return _with_doubt(unary, hits, joined, starts, real, np.float32(belief), np.float32(beyond))


@dataclass(frozen=True)
class Labelling:
    """Result of `solve_labels` for the lines of one view."""

    views: list[int]  # the other views
    # (P, N, L) int32: point of each other view's lines that a label leads to, -1 if none is near,
    # `BEYOND` where it leads outside.
    hits: np.ndarray
    # list of (N, L) float32: likeness to each other view, NaN outside of it; none without images.
    correlation: list[np.ndarray]
    unary: np.ndarray  # (N, L) float32: cost over the other views before belief
    marginals: np.ndarray  # (N, L) float32: after the last round
    partners: list[np.ndarray]  # those of the lines that the points were matched with, (M, L)

    def hits_at(self, choice: np.ndarray) -> np.ndarray:
        """Hits (P, N) of one label for each point."""
        return self.hits[:, np.arange(len(choice)), choice]


def solve_labels(
    strict: list[Lines],
    permissive: list[Lines],
    appearances: Sequence[Appearance | Described | None],
    offsets: np.ndarray,
    labels: np.ndarray,
    settings: MatchSettings,
    rounds: int | None = None,
) -> list[Labelling]:
    """Find what every label costs, for the strict lines of every view."""
    views = range(len(strict))
    # The strict lines of a view, and the permissive ones where they differ, which others meet.
    roles = [(v, strict[v]) for v in views]
    partner = {}
    for v in views:
        partner[v] = v
        if permissive[v] is not strict[v]:
            partner[v] = len(roles)
            roles.append((v, permissive[v]))
    step = float(labels[1] - labels[0]) if len(labels) > 1 else 1.0
    seen = appearances[0]
    likeness_weight = 0.0
    if seen is not None:
        learned = isinstance(seen, Described)
        likeness_weight = settings.descriptors if learned else settings.appearance
    contrast = 0.0 if seen is None else settings.contrast
    weights = (settings.distance, settings.orientation, contrast)
    caps = (settings.distance_cap, settings.orientation_cap, settings.contrast_cap)
    leaving = np.float32(settings.out_of_view * (sum(weights) + likeness_weight))

    def best_paths(chains: Chains, cost: np.ndarray) -> np.ndarray:
        reach = max(round(settings.steepest / step), 1)
        jump = np.where(chains.joint, settings.jump_linked, settings.jump)
        slope = settings.smoothness * step
        return chain_marginals(cost, chains.bounds, chains.closed, slope, reach, jump)

    def begin(role: tuple[int, Lines]) -> tuple:
        """Costs of every label at every point against each other view."""
        v, ref = role
        others = [o for o in views if o != v]
        costs, hits, likeness = [], [], []
        ours = np.column_stack([ref.chains.points, ref.chains.tangent, ref.contrast])
        for o in others:
            other, baseline = permissive[o], np.asarray(offsets[o] - offsets[v], float)
            shifts = labels[:, None] * baseline
            theirs = np.column_stack([other.chains.points, other.chains.tangent, other.contrast])
            cost = np.empty((len(ours), len(labels)), np.float32)
            hit: np.ndarray = np.full(cost.shape, -1, np.int32)
            _geometry(ours, other.slot, other.candidates, theirs, shifts, weights, caps, cost, hit)
            here, there = appearances[v], appearances[o]
            if here is not None and there is not None and len(ref.chains):
                alike = similarity_volume(here, there, ref.chains.points, shifts)
                _add_unlikeness(cost, alike, np.float32(likeness_weight))
                likeness.append(alike)
            _favour_free_ends(cost, ref.chains, other.chains, baseline, labels, settings.free_end)
            costs.append(cost)
            hits.append(hit)
        # One array, as of two views, is not copied.
        every, hit = (a[0][None] if len(a) == 1 else np.stack(a) for a in (costs, hits))
        unary = _mean_and_mark_beyond(every, hit, ref.chains.real, leaving)
        return others, hit, likeness, unary, best_paths(ref.chains, unary)

    started = in_threads(begin, roles)
    marginals = [each[-1] for each in started]

    def again(number: int) -> np.ndarray:
        """The same with what the other views and the neighbouring lines believe."""
        others, hits, _, unary, _ = started[number]
        theirs, chains = [marginals[partner[o]] for o in others], roles[number][1].chains
        belief, beyond = settings.belief, settings.out_of_view
        costs = costs_with_doubt(unary, hits, theirs, chains.real, belief, beyond)
        if settings.neighbours:
            costs += settings.neighbours * neighbour_costs(chains, marginals[number], step)
        return best_paths(chains, costs)

    for _ in range(settings.rounds if rounds is None else rounds):
        marginals = in_threads(again, range(len(roles)))
    return [
        Labelling(others, hit, likeness, unary, found, [marginals[partner[o]] for o in others])
        for (others, hit, likeness, unary, _), found in zip(started, marginals, strict=True)
    ][: len(strict)]  # the permissive lines come after the strict ones


def _favour_free_ends(
    cost: np.ndarray,
    chains: Chains,
    others: Chains,
    baseline: np.ndarray,
    labels: np.ndarray,
    reward: float,
) -> None:
    """A free end that meets a free end on its own row (3 px) is worth a few points of line."""
    ends, targets = np.nonzero(chains.free_end)[0], np.nonzero(others.free_end)[0]
    length = float(np.hypot(*baseline))
    if ends.size == 0 or targets.size == 0 or length < 1e-9:
        return
    step = others.points[targets][None] - chains.points[ends][:, None]
    along = step @ baseline / length**2
    across = (step[..., 0] * baseline[1] - step[..., 1] * baseline[0]) / length
    for i, point in enumerate(ends):
        for value in along[i, np.abs(across[i]) < 3.0]:
            nearness = np.clip(1 - np.abs(labels - value) / 2.0, 0, 1)
            cost[point] -= reward * nearness.astype(np.float32)


def estimate_range(
    strict: list[Lines],
    permissive: list[Lines],
    appearances: Sequence[Appearance | Described | None],
    offsets: np.ndarray,
    shape: tuple[int, int],
    settings: MatchSettings,
) -> tuple[float, float]:
    """Range of disparities that the views themselves support, px."""
    reach = max(np.ceil(SEARCH * max(shape)), 6.0)
    labels = np.arange(-reach, reach + 0.5)
    settings = replace(settings, neighbours=0.0)  # each line is a witness of its own
    if max(len(lines.chains) for lines in strict) > 1500:  # every other point says as much
        same = all(a is b for a, b in zip(strict, permissive, strict=True))
        strict = [_thinned(lines, shape) for lines in strict]
        permissive = strict if same else [_thinned(lines, shape) for lines in permissive]
        costs = ("appearance", "descriptors", "distance", "orientation", "contrast", "belief")
        doubled = {name: 2 * getattr(settings, name) for name in (*costs, "steepest")}
        settings = replace(settings, **doubled)
    across = across_parallax(offsets)
    if max(shape) > SAMPLED_PX:
        sample = partial(in_strips, direction=across, side=max(shape))
        strict, permissive = parts_of_views(strict, permissive, sample)

    # Ranges are compared in groups of labels, as there are as many as their number squared.
    group = int(np.ceil(len(labels) / MAX_RANGE_LABELS))
    firsts = np.arange(0, len(labels), group)
    cost, n_pieces = np.zeros((len(firsts), len(firsts))), 0
    witnesses: list[list[tuple[np.ndarray, slice]]] = [[] for _ in strict]
    for band in bands([lines.chains.points for lines in permissive], across, len(labels)):
        parts = parts_of_views(strict, permissive, band.contains)
        solved = solve_labels(*parts, appearances, offsets, labels, settings, rounds=1)
        for view, marginals, used in _pieces(parts[0], solved):
            grouped = np.minimum.reduceat(marginals, firsts, axis=1) if group > 1 else marginals
            # No line has more than 40 against a range: it may have no counterpart at all.
            sampled = np.ascontiguousarray(grouped[::5])
            _add_cost(sampled, sampled.min(axis=1), 40.0, cost)
            n_pieces += 1
            if used is not None:
                witnesses[view].append((grouped.copy(), used))
        del solved  # before the next band is solved
    if n_pieces == 0:
        return -reach, reach

    # The range that suits all lines, and is no wider than it must be: that a line lies anywhere in
    # a wider range is less likely. Lines that run side by side find a counterpart in the wrong
    # neighbour, too, and all of them do at once; without this cost such matches would widen it.
    first, last = np.indices(cost.shape)
    # Ranges below 8 px hardly differ, lest all lines be pressed into one depth.
    cost += 7.0 * n_pieces * np.log(group * np.maximum(last - first, 0) + 8.0)
    cost[last < first + 2] = np.inf
    low, high = (int(i) for i in np.unravel_index(cost.argmin(), cost.shape))

    # Labels of lines that lie beyond it for certain, as those of another layer, or one that runs
    # through the foil from a network at one depth. They count where lines of all views say so.
    claims = np.ones(len(labels), bool)
    certain = CERTAIN_LOSS * (1 + np.log(max(n_pieces * len(labels) / USUAL_CHANCES, 1.0)))
    for of_view in witnesses:
        claimed = np.zeros(len(labels), bool)
        for marginals, used in of_view:
            loss = marginals[:, low : high + 1].min(1) - marginals.min(1)
            claimed[used] |= loss.max() > certain
        claims &= claimed
    ends = group * low, min(group * (high + 1), len(labels)) - 1
    chosen = labels[[*ends, *np.flatnonzero(claims)]]
    # By so much n values that are spread evenly over a range fall short of it on each side.
    margin = 1.0 + (chosen.max() - chosen.min()) / (n_pieces + 1)
    return float(max(chosen.min() - margin, -reach)), float(min(chosen.max() + margin, reach))


def _pieces(
    strict: list[Lines], solved: list[Labelling]
) -> Iterator[tuple[int, np.ndarray, slice | None]]:
    """Yield the view and marginals of each line, and its labels if it is matched convincingly."""
    for view, (lines, labelling) in enumerate(zip(strict, solved, strict=True)):
        for start, stop in pairwise(lines.chains.bounds):
            if stop - start < 6:  # so short a line matches anywhere
                continue
            marginals = labelling.marginals[start:stop]
            best = marginals.argmin(1)
            hits = labelling.hits[:, np.arange(start, stop), best]
            smooth = np.abs(np.diff(best)).max() <= 2  # else it jumps to another line
            convincing = smooth and np.any(hits >= 0, axis=0).mean() > 0.5
            yield view, marginals, slice(best.min(), best.max() + 1) if convincing else None


@compiled(nogil=True)
def _add_cost(marginals, least, most, cost):
    """Add what a line loses if its disparities lie between the labels i and j, to cost[i, j]."""
    points, labels = marginals.shape
    here = np.empty(points)
    for i in range(labels):
        here[:] = np.inf
        for j in range(i, labels):
            worst = 0.0
            for p in range(points):
                here[p] = min(here[p], marginals[p, j])
                worst = max(worst, here[p] - least[p])
            cost[i, j] += min(worst, most)


def _thinned(lines: Lines, shape: tuple[int, int]) -> Lines:
    """Every other point of lines, the first of each among them."""
    chains = lines.chains
    if len(chains) == 0:
        return lines
    bounds = chains.bounds[:-1]
    even = (np.arange(len(chains)) - bounds[chains.line]) % 2 == 0
    # What is said of a point that goes is said of the one before it.
    joint, free_end = (
        flags | np.append(flags[1:] & ~even[1:], False) for flags in (chains.joint, chains.free_end)
    )
    thin = Chains(
        chains.points[even],
        chains.tangent[even],
        chains.line[even],
        np.append(0, np.cumsum(np.add.reduceat(even, bounds, dtype=int))),
        chains.closed,
        chains.real[even],
        free_end[even],
        joint[even],
    )
    return Lines(thin, *candidate_map(thin, shape), lines.contrast[even])
