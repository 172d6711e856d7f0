"""Whether the views of a tilt series are projections of one volume."""

from __future__ import annotations

import math
from dataclasses import dataclass, replace
from functools import reduce

import numpy as np
import scipy  # scipy.signal is slow to import, and is loaded only when it is used
from scipy import fft, ndimage, sparse

from hyperspy_stereo.engines.tomography.cleaning import noise_sigma
from hyperspy_stereo.engines.tomography.reconstruction import SLICES_AT_ONCE, TiltSeries, ray_matrix
from hyperspy_stereo.neural.tiles import binned

MAX_WIDTH_PX = 96  # views are binned to this for reprojection
N_SLICES, N_NOISE_SLICES = 12, 4
N_ITERATIONS = 8
NOISE_ROWS = 3  # over which noise may be correlated
BLUR_PX = 0.8  # finer detail is mostly noise, and errors of interpolation
MIN_SIGNAL_FRACTION = 0.5  # of the power of the detail; a misfit of less signal is not believed
# A view does not belong to the others if its residual has so many times their power, and at least
# this fraction of the power of a view.
OUTLIER_RATIO, MIN_OUTLIER_FRACTION = 10.0, 0.1
MAX_AXIS_SIDE_PX = 128  # views are binned to this for the search of the axis
AXIS_ANGLES_DEG = np.arange(-88, 91, 2)
AXIS_FREQUENCIES = np.linspace(0.04, 0.25, 28)  # per binned pixel
MIN_AXIS_ANGLE_DEG = 4.0
# The vertical is no common line if this fraction of its power varies from view to view, and so many
# times the fraction along another line. The varying power must differ too; that of noise does not.
MIN_VARYING_FRACTION, MIN_FRACTION_RATIO, MIN_POWER_RATIO = 0.01, 3.0, 2.0


@dataclass(frozen=True, eq=False)
class Misfit:
    """Fraction of a typical view's detail that no volume explains, and views that fit far worse."""

    fraction: float
    is_outlier: np.ndarray


