"""The inclination of a flat boundary, from how its image is stretched between two views."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage, optimize
from skimage.measure import block_reduce
from skimage.transform import hough_line

from hyperspy_stereo.image.boundary_bands import ANGLES, COARSE_SIDE_PX, MIN_CHORD, BoundaryBand

RECOGNISED_PROBABILITY = 0.18
MIN_RECOGNISED = 0.45  # fraction of a chord
# A boundary that ends within the image fills less of its chord, so it must be clearer.
CLEAR_PROBABILITY, MIN_CLEAR = 0.5, 0.25
MAX_GAP = 9  # coarse px between fringes of one boundary
MAX_DIRECTIONS = 3
MARGIN_PX = 10.0  # beside a band, so that both of its edges are compared
N_STRETCHES = 6  # along a band: their scatter gives the error
N_SHORT_STRETCHES = 12  # along a band, to find where its image ends
MIN_ALIKE = 0.5  # fraction of the neighbouring stretches of a boundary that look alike
STEP_PX = 0.5
SMOOTHING_PX = 1.0
MIN_CORRELATION = 0.6
MAX_STRETCH = 3.0  # between the views; beyond it a boundary is nearly edge-on
MIN_WIDTH_ERROR_PX = 0.35  # fringes move a little with the direction of the beam


@dataclass(frozen=True)
class BandParallax:
    """How the position `u` across a band in the first view maps to that in the second.

    ``u2 - middle = stretch * (u1 - middle) + shift + shear * v``, where `v` runs along the band.
    """

    middle: float
    stretch: float
    shift: float
    shear: float
    covariance: np.ndarray  # of the last three


def find_bands(boundary: np.ndarray) -> list[BoundaryBand]:
    """Return the straight bands in a map (H, W) of the probability of boundaries."""
    factor = max(round(min(boundary.shape) / COARSE_SIDE_PX), 1)
    coarse = block_reduce(boundary, factor, np.mean)
    crossing = _find_chords(coarse > RECOGNISED_PROBABILITY, MIN_RECOGNISED, factor)
    is_clear = coarse > CLEAR_PROBABILITY
    positions = factor * np.moveaxis(np.indices(coarse.shape)[::-1], 0, -1)
    for band in crossing:
        is_clear &= ~band.surrounds(positions, MARGIN_PX)
    return crossing + _find_chords(is_clear, MIN_CLEAR, factor)


def _find_chords(recognised: np.ndarray, min_fraction: float, factor: int) -> list[BoundaryBand]:
    """Return the bands that a mask fills to some fraction; its pixels are `factor` px wide."""
    remaining = recognised.copy()
    chord, _, offsets = hough_line(np.ones(remaining.shape, bool), ANGLES)
    # At some angles the rows of pixels fall unevenly into the bins.
    chord = ndimage.uniform_filter1d(chord.astype(float), 3, axis=0)
    is_long = chord >= MIN_CHORD * min(remaining.shape)
    rows, columns = np.indices(remaining.shape)
    bands = []
    for _ in range(MAX_DIRECTIONS):
        counts = ndimage.uniform_filter1d(hough_line(remaining, ANGLES)[0].astype(float), 3, axis=0)
        fraction = np.where(is_long, counts / np.maximum(chord, 1), 0)
        best = int((counts * fraction).sum(axis=0).argmax())
        normal = np.array([np.cos(ANGLES[best]), np.sin(ANGLES[best])])
        across = columns * normal[0] + rows * normal[1]
        groups, n_groups = ndimage.label(
            ndimage.grey_closing(fraction[:, best], MAX_GAP) > min_fraction
        )
        if n_groups == 0:
            break
        for (cells,) in ndimage.find_objects(groups):
            low, high = offsets[cells][[0, -1]] + (-0.5, 0.5)
            remaining &= (across < low - 3) | (across > high + 3)
            centre = normal.sum() * (factor - 1) / 2
            length = factor * chord[cells, best].mean()
            bands.append(
                BoundaryBand(normal, factor * low + centre, factor * high + centre, length)
            )
    return bands


def find_visible_extent(images: np.ndarray, band: BoundaryBand) -> tuple[float, float] | None:
    """Return from where to where, about its middle, a band looks the same in the first image.

    None is for a chord through patches of contrast, which is no boundary.
    """
    across = np.arange(band.low - MARGIN_PX / 2, band.high + MARGIN_PX / 2, STEP_PX)
    along, profiles = _stretch_profiles(images, band, across, N_SHORT_STRETCHES)
    first = profiles[0] / (np.linalg.norm(profiles[0], axis=1, keepdims=True) + 1e-12)
    is_alike = (first[1:] * first[:-1]).sum(axis=1) >= MIN_CORRELATION
    # One pair of stretches can be alike by chance.
    links = np.flatnonzero(ndimage.binary_opening(is_alike, [True, True]))
    if len(links) == 0 or is_alike[links[0] : links[-1] + 1].mean() < MIN_ALIKE:
        return None
    half_stretch = band.length / N_SHORT_STRETCHES / 2
    start = -band.length / 2 if links[0] == 0 else along[links[0]] - half_stretch
    stop = band.length / 2 if links[-1] == len(along) - 2 else along[links[-1] + 1] + half_stretch
    return float(start), float(stop)


def fit_band_parallax(
    images: np.ndarray, band: BoundaryBand, max_shift: float
) -> BandParallax | None:
    """Fit the parallax of a band of the first of two `images`; None if they do not agree on one.

    The images are NaN where they show nothing, or a dislocation.
    """
    middle, half_width = (band.low + band.high) / 2, (band.high - band.low) / 2 + MARGIN_PX
    reach = 2 * half_width + max_shift
    across = np.arange(-reach, reach, STEP_PX)
    along, profiles = _stretch_profiles(images, band, middle + across, N_STRETCHES)
    if len(along) < 3:
        return None
    in_band = np.abs(across) <= half_width
    first = profiles[0][:, in_band]
    first = first / (np.linalg.norm(first, axis=1, keepdims=True) + 1e-12)

    def correlations(stretch: float, shift: float, shear: float) -> np.ndarray:
        positions = stretch * across[in_band] + shift + shear * along[:, None]
        second = np.array(
            [np.interp(at, across, row) for at, row in zip(positions, profiles[1], strict=True)]
        )
        return (first * second).sum(axis=1) / (np.linalg.norm(second, axis=1) + 1e-12)

    log_stretches = np.arange(-np.log(MAX_STRETCH), np.log(MAX_STRETCH), 1 / half_width)
    grid = [(s, t) for s in np.exp(log_stretches) for t in np.arange(-max_shift, max_shift + 1)]
    stretch, shift = max(grid, key=lambda trial: correlations(trial[0], trial[1], 0.0).sum())
    # In these units, a step of 1 moves an edge or an end of the band by 1 px.
    units = np.array([1 / half_width, 1.0, 2 / band.length])

    def fitted(used: np.ndarray, start: np.ndarray) -> np.ndarray:
        def misfit(values: np.ndarray) -> float:
            return float(np.sqrt(1.02 - correlations(*(values * units))[used]).sum())

        return (
            optimize.minimize(misfit, start / units, method="Powell", options={"xtol": 1e-2}).x
            * units
        )

    best = fitted(np.ones(len(along), bool), np.array([stretch, shift, 0.0]))
    if np.median(correlations(*best)) < MIN_CORRELATION or best[0] <= 0:
        return None
    jackknife = [fitted(np.arange(len(along)) != left_out, best) for left_out in range(len(along))]
    covariance = (len(along) - 1) * np.cov(jackknife, rowvar=False, bias=True)
    covariance += np.diag((MIN_WIDTH_ERROR_PX * units) ** 2)
    return BandParallax(middle, best[0], best[1], best[2], covariance)


def along_band(band: BoundaryBand, shape: tuple[int, ...]) -> tuple[np.ndarray, float]:
    """Return the unit vector along a band, and where on it the band's middle in an image is."""
    tangent = np.array([-band.normal[1], band.normal[0]])
    diagonal = np.linalg.norm(shape)
    along = np.arange(-diagonal, diagonal)
    xy = (band.low + band.high) / 2 * band.normal + along[:, None] * tangent
    is_inside = ((xy >= -1) & (xy <= shape[::-1])).all(axis=1)
    return tangent, float(along[is_inside].mean()) if is_inside.any() else 0.0


