"""Pictures and many files, as programs export them."""

import hyperspy.api as hs
import numpy as np
import pytest
import tifffile
from PIL import Image

import hyperspy_stereo
from hyperspy_stereo import StereoPair
from hyperspy_stereo.simulation.files import write_mib

RNG = np.random.default_rng(0)
GREY = RNG.integers(0, 255, (32, 48)).astype("u1")


@pytest.mark.parametrize("lazy", [True, False])
@pytest.mark.parametrize("compression", ["tiff_lzw", "tiff_adobe_deflate", "packbits"])
def test_compressed_tiff_loads(tmp_path, compression, lazy):
    Image.fromarray(GREY).save(tmp_path / "a.tif", compression=compression)
    signal = hyperspy_stereo.load(tmp_path / "a.tif", lazy=lazy)
    np.testing.assert_array_equal(np.asarray(signal.data), GREY)


@pytest.mark.parametrize("mode", ["LA", "RGB", "RGBA", "P"])
@pytest.mark.parametrize("ending", ["png", "tif"])
def test_grey_picture_is_grey_however_it_was_saved(tmp_path, mode, ending):
    path = tmp_path / f"a.{ending}"
    Image.fromarray(GREY).convert(mode).save(path)
    signal = hyperspy_stereo.load(path)
    np.testing.assert_array_equal(np.asarray(signal.data), GREY)
    assert signal.axes_manager.signal_shape == (48, 32)


def test_colours_are_refused(tmp_path):
    Image.fromarray(RNG.integers(0, 255, (32, 48, 3)).astype("u1")).save(tmp_path / "a.tif")
    picture = hyperspy_stereo.load(tmp_path / "a.tif")
    with pytest.raises(TypeError, match="colour image"):
        StereoPair.from_images(picture, picture, 6)


def test_colours_of_gatan_are_read_at_once(shared_data):
    signal = hyperspy_stereo.load(shared_data / "rsciio/faults/test-23.dm3")
    np.testing.assert_array_equal(signal.data, [[1, 2], [3, 4]])


@pytest.fixture
def patterns(tmp_path):
    stack = RNG.integers(0, 9000, (130, 16, 20)).astype("u2")
    for number, pattern in enumerate(stack):
        tifffile.imwrite(tmp_path / f"scan_{number}.tif", pattern)
    return stack


@pytest.mark.slow
@pytest.mark.parametrize("lazy", [True, False])
def test_one_pattern_in_each_file_is_a_scan(tmp_path, patterns, lazy):
    names = [tmp_path / f"scan_{number}.tif" for number in range(130)]
    for files in (names, str(tmp_path / "scan_*.tif")):
        signal = hyperspy_stereo.load(files, navigation_shape=(13, 10), lazy=lazy)
        assert type(signal).__name__ == ("Lazy" if lazy else "") + "Diffraction4DStereo"
        np.testing.assert_array_equal(np.asarray(signal.data), patterns.reshape(10, 13, 16, 20))


def test_series_of_files_goes_on_to_views(tmp_path, patterns):
    names = [str(tmp_path / f"scan_{number}.tif") for number in (3, 1, 2)]
    series = hyperspy_stereo.load(names)
    np.testing.assert_array_equal(np.asarray(series.data), patterns[[3, 1, 2]])
    assert StereoPair(series).set_incidence([4, 0, -4], "tilt").n_views == 3


def test_files_of_one_image_each_are_a_series_whatever_they_call_it(tmp_path):
    for number in range(3):
        hs.signals.Signal2D(GREY[None] + number).save(tmp_path / f"{number}.hspy")
    series = hyperspy_stereo.load(str(tmp_path / "*.hspy"))
    np.testing.assert_array_equal(np.asarray(series.data), [GREY + number for number in range(3)])


def test_series_in_memory_is_shown_how_to_become_a_scan(tmp_path, patterns):
    series = hyperspy_stereo.load(str(tmp_path / "scan_*.tif"))
    series.set_signal_type("Diffraction4D-Stereo")
    with pytest.raises(ValueError, match=r"navigation_shape=.*s\.data\.reshape\(rows, columns"):
        series.virtual_stereo()


def test_files_that_do_not_go_together_are_refused(tmp_path, patterns):
    tifffile.imwrite(tmp_path / "other.tif", GREY)
    with pytest.raises(ValueError, match=r"other\.tif contains \(48, 32\) px"):
        hyperspy_stereo.load([tmp_path / "scan_1.tif", tmp_path / "other.tif"], lazy=False)
    with pytest.raises(FileNotFoundError, match="no file matches"):
        hyperspy_stereo.load(str(tmp_path / "nothing_*.tif"))
    with pytest.raises(ValueError, match="list of names is empty"):
        hyperspy_stereo.load([])


COMPANIONS = [
    ("a.emi", b"emi", r"they are in a_1\.ser, which is not next to it"),
    ("a.rpl", b"key\tvalue\n", r"they are in a\.raw"),
    ("a.xml", b'<root><raw_file filename="scan_x4_y4.raw"/></root>', r"scan_x4_y4\.raw"),
    ("a_master.h5", b"", r"a_data_000001\.h5"),
    ("a.hdr", b"HDR,\t\n", r"copy a\.mib to the same folder"),
]


@pytest.mark.parametrize(("name", "content", "message"), COMPANIONS)
def test_data_file_that_was_left_behind_is_named(tmp_path, name, content, message):
    (tmp_path / name).write_bytes(content)
    with pytest.raises(ValueError, match=message):
        hyperspy_stereo.load(tmp_path / name)


def test_arguments_of_either_version_of_hyperspy(tmp_path):
    tifffile.imwrite(tmp_path / "a.tif", GREY)
    for name in ("reader", "file_format"):
        signal = hyperspy_stereo.load(tmp_path / "a.tif", **{name: "TIFF"})
        np.testing.assert_array_equal(np.asarray(signal.data), GREY)
    path = write_mib(tmp_path / "a.mib", np.ones((2, 3, 16, 16), int), (2, 3))
    signal = hyperspy_stereo.load(path, file_format="QuantumDetector")
    assert signal.axes_manager.navigation_shape == (3, 2)
