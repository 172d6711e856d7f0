"""Views of different areas are told; views of the same lines hardly ever are."""

import warnings

import numpy as np
import pytest

from hyperspy_stereo import DislocationMap, StereoPair


def view(seed, side=0, n_lines=8):
    """Image and mask of wavy lines, which lie deeper at one end."""
    rng = np.random.default_rng(seed)
    y, x = np.mgrid[:256, :256]
    image, mask = np.full(y.shape, 100.0), np.zeros(y.shape, bool)
    for _ in range(n_lines):
        slope, middle, wave = rng.uniform(-1, 1), rng.uniform(20, 236), rng.uniform(15, 40)
        top, bottom = rng.uniform(-8, 8, 2)
        moved = side * (top + (bottom - top) * y / 255)
        away = x - moved - middle - slope * (y - 128) - 8 * np.sin(y / wave)
        away /= np.hypot(1, slope)
        image *= 1 - 0.4 * np.exp(-(away**2) / 8)
        mask |= abs(away) < 1.5
    return image + np.random.default_rng([seed, side]).normal(0, 3, image.shape), mask


def reconstructed(left, right, **settings):
    pair = StereoPair.from_images(left[0], right[0], stereo_angle=8)
    maps = DislocationMap.from_masks(np.stack([left[1], right[1]]), pair)
    return maps.reconstruct(refine=None, **settings)


def test_views_of_different_areas_are_told():
    with pytest.warns(UserWarning, match="the two views may show different areas"):
        reconstructed(view(1), view(2))


@pytest.mark.slow
@pytest.mark.parametrize("n_lines", [1, 3, 12])
def test_views_of_the_same_lines_are_believed(n_lines):
    with warnings.catch_warnings():
        warnings.filterwarnings("error", message=".*may show different areas")
        network = reconstructed(view(3, 0, n_lines), view(3, 1, n_lines))
    assert network.n_lines


def test_a_range_of_the_wrong_sign_is_told():
    left = view(5, 0, 2)
    right = [np.roll(part, 25, axis=1) for part in view(5, 1, 2)]
    with pytest.warns(UserWarning, match=r"disparity_range=\(-30\.0, -20\.0\) px .* is wrong"):
        reconstructed(left, right, disparity_range=(-30, -20))
