"""Scans as the software of a Merlin detector saves them."""

import shutil
import warnings
from itertools import pairwise

import dask.array as da
import hyperspy.api as hs
import numpy as np
import pytest

import hyperspy_stereo
from hyperspy_stereo.files.merlin import acquisition, inspect_mib
from hyperspy_stereo.scan.direct_reading import untouched_file
from hyperspy_stereo.simulation.files import write_mib

ROWS, COLUMNS = 12, 15
RNG = np.random.default_rng(0)
SCAN = RNG.integers(0, 50, (ROWS, COLUMNS, 16, 20))
SCAN_TYPE = "Diffraction4D-Stereo"


def written(path, frames, pauses=None, header=None):
    """A file of frames with these waits in ns between them, and other lines in its .hdr."""
    frames = frames.reshape(-1, *frames.shape[-2:])
    write_mib(path, frames, (len(frames),))
    info = inspect_mib(path)
    times = np.concatenate([[0], np.cumsum(jitter(len(frames)) if pauses is None else pauses)])
    raw = bytearray(path.read_bytes())
    for k, time in enumerate(times):
        at = bytes(raw[k * info.frame_bytes :][:384]).index(b"MQ1A,") + 5 + k * info.frame_bytes
        stamp = np.datetime64("2024-01-01T12:00:00.000000000") + np.timedelta64(int(time), "ns")
        raw[at : at + 30] = f"{stamp}Z".encode()
    path.write_bytes(raw)
    hdr = path.with_suffix(".hdr")
    text = hdr.read_text()
    for key, value in (header or {}).items():
        line = next((line for line in text.splitlines() if line.startswith(key)), "End\t")
        text = text.replace(line, f"{key}:\t{value}" + ("\nEnd\t" if line == "End\t" else ""), 1)
    hdr.write_text(text)
    return path


def jitter(frames):
    return 1_849_990 + (RNG.random(frames - 1) < 0.25) * 10


def with_pauses(rows, columns, pause=50_000_000, first=0):
    waits = jitter(first + rows * columns)
    waits[first + columns - 1 :: columns] += pause
    return waits


def with_flyback(extra):
    more = np.full((ROWS, COLUMNS + extra, 16, 20), 7)
    more[:, :COLUMNS] = SCAN
    return more


def same(signal):
    assert signal.axes_manager.navigation_shape == (COLUMNS, ROWS)
    np.testing.assert_array_equal(np.asarray(signal.data), SCAN)
    return True


@pytest.mark.parametrize("lazy", [True, False])
@pytest.mark.parametrize("extra", [1, 3])
def test_frames_of_the_flyback_are_left_out_by_header(tmp_path, extra, lazy):
    header = {
        "Frames in Acquisition (Number)": ROWS * COLUMNS,
        "Frames per Trigger (Number)": COLUMNS,
    }
    path = written(tmp_path / "a.mib", with_flyback(extra), header=header)
    with pytest.warns(UserWarning, match=rf"rows of {COLUMNS + extra}, .*{extra} after each"):
        assert same(hyperspy_stereo.load(path, lazy=lazy))


@pytest.mark.parametrize("extra", [1, 2])
def test_frames_of_the_flyback_are_left_out_by_pauses(tmp_path, extra):
    waits = with_pauses(ROWS, COLUMNS + extra)
    path = written(tmp_path / "a.mib", with_flyback(extra), waits)
    with pytest.warns(UserWarning, match=f"rows of {COLUMNS + extra}"):
        signal = hyperspy_stereo.load(path, navigation_shape=(COLUMNS, ROWS))
    assert same(signal)
    assert untouched_file(signal.data) is not None


def test_last_row_may_come_without_flyback(tmp_path):
    frames = with_flyback(1).reshape(-1, 16, 20)[:-1]
    path = written(tmp_path / "a.mib", frames, with_pauses(ROWS, COLUMNS + 1)[:-1])
    with pytest.warns(UserWarning, match="1 after each"):
        assert same(hyperspy_stereo.load(path, navigation_shape=(COLUMNS, ROWS)))


@pytest.mark.parametrize("kind", ["jitter", "one time", "late frames"])
def test_free_running_series_has_no_rows(tmp_path, kind):
    waits = jitter(ROWS * COLUMNS) if kind != "one time" else np.full(ROWS * COLUMNS - 1, 10**6)
    if kind == "late frames":
        waits[[20, 61, 150]] += [3_000_000, 9_000_000, 50_000]
    path = written(tmp_path / "a.mib", SCAN, waits)
    signal = hyperspy_stereo.load(path)
    assert signal.axes_manager.navigation_shape == (ROWS * COLUMNS,)
    assert same(hyperspy_stereo.load(path, navigation_shape=(COLUMNS, ROWS)))


@pytest.mark.parametrize("late", [10_000_000, 400_000_000])
def test_late_frames_do_not_hide_the_rows(tmp_path, late):
    waits = with_pauses(ROWS, COLUMNS)
    waits[[7, 100]] += late
    assert same(hyperspy_stereo.load(written(tmp_path / "a.mib", SCAN, waits)))


@pytest.mark.parametrize("first", [1, 2, 5])
def test_frames_before_the_scan_are_left_out(tmp_path, first):
    frames = np.concatenate([np.zeros((first, 16, 20), int), SCAN.reshape(-1, 16, 20)])
    path = written(tmp_path / "a.mib", frames, with_pauses(ROWS, COLUMNS, first=first))
    with pytest.warns(UserWarning, match=f"{first} before the scan"):
        assert same(hyperspy_stereo.load(path))


