"""Contrast that no line explains widens the error of a length, or takes it away."""

import numpy as np
from scipy import ndimage

from hyperspy_stereo.lines.projected.length_errors import (
    estimate_length_error,
    measure_stray_contrast,
)

SHAPE = 128, 128
LINE = np.column_stack([np.full(128, 64), np.arange(128)])


def measure_error(contours, is_checked=False):
    noise = ndimage.gaussian_filter(np.random.default_rng(0).normal(size=SHAPE), 3)
    image = contours * noise / noise.std() - np.exp(-((np.arange(128) - 64) ** 2) / 8)
    stray = measure_stray_contrast(image, np.ones(SHAPE, bool), LINE, np.zeros((0, 2)), 1.0)
    return estimate_length_error(128, 0, 128**2, is_checked, stray)


def test_strain_contours_widen_the_error_until_there_is_none():
    clean = measure_error(0.0)
    assert measure_error(0.05) == clean
    assert measure_error(0.45) > 2 * clean
    assert np.isnan(measure_error(3.0)) and np.isfinite(measure_error(3.0, is_checked=True))
