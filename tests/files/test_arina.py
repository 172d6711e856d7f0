"""Scans of Dectris cameras: any frames and any shape, whole or stopped, with what is stated."""

import pickle
import sys
import types
from importlib.util import find_spec

import cloudpickle
import h5py
import numpy as np
import pytest

from hyperspy_stereo import load
from hyperspy_stereo.files.companions import files_behind
from hyperspy_stereo.files.readers import arina
from hyperspy_stereo.runtime.doubt_records import warnings_of

ENERGY = "Acquisition_instrument.TEM.beam_energy"
SETTINGS = "entry/instrument/detector/detectorSpecific"
FRAMES = "entry/data/data"
pytestmark = pytest.mark.filterwarnings(
    "error::hyperspy_stereo.runtime.warning_classes.RecordedWarning"
)


def counts_of(columns, rows, frame=(10, 16), dtype=np.uint16):
    return np.random.default_rng(0).integers(0, np.iinfo(dtype).max, (rows, columns, *frame), dtype)


def steps_of(scan):
    return [(pytest.approx(axis.scale), axis.units) for axis in scan.axes_manager.navigation_axes]


@pytest.fixture
def write(tmp_path):
    """Write a scan with 8 frames to a file, of which only `n_frames` may have come."""

    def write(counts, n_frames=None, **settings):
        frames = counts.reshape(-1, *counts.shape[2:])
        with h5py.File(tmp_path / "a_master.h5", "w") as master:
            for number, first in enumerate(range(0, len(frames), 8), start=1):
                name = f"a_data_{number:06d}.h5"
                master[f"entry/data/data_{number:06d}"] = h5py.ExternalLink(name, FRAMES)
                if len(part := frames[:n_frames][first : first + 8]):
                    with h5py.File(tmp_path / name, "w") as file:
                        chunks = (1, *part.shape[1:])
                        file.create_dataset(FRAMES, data=part, chunks=chunks, compression="gzip")
            for name, value in settings.items():
                master[f"{SETTINGS}/{name}"] = value
        return tmp_path / "a_master.h5"

    return write


def describe(master, entries):
    with h5py.File(master.with_name("a.h5"), "w") as file:
        file.create_group("STEM Metadata").attrs.update({k: [v] for k, v in entries.items()})


@pytest.mark.parametrize("lazy", [True, False])
@pytest.mark.parametrize(
    ("shape", "given", "frame", "dtype"),
    [
        ((5, 5), False, (16, 16), np.uint8),
        ((7, 3), True, (20, 9), np.uint32),
        ((2, 8), True, (9, 20), np.uint16),
    ],
)
def test_scan_has_its_counts_shape_and_step(write, shape, given, frame, dtype, lazy):
    counts = counts_of(*shape, frame, dtype)
    master = write(counts)
    describe(master, {"Pixel Size": 2.5})
    scan = load(master, shape if given else None, lazy)
    assert type(scan).__name__ == "Lazy" * lazy + "Diffraction4DStereo"
    np.testing.assert_array_equal(np.asarray(scan.data), counts, strict=True)
    assert steps_of(scan) == [(2.5, "nm")] * 2
    assert [axis.name for axis in scan.axes_manager.navigation_axes] == ["x", "y"]
    assert scan.metadata.General.original_filename == "a_master.h5"


