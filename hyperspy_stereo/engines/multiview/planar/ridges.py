"""The contrast of an image along a curve, and the ridge nearby that the curve fits best."""

from __future__ import annotations

from functools import cached_property

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.multiview.views.crests import angles_of
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.runtime.compiled import compiled

RIDGE_SIGMA_PX = 1.9
MAX_SHIFT_PX = 24  # of a line against the map of its image; the noise is taken within it too
NOISE_STRIDE_PX = 6
SIGMAS_PER_MEDIAN = 1.48
PIECE_POINTS = 2  # of a curve, which shift together
SEARCHED_SIGMAS = 3.0
MIN_SEARCHED_PX = 6
# In units of the gain of a piece, which is the arsinh of its contrast over the noise:
DRIFT_COST = 0.2  # of a shift that changes by a pixel between two pieces
SHIFT_COST = 0.07  # of a shift by one standard deviation of the parallax
CONTRAST_QUANTILE = 0.45  # along a curve, so that crossing lines do not count
CLEAR_QUANTILE = 0.7  # of the detected length, whose contrast is that of a clear line


class RidgeMap:
    """The second derivatives of a `view`, which give the height of a ridge in any direction."""

    def __init__(self, view: LineView) -> None:
        self.view = view
        xx = ndimage.gaussian_filter(view.image, RIDGE_SIGMA_PX, (0, 2), truncate=6)
        xy = ndimage.gaussian_filter(view.image, RIDGE_SIGMA_PX, (1, 1))
        yy = ndimage.gaussian_filter(view.image, RIDGE_SIGMA_PX, (2, 0), truncate=6)
        terms = np.array([-(xx + yy) / 2, (xx - yy) / 2, xy])
        terms /= np.abs(terms).mean() or 1.0
        margins = (0, 0), (MAX_SHIFT_PX, MAX_SHIFT_PX), (MAX_SHIFT_PX, MAX_SHIFT_PX)
        self._terms = np.pad(terms.astype(np.float32), margins, "reflect")

    @cached_property
    def curve_contrasts(self) -> np.ndarray:
        """The contrast of each detected curve of the view."""
        return np.array([self.measure_contrast(curve) for curve in self.view.curves])

    @cached_property
    def clear_contrast(self) -> float:
        """The contrast of the clear lines of the view; infinite if it has no line."""
        by_point = np.repeat(self.curve_contrasts, [len(curve) for curve in self.view.curves])
        return max(float(np.quantile(by_point, CLEAR_QUANTILE)), 1.0) if by_point.size else np.inf

    def measure_contrast(self, curve: np.ndarray) -> float:
        """Return the height of the ridge on most of a curve (n, 2), give or take a pixel."""
        heights = self._sample(curve, radius=1).max(axis=(1, 2))
        return float(np.sort(heights)[int(CONTRAST_QUANTILE * len(heights))])

    def measure_heights(self, curve: np.ndarray) -> np.ndarray:
        """Return the height (n,) of the ridge at each point of a curve, give or take a pixel."""
        doubled = np.repeat(curve, PIECE_POINTS, axis=0)  # so that each point is a piece
        return self._sample(doubled, radius=1).max(axis=(1, 2))

    def measure_noise(self, curve: np.ndarray) -> float:
        """Return the standard deviation of that height for one piece, around a curve."""
        around = self._sample(curve, MAX_SHIFT_PX, NOISE_STRIDE_PX)
        return SIGMAS_PER_MEDIAN * float(np.median(np.abs(around))) + 1e-3

    def measure_detection(self, curve: np.ndarray) -> float:
        """Return the mean probability of a line along a curve."""
        return float(nearest_values(self.view.probability, curve).mean())

    def follow(self, curve: np.ndarray, covariance: np.ndarray) -> np.ndarray:
        """Return a curve after it has shifted and bent, by a parallax of a `covariance` (2, 2)."""
        sigma = np.sqrt(np.linalg.eigvalsh(covariance)[-1])
        radius = int(np.clip(SEARCHED_SIGMAS * sigma, MIN_SEARCHED_PX, MAX_SHIFT_PX))
        x = np.arange(-radius, radius + 1)
        y = x[:, None]
        precision = np.linalg.inv(covariance)
        chi2 = precision[0, 0] * x**2 + 2 * precision[0, 1] * x * y + precision[1, 1] * y**2
        gains = np.arcsinh(self._sample(curve, radius) / self.measure_noise(curve))
        gains *= self.view.contains(curve[::PIECE_POINTS])[:, None, None]
        gains -= np.float32(SHIFT_COST * chi2)

        of_pieces = _find_best_path(gains) - radius
        pieces = (np.arange(len(curve)) - (PIECE_POINTS - 1) / 2) / PIECE_POINTS
        moves = [np.interp(pieces, np.arange(len(gains)), each) for each in of_pieces.T]
        return curve + ndimage.gaussian_filter1d(moves, PIECE_POINTS, mode="nearest").T

    def _sample(self, curve: np.ndarray, radius: int, stride: int = 1) -> np.ndarray:
        """Return the mean height (pieces, n, n) along each piece, for the shifts in a square."""
        ends_repeated = np.vstack([curve[0], curve, curve[-1]])
        doubled = 2 * angles_of(ends_repeated[2:] - ends_repeated[:-2])
        factors = np.array([np.ones(len(curve)), np.cos(doubled), np.sin(doubled)], np.float32)
        side = 2 * radius // stride + 1
        heights = np.zeros((-(-len(curve) // PIECE_POINTS), side, side), np.float32)
        corners = np.rint(curve).astype(np.int64).clip(0, self.view.size) + MAX_SHIFT_PX - radius
        _add_heights(
            self._terms, factors / PIECE_POINTS, np.ascontiguousarray(corners), stride, heights
        )
        return heights


@compiled(nogil=True, fastmath=True)
def _add_heights(
    terms: np.ndarray, factors: np.ndarray, corners: np.ndarray, stride: int, heights: np.ndarray
) -> None:
    """Add the square of each point to the `heights` of its piece; the last one fills its piece."""
    n_pieces, side, _ = heights.shape
    for slot in range(n_pieces * PIECE_POINTS):
        point = min(slot, len(corners) - 1)
        for term in range(len(terms)):
            factor = factors[term, point]
            for row in range(side):
                values = terms[term, corners[point, 1] + stride * row, corners[point, 0] :]
                sums = heights[slot // PIECE_POINTS, row]
                for column in range(side):
                    sums[column] += factor * values[stride * column]


def _find_best_path(gains: np.ndarray) -> np.ndarray:
    """Return x and y (pieces, 2) of the path through `gains` (pieces, n, n) by Viterbi's method."""
    n_pieces, side, _ = gains.shape
    totals = np.full((n_pieces, side + 2, side + 2), -np.inf, np.float32)
    totals[:, 1:-1, 1:-1] = gains
    _accumulate_gains(totals)

    costs = np.full((3, 3), DRIFT_COST)
    costs[1, 1] = 0
    y, x = divmod(int(totals[-1].argmax()), side + 2)
    path = [(x, y)]
    for total in totals[-2::-1]:
        row, column = divmod(int((total[y - 1 : y + 2, x - 1 : x + 2] - costs).argmax()), 3)
        x += column - 1
        y += row - 1
        path.append((x, y))
    return np.array(path[::-1]) - 1


@compiled(nogil=True)
def _accumulate_gains(totals: np.ndarray) -> None:
    """Add to each gain the best total that the piece before has within a pixel."""
    for piece in range(1, len(totals)):
        for y in range(totals.shape[1] - 2):
            above, level, below = (
                totals[piece - 1, y],
                totals[piece - 1, y + 1],
                totals[piece - 1, y + 2],
            )
            for x in range(len(level) - 2):
                nearby = level[x + 1]
                for step in range(3):
                    nearby = max(nearby, above[x + step], level[x + step], below[x + step])
                totals[piece, y + 1, x + 1] += max(level[x + 1], nearby - DRIFT_COST)