def reprojection_misfit(series: TiltSeries) -> Misfit:
    """Fit a few slices to all views, and measure what their projections leave beyond the noise.

    The slices are wider than the views and as deep, so that an extended specimen fits in.
    """
    n_views, height, width = series.integrals.shape
    factor = math.ceil(width / MAX_WIDTH_PX)
    # Rows are hardly binned: a small shift along the axis moves small objects out of a slice.
    row_factor = min(max(factor // 3, 1), height)
    stack = _summed(_summed(series.integrals, row_factor, axis=1), factor, axis=2)
    width = stack.shape[2]

    contrast = np.diff(stack, axis=2).var(axis=(0, 2))
    bands = np.array_split(np.arange(len(contrast)), min(N_SLICES, len(contrast)))
    rows = stack[:, [band[contrast[band].argmax()] for band in bands]]
    # Slices of pure noise tell how much of the noise is left after the same fit.
    sigmas = np.array([_coarse_noise_sigma(view) for view in stack], np.float32)
    noise = np.random.default_rng(0).standard_normal((n_views, N_NOISE_SLICES, width), np.float32)
    rows = np.concatenate([rows, sigmas[:, None, None] * noise], axis=1)

    axis_column = (series.axis_column + 0.5) / factor - 0.5
    rays = ray_matrix(replace(series, integrals=rows, axis_column=axis_column), width, width // 4)
    detail, residual = _least_squares(rays, rows.transpose(0, 2, 1))
    power, noise_power = _mean_powers(detail)
    residual_power, residual_noise_power = _mean_powers(residual)

    signal_power = max(np.median(power - noise_power), MIN_SIGNAL_FRACTION * np.median(power))
    if signal_power == 0:
        return Misfit(0.0, np.zeros(n_views, bool))
    unexplained = (residual_power - residual_noise_power) / signal_power
    is_outlier = residual_power > OUTLIER_RATIO * np.median(residual_power)
    is_outlier &= unexplained > MIN_OUTLIER_FRACTION
    return Misfit(float(unexplained[~is_outlier].mean()), is_outlier)


def _summed(values: np.ndarray, count: int, axis: int) -> np.ndarray:
    """Return the sums of `count` neighbours along an axis, without an incomplete last group."""
    values = np.moveaxis(values, axis, 0)
    end = len(values) - len(values) % count
    return np.moveaxis(reduce(np.add, (values[k:end:count] for k in range(count))), 0, axis)


def _coarse_noise_sigma(view: np.ndarray) -> float:
    """Return the standard deviation of white noise that is as strong over a few pixels.

    Cameras and interpolation take noise out of the finest detail, but not out of what is fitted.
    """
    return noise_sigma(_summed(view, NOISE_ROWS, axis=0).T) / np.sqrt(NOISE_ROWS)


def _mean_powers(rows: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return the power of each view's measured rows, and that of its rows of noise."""
    powers = (rows**2).mean(axis=1)
    return powers[:, :-N_NOISE_SLICES].mean(axis=1), powers[:, -N_NOISE_SLICES:].mean(axis=1)


def _least_squares(rays: sparse.csc_array, rows: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return the weighted spectra of rows (view, x, slice), and their residual after CGLS.

    The root of the ramp filter as weight makes a few iterations enough.
    """
    frequency = np.arange(rows.shape[1], dtype=np.float32)[:, None] / (2 * rows.shape[1])
    weight = np.sqrt(frequency) * np.exp(-2 * (np.pi * BLUR_PX * frequency) ** 2)
    tiny = np.finfo(np.float32).tiny

    def spectra(values: np.ndarray) -> np.ndarray:
        return weight * fft.dct(values.reshape(rows.shape), axis=1, norm="ortho")

    def back_projected(values: np.ndarray) -> np.ndarray:
        return rays.T @ fft.idct(weight * values, axis=1, norm="ortho").reshape(rays.shape[0], -1)

    residual = detail = spectra(rows / max(np.abs(rows).max(), tiny))
    direction = np.zeros((rays.shape[1], rows.shape[2]), np.float32)
    previous_norm = np.inf
    for _ in range(N_ITERATIONS):
        gradient = back_projected(residual)
        norm = (gradient**2).sum(axis=0) + tiny
        direction = gradient + norm / previous_norm * direction
        change = spectra(rays @ direction)
        residual = residual - norm / ((change**2).sum(axis=(0, 1)) + tiny) * change
        previous_norm = norm
    return detail, residual


def other_tilt_axis(integrals: np.ndarray) -> float | None:
    """Return the angle between tilt axis and vertical, 0 to 90 degrees, if it is clearly not 0.

    Reprojection cannot tell: streaks along the beam explain objects that drift through a slice.
    But the spectra of all views share the line along the axis (R. A. Crowther, Phil. Trans. R. Soc.
    B 261 (1971) 221).
    """
    factor = min(math.ceil(max(integrals.shape[1:]) / MAX_AXIS_SIDE_PX), min(integrals.shape[1:]))
    views = np.stack([binned(view, factor, crop=True) for view in integrals])
    windows = [scipy.signal.windows.tukey(side, 0.2) for side in views.shape[1:]]
    taper = np.outer(*windows).astype(np.float32)
    shape = 2 * np.array(taper.shape)
    spectra = fft.rfft2(taper * (views - views.mean(axis=(1, 2), keepdims=True)), tuple(shape))

    angles = np.radians(AXIS_ANGLES_DEG)[:, None]
    # Of the two halves of each line, the real transform has the one with k_x >= 0.
    k_y = np.where(angles > 0, -1, 1) * np.cos(angles) * AXIS_FREQUENCIES * shape[0]
    k_x = np.abs(np.sin(angles)) * AXIS_FREQUENCIES * shape[1]
    varying, common = (
        ndimage.map_coordinates(power, [k_y, k_x], order=1, mode="grid-wrap") @ AXIS_FREQUENCIES
        for power in (spectra.var(axis=0), np.abs(spectra.mean(axis=0)) ** 2)
    )
    fraction = varying / np.maximum(varying + common, np.finfo(np.float32).tiny)
    vertical, best = np.abs(AXIS_ANGLES_DEG).argmin(), fraction.argmin()
    min_fraction = max(MIN_VARYING_FRACTION, MIN_FRACTION_RATIO * fraction[best])
    if fraction[vertical] <= min_fraction or varying[vertical] <= MIN_POWER_RATIO * varying[best]:
        return None
    angle = abs(float(AXIS_ANGLES_DEG[best]))
    return angle if angle >= MIN_AXIS_ANGLE_DEG else None


def agreement(volume: np.ndarray, series: TiltSeries) -> float:
    """Return the correlation between the detail of a volume's projections and that of the views."""
    depth, height, width = volume.shape
    rows = slice(None, None, height // SLICES_AT_ONCE + 1)
    slices = volume[:, rows].transpose(0, 2, 1).reshape(depth * width, -1)
    projected = ray_matrix(series, depth) @ (slices - np.median(slices))
    views = series.integrals[:, rows].transpose(0, 2, 1)
    both = np.stack([projected.reshape(views.shape), views])
    detail = both - ndimage.uniform_filter1d(both, max(width // 8, 3), axis=2)
    return float(np.corrcoef(detail.reshape(2, -1))[0, 1])
