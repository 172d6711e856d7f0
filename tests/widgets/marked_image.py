"""A drawn image with dark dislocations, and with a family of faint, straight, false lines."""

import numpy as np

from hyperspy_stereo import DislocationMap, Micrograph

SIDE, PIXEL_NM = 240, 2.0
Y, X = np.mgrid[:SIDE, :SIDE]
TRUE_COLUMNS, FALSE_ROWS = (25, 60, 95), (40, 80, 120, 160, 200)
ON_TRUE, ON_FALSE, ON_NOTHING = (25, 113), (180, 80), (125, 20)


def distances():
    """Return each pixel's distance from the true lines, and from the false ones."""
    true = np.min([np.abs(X - x - 8 * np.sin(Y / 12)) for x in TRUE_COLUMNS], axis=0)
    false = np.min([np.abs(Y - y) for y in FALSE_ROWS], axis=0)
    return true, np.where((X > 140) & (X < 225), false, np.inf)


def draw_image(seed=0):
    true, false = distances()
    image = np.random.default_rng(seed).normal(100, 2, X.shape)
    image -= 45 * np.exp(-(true**2) / 7) + 14 * np.exp(-(false**2) / 3)
    return Micrograph(image, pixel_size=PIXEL_NM)


def draw_map(seed=0):
    """Return the map that has all eight lines."""
    return DislocationMap.from_masks(np.minimum(*distances()) < 1.6, draw_image(seed))
