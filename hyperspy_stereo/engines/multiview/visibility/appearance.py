"""What one image shows along projected lines, relative to the visible lines nearby.

Lengths are in working pixels, and lines are bright.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.polylines import POINT_SPACING_PX, Polylines, normalise

PROFILE_RADIUS_PX = 12
CORE_RADIUS_PX = 5  # of the part of a profile whose amplitude is taken
CREST_OFFSETS_PX = np.linspace(-3, 3, 13)
FINE_OFFSETS_PX = np.array([1, 2, 3, 4, 6, 8, 11])
COARSE_OFFSETS_PX = np.array([2, 4, 7, 11])
BACKGROUND_SIGMA_PX = 6.0
NARROW_SIGMA_PX = 1.5
WIDE_SIGMA_PX = 3.5
STROKE_SIGMA_PX = 2.0  # of the lines in a drawing of the network
STRETCH_SIGMA_POINTS = 2.5  # over which profiles are averaged
MIN_SHOWN_DETECTION = 0.25  # of a line that can cover another
CLEARANCE_PX = 7.0  # from other lines, whose contrast would be taken for a line's own
N_NEIGHBOURS = 12  # points among which another line is sought
OVERLAPPED_WEIGHT = 0.04
FAINT_STRENGTHS = 0.5, 0.75  # from a line that is absent to one that is present
MIN_ABSENT_FRACTION = 0.85  # of the length, in an image that shows hardly any line
MIN_STRENGTH_OVER_NOISE = 2.5  # of a line that would be visible there
CELL_PX = 24  # of the map of the typical contrast
NEIGHBOURHOOD_SIGMA_PX = 90.0
WHOLE_VIEW_WEIGHT = 0.2  # of the mean of a view, in the typical contrast of a neighbourhood
NOISE_SIGMA_PX = 0.7


class Appearance(NamedTuple):
    """What an image shows at N points; that of several images has their axis in front.

    Attributes
    ----------
    strengths : (3, N) ndarray
        Square roots of a narrow ridge, a wide ridge and the amplitude; about 1 on visible lines.
    detection : (N,) ndarray
        Probability of a line, averaged along it.
    clearance : (N,) ndarray
        1 away from other visible lines, less near them, and 0 outside the image.
    background : (N,) ndarray
        Excess of the background over its median, in amplitudes of a visible line.
    lengths : (N,) ndarray
        Length of the projected unit tangent.
    even, odd : (n, N) ndarray
        The parts of the profiles that keep their sign with the sense of a line, and that change it.
    """

    strengths: np.ndarray
    detection: np.ndarray
    clearance: np.ndarray
    background: np.ndarray
    lengths: np.ndarray
    even: np.ndarray
    odd: np.ndarray

    @classmethod
    def stack(cls, of_images: list[Appearance]) -> Appearance:
        """Return the appearance of the same points in several images."""
        return cls(*(np.array(each, np.float32) for each in zip(*of_images, strict=True)))

    @property
    def weights(self) -> np.ndarray:
        """From 0 to 1; low where a line is steep, or overlaps another."""
        presence = np.interp(self.strengths[..., 0, :], FAINT_STRENGTHS, (0, 1))
        # An overlap can only add contrast: where there is none, the line is invisible all the same.
        clarity = np.maximum(self.clearance, (1 - presence) / 2)
        return (self.clearance > 0) * self.lengths * clarity


def measure_appearance(
    image: np.ndarray, lines: Polylines, positions: np.ndarray, detection: np.ndarray
) -> Appearance:
    """Measure lines at their `positions` (N, 2); the `detection` (N,) is NaN off valid pixels."""
    ahead, behind = lines.neighbours(1), lines.neighbours(-1)
    chords = positions[ahead] - positions[behind]
    chords_in_space = np.linalg.norm(lines.points[ahead] - lines.points[behind], axis=1)
    lengths = np.minimum(np.hypot(*chords.T) / (chords_in_space + 1e-9), 1)
    normals = normalise(chords)[:, ::-1] * (-1, 1)
    is_inside = np.isfinite(detection)
    detection = is_inside * _average_along(lines, np.nan_to_num(detection), is_inside * 1.0)
    clearance = is_inside * _weigh_clearance(positions, lines.line, detection > MIN_SHOWN_DETECTION)

    smoothed = ndimage.gaussian_filter(image, NOISE_SIGMA_PX, output=np.float32, radius=2)
    background = ndimage.gaussian_filter(smoothed[::2, ::2], BACKGROUND_SIGMA_PX / 2, truncate=3)
    offsets = np.arange(-PROFILE_RADIUS_PX, PROFILE_RADIUS_PX + 1)
    x, y = np.rint((positions.T[:, None] + offsets[:, None] * normals.T[:, None]) / 2).astype(int)
    binned_pixels = np.ravel_multi_index((y, x), background.shape, mode="clip")
    profiles = sample_profiles(smoothed, positions, normals, PROFILE_RADIUS_PX)
    profiles -= background.take(binned_pixels)
    means = _average_along(lines, profiles, clearance)
    narrow = filter_ridges(means, NARROW_SIGMA_PX, CREST_OFFSETS_PX)
    wide = filter_ridges(means, WIDE_SIGMA_PX, CREST_OFFSETS_PX)
    core = slice(PROFILE_RADIUS_PX - CORE_RADIUS_PX, PROFILE_RADIUS_PX + CORE_RADIUS_PX + 1)
    amplitude = measure_amplitude(profiles[core], means[core])
    strengths = np.sqrt(np.maximum([narrow.max(axis=0), wide.max(axis=0), amplitude], 0))
    cells = (positions.clip(0, image.shape[::-1]) // CELL_PX).astype(int)
    typical = _find_typical(strengths, clearance * detection**2, cells)
    is_absent = is_inside & (detection < MIN_SHOWN_DETECTION)
    if is_absent.sum() > MIN_ABSENT_FRACTION * is_inside.sum():  # the typical line would be noise
        of_noise = np.median(strengths[:, is_absent], axis=1, keepdims=True)
        typical = np.maximum(typical, MIN_STRENGTH_OVER_NOISE * of_noise)
    typical_amplitude = typical[2] ** 2

    coarse, fine = (np.r_[-each[::-1], 0, each] for each in (COARSE_OFFSETS_PX, FINE_OFFSETS_PX))
    beside = binned_pixels[PROFILE_RADIUS_PX + coarse]
    on_line = binned_pixels[PROFILE_RADIUS_PX]
    beading = np.abs(profiles - means)[PROFILE_RADIUS_PX + coarse]
    drawn = np.bincount(on_line, POINT_SPACING_PX * lengths * detection, background.size)
    strokes = ndimage.gaussian_filter(
        drawn.reshape(background.shape), STROKE_SIGMA_PX / 2, truncate=2.5
    )
    across = (
        means[PROFILE_RADIUS_PX + fine] / typical_amplitude,
        beading / typical_amplitude,
        (background.take(beside) - background.take(on_line)) / typical_amplitude,
        strokes.take(beside) / 2,
    )
    even = [(each + each[::-1])[: len(each) // 2 + 1] for each in across]
    odd = [(each - each[::-1])[: len(each) // 2] for each in across]
    return Appearance(
        strengths=strengths / typical,
        detection=detection,
        clearance=clearance,
        background=(background.take(on_line) - np.median(background[::4, ::4])) / typical_amplitude,
        lengths=lengths,
        even=np.arcsinh(np.vstack(even, dtype=np.float32)),
        odd=np.arcsinh(np.vstack(odd, dtype=np.float32)),
    )


def _average_along(lines: Polylines, values: np.ndarray, weights: np.ndarray) -> np.ndarray:
    totals = lines.smooth(weights, STRETCH_SIGMA_POINTS) + 1e-9
    return lines.smooth(values * weights, STRETCH_SIGMA_POINTS) / totals


def _weigh_clearance(positions: np.ndarray, line: np.ndarray, is_shown: np.ndarray) -> np.ndarray:
    """Return a weight (N,) that is 1 for points away from all other visible lines."""
    tree = cKDTree(positions[is_shown])
    distances, nearest = tree.query(positions, N_NEIGHBOURS, distance_upper_bound=CLEARANCE_PX)
    distances[np.append(line[is_shown], -1)[nearest] == line[:, None]] = np.inf
    return np.clip((distances.min(axis=1) / CLEARANCE_PX) ** 3, OVERLAPPED_WEIGHT, 1)


def _find_typical(strengths: np.ndarray, weights: np.ndarray, cells: np.ndarray) -> np.ndarray:
    """Return the strengths (3, N) of the visible lines around some `cells` (N, 2)."""
    if not (weights * strengths).any():
        return np.full_like(strengths, np.inf)
    indices = cells[:, 0], cells[:, 1]

    def sum_nearby(values: np.ndarray) -> np.ndarray:
        sums = np.zeros(cells.max(axis=0) + 1)
        np.add.at(sums, indices, values)
        nearby = ndimage.gaussian_filter(sums, NEIGHBOURHOOD_SIGMA_PX / CELL_PX)[indices]
        return nearby + WHOLE_VIEW_WEIGHT * nearby.mean() + 1e-30

    presence = np.ones(len(weights))
    for _ in range(3):
        counted = weights * presence
        typical = np.array([sum_nearby(counted * each) for each in strengths]) / sum_nearby(counted)
        presence = np.interp((strengths / typical).mean(axis=0), FAINT_STRENGTHS, (0, 1))
    return typical


def sample_profiles(
    image: np.ndarray, positions: np.ndarray, normals: np.ndarray, radius: float, order: int = 1
) -> np.ndarray:
    """Return the values (2 radius + 1, n) of an image across n positions, one pixel apart."""
    offsets = np.arange(-radius, radius + 1)
    x, y = np.moveaxis(positions + offsets[:, None, None] * normals, 2, 0)
    return ndimage.map_coordinates(image, [y, x], order=order, mode="nearest")


def measure_amplitude(short_means: np.ndarray, long_means: np.ndarray) -> np.ndarray:
    """Return the contrast (n,) of profiles that were averaged over a short and a long stretch.

    Residual contrast changes sign with depth, and cancels over the long stretch. The short stretch
    is for lines whose own contrast oscillates.
    """
    return np.cbrt(np.ptp(short_means, axis=0) * np.ptp(long_means, axis=0) ** 2)


def filter_ridges(profiles: np.ndarray, sigma: float, centres: np.ndarray) -> np.ndarray:
    """Return the height (len(centres), n) of a ridge of a width at offsets from the middle, px."""
    offsets = np.arange(len(profiles)) - len(profiles) // 2
    squared = ((offsets - centres[:, None]) / sigma) ** 2
    wavelets = (1 - squared) * np.exp(-squared / 2)
    wavelets -= wavelets.mean(axis=1, keepdims=True)
    return wavelets @ profiles / sigma
