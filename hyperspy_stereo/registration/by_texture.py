"""The tilt axis and the common rows of a pair, from the fine detail of its images.

Dirt on the faces, and the ends and beads of lines, lie at different depths. Once the middle of the
foil is registered, each tile of the two images therefore correlates at several shifts, which all
lie on one straight line along the parallax. These lines are fitted in all tiles together.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import product
from typing import NamedTuple

import numpy as np
from scipy import fft, ndimage
from scipy.optimize import minimize
from scipy.stats import median_abs_deviation

from hyperspy_stereo.geometry.affine import invert_affine
from hyperspy_stereo.registration.similarity import warp
from hyperspy_stereo.registration.texture import isolate_texture

TILE_PX = 64
MIN_VALID_FRACTION = 0.4  # of a tile
SPECTRUM_SIGMA_BINS = 2.5  # over which the power of a tile's correlation is measured
USUAL_SPECTRUM_QUANTILE = 0.9  # stronger frequencies are those of straight lines
PEAK_SIGMA_PX = 1.0  # by which the correlations are smoothed
MAX_CORRELATION_SIGMAS = 4.0  # a higher peak counts no more, so that no tile decides alone
AXIS_STEP_DEG = 3.0
RIVAL_DISTANCE_DEG = 25.0  # from which another axis is a rival of the best one
# Offsets across the parallax that the registration of the middle may have left.
MAX_OFFSET_PX = 6  # at the centre of the images
MAX_OFFSET_CHANGE_PX = 5  # from the centre to a side
OFFSET_SIGMA_PX = 3.0
OFFSET_STEP_PX = 0.5
# Standard deviations between two exposures at one magnification.
ROTATION_SIGMA_RAD = 0.04  # a double-tilt holder rotates the image as it tilts
SCALE_SIGMA = 0.01
LOG_ODDS_PER_SIGMA = 2.0  # of the summed correlations, whose tails are far from normal


class Rows(NamedTuple):
    """Linear functions `left` and `right` (3,) of (x, y, 1), in which a point is alike in both.

    Both grow along the tilt axis, and parallax does not change them.
    """

    left: np.ndarray
    right: np.ndarray

    def similarity(self, in_left: np.ndarray, in_right: np.ndarray) -> np.ndarray:
        """Return the similarity (2, 3) from the left image to the right one that keeps the rows.

        Along the parallax, it takes the position `in_left` to `in_right`.
        """
        factor = np.conj(complex(*self.left[:2]) / complex(*self.right[:2]))
        linear = np.array([[factor.real, -factor.imag], [factor.imag, factor.real]])
        misfit = self.left @ np.append(in_left, 1) - self.right @ np.append(in_right, 1)
        on_same_row = in_right + misfit * self.right[:2] / np.sum(self.right[:2] ** 2)
        return np.column_stack([linear, on_same_row - linear @ in_left])


class TextureFit(NamedTuple):
    """The best `rows` with their `significance` in sigmas, and the `log_odds` of all `axes`."""

    rows: Rows
    significance: float
    axes: np.ndarray
    log_odds: np.ndarray

    @property
    def best_axis(self) -> float:
        """The likeliest of the axes."""
        return float(self.axes[self.log_odds.argmax()])

    @property
    def margin(self) -> float:
        """The log odds of the best axis against any that is clearly another."""
        is_rival = angle_between_axes(self.axes, self.best_axis) > RIVAL_DISTANCE_DEG
        return float(self.log_odds.max() - self.log_odds[is_rival].max(initial=-np.inf))

    def log_odds_against(self, axis: float) -> float:
        """Return the log odds of the best axis against another one."""
        nearest = angle_between_axes(self.axes, axis).argmin()
        return float(self.log_odds.max() - self.log_odds[nearest])


def angle_between_axes(one: np.ndarray | float, other: float) -> np.ndarray:
    """Return the degrees from 0 to 90 between axes, which have no sense."""
    return np.abs((np.subtract(one, other) + 90) % 180 - 90)


def fit_rows_to_texture(
    images: Sequence[np.ndarray],
    is_valid: Sequence[np.ndarray],
    middle: np.ndarray,
    max_parallax: int,
    tilt_axes: Sequence[float] | None = None,
) -> TextureFit | None:
    """Fit the rows of two images; None if these have too little in common.

    Parameters
    ----------
    images, is_valid : two (H, W) ndarrays each
        The left and the right image, and their pixels that show the specimen.
    middle : (2, 3) ndarray
        Affine map of the middle of the foil from the left image to the right one, within a few px.
        An inclined foil distorts it along the parallax, which also speaks for an axis.
    max_parallax : int
        Largest shift of a face against the middle, px.
    tilt_axes : sequence of float, optional
        The angles from the vertical that are tried, degrees; by default all.
    """
    radius = max_parallax + MAX_OFFSET_PX
    correlations, centres = _correlate_tiles(images, is_valid, middle, radius)
    if len(centres) == 0:
        return None
    axes = np.arange(90, -90, -AXIS_STEP_DEG) if tilt_axes is None else np.array(tilt_axes)
    max_offset = MAX_OFFSET_PX + 2 * MAX_OFFSET_CHANGE_PX
    offsets = np.arange(-max_offset, max_offset + OFFSET_STEP_PX, OFFSET_STEP_PX)
    peaks = correlations.clip(0, MAX_CORRELATION_SIGMAS) ** 2
    sums = np.array([_sum_along_parallax(peaks, axis, offsets, max_parallax) for axis in axes])
    sums -= sums.mean()
    sums /= median_abs_deviation(sums, axis=None, scale="normal") * np.sqrt(len(centres)) + 1e-12

    # A plane gives the offset of each tile by its changes towards two sides, and at the centre.
    half_size = np.array(images[0].shape[::-1]) / 2
    from_image = np.array([[1 / half_size[0], 0, -1], [0, 1 / half_size[1], -1], [0, 0, 1]])
    design = np.column_stack([centres, np.ones(len(centres))]) @ from_image.T
    to_left = np.vstack([invert_affine(middle), (0, 0, 1)])

    def rows_of(index: int, planes: np.ndarray) -> Rows:
        angle = np.radians(axes[index])
        across = np.array([-np.sin(angle), np.cos(angle), 0])
        return Rows(across + planes @ from_image, across @ to_left)

    def measure_significance(index: int, planes: np.ndarray) -> np.ndarray:
        steps = ((planes @ design.T + max_offset) / OFFSET_STEP_PX).clip(0, len(offsets) - 1.001)
        before, tiles = steps.astype(int), np.arange(len(centres))
        low, high = sums[index, tiles, before], sums[index, tiles, before + 1]
        return np.sum(low + (steps - before) * (high - low), axis=-1)

    def measure_log_odds(index: int, planes: np.ndarray) -> np.ndarray:
        left, right = rows_of(index, planes)
        change = np.log((left[..., 0] + 1j * left[..., 1]) / complex(*right[:2]))
        cost = (change.real / SCALE_SIGMA) ** 2 + (change.imag / ROTATION_SIGMA_RAD) ** 2
        cost += np.sum(planes**2, axis=-1) / OFFSET_SIGMA_PX**2
        return LOG_ODDS_PER_SIGMA * measure_significance(index, planes) - cost / 2

    changes = np.arange(-MAX_OFFSET_CHANGE_PX, MAX_OFFSET_CHANGE_PX + 1.0)
    grid = np.array(list(product(changes, changes, range(-MAX_OFFSET_PX, MAX_OFFSET_PX + 1))))
    log_odds = np.array([measure_log_odds(index, grid) for index in range(len(axes))])
    best, start = map(int, np.unravel_index(log_odds.argmax(), log_odds.shape))
    polished = minimize(
        lambda plane: -measure_log_odds(best, plane),
        grid[start],
        method="Nelder-Mead",
        options={"initial_simplex": grid[start] + np.eye(4, 3) / 2, "xatol": 0.05, "fatol": 0.05},
    )
    significance = float(measure_significance(best, polished.x))
    return TextureFit(rows_of(best, polished.x), significance, axes, log_odds.max(axis=1))


def _correlate_tiles(
    images: Sequence[np.ndarray], is_valid: Sequence[np.ndarray], middle: np.ndarray, radius: int
) -> tuple[np.ndarray, np.ndarray]:
    """Return the correlations (T, n, n) in sigmas up to a shift, and the tiles' centres (T, 2)."""
    shape = images[0].shape
    left, right = map(isolate_texture, images, is_valid, strict=True)
    in_padded = middle + np.array([0, 0, 1])
    is_common = is_valid[0] & warp(np.pad(is_valid[1], 1), in_padded, shape, order=0)
    right = np.pad(is_common * warp(right, middle, shape, order=3), radius)

    side = TILE_PX + 2 * radius
    n_shifts = 2 * radius + 1
    padded = (fft.next_fast_len(side),) * 2
    starts = [np.linspace(0, n - TILE_PX, round(n / TILE_PX)).astype(int) for n in shape]
    correlations, centres = [], []
    for row, column in product(*starts):
        tile = np.s_[row : row + TILE_PX, column : column + TILE_PX]
        if min(shape) < TILE_PX or is_common[tile].mean() < MIN_VALID_FRACTION:
            continue
        around = right[row : row + side, column : column + side]
        spectrum = fft.fft2(left[tile], padded).conj() * fft.fft2(around, padded)
        power = ndimage.gaussian_filter(np.abs(spectrum) ** 2, SPECTRUM_SIGMA_BINS, mode="wrap")
        spectrum /= np.sqrt(power + np.quantile(power, USUAL_SPECTRUM_QUANTILE) + 1e-12)
        spectrum = ndimage.fourier_gaussian(spectrum, PEAK_SIGMA_PX)
        correlation = fft.ifft2(spectrum).real[:n_shifts, :n_shifts]
        correlations.append(correlation / (correlation.std() + 1e-12))
        centres.append((column + TILE_PX / 2, row + TILE_PX / 2))
    return np.array(correlations), np.array(centres)


def _sum_along_parallax(
    tables: np.ndarray, tilt_axis: float, offsets: np.ndarray, max_parallax: int
) -> np.ndarray:
    """Return the sums (T, offsets) of tables (T, n, n) along lines beside their centres."""
    along = np.arange(-max_parallax, max_parallax + 1)
    shifts = (along + 1j * offsets[:, None]) * np.exp(1j * np.radians(tilt_axis))
    positions = tables.shape[1] // 2 + np.array([shifts.imag, shifts.real])
    values = [ndimage.map_coordinates(each, positions, order=1, mode="mirror") for each in tables]
    return np.sum(values, axis=2)
