"""Peaks between the columns of an annular dark-field image."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage as ndi
from scipy.spatial import Delaunay, QhullError, cKDTree

from hyperspy_stereo.columns import gaussians
from hyperspy_stereo.columns.dark_field.finder import binned_for_fit, fit_at
from hyperspy_stereo.columns.dark_field.gaussian_fit import FittedColumns, painted
from hyperspy_stereo.image.peaks import find_peaks
from hyperspy_stereo.image.ridges import MAD

MIN_COLUMNS = 20
SIMILAR_COLUMNS = (10, 40)  # fewest and most, whose surroundings say what is normal for a column
SAME_OFFSET_SPACINGS = 0.15  # within which two pairs of columns are alike
MAX_EXTRA_FREQUENCY = 0.3  # of the offsets to a column's neighbours, relative to the median column
MIN_DISTANCE_WIDTHS = 2.0  # from a column; what is closer cannot be told from its shape
BORDER_WIDTHS = 3.0  # from the edge of the image, within which no peak is sought
BORDER_VARIANCE = 1e3  # by which the pixels there count less in the fit
MAX_GAP = 1.7  # side of a triangle of columns, over the median longest side, within the crystal
MIN_NOISE_FRACTION = 0.7  # of the noise of the pixels, which the fit leaves between columns
MIN_HEIGHT_FRACTION = 0.01  # of the median column; the model is not better than this at any dose
SPIKE_SIGNIFICANCE, JUMP_SIGNIFICANCE = 6.0, 5.0  # standard deviations
# The peaks of a jump lie anywhere in the gap between two rows of columns.
MIN_PEAKS_IN_ROW, SAME_ROW_SPACINGS = 3, 0.4
JUMP_SPACINGS = 1.5  # on either side of a jump of the scan, where the columns are distorted


@dataclass(frozen=True, eq=False)
class Interstitials:
    """Peaks between columns, the most significant first."""

    positions: np.ndarray  # (N, 2) x and y, Angstrom from the outer corner of the first pixel
    cross_section: np.ndarray  # (N,) as that of a column
    significance: np.ndarray  # (N,) standard deviations
    jumps: np.ndarray  # y in Angstrom at which the rows of the scan jump; nothing is sought there


def find_interstitials(
    image: np.ndarray, pixel: float, spacing: float, positions: np.ndarray, false_alarms: float
) -> Interstitials:
    """Find the peaks that remain when the columns are subtracted from an image.

    Columns are no Gaussians, so the residual has peaks in every cell. Only what exceeds the
    residual around similar columns counts, in units of the scatter among these.

    Parameters
    ----------
    image : (H, W) array
        Columns are bright.
    pixel, spacing : float
        Size of a pixel and spacing of the lattice planes, Angstrom.
    positions : (N, 2) array
        Detected columns, in Angstrom from the outer corner of the first pixel.
    false_alarms : float
        Number of peaks that noise alone may give, on average.
    """
    if len(positions) < MIN_COLUMNS:
        raise ValueError(
            f"there are {len(positions)} columns, and it takes {MIN_COLUMNS} to tell what is "
            "normal between them: give detect_columns() a larger part of the crystal."
        )
    image = _without_spikes(np.asarray(image, float), spacing / pixel)
    jumps = jumped_rows(image, spacing / pixel) * pixel
    image, binning = binned_for_fit(image, spacing / pixel)
    pixel *= binning
    spacing_px = spacing / pixel
    variance = gaussians.noise_variance(image, spacing_px)
    columns = fit_at(image, variance, positions / pixel - 0.5, spacing_px)
    # The detection takes a strong interstitial for a column.
    columns = columns.take(~_is_extra(columns, spacing_px))
    # Columns beyond the edge are not fitted, and their tails would bend the background.
    border = round(BORDER_WIDTHS * columns.width)
    is_inner = np.zeros(image.shape, bool)
    is_inner[border:-border, border:-border] = True
    variance_of_fit = np.where(is_inner, variance, BORDER_VARIANCE * variance)
    columns = gaussians.refit(image, variance_of_fit, columns, spacing_px)

    is_searched = is_inner & _between_columns(columns)
    for jump in jumps / pixel:
        is_searched[np.abs(np.arange(len(image)) + 0.5 - jump) < JUMP_SPACINGS * spacing_px] = False
    heights = gaussians.residual_heights(image, columns)
    white_noise = gaussians.white_height_noise(columns.width, variance)
    normal, scatter = _around_similar_columns(heights, columns, spacing_px)
    excess_noise = ndi.gaussian_filter(scatter / white_noise, 1.5 * columns.width)
    noise = white_noise * np.maximum(excess_noise, MIN_NOISE_FRACTION)
    heights -= normal
    significance = heights / noise
    # No atom makes a negative peak, so these show whether the noise was judged too low.
    negative = significance[is_searched & (significance < 0)]
    significance /= max(np.sqrt(np.sum(negative**2) / max(negative.size, 1)), 1.0)

    threshold = _threshold(is_searched.sum() / columns.width**2, false_alarms)
    y, x = find_peaks(heights, max(round(1.5 * columns.width), 1), 0.0).T
    keep = is_searched[y, x] & (significance[y, x] > threshold)
    keep &= heights[y, x] > MIN_HEIGHT_FRACTION * np.median(columns.height)
    order = np.flatnonzero(keep)[np.argsort(-significance[y, x][keep])]
    y, x = y[order], x[order]
    return Interstitials(
        (_vertices(heights, x, y) + 0.5) * pixel,
        heights[y, x] * columns.area * pixel**2,
        significance[y, x],
        jumps,
    )


def _without_spikes(image: np.ndarray, spacing: float) -> np.ndarray:
    """Subtract what single pixels have above the smooth image of their neighbours."""
    excess = ndi.convolve(image, np.outer([1, -2, 1], [1, -2, 1]) / 4, mode="mirror")
    size = np.abs(excess)
    noise = 1.5 * np.sqrt(gaussians.noise_variance(image, spacing))
    # The tops of narrow columns stand out a little too.
    limit = np.maximum(SPIKE_SIGNIFICANCE * noise, 2 * np.quantile(size, 0.98))
    is_spike = (size > limit) & (size == ndi.maximum_filter(size, 3))
    return image - excess * is_spike


def peaks_share_a_row(peaks: Interstitials, spacing: float) -> bool:
    """Whether most peaks lie along one row of the scan, as those of a fault of the scan do."""
    y = peaks.positions[:, 1]
    n_in_row = (np.abs(y - y[:, None]) < SAME_ROW_SPACINGS * spacing).sum(axis=1)
    return bool(n_in_row.max(initial=0) >= max(MIN_PEAKS_IN_ROW, len(y) / 2))


def jumped_rows(image: np.ndarray, spacing: float) -> np.ndarray:
    """Return the rows that continue the one above far better if they are shifted sideways.

    `spacing` is that of the lattice planes in px.
    """
    max_shift = max(round(spacing / 2), 1)
    scaled = image / np.sqrt(2 * gaussians.noise_variance(image, spacing).mean())
    above = scaled[:-1, max_shift:-max_shift]
    misfits = np.array(
        [
            np.mean((np.roll(scaled[1:], shift, axis=1)[:, max_shift:-max_shift] - above) ** 2, 1)
            for shift in range(-max_shift, max_shift + 1)
        ]
    )
    # Two estimates of one variance from n pixels each differ by 2 / sqrt(n) in their logarithm.
    gain = np.log(misfits[max_shift] + 1e-12) - np.log(misfits.min(axis=0) + 1e-12)
    limit = max(JUMP_SIGNIFICANCE * 2 / np.sqrt(above.shape[1]), 2 * np.quantile(gain, 0.9))
    return np.flatnonzero(gain > limit) + 1


def _is_extra(columns: FittedColumns, spacing: float) -> np.ndarray:
    """Tell the columns that are weaker than their neighbours, and stand where few others do."""
    neighbours = cKDTree(columns.places).query(columns.places, k=9)[1][:, 1:]
    offsets = columns.places[neighbours] - columns.places[:, None]
    all_offsets = cKDTree(offsets.reshape(-1, 2))
    radius = SAME_OFFSET_SPACINGS * spacing
    n_alike = all_offsets.query_ball_point(offsets[:, :3], radius, return_length=True)
    frequency = np.median(n_alike, axis=1)
    is_weak = columns.height < np.median(columns.height[neighbours[:, :3]], axis=1)
    is_extra = is_weak & (frequency < MAX_EXTRA_FREQUENCY * np.median(frequency))
    return is_extra & _is_enclosed(columns.places, columns.places[~is_extra])


def _is_enclosed(points: np.ndarray, positions: np.ndarray) -> np.ndarray:
    """Tell the points (N, 2) that are inside the crystal of the columns at `positions`."""
    try:
        mesh = Delaunay(positions)
    except QhullError:  # all columns stand in one row
        return np.zeros(len(points), bool)
    corners = positions[mesh.simplices]
    longest_side = np.linalg.norm(corners - np.roll(corners, 1, axis=1), axis=2).max(axis=1)
    is_small = longest_side < MAX_GAP * np.median(longest_side)
    triangle = mesh.find_simplex(points)
    return (triangle >= 0) & is_small[triangle]


def _pixel_positions(shape: tuple[int, ...]) -> np.ndarray:
    return np.indices(shape).reshape(2, -1)[::-1].T


def _between_columns(columns: FittedColumns) -> np.ndarray:
    """Return the mask of the pixels that are inside the crystal, and clear of its columns."""
    pixels = _pixel_positions(columns.background.shape)
    is_clear = cKDTree(columns.places).query(pixels)[0] > MIN_DISTANCE_WIDTHS * columns.width
    return (is_clear & _is_enclosed(pixels, columns.places)).reshape(columns.background.shape)


def _around_similar_columns(
    heights: np.ndarray, columns: FittedColumns, spacing: float
) -> tuple[np.ndarray, np.ndarray]:
    """Return for each pixel the median and scatter of `heights` at equivalent positions."""

    def sample(image: np.ndarray, points: np.ndarray) -> np.ndarray:
        return ndi.map_coordinates(image, points.T[::-1], order=1, mode="nearest").T

    model = painted(columns, heights.shape) - columns.background
    model = ndi.gaussian_filter(model, spacing / 4)
    grid = (_pixel_positions((5, 5)) - 2) * 0.6 * spacing
    surroundings = sample(model, columns.places[:, None] + grid)
    n_similar = int(np.clip(len(surroundings) // 8, *SIMILAR_COLUMNS))
    similar = cKDTree(surroundings).query(surroundings, k=n_similar + 1)[1][:, 1:]

    pixels = _pixel_positions(heights.shape)
    nearest = cKDTree(columns.places).query(pixels, distance_upper_bound=2 * spacing)[1]
    median, scatter = np.zeros((2, heights.size))
    for column, (index,) in ndi.value_indices(nearest, ignore_value=len(similar)).items():
        offsets = pixels[index] - columns.places[column]
        values = sample(heights, columns.places[similar[column], None] + offsets)
        median[index] = np.median(values, axis=0)
        scatter[index] = MAD * np.median(np.abs(values - median[index]), axis=0)
    scatter *= np.sqrt(1 + np.pi / 2 / n_similar)  # the median has an error of its own
    return median.reshape(heights.shape), scatter.reshape(heights.shape)


def _threshold(area: float, false_alarms: float) -> float:
    """Return the level that so many peaks of smoothed noise exceed in `area` squared widths.

    K. J. Worsley et al., J. Cereb. Blood Flow Metab. 12 (1992) 900.
    """
    levels = np.arange(2.0, 10.0, 0.01)
    n_peaks = area / (2 * (2 * np.pi) ** 1.5) * levels * np.exp(-(levels**2) / 2)
    return float(np.interp(-false_alarms, -n_peaks, levels))


def _vertices(image: np.ndarray, x: np.ndarray, y: np.ndarray) -> np.ndarray:
    """Return x and y (N, 2) of the vertices of parabolas through maxima and their neighbours."""
    padded = np.pad(image, 1, mode="reflect")
    before = np.column_stack([padded[y + 1, x], padded[y, x + 1]])
    after = np.column_stack([padded[y + 1, x + 2], padded[y + 2, x + 1]])
    curvature = np.maximum(2 * image[y, x, None] - before - after, np.finfo(float).tiny)
    return np.column_stack([x, y]) + (after - before) / (2 * curvature)
