"""What differs on Windows: locked files, code pages and system calls. Other systems imitate it."""

import io
import os
import sys
from contextlib import contextmanager
from pathlib import Path

import h5py
import numpy as np
import pytest

from hyperspy_stereo import Diffraction4DStereo, DislocationNetwork, load
from hyperspy_stereo.command import console, outputs
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.scan.direct_reading import frame_batches, untouched_file

COUNTS = np.arange(3 * 4 * 8 * 8, dtype=np.uint16).reshape(3, 4, 8, 8)


@pytest.fixture
def open_elsewhere(monkeypatch):
    """Keep a file open. Neither it nor an open HDF5 file can then be replaced or deleted."""
    held = set()

    def refusing(operation):
        def run(*paths, **options):
            handles = h5py.h5f.get_obj_ids(types=h5py.h5f.OBJ_FILE | h5py.h5f.OBJ_DATASET)
            in_use = held | {Path(os.fsdecode(h5py.h5f.get_name(handle))) for handle in handles}
            if in_use.intersection(paths):
                raise PermissionError(13, "Access denied", str(paths[0]))
            return operation(*paths, **options)

        return run

    @contextmanager
    def hold(path):
        held.add(path)
        with path.open("rb"):
            yield
        held.remove(path)

    monkeypatch.setattr("hyperspy_stereo.files.writing.RETRY_SECONDS", ())
    if sys.platform != "win32":
        monkeypatch.setattr(Path, "replace", refusing(Path.replace))
        monkeypatch.setattr(Path, "unlink", refusing(Path.unlink))
    return hold


def contents(folder):
    return {path.name: path.read_bytes() for path in folder.iterdir()}


def result_of_length(length):
    return outputs.Result(DislocationNetwork([[0, 0, 0], [length, 9, 9]], [0, 0]))


def test_a_locked_file_is_named_with_the_advice_to_close_it(tmp_path, open_elsewhere):
    path = write_file(tmp_path / "lines.csv", "old")
    with open_elsewhere(path), pytest.raises(PermissionError, match="Close it") as refusal:
        write_file(path, "new")
    assert str(path) in str(refusal.value)
    assert ".part" not in str(refusal.value)


@pytest.mark.parametrize("name", ["lines.csv", "report.html", "network.html"])
def test_one_locked_result_keeps_all_earlier_ones(
    name, tmp_path, open_elsewhere, reports_without_figures
):
    outputs.write_result(result_of_length(9), tmp_path, interactive_page=True)
    (tmp_path / "network.vtp").unlink()
    before = contents(tmp_path)
    with open_elsewhere(tmp_path / name):
        with pytest.raises(PermissionError, match=name):
            outputs.write_result(result_of_length(20), tmp_path)
        with pytest.raises(PermissionError, match=name):
            outputs.remove_results(tmp_path)
    assert contents(tmp_path) == before

    outputs.write_result(result_of_length(20), tmp_path)
    assert load(tmp_path / "network.npz").points.max() == 20
    assert not (tmp_path / "network.html").exists()


@pytest.mark.slow
@pytest.mark.parametrize("is_computed", [False, True])
@pytest.mark.parametrize("factor", [1, 2])
def test_a_lazy_scan_replaces_its_own_file(factor, is_computed, tmp_path, open_elsewhere):
    path = tmp_path / "scan.hspy"
    Diffraction4DStereo(COUNTS, metadata={"Sample": {"map": COUNTS[0, 0]}}).save(path)
    scan = load(path, lazy=True)
    if factor != 1:
        scan = scan * factor
    if is_computed:
        scan.compute()
    with open_elsewhere(path), pytest.raises(PermissionError, match="Close it"):
        scan.save(path, overwrite=True)
    for _ in range(2):
        scan.save(path, overwrite=True)
    assert scan._lazy != is_computed
    for each in (scan, load(path)):
        np.testing.assert_array_equal(each.data, factor * COUNTS)
        np.testing.assert_array_equal(each.metadata.Sample.map, COUNTS[0, 0])


@pytest.mark.slow
def test_a_scan_stays_calibrated_when_it_replaces_its_own_file(tmp_path, open_elsewhere):
    path = tmp_path / "scan.hspy"
    load_demo_scan()[0].inav[:20, :20].save(path)
    scan = load(path, lazy=True).calibrate_disc(60).calibrate_rotation(rotation=10)
    before = np.asarray(scan.virtual_stereo(direction=0).data)
    scan.save(path, overwrite=True)
    for each in (scan, load(path)):
        np.testing.assert_allclose(each.virtual_stereo(direction=0).data, before)


def test_a_scan_is_read_directly_without_pread(tmp_path, monkeypatch):
    monkeypatch.delattr("os.pread", raising=False)
    np.save(tmp_path / "scan.npy", COUNTS)  # with the bytes that end a line or a file in text mode
    file = untouched_file(load(tmp_path / "scan.npy").data)
    (frames,) = frame_batches(file, range(1, 7), 12)
    np.testing.assert_array_equal(frames, COUNTS.reshape(12, 8, 8)[:, 1:7])


def test_redirected_output_is_utf8_whatever_the_code_page(monkeypatch):
    streams = {name: io.TextIOWrapper(io.BytesIO(), "cp1252") for name in ("stdout", "stderr")}
    for name, stream in streams.items():
        monkeypatch.setattr(sys, name, stream)
    console.write_utf8()
    text = "(2.1 ± 0.4) × 10¹⁴ m⁻², σ −3°, 2 µm"
    for write in (console.print_line, console.print_warning):
        write(text)
    for stream in streams.values():
        assert stream.buffer.getvalue().decode().strip().endswith(text)


def test_a_script_can_print_a_network_into_a_file(network, monkeypatch):
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(io.BytesIO(), "cp1252"))
    assert b"10^14 m^-2" in str(network).encode("cp1252")
