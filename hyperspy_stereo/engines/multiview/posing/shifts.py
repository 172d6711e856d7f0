"""Finds the shifts between flattened views by a beam search that places one view after another."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import chain, product

import numpy as np
from scipy import fft, ndimage

from hyperspy_stereo.engines.multiview.posing.rays import (
    N_DIRECTIONS,
    OTHER_G_VISIBILITY,
    FlatViews,
    Guess,
)
from hyperspy_stereo.runtime.threads import in_threads

MAX_SHIFT_FRACTION = 0.5  # of the field, from the views that are placed
MAX_ANCHORED_FRACTION = 0.06  # the same from a shift that is roughly known
N_PAIR_PEAKS = 6
N_PEAKS = 3
BEAM_VIEWS = 32  # the width of the beam times the number of views
PEAK_RADIUS_CELLS = 2
SAME_SHIFT_CELLS = 2.0
DECISIVE_SCORE = 25.0  # by which a guess may fall behind the best one


def search_shifts(flat: FlatViews, thicknesses: Sequence[float], effort: int) -> list[Guess]:
    """Return distinct guesses for all views, the best first, for foils of some thicknesses.

    The `effort` multiplies the width of the beam; with 0, the search is greedy.
    """
    n_views = len(flat.parallax)
    search = _ShiftSearch(flat, effort * max(BEAM_VIEWS // n_views, 2) or 1)
    n_rays = np.bincount(flat.sources, minlength=n_views)
    partners = np.argmax(flat.visibility * (n_rays + 1) ** 0.1, axis=1)
    pairs = sorted({tuple(sorted(pair)) for pair in enumerate(partners.tolist())})
    jobs = [
        (start, second)
        for (first, second), thickness in product(pairs, thicknesses)
        for start in flat.looseness.list_starts(n_views, first, thickness)
    ]
    guesses = search.extend_all(jobs, N_PAIR_PEAKS)
    for _ in range(n_views - 2):
        guesses = search.extend_all([(guess, search.next_view(guess)) for guess in guesses])
    # The first views were placed on little evidence.
    best = guesses[0]
    for view in range(n_views if n_views > 2 and effort else 0):
        rivals = [(flat.score(best), best), *search.extend(best.without(view), view, N_PEAKS)]
        best = max(rivals, key=lambda scored: scored[0])[1]
    return [best, *(guess for guess in guesses if not search.is_same(guess, best))]


def find_peaks(table: np.ndarray, count: int) -> np.ndarray:
    """Return x and y (n, 2) of the highest local maxima of a table."""
    is_peak = table == ndimage.maximum_filter(table, 2 * PEAK_RADIUS_CELLS + 1)
    return np.argwhere(is_peak)[np.argsort(-table[is_peak])[:count], ::-1]


class _ShiftSearch:
    def __init__(self, flat: FlatViews, beam_width: int) -> None:
        self._beam_width = beam_width
        self._flat = flat
        self._max_shift = int(2 * MAX_SHIFT_FRACTION * flat.radius)
        self._side = fft.next_fast_len(2 * flat.radius + self._max_shift, real=True)
        if flat.rough_shifts is not None:
            self._max_shift = int(2 * MAX_ANCHORED_FRACTION * flat.radius)
        log_odds = np.log1p(OTHER_G_VISIBILITY * flat.excess)
        # Without their mean, a small overlap would be better than a large one.
        in_view = flat.excess != 0
        n_cells = np.maximum(in_view.sum(axis=(2, 3), keepdims=True), 1)
        log_odds -= in_view * log_odds.sum(axis=(2, 3), keepdims=True) / n_cells
        self._spectra = fft.rfft2(log_odds, (self._side, self._side))

    def next_view(self, guess: Guess) -> int:
        """Return the view that has most in common with the placed ones."""
        flat = self._flat
        lengths = np.bincount(flat.sources, flat.weights, len(flat.parallax))
        likeness = (flat.visibility[list(guess.placed)] ** 2).mean(axis=0) * np.sqrt(lengths)
        likeness[list(guess.placed)] = -1
        return int(likeness.argmax())

    def extend_all(self, jobs: list[tuple[Guess, int]], n_peaks: int = N_PEAKS) -> list[Guess]:
        """Add a view to each guess, and return the best distinct results."""
        extended = in_threads(lambda job: self.extend(*job, n_peaks), jobs)
        ranked = sorted(chain(*extended), key=lambda scored: -scored[0])
        kept: list[Guess] = []
        for score, guess in ranked:
            if len(kept) == self._beam_width or score < ranked[0][0] - DECISIVE_SCORE:
                break
            if not any(self.is_same(guess, other) for other in kept):
                kept.append(guess)
        return kept

    def extend(self, guess: Guess, view: int, n_peaks: int) -> list[tuple[float, Guess]]:
        """Return the scores and guesses for the likeliest shifts of a further view."""
        flat = self._flat
        placed = list(guess.placed)
        expected = guess.warps[placed, :, 2].mean(axis=0)
        if flat.rough_shifts is not None:
            expected += flat.rough_shifts[view] - flat.rough_shifts[placed].mean(axis=0)
        centred = guess.with_shift(view, expected)
        depths = flat.list_depths(guess.thickness)
        rays = np.flatnonzero(np.isin(flat.sources, guess.placed))
        sources = flat.sources[rays]
        likelihood = flat.weigh(guess, depths)[0][rays]
        weights = flat.weights[rays] * flat.visibility[sources, view] / likelihood.sum(axis=1)

        middles = flat.transfer(centred)[sources, view] @ flat.starts[rays, :, None]
        parallax = (flat.parallax[view] - flat.parallax[sources]) / flat.cell
        x, y = np.rint(middles + parallax[:, :, None] * depths).astype(int).swapaxes(0, 1)
        shape = N_DIRECTIONS, self._side, self._side
        slots = np.ravel_multi_index((flat.directions[rays, None], y, x), shape, mode="wrap")
        amounts = (weights[:, None] * likelihood).ravel()
        predicted = np.bincount(slots.ravel(), amounts, int(np.prod(shape))).astype(np.float32)
        products = self._spectra[view] * fft.rfft2(predicted.reshape(shape)).conj()
        correlation = fft.irfft2(products.sum(axis=0), shape[1:])

        lags = np.arange(-self._max_shift, self._max_shift + 1)
        peaks = lags[find_peaks(correlation[np.ix_(lags, lags)], n_peaks)]
        shifts = centred.warps[view, :, 2] + flat.cell * peaks
        guesses = [guess.with_shift(view, shift) for shift in shifts]
        return [(flat.score(each), each) for each in guesses]

    def is_same(self, one: Guess, other: Guess) -> bool:
        """Return whether two guesses differ only by a movement of the foil."""
        if one.placed != other.placed:
            return False
        placed = list(one.placed)
        differences = (one.warps - other.warps)[placed, :, 2]
        differences -= differences.mean(axis=0)
        if len(placed) > 2:  # two views know their shift along the parallax only from the faces
            parallax = self._flat.parallax[placed] - self._flat.parallax[placed].mean(axis=0)
            differences -= parallax * np.sum(differences * parallax) / (np.sum(parallax**2) + 1e-9)
        return bool(np.ptp(differences, axis=0).max() < SAME_SHIFT_CELLS * self._flat.cell)
