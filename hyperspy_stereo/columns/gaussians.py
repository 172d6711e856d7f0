"""All columns of an annular dark-field image as Gaussians, fitted together."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np
from scipy import fft, sparse
from scipy import ndimage as ndi
from scipy.sparse.linalg import SuperLU, splu
from scipy.spatial import cKDTree
from scipy.special import ndtr
from skimage.transform import downscale_local_mean

from hyperspy_stereo.columns.found import FoundColumns
from hyperspy_stereo.image.peaks import far_from_earlier, find_peaks


@dataclass(frozen=True, eq=False)
class FittedColumns:
    """Columns of an image; lengths in px, the centre of the first pixel is at 0."""

    places: np.ndarray  # (N, 2) x and y
    sigma: np.ndarray  # (N, 2) their standard deviations
    height: np.ndarray  # (N,) of the Gaussians, above the background
    height_sigma: np.ndarray
    width: float  # standard deviation of all Gaussians
    ground: float  # the background: what the image shows between columns

    @property
    def volume(self) -> np.ndarray:
        """(N,) integral of each column."""
        return 2 * np.pi * self.width**2 * self.height


@dataclass(frozen=True)
class FitSettings:
    """How columns are searched and fitted; lengths as shares of the lattice's spacing."""

    blur: float = 0.16  # before peaks are searched
    separation: float = 0.6  # least distance of two columns
    first_width: float = 0.2  # of the Gaussians, before they are fitted
    reach: float = 3.5  # widths at which a Gaussian ends
    clear: float = 2.5  # standard deviations that a column's height needs
    faint: float = 0.05  # least height, as a share of the typical one
    least_counted: float = 0.05  # brightness, of the largest, whose noise every pixel has at least
    rounds: int = 3  # searches in what the fit has left over
    steps: int = 8  # of each fit


SETTINGS = FitSettings()
TILE_PX = 384  # the equations of all columns at once grow faster than the image
TILE_MARGIN_WIDTHS = 10


