"""Scans in the HDF5 files of py4DSTEM and of scripts, whatever else is in them."""

import pickle

import cloudpickle
import h5py
import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo import load
from hyperspy_stereo.scan.direct_reading import untouched_file

ENERGY = "Acquisition_instrument.TEM.beam_energy"
COUNTS = np.random.default_rng(0).integers(0, 900, (3, 5, 12, 10), np.uint16)
pytestmark = pytest.mark.filterwarnings(
    "error::hyperspy_stereo.runtime.warning_classes.RecordedWarning"
)


def steps_of(scan):
    return [(pytest.approx(axis.scale), axis.units) for axis in scan.axes_manager.navigation_axes]


def add_array(file, name, array, step=1.0, units="pixels", first=0, kind="Array"):
    node = file.create_group(name)
    node.attrs.update(emd_group_type="array", python_class=kind)
    node["data"] = array
    for axis in range(array.ndim):
        dim = node.create_dataset(f"dim{first + axis}", data=[0, step if axis < 2 else 1])
        dim.attrs.update(name=f"axis {axis}", units=units if axis < 2 else "pixels")


def emd_file(path):
    file = h5py.File(path, "w")
    file.attrs.update(version_major=1, version_minor=0)
    return file


@pytest.mark.parametrize("lazy", [True, False])
@pytest.mark.parametrize(
    "storage",
    [{}, {"dtype": ">u2"}, {"dtype": "f8", "chunks": (2, 2, 5, 4), "compression": "lzf"}],
)
def test_plain_array_is_the_scan(tmp_path, storage, lazy):
    with h5py.File(tmp_path / "a.hdf5", "w", userblock_size=512) as file:
        file["haadf"] = np.ones((90, 90))
        file["waves"] = np.ones((4, 5, 12, 10), complex)
        file.create_dataset("run/1/frames", data=COUNTS, **storage)
    scan = load(tmp_path / "a.hdf5", lazy=lazy)
    assert type(scan).__name__ == "Lazy" * lazy + "Diffraction4DStereo"
    # No file is kept open: other processes can read the scan, and other programs add to its file.
    with h5py.File(tmp_path / "a.hdf5", "a") as file:
        file["later"] = np.ones(500)
    np.testing.assert_array_equal(pickle.loads(cloudpickle.dumps(scan.data)), COUNTS)
    assert (untouched_file(scan.data) is not None) == (lazy and "chunks" not in storage)
    assert not scan.metadata.has_item(ENERGY)


@pytest.mark.parametrize("convention", ["scales", "NeXus"])
def test_plain_file_may_state_step_and_energy(tmp_path, convention):
    with h5py.File(tmp_path / "a.h5", "w") as file:
        scan = file.create_dataset("entry/data/data", data=COUNTS)
        file.attrs["beam_energy"] = 80e3
        for number, (name, step) in enumerate((("y", 0.002), ("x", 0.003))):
            positions = step * np.arange(COUNTS.shape[number])
            scan.parent.create_dataset(name, data=positions).attrs["units"] = "um"
            if convention == "scales":
                scan.dims[number].attach_scale(scan.parent[name])
        if convention == "NeXus":
            scan.parent.attrs["axes"] = ["y", "x", ".", "."]
    scan = load(tmp_path / "a.h5")
    assert steps_of(scan) == [(0.003, "um"), (0.002, "um")]
    assert scan.metadata.get_item(ENERGY) == 80


def test_series_of_patterns_takes_a_shape(tmp_path):
    with h5py.File(tmp_path / "a.h5", "w") as file:
        file["frames"] = COUNTS.reshape(15, 12, 10)
    assert load(tmp_path / "a.h5").axes_manager.navigation_shape == (15,)
    np.testing.assert_array_equal(load(tmp_path / "a.h5", (5, 3)).data, COUNTS)


