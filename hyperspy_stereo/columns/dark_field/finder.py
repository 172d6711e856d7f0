"""The columns of an annular dark-field image with what is measured of each, in Angstrom."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy import ndimage as ndi
from scipy import sparse
from scipy.sparse.linalg import spsolve
from scipy.spatial import cKDTree
from scipy.special import ndtr

from hyperspy_stereo.columns import gaussians
from hyperspy_stereo.columns.dark_field.gaussian_fit import (
    FittedColumns,
    fit_gaussians,
    painted,
    windows,
)
from hyperspy_stereo.columns.found import FoundColumns
from hyperspy_stereo.neural.tiles import binned, resized

MAX_SPACING_ANGSTROM = 10.0
MIN_SPACING_PX = 8  # after binning; finer pixels show nothing more of a Gaussian
SUPPORT_DISTANCE = 1.5  # spacings from all columns, beyond which the image shows the support
MIN_SUPPORT_FRACTION = 0.15  # of the image, from which the support is interpolated


def find_by_fit(
    image: np.ndarray,
    pixel: float,
    spacing: float | None = None,
    positions: np.ndarray | None = None,
) -> FoundColumns:
    """Find and measure the columns of an annular dark-field image.

    Parameters
    ----------
    image : (H, W) array
        Columns are bright.
    pixel : float
        Size of a pixel, Angstrom.
    spacing : float, optional
        Shortest distance between columns, Angstrom. By default the spacing of the strongest planes.
    positions : (N, 2) array, optional
        Columns to measure in place of a search, in Angstrom from the corner of the first pixel.
    """
    image = np.asarray(image, float)
    if spacing is None:
        spacing_px = gaussians.lattice_spacing(image, MAX_SPACING_ANGSTROM / pixel)
    else:
        spacing_px = spacing / pixel
    if spacing_px is None:
        raise ValueError(
            "no lattice is visible in this image: it takes several columns in a row, and "
            "calibrated pixels of half an Angstrom or less. Give the distance between columns, "
            "detect_columns(spacing=...), or an average of frames."
        )
    image, binning = binned_for_fit(image, spacing_px)
    pixel, spacing_px = pixel * binning, spacing_px / binning
    variance = gaussians.noise_variance(image, spacing_px)
    if positions is None:
        columns = gaussians.fit_columns(image, spacing_px)
    else:
        columns = fit_at(image, variance, positions / pixel - 0.5, spacing_px)
    volume, volume_sigma, uneven_support = _volumes(image, variance, columns, spacing_px)
    if positions is None:
        scatters = volume > volume_sigma
        columns, volume, volume_sigma = (
            columns.take(scatters),
            volume[scatters],
            volume_sigma[scatters],
        )
    width, ellipticity = _shapes(image, columns, binning)
    significance = columns.height / np.maximum(columns.height_sigma, 1e-30)
    return FoundColumns(
        places=(columns.places + 0.5) * pixel,
        sigma=columns.sigma * pixel,
        confidence=ndtr(significance - 1.25),
        cross_section=volume * pixel**2,
        cross_section_sigma=volume_sigma * pixel**2,
        atoms=np.zeros(len(volume), int),
        width=width * pixel,
        ellipticity=ellipticity,
        spacing=spacing_px * pixel,
        uneven_support=uneven_support,
    )


def binned_for_fit(image: np.ndarray, spacing: float) -> tuple[np.ndarray, int]:
    """Return an image binned as far as a lattice of `spacing` px allows, and the factor."""
    binning = max(int(spacing / MIN_SPACING_PX), 1)
    return binned(np.asarray(image, float), binning, crop=True), binning


def fit_at(
    image: np.ndarray, variance: np.ndarray, positions: np.ndarray, spacing: float
) -> FittedColumns:
    """Fit columns that are known to be near `positions`; lengths in px."""
    background = np.full(image.shape, np.percentile(image, 5))
    smooth = ndi.gaussian_filter(image - background, 1.0)
    height = ndi.map_coordinates(smooth, positions.T[::-1], order=1, mode="nearest")
    start = FittedColumns.none(gaussians.SETTINGS.first_width * spacing, background)
    return gaussians.refit(image, variance, start.extended(positions, height), spacing)


def _volumes(
    image: np.ndarray, variance: np.ndarray, columns: FittedColumns, spacing: float
) -> tuple[np.ndarray, np.ndarray, float]:
    """Return what each column scatters, its standard deviation, and how uneven the support is.

    The glow between the columns of a particle is scattered by their atoms too, so that only the
    support counts as background here.
    """
    if len(columns.places) == 0:
        return np.zeros(0), np.zeros(0), 0.0
    start = replace(columns, background=_support(image, columns, spacing))
    fitted = fit_gaussians(image, variance, start, None, 0.02 * spacing, steps=12)
    under = ndi.map_coordinates(start.background, columns.places.T[::-1], order=0, mode="nearest")
    variation = np.ptp(np.percentile(under, (10, 90))) * spacing**2
    typical = max(float(np.median(fitted.volume)), 1e-300)
    return fitted.volume, fitted.area * fitted.height_sigma, float(variation / typical)


def _support(image: np.ndarray, columns: FittedColumns, spacing: float) -> np.ndarray:
    """Return the image of the support: as seen around the particle, and interpolated under it."""
    cell = max(int(spacing), 1)
    means = binned(image, cell)
    centres = (np.indices(means.shape).reshape(2, -1).T[:, ::-1] + 0.5) * cell - 0.5
    is_support = cKDTree(columns.places).query(centres)[0] > SUPPORT_DISTANCE * spacing
    if is_support.mean() < MIN_SUPPORT_FRACTION:
        return np.full(image.shape, columns.ground)
    rows, across = (sparse.csr_array(np.diff(np.eye(size), axis=0)) for size in means.shape)
    laplacian = sparse.kronsum(across.T @ across, rows.T @ rows)
    system = sparse.diags_array(is_support * 1.0) + laplacian
    smooth = spsolve(system.tocsc(), is_support * means.ravel()).reshape(means.shape)
    enlarged = resized(smooth, (means.shape[0] * cell, means.shape[1] * cell))
    return enlarged[: image.shape[0], : image.shape[1]].astype(float)


def _shapes(
    image: np.ndarray, columns: FittedColumns, binning: int
) -> tuple[np.ndarray, np.ndarray]:
    """Return each column's standard deviation in px and its ratio of axes, or NaN in noise."""
    residual = (image - painted(columns, image.shape)).ravel()
    index, dx, dy, is_inside = windows(columns.places, 3.5 * columns.width, image.shape)
    alone = residual[index] * is_inside + columns.height[:, None] * columns.profile(dx, dy)
    weights = alone * np.exp(-(dx**2 + dy**2) / (2 * columns.width**2))
    offsets = np.stack([dx, dy])
    moments = np.einsum("nm,inm,jnm->nij", weights, offsets, offsets)
    with np.errstate(divide="ignore", invalid="ignore"):
        windowed = np.linalg.eigvalsh(moments) / weights.sum(axis=1, keepdims=True)
        # Precisions of Gaussians add: remove that of the window, and the blur of the binning.
        variances = 1 / (1 / windowed - columns.width**-2) - (1 - binning**-2) / 12
        minor, major = np.sqrt(variances).T
    return np.sqrt(minor * major), major / minor
