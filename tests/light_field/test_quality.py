"""What a result says of itself."""

from dataclasses import replace

import numpy as np
import pytest

from hyperspy_stereo.engines.light_field.cores import CoreVolume
from hyperspy_stereo.engines.light_field.record.quality import Quality, causes_of_poor_result

FACES = np.stack([np.full((4, 4), 10.0), np.full((4, 4), 13.0)])
GOOD = CoreVolume(
    np.zeros((8, 4, 4)),
    np.zeros((2, 2, 4, 4)),
    0.0,
    1,
    3e4,
    np.zeros((7, 2, 4, 4)),
    FACES,
    np.zeros((10, 4, 4)),
    np.zeros((3, 4, 4)),
)
POOR = Quality(recall=0.4, precision=0.6, coverage=0.04)


def test_surer_points_give_higher_estimates():
    vague, sure = (Quality.estimate([p, 0.8, 0.0], 0.05, GOOD.calibration) for p in (0.5, 0.9))
    assert 0 < vague.recall < sure.recall < 1
    assert 0 < vague.precision < sure.precision < 1
    assert vague.is_poor
    assert not sure.is_poor


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({}, "faint"),
        ({"electrons": 2000.0}, "dose is low"),
        ({"spherical": -6.0}, "lens"),
        ({"faces": FACES / 4}, "wider probe"),
        ({"unevenness": 0.3}, "zone axis"),
    ],
)
def test_each_cause_is_named_alone(change, words):
    (cause,) = causes_of_poor_result(replace(GOOD, **change), POOR)
    assert words in cause


def test_the_gravest_cause_comes_first():
    cores, dense = replace(GOOD, electrons=500.0), replace(POOR, coverage=0.15)
    first, second = causes_of_poor_result(cores, dense)
    assert "dose is low" in first
    assert "overlap" in second