def test_choice_among_arrays_is_never_silent(tmp_path):
    path = tmp_path / "a.h5"
    with h5py.File(path, "w") as file:
        file["image"] = COUNTS[0, 0]
    with pytest.raises(ValueError, match=r"no array \(rows.*'/image' \(12, 10\).*dataset_path="):
        load(path)
    np.testing.assert_array_equal(load(path, dataset_path="image").data, COUNTS[0, 0])
    with h5py.File(path, "a") as file:
        file["binned"], file["first"] = COUNTS[..., ::2, ::2], COUNTS
    with pytest.warns(UserWarning, match=r"'/first' \(3, 5, 12, 10\), '/binned'"):
        np.testing.assert_array_equal(load(path).data, COUNTS)
    with h5py.File(path, "a") as file:
        file["second"] = COUNTS + 1
    with pytest.raises(ValueError, match=r"several scans.*dataset_path='/first'"):
        load(path)
    np.testing.assert_array_equal(load(path, dataset_path="second").data, COUNTS + 1)
    with pytest.raises(ValueError, match="no array of patterns at dataset_path='third'"):
        load(path, dataset_path="third")


def test_file_that_is_cut_or_replaced_is_named(tmp_path):
    path = tmp_path / "a.h5"
    with h5py.File(path, "w") as file:
        file.create_dataset("data", data=COUNTS, chunks=True)
    scan = load(path)
    with h5py.File(path, "w") as file:
        file.create_dataset("data", data=COUNTS[:2], chunks=True)
    with pytest.raises(ValueError, match="has changed since it was loaded"):
        scan.data.compute()
    path.write_bytes(path.read_bytes()[:3000])
    with pytest.raises(ValueError, match=r"a\.h5 is not a whole HDF5 file"):
        load(path)


@pytest.mark.parametrize("arguments", [{}, {"file_format": "EMD"}, {"dataset_path": "tree/cube"}])
@pytest.mark.parametrize("name", ["a.h5", "a.emd"])
def test_datacube_of_py4dstem_is_found_among_its_results(tmp_path, name, arguments):
    with emd_file(tmp_path / name) as file:
        add_array(file, "tree/cube", COUNTS, 25.0, "A", kind="DataCube")
        add_array(file, "tree/cube/dp_max", COUNTS.max(axis=(0, 1)))
        add_array(file, "tree/correlation", np.ones((3, 5, 20, 20)))
        file["tree/peaks/data"] = np.zeros((3, 5), [("qx", "f8"), ("qy", "f8")])
    scan = load(tmp_path / name, **arguments)
    np.testing.assert_array_equal(scan.data, COUNTS)
    assert steps_of(scan) == [(25, "Å")] * 2


@pytest.mark.parametrize(("stated", "step"), [((1.5, "nm"), 1.5), ((1, "pixels"), 6)])
def test_calibration_of_py4dstem_goes_before_the_axes(tmp_path, stated, step):
    with emd_file(tmp_path / "a.h5") as file:
        add_array(file, "tree/cube", COUNTS, 6.0, "nm")
        calibration = file.create_group("tree/metadatabundle/calibration")
        calibration["R_pixel_size"], calibration["R_pixel_units"] = stated
        calibration["voltage"] = 200
        calibration["_target_paths/0"] = "/cube"
    scan = load(tmp_path / "a.h5")
    assert steps_of(scan) == [(step, "nm")] * 2
    assert scan.metadata.get_item(ENERGY) == 200


def test_older_file_of_py4dstem_is_not_transposed(tmp_path):
    with h5py.File(tmp_path / "a.h5", "w") as file:
        file.create_group("4DSTEM_experiment").attrs.update(version_major=0, version_minor=12)
        add_array(file, "4DSTEM_experiment/data/datacubes/datacube_0", COUNTS, 2.0, "[n_m]", 1)
    scan = load(tmp_path / "a.h5")
    np.testing.assert_array_equal(scan.data, COUNTS)
    assert steps_of(scan) == [(2, "nm")] * 2


def test_berkeley_file_gives_its_one_scan(tmp_path):
    hs.signals.Signal2D(COUNTS).save(tmp_path / "a.emd")
    with h5py.File(tmp_path / "a.emd", "a") as file:
        add_array(file, "signals/overview", COUNTS[0, 0], first=1)
    np.testing.assert_array_equal(load(tmp_path / "a.emd").data, COUNTS)
