"""Whether the lines of an image are darker or brighter than their background.

The detector finds lines of either polarity, and the curvature of the image along those lines tells
which they have. Every step here gives an image and its negative exactly opposite answers.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from scipy import ndimage
from skimage.morphology import skeletonize

from hyperspy_stereo.image.bad_pixels import despike, out_of_range
from hyperspy_stereo.image.ridge_detector import SMALLEST, STRICT, live_image
from hyperspy_stereo.neural.tiles import resized

if TYPE_CHECKING:
    from hyperspy_stereo.lines.detection.detector import Detector

AUTOMATIC, DARK, BRIGHT = POLARITIES = ("auto", "dark", "bright")
SAMPLE_SIDE_PX = 352  # of the part of an image that is judged
MIN_FIRST_SCALE = 0.5  # at a smaller one, fine lines vanish
LAPLACE_SIGMA_PX = 1.5
DETAIL_SIGMAS_PX = (1.0, 6.0)
MIN_LENGTH_PX = 40  # of lines; less tells nothing
PRIOR_LENGTH_PX = 40.0  # of lines that vote for neither side, so that few votes leave a doubt
# Magnitudes of `Polarity.balance`:
MIN_SURE_BALANCE = 0.25
MIN_DISTINCT_BALANCE = 0.5  # from which an image is believed against others; fringes give less
MIN_OBVIOUS_BALANCE = 0.75  # from which an image that agrees with its mode is not inverted too


class Polarity(NamedTuple):
    """The polarity of the lines of one image.

    Attributes
    ----------
    is_dark : bool
        Whether the lines are taken to be darker than their background.
    balance : float
        Dark minus bright contrast along the lines, over their sum: from 1 where all are dark to -1
        where all are bright, and 0 where no line was found.
    """

    is_dark: bool
    balance: float

    @property
    def name(self) -> str:
        """The word "dark" or "bright"."""
        return DARK if self.is_dark else BRIGHT

    @property
    def is_doubtful(self) -> bool:
        """Whether there are lines, and nearly as many of either polarity."""
        return 0 < abs(self.balance) < MIN_SURE_BALANCE

    @property
    def is_distinct(self) -> bool:
        """Whether the image outweighs its imaging mode, and the other images of its series."""
        return abs(self.balance) >= MIN_DISTINCT_BALANCE


def check_polarity(polarity: object) -> str:
    """Return the argument ``polarity``, if it is one of the `POLARITIES`."""
    if not isinstance(polarity, str) or polarity not in POLARITIES:
        raise ValueError(
            f'polarity={polarity!r} was given. Give "dark" or "bright" for lines that are darker '
            'or brighter than their background, or "auto" to let the image tell.'
        )
    return polarity


def find_polarity(
    image: np.ndarray,
    detector: Detector,
    valid: np.ndarray | None = None,
    expected: bool | None = None,
) -> Polarity:
    """Return the polarity of the lines in the `valid` pixels of an image (H, W).

    It takes less time to confirm that the lines are dark, or bright, if that is `expected`.
    """
    image, is_dead = live_image(np.asarray(image, np.float32), valid)
    if is_dead.all() or min(image.shape) < SMALLEST:
        return Polarity(True, 0.0)
    image = despike(image) if out_of_range(image) else image
    samples = list(_take_samples(image, ~is_dead))
    sign = 1 if has_dark_details(samples[0][0]) else -1
    is_expected = expected == (sign > 0)
    for sample, is_live in samples:
        balance = sign * _measure_balance(sign * sample, is_live, is_expected, detector)
        if balance:
            return Polarity(balance > 0, balance)
    return Polarity(sign > 0, 0.0)


def decide_polarity(
    image: np.ndarray, valid: np.ndarray, given: str, expected: bool | None, detector: Detector
) -> Polarity:
    """Return the `given` polarity, or that of the lines and of the mode, which `expected` dark."""
    if check_polarity(given) != AUTOMATIC:
        return Polarity(given == DARK, 0.0)
    measured = find_polarity(image, detector, valid, expected)
    is_dark = measured.is_dark if expected is None or measured.is_distinct else expected
    return Polarity(is_dark, measured.balance)


def read_polarity(image: np.ndarray, line: np.ndarray) -> Polarity:
    """Return the polarity of the lines that were found in an image, by their probability (H, W)."""
    balance = _balance(_weigh_centre_lines(line), _measure_contrast(image))
    return Polarity(balance > 0 if balance else has_dark_details(image), balance)


def combine_polarities(polarities: Sequence[Polarity]) -> Polarity:
    """Return the polarity of images that were recorded alike; distinct ones decide, if any are."""
    distinct = [each.balance for each in polarities if each.is_distinct]
    balances = distinct or [each.balance for each in polarities if each.balance]
    balance = float(np.mean(balances)) if balances else 0.0
    return Polarity(balance >= 0, balance)


def has_dark_details(image: np.ndarray) -> bool:
    """Return whether the strongest details of an image are dark, be they lines or not."""
    centred = image - np.mean(image)
    fine, coarse = (ndimage.gaussian_filter(centred, sigma) for sigma in DETAIL_SIGMAS_PX)
    return bool(np.sum((fine - coarse).astype(float) ** 3) <= 0)


def _take_samples(image: np.ndarray, is_live: np.ndarray) -> Iterator[tuple[np.ndarray, ...]]:
    """Yield the middle of an image and of its mask: at a usual scale, as a whole, and unscaled."""
    whole = min(SAMPLE_SIDE_PX / np.sqrt(image.size), 1.0)
    for scale in dict.fromkeys([max(whole, MIN_FIRST_SCALE), whole, 1.0]):
        part = np.minimum(image.shape, round(SAMPLE_SIDE_PX / scale))
        if scale == whole:
            part = np.array(image.shape)
        top, left = (image.shape - part) // 2
        window = np.s_[top : top + part[0], left : left + part[1]]
        height, width = np.maximum(np.round(scale * part), SMALLEST).astype(int).tolist()
        live_fraction = resized(is_live[window].astype(np.float32), (height, width))
        yield resized(image[window], (height, width)), live_fraction > 0.99


def _measure_balance(
    image: np.ndarray, is_live: np.ndarray, is_expected: bool, detector: Detector
) -> float:
    """Return the `Polarity.balance` of an image whose strongest details are dark."""
    contrast = _measure_contrast(image)
    weights = _weigh_centre_lines(detector.predict(image)[0]) * is_live
    if is_expected and (balance := _balance(weights, contrast)) >= MIN_OBVIOUS_BALANCE:
        return balance

    # The networks favour dark lines, so that they must see both polarities.
    if detector.context is None:
        weights += _weigh_centre_lines(detector.predict(-image)[0])
    else:  # it leaves out slip traces and fringes, which have either polarity
        weights = sum(
            _weigh_centre_lines(detector.context.predict(each).line) for each in (image, -image)
        )
    return _balance(weights * is_live, contrast)


def _measure_contrast(image: np.ndarray) -> np.ndarray:
    """Return a measure that is positive on dark lines, and negative on bright ones."""
    curvature = ndimage.gaussian_laplace(image - np.mean(image), LAPLACE_SIGMA_PX)
    # The root keeps a few strong features from outvoting many lines.
    return np.sign(curvature) * np.sqrt(np.abs(curvature))


def _weigh_centre_lines(probability: np.ndarray) -> np.ndarray:
    """Return the squared probability along the detected centre lines, and 0 elsewhere."""
    return skeletonize(probability > STRICT) * probability**2


def _balance(weights: np.ndarray, contrast: np.ndarray) -> float:
    on_lines = weights > 0
    if np.count_nonzero(on_lines) < MIN_LENGTH_PX:
        return 0.0
    votes = weights[on_lines] * contrast[on_lines]
    total = np.abs(votes).sum() + PRIOR_LENGTH_PX * np.abs(contrast[on_lines]).mean()
    return float(votes.sum() / total) if total else 0.0
