"""What an image says against its lines widens the error of their length, or takes it away."""

import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo.lines.projected.length_errors import (
    Evidence,
    assess_lines,
    measure_stray_contrast,
)

SHAPE = 128, 128
LINE = np.column_stack([np.full(128, 64.0), np.arange(128)])


def measure_error(contours, doubt=0.25, is_checked=False):
    noise = ndimage.gaussian_filter(np.random.default_rng(0).normal(size=SHAPE), 3)
    image = contours * noise / noise.std() - np.exp(-((np.arange(128) - 64) ** 2) / 8)
    stray = measure_stray_contrast(image, np.ones(SHAPE, bool), LINE, np.zeros((0, 2)), 1.0)
    evidence = Evidence(doubt, stray_contrast=stray)
    return assess_lines([LINE], evidence, 128**2, 1.0, 1.0, is_checked)["length_error"]


def test_strain_contours_widen_the_error_until_there_is_none():
    clean = measure_error(0.0)
    assert measure_error(0.05) == clean
    assert measure_error(0.45) > 2 * clean
    assert np.isnan(measure_error(3.0)) and np.isfinite(measure_error(3.0, is_checked=True))


def test_clear_lines_have_a_small_error_on_any_background():
    assert measure_error(3.0, doubt=0.08) == measure_error(0.0, doubt=0.08) < 0.1 * 128


def test_the_error_does_not_depend_on_the_pixels_of_the_camera():
    coarse = assess_lines([LINE], Evidence(0.2, 10, 40), 128**2, 1.0, 3.0)
    fine = assess_lines([3 * LINE], Evidence(0.2, 30, 120), 384**2, 3.0, 1.0)
    assert fine["length_errors"] == pytest.approx(coarse["length_errors"])