def _stretch_profiles(
    images: np.ndarray, band: BoundaryBand, across: np.ndarray, n_stretches: int
) -> tuple[np.ndarray, np.ndarray]:
    """Return the positions (K,) of stretches of a band, and slopes (2, K, U) of their profiles."""
    import pandas as pd  # for medians and gaps with NaN, without warnings

    tangent, centre = along_band(band, images.shape[1:])
    along = np.arange(-band.length / 2, band.length / 2)
    xy = across[None, :, None] * band.normal + (centre + along)[:, None, None] * tangent
    strips = [
        ndimage.map_coordinates(image, [xy[..., 1], xy[..., 0]], order=1, cval=np.nan)
        for image in images
    ]
    in_band = (across >= band.low) & (across <= band.high)
    positions, profiles = [], []
    for rows in np.array_split(np.arange(len(along)), n_stretches):
        medians = pd.DataFrame([pd.DataFrame(strip[rows]).median() for strip in strips])
        if medians.loc[:, in_band].notna().to_numpy().mean() > 0.9:
            filled = medians.interpolate(axis=1, limit_direction="both").to_numpy()
            profiles.append(ndimage.gaussian_filter1d(filled, SMOOTHING_PX / STEP_PX, order=1))
            positions.append(along[rows].mean())
    return np.array(positions), np.swapaxes(np.reshape(profiles, (-1, 2, len(across))), 0, 1)
