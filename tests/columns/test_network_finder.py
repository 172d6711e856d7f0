"""Columns in noisy images, by the shipped network and their lattice."""

import numpy as np
import pytest
from scipy.ndimage import gaussian_filter
from scipy.spatial import cKDTree

from benchmarks.training.columns.images import VALID, ImageSettings, draw
from hyperspy_stereo.columns import find_by_network
from hyperspy_stereo.columns.found import signal_to_noise
from hyperspy_stereo.columns.neural_input import filter_fringes
from hyperspy_stereo.datasets.atoms import _ceria


def test_training_images_repeat_and_show_their_columns():
    first, columns = draw(3, ImageSettings(foci=1))
    again, _ = draw(3, ImageSettings(foci=1))
    np.testing.assert_array_equal(first, again)
    assert first.shape == (1, 128, 128) and columns[:, 2].min() >= 1


@pytest.mark.parametrize(
    ("ratio", "least", "false"), [(1, 0.55, 0.25), (2, 0.85, 0.1), (4, 0.95, 0.05)]
)
def test_ceria_is_found_in_noise(ratio, least, false):
    image, pixel, columns = _ceria()
    rng, found, wrong, sure = np.random.default_rng(0), 0, 0, []
    for _ in range(4):
        noisy = rng.poisson(image * ratio**2) / ratio**2
        assert signal_to_noise(noisy) == pytest.approx(ratio, rel=0.15)
        own, _ = find_by_network(noisy, pixel)
        gap = cKDTree(columns[:, :2]).query(own.places)[0]
        found += (gap < 0.8).sum()
        wrong += (gap >= 0.8).sum()
        sure += own.confidence.tolist()
    assert found > least * 4 * len(columns) and wrong < false * found
    assert abs(np.mean(sure) - found / (found + wrong)) < 0.1


def test_pixels_of_another_size_show_the_same():
    image, pixel, columns = _ceria()
    noisy = np.random.default_rng(0).poisson(image * 64) / 64
    fine = np.kron(noisy, np.ones((2, 2)))
    for picture, size in ((noisy, pixel), (fine, pixel / 2), (noisy * 700, pixel)):
        places = find_by_network(picture, size)[0].places
        assert (cKDTree(places).query(columns[:, :2])[0] < 0.6).mean() > 0.9


def test_an_empty_image_has_hardly_any():
    empty = np.random.default_rng(1).poisson(4.0, (160, 160)) / 4
    found, lattice = find_by_network(empty, 0.25)
    assert len(found) < 4 and lattice is None


def test_a_soft_slab_is_found_where_each_column_is_lost_in_the_noise():
    images, columns = draw(VALID.start + 501, ImageSettings(foci=1, defocus=(60, 60)), "slab")
    soft = gaussian_filter(images[0].astype(float), 1.6)
    found, lattice = find_by_network(np.random.default_rng(0).poisson(soft), 0.25)
    gap = cKDTree((columns[:, :2] + 0.5) * 0.25).query(found.places)[0]
    assert lattice is not None
    assert (gap < 0.8).sum() > 0.6 * len(columns) and (gap < 0.8).mean() > 0.9


def test_the_fringes_of_a_lattice_are_kept_and_noise_is_not():
    lattice = 0.2 * np.cos(np.arange(150) / 2) * np.ones((170, 1))
    noisy = 1 + lattice + np.random.default_rng(0).normal(size=lattice.shape)
    assert np.std(filter_fringes(noisy, 1.0) - lattice) < 0.2
