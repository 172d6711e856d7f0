"""Views shifted and added."""

import numpy as np
import pytest

from hyperspy_stereo.image.focal_series import FocalSeries

INCIDENCE = np.random.default_rng(0).uniform(-0.7, 0.7, (150, 2))
SPOTS = np.array([[12.3, 20.6], [30.0, 11.2], [35.5, 27.0]])


def spots(x, y, sigma):
    dips = (np.exp(-0.5 * ((x - a) ** 2 + (y - b) ** 2) / sigma**2) for a, b in SPOTS)
    return 1 - 0.5 * sum(dips)


def series(depth, sigma=1.2):
    y, x = np.indices((40, 48))
    views = np.stack([spots(x + depth * u, y + depth * v, sigma) for u, v in INCIDENCE])
    return FocalSeries(views, INCIDENCE)


@pytest.mark.parametrize("depth", [-6.4, 0.0, 3.1])
def test_the_sharpest_image_is_the_specimen(depth):
    focal = series(depth)
    assert focal.sharpest_depth() == pytest.approx(depth, abs=0.1)
    y, x = np.indices((40, 48))
    np.testing.assert_allclose(focal.image(depth) / len(INCIDENCE), spots(x, y, 1.2), atol=0.01)


@pytest.mark.parametrize(("depth", "sigma"), [(5.0, 0.5), (0.0, 1.5)])
def test_upsampling_resolves_what_the_shifts_allow(depth, sigma):
    y, x = (np.indices((120, 144)) + 0.5) / 3 - 0.5
    image = series(depth, sigma).image(depth, upsample=3) / len(INCIDENCE)
    assert np.abs(image - spots(x, y, sigma)).max() < 0.12
