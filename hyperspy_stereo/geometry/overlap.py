"""The part of a frame that several warped images share."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.geometry.affine import apply_affine, invert_affine

RIM_PX = 0.05  # beyond the outermost pixels, which still counts as inside


def common_rectangle(
    matrices: list[np.ndarray], shapes: list[tuple[int, int]]
) -> tuple[int, int, int, int] | None:
    """Largest upright rectangle that all images cover: (x0, y0, x1, y1), whole px, inclusive."""
    corners = [
        apply_affine(m, [[0, 0], [w - 1, 0], [0, h - 1], [w - 1, h - 1]])
        for m, (h, w) in zip(matrices, shapes, strict=True)
    ]
    low = np.max([c.min(axis=0) for c in corners], axis=0)
    high = np.min([c.max(axis=0) for c in corners], axis=0)
    x = np.arange(np.ceil(low[0] - RIM_PX), np.floor(high[0] + RIM_PX) + 1)
    y = np.arange(np.ceil(low[1] - RIM_PX), np.floor(high[1] + RIM_PX) + 1)
    if not (x.size and y.size):
        return None
    inside = np.ones((y.size, x.size), bool)
    for matrix, (h, w) in zip(matrices, shapes, strict=True):
        back = invert_affine(matrix)
        u = back[0, 0] * x + (back[0, 1] * y + back[0, 2])[:, None]
        v = back[1, 0] * x + (back[1, 1] * y + back[1, 2])[:, None]
        inside &= (u > -RIM_PX) & (v > -RIM_PX) & (u < w - 1 + RIM_PX) & (v < h - 1 + RIM_PX)
    rows = np.flatnonzero(inside.any(axis=1))
    if not rows.size:
        return None
    rows = rows[:: max(1, rows.size // 1000)]
    first = inside[rows].argmax(axis=1)
    last = x.size - 1 - inside[rows, ::-1].argmax(axis=1)
    left = np.maximum(first[:, None], first)
    wide = np.minimum(last[:, None], last) - left + 1
    tall = rows - rows[:, None] + 1
    area = np.where((wide > 0) & (tall > 0), wide * tall, 0)
    i, j = np.unravel_index(int(area.argmax()), area.shape)
    if area[i, j] == 0:
        return None
    x0, y0 = x[left[i, j]], y[rows[i]]
    return int(x0), int(y0), int(x0 + wide[i, j] - 1), int(y[rows[j]])
