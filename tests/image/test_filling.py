"""Masked pixels get the mean of the good ones nearby, however few of either there are."""

import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo.image.bad_pixels import filled


@pytest.mark.parametrize("n_dead", [3, 900])
def test_scattered_pixels_get_the_weighted_mean_of_their_neighbours(n_dead):
    rng = np.random.default_rng(0)
    image, is_dead = rng.random((64, 64)), np.zeros((64, 64), bool)
    is_dead[::2, ::2].flat[rng.choice(32**2, n_dead, replace=False)] = True
    total, weight = (
        ndimage.gaussian_filter(each * ~is_dead, 0.7, mode="constant") for each in (image, 1.0)
    )
    np.testing.assert_allclose(filled(image, is_dead), np.where(is_dead, total / weight, image))


def test_one_good_pixel_fills_a_whole_image():
    is_dead = np.ones((40, 40), bool)
    is_dead[3, 5] = False
    np.testing.assert_allclose(filled(np.where(is_dead, 0, 7.0), is_dead), 7)
