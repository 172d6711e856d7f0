"""The spots or discs of one diffraction pattern. Positions are complex: column + 1j * row."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

import numpy as np
from scipy import fft, ndimage, special
from scipy.stats import trim_mean
from skimage.draw import disk

from hyperspy_stereo.engines.multiview.preparing import binned
from hyperspy_stereo.image.peaks import find_peaks

MAX_SIDE_PX = 560  # the shorter side is binned to this; all sizes below are in binned pixels
HOT_PIXEL_RATIO = 8.0  # to the brightest neighbour
DYNAMIC_RANGE = 1e5  # beyond which nothing is sought, even without noise
OCTAVES = (1, 2, 4)  # further binnings, for larger spots
SPOT_SIGMAS_PX = (1.2, 1.75, 2.55)  # within an octave; spots are peaks of their differences
SPOT_RADIUS_SIGMAS = 2.5
PEAK_RADIUS_PX = 1.0  # all spots have one shape, so that their height stands for their flux
MIN_SIGNAL_TO_NOISE = 5.5
MIN_CONTRAST = 0.05  # of a spot, relative to its background
MAX_SHADOW = 0.3  # intensity behind a beam stop, over that around it
SATURATION = 0.97  # of the brightest pixel
CORNER = (0.14, 0.33)  # of height and width; what is white there is a scale bar or text
MIN_ROUNDNESS = 0.45  # the drop from a peak along its ridge, over the drop across it
MIN_DISC_RADIUS_PX = 9.0
MAX_SPOT_RADIUS_PX = 14.0
BRIGHT_LEVEL = 0.3  # of the brightest pixel; the area above it limits the radius of discs
DISC_RADIUS_RANGE = (0.25, 1.5)  # relative to a circle of that area
CHANCE_RIM_PX = 1.7  # a line touches about sqrt(this / radius) of a rim
MIN_RIM_FRACTION = 0.5  # of the clearest disc, along which its edge shows
RIM_WIDTH_PX = 2.5
MIN_RIM_CONTRAST = 1.15  # of the clearest disc, inside over outside
RELATIVE_SIGMA = 0.1  # of a position, as a fraction of the radius
SIGMA_LIMITS_PX = (0.4, 1.4)
MAX_SPOTS = 80
CIRCLE = np.exp(2j * np.pi * np.arange(32) / 32)


@dataclass(frozen=True, eq=False)
class Spots:
    """A binned pattern that is bright on black, and its n spots, the brightest first."""

    intensity: np.ndarray
    binning: int
    noise_floor: float
    positions: np.ndarray  # (n,) complex
    radii: np.ndarray
    fluxes: np.ndarray  # relative to the brightest

    @property
    def side(self) -> int:
        """The shorter side of the binned pattern."""
        return min(self.intensity.shape)

    @property
    def sigmas(self) -> np.ndarray:
        """The errors (n,) of the positions: the glow of its neighbours shifts a wide spot."""
        return np.clip(RELATIVE_SIGMA * self.radii, *SIGMA_LIMITS_PX)

    @cached_property
    def diffuse(self) -> np.ndarray:
        """The intensity, with zeros on the spots."""
        diffuse = self.intensity.copy()
        for position, radius in zip(self.positions, self.radii + RIM_WIDTH_PX, strict=True):
            diffuse[disk((position.imag, position.real), radius, shape=diffuse.shape)] = 0
        return diffuse

    @property
    def middle(self) -> complex:
        """The position of the middle of the camera."""
        height, width = self.intensity.shape
        return complex(width - 1, height - 1) / 2

    def to_original(self, positions: np.ndarray | complex) -> np.ndarray:
        """Return column and row (..., 2) of some positions in the pattern before its binning."""
        pairs = np.stack([np.real(positions), np.imag(positions)], axis=-1)
        return (pairs + 0.5) * self.binning - 0.5

    def from_original(self, column: float, row: float) -> complex:
        """Return the position of a pixel of the pattern before its binning."""
        return complex(column + 0.5, row + 0.5) / self.binning - (0.5 + 0.5j)


def find_spots(pattern: np.ndarray) -> Spots:
    """Return the round features of a pattern (H, W), which may be a negative."""
    binning = -(-min(pattern.shape) // MAX_SIDE_PX)
    intensity = _erase_drawings(_bright_on_black(pattern, binning))
    intensity /= intensity.max() or 1
    floor = _noise_floor(intensity)

    features = _find_discs(intensity, floor)
    # The fringes and overlaps of wide discs look like spots.
    has_wide_discs = len(features) > 1 and features[0][1] > MAX_SPOT_RADIUS_PX
    blobs = [] if has_wide_discs else _find_blobs(_restore_peaks(intensity), floor)
    for position, radius, flux in blobs:
        if all(abs(position - other) > size + radius * 3 / 4 for other, size, _ in features):
            features.append((position, radius, flux))
    features.sort(key=lambda feature: -feature[2])
    positions, radii, fluxes = np.array(features[:MAX_SPOTS], complex).reshape(-1, 3).T
    return Spots(intensity, binning, floor, positions, radii.real, fluxes.real / fluxes.real[:1])


def sample(image: np.ndarray, positions: np.ndarray) -> np.ndarray:
    """Return the interpolated values of an image at complex positions."""
    return ndimage.map_coordinates(image, [positions.imag, positions.real], order=1, mode="nearest")


def _bright_on_black(pattern: np.ndarray, binning: int) -> np.ndarray:
    """Return the binned pattern above its black level, without hot pixels."""
    is_finite = np.isfinite(pattern)
    pattern = np.where(is_finite, pattern - np.median(pattern[is_finite]), 0).astype(np.float32)
    size = np.abs(pattern)
    neighbours = ndimage.maximum_filter(size, footprint=[[0, 1, 0], [1, 0, 1], [0, 1, 0]])
    pattern = np.where(size > HOT_PIXEL_RATIO * neighbours, np.sign(pattern) * neighbours, pattern)
    pattern = binned(pattern, binning)

    smooth = ndimage.uniform_filter(pattern, 3).astype(float)
    top, left = np.array(smooth.shape) // 5
    polarity = 1 if (smooth[top:-top, left:-left] ** 3).sum() >= 0 else -1
    black = float(np.quantile(polarity * smooth[::2, ::2], 0.005))
    return np.maximum(polarity * pattern - black, 0)


def _erase_drawings(intensity: np.ndarray) -> np.ndarray:
    height, width = np.multiply(intensity.shape, CORNER).astype(int)
    is_drawn = intensity > SATURATION * intensity.max()
    is_drawn[height:-height] = is_drawn[:, width:-width] = False
    if not is_drawn.any():
        return intensity
    is_drawn = ndimage.maximum_filter(is_drawn, height)
    return np.where(is_drawn, np.minimum(intensity, np.median(intensity[is_drawn])), intensity)


def _restore_peaks(intensity: np.ndarray) -> np.ndarray:
    """Put a peak on each saturated area, the higher the wider the area is."""
    restored = intensity.copy()
    labels, _ = ndimage.label(intensity > SATURATION)
    for label, box in enumerate(ndimage.find_objects(labels), 1):
        height, width = labels[box].shape
        if intensity[box][height // 2, width // 2] < MAX_SHADOW:  # the glow around a beam stop
            continue
        depth = ndimage.distance_transform_edt(np.pad(labels[box] == label, 1))[1:-1, 1:-1]
        restored[box] += np.maximum(depth - 1, 0)
    return restored


def _noise_floor(intensity: np.ndarray) -> float:
    """Return the intensity below which the camera's noise and its grey steps matter."""
    steps = np.abs(np.diff(intensity[::4]))
    typical = np.median(steps[steps > 0]) if steps.any() else 0
    # In a picture that is black but for its spots, all steps are those of the spots.
    limit = max(np.quantile(steps, 0.9), 1 / 255)
    return float(min(typical, limit)) + 1 / DYNAMIC_RANGE


