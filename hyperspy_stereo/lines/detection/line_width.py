"""How wide the lines of a view are, so that a detector sees them at the scale it knows."""

from __future__ import annotations

import numpy as np
from skimage.morphology import skeletonize

from hyperspy_stereo.image.ground import without_ground
from hyperspy_stereo.image.smoothing import gaussian


def line_width(
    image: np.ndarray, line: np.ndarray, threshold: float = 0.5, n_profiles: int = 600
) -> float | None:
    """Median full width in px at half of the contrast of the lines that were detected."""
    fewest = 40  # px of centre line below which nothing is said
    mask = np.asarray(line, np.float32) > threshold
    ys, xs = np.nonzero(skeletonize(mask))
    if len(ys) < fewest:
        return None
    chosen = np.linspace(0, len(ys) - 1, min(n_profiles, len(ys))).astype(int)
    ys, xs = ys[chosen], xs[chosen]

    # Unit vectors across the lines: (cos, sin) is the direction of the larger second derivative,
    # on a ridge the one along it.
    smooth = np.pad(gaussian(mask, 2.0), 2, mode="edge")

    def at(down: int, right: int) -> np.ndarray:
        return smooth[ys + 2 + down, xs + 2 + right]

    mixed = at(1, 1) + at(-1, -1) - at(1, -1) - at(-1, 1)
    difference = at(0, 2) + at(0, -2) - at(2, 0) - at(-2, 0)
    angle = 0.5 * np.arctan2(2 * mixed, difference)[:, None, None]
    ny, nx = np.cos(angle), -np.sin(angle)

    # The image across each line, averaged over 4 px to both sides along it; mirrored at the rim. A
    # background that rises by as much as the line is deep would pass for a wide line.
    step, reach = 0.5, 24  # px
    ys, xs = (each[:, None, None].astype(np.float32) for each in (ys, xs))
    across = np.arange(-reach, reach + step / 2, step, dtype=np.float32)[:, None]
    along = np.arange(-4, 5, dtype=np.float32)
    rows = ys + across * ny + along * nx
    columns = xs + across * nx - along * ny
    detail = without_ground(np.asarray(image, np.float32))
    profiles = _interpolate(detail, rows, columns).mean(axis=-1)
    profiles -= np.median(profiles, axis=1, keepdims=True)

    # The greatest contrast within 3 px of the centre line, where it is clear enough.
    middle, near = profiles.shape[1] // 2, round(3 / step)
    noise = np.median(np.abs(np.diff(profiles, axis=1)), axis=1)
    window = profiles[:, middle - near : middle + near + 1]
    top = np.abs(window).argmax(axis=1)
    contrast = window[np.arange(len(profiles)), top]
    clear = np.abs(contrast) > np.maximum(4 * noise, 1e-12)
    if clear.sum() < fewest // 2:
        return None
    share, peak = profiles[clear] / contrast[clear, None], top[clear] + middle - near

    def half_width(share: np.ndarray, peak: np.ndarray) -> np.ndarray:
        """px from each peak to where its profile first falls to half, to the right."""
        each, n = np.arange(len(share)), share.shape[1]
        below = (share < 0.5) & (np.arange(n) > peak[:, None])
        first = np.where(below.any(axis=1), below.argmax(axis=1), n - 1)
        high, low = share[each, first - 1], share[each, first]
        between = np.clip((high - 0.5) / np.maximum(high - low, 1e-6), 0, 1)
        return (first - 1 + between - peak) * step

    mirrored = share[:, ::-1], share.shape[1] - 1 - peak
    return float(np.median(half_width(share, peak) + half_width(*mirrored)))


def _interpolate(image: np.ndarray, rows: np.ndarray, columns: np.ndarray) -> np.ndarray:
    """Return the values of an image that is mirrored at its rim; SciPy takes five times as long."""
    import torch
    from torch.nn.functional import grid_sample

    height, width = image.shape
    grid = np.stack([(2 * columns + 1) / width - 1, (2 * rows + 1) / height - 1], axis=-1)
    at = torch.from_numpy(grid.reshape(1, len(rows), -1, 2))
    values = grid_sample(torch.from_numpy(image)[None, None], at, "bilinear", "reflection", False)
    return values.numpy().reshape(rows.shape)
