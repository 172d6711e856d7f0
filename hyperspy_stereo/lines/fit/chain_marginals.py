"""The cost of the best path of labels along a chain of points, by dynamic programming."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.runtime.compiled import compiled, compiled_part


@compiled_part(fastmath=True)
def _step(carried, cost, slope, reach, jump, padded):
    """What a point passes on to the next: its costs, and those of the step from label to label."""
    n = carried.size
    message = padded[reach : reach + n]
    low = np.float32(1e30)
    for d in range(n):
        message[d] = carried[d] + cost[d]
        low = min(low, message[d])
    # One loop per distance: these are compiled to vector instructions.
    for k in range(1, reach + 1):
        extra = slope * np.float32(k)
        below, above = padded[reach - k : reach - k + n], padded[reach + k : reach + k + n]
        least = message if k == 1 else carried
        for d in range(n):
            carried[d] = min(least[d], min(below[d], above[d]) + extra)
    for d in range(n):
        carried[d] = min(carried[d] - low, jump)


@compiled_part(fastmath=True)
def _chain(cost, first, last, passes, slope, reach, jump, padded, carried, out):
    """Min-marginals of one chain, messages first from its front and then from its end."""
    n = cost.shape[1]
    carried[:] = 0
    for _ in range(passes):
        for i in range(first, last + 1):
            for d in range(n):
                out[i, d] = carried[d]
            _step(carried, cost[i], slope, reach, min(jump[i], jump[min(i + 1, last)]), padded)
    carried[:] = 0
    for number in range(passes):
        for i in range(last, first - 1, -1):
            if number == passes - 1:
                low = np.float32(1e30)
                for d in range(n):
                    out[i, d] += carried[d] + cost[i, d]
                    low = min(low, out[i, d])
                for d in range(n):
                    out[i, d] -= low
            _step(carried, cost[i], slope, reach, min(jump[i], jump[max(i - 1, first)]), padded)


@compiled(nogil=True, fastmath=True)
def _all_chains(cost, bounds, closed, slope, reach, jump, padded, carried, out):
    for k in range(bounds.size - 1):
        passes = 3 if closed[k] else 1
        _chain(cost, bounds[k], bounds[k + 1] - 1, passes, slope, reach, jump, padded, carried, out)


def chain_marginals(
    cost: np.ndarray,
    bounds: np.ndarray,
    closed: np.ndarray,
    slope: float,
    reach: int,
    jump: np.ndarray,
) -> np.ndarray:
    """What the best path along each chain costs for every label, above the least.

    `slope` is the cost per label between neighbours up to `reach` labels; more costs `jump`.
    """
    if cost.size == 0:
        return np.zeros_like(cost, np.float32)
    n_labels = cost.shape[1]
    reach = max(min(int(reach), n_labels - 1), 1)
    padded = np.full(n_labels + 2 * reach, 1e30, np.float32)
    carried = np.empty(n_labels, np.float32)
    marginals = np.empty(cost.shape, np.float32)
    _all_chains(
        np.ascontiguousarray(cost, np.float32),
        np.asarray(bounds, np.int64),
        np.asarray(closed, bool),
        np.float32(slope),
        reach,
        np.asarray(jump, np.float32),
        padded,
        carried,
        marginals,
    )
    return marginals
