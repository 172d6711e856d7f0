"""The passes of a network over one image, at any scale and with its lines dark."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.image.bad_pixels import despike, out_of_range
from hyperspy_stereo.image.ridge_detector import live_image
from hyperspy_stereo.lines.detection.area.valid_area import blur_filling
from hyperspy_stereo.lines.detection.enlarging import resample_lines
from hyperspy_stereo.lines.detection.line_network import Prediction, Predictor
from hyperspy_stereo.lines.detection.network import scale_shape
from hyperspy_stereo.lines.detection.polarity import (
    MIN_SURE_BALANCE,
    Polarity,
    has_dark_details,
    read_polarity,
)
from hyperspy_stereo.neural.tiles import reduce_mask, reduced, resized

WHOLE = slice(None), slice(None)
MIN_OVERVIEW_SIDE_PX = 56
MIN_BOUNDARY_PROBABILITY = 0.3  # in an overview
POLARITY_SIDE_PX = 256  # of the part of an image that tells its polarity
MIN_POLARITY_SCALE = 0.5  # at a smaller one, fine lines vanish


class Pass(NamedTuple):
    """A `view` of an image with dark lines, where it `is_dead`, and its `prediction`."""

    view: np.ndarray
    is_dead: np.ndarray
    prediction: Prediction

    @property
    def ridge(self) -> np.ndarray:
        """The probability of a line, which is 0 in the dead area."""
        return np.where(self.is_dead, 0, self.prediction.ridge)


@dataclass(eq=False)
class Passes:
    """Shows the valid pixels of an `image` to a `network`.

    The network finds lines of either polarity, but dark ones best. So unless the polarity
    `is_stated`, the lines of each pass correct `is_dark`. An image and its negative get the very
    same passes.
    """

    image: np.ndarray
    is_valid: np.ndarray
    network: Predictor
    is_stated: bool = False
    is_dark: bool = True
    _is_read: bool = False
    _of_whole: dict[float, Pass] = field(default_factory=dict)

    def look(self, scale: float, window: tuple[slice, slice] = WHOLE) -> Pass:
        """Return a pass over a window, at a scale above 1 still on the grid of the image."""
        image, is_valid = self.image[window], self.is_valid[window]
        is_whole = image.shape == self.image.shape
        if is_whole and scale in self._of_whole:
            return self._of_whole[scale]
        view, is_dead = reduce_image(image, is_valid, scale)
        view = blur_filling(view, is_dead)
        if not (self.is_stated or self._is_read):
            self.is_dark = has_dark_details(view)
        result = self._predict(view if self.is_dark else -view, is_dead, scale)
        balance = 0.0 if self.is_stated else _read_pass(result).balance
        self._is_read |= abs(balance) > MIN_SURE_BALANCE
        if balance < -MIN_SURE_BALANCE:
            self.is_dark = not self.is_dark
            result = self._predict(-result.view, is_dead, scale)
        if is_whole:
            self._of_whole[scale] = result
        return result

    def average(self, weights: Mapping[float, float]) -> Pass:
        """Return the mean of passes with some `weights` by scale, on the grid of the finest."""
        scales = sorted(weights)
        *others, finest = (self.look(scale) for scale in scales)
        if not others:
            return finest
        ridge, clutter = finest.prediction
        ridges = [resized(each.prediction.ridge, ridge.shape) for each in others]
        factors = np.array([weights[scale] for scale in scales], np.float32)
        mean = np.average([*ridges, ridge], axis=0, weights=factors)
        return finest._replace(prediction=Prediction(mean.clip(0, 1), clutter))

    def heed_boundaries(self, result: Pass, scale: float) -> Pass:
        """Return a pass with the boundaries of an overview, in which its ridges count for less.

        From close by, the fringes of an inclined boundary look like dislocations.
        """
        ridge, clutter = result.prediction
        if scale * min(self.image.shape) < MIN_OVERVIEW_SIDE_PX:
            return result
        overview = self.look(scale).prediction.clutter[0]
        if overview.max() <= MIN_BOUNDARY_PROBABILITY:
            return result
        excess = (resized(overview, ridge.shape) - MIN_BOUNDARY_PROBABILITY).clip(0)
        boundary = np.maximum(clutter[0], resized(overview, clutter.shape[1:]))
        lowered = ridge * (1 - excess / (1 - MIN_BOUNDARY_PROBABILITY))
        return result._replace(prediction=Prediction(lowered, np.array([boundary, *clutter[1:]])))

    def find_polarity(self) -> Polarity:
        """Return the polarity in the middle at a usual scale, or else in all, or else unscaled."""
        shape = np.array(self.image.shape)
        of_whole = min(POLARITY_SIDE_PX / np.sqrt(self.image.size), 1.0)
        for scale in dict.fromkeys([max(of_whole, MIN_POLARITY_SCALE), of_whole, 1.0]):
            size = shape if scale == of_whole else shape.clip(max=round(POLARITY_SIDE_PX / scale))
            top, left = (shape - size) // 2
            result = self.look(scale, np.s_[top : top + size[0], left : left + size[1]])
            if balance := _read_pass(result).balance:
                balance = balance if self.is_dark else -balance
                return Polarity(balance > 0, balance)
        return Polarity(self.is_dark, 0.0)

    def _predict(self, view: np.ndarray, is_dead: np.ndarray, scale: float) -> Pass:
        return Pass(view, is_dead, predict_enlarged(view, max(scale, 1.0), self.network))


def predict_enlarged(image: np.ndarray, factor: float, network: Predictor) -> Prediction:
    """Return a pass over an image that is enlarged by a factor, on the image's own grid."""
    if factor == 1:
        return network.predict(image)
    ridge, clutter = network.predict(resized(image, scale_shape(image.shape, factor)))
    return Prediction(resample_lines(ridge, scale_shape(image.shape, 1.0)), clutter)


def reduce_image(
    image: np.ndarray, is_valid: np.ndarray, scale: float
) -> tuple[np.ndarray, np.ndarray]:
    """Return an image at a scale of at most 1, with its dead areas filled, and their mask."""
    if scale < 1:
        shape = scale_shape(image.shape, scale)
        image, is_valid = reduced(image, shape), reduce_mask(is_valid, shape)
    image, is_dead = live_image(image, is_valid)
    # A few hot pixels would set the contrast of the whole image.
    return despike(image) if out_of_range(image) else image, is_dead


def _read_pass(result: Pass) -> Polarity:
    return read_polarity(result.view, result.ridge)