def _robust_std(values: np.ndarray) -> float:
    """Return the noise of a filtered pattern; its dark margins may have none."""
    sizes = np.abs(values[::2, ::2])
    top, left = np.array(sizes.shape) // 4
    typical = max(np.median(sizes), np.quantile(sizes[top:-top, left:-left], 0.35))
    return 1.48 * float(typical) + 0.02 / np.sqrt(DYNAMIC_RANGE)


def _find_centres(response: np.ndarray, threshold: float, distance: int) -> np.ndarray:
    """Return the positions of the highest peaks, refined by a parabola along each axis."""
    rows, columns = find_peaks(response, distance, threshold, border=3)[: 4 * MAX_SPOTS].T
    peaks = columns + 1j * rows
    centres = peaks.copy()
    for step in (1, 1j):
        before, at, after = sample(response, peaks + step * np.array([[-1], [0], [1]]))
        centres += step * (after - before) / np.maximum(2 * (2 * at - before - after), 1e-12)
    return centres


def _find_blobs(intensity: np.ndarray, floor: float) -> list[tuple[complex, float, float]]:
    """Return position, radius and flux of the round peaks at each scale, the clearest first."""
    amplitude = np.sqrt(intensity + floor)  # its noise is about even
    blobs, responses = [], []
    for octave in OCTAVES:
        reduced = binned(amplitude, octave)
        blurred = [ndimage.gaussian_filter(reduced, sigma, truncate=3) for sigma in SPOT_SIGMAS_PX]
        for sigma, fine, coarse in zip(SPOT_SIGMAS_PX, blurred, blurred[1:], strict=False):
            response = fine - coarse
            radius = SPOT_RADIUS_SIGMAS * sigma
            centres = _find_centres(response, MIN_SIGNAL_TO_NOISE * _robust_std(response), 1)
            centres = centres[_is_spot(blurred[0], centres, radius, floor)]
            centres = centres[_exceeds_local_noise(response, centres, radius)]
            clarity = sample(response, centres) / np.cbrt(octave * sigma)  # a spot before its halo

            centres = octave * centres + (octave - 1) * (0.5 + 0.5j)
            radius *= octave
            is_clear = ~_touches_stop(intensity, centres, 1.2 * radius, floor)
            centres = centres[is_clear]
            responses += clarity[is_clear].tolist()
            inside = sample(intensity, centres[:, None] + PEAK_RADIUS_PX * CIRCLE[::4]).mean(axis=1)
            background = np.median(sample(intensity, centres[:, None] + radius * CIRCLE), axis=1)
            fluxes = np.maximum(inside - background, 1 / DYNAMIC_RANGE)
            blobs += [(centre, radius, flux) for centre, flux in zip(centres, fluxes, strict=True)]
    return [blobs[index] for index in np.argsort(responses)[::-1]]


