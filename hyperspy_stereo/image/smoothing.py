"""Smoothing and distances of whole views, compiled: SciPy's results, several times faster."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.runtime.compiled import compiled, compiled_part


def gaussian(image: np.ndarray, sigma: float, truncate: float = 4.0) -> np.ndarray:
    """Gaussian filter in float32; the border is repeated (SciPy's mode "nearest")."""
    # Weights are applied four at a time, so they are padded with zeros.
    reach = int(truncate * sigma + 0.5)
    x = np.arange(reach + 1)
    weights = np.exp(-0.5 / (sigma * sigma) * x**2)
    weights /= weights[0] + 2 * weights[1:].sum()
    weights = np.pad(weights, (0, -reach % 4)).astype(np.float32)
    vertical = _columns(np.ascontiguousarray(image, np.float32), weights)
    return _columns(vertical.T.copy(), weights).T.copy()


@compiled_part(fastmath=True)
def _four(total, rows, at, weights, k):
    """Add the rows k to k + 3 above and below."""
    a, b = at - k, at + k
    w0, w1, w2, w3 = weights[k], weights[k + 1], weights[k + 2], weights[k + 3]
    a0, a1, a2, a3 = rows[a], rows[a - 1], rows[a - 2], rows[a - 3]
    b0, b1, b2, b3 = rows[b], rows[b + 1], rows[b + 2], rows[b + 3]
    for c in range(total.size):
        near = w0 * (a0[c] + b0[c]) + w1 * (a1[c] + b1[c])
        total[c] += near + (w2 * (a2[c] + b2[c]) + w3 * (a3[c] + b3[c]))


@compiled(nogil=True, fastmath=True)
def _columns(image, weights):
    """Smooth along the columns."""
    height, width = image.shape
    reach = weights.size - 1
    rows = np.empty((height + 2 * reach, width), np.float32)
    for r in range(height + 2 * reach):
        source = min(max(r - reach, 0), height - 1)
        for c in range(width):
            rows[r, c] = image[source, c]
    out = np.empty((height, width), np.float32)
    for r in range(height):
        for c in range(width):
            out[r, c] = weights[0] * image[r, c]
        for k in range(1, reach, 4):
            _four(out[r], rows, r + reach, weights, k)
    return out


@compiled(nogil=True)
def squared_distance(mask: np.ndarray) -> np.ndarray:
    """Squared distance of every pixel to the nearest one of a mask."""
    height, width = mask.shape
    # Along the columns first: each row needs only the one before it.
    away = np.empty((height, width), np.int64)
    for r in range(height):
        for c in range(width):
            before = away[r - 1, c] + 1 if r > 0 else np.int64(1 << 14)
            away[r, c] = 0 if mask[r, c] else before
    for r in range(height - 2, -1, -1):
        for c in range(width):
            away[r, c] = min(away[r, c], away[r + 1, c] + 1)
    out = np.empty((height, width), np.int64)
    apex, start = np.empty(width, np.int64), np.empty(width + 1)
    for r in range(height):
        top = -1
        for c in range(width):
            here = away[r, c] ** 2 + c * c
            at = -np.inf
            while top >= 0:
                p = apex[top]
                at = (here - away[r, p] ** 2 - p * p) / (2.0 * (c - p))
                if at > start[top]:
                    break
                top -= 1
                at = -np.inf
            top += 1
            apex[top], start[top] = c, at
        start[top + 1] = np.inf
        k = 0
        for c in range(width):
            while start[k + 1] < c:
                k += 1
            out[r, c] = (c - apex[k]) ** 2 + away[r, apex[k]] ** 2
    return out
