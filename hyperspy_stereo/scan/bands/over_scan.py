"""Where the Kikuchi band lies in each part of a scan: a bent foil moves it, other grains lack it.

The mean pattern of such a scan is smeared, or a mixture. So the scan is cut into cells, whose
patterns are compared by their profiles across the band.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
from scipy import interpolate, ndimage

from hyperspy_stereo.scan.bands.in_pattern import PROFILE_STEP, DiscPixels, disc_pixels
from hyperspy_stereo.scan.disc import Disc

# Lengths in the disc are in its radii.
AZIMUTH_STEP_DEG = 3.0
MAX_SHIFT = 0.8  # of the band from one cell to another
MIN_CORRELATION = 0.55  # of a cell's profile with the usual one; with less it lacks the band
MIN_RELATIVE_CONTRAST = 0.25  # likewise, of its stripes
NEIGHBOUR_SHIFT = 0.08  # by which neighbouring cells may differ, and still confirm each other
SAME_SHIFT = 0.04  # within it, cells count as one uniform part
UNIFORM_FRACTION = 0.7  # if so many cells are one part, the mean pattern stands for the scan
# Each line tilts the lattice around it, and that is its contrast: only what is smoother is bending.
SMOOTHING_PX = 14.0
OUTLIER_SHIFT = 0.06
MIN_CELLS = 6


@dataclass(frozen=True, eq=False)
class Cells:
    """The mean patterns (rows, columns, h, w) of the cells of a scan, without the descan."""

    patterns: np.ndarray
    y: np.ndarray  # (rows,) middle of each, in positions of the scan
    x: np.ndarray  # (columns,)
    scan_shape: tuple[int, int]

    @property
    def positions(self) -> np.ndarray:
        """x and y (cells, 2) of their middles, row by row."""
        return np.stack(np.meshgrid(self.x, self.y), axis=-1).reshape(-1, 2)


@dataclass(frozen=True, eq=False)
class LocalBand:
    """A band as the cells of a scan show it.

    Attributes
    ----------
    pattern : (h, w) ndarray or None
        Mean pattern of the largest part in which the band stands still; None if that is most of
        the scan.
    shifts : (Ny, Nx) ndarray
        How far the band lies from where that part has it, along (-sin, cos) of its azimuth; px.
    """

    pattern: np.ndarray | None
    shifts: np.ndarray


class BandInCells(NamedTuple):
    """The direction of a band in degrees, and for each cell its shift and whether it shows."""

    azimuth: float
    shifts: np.ndarray  # (cells,) along (-sin, cos) of the azimuth, smoothed over the scan
    has_band: np.ndarray


def follow_band(
    cells: Cells, disc: Disc, dead: np.ndarray | None, azimuth: float | None = None
) -> BandInCells | None:
    """Find the band of some `azimuth`, or the main one, in each cell; None if too few show it."""
    patterns = cells.patterns.reshape(-1, *cells.patterns.shape[2:])
    pixels = disc_pixels(patterns, disc, dead)
    if pixels is None or len(patterns) < MIN_CELLS:
        return None
    if azimuth is None:
        azimuth = _main_azimuth(pixels)
    profiles = _profiles(pixels, azimuth)
    shifts, has_band = _shifts_from(_typical_profile(profiles), profiles, cells.patterns.shape[:2])
    if has_band.sum() < MIN_CELLS:
        return None
    return BandInCells(azimuth, smooth_shifts(shifts, has_band, cells), has_band)


def local_band(
    cells: Cells, disc: Disc, dead: np.ndarray | None, azimuth: float | None = None
) -> LocalBand:
    """Follow the band of some `azimuth` (degrees) over a scan; by default its main one."""
    band = follow_band(cells, disc, dead, azimuth)
    if band is None:
        return LocalBand(None, np.zeros(cells.scan_shape))

    _, smooth, has_band = band
    patterns = cells.patterns.reshape(-1, *cells.patterns.shape[2:])
    grid_shape = cells.patterns.shape[:2]
    is_alike = has_band & (np.abs(smooth[:, None] - smooth) < SAME_SHIFT)
    in_part = is_alike[np.where(has_band, is_alike.sum(axis=1), 0).argmax()]
    is_uniform = in_part.mean() > UNIFORM_FRACTION
    origin = smooth[has_band if is_uniform else in_part].mean()
    return LocalBand(
        None if is_uniform else patterns[in_part].mean(axis=0),
        disc.radius * interpolate_cells(smooth.reshape(grid_shape) - origin, cells),
    )


def _main_azimuth(pixels: DiscPixels) -> float:
    """Return the direction along which the cells have most stripes, wherever in the disc."""
    azimuths = np.arange(0, 180, AZIMUTH_STEP_DEG)
    contrast = [np.linalg.norm(_profiles(pixels, azimuth), axis=1).sum() for azimuth in azimuths]
    return float(azimuths[np.argmax(contrast)])


def _profiles(pixels: DiscPixels, azimuth: float) -> np.ndarray:
    """Return the profile (cells, bins) across a band; bins count by their signal over the noise."""
    profiles, counts = pixels.profile(azimuth)
    return profiles * np.sqrt(counts / counts.sum())


def _correlations(profile: np.ndarray, profiles: np.ndarray) -> np.ndarray:
    """Return the correlation (cells, shifts) of profiles with one that is shifted by each bin."""
    norms = np.linalg.norm(profiles, axis=1, keepdims=True) * np.linalg.norm(profile)
    return profiles @ _all_shifts(profile) / (norms + 1e-30)


def _all_shifts(profile: np.ndarray) -> np.ndarray:
    """Return a profile (bins, shifts), shifted by each number of bins."""
    padded = np.pad(profile, round(MAX_SHIFT / PROFILE_STEP))
    windows = np.lib.stride_tricks.sliding_window_view(padded, len(profile))
    return np.ascontiguousarray(windows[::-1].T)  # overlapping windows are not multiplied by BLAS


def _typical_profile(profiles: np.ndarray) -> np.ndarray:
    """Return the profile of the cell whose stripes most others have, shifted or not."""
    contrast = np.linalg.norm(profiles, axis=1)
    units = (profiles / (contrast[:, None] + 1e-30)).astype(np.float32)
    support = [(units @ _all_shifts(unit)).max(axis=1) ** 2 @ contrast for unit in units]
    return profiles[np.argmax(support)]


def _shifts_from(
    typical: np.ndarray, profiles: np.ndarray, grid_shape: tuple[int, ...]
) -> tuple[np.ndarray, np.ndarray]:
    """Return the shift (cells,) of each profile against a typical one, and which are like it."""
    correlation = _correlations(typical, profiles)
    # The lines of a systematic row are evenly spaced, so that one cell may slip by a whole band.
    window = 2 * round(NEIGHBOUR_SHIFT / PROFILE_STEP) + 1
    tolerant = ndimage.maximum_filter1d(correlation, window).reshape(*grid_shape, -1)
    of_neighbours = ndimage.uniform_filter(tolerant, (3, 3, 1)).reshape(correlation.shape)
    best = (correlation + 2 * of_neighbours).argmax(axis=1)
    has_band = correlation[np.arange(len(best)), best] > MIN_CORRELATION
    has_band &= np.linalg.norm(profiles, axis=1) > MIN_RELATIVE_CONTRAST * np.linalg.norm(typical)
    return PROFILE_STEP * (best - correlation.shape[1] // 2), has_band


def smooth_shifts(shifts: np.ndarray, has_band: np.ndarray, cells: Cells) -> np.ndarray:
    """Return at each cell the plane through the shifts of those around it that have the band."""
    positions = cells.positions
    spacing = np.sqrt(np.prod(cells.scan_shape) / len(positions))
    offsets = (positions[has_band] - positions[:, None]) / max(SMOOTHING_PX, spacing)
    squared = (offsets**2).sum(axis=2)
    # Heavy tails let the cells without the band continue those that have it.
    nearness = (1 + squared / 8) ** -4 / (1 + squared.min(axis=1, keepdims=True) / 8) ** -4
    design = np.concatenate([np.ones((*squared.shape, 1)), offsets], axis=2)
    measured, weights = shifts[has_band], nearness
    for _ in range(3):
        weighted = design * weights[..., None]
        normal = weighted.transpose(0, 2, 1) @ design + np.diag([1e-9, 0.05, 0.05])
        smooth = np.linalg.solve(normal, (measured @ weighted)[..., None])[:, 0, 0]
        weights = nearness / (1 + ((measured - smooth[has_band]) / OUTLIER_SHIFT) ** 2) ** 2
    return smooth.clip(smooth[has_band].min(), smooth[has_band].max())


def interpolate_cells(values: np.ndarray, cells: Cells) -> np.ndarray:
    """Interpolate the values (rows, columns) of the cells at all positions of the scan."""
    for axis, (middles, size) in enumerate(zip((cells.y, cells.x), cells.scan_shape, strict=True)):
        spline = interpolate.make_interp_spline(
            middles, values, min(len(middles) - 1, 1), axis=axis
        )
        values = spline(np.arange(size))
    return values
