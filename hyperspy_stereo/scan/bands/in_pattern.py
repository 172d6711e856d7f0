"""Kikuchi bands in the mean pattern of a scan: their directions and both their edges."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
import scipy  # scipy.signal is slow to import, and is loaded only when it is used
from scipy import ndimage, optimize, sparse
from scipy.interpolate import BSpline

from hyperspy_stereo.scan.disc import Disc

# Lengths are disc radii.
PROFILED_RADIUS = 0.86
BACKGROUND_SIGMA = 0.12
PROFILE_STEP = 0.02
BAND_WINDOW = 0.3  # standard deviation of the window in which the edges of one band are sought
ODD_WEIGHT = 0.6  # of a profile that is odd about its middle, as that of two beams, against even
MIN_STRIPE_CONTRAST = 0.004  # rms over the disc, relative; a smooth shading stays below it
# A stripe that is both wider and fainter than this is a smooth trough, whose direction is unsure.
BROAD_WIDTH, FAINT_CONTRAST = 0.42, 0.015
MIN_STRIPE_RATIO = 3.5  # power of the stripes along a band over the lower quartile of all
MIN_RIVAL_POWER = 0.15  # of the strongest band; fainter ones are not listed
# Absorption darkens the inside of a band, so that its profile is steepest within the Bragg angles.
EDGES_PER_BAND_WIDTH = 0.74
MIN_LEVEL = 0.02  # of a pixel in one of several patterns, relative to their mean
# Of a rocking curve that fills a disc: the distance of its knots, the least mean deviation of its
# logarithm, and the fraction of that which may be left by other bands.
CURVE_STEP, MIN_CURVE_CONTRAST, MAX_CURVE_RESIDUAL = 0.1, 0.06, 0.6


@dataclass(frozen=True)
class Band:
    """A Kikuchi band on the detector."""

    azimuth: float  # degrees in [0, 180)
    edges: tuple[float, float]  # px from the centre of the disc along (-sin, cos)
    power: float  # mean squared relative contrast of its stripes

    @property
    def centre(self) -> float:
        """Middle of the band, px."""
        return (self.edges[0] + self.edges[1]) / 2


@dataclass(frozen=True, eq=False)
class DiscPixels:
    """The pixels inside the disc: positions in disc radii, log intensity, and its fine detail.

    Of several patterns, the last two have a row for each.
    """

    x: np.ndarray
    y: np.ndarray
    level: np.ndarray
    detail: np.ndarray
    radius: float  # px

    def across(self, azimuth: float) -> np.ndarray:
        angle = np.deg2rad(azimuth)
        return self.y * np.cos(angle) - self.x * np.sin(angle)

    def profile(self, azimuth: float) -> tuple[np.ndarray, np.ndarray]:
        """Return the mean detail along lines of one direction, and the pixels in each line."""
        n_bins = round(2 / PROFILE_STEP) + 1
        bins = np.rint((self.across(azimuth) + 1) / PROFILE_STEP).astype(int)
        sigma = max(0.4 / self.radius / PROFILE_STEP, 0.5)  # no finer than the pixels
        if self.detail.ndim == 1:
            sums = np.bincount(bins, self.detail, n_bins)
        else:
            in_bin = np.ones(len(bins)), bins, np.arange(len(bins) + 1)
            sums = self.detail @ sparse.csr_array(in_bin, shape=(len(bins), n_bins))
        sums = ndimage.gaussian_filter1d(sums, sigma)
        counts = ndimage.gaussian_filter1d(np.bincount(bins, minlength=n_bins) * 1.0, sigma)
        return sums / np.maximum(counts, 1e-9), counts

    def stripe_power(self, azimuth: float) -> float:
        profile, counts = self.profile(azimuth)
        return float(counts @ profile**2 / counts.sum())


def find_bands(pattern: np.ndarray, disc: Disc, dead: np.ndarray | None = None) -> list[Band]:
    """Return the bands with sharp edges that cross the disc of a mean pattern, strongest first."""
    pixels = disc_pixels(pattern, disc, dead)
    if pixels is None:
        return []
    azimuths = np.arange(180.0)
    power = np.array([pixels.stripe_power(azimuth) for azimuth in azimuths])
    if power.max() < _min_power(pixels):
        return []
    peaks, _ = scipy.signal.find_peaks(np.tile(power, 3), prominence=MIN_RIVAL_POWER * power.max())
    peaks = peaks[(peaks >= 180) & (peaks < 360)] - 180
    bands = []
    for peak in peaks[np.argsort(-power[peaks])][:4]:
        azimuth = _refined_azimuth(pixels, azimuths[peak]) % 180
        bands.append(Band(azimuth, _edges(pixels, azimuth), float(power[peak])))
    return [] if not bands or _is_trough(bands[0], disc) else bands


def band_along(
    pattern: np.ndarray, disc: Disc, azimuth: float, dead: np.ndarray | None = None
) -> Band | None:
    """Return the band of a known direction, or None if the mean pattern shows none there."""
    pixels = disc_pixels(pattern, disc, dead)
    if pixels is None:
        return None
    power = pixels.stripe_power(azimuth)
    band = Band(azimuth, _edges(pixels, azimuth), power)
    return None if power < _min_power(pixels) or _is_trough(band, disc) else band


def find_filling_band(pattern: np.ndarray, disc: Disc, dead: np.ndarray | None) -> Band | None:
    """Return the band whose rocking curve fills the disc of a small probe, if one does.

    To `find_bands` that curve is a shading, and the sharpest stripes are those of weak reflections.
    """
    pixels = disc_pixels(pattern, disc, dead)
    if pixels is None:
        return None
    knots = CURVE_STEP * np.arange(-13, 14)
    radius_squared = pixels.x**2 + pixels.y**2

    def residual(azimuth: np.ndarray) -> np.ndarray:
        splines = BSpline.design_matrix(pixels.across(azimuth[0]), knots, 3).toarray()
        design = np.column_stack([splines, radius_squared, radius_squared**2])
        return _residual_of(design, pixels.level)

    trials = np.arange(0.0, 180.0, 4.0)
    misfits = np.array([np.abs(residual(trial)).mean() for trial in trials[:, None]])
    contrast = np.median(misfits)
    if contrast < MIN_CURVE_CONTRAST or misfits.min() > MAX_CURVE_RESIDUAL * contrast:
        return None
    start = trials[misfits.argmin()] + 360  # see `_refined_azimuth`
    fit = optimize.least_squares(
        residual, [start], loss="soft_l1", f_scale=misfits.min() + 1e-9, diff_step=1e-4
    )
    azimuth = float(fit.x[0] % 180)
    return Band(azimuth, _edges(pixels, azimuth), pixels.stripe_power(azimuth))


def _residual_of(design: np.ndarray, values: np.ndarray) -> np.ndarray:
    """Return what a linear fit leaves of some values; its terms may be redundant."""
    normal = design.T @ design + 1e-6 * np.eye(design.shape[1])
    return values - design @ np.linalg.solve(normal, design.T @ values)


def _is_trough(band: Band, disc: Disc) -> bool:
    width = (band.edges[1] - band.edges[0]) / disc.radius
    return width > BROAD_WIDTH and band.power < FAINT_CONTRAST**2


def _min_power(pixels: DiscPixels) -> float:
    """Return the power of stripes below which they may be noise or shading."""
    usual = np.quantile([pixels.stripe_power(azimuth) for azimuth in range(0, 180, 5)], 0.25)
    return max(MIN_STRIPE_CONTRAST**2, MIN_STRIPE_RATIO * float(usual))


def disc_pixels(patterns: np.ndarray, disc: Disc, dead: np.ndarray | None) -> DiscPixels | None:
    """Return the disc of a pattern (h, w), or of several (n, h, w); None if it is too small."""
    centre = np.reshape(disc.centre[::-1], (2, 1, 1))
    y, x = (np.indices(patterns.shape[-2:]) - centre) / disc.radius
    mean = patterns.reshape(-1, *x.shape).mean(axis=0)
    used = (np.hypot(x, y) < PROFILED_RADIUS) & (mean > 0)
    if dead is not None:
        used &= ~dead
    if used.sum() < 100:
        return None
    level = np.log(np.maximum(patterns[..., used], MIN_LEVEL * mean[used]).astype(float))
    shading = _shading_terms(x[used], y[used])
    flat = np.zeros(patterns.shape)
    flat[..., used] = level - (shading @ np.linalg.lstsq(shading, level.T, rcond=None)[0]).T
    sigma = BACKGROUND_SIGMA * disc.radius
    coverage = ndimage.gaussian_filter(used * 1.0, sigma)[used]
    background = ndimage.gaussian_filter(flat, (0,) * (flat.ndim - 2) + (sigma, sigma))
    detail = flat[..., used] - background[..., used] / coverage
    return DiscPixels(x[used], y[used], level, detail, float(disc.radius))


def _shading_terms(x: np.ndarray, y: np.ndarray) -> np.ndarray:
    """Return smooth functions (n, k) of the position in the disc, for what is no band."""
    powers = [x**i * y**j for i in range(5) for j in range(5 - i)]
    return np.column_stack([*powers, (x**2 + y**2) ** 4])


def _edges(pixels: DiscPixels, azimuth: float) -> tuple[float, float]:
    """Return where the profile changes most on either side of the band's middle, px."""
    profile, counts = pixels.profile(azimuth)
    positions = np.linspace(-1, 1, len(profile))
    change = np.gradient(profile) ** 2 * counts**2
    weighted = profile * counts
    symmetry = np.convolve(weighted, weighted)  # about every half step
    centre = np.maximum(symmetry, -ODD_WEIGHT * symmetry).argmax() * PROFILE_STEP / 2 - 1
    weights = change * np.exp(-0.5 * ((positions - centre) / BAND_WINDOW) ** 2) + 1e-30
    half_width = np.average(np.abs(positions - centre), weights=weights**2)
    return float((centre - half_width) * pixels.radius), float(
        (centre + half_width) * pixels.radius
    )


def _refined_azimuth(pixels: DiscPixels, start: float) -> float:
    """Return the direction along which one profile explains the band best; others are outliers."""
    centre = sum(_edges(pixels, start)) / 2 / pixels.radius
    near = np.flatnonzero(np.abs(pixels.across(start) - centre) < 0.4)
    near = near[:: len(near) // 3000 + 1]
    spacing = max(0.8 / pixels.radius, 0.03)
    knots = np.arange(-0.5 - 4 * spacing, 0.5 + 5 * spacing, spacing) + centre
    shading, level = _shading_terms(pixels.x[near], pixels.y[near]), pixels.level[near]

    def residual(azimuth: np.ndarray) -> np.ndarray:
        splines = BSpline.design_matrix(pixels.across(azimuth[0])[near], knots, 3).toarray()
        return _residual_of(np.column_stack([splines, shading]), level)

    scale = np.median(np.abs(residual(np.array([start])))) + 1e-9
    # Counted from far away, so that the relative step of the derivative is a usable angle.
    fit = optimize.least_squares(
        residual,
        [start + 360],
        bounds=(start + 356, start + 364),
        loss="cauchy",
        f_scale=2 * scale,
        diff_step=1e-4,
    )
    return float(fit.x[0] - 360)
