"""Background removal: a local mean under lines, and medians of tiles under particles."""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray
from scipy import ndimage as ndi


def high_pass(image: np.ndarray, sigma: float) -> np.ndarray:
    """Subtract a Gaussian blur of `sigma` px from an image."""
    return image - ndi.gaussian_filter(image, sigma, mode="nearest")


def without_ground(image: np.ndarray) -> np.ndarray:
    """A fast approximation of `high_pass` at 24 px, four times the width of a line."""
    background = image
    for _ in range(3):  # three running means are nearly a Gaussian
        background = ndi.uniform_filter(background, 49, mode="nearest")
    return image - background


def flattened(
    image: NDArray, tile: int, factor: int = 1, steps: bool = True
) -> NDArray[np.float32]:
    """Subtract the interpolated medians of tiles (px); with `steps`, follow edges of a film."""
    values = np.ascontiguousarray(image, dtype=np.float32)
    # It takes three tiles per side to show a slope.
    tile = int(max(4, min(tile, values.shape[0] // 3, values.shape[1] // 3)))
    number = [max(n // tile, 1) for n in values.shape]
    sides = [n // m for n, m in zip(values.shape, number, strict=True)]
    # 9 x 9 samples give the median of a tile. Each is the mean of `factor` x `factor` pixels,
    # because the median of a few counted electrons would be a whole number.
    ys, xs = (
        np.add.outer(n * np.arange(m), np.unique(np.linspace(0, n - factor, 9).round().astype(int)))
        for n, m in zip(sides, number, strict=True)
    )
    samples = np.zeros((number[0], number[1], ys.shape[1], xs.shape[1]), np.float32)
    for i, k in np.ndindex(factor, factor):
        samples += values[ys[:, None, :, None] + i, xs[None, :, None, :] + k]
    coarse = np.median(samples.reshape(*number, -1), axis=2) / factor**2
    # On a slope the median of neighbours is biased at the borders, so the slope is removed first.
    slope = [np.median(np.diff(coarse, axis=a)) if number[a] > 1 else 0.0 for a in (0, 1)]
    plane = np.add.outer(slope[0] * np.arange(number[0]), slope[1] * np.arange(number[1]))
    even = coarse - plane
    smooth = ndi.median_filter(even, 3, mode="nearest")
    down, along = (_between_tiles(*size) for size in zip(values.shape, sides, number, strict=True))
    flat = down @ -(smooth + plane).astype(np.float32) @ along.T
    flat += values
    if steps and min(number) > 1:
        typical = np.median([np.median(np.abs(np.diff(even, axis=axis))) for axis in (0, 1)])
        steep = np.zeros(number, dtype=bool)
        # An edge is six times the typical difference between tiles. That difference is 0 where
        # counts are so low that nearly all medians are equal.
        steep[1:] |= (np.abs(np.diff(smooth, axis=0)) > 6 * typical) & (typical > 0)
        steep[:, 1:] |= (np.abs(np.diff(smooth, axis=1)) > 6 * typical) & (typical > 0)
        if steep.any():
            _follow_steps(flat, values, ndi.binary_dilation(steep, np.ones((3, 3))), min(sides))
    return flat


def _between_tiles(pixels: int, side: int, tiles: int) -> NDArray[np.float32]:
    """(pixels, tiles) weights of linear interpolation, extrapolated beyond the outer centres."""
    weights = np.ones((pixels, tiles), np.float32)
    if tiles > 1:
        at = (np.arange(pixels) - (side - 1) / 2) / side
        before = np.clip(np.floor(at), 0, tiles - 2).astype(int)
        weights[:] = 0
        weights[np.arange(pixels), before] = 1 - (at - before)
        weights[np.arange(pixels), before + 1] = at - before
    return weights


def _follow_steps(
    flat: NDArray[np.float32], values: NDArray[np.float32], steep: NDArray[np.bool_], tile: int
) -> None:
    """In steep tiles, subtract the median of a disc around each pixel: it preserves edges."""
    rows, columns = (np.arange(n) * m // n for n, m in zip(flat.shape, steep.shape, strict=True))
    y, x = np.nonzero(steep[np.ix_(rows, columns)])
    # About a hundred samples, symmetric within a disc as wide as a tile.
    spread = np.linspace(-tile / 2, tile / 2, 11).round().astype(int)
    down, along = (a.ravel() for a in np.meshgrid(spread, spread, indexing="ij"))
    inside = np.hypot(down, along) <= tile / 2
    half = int(spread[-1])
    # Local means, so that medians of low counts can lie between whole numbers.
    soft = np.pad(ndi.uniform_filter(values, 3), half, mode="symmetric")
    background, offsets = values - flat, ((down + half) * soft.shape[1] + along + half)[inside]
    for part in np.array_split(np.arange(len(y)), len(y) // 2000 + 1):
        samples = soft.take((y[part] * soft.shape[1] + x[part])[:, None] + offsets)
        # Their number is odd, and sorting is several times faster than np.median.
        background[y[part], x[part]] = np.sort(samples)[:, len(offsets) // 2]
    rest = (values - background)[y, x]
    # A curved edge is located only to a pixel or so; the resulting residual is not a particle.
    uncertain = ndi.gaussian_gradient_magnitude(background, 1.5)[y, x]
    flat[y, x] = np.sign(rest) * np.maximum(np.abs(rest) - uncertain, 0)
