"""A mean pattern made ready for indexing: its Bragg lines, told from all that is no line."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

import numpy as np
from scipy import ndimage
from scipy.interpolate import BSpline

from hyperspy_stereo.scan.disc import Disc

MAX_RADIUS_PX = 22.0  # larger discs are binned
BEYOND_RIM_RAD, MAX_USED_RADII = 0.03, 2.0  # how far bright lines are sought outside the disc
RING_WIDTH_PX = 0.5
# Standard deviations, relative to the level of the disc.
NOISE = 0.004  # of what a good fit leaves in the disc
DARK_NOISE = 0.25  # of `NOISE`, where no electrons arrive
RIM_ERROR_PX = 0.04  # by which the rim may lie elsewhere than the background says
SHADING_STD, RING_STD, BAND_STD = 0.05, 0.05, 0.03
SHADING_SPACING_PX, BAND_SPACING_PX = 6.0, 1.2  # of the knots
BAND_HALF_WIDTH_RAD = 0.014  # of the part of a band whose profile is left free
BAND_SHIFTS_RAD = (-0.025, -0.0125, 0.0, 0.0125, 0.025)  # of the discs of a usual systematic row


@dataclass(frozen=True, eq=False)
class Pattern:
    """A mean pattern with a round disc, relative to the level of that disc.

    Attributes
    ----------
    image : (H, W) ndarray
        Intensities.
    used : (H, W) bool ndarray
        Pixels that are indexed.
    disc : Disc
        Bright-field disc, in these pixels.
    rad_per_px : float
        Angle of a pixel by the convergence angle that was given.
    whole_scan : Pattern or None
        If only the inside of the disc is used: the mean pattern, which has the rim and the halo.
    """

    image: np.ndarray
    used: np.ndarray
    disc: Disc
    rad_per_px: float
    whole_scan: Pattern | None = None

    @classmethod
    def of_mean(
        cls,
        mean: np.ndarray,
        bad_pixels: np.ndarray,
        disc: Disc,
        stretch: np.ndarray | None,
        convergence_angle: float,
    ) -> Pattern:
        """Crop, bin and round the mean pattern of a scan; `convergence_angle` is in mrad."""
        used_radii = min(1 + BEYOND_RIM_RAD / (1e-3 * convergence_angle), MAX_USED_RADII)
        binning = int(np.ceil(disc.radius / MAX_RADIUS_PX))
        half_side = int(np.ceil(used_radii * disc.radius / binning)) + 1
        side = 2 * half_side + 1
        # A round disc keeps its pixels, without interpolation.
        corner = np.rint(disc.centre) - binning * half_side
        offsets = np.moveaxis(np.indices((side * binning,) * 2)[::-1], 0, -1) + corner - disc.centre
        if stretch is not None:
            offsets = offsets @ stretch.T
        x, y = np.moveaxis(offsets + disc.centre, -1, 0)
        # The border of the frame is smeared where a descan was undone.
        is_good = ndimage.binary_erosion(np.ones(mean.shape, bool)) & ~bad_pixels
        layers = np.array(
            [
                ndimage.map_coordinates(mean, [y, x], float, order=1, mode="nearest"),
                ndimage.map_coordinates(is_good, [y, x], float, order=1, mode="grid-constant"),
            ]
        )
        image, coverage = layers.reshape(2, side, binning, side, binning).mean(axis=(2, 4))

        centre_x, centre_y = (disc.centre - corner + 0.5) / binning - 0.5
        binned = Disc((centre_x, centre_y), disc.radius / binning, disc.edge_width / binning)
        rows, columns = np.indices(image.shape)
        radii = np.hypot(columns - centre_x, rows - centre_y) / binned.radius
        used = (coverage > 0.75) & (radii < used_radii)
        level = np.median(image[used & (radii < 1)])
        return cls(image / level, used, binned, 1e-3 * convergence_angle / binned.radius)

    @property
    def cone(self) -> float:
        """Convergence semi-angle, rad."""
        return self.disc.radius * self.rad_per_px

    @cached_property
    def detail(self) -> np.ndarray:
        """The used pixels (n,) less the mean at their distance from the centre."""
        return self.image[self.used] - self.illumination(self.radii)

    @cached_property
    def positions(self) -> np.ndarray:
        """x and y (n, 2) of the used pixels from the centre of the disc, px."""
        return np.argwhere(self.used)[:, ::-1] - np.array(self.disc.centre)

    @cached_property
    def radii(self) -> np.ndarray:
        """Distance (n,) of the used pixels from the centre of the disc, px."""
        return np.hypot(*self.positions.T)

    @cached_property
    def _radial_profile(self) -> tuple[np.ndarray, np.ndarray]:
        rings = np.rint(self.radii / RING_WIDTH_PX).astype(int)
        numbers = np.unique(rings)
        radii = ndimage.mean(self.radii, rings, numbers)
        levels = ndimage.mean(self.image[self.used], rings, numbers)
        # The inner rings have few pixels, and are crossed by lines.
        widths = np.where(radii < self.disc.radius - 2, 0.15 * self.disc.radius, 0.1)
        kernel = np.exp(-0.5 * ((radii[:, None] - radii) / widths[:, None]) ** 2) * (radii + 1)
        kernel[np.ix_(radii < self.disc.radius - 2, radii >= self.disc.radius - 2)] = 0
        return radii, np.maximum(kernel @ levels / kernel.sum(axis=1), 0)

    def illumination(self, radii: np.ndarray) -> np.ndarray:
        """Return the mean level at distances in px: the disc with the halo around it."""
        return np.interp(radii, *(self.whole_scan or self)._radial_profile)

    def local_mean(self, values: np.ndarray, sigma: float) -> np.ndarray:
        """Return the Gaussian mean (n,) over `sigma` px of values (n,) at the used pixels."""
        layers = np.zeros((2, *self.used.shape))
        layers[:, self.used] = values, np.ones(len(values))
        sums, weights = ndimage.gaussian_filter(layers, (0, sigma, sigma))[:, self.used]
        return sums / weights

    def aperture(self, radii: np.ndarray) -> np.ndarray:
        """Return the level of the bare disc, 0 to 1, at distances in px."""
        return np.clip(0.5 + self.disc.radius - radii, 0, 1)

    @cached_property
    def noise(self) -> np.ndarray:
        """Standard deviation (n,) of the used pixels about a good fit."""
        level = self.illumination(self.radii)
        slope = self.illumination(self.radii + 0.5) - self.illumination(self.radii - 0.5)
        return np.hypot(NOISE * np.sqrt(level + DARK_NOISE**2), RIM_ERROR_PX * slope)


@dataclass(frozen=True, eq=False)
class Background:
    """What a pattern may show besides Bragg lines: shading, rings, and the profile of one band.

    Diffuse electrons and defects change a strong band in ways that Bloch waves do not describe.
    All these are a Gaussian process with a basis of splines, which is marginalised.

    Attributes
    ----------
    band_azimuth : float
        Direction of the band, degrees.
    noise : (n,) ndarray
        Standard deviation of the used pixels.
    basis : (n, k) ndarray
        Orthonormal shapes of the background, in units of the noise.
    damping : (k,) ndarray
        Fraction of each shape that `whiten` removes.
    """

    band_azimuth: float
    noise: np.ndarray
    basis: np.ndarray
    damping: np.ndarray

    @classmethod
    def of(cls, pattern: Pattern, azimuth: float, centre: float) -> Background:
        """Describe it for a band along `azimuth` degrees, `centre` px from that of the disc."""
        shapes = [*_shading_shapes(pattern), *_band_shapes(pattern, azimuth, centre)]
        columns = np.hstack(shapes) / pattern.noise[:, None]
        variances, mixtures = np.linalg.eigh(columns.T @ columns)
        matters = variances > 0.05
        basis = columns @ (mixtures[:, matters] / np.sqrt(variances[matters]))
        damping = 1 - 1 / np.sqrt(1 + variances[matters])
        return cls(azimuth, pattern.noise, basis.astype(np.float32), damping.astype(np.float32))

    def whiten(self, values: np.ndarray) -> np.ndarray:
        """Return values (..., n) in units of noise and background, so that squares add up."""
        return self._damped(values / self.noise)

    def matched_weights(self, values: np.ndarray) -> np.ndarray:
        """Return the weights (n,) with which a sum over a template correlates it with values."""
        return self._damped(self.whiten(values)) / self.noise

    def _damped(self, scaled: np.ndarray) -> np.ndarray:
        amounts = scaled.astype(np.float32) @ self.basis
        return scaled - (amounts * self.damping) @ self.basis.T


def _splines(positions: np.ndarray, low: float, high: float, spacing: float) -> np.ndarray:
    """Return the quadratic B-splines (n, k) that lie between two limits."""
    knots = np.arange(low - 3 * spacing, high + 3.99 * spacing, spacing)
    inside = np.clip(positions, knots[2], knots[-3])
    return BSpline.design_matrix(inside, knots, 2).toarray()[:, 1:-1]


def _shading_shapes(pattern: Pattern) -> list[np.ndarray]:
    """Return shapes (n, k) for an uneven level, a radial profile, and a rim that is not round."""
    x, y = pattern.positions.T
    radii, rim = pattern.radii, pattern.disc.radius
    across, down = (_splines(a, a.min(), a.max(), SHADING_SPACING_PX) for a in (x, y))
    shading = (across[:, :, None] * down[:, None]).reshape(len(x), -1)
    level = np.sqrt(pattern.illumination(radii) + DARK_NOISE**2)
    shapes = [SHADING_STD * level[:, None] * shading]
    shapes.append(RING_STD * _splines(radii, rim - 2, rim + 2, 0.7))
    at_rim = _splines(radii, rim - 1, rim + 1, 1.0)
    angle = np.arctan2(y, x)[:, None]
    for order in (1, 2):
        shapes += [RING_STD * at_rim * wave(order * angle) for wave in (np.cos, np.sin)]
    return shapes


def _band_shapes(pattern: Pattern, azimuth: float, centre: float) -> list[np.ndarray]:
    """Return shapes (n, k) for any profile across a band, under each disc of its row."""
    normal = np.array([-np.sin(np.radians(azimuth)), np.cos(np.radians(azimuth))])
    half_width = BAND_HALF_WIDTH_RAD / pattern.rad_per_px
    across = pattern.positions @ normal - centre
    profiles = BAND_STD * _splines(across, -half_width, half_width, BAND_SPACING_PX)
    shapes = []
    for shift in BAND_SHIFTS_RAD:
        radii = np.hypot(*(pattern.positions + shift / pattern.rad_per_px * normal).T)
        shapes.append(profiles * pattern.illumination(radii)[:, None])
    return shapes
