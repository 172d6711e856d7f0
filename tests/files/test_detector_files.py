"""Scans that NumPy and HyperSpy read: any shape, with their step and energy."""

import numpy as np
import pytest

from hyperspy_stereo import Diffraction4DStereo, load


def counts_of(columns, rows, side=16):
    return np.random.default_rng(0).integers(0, 200, (rows, columns, side, side), np.uint16)


def steps_of(scan):
    return [(pytest.approx(axis.scale), axis.units) for axis in scan.axes_manager.navigation_axes]


def test_the_largest_stack_of_an_npz_is_the_scan(tmp_path):
    counts = counts_of(5, 3)
    np.savez(tmp_path / "a.npz", vacuum=counts[:1], data=counts, step=2.0)
    scan = load(tmp_path / "a.npz")
    assert isinstance(scan, Diffraction4DStereo)
    np.testing.assert_array_equal(scan.data, counts)

    np.savez(tmp_path / "b.npz", step=2.0)
    with pytest.raises(ValueError, match=r"b\.npz.*no array is \(rows, columns"):
        load(tmp_path / "b.npz")


def test_direct_electron_and_tvips_state_their_energy_in_kev(shared_data):
    for name in ("faults/20241021_00405_movie.mrc", "tvips/test_tvips_2345_split_000.tvips"):
        energy = load(shared_data / "rsciio" / name).metadata.Acquisition_instrument.TEM.beam_energy
        assert energy in (200, 300)


def test_another_shape_keeps_the_step(tmp_path):
    scan = Diffraction4DStereo(counts_of(6, 6))
    for axis in scan.axes_manager.navigation_axes:
        axis.scale, axis.units = 2.5, "nm"
    scan.save(tmp_path / "a.hspy")
    assert steps_of(load(tmp_path / "a.hspy", navigation_shape=(9, 4))) == [(2.5, "nm")] * 2