def test_frames_of_unknown_position_are_named_with_the_call(tmp_path):
    frames = np.concatenate([np.zeros((2, 16, 20), int), SCAN.reshape(-1, 16, 20)])
    path = written(tmp_path / "a.mib", frames, np.full(len(frames) - 1, 10**6))
    with pytest.raises(ValueError, match=r"first_frame=2; if after it, last_frame=180"):
        hyperspy_stereo.load(path, navigation_shape=(COLUMNS, ROWS))
    assert same(hyperspy_stereo.load(path, navigation_shape=(COLUMNS, ROWS), first_frame=2))


def test_header_gives_the_scan(tmp_path):
    path = written(tmp_path / "a.mib", SCAN, header={"ScanX": COLUMNS, "ScanY": ROWS})
    assert same(hyperspy_stereo.load(path))
    assert hyperspy_stereo.load(path).original_metadata.hdr_file.ScanX == str(COLUMNS)


@pytest.mark.parametrize("names", ["default{}", "scan_{:06d}"])
@pytest.mark.parametrize("lazy", [True, False])
def test_numbered_files_are_one_scan(tmp_path, names, lazy):
    whole = written(tmp_path / "whole.mib", SCAN, with_pauses(ROWS, COLUMNS))
    raw, size = whole.read_bytes(), inspect_mib(whole).frame_bytes
    cuts = [0, 50, 51, 120, 180]
    for k, (a, b) in enumerate(pairwise(cuts)):
        (tmp_path / f"{names.format(k + 1)}.mib").write_bytes(raw[a * size : b * size])
    shutil.copy(whole.with_suffix(".hdr"), tmp_path / f"{names.split('{')[0].rstrip('_')}.hdr")
    first, one = (tmp_path / f"{names.format(n)}.mib" for n in (1, 2))
    assert len(acquisition(one).parts) == 4
    assert same(hyperspy_stereo.load(one, lazy=lazy))
    assert same(hyperspy_stereo.load(str(tmp_path / (names.split("{")[0] + "*.mib")), lazy=lazy))
    with pytest.raises(ValueError, match="one of 4 files"):
        hs.load(first, signal_type=SCAN_TYPE, navigation_shape=(10, 5)).calibrate_disc(20)


def test_numbered_scans_of_their_own_stay_separate(tmp_path):
    for name in ("scan1.mib", "scan2.mib"):
        write_mib(tmp_path / name, SCAN, (ROWS, COLUMNS))
    assert same(hyperspy_stereo.load(tmp_path / "scan1.mib"))


def test_ending_in_capitals_and_header_of_an_older_version(tmp_path):
    path = write_mib(tmp_path / "a.mib", SCAN, (ROWS, COLUMNS))
    text = path.with_suffix(".hdr").read_text()
    (tmp_path / "B.HDR").write_bytes(
        text.replace("End", "Sensor Bias (V, µA)\t120 V\r\nEnd").encode("latin-1")
    )
    path.rename(tmp_path / "B.MIB")
    assert same(hyperspy_stereo.load(tmp_path / "B.MIB"))
    with pytest.raises(ValueError, match=r"header of a Merlin acquisition: load B\.MIB"):
        hyperspy_stereo.load(tmp_path / "B.HDR")


def test_scan_that_hyperspy_sheared_is_refused(tmp_path):
    path = written(tmp_path / "a.mib", with_flyback(1), with_pauses(ROWS, COLUMNS + 1))
    sheared = hs.load(path, lazy=True, navigation_shape=(COLUMNS, ROWS), signal_type=SCAN_TYPE)
    with pytest.raises(ValueError, match=rf"rows of 16 .*navigation_shape=\({COLUMNS}, {ROWS}\)"):
        sheared.inav[:8, :8].calibrate_disc(20)
    right = hs.load(path, navigation_shape=(COLUMNS + 1, ROWS), signal_type=SCAN_TYPE)
    assert not right.inav[:COLUMNS].metadata.has_item("Stereo.misread")


def test_scan_whose_shape_hyperspy_guessed_is_refused(tmp_path):
    path = written(tmp_path / "a.mib", SCAN)
    with pytest.raises(ValueError, match="jitter"):
        hs.load(path, lazy=True, signal_type=SCAN_TYPE).calibrate_disc(20)
    given = hs.load(path, lazy=True, navigation_shape=(COLUMNS, ROWS), signal_type=SCAN_TYPE)
    assert not given.metadata.has_item("Stereo.misread")


@pytest.mark.parametrize(
    "load", [hyperspy_stereo.load, lambda p: hs.load(p, signal_type=SCAN_TYPE)]
)
@pytest.mark.parametrize(
    ("shape", "layout", "rows", "columns"),
    [
        ((512, 512), "2x2", [255, 256], [255, 256]),
        ((128, 512), "2x2", [63, 64], [255, 256]),
        ((256, 1024), "Nx1", [], [255, 256, 511, 512, 767, 768]),
    ],
)
def test_seams_are_left_out(tmp_path, load, shape, layout, rows, columns):
    path = write_mib(tmp_path / "a.mib", np.zeros((2, 3, *shape), int), (2, 3), 6, "quad")
    path.write_bytes(path.read_bytes().replace(b"   2x2,", f"   {layout},".encode()))
    dead = np.asarray(load(path).metadata.Stereo.dead_pixels)
    assert dead.shape == shape
    assert np.flatnonzero(dead.all(axis=1)).tolist() == rows
    assert np.flatnonzero(dead.all(axis=0)).tolist() == columns


def test_ordinary_scan_warns_of_nothing(tmp_path):
    path = write_mib(tmp_path / "a.mib", SCAN, (ROWS, COLUMNS))
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        signal = hyperspy_stereo.load(path)
    assert isinstance(signal.data, da.Array)
    assert signal.metadata.Acquisition_instrument.dwell_time == pytest.approx(1e-3)
