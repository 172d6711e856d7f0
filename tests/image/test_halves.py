"""An image gets the noise of half its dose."""

import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo.image.noise.halves import halve_dose, measure_noise

Y, X = np.mgrid[:200, :240]
SPECIMEN = (100 + 4 * X) * (1 - 0.3 * np.exp(-(((Y + X / 3) % 40 - 20) ** 2) / 8))


def record(seed=0):
    return np.random.default_rng(seed).poisson(SPECIMEN).astype(float)


@pytest.mark.parametrize(("gain", "offset"), [(1, 0), (0.003, 5), (-7, 0)])
def test_half_the_dose_has_twice_the_variance(gain, offset):
    half = halve_dose(gain * record()[None] + offset)[0]
    noise = ((half - offset) / gain - SPECIMEN) / np.sqrt(SPECIMEN)
    for columns in (slice(20, 80), slice(160, 220)):
        assert noise[:, columns].var() == pytest.approx(2, abs=0.25)


def test_interpolation_does_not_hide_the_noise():
    shifted = ndimage.shift(record(), (0.5, 0.5), mode="nearest")
    assert np.median(measure_noise(shifted) / np.sqrt(SPECIMEN)) == pytest.approx(1, abs=0.15)


def test_margins_and_corners_get_no_noise_and_do_not_lower_it():
    image, inside = record(), Y > 20
    image[:, 140:] = 0
    noise = measure_noise(image, inside)
    assert not noise[:, 146:].any() and not noise[~inside].any()
    assert np.median((noise / np.sqrt(SPECIMEN))[30:, :130]) == pytest.approx(1, abs=0.1)
    assert not measure_noise(np.ones((40, 40))).any()
