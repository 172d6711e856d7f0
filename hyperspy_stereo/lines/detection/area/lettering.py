"""Letters, arrows, bars, frames and boxes that were drawn into an image, found by a small U-Net."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.image.ridge_detector import SMALLEST
from hyperspy_stereo.lines.detection.network import load_shipped, normalised
from hyperspy_stereo.lines.detection.polarity import has_dark_details
from hyperspy_stereo.neural.device import checked_device
from hyperspy_stereo.neural.tiles import in_tiles, resized

WEIGHTS = "lettering-1"
KIND = "lettering"
EXTREME_PERCENT = 0.02  # of the pixels may be hot or dead, beyond white and black
MAX_SIDE_PX = 640  # to which an image is reduced, by area; lettering grows with its image
SECOND_SCALE = 0.75
MIN_INK_LEVEL = 0.65  # from 0 for middle grey to 1 for black or white
MIN_STROKE_LEVEL = 0.92  # the same; the noise breaks up a line of the specimen at this level
MIN_INK_CONTRAST = 0.7  # in local standard deviations
MIN_INK_FRACTION = 0.06  # of the pixels of a drawing
MIN_COVERED_FRACTION = 0.3  # of a stroke of ink, from which all of it belongs to a drawing
MIN_PROBABILITY = 0.5
MIN_SURE_PROBABILITY = 0.8
MIN_CERTAIN_PROBABILITY = 0.95  # an image in which no drawing reaches this has none
MIN_SURE_PX = 20  # in one drawing
MIN_SURE_FRACTION = 0.15  # of its pixels
MARGIN_PX = 1  # around the ink, in the reduced image
MIN_NOISY_FRACTION = 0.2  # of neighbouring pixels that differ; with fewer, all is a drawing
# Of the range of grey: noise that this quantile of the specimen does not reach is none.
MIN_NOISE, NOISE_QUANTILE = 0.001, 0.7
MAX_DRAWN_FRACTION = 0.4  # of an image; more are lines that look drawn


def find_lettering(image: np.ndarray, device: str | None = None) -> np.ndarray:
    """Return the mask of what was drawn into a finite image (H, W), in black or white."""
    is_noisy = np.mean(image[:, 1:] != image[:, :-1]) >= MIN_NOISY_FRACTION
    shape = _scale_shape(image.shape, min(MAX_SIDE_PX / np.sqrt(image.size), 1.0))
    if not is_noisy or min(shape) < SMALLEST:
        return np.zeros(image.shape, bool)
    reduced = resized(image.astype(np.float32), shape)
    probability = _detect_drawings(reduced, device)
    if probability is None:
        return np.zeros(image.shape, bool)
    ink = _measure_ink(reduced)
    is_drawn = _keep_sure_drawings(probability, ink > MIN_INK_LEVEL)
    is_drawn = _complete_strokes(is_drawn, ink > MIN_STROKE_LEVEL)
    is_drawn = ndimage.maximum_filter(is_drawn, 2 * MARGIN_PX + 1)
    if is_drawn.mean() > MAX_DRAWN_FRACTION or not _has_noise(reduced, ~is_drawn):
        return np.zeros(image.shape, bool)
    return resized(is_drawn.astype(np.float32), _scale_shape(image.shape, 1.0)) > 0.5


def _has_noise(image: np.ndarray, is_specimen: np.ndarray) -> bool:
    """Return whether a specimen has noise; without any, its lines cannot be told from ink."""
    finest_detail = np.diff(np.diff(image, 2, axis=0), 2, axis=1)[is_specimen[1:-1, 1:-1]]
    return bool(np.quantile(np.abs(finest_detail), NOISE_QUANTILE) > MIN_NOISE * np.ptp(image))


def _measure_ink(image: np.ndarray) -> np.ndarray:
    """Return how near to black or white the pixels are that stand out; 0 for the others."""
    contrast, level = lettering_channels(image)
    return np.abs(level) * (contrast * np.sign(level) > MIN_INK_CONTRAST)


def _detect_drawings(image: np.ndarray, device: str | None) -> np.ndarray | None:
    """Return the probability of a drawing: the mean for a smaller negative and for the image.

    There is none if the first pass rules out that any drawing is certain.
    """
    network = load_shipped(WEIGHTS, KIND, checked_device(device))

    def predict(view: np.ndarray) -> np.ndarray:
        return in_tiles(network, lettering_channels(view), multiple=network.multiple)[0]

    # This gives an image and its negative the very same passes.
    image = image if has_dark_details(image) else -image
    smaller = resized(-image, _scale_shape(image.shape, SECOND_SCALE))
    first = resized(predict(smaller), _scale_shape(image.shape, 1.0))
    if np.count_nonzero((first + 1) / 2 > MIN_CERTAIN_PROBABILITY) < MIN_SURE_PX:
        return None
    return (first + predict(image)) / 2


def _scale_shape(shape: tuple[int, ...], scale: float) -> tuple[int, int]:
    return round(scale * shape[0]), round(scale * shape[1])


def _keep_sure_drawings(probability: np.ndarray, is_ink: np.ndarray) -> np.ndarray:
    """Return the connected drawings that contain ink, and of which the network is partly sure."""
    labels, n_drawings = ndimage.label(probability > MIN_PROBABILITY)
    sizes = np.bincount(labels.ravel())
    n_sure = np.bincount(labels[probability > MIN_SURE_PROBABILITY], minlength=n_drawings + 1)
    n_inked = np.bincount(labels[is_ink], minlength=n_drawings + 1)
    is_sure = (n_sure >= MIN_SURE_PX) & (n_sure >= MIN_SURE_FRACTION * sizes)
    is_drawn = (is_sure & (n_inked >= MIN_INK_FRACTION * sizes))[labels]
    # Saturated lines look a little like lettering, but a lettered image has some beyond doubt.
    n_certain = np.count_nonzero(probability[is_drawn] > MIN_CERTAIN_PROBABILITY)
    return is_drawn & (n_certain >= MIN_SURE_PX)


def _complete_strokes(is_drawn: np.ndarray, is_ink: np.ndarray) -> np.ndarray:
    """Add the ink that continues a drawing, such as the shaft of an arrow, which is like a line."""
    labels, n_strokes = ndimage.label(is_ink, np.ones((3, 3)))
    n_covered = np.bincount(labels[is_drawn], minlength=n_strokes + 1)
    is_covered = n_covered >= MIN_COVERED_FRACTION * np.bincount(labels.ravel())
    return is_drawn | ndimage.maximum_filter(is_ink & is_covered[labels], 3)


def lettering_channels(image: np.ndarray) -> np.ndarray:
    """Return the local contrast, and the grey level from -1 for black to 1 for white, (2, H, W)."""
    black, white = np.percentile(image, [EXTREME_PERCENT, 100 - EXTREME_PERCENT])
    channels = normalised(image)
    if white > black:
        channels[1] = np.clip(2 * (image - black) / (white - black) - 1, -1, 1)
    return channels
