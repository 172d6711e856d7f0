"""How clearly the views show a line that was drawn by hand."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy import ndimage
from scipy.special import expit
from scipy.stats import median_abs_deviation

from hyperspy_stereo.geometry.polyline import tangents

HALF_WIDTH_PX = 40  # of the strip along the line, whose margins show the noise
BLOCK_PX = 8  # stretches of this length count as independent
LINE_SIGMAS_PX = (1.5, 3.0, 6.0)
# A path that follows the strongest ridge of pure noise reaches about this many sigma.
CHANCE_SIGNIFICANCE = 4.0


def drawn_confidence(images: np.ndarray, paths: Sequence[np.ndarray]) -> float:
    """Return the probability that a line is there, from its paths (n, 2) in images (V, H, W).

    Both halves of the views must show it: the first was searched for it, and a line without a
    counterpart has no depth.
    """
    significance = np.array([_significance(*view) for view in zip(images, paths, strict=True)])
    halves = np.array_split(significance, 2)
    # Noise alone adds about 1 to each square.
    combined = [np.sqrt(max(np.sum(half**2) - 2 * (len(half) - 1), 0)) for half in halves]
    return float(expit(2 * (min(combined) - CHANCE_SIGNIFICANCE)))


def _significance(image: np.ndarray, path: np.ndarray) -> float:
    """Return the contrast of a ridge or trough along a path over its error, at the best width."""
    normal = tangents(path)[:, ::-1] * (-1, 1)
    across = np.arange(-HALF_WIDTH_PX, HALF_WIDTH_PX + 1)
    positions = path[:, None] + across[:, None] * normal[:, None]
    filled = np.where(np.isfinite(image), image, np.nanmedian(image)).astype(float)
    strip = ndimage.map_coordinates(filled, positions.T[::-1], order=1, mode="mirror").T
    n_blocks = max(len(path) // BLOCK_PX, 1)
    blocks = np.array([block.mean(axis=0) for block in np.array_split(strip, n_blocks)])
    best = 0.0
    for sigma in LINE_SIGMAS_PX:
        ridge = ndimage.gaussian_filter1d(blocks, sigma, order=2)
        noise = median_abs_deviation(ridge, axis=None, scale="normal") / np.sqrt(n_blocks)
        contrast = np.abs(ridge.mean(axis=0))[np.abs(across) <= 1].max()
        best = max(best, contrast / max(noise, 1e-9 * np.ptp(strip), 1e-30))
    return best
