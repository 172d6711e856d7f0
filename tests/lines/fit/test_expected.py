"""The depth error that is to be expected before an experiment."""

import numpy as np
import pytest

from hyperspy_stereo.geometry import incidence_pair
from hyperspy_stereo.lines.fit import (
    expected_depth_sigma,
    expected_sigma,
)

SHAPE = (80, 64)


def _rms(values):
    return float(np.sqrt(np.mean(np.square(values))))


def test_expected_sigma_scales_as_it_must():
    line = [[32, 10, 0.0], [32, 70, 0.0]]

    def bound(noise=0.05, angle=6.0, **options):
        loose = {"wander": (5.0, 1.0)}
        return _rms(
            expected_sigma([line], incidence_pair(angle), noise, SHAPE, **loose | options)[0]
        )

    assert bound(noise=0.025) == pytest.approx(bound() / 2, rel=0.15)
    assert bound(angle=12.0) == pytest.approx(bound() / 2, rel=0.15)
    assert bound(contrast=0.15) > 1.7 * bound()
    assert bound(wander=(0.1, 0.1)) < bound()


def test_expected_depth_error_before_an_experiment():
    base = expected_depth_sigma(500, 6)
    assert expected_depth_sigma(2000, 6) == pytest.approx(base / 2, rel=0.2)
    assert expected_depth_sigma(500, 12) == pytest.approx(base / 2, rel=0.1)
    assert expected_depth_sigma(500, 6, pixel_size=2.0) == pytest.approx(2 * base)
    assert expected_depth_sigma(500, 6, n_views=9) < base < expected_depth_sigma(500, 6, azimuth=45)
    for wrong, words in (
        ({"dose": 0}, "dose"),
        ({"dose": "500"}, "dose"),
        ({"contrast": 30}, "fraction of the background"),
        ({"n_views": 2.5}, "two views"),
        ({"n_views": 1}, "two views"),
        ({"azimuth": 5}, "along the parallax"),
    ):
        with pytest.raises(ValueError, match=words):
            expected_depth_sigma(**({"dose": 500, "stereo_angle": 6} | wrong))
