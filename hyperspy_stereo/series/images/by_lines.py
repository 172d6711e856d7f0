"""Registers images by their lines alone, for a foil whose faces have no texture.

Each point of a line in one image is a ray through the foil. Under the right shifts the ray has one
depth at which the other images show a line too, in a like direction. The score is the logarithm of
the likelihood of that against chance, summed over the rays. A beam search places image by image.
All lengths are in px of the flattened images.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import combinations
from typing import NamedTuple

import numpy as np
from scipy import fft, ndimage
from skimage.feature import peak_local_max, structure_tensor
from skimage.morphology import skeletonize

from hyperspy_stereo.series.images.placement import MAX_SHIFT_FRACTION, Placement

MIN_PROBABILITY = 0.35  # of a line in which rays begin
RAY_SPACING_PX, MAX_RAYS = 2, 800  # the second in each image
CORRELATED_PX = 8.0  # length of a line whose rays count as one
N_DIRECTIONS, DIRECTION_SIGMA_RAD, ASKEW_FRACTION = 8, 0.3, 0.05
TOLERANCE_PX = 0.8  # blur of the lines: each reflection shows a line a little beside its core
ROTATION_ERROR_RAD = 0.006  # adds to that blur in large images
MIN_LINE_FRACTION = 0.01  # of the pixels, so that one short line is no proof
# Probability that an image shows a line of another: under the same reflection, and under another.
SAME_G_VISIBILITY, OTHER_G_VISIBILITY = 0.85, 0.55
DEPTH_STEP_PX = 1.2  # of parallax between the depths that are tried
THICKNESS_PER_FIELD = (0.45, 0.8, 1.3)  # those that a search begins with
MAX_START_THICKNESS_NM = 1000.0
N_PAIR_PEAKS, N_PEAKS, BEAM_WIDTH, N_POLISHED = 4, 2, 10, 2
MIN_PEAK_DISTANCE_PX = 2
OUTLIER_LIKELIHOOD = 0.3  # of a ray that has no depth between the faces
NEIGHBOURS = np.array([(x, y) for x in (-1, 0, 1) for y in (-1, 0, 1) if x or y])


class LineRegistration(NamedTuple):
    """A `placement` and its `score`; and for each image by how much it beats other shifts."""

    placement: Placement
    score: float
    margins: np.ndarray
    gains: np.ndarray


class _Rays(NamedTuple):
    """Points (n, 2) of the lines of an image, the numbers of their directions, and weights."""

    xy: np.ndarray
    directions: np.ndarray
    weights: np.ndarray


@dataclass(frozen=True, eq=False)
class _Guess:
    """The `shifts` of the images that are placed, by their numbers, and the depths of the faces."""

    shifts: dict[int, np.ndarray]
    faces: tuple[float, float]

    def with_shift(self, number: int, shift: np.ndarray) -> _Guess:
        return replace(self, shifts=self.shifts | {number: shift})

    def without(self, number: int) -> _Guess:
        return replace(
            self, shifts={key: each for key, each in self.shifts.items() if key != number}
        )


def register_by_lines(
    line_maps: Sequence[np.ndarray], is_same_g: np.ndarray, unshifted: Placement
) -> LineRegistration | None:
    """Place images by their probabilities of a line; None if they have too few lines.

    `is_same_g` (S, S) marks the images that show the same lines.
    """
    search = _Search(line_maps, is_same_g, unshifted)
    guesses = search.place_pairs()
    if not guesses:
        return None
    for _ in range(len(line_maps) - 2):
        guesses = search.choose_best([new for each in guesses for new in search.extend(each)])
    polished = [search.polish(each) for each in search.choose_best(guesses)[:N_POLISHED]]
    best = max(polished, key=search.score)
    shifts = np.array([best.shifts[number] for number in range(len(line_maps))])
    placement = unshifted.shifted(shifts - shifts[0], best.faces)
    return LineRegistration(placement, search.score(best), *search.measure_margins(best))


class _Search:
    """The rays and the lines of all images, and the moves of the search."""

    def __init__(
        self, line_maps: Sequence[np.ndarray], is_same_g: np.ndarray, unshifted: Placement
    ) -> None:
        self._parallax, self._is_same_g = unshifted.parallax, is_same_g
        self._visibility = np.where(is_same_g, SAME_G_VISIBILITY, OTHER_G_VISIBILITY)
        self._depth_step = DEPTH_STEP_PX / unshifted.max_parallax
        self._field = unshifted.field_px
        self._max_thickness = MAX_START_THICKNESS_NM / unshifted.step
        self._max_shift = int(MAX_SHIFT_FRACTION * self._field)
        radius = int(0.6 * self._field)
        lines = unshifted.flatten(line_maps, radius)
        fields = unshifted.flatten([np.ones(each.shape) for each in line_maps], radius)
        tolerance = np.hypot(TOLERANCE_PX, ROTATION_ERROR_RAD * self._field / 2)
        angles = [_line_directions(each) for each in lines]
        self._rays = [_find_rays(*each) for each in zip(lines, angles, strict=True)]
        #: (S, directions, n, n): the likelihood of a line against chance, less 1.
        self._excess = np.array(
            [
                _excess_likelihood(*each, tolerance)
                for each in zip(lines, angles, fields, strict=True)
            ]
        )
        self._size = 2 * [fft.next_fast_len(2 * radius + 2 * self._max_shift, real=True)]
        self._spectra = fft.rfft2(np.log1p(OTHER_G_VISIBILITY * self._excess), self._size)

    def score(self, guess: _Guess) -> float:
        """Return the logarithm of the likelihood of a guess against chance."""
        depths, total = self._depths(guess.faces), 0.0
        for number in guess.shifts:
            likelihood = self._likelihood(guess, number, depths).mean(axis=1)
            total += self._rays[number].weights @ np.log(likelihood)
        return float(total) / len(guess.shifts)

    def choose_best(self, guesses: Sequence[_Guess]) -> list[_Guess]:
        """Return the guesses with the highest scores, the best first."""
        return sorted(guesses, key=self.score, reverse=True)[:BEAM_WIDTH]

    def place_pairs(self) -> list[_Guess]:
        """Return the likeliest shifts of the pairs of images that show the same lines."""
        with_lines = [number for number, rays in enumerate(self._rays) if len(rays.xy)]
        pairs = list(combinations(with_lines, 2))
        pairs = [pair for pair in pairs if self._is_same_g[pair]] or pairs
        thicknesses = np.minimum(self._field * np.array(THICKNESS_PER_FIELD), self._max_thickness)
        guesses = []
        for one, other in pairs:
            for thickness in np.unique(thicknesses):
                alone = _Guess({one: np.zeros(2)}, (-thickness / 2, thickness / 2))
                shifts = self._find_peaks(self._pair_table(alone, one, other), N_PAIR_PEAKS)
                guesses += [alone.with_shift(other, shift) for shift in shifts]
        return guesses

    def extend(self, guess: _Guess) -> list[_Guess]:
        """Return a guess with the image that fits it best, at the likeliest shifts."""
        waiting = [number for number in range(len(self._rays)) if number not in guess.shifts]
        tables = self._tables(guess, waiting)
        number = max(waiting, key=lambda each: tables[each].max())
        shifts = self._find_peaks(tables[number], N_PEAKS)
        return [guess.with_shift(number, shift) for shift in shifts]

    def polish(self, guess: _Guess) -> _Guess:
        """Place each image anew, move it in small steps, and fit the faces."""
        for number in list(guess.shifts):
            guess = max([guess, *self._placed_anew(guess, number)], key=self.score)
        for step in (1.0, 1.0, 0.5):
            guess = self._with_faces(guess)
            for number, shift in guess.shifts.items():
                moved = [guess.with_shift(number, shift + step * each) for each in NEIGHBOURS]
                guess = max([guess, *moved], key=self.score)
        return self._with_faces(guess)

    def measure_margins(self, guess: _Guess) -> tuple[np.ndarray, np.ndarray]:
        """Return by how much the score falls if an image (S,) is placed elsewhere, or nowhere."""
        score, margins, gains = self.score(guess), [], []
        for number in range(len(self._rays)):
            rivals = [
                each
                for each in self._placed_anew(guess, number)
                if np.linalg.norm(each.shifts[number] - guess.shifts[number])
                > 2 * MIN_PEAK_DISTANCE_PX
            ]
            nowhere = self.score(guess.with_shift(number, np.full(2, 4 * self._field)))
            margins.append(score - max([nowhere, *map(self.score, rivals)]))
            gains.append(score - nowhere)
        return np.array(margins), np.array(gains)

    def _placed_anew(self, guess: _Guess, number: int) -> list[_Guess]:
        table = self._tables(guess.without(number), [number])[number]
        return [guess.with_shift(number, shift) for shift in self._find_peaks(table, 2 * N_PEAKS)]

    def _with_faces(self, guess: _Guess) -> _Guess:
        """Return a guess with the faces between which its rays are likeliest."""
        margin = np.ptp(guess.faces)
        depths = self._depths((guess.faces[0] - margin, guess.faces[1] + margin))
        likelihood = np.vstack([self._likelihood(guess, each, depths) for each in guess.shifts])
        weights = np.concatenate([self._rays[number].weights for number in guess.shifts])
        sums = np.cumsum(np.pad(likelihood, ((0, 0), (1, 0))), axis=1)
        scores = np.full((len(depths), len(depths) + 1), -np.inf)
        for first in range(len(depths) - 2):
            n_depths = np.arange(3, len(depths) - first + 1)
            means = (sums[:, first + 3 :] - sums[:, first, None]) / n_depths
            scores[first, first + 3 :] = weights @ np.log(means + OUTLIER_LIKELIHOOD)
        top, beyond = np.unravel_index(scores.argmax(), scores.shape)
        return replace(guess, faces=(depths[top], depths[beyond - 1]))

    def _depths(self, faces: tuple[float, float]) -> np.ndarray:
        return np.linspace(*faces, int(np.ptp(faces) / self._depth_step) + 2)

    def _positions(self, guess: _Guess, source: int, target: int, depths: np.ndarray) -> tuple:
        """Return rows and columns (rays, depths) of the rays of one image in another."""
        shift = guess.shifts.get(target, 0) - guess.shifts[source]
        offsets = np.outer(depths, self._parallax[target] - self._parallax[source]) + shift
        x, y = np.rint(offsets).astype(int).T
        xy = self._rays[source].xy
        return xy[:, 1:] + y, xy[:, :1] + x

    def _likelihood(self, guess: _Guess, source: int, depths: np.ndarray) -> np.ndarray:
        """Return that of each ray of an image at each depth, by the other placed images."""
        directions = self._rays[source].directions[:, None]
        likelihood = np.ones((len(directions), len(depths)), np.float32)
        for target in guess.shifts.keys() - {source}:
            excess = self._excess[target]
            positions = self._positions(guess, source, target, depths)
            # The borders of the flattened images are empty.
            pixels = np.ravel_multi_index((directions, *positions), excess.shape, mode="clip")
            likelihood *= 1 + np.float32(self._visibility[source, target]) * excess.take(pixels)
        return likelihood

    def _pair_table(self, guess: _Guess, source: int, target: int) -> np.ndarray:
        """Return the score of each shift of a second image."""
        depths = self._depths(guess.faces)
        offsets = np.outer(depths, self._parallax[target] - self._parallax[source])
        x, y = np.rint(offsets).astype(int).T
        along_ray = np.zeros(self._size, np.float32)
        np.add.at(along_ray, (y % self._size[0], x % self._size[1]), 1 / len(depths))
        spectra = fft.rfft2(self._excess[target], self._size) * fft.rfft2(along_ray).conj()
        scores = np.log1p(SAME_G_VISIBILITY * fft.irfft2(spectra, self._size))
        rays, starts = self._rays[source], np.zeros((N_DIRECTIONS, *self._size), np.float32)
        starts[rays.directions, rays.xy[:, 1], rays.xy[:, 0]] = rays.weights
        return self._correlate(fft.rfft2(scores), starts)

    def _tables(self, guess: _Guess, targets: Sequence[int]) -> dict[int, np.ndarray]:
        """Return how well each shift of some further images fits the lines of the placed ones."""
        depths, shape = self._depths(guess.faces), (N_DIRECTIONS, *self._size)
        predicted = {target: np.zeros(np.prod(shape), np.float32) for target in targets}
        for source in guess.shifts:
            rays, likelihood = self._rays[source], self._likelihood(guess, source, depths)
            weights = rays.weights[:, None] * likelihood / likelihood.sum(axis=1, keepdims=True)
            for target in targets:
                positions = self._positions(guess, source, target, depths)
                pixels = np.ravel_multi_index((rays.directions[:, None], *positions), shape, "wrap")
                predicted[target] += np.bincount(pixels.ravel(), weights.ravel(), np.prod(shape))
        return {
            target: self._correlate(self._spectra[target], lines.reshape(shape))
            for target, lines in predicted.items()
        }

    def _correlate(self, spectra: np.ndarray, lines: np.ndarray) -> np.ndarray:
        """Return the correlation for all shifts that are searched, with no shift in the middle."""
        correlation = fft.irfft2((spectra * fft.rfft2(lines).conj()).sum(axis=0), self._size)
        shifts = np.arange(-self._max_shift, self._max_shift + 1)
        return correlation[np.ix_(shifts, shifts)]

    def _find_peaks(self, table: np.ndarray, count: int) -> np.ndarray:
        """Return the shifts (n, 2) of the highest peaks; at least that of the maximum."""
        peaks = peak_local_max(table, MIN_PEAK_DISTANCE_PX, num_peaks=count, exclude_border=False)
        if len(peaks) == 0:
            return np.zeros((1, 2))
        return peaks[:, ::-1] - float(self._max_shift)


def _line_directions(lines: np.ndarray) -> np.ndarray:
    """Return the direction (H, W) across the nearest line, rad."""
    along_rows, mixed, along_columns = structure_tensor(lines, sigma=1.5, order="rc")
    return np.arctan2(2 * mixed, along_columns - along_rows) / 2


def _find_rays(lines: np.ndarray, angles: np.ndarray) -> _Rays:
    pixels = np.argwhere(skeletonize(lines > MIN_PROBABILITY))
    spacing = max(RAY_SPACING_PX, len(pixels) // MAX_RAYS)
    rows, columns = np.random.default_rng(0).permutation(pixels)[::spacing].T
    directions = np.rint(N_DIRECTIONS * angles[rows, columns] / np.pi).astype(int) % N_DIRECTIONS
    weights = lines[rows, columns] * min(spacing / CORRELATED_PX, 1)
    return _Rays(np.column_stack([columns, rows]), directions, weights)


def _excess_likelihood(
    lines: np.ndarray, angles: np.ndarray, field: np.ndarray, tolerance: float
) -> np.ndarray:
    """Return by how much a line of each direction is likelier than anywhere in the field."""
    directions = np.pi * np.arange(N_DIRECTIONS)[:, None, None] / N_DIRECTIONS
    askew = np.sin(angles - directions) / DIRECTION_SIGMA_RAD
    shown = lines * (ASKEW_FRACTION + np.exp(-(askew**2) / 2))
    shown = ndimage.gaussian_filter(shown, (0, tolerance, tolerance))
    usual = shown.sum(axis=(1, 2), keepdims=True) / field.sum() + MIN_LINE_FRACTION
    excess = field * ((shown + MIN_LINE_FRACTION) / usual - 1)
    excess[:, [0, -1]] = 0
    excess[:, :, [0, -1]] = 0
    return excess.astype(np.float32)
