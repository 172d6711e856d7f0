"""Lines side by side against the fringes of a fault, both drawn here."""

import numpy as np
import pytest
from scipy import ndimage as ndi

from hyperspy_stereo.lines.detection.neural_detector import unet_probability

SIDE, MIDDLE, COUNT = 224, 112, 7
Y, X = np.mgrid[:SIDE, :SIDE].astype(float)


def counted(clean, seed=0):
    return np.random.default_rng(seed).poisson(800 * clean) / 800


def bundle(gap, width=4.5):
    """Lines of uneven length with flat ground between them, and where their middles run."""
    clean, lines = np.ones((SIDE, SIDE)), np.zeros((SIDE, SIDE), bool)
    for number in range(COUNT):
        at = MIDDLE + (number - (COUNT - 1) / 2) * gap
        along = (34 + 6 * np.sin(2.1 * number) < Y) & (190 + 6 * np.cos(1.7 * number) > Y)
        dip = np.exp(-0.5 * ((X - at) / (width / 2.355)) ** 2)
        clean *= 1 - 0.3 * dip * ndi.gaussian_filter(along.astype(float), 2)
        lines |= (np.abs(X - at) <= 0.5) & along
    return counted(clean), lines


def fringes(period):
    """Waves between the two traces of an inclined fault, and where they are dark."""
    off = X - MIDDLE + period * COUNT / 2
    inside = (off > 0) & (off < period * COUNT)
    clean = 1 - np.where(inside, 0.12 * (1 - np.cos(2 * np.pi * off / period)), 0)
    return counted(clean), inside & (np.abs(off / period % 1 - 0.5) * period < 0.6)


@pytest.mark.parametrize("gap", [11, 12, 16])
def test_lines_side_by_side_are_lines(gap):
    image, lines = bundle(gap)
    found = ndi.maximum_filter(unet_probability(image)[0], 3)
    assert (found[lines] > 0.2).mean() > 0.9


@pytest.mark.parametrize("period", [10, 16])
def test_fringes_are_no_lines(period):
    image, dark = fringes(period)
    line, boundary = unet_probability(image)
    assert (line[dark] > 0.2).mean() < 0.05
    assert boundary[dark].mean() > 0.5
