"""The direct and the diffracted disc of a two-beam pattern, and their profiles along g."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy import ndimage, signal
from skimage.feature import peak_local_max

from hyperspy_stereo.neural.tiles import binned

SEARCH_SIDE_PX, PROFILE_SIDE_PX = 400, 1600  # to which a pattern is binned
MIN_RADIUS_PX = 14
RADIUS_STEP = 1.02
RIM_PX = 1.5  # half the width of the edge of a disc
MIN_SEPARATION_RADII = 1.5  # discs that overlap more leave too little of their fringes
MAX_DISCS = 6
MIN_RIM_FRACTION = 0.15  # of the direct disc's contrast at its rim, on the logarithmic scale
FLOOR_FRACTION = 0.01  # of the greatest intensity, which is added before the logarithm is taken
INNER_FRACTION = 0.93  # of the radius; the rim is blurred
STRIP_FRACTION = 0.6  # of the radius, to either side of g
ANGLES_DEG = np.arange(-8, 8.1, 0.25)  # between the normal of the fringes and that of the discs


class Profiles(NamedTuple):
    """The `intensities` (2, n) of both discs at some `positions` (n,) along g from their centres.

    Intensities that are not known are NaN. Lengths are in px of a pattern that has a `binning`.
    """

    positions: np.ndarray
    intensities: np.ndarray
    separation: float
    binning: int


def measure_profiles(pattern: np.ndarray) -> Profiles:
    """Return the profiles across the fringes; the discs may be bright or dark."""
    binning = -(-max(pattern.shape) // PROFILE_SIDE_PX)
    image = _as_positive(binned(ndimage.median_filter(pattern, 2), binning))
    factor = -(-max(image.shape) // SEARCH_SIDE_PX)
    centres, radius = _find_discs(binned(image, factor))
    centres, radius = factor * centres + (factor - 1) / 2, factor * radius
    image = _as_positive(binned(pattern, binning))

    offset = centres[1] - centres[0]
    separation = float(np.hypot(*offset))
    positions = np.arange(-int(INNER_FRACTION * radius), int(INNER_FRACTION * radius) + 1.0)
    angles = np.arctan2(*offset) + np.radians(ANGLES_DEG)
    trials = [_average_across(image, centres[::-1], radius, each, positions) for each in angles]
    angle = angles[np.argmax([np.nansum(np.diff(each) ** 2) for each in trials])]
    pairs = centres, centres[::-1]
    intensities = [_average_across(image, pair, radius, angle, positions) for pair in pairs]
    separation = float(offset @ (np.sin(angle), np.cos(angle)))
    return Profiles(positions, np.array(intensities), separation, binning)


def _as_positive(image: np.ndarray) -> np.ndarray:
    """Return a pattern with bright discs, from 0 to about 1; its border is mostly background."""
    border = np.concatenate([image[0], image[-1], image[:, 0], image[:, -1]])
    low, high = np.quantile(image, (0.002, 0.998))
    if high <= low:
        raise ValueError("The pattern is even, and shows no discs.")
    scaled = (image - low) / (high - low)
    return 1 - scaled if np.median(border) > (low + high) / 2 else scaled


def _find_discs(image: np.ndarray) -> tuple[np.ndarray, float]:
    """Return row and column (2, 2) of the direct and the diffracted disc, and their radius."""
    max_radius = min(min(image.shape) / 2, max(image.shape) / 3.4)
    if max_radius <= MIN_RADIUS_PX:
        raise ValueError("The pattern is too small to show two discs with fringes.")
    radii = np.exp(np.arange(np.log(MIN_RADIUS_PX), np.log(max_radius), np.log(RADIUS_STEP)))
    levels = np.log(image.clip(0) + FLOOR_FRACTION)
    contrasts = [_measure_rims(np.sqrt(image.clip(0)), radius).max() for radius in radii]
    radius = float(radii[np.argmax(contrasts)])

    rims = _measure_rims(levels, radius)
    peaks = peak_local_max(
        rims,
        min_distance=int(MIN_SEPARATION_RADII * radius),
        threshold_rel=MIN_RIM_FRACTION,
        exclude_border=False,
        num_peaks=MAX_DISCS,
        p_norm=2,
    )
    if len(peaks) < 2:
        raise ValueError(
            "The pattern does not show two separate discs. Give the whole direct disc and the "
            "whole disc of g, with a probe that is narrow enough to keep them apart."
        )
    rows, columns = np.indices(image.shape)
    means = [image[np.hypot(rows - y, columns - x) < radius].mean() for y, x in peaks]
    return peaks[np.argsort(means)[::-1][:2]].astype(float), radius


def _measure_rims(image: np.ndarray, radius: float) -> np.ndarray:
    """Return for each centre how much brighter a circle is just inside than just outside."""
    half = int(radius + 3 * RIM_PX)
    beyond = np.hypot(*np.mgrid[-half : half + 1, -half : half + 1]) - radius
    kernel = -beyond * np.exp(-0.5 * (beyond / RIM_PX) ** 2)
    kernel = np.where(kernel > 0, kernel / kernel.clip(0).sum(), kernel / (-kernel).clip(0).sum())
    return signal.fftconvolve(np.pad(image, half, mode="edge"), kernel, mode="valid")


def _average_across(
    image: np.ndarray, centres: np.ndarray, radius: float, angle: float, positions: np.ndarray
) -> np.ndarray:
    """Return the profile of the first of two discs, without what the second one overlaps."""
    along, across = np.meshgrid(positions, positions[np.abs(positions) < STRIP_FRACTION * radius])
    rows = centres[0, 0] + along * np.sin(angle) + across * np.cos(angle)
    columns = centres[0, 1] + along * np.cos(angle) - across * np.sin(angle)
    values = ndimage.map_coordinates(image, [rows, columns], order=1, cval=np.nan)
    is_used = np.isfinite(values) & (np.hypot(along, across) <= INNER_FRACTION * radius)
    is_used &= np.hypot(rows - centres[1, 0], columns - centres[1, 1]) > radius / INNER_FRACTION
    counts = is_used.sum(axis=0)
    return np.where(
        counts, np.where(is_used, values, 0).sum(axis=0) / np.maximum(counts, 1), np.nan
    )
