"""Position and height of a peak of g(r), with their errors."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

import numpy as np
from scipy import ndimage, optimize, special

POOLED_BINS = 1, 2, 4, 8
MAX_FALSE_ALARM = 1e-4  # probability for each of some hundred pools of bins
MIN_POOLED_G = 1.5  # an unevenly filled slab gives less, over many bins


class Peak(NamedTuple):
    """A maximum of g(r): position and height with their 1-sigma."""

    position: float
    position_error: float
    height: float
    height_error: float


def fitted_peak(r: np.ndarray, g: np.ndarray, error: np.ndarray, top: int) -> Peak:
    """Maximum of a cubic through ln g, over the bins around `top` above half of the height.

    Corrected for the width of the bins, which flatten a peak. A peak of few bins is fitted by a
    Gaussian in ln g.

    Parameters
    ----------
    r, g, error : (n,) ndarray
        Centres of the bins, g and its 1-sigma.
    top : int
        The highest bin of the peak.

    Examples
    --------
    >>> r = np.arange(5.05, 7, 0.1)
    >>> g = np.exp(2 * np.exp(-((r - 6) ** 2) / 0.32))
    >>> round(fitted_peak(r, g, 0.01 * g, int(g.argmax())).position, 2)
    6.0
    """
    half = 1 + 0.5 * (g[top] - 1)
    first = last = top
    while first > 0 and g[first - 1] > half:
        first -= 1
    while last + 1 < len(g) and g[last + 1] > half:
        last += 1
    if last - first < 2:
        first, last = max(first - 1, 0), last + 1
    use = slice(first, last + 1)
    good = g[use] > 0
    x, y = r[use][good] - r[top], np.log(g[use][good])
    spread = (error[use] / np.maximum(g[use], 1e-12))[good]
    width = r[1] - r[0]
    if len(x) < 3:
        return Peak(float(r[top]), float(width / 2), float(g[top]), float(error[top]))
    if len(x) < 6:  # too few for a cubic
        return _bump(x, y, spread, float(r[top]), width)
    design = np.vander(x, 4, increasing=True) / spread[:, None]
    covariance = np.linalg.pinv(design.T @ design)
    best = covariance @ design.T @ (y / spread)
    for _ in range(3):
        # A bin shows the mean over its width, which at a peak is less than the central value.
        cubic = np.polynomial.Polynomial(best)
        lost = _in_bins(cubic, x, r[top], width) - cubic(x)
        best = covariance @ design.T @ ((y - lost) / spread)
    draws = np.random.default_rng(0).multivariate_normal(best, covariance, 300)
    fine = np.linspace(x[0], x[-1], 400)
    powers = np.vander(fine, 4, increasing=True)
    curve, drawn = powers @ best, draws @ powers.T
    where, heights = fine[drawn.argmax(axis=1)], np.exp(drawn.max(axis=1))
    position = float(r[top] + fine[curve.argmax()])
    return Peak(position, float(where.std()), float(np.exp(curve.max())), float(heights.std()))


def _in_bins(law: Callable, x: np.ndarray, origin: float, width: float) -> np.ndarray:
    """Logarithm of the mean of exp(law) over the shells of bins centred at origin + x."""
    at = x[:, None] + (np.arange(9) - 4) / 9 * width
    shells = (origin + at) ** 2
    return np.log((np.exp(law(at)) * shells).sum(axis=1) / shells.sum(axis=1))


def _bump(x: np.ndarray, y: np.ndarray, spread: np.ndarray, origin: float, width: float) -> Peak:
    """Peak of ln g = height exp(-(x - position)^2 / 2 size^2), averaged over each bin."""

    def misfit(p: np.ndarray) -> np.ndarray:
        def law(at: np.ndarray) -> np.ndarray:
            return p[1] * np.exp(-((at - p[0]) ** 2) / (2 * p[2] ** 2))

        return (_in_bins(law, x, origin, width) - y) / spread

    bounds = ([x[0], 0.0, 0.4 * width], [x[-1], 4 * y.max() + 1, 4 * np.ptp(x)])
    start = [0.0, y.max(), max(0.5 * np.ptp(x), width)]
    best = optimize.least_squares(misfit, start, bounds=bounds)
    error = np.sqrt(np.diag(np.linalg.pinv(best.jac.T @ best.jac)))
    position, height, _ = best.x.tolist()
    # No peak of a few bins is located better than to a fraction of a bin.
    uncertain = max(float(error[0]), 0.02 * width)
    return Peak(
        origin + position, uncertain, float(np.exp(height)), float(np.exp(height) * error[1])
    )


def find_first_excess(
    counts: np.ndarray, expected: np.ndarray, variance: np.ndarray
) -> slice | None:
    """Return the first run of bins that, pooled with neighbours, have more pairs than by chance."""
    is_in_excess = np.zeros(len(counts), bool)
    for n_bins in POOLED_BINS:
        if n_bins > len(counts):
            break
        window = np.ones(n_bins)
        found, by_chance, scatter = (
            np.convolve(each, window, "valid") for each in (counts, expected, variance)
        )
        # In clusters the pairs come in bunches, and only each bunch is an independent event.
        bunch = np.maximum(scatter / np.maximum(found, 1), 1)
        probability = special.gammainc(np.maximum(found / bunch, 1e-9), by_chance / bunch)
        is_significant = (probability < MAX_FALSE_ALARM) & (found > MIN_POOLED_G * by_chance)
        is_in_excess |= np.convolve(is_significant, window) > 0
    runs = ndimage.find_objects(ndimage.label(is_in_excess)[0])
    return runs[0][0] if runs else None


def locate_sparse_peak(
    r: np.ndarray, counts: np.ndarray, expected: np.ndarray, bins: slice
) -> Peak:
    """Return the maximum of a smoothed g(r) within some bins, each of which has only a few pairs.

    The smoothing follows Silverman's rule for those pairs, and resampling them gives the errors.
    """
    weights = np.maximum(counts[bins], 0)
    excess = np.maximum(weights / expected[bins] - 1, 0)
    centre = np.average(r[bins], weights=excess)
    std = np.sqrt(np.average((r[bins] - centre) ** 2, weights=excess))
    bin_width = r[1] - r[0]
    bandwidth = max(1.06 * std * weights.sum() ** -0.2, bin_width / 2)

    fine = np.linspace(r[bins][0], r[bins][-1], 200)
    kernel = np.exp(-0.5 * ((r[:, None] - fine) / bandwidth) ** 2)
    draws = np.random.default_rng(0).poisson(np.maximum(counts, 0), (300, len(r)))
    curve, *drawn = np.vstack([counts, draws]) @ kernel / (expected @ kernel)
    positions, heights = fine[np.argmax(drawn, axis=1)], np.max(drawn, axis=1)
    position_error = np.hypot(positions.std(), bin_width / np.sqrt(12))
    values = fine[curve.argmax()], position_error, curve.max(), heights.std()
    return Peak(*map(float, values))
