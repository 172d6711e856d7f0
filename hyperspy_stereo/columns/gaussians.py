"""The search for the columns of an annular dark-field image, which are fitted as Gaussians."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial

import numpy as np
from scipy import fft
from scipy import ndimage as ndi
from scipy.signal.windows import tukey
from scipy.spatial import cKDTree

from hyperspy_stereo.columns.dark_field.gaussian_fit import FittedColumns, fit_gaussians, painted
from hyperspy_stereo.columns.dark_field.weak_columns import edge_sites, sublattice_sites
from hyperspy_stereo.image.peaks import far_from_earlier, find_peaks


@dataclass(frozen=True)
class FitSettings:
    """How columns are searched and fitted; lengths as fractions of the lattice's spacing."""

    blur: float = 0.16  # before peaks are searched
    separation: float = 0.6  # least distance of two columns
    first_width: float = 0.2  # of the Gaussians, before they are fitted
    reach: float = 3.5  # widths up to which a Gaussian is subtracted in the search
    clear: float = 3.5  # standard deviations that the height of a column needs among others
    clear_alone: float = 5.5  # the same of a single atom or column on the support
    faint: float = 0.06  # least height, as a fraction of the median one
    least_counted: float = 0.05  # brightness, of the largest, whose noise every pixel has at least
    rounds: int = 2  # searches in the residual
    steps: int = 8  # of each fit
    knots: float = 2.2  # distance between the knots of the background
    position_prior: float = 0.08  # by which one fit may move a column that noise hides


SETTINGS = FitSettings()


def lattice_spacing(image: np.ndarray, largest: float) -> float | None:
    """Spacing (px) of the strongest lattice planes up to `largest`; None without a lattice."""
    shape = image.shape
    window = np.outer(tukey(shape[0], 0.5), tukey(shape[1], 0.5))
    level = (image * window).sum() / window.sum()
    power = np.abs(fft.fft2((image - level) * window)) ** 2
    rows, columns = (fft.fftfreq(n) for n in shape)
    frequency = np.hypot(rows[:, None], columns)
    power = ndi.gaussian_filter(power, 0.7, mode="wrap")
    ring = np.round(frequency * min(shape)).astype(int)
    typical = ndi.median(power, ring, np.arange(ring.max() + 1))
    contrast = power / np.maximum(ndi.median_filter(typical, 5)[ring], 1e-30)
    by_chance = 2.5 + 0.55 * np.log(image.size)  # above the highest contrast of white noise
    # The outline of a particle is strong at low frequencies, but has no peak of its own there.
    is_peak = (power == ndi.maximum_filter(power, 5, mode="wrap")) & (contrast > by_chance)
    is_peak &= (frequency > 1 / largest) & (frequency < 0.45)
    if not is_peak.any():
        return None
    is_peak &= contrast > np.sqrt(contrast[is_peak].max())
    return float(1 / frequency[is_peak][power[is_peak].argmax()])


def fit_columns(
    image: np.ndarray, spacing: float, settings: FitSettings = SETTINGS
) -> FittedColumns:
    """Find the columns of an annular dark-field image and fit all of them at once.

    Parameters
    ----------
    image : (H, W) array
        Columns are bright.
    spacing : float
        Distance of the lattice planes in px, from `lattice_spacing`.
    settings : FitSettings, optional
        How to search.

    Notes
    -----
    All columns share one width (A. De Backer et al., Ultramicroscopy 171 (2016) 104). The
    background is a spline, which takes up the diffuse glow of thick or embedded particles.

    Examples
    --------
    >>> y, x = np.mgrid[:40, :40]
    >>> image = np.exp(-((x - 12.3) ** 2 + (y - 20) ** 2) / 18)
    >>> fit_columns(image + 0.1, spacing=12).places.round(2)
    array([[12.3, 20. ]])
    """
    image = np.asarray(image, float)
    variance = noise_variance(image, spacing, settings)
    separation = settings.separation * spacing

    smooth = ndi.gaussian_filter(image, settings.blur * spacing)
    background = ndi.gaussian_filter(ndi.grey_opening(smooth, int(1.5 * spacing)), spacing / 2)
    detail = smooth - ndi.gaussian_filter(smooth, spacing / 2)
    peaks = _peaks(detail, separation, 0.2 * np.percentile(detail, 99.5))
    height = (smooth - background)[peaks[:, 1], peaks[:, 0]]
    columns = FittedColumns.none(settings.first_width * spacing, background).extended(peaks, height)
    columns = _significant(refit(image, variance, columns, spacing, settings), spacing, settings)
    maxima = cKDTree(_peaks(detail, separation, -np.inf))
    for _ in range(settings.rounds):
        if len(columns.places) == 0:
            return columns
        heights = residual_heights(image, columns, settings)
        noise = _height_noise(columns, variance, heights)
        candidates = _peaks(heights / noise, separation, 0.8 * settings.clear)
        height = heights[candidates[:, 1], candidates[:, 0]]
        tree = cKDTree(columns.places)
        distance = tree.query(candidates)[0]
        # A bump between columns is their misfit, unless the image itself has a maximum there.
        is_between = distance < 0.8 * np.median(tree.query(columns.places, k=2)[0][:, 1])
        is_maximum = maxima.query(candidates)[0] < columns.width
        is_new = (distance > separation) & (is_maximum | ~is_between)
        is_new &= height > 0.5 * settings.faint * np.median(columns.height)
        extended = columns.extended(candidates[is_new], height[is_new])
        columns = _significant(
            refit(image, variance, extended, spacing, settings), spacing, settings
        )
        if not is_new.any():
            break
    if len(columns.places) == 0:
        return columns

    # Where the lattice says that a column may be, far less evidence is needed.
    sharp = ndi.gaussian_filter(image, 0.7 * columns.width)
    for find_sites in (partial(sublattice_sites, sharp), edge_sites):
        heights = residual_heights(image, columns, settings)
        noise = _height_noise(columns, variance, heights)
        sites, height = find_sites(columns, heights, noise, separation, settings.faint)
        if len(sites):
            columns = refit(image, variance, columns.extended(sites, height), spacing, settings)
    columns = columns.take(_is_inside(columns) & (columns.height > 0))
    return columns.take(far_from_earlier(columns.places, 0.8 * separation))


