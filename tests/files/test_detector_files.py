"""Scans of the EMPAD and the ARINA, and arrays in an .npz: any shape, with their step."""

import sys
import types
from importlib.util import find_spec

import h5py
import numpy as np
import pytest

from hyperspy_stereo import Diffraction4DStereo, load


def counts_of(columns, rows, side=16):
    return np.random.default_rng(0).integers(0, 200, (rows, columns, side, side), np.uint16)


def steps_of(scan):
    return [(pytest.approx(axis.scale), axis.units) for axis in scan.axes_manager.navigation_axes]


@pytest.fixture
def write_arina(tmp_path, monkeypatch):
    if find_spec("hdf5plugin") is None:  # the reader imports it; these files are not compressed
        monkeypatch.setitem(sys.modules, "hdf5plugin", types.ModuleType("hdf5plugin"))

    def write(counts, step=None):
        parts = np.array_split(counts.reshape(-1, *counts.shape[2:]), 3)
        with h5py.File(tmp_path / "a_master.h5", "w") as master:
            for number, part in enumerate(parts, start=1):
                name = f"a_data_{number:06d}.h5"
                with h5py.File(tmp_path / name, "w") as file:
                    file["entry/data/data"] = part
                master[f"entry/data/data_{number:06d}"] = h5py.ExternalLink(name, "entry/data/data")
        if step is not None:
            with h5py.File(tmp_path / "a.h5", "w") as settings:
                settings.create_group("STEM Metadata").attrs["Pixel Size"] = [step]
        return tmp_path / "a_master.h5"

    return write


def test_the_largest_stack_of_an_npz_is_the_scan(tmp_path):
    counts = counts_of(5, 3)
    np.savez(tmp_path / "a.npz", vacuum=counts[:1], data=counts, step=2.0)
    scan = load(tmp_path / "a.npz")
    assert isinstance(scan, Diffraction4DStereo)
    np.testing.assert_array_equal(scan.data, counts)

    np.savez(tmp_path / "b.npz", step=2.0)
    with pytest.raises(ValueError, match=r"b\.npz.*no array is \(rows, columns"):
        load(tmp_path / "b.npz")


@pytest.mark.parametrize(("shape", "given"), [((5, 5), False), ((7, 3), True), ((2, 8), True)])
def test_arina_scan_has_its_shape_and_step(write_arina, shape, given):
    counts = counts_of(*shape)
    scan = load(write_arina(counts, 2.5), navigation_shape=shape if given else None)
    np.testing.assert_array_equal(scan.data, counts)
    assert steps_of(scan) == [(2.5, "nm")] * 2
    assert [axis.name for axis in scan.axes_manager.navigation_axes] == ["x", "y"]
    assert scan.metadata.General.original_filename == "a_master.h5"


def test_arina_scan_without_a_step_is_in_pixels(write_arina):
    assert steps_of(load(write_arina(counts_of(3, 3)))) == [(1, "px")] * 2


def test_arina_scan_says_what_it_lacks(write_arina):
    master = write_arina(counts_of(7, 3))
    with pytest.raises(ValueError, match=r"21 patterns, which is not a square scan.*--shape"):
        load(master)
    with pytest.raises(ValueError, match="not a scan of 7 columns x 4 rows"):
        load(master, navigation_shape=(7, 4))
    master.with_name("a_data_000003.h5").unlink()
    with pytest.raises(ValueError, match=r"a_data_000003\.h5 is not next to it"):
        load(master, navigation_shape=(7, 3))


@pytest.mark.parametrize("lazy", [False, True])
@pytest.mark.parametrize(
    "field_of_view",
    [
        "<optics><get_full_scan_field_of_view>[1.5e-8, 9e-9]</get_full_scan_field_of_view>"
        "</optics>",
        "<full_scan_field_of_view><x>1.08e-8</x><y>1.08e-8</y><scale_factor>0.72</scale_factor>"
        "</full_scan_field_of_view>",
    ],
)
def test_empad_scan_has_its_shape_and_step(tmp_path, field_of_view, lazy):
    frames = np.zeros((3, 5, 130, 128), "<f4")
    frames[:, :, :128] = counts_of(5, 3, 128)
    frames.tofile(tmp_path / "scan_x5_y3.raw")
    (tmp_path / "a.xml").write_text(
        '<root><raw_file filename="scan_x5_y3.raw"/><pix_x>5</pix_x><pix_y>3</pix_y>'
        f"<iom_measurements>{field_of_view}</iom_measurements></root>"
    )
    scan = load(tmp_path / "a.xml", lazy=lazy)
    assert isinstance(scan, Diffraction4DStereo)
    np.testing.assert_array_equal(scan.data, frames[:, :, :128])
    assert steps_of(scan) == [(3, "nm")] * 2


def test_another_shape_keeps_the_step(tmp_path):
    scan = Diffraction4DStereo(counts_of(6, 6))
    for axis in scan.axes_manager.navigation_axes:
        axis.scale, axis.units = 2.5, "nm"
    scan.save(tmp_path / "a.hspy")
    assert steps_of(load(tmp_path / "a.hspy", navigation_shape=(9, 4))) == [(2.5, "nm")] * 2
