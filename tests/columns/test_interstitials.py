"""Atoms between columns are listed, and the misfit of the columns is not."""

import numpy as np
import pytest
from scipy.spatial import cKDTree

from benchmarks.columns.interstitials import crystal_with_interstitials
from hyperspy_stereo.columns.dark_field.interstitials import find_interstitials
from hyperspy_stereo.datasets import example_atoms


def test_a_few_columns_do_not_say_what_is_normal():
    with pytest.raises(ValueError, match="it takes 20"):
        find_interstitials(np.ones((40, 40)), 0.2, 2.0, np.ones((5, 2)), 0.01)


@pytest.mark.slow
@pytest.mark.parametrize(("strength", "dose"), [(0.5, 1e6), (3.0, 1e4)])
def test_weak_peaks_and_those_taken_for_columns_are_listed_and_no_others(strength, dose):
    image, truth, _ = crystal_with_interstitials("[100]", strength, dose, seed=0, field=24.0)
    for axis in image.axes_manager.signal_axes:
        axis.scale, axis.offset, axis.units = axis.scale / 10, 5.0, "nm"
    listed = image.detect_columns("HAADF").interstitials()
    assert len(listed) == len(truth) > 2
    assert cKDTree(listed[["x", "y"]]).query(5 + truth / 10)[0].max() < 0.03
    assert listed["significance"].is_monotonic_decreasing


def test_a_particle_has_none_and_bad_input_is_refused():
    columns = example_atoms("HAADF")[0].detect_columns()
    assert columns.interstitials().empty
    with pytest.raises(ValueError, match="above 0"):
        columns.interstitials(false_alarms=0)
    with pytest.raises(ValueError, match="frames 0 to 0"):
        columns.interstitials(frame=1)
    columns.metadata.Stereo.Columns.mode = "HRTEM"
    with pytest.raises(ValueError, match="dark-field"):
        columns.interstitials()


def test_a_spike_is_no_atom():
    image = example_atoms("HAADF", dose=1e5)[0]
    image.data[47, 40] = 2 * image.data.max()
    assert image.detect_columns().interstitials().empty


@pytest.mark.slow
@pytest.mark.parametrize(("row", "shift"), [(44, 3), (38, 4)])
def test_a_jump_of_the_scan_gives_no_atoms(row, shift):
    image = example_atoms("HAADF", dose=1e5)[0]
    image.data[row:] = np.roll(image.data[row:], shift, axis=1)
    with pytest.warns(UserWarning, match="rows of the scan jump"):
        assert image.detect_columns().interstitials().empty


def test_peaks_from_a_jump_between_two_rows_of_columns_are_doubted():
    image = example_atoms("HAADF", dose=1e5)[0]
    image.data[51:] = np.roll(image.data[51:], -2, axis=1)
    with pytest.warns(UserWarning, match="in one row of the image"):
        image.detect_columns().interstitials()