def lattice_spacing(image: np.ndarray, largest: float) -> float | None:
    """Spacing (px) of the strongest lattice planes up to `largest`; None without a lattice."""
    shape = image.shape
    window = np.outer(np.hanning(shape[0]), np.hanning(shape[1]))
    level = (image * window).sum() / window.sum()
    power = np.abs(fft.fft2((image - level) * window)) ** 2
    rows, columns = (fft.fftfreq(n) for n in shape)
    frequency = np.hypot(rows[:, None], columns)
    power = ndi.gaussian_filter(power, 0.7, mode="wrap")
    ring = np.round(frequency * min(shape)).astype(int)
    # against the usual power at this distance from the middle
    typical = ndi.median(power, ring, np.arange(ring.max() + 1))
    contrast = power / np.maximum(ndi.median_filter(typical, 5)[ring], 1e-30)
    searched = (frequency > 1 / largest) & (frequency < 0.45)
    best = np.argmax(np.where(searched, power * (contrast > 12), 0))
    if contrast.ravel()[best] <= 12 or not searched.ravel()[best]:
        return None
    return float(1 / frequency.ravel()[best])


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
    All columns share width and background: A. De Backer et al., Ultramicroscopy 171 (2016) 104.

    Examples
    --------
    >>> y, x = np.mgrid[:40, :40]
    >>> image = np.exp(-((x - 12.3) ** 2 + (y - 20) ** 2) / 18)
    >>> fit_columns(image + 0.1, spacing=12).places.round(2)
    array([[12.3, 20. ]])
    """
    image = np.asarray(image, float)
    noise = _noise(image)
    separation = max(int(settings.separation * spacing), 1)
    smooth = ndi.gaussian_filter(image, settings.blur * spacing)
    ground = float(np.percentile(smooth, 5))
    least = settings.faint * (np.percentile(smooth, 99) - ground)
    peaks = find_peaks(smooth, separation, ground + least)
    places, width = peaks[:, ::-1].astype(float), settings.first_width * spacing
    height = smooth[peaks[:, 0], peaks[:, 1]] - ground
    fitted = _fit_in_tiles(image, places, height, width, ground, noise, settings)
    for _ in range(settings.rounds):
        fitted = _trusted(fitted, spacing, settings, image.shape)
        rest = image - painted(fitted, image.shape, settings.reach)
        rest = ndi.gaussian_filter(rest, fitted.width / 2)
        usual = float(np.median(fitted.height)) if len(fitted.height) else least
        # what noise leaves after this blur
        quiet = np.sqrt(noise[0]) / (np.sqrt(np.pi) * fitted.width)
        level = max(settings.faint * usual, 2 * quiet)
        found = find_peaks(rest, separation, level)
        if len(fitted.places) and len(found):
            gap, _ = cKDTree(fitted.places).query(found[:, ::-1])
            found = found[gap > settings.separation * spacing]
        if not len(found):
            break
        places = np.vstack([fitted.places, found[:, ::-1]])
        height = np.concatenate([fitted.height, rest[found[:, 0], found[:, 1]]])
        fitted = _fit_in_tiles(image, places, height, fitted.width, fitted.ground, noise, settings)
    return _trusted(fitted, spacing, settings, image.shape)


def painted(columns: FittedColumns, shape: tuple[int, int], reach: float) -> np.ndarray:
    """The image that the fitted Gaussians and their background make."""
    image = np.full(shape, columns.ground)
    for (x, y), height in zip(columns.places, columns.height, strict=True):
        rows, across = _window(x, y, columns.width * reach, shape)
        down = np.exp(-((rows - y) ** 2) / (2 * columns.width**2))
        along = np.exp(-((across - x) ** 2) / (2 * columns.width**2))
        image[np.ix_(rows, across)] += height * np.outer(down, along)
    return image


def _window(x: float, y: float, reach: float, shape: tuple[int, int]) -> list[np.ndarray]:
    """Rows and columns around a position, at least one of each."""
    found = []
    for place, size in ((y, shape[0]), (x, shape[1])):
        first = min(max(int(place - reach), 0), size - 1)
        last = max(min(int(place + reach), size - 1), first)
        found.append(np.arange(first, last + 1))
    return found


def _fit_in_tiles(
    image: np.ndarray,
    places: np.ndarray,
    height: np.ndarray,
    width: float,
    ground: float,
    noise: tuple[float, float],
    settings: FitSettings,
) -> FittedColumns:
    """Fit a large image tile by tile, with the width and background of the fullest tile."""
    if max(image.shape) <= 1.5 * TILE_PX or len(places) == 0:
        return _fit(image, places, height, width, ground, noise, settings)
    tiles = (np.clip(places, 0, None) // TILE_PX).astype(int)
    corners, counts = np.unique(tiles, axis=0, return_counts=True)
    margin = int(TILE_MARGIN_WIDTHS * width)
    positions, sigma = places.copy(), np.zeros_like(places)
    heights, height_sigma = np.zeros((2, len(places)))
    for number, tile in enumerate(corners[np.argsort(-counts, kind="stable")]):
        start, stop = np.maximum(tile * TILE_PX - margin, 0), (tile + 1) * TILE_PX + margin
        in_tile = (tiles == tile).all(axis=1)
        near = in_tile | ((places > start - width) & (places < stop + width)).all(axis=1)
        part = image[start[1] : stop[1], start[0] : stop[0]]
        if part.size == 0:  # columns that have strayed far beyond the image
            continue
        start_values = places[near] - start, height[near], width, ground
        fitted = _fit(part, *start_values, noise, settings, shared_is_known=number > 0)
        width, ground = fitted.width, fitted.ground
        kept = in_tile[near]
        positions[in_tile], sigma[in_tile] = fitted.places[kept] + start, fitted.sigma[kept]
        heights[in_tile], height_sigma[in_tile] = fitted.height[kept], fitted.height_sigma[kept]
    return FittedColumns(positions, sigma, heights, height_sigma, width, ground)


def _fit(
    image: np.ndarray,
    places: np.ndarray,
    height: np.ndarray,
    width: float,
    ground: float,
    noise: tuple[float, float],
    settings: FitSettings,
    shared_is_known: bool = False,
) -> FittedColumns:
    """Gauss-Newton steps for positions, heights, the common width and the background."""
    values = np.concatenate([places[:, 0], places[:, 1], height, [width, ground]])
    number, size, damping = len(places), image.size, 1e-3
    last, gradient = np.inf, np.zeros(len(values))
    best, normal = values, sparse.identity(len(values), format="csc")
    for _ in range(settings.steps):
        x, y, a = values[: 3 * number].reshape(3, number)
        s, level = values[-2:]
        model = np.full(image.shape, level)
        at, slopes = [], []
        by_width = np.zeros(image.shape)
        for k in range(number):
            rows, across = _window(x[k], y[k], settings.reach * s, image.shape)
            dy, dx = (rows - y[k])[:, None] / s, (across - x[k])[None] / s
            shape = np.exp(-(dx**2 + dy**2) / 2)
            part = slice(rows[0], rows[-1] + 1), slice(across[0], across[-1] + 1)
            model[part] += a[k] * shape
            by_width[part] += a[k] * shape * (dx**2 + dy**2) / s
            at.append((rows[:, None] * image.shape[1] + across).ravel())
            by_position = a[k] * shape * dx / s, a[k] * shape * dy / s
            slopes.append(np.reshape([*by_position, shape], (3, -1)))
        weight = 1 / (noise[0] + noise[1] * np.maximum(model, 0)).ravel()
        rest = (image - model).ravel()
        cost = float(weight @ rest**2)
        if cost > last:
            damping *= 10
            values = best + _damped_step(normal, gradient, damping)
            continue
        done = last - cost < 1e-4 * cost
        last, best, damping = cost, values, damping / 5
        at = 3 * at + 2 * [np.arange(size)]
        pixels, ends = np.concatenate(at, dtype=np.int32), np.cumsum([0, *map(len, at)])
        own = [slope[by] for by in range(3) for slope in slopes]
        root = np.sqrt(weight)
        entries = np.concatenate([*own, by_width.ravel(), np.ones(size)]) * root[pixels]
        if shared_is_known:
            entries[-2 * size :] = 0
        weighted = sparse.csc_matrix((entries, pixels, ends), shape=(size, len(values)))
        normal = (weighted.T @ weighted).tocsc()
        gradient = weighted.T @ (root * rest)
        if done:
            break
        values = best + _damped_step(normal, gradient, damping)
    # where columns are: the noise of what is dark is only bounded from above
    bright = (model - level > settings.least_counted * np.ptp(model)).ravel()
    scale = float((weight * rest**2)[bright].mean()) if bright.any() else 1.0
    sigma = np.sqrt(np.maximum(_inverse_diagonal(normal), 0) * max(scale, 1e-30))
    x, y, a = best[: 3 * number].reshape(3, number)
    sx, sy, sa = sigma[: 3 * number].reshape(3, number)
    return FittedColumns(
        np.column_stack([x, y]), np.column_stack([sx, sy]), a, sa, float(best[-2]), float(best[-1])
    )


def _damped_step(normal: sparse.csc_matrix, gradient: np.ndarray, damping: float) -> np.ndarray:
    diagonal = sparse.diags(normal.diagonal() * damping + 1e-12)
    return _factorised(normal + diagonal).solve(gradient)


def _factorised(normal: sparse.spmatrix) -> SuperLU:
    """The matrix is positive definite: pivoting would only fill it."""
    options = {"SymmetricMode": True}
    return splu(normal.tocsc(), "MMD_AT_PLUS_A", diag_pivot_thresh=0.0, options=options)


def _inverse_diagonal(normal: sparse.csc_matrix) -> np.ndarray:
    """Variances; the whole inverse would take long, and they all grow alike by what overlaps."""
    size = normal.shape[0]
    alone = 1 / np.maximum(normal.diagonal(), 1e-30)
    tried = np.linspace(0, size - 3, min(60, size - 2)).astype(int)
    units = np.zeros((size, len(tried)))
    units[tried, np.arange(len(tried))] = 1
    together = _factorised(normal + sparse.diags(1e-9 * normal.diagonal() + 1e-12))
    found = together.solve(units)[tried, np.arange(len(tried))]
    return alone * max(float(np.median(found / alone[tried])), 1.0)


def _trusted(
    fitted: FittedColumns, spacing: float, settings: FitSettings, shape: tuple[int, int]
) -> FittedColumns:
    """Without columns that are too faint, outside the image, or duplicates."""
    x, y = fitted.places.T
    usual = np.median(fitted.height) if len(fitted.height) else 0.0
    keep = fitted.height > np.maximum(settings.clear * fitted.height_sigma, settings.faint * usual)
    keep &= (x > -0.5) & (y > -0.5) & (x < shape[1] - 0.5) & (y < shape[0] - 0.5)
    order = np.argsort(-fitted.height)
    order = order[keep[order]]
    keep[order] = far_from_earlier(fitted.places[order], settings.separation * spacing)
    per_column = ("places", "sigma", "height", "height_sigma")
    return replace(fitted, **{name: getattr(fitted, name)[keep] for name in per_column})


def _noise(image: np.ndarray) -> tuple[float, float]:
    """Variance of a pixel at zero, and how it grows with the image's value."""
    kernel = np.array([[1, -2, 1], [-2, 4, -2], [1, -2, 1]]) / 6
    rough = ndi.convolve(image, kernel) ** 2
    smooth = ndi.gaussian_filter(image, 2)
    order = np.argsort(smooth.ravel())
    parts = np.array_split(order, 12)
    level = np.array([smooth.ravel()[part].mean() for part in parts])
    variance = np.array([rough.ravel()[part].mean() for part in parts])
    slope = max(float(np.polyfit(level, variance, 1)[0]), 0.0)
    # where hardly an electron arrives, its absence must not outweigh all columns
    faint = SETTINGS.least_counted * slope * float(np.ptp(smooth))
    return max(float(variance.min()), faint, 1e-30), slope


def find_by_fit(image: np.ndarray, pixel: float) -> FoundColumns:
    """Columns of an annular dark-field image, in Angstrom; `pixel` is in Angstrom."""
    spacing = lattice_spacing(image, largest=10 / pixel)
    if spacing is None:
        raise ValueError(
            "no lattice is visible in this image: it takes several columns in a row, and "
            "calibrated pixels of half an Angstrom or less. An average of frames may show one."
        )
    # a dozen pixels from plane to plane show all that more of them would
    binning = max(int(spacing / 11), 1)
    rows, columns = (n // binning * binning for n in image.shape)
    fitted = fit_columns(downscale_local_mean(image[:rows, :columns], binning), spacing / binning)
    pixel *= binning
    part = 2 * np.pi * fitted.width**2 * pixel**2
    clear = fitted.height / np.maximum(fitted.height_sigma, 1e-30)
    return FoundColumns(
        (fitted.places + 0.5) * pixel,
        fitted.sigma * pixel,
        # of a Gaussian's height above nothing
        ndtr(clear - SETTINGS.clear / 2),
        fitted.height * part,
        fitted.height_sigma * part,
        np.zeros(len(fitted.height), int),
    )
