"""Fields of thousands of columns, and counts that are repeated."""

import numpy as np
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo.columns.dark_field import finder, gaussian_fit
from hyperspy_stereo.columns.lattice import find_lattice
from hyperspy_stereo.datasets import example_atoms


def test_a_lattice_holds_across_forty_thousand_columns():
    cell = np.array([[2.771, 0.13], [-0.9, 3.917]])
    sites = np.indices((200, 200)).reshape(2, -1).T @ cell
    lattice = find_lattice(sites + np.random.default_rng(0).normal(0, 0.05, sites.shape))
    assert np.abs(lattice.nearest(sites)[1] - sites).max() < 0.01


@pytest.mark.slow
def test_tiles_find_the_columns_that_one_fit_finds(monkeypatch):
    image = np.tile(example_atoms("HAADF")[0].data, (2, 2))
    whole = finder.find_by_fit(image, 0.25)
    monkeypatch.setattr(gaussian_fit, "TILE_PX", 64)
    tiled = finder.find_by_fit(image, 0.25)
    distance, nearest = cKDTree(tiled.places).query(whole.places)
    assert len(tiled) == len(whole)
    assert np.median(distance) < 0.005
    assert (distance < 2 * whole.sigma[:, 0]).all()
    change = np.abs(tiled.cross_section[nearest] - whole.cross_section)
    assert change.max() < 0.01 * whole.cross_section.max()  # a tenth of an atom


@pytest.mark.slow
def test_tiles_side_by_side_give_the_result_of_one_thread(monkeypatch, use_threads):
    image = np.tile(example_atoms("HAADF")[0].data, (2, 2))
    monkeypatch.setattr(gaussian_fit, "TILE_PX", 64)
    use_threads(1)
    one_by_one = finder.find_by_fit(image, 0.25)
    use_threads(3)
    side_by_side = finder.find_by_fit(image, 0.25)
    np.testing.assert_array_equal(side_by_side.places, one_by_one.places)
    np.testing.assert_array_equal(side_by_side.cross_section, one_by_one.cross_section)


def test_counting_again_starts_from_the_detection():
    columns = example_atoms("HAADF")[0].detect_columns()
    curve = columns._table().cross_section.max() * np.arange(13) / 8
    fresh = columns.count_atoms("Pt", curve=curve)
    for first in (np.arange(41) * curve[1] / 4, curve * 5):  # many atoms; none in some columns
        again = columns.count_atoms("Pt", curve=first).count_atoms("Pt", curve=curve)
        assert again.columns.equals(fresh.columns)
        assert again.total_atoms() == fresh.total_atoms()
    assert fresh.lift().info["element"] == "Pt"