@pytest.mark.parametrize("frames_per_block", [1, 3, 15])
def test_blocks_of_any_size_go_to_other_processes(write, monkeypatch, frames_per_block):
    counts = counts_of(7, 5)
    monkeypatch.setattr(arina, "BLOCK_BYTES", frames_per_block * counts[0, 0].nbytes)
    scan = load(write(counts), (7, 5))
    assert scan.data.npartitions > 2
    np.testing.assert_array_equal(pickle.loads(cloudpickle.dumps(scan.data)), counts)
    assert load(write(counts // 2), (7, 5)).data.name != scan.data.name


def test_nothing_is_made_up(write):
    scan = load(write(counts_of(3, 3), photon_energy=8041.0, pixel_mask=np.zeros((10, 16))))
    assert steps_of(scan) == [(1, "px")] * 2
    assert not scan.metadata.has_item(ENERGY) and not scan.metadata.has_item("Stereo.dead_pixels")


def test_master_file_gives_energy_mask_and_rows(write):
    mask = np.zeros((10, 16), np.uint32)
    mask[:, 7], mask[2, 3] = 1, 16
    master = write(counts_of(8, 2), photon_energy=2e5, pixel_mask=mask, nimages=8, ntrigger=2)
    scan = load(master)
    assert scan.axes_manager.navigation_shape == (8, 2)
    assert scan.metadata.get_item(ENERGY) == 200
    np.testing.assert_array_equal(scan.metadata.Stereo.dead_pixels, mask > 0)


def test_either_file_of_the_microscope_gives_shape_step_and_energy(write):
    master = write(counts_of(9, 4), photon_energy=2e5, nimages=1, ntrigger=36)
    describe(master, {"NumPixelsX": 9, "NumPixelsY": 4, "Pixel Size": 3.0, "High Tension": 3e5})
    scan = load(master)
    assert (scan.axes_manager.navigation_shape, scan.metadata.get_item(ENERGY)) == ((9, 4), 300)

    with h5py.File(master.with_name("a_em_metadata.h5"), "w") as file:
        file["electron_microscope/electron_source/accelerating_voltage"] = 8e4
        group = file.create_group("electron_microscope/scan_controller/regular_scan")
        for axis, size, step in (("x", 12, 2e-9), ("y", 3, 5e-9)):
            group[f"n_pixels_{axis}"] = size
            group.create_dataset(f"pixel_size_{axis}", data=step).attrs["units"] = b"m"
    scan = load(master)
    assert (scan.axes_manager.navigation_shape, scan.metadata.get_item(ENERGY)) == ((12, 3), 80)
    assert steps_of(scan) == [(2, "nm"), (5, "nm")]


@pytest.mark.parametrize("n_frames", [16, 25, 35])  # the first two would also make a square
@pytest.mark.parametrize("given", [None, (6, 6)])
def test_stopped_scan_gives_its_whole_rows(write, n_frames, given):
    counts = counts_of(6, 6)
    master = write(counts, n_frames, nimages=1, ntrigger=36)
    with pytest.warns(UserWarning, match=f"{n_frames} complete frames of 36") as heard:
        scan = load(master, given)
    np.testing.assert_array_equal(scan.data, counts[: n_frames // 6])
    filenames = [each.filename for each in heard if "complete frames" in str(each.message)]
    assert filenames == [__file__]
    assert "cut short" in warnings_of(scan)[0]


def test_last_file_may_be_broken_or_have_room_left(write):
    counts = counts_of(3, 8)
    master = write(counts, 19)
    last = master.with_name("a_data_000003.h5")
    with h5py.File(last, "w") as file:
        room = file.create_dataset(FRAMES, (8, 10, 16), np.uint16, chunks=(1, 10, 16))
        room[:3] = counts.reshape(-1, 10, 16)[16:19]
    with pytest.warns(UserWarning, match="19 complete frames of 24"):
        np.testing.assert_array_equal(load(master, (3, 8)).data, counts[:6])
    last.write_bytes(last.read_bytes()[:2000])
    with pytest.warns(UserWarning, match=r"a_data_000003\.h5 is not whole"):
        np.testing.assert_array_equal(load(master, (3, 8)).data, counts[:5])


def test_scan_says_what_it_lacks(write):
    master = write(counts_of(7, 3), nimages=21, ntrigger=1)
    with pytest.raises(ValueError, match=r"21 patterns, which is not a square scan.*--shape"):
        load(master)
    for rows in (2, 4):
        with pytest.raises(ValueError, match=f"not a scan of 7 columns x {rows} rows"):
            load(master, (7, rows))
    master.with_name("a_data_000003.h5").rename(master.with_name("aside"))
    with pytest.raises(ValueError, match=r"16 patterns.*--shape.*a_data_000003\.h5 is not next"):
        load(master)
    with pytest.raises(ValueError, match="16 complete frames do not fill one row of 21"):
        load(master, (21, 1))
    master.with_name("aside").rename(master.with_name("a_data_000003.h5"))
    master.with_name("a_data_000002.h5").unlink()
    with pytest.raises(ValueError, match=r"a_data_000002\.h5 is not next to it"):
        load(master, (7, 3))


def test_renamed_files_open_by_any_of_them(write, tmp_path):
    counts = counts_of(4, 4)
    write(counts)
    renamed = {file.rename(file.with_name(f"b{file.name[1:]}")) for file in tmp_path.glob("a_*")}
    write(counts // 2)  # the next scan has the old names
    for file in renamed:
        np.testing.assert_array_equal(load(file).data, counts)
        assert set(files_behind(file)) == renamed


def test_frames_in_the_master_file_and_in_a_virtual_dataset(tmp_path):
    counts = counts_of(4, 4)
    frames = counts.reshape(16, 10, 16)
    with h5py.File(tmp_path / "one_master.h5", "w") as master:
        master[FRAMES] = frames
    np.testing.assert_array_equal(load(tmp_path / "one_master.h5").data, counts)

    thresholds = np.stack([frames, frames // 2], axis=1)
    layout = h5py.VirtualLayout(thresholds.shape, np.uint16)
    for number, part in enumerate((slice(0, 9), slice(9, 16)), start=1):
        name = f"new_data_{number:06d}.h5"
        with h5py.File(tmp_path / name, "w") as file:
            file[FRAMES] = thresholds[part]
        layout[part] = h5py.VirtualSource(name, FRAMES, thresholds[part].shape)
    with h5py.File(tmp_path / "new_master.h5", "w") as master:
        master.create_virtual_dataset(FRAMES, layout)
    np.testing.assert_array_equal(load(tmp_path / "new_master.h5").data, counts)
    (tmp_path / name).unlink()  # HDF5 itself would give zeros
    with pytest.warns(UserWarning, match=r"new_data_000002\.h5 is not next to it"):
        np.testing.assert_array_equal(load(tmp_path / "new_master.h5", (4, 4)).data, counts[:2])


def test_options_of_hyperspys_reader_work(write, monkeypatch):
    if find_spec("hdf5plugin") is None:  # the reader imports it; these files do not need it
        monkeypatch.setitem(sys.modules, "hdf5plugin", types.ModuleType("hdf5plugin"))
    counts = counts_of(3, 2, (8, 8), np.uint32) // 8 * 4
    scan = load(write(counts), (3, 2), file_format="Arina", rebin_diffraction=2)
    np.testing.assert_array_equal(scan.data, counts.reshape(2, 3, 4, 2, 4, 2).mean(axis=(3, 5)))


def test_real_file_opens_or_names_the_package_that_it_needs(shared_data):
    master = shared_data / "rsciio/arina/test_00_master.h5"
    if find_spec("hdf5plugin") is None:
        with pytest.raises(ImportError, match="pip install hdf5plugin"):
            load(master)
        return
    scan = load(master)
    assert np.asarray(scan.data).shape == (4, 4, 192, 192)
    assert scan.metadata.get_item(ENERGY) == 300


def test_a_step_that_is_not_calibrated_is_named_and_not_used(write):
    master = write(counts_of(4, 4, (16, 16), np.uint8))
    describe(master, {"Pixel Size": 2.5, "IsPixelSizeCalibrated": 1})
    assert load(master).axes_manager[0].scale == 2.5
    describe(master, {"Pixel Size": 2.5, "IsPixelSizeCalibrated": 0})
    with pytest.warns(UserWarning, match=r"2\.5 nm is not calibrated"):
        assert load(master).axes_manager[0].units != "nm"
