import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo.engines.light_field.filters import blur, shifted_sums


@pytest.mark.parametrize("sigma", [0.7, 1.6, 6.0])
def test_the_blur_is_that_of_scipy(sigma):
    images = np.random.default_rng(0).random((2, 20, 34))
    expected = ndimage.gaussian_filter(images, (0, sigma, sigma), mode="constant")
    np.testing.assert_allclose(blur(images, sigma), expected, atol=1e-3)


def test_binned_pixels_lie_between_their_parts():
    ramp = np.broadcast_to(np.arange(40.0), (40, 40))
    np.testing.assert_allclose(blur(ramp, 1.2, 2)[10, 5:8], [10.5, 12.5, 14.5], rtol=1e-3)


def test_views_are_shifted_and_summed():
    y, x = np.mgrid[:32, :40]

    def spot(dx, dy):
        return np.exp(-((x - 20 - dx) ** 2 + (y - 15 - dy) ** 2) / 18)

    views = np.broadcast_to(spot(0, 0), (1, 2, 32, 40)).astype(np.float32)
    sums = shifted_sums(views, np.array([[[1, 2]]]), np.array([[2.3, -5.6]]), np.array([-1.4]), 2)
    expected = spot(2.3, -1.4) + 2 * spot(-5.6, -1.4)
    np.testing.assert_allclose(sums[0, 0], expected[2:-2, 2:-2], atol=0.02)
