"""Pixel sizes and the order of axes, from files as other programs write them."""

import struct

import hyperspy.api as hs
import numpy as np
import pytest
import tifffile

import hyperspy_stereo
from hyperspy_stereo import Diffraction4DStereo, StereoPair
from hyperspy_stereo.files.axes import patterns_first

PICTURE = np.random.default_rng(0).integers(0, 60000, (32, 48)).astype("u2")


def axis_of(signal):
    axis = signal.axes_manager.signal_axes[0]
    return pytest.approx(axis.scale), axis.units


@pytest.mark.parametrize(
    ("unit", "read"),
    [
        ("nm", "nm"),
        ("micron", "µm"),
        ("microns", "µm"),
        ("µm", "µm"),  # tifffile escapes it as ImageJ does
        ("um", "um"),
        ("Å", "Å"),
        ("mm", None),
        ("pm", "pm"),
    ],
)
def test_unit_of_imagej_is_kept(tmp_path, unit, read):
    # Two pixels a unit: 0.5 nm, but for mm, which no image has.
    tifffile.imwrite(
        tmp_path / "a.tif", PICTURE, imagej=True, resolution=(2, 2), metadata={"unit": unit}
    )
    signal = hyperspy_stereo.load(tmp_path / "a.tif")
    assert axis_of(signal) == ((1.0, "px") if read is None else (0.5, read))


@pytest.mark.parametrize("load", [hyperspy_stereo.load, hs.load])
def test_unit_of_imagej_reaches_the_views(tmp_path, load):
    tifffile.imwrite(
        tmp_path / "a.tif", PICTURE, imagej=True, resolution=(2, 2), metadata={"unit": "nm"}
    )
    image = load(tmp_path / "a.tif")
    pair = StereoPair.from_images(image, image.data[::-1], 6)
    for views in (pair, StereoPair(pair.deepcopy()), pair.isig[::-1]):
        assert (abs(views.axes_manager[-1].scale), views.axes_manager[-1].units) == (0.5, "nm")


def test_mirrored_scan_keeps_its_step():
    signal = Diffraction4DStereo(np.zeros((6, 7, 16, 16), "u1"))
    for axis in signal.axes_manager.navigation_axes:
        axis.scale, axis.units = 2.5, "nm"
    axis = signal.inav[::-1].axes_manager.navigation_axes[0]
    assert (abs(axis.scale), axis.units) == (2.5, "nm")


def write_mrc(path, cell):
    header = bytearray(1024)
    struct.pack_into("<10i", header, 0, 48, 32, 1, 6, 0, 0, 0, 48, 32, 1)
    struct.pack_into("<3f", header, 40, *cell)
    struct.pack_into("<3i", header, 64, 1, 2, 3)
    header[208:216] = b"MAP DD\0\0"
    path.write_bytes(bytes(header) + PICTURE.tobytes())
    return path


@pytest.mark.parametrize(
    ("cell", "scale", "units"),
    [((0, 0, 0), 1, "px"), ((-480, -320, 1), 1, "px"), ((480, 320, 1), 1, "nm")],
)
def test_cell_of_an_mrc_that_stands_for_unknown(tmp_path, cell, scale, units):
    signal = hyperspy_stereo.load(write_mrc(tmp_path / "a.mrc", cell), lazy=False)
    assert axis_of(signal) == (scale, units)
    pair = StereoPair.from_images(signal, PICTURE[::-1], 6)
    assert pair.axes_manager[-1].units == units


@pytest.mark.parametrize("load", [hyperspy_stereo.load, hs.load])
def test_scan_step_of_direct_electron(shared_data, load):
    signal = load(shared_data / "rsciio/faults/20241021_00405_movie.mrc", lazy=True)
    signal.set_signal_type("Diffraction4D-Stereo")
    assert [(a.scale, a.units) for a in signal.axes_manager.navigation_axes] == [
        (0.1, "nm"),
        (0.2, "nm"),
    ]


def exchanged(scan="nm", pattern="1/nm"):
    signal = Diffraction4DStereo(np.zeros((16, 20, 8, 10), "u1"))
    axes = signal.axes_manager
    for axis in axes.navigation_axes:
        axis.units = pattern
    for axis in axes.signal_axes:
        axis.units = scan
    return signal


@pytest.mark.parametrize("units", [("nm", "1/nm"), ("µm", "mrad"), ("nm", "nm^-1"), ("Å", "1 / Å")])
def test_patterns_in_place_of_the_scan_are_refused(units):
    signal = exchanged(*units)
    assert patterns_first(signal)
    with pytest.raises(ValueError, match=r"exchanged.*s = s\.T"):
        signal.calibrate_disc(20)
    assert not patterns_first(signal.T)


@pytest.mark.parametrize("units", [("", ""), ("px", "px"), ("1/nm", "nm"), ("nm", "")])
def test_other_units_are_no_exchange(units):
    assert not patterns_first(exchanged(*units))


@pytest.mark.parametrize("units", [("mrad", "nm"), ("", "")])
@pytest.mark.parametrize("patterns_are_last", [True, False])
def test_scan_of_gatan_in_either_order(tmp_path, units, patterns_are_last):
    from nion.data.Calibration import Calibration
    from nion.data.DataAndMetadata import DataDescriptor, new_data_and_metadata
    from nion.io.DM_IO.dm3_image_utils import save_image

    scan = np.arange(6 * 7 * 8 * 9, dtype="f4").reshape(6, 7, 8, 9)
    order = (0, 1, 2, 3) if patterns_are_last else (2, 3, 0, 1)
    calibrations = [Calibration(0, 2.5, units[1])] * 2 + [Calibration(0, 0.5, units[0])] * 2
    data = new_data_and_metadata(
        np.ascontiguousarray(scan.transpose(order)),
        dimensional_calibrations=[calibrations[k] for k in order],
        data_descriptor=DataDescriptor(False, 2, 2),
        metadata={
            "Meta Data": {"Data Order Swapped": patterns_are_last, "Format": "Diffraction image"}
        },
    )
    with (tmp_path / "a.dm4").open("wb") as file:
        save_image(data, file, 4)
    signal = hyperspy_stereo.load(tmp_path / "a.dm4")
    assert type(signal).__name__ == "LazyDiffraction4DStereo"
    np.testing.assert_array_equal(np.asarray(signal.data), scan)
    assert [a.units for a in signal.axes_manager.navigation_axes] == [units[1]] * 2