def _is_spot(amplitude: np.ndarray, centres: np.ndarray, radius: float, floor: float) -> np.ndarray:
    """Tell spots from noise, Kikuchi lines, and the glow beside a beam stop."""
    peaks = sample(amplitude, centres) ** 2 - floor
    rims = sample(amplitude, centres[:, None] + radius * CIRCLE) ** 2 - floor
    background = np.median(rims, axis=1)
    drops = peaks[:, None] - rims
    both_ways = drops.reshape(len(centres), 2, len(CIRCLE) // 2).mean(axis=1)
    is_round = both_ways.min(axis=1) > MIN_ROUNDNESS * both_ways.max(axis=1)
    is_distinct = peaks > (1 + MIN_CONTRAST) * background + floor
    is_beside_stop = rims.min(axis=1) < MAX_SHADOW * background
    level = np.where(is_beside_stop, 1.5 * rims.max(axis=1), np.quantile(rims, 0.75, axis=1))
    return is_round & is_distinct & (peaks > level)


def _exceeds_local_noise(response: np.ndarray, centres: np.ndarray, radius: float) -> np.ndarray:
    """Compare peaks with the scatter on rings around them, since few cameras are linear."""
    rings = sample(response, centres[:, None, None] + radius * np.outer([2, 3, 4], CIRCLE))
    differences = np.abs(rings - np.roll(rings, 2, axis=2)).reshape(-1, 3 * len(CIRCLE))
    return sample(response, centres) > MIN_SIGNAL_TO_NOISE * np.median(differences, axis=1)


def _touches_stop(
    intensity: np.ndarray, centres: np.ndarray, radius: float, floor: float
) -> np.ndarray:
    """Return whether a part of each circle is far darker than the light on its rim."""
    circles = centres[:, None, None] + radius * np.outer([0.35, 0.6, 0.8, 1.0], CIRCLE)
    rings = sample(intensity, circles)
    darkest = ndimage.uniform_filter1d(rings, 3, mode="wrap").min(axis=(1, 2))
    return darkest + floor < MAX_SHADOW * np.median(rings[:, -1], axis=1)


def _find_discs(intensity: np.ndarray, floor: float) -> list[tuple[complex, float, float]]:
    """Return position, radius and flux of discs of one size, which may overlap, by their rims."""
    bright_area = np.count_nonzero(intensity > BRIGHT_LEVEL + np.median(intensity) / 2)
    smallest, largest = np.multiply(DISC_RADIUS_RANGE, np.sqrt(bright_area / np.pi))
    if largest < MIN_DISC_RADIUS_PX:
        return []
    amplitude = np.sqrt(intensity + floor)
    radii = np.arange(smallest, largest, 2)
    radius = 2 * _fit_radius(_find_edges(binned(amplitude, 2)), radii / 2)
    if radius < MIN_DISC_RADIUS_PX:
        return []
    edges = _find_edges(amplitude)
    radius = _fit_radius(edges, radius + np.arange(-1, 2))
    directions = edges / (np.abs(edges) + _robust_std(edges))
    (rim_fraction,) = _correlate_rims(directions, np.array([radius]))
    centres = _find_centres(rim_fraction, np.sqrt(CHANCE_RIM_PX / radius), round(radius / 4) + 3)
    is_clear = sample(rim_fraction, centres) > MIN_RIM_FRACTION
    # A radius that is slightly wrong makes a small ring of each peak.
    for _ in range(3):
        nearby = centres[:, None] + np.outer([1, 2], CIRCLE).ravel()
        centres = np.average(nearby, 1, sample(rim_fraction, nearby).clip(1e-6) ** 2)

    intensity = _restore_peaks(intensity) if radius < MAX_SPOT_RADIUS_PX else intensity
    inside = sample(intensity, centres[:, None] + (radius - RIM_WIDTH_PX) * CIRCLE)
    outside = sample(intensity, centres[:, None] + (radius + RIM_WIDTH_PX) * CIRCLE)
    is_clear &= np.median(inside / (outside + floor), axis=1) > MIN_RIM_CONTRAST
    if not (is_clear & ~_touches_stop(intensity, centres, radius - RIM_WIDTH_PX, floor)).any():
        return []
    # The rims of other discs cross this one, and may be far brighter.
    fluxes = trim_mean(inside - outside, 0.125, axis=1)
    discs = [(centres[index], radius, fluxes[index]) for index in np.flatnonzero(fluxes > 0)]
    is_one_spot = len(discs) == 1 and radius < MAX_SPOT_RADIUS_PX
    return [] if is_one_spot else discs


def _find_edges(amplitude: np.ndarray) -> np.ndarray:
    """Return the complex gradient of an image without its smooth background."""
    sharp = ndimage.gaussian_filter(amplitude, 1.0) - ndimage.gaussian_filter(amplitude, 2.5)
    down, right = np.gradient(sharp)
    return right + 1j * down


def _fit_radius(edges: np.ndarray, radii: np.ndarray) -> float:
    """Return the radius of the clearest rim; of two alike, the longer one counts more."""
    return float(radii[np.argmax(np.max(_correlate_rims(edges, radii), (1, 2)) * radii**0.25)])


def _correlate_rims(gradient: np.ndarray, radii: np.ndarray) -> list[np.ndarray]:
    """Return the mean inward gradient on a circle around each pixel, for each of some radii.

    This Hough transform is, by Gauss's theorem, the convolution of the divergence with a disc.
    """
    height, width = gradient.shape
    shape = [fft.next_fast_len(side + int(radii.max() / 2), real=True) for side in gradient.shape]
    down, right = fft.fftfreq(shape[0])[:, None], fft.rfftfreq(shape[1])
    frequency = np.maximum(np.hypot(down, right), 1e-9).astype(np.float32)
    divergence = right * fft.rfft2(gradient.real, shape) + down * fft.rfft2(gradient.imag, shape)
    spectrum = (-1j * divergence / frequency).astype(np.complex64)
    return [
        fft.irfft2(spectrum * special.j1(2 * np.pi * radius * frequency), shape)[:height, :width]
        for radius in radii.tolist()
    ]
