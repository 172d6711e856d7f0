"""Whether the lines of an image are darker or brighter than their background.

The detector finds lines of either polarity, and the curvature of the image along those lines tells
which they have. Every step here gives an image and its negative exactly opposite answers.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.image.ridge_detector import STRICT
from hyperspy_stereo.image.smoothing import gaussian

AUTOMATIC, DARK, BRIGHT = POLARITIES = ("auto", "dark", "bright")
LAPLACE_SIGMA_PX = 1.5
DETAIL_SIGMAS_PX = (1.0, 6.0)
MIN_AREA_PX = 120  # of lines; less tells nothing
PRIOR_AREA_PX = 120.0  # of lines that vote for neither side, so that few votes leave a doubt
# Magnitudes of `Polarity.balance`:
MIN_SURE_BALANCE = 0.25
MIN_DISTINCT_BALANCE = 0.5  # from which an image is believed against others; fringes give less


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


def read_polarity(image: np.ndarray, line: np.ndarray) -> Polarity:
    """Return the polarity of the lines that were found in an image, by their probability (H, W)."""
    rows, columns = np.nonzero(line > STRICT)
    if len(rows) < MIN_AREA_PX:
        return Polarity(has_dark_details(image), 0.0)
    smooth = np.pad(gaussian(image - np.mean(image), LAPLACE_SIGMA_PX), 1, mode="edge")
    neighbours = sum(smooth[rows + y, columns + x] for y, x in ((0, 1), (2, 1), (1, 0), (1, 2)))
    curvature = neighbours - 4 * smooth[rows + 1, columns + 1]
    # The root keeps a few strong features from outvoting many lines.
    contrast = np.sign(curvature) * np.sqrt(np.abs(curvature))
    votes = line[rows, columns] ** 2 * contrast
    total = np.abs(votes).sum() + PRIOR_AREA_PX * np.abs(contrast).mean()
    balance = float(votes.sum() / total) if total else 0.0
    return Polarity(balance >= 0, balance)


def combine_polarities(polarities: Sequence[Polarity]) -> Polarity:
    """Return the polarity of images that were recorded alike; distinct ones decide, if any are."""
    distinct = [each.balance for each in polarities if each.is_distinct]
    balances = distinct or [each.balance for each in polarities if each.balance]
    balance = float(np.mean(balances)) if balances else 0.0
    return Polarity(balance >= 0, balance)


def has_dark_details(image: np.ndarray) -> bool:
    """Return whether the strongest details of an image are dark, be they lines or not."""
    centred = image - np.mean(image)
    fine, coarse = (gaussian(centred, sigma) for sigma in DETAIL_SIGMAS_PX)
    detail = (fine - coarse).astype(float)
    return bool(np.vdot(detail * detail, detail) <= 0)