def refit(
    image: np.ndarray,
    variance: np.ndarray,
    columns: FittedColumns,
    spacing: float,
    settings: FitSettings = SETTINGS,
) -> FittedColumns:
    """Fit given columns on a spline background, with errors that contain the texture left over."""
    knots, prior = settings.knots * spacing, settings.position_prior * spacing
    fitted = fit_gaussians(image, variance, columns, knots, prior, settings.steps)
    if len(fitted.places) == 0:
        return fitted
    excess = _excess_noise(fitted, variance, residual_heights(image, fitted, settings))
    excess = ndi.map_coordinates(excess, fitted.places.T[::-1], order=0, mode="nearest")
    sigma = excess[:, None] * fitted.sigma
    return replace(fitted, sigma=sigma, height_sigma=excess * fitted.height_sigma)


def residual_heights(
    image: np.ndarray, columns: FittedColumns, settings: FitSettings = SETTINGS
) -> np.ndarray:
    """Return for each pixel the height of the further column that would fit the residual there."""
    residual = image - painted(columns, image.shape, settings.reach)
    return 2 * ndi.gaussian_filter(residual, columns.width)


def noise_variance(
    image: np.ndarray, spacing: float, settings: FitSettings = SETTINGS
) -> np.ndarray:
    """Return the variance of each pixel: a constant, and counting noise that grows with it."""
    kernel = np.array([[1, -2, 1], [-2, 4, -2], [1, -2, 1]]) / 6
    roughness = (ndi.convolve(image, kernel) ** 2).ravel()
    smooth = ndi.gaussian_filter(image, max(0.15 * spacing, 1.0))
    smooth -= np.percentile(smooth, 1)  # the detector's offset adds no noise
    parts = np.array_split(np.argsort(smooth.ravel()), 12)
    level = np.array([smooth.ravel()[part].mean() for part in parts])
    variance = np.array([roughness[part].mean() for part in parts])
    slope = max(float(np.cov(level, variance)[0, 1] / max(level.var(ddof=1), 1e-300)), 0.0)
    # Where hardly an electron arrives, its absence must not outweigh all columns.
    floor = max(variance.min(), settings.least_counted * slope * np.ptp(smooth))
    return max(floor, (1e-4 * np.ptp(image)) ** 2, 1e-300) + slope * np.maximum(smooth, 0)


def _peaks(image: np.ndarray, separation: float, threshold: float) -> np.ndarray:
    """Return x and y (N, 2) of the maxima that are `separation` px from all higher ones."""
    peaks = find_peaks(image, max(int(separation / 2), 1), threshold)[:, ::-1]
    return peaks[far_from_earlier(peaks, separation)]


def white_height_noise(width: float, variance: np.ndarray) -> np.ndarray:
    """Return the standard deviation of `residual_heights` if pixels are independent."""
    return np.sqrt(ndi.gaussian_filter(variance, width / np.sqrt(2)) / np.pi) / width


def _excess_noise(columns: FittedColumns, variance: np.ndarray, heights: np.ndarray) -> np.ndarray:
    """Return how far the residual around each pixel exceeds white noise, at a column's size."""
    relative = heights / white_height_noise(columns.width, variance)
    # Columns that are still missing raise only the upper tail.
    power = ndi.gaussian_filter(2 * np.minimum(relative, 0) ** 2, 7 * columns.width)
    remaining = 0.85  # of white noise at this size, the fit leaves about so much
    return np.maximum(np.sqrt(power) / remaining, 1.0)


def _height_noise(columns: FittedColumns, variance: np.ndarray, heights: np.ndarray) -> np.ndarray:
    excess = _excess_noise(columns, variance, heights)
    return excess * white_height_noise(columns.width, variance)


def _is_inside(columns: FittedColumns) -> np.ndarray:
    size = np.array(columns.background.shape[::-1])
    return ((columns.places > -0.5) & (columns.places < size - 0.5)).all(axis=1)


def _significant(columns: FittedColumns, spacing: float, settings: FitSettings) -> FittedColumns:
    """Drop columns that are too faint, outside the image, or duplicates."""
    keep = _is_inside(columns) & (columns.height > settings.clear * columns.height_sigma)
    if keep.any():
        # Weighted, since faint bumps of a support may outnumber the columns.
        heights = columns.height[keep]
        typical = np.quantile(heights, 0.5, weights=heights, method="inverted_cdf")
        keep &= columns.height > settings.faint * typical
        is_clear = keep & (columns.height > settings.clear_alone * columns.height_sigma)
        tree = cKDTree(columns.places[keep])
        n_near = tree.query_ball_point(columns.places, 1.6 * spacing, return_length=True)
        keep &= is_clear | (n_near > 2)
    order = np.argsort(-columns.height)
    order = order[keep[order]]
    keep[order] = far_from_earlier(columns.places[order], settings.separation * spacing)
    return columns.take(keep)
