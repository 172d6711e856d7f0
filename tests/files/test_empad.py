"""Scans of the EMPAD: old and new software, either mode, renamed or stopped."""

import numpy as np
import pytest

from hyperspy_stereo import load
from hyperspy_stereo.files.companions import files_behind
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.direct_reading import untouched_file

FRAMES = np.random.default_rng(0).normal(50, 9, (3, 5, 130, 128)).astype("<f4")
PATTERNS = FRAMES[:, :, :128]
# Both are 15 nm wide.
OLD_FIELD = "<optics.get_full_scan_field_of_view>[1.5e-8, {}]</optics.get_full_scan_field_of_view>"
FIELD = (
    "<full_scan_field_of_view><x>1.08e-8</x><y>1.08e-8</y><scale_factor>0.72</scale_factor>"
    "</full_scan_field_of_view>"
)
pytestmark = pytest.mark.filterwarnings(
    "error::hyperspy_stereo.runtime.warning_classes.RecordedWarning"
)


def mode(name, columns, rows, fraction):
    return (
        f'<scan_parameters mode="{name}"><scan_size>{fraction}</scan_size><scan_resolution_x>'
        f"{columns}</scan_resolution_x><scan_resolution_y>{rows}</scan_resolution_y>"
        "</scan_parameters>"
    )


def write(folder, settings="", field=FIELD, raw="scan_x5_y3.raw", named=None, n_bytes=None):
    (folder / raw).write_bytes(FRAMES.tobytes()[:n_bytes])
    (folder / "a.xml").write_text(
        f'<root><timestamp isoformat="2025-02-03T04:05:06"/><raw_file filename="{named or raw}"/>'
        f"{settings}<iom_measurements>{field}<high_voltage>120000.0</high_voltage>"
        "</iom_measurements></root>"
    )
    return folder / "a.xml"


def steps_of(scan):
    return [(pytest.approx(axis.scale), axis.units) for axis in scan.axes_manager.navigation_axes]


@pytest.mark.parametrize("lazy", [False, True])
@pytest.mark.parametrize("field", [OLD_FIELD.format(9e-9), OLD_FIELD.format(1.5e-8), FIELD])
def test_scan_has_its_shape_step_and_energy(tmp_path, field, lazy):
    header = write(tmp_path, "<pix_x>5</pix_x><pix_y>3</pix_y>", field, "b.raw")
    scan = load(header, lazy=lazy)
    assert type(scan).__name__ == "Lazy" * lazy + "Diffraction4DStereo"
    np.testing.assert_array_equal(scan.data, PATTERNS)
    assert steps_of(scan) == [(3, "nm")] * 2
    assert scan.metadata.Acquisition_instrument.TEM.beam_energy == 120
    assert scan.metadata.General.date == "2025-02-03"
    assert scan.original_metadata.root.raw_file.filename == "b.raw"
    assert (untouched_file(scan.data) is not None) == lazy


@pytest.mark.parametrize("raw", ["scan_x5_y3.raw", "renamed.raw"])
@pytest.mark.parametrize(("used", "other"), [("acquire", "search"), ("search", "acquire")])
def test_step_is_that_of_the_mode_that_fits(tmp_path, used, other, raw):
    scan = load(write(tmp_path, mode(other, 8, 8, 1.0) + mode(used, 5, 3, 0.4), raw=raw))
    assert scan.axes_manager.navigation_shape == (5, 3)
    assert steps_of(scan) == [(1.2, "nm")] * 2


def test_two_modes_that_fit_are_both_named(tmp_path):
    header = write(tmp_path, mode("search", 5, 3, 0.8) + mode("acquire", 5, 3, 0.2))
    with pytest.warns(CalibrationWarning, match=r"0\.6 nm that is used.*2\.4 nm"):
        assert steps_of(load(header)) == [(0.6, "nm")] * 2


@pytest.mark.parametrize("given", [None, (5, 3), (5, 2)])
def test_stopped_scan_keeps_its_step(tmp_path, given):
    header = write(tmp_path, n_bytes=int(12.5 * FRAMES[0, 0].nbytes))
    with pytest.warns(UserWarning, match="12 complete frames of 15, and 2 whole rows of 5"):
        scan = load(header, given)
    np.testing.assert_array_equal(scan.data, PATTERNS[:2])
    assert steps_of(scan) == [(3, "nm")] * 2


def test_stopped_tall_scan_has_the_step_of_the_planned_one(tmp_path):
    with pytest.warns(UserWarning, match="15 complete frames of 30"):
        scan = load(write(tmp_path, raw="scan_x3_y10.raw"))
    assert scan.axes_manager.navigation_shape == (3, 5)
    assert steps_of(scan) == [(1.5, "nm")] * 2


@pytest.mark.parametrize(
    ("raw", "named"),
    [
        ("scan_x5_y3.raw", None),
        ("a.raw", "scan_x5_y3.raw"),
        ("scan_x5_y3.raw", "/home/empad/scan_x5_y3.raw"),
    ],
)
def test_either_file_opens_the_scan(tmp_path, raw, named):
    files = {write(tmp_path, raw=raw, named=named), tmp_path / raw}
    for file in files:
        scan = load(file)
        np.testing.assert_array_equal(scan.data, PATTERNS)
        assert steps_of(scan) == [(3, "nm")] * 2
        assert set(files_behind(file)) == files


def test_raw_file_alone_needs_a_shape_and_has_no_step(tmp_path):
    FRAMES.tofile(tmp_path / "scan_x5_y3.raw")
    assert steps_of(load(tmp_path / "scan_x5_y3.raw")) == [(1, "px")] * 2
    FRAMES.tofile(tmp_path / "b.raw")
    with pytest.raises(ValueError, match="does not state the shape"):
        load(tmp_path / "b.raw")
    np.testing.assert_array_equal(load(tmp_path / "b.raw", (5, 3)).data, PATTERNS)


def test_what_would_be_misread_is_refused(tmp_path):
    header = write(tmp_path)
    with pytest.raises(ValueError, match="not a scan of 4 columns x 3 rows"):
        load(header, (4, 3))
    (tmp_path / "b.xml").write_text(header.read_text())
    with pytest.raises(ValueError, match=r"named in a\.xml, b\.xml"):
        load(tmp_path / "scan_x5_y3.raw")
    PATTERNS.tofile(tmp_path / "scan_x5_y3.raw")
    (tmp_path / "other.raw").write_bytes(bytes(100_000))
    for file in (header, tmp_path / "other.raw"):
        with pytest.raises(ValueError, match="does not consist of the EMPAD's frames"):
            load(file)


def test_series_and_options_of_hyperspys_reader(tmp_path):
    header = write(tmp_path, "<type>series</type><count>15</count>", raw="series_x15.raw")
    series = load(header, file_format="EMPAD", q_calibration=0.3, remove_nans=True)
    assert type(series).__name__ == "LazyElectronDiffraction2D"
    assert series.axes_manager.navigation_shape == (15,)
    assert [(a.scale, a.units) for a in series.axes_manager.signal_axes] == [(0.3, "1/nm")] * 2
    np.testing.assert_array_equal(load(header, (5, 3)).data, PATTERNS)

    one = "<scan_parameters><series_count>1</series_count></scan_parameters>"
    header = write(tmp_path, one, raw="series_x1.raw", n_bytes=FRAMES[0, 0].nbytes)
    np.testing.assert_array_equal(load(header).data, PATTERNS[0, 0])


@pytest.mark.parametrize("raw", ["g200.raw", "g200.RAW"])
def test_a_renamed_pair_is_not_the_scan_that_has_its_old_name(tmp_path, raw):
    header = write(tmp_path, raw=raw, named="scan_x5_y3.raw").rename(tmp_path / "g200.xml")
    later = write(tmp_path)
    (tmp_path / "scan_x5_y3.raw").write_bytes((-FRAMES).tobytes())
    for path, patterns in ((header, PATTERNS), (tmp_path / raw, PATTERNS), (later, -PATTERNS)):
        np.testing.assert_array_equal(load(path).data, patterns)
    later.unlink()
    with pytest.warns(UserWarning, match=f"names scan_x5_y3.raw, but is read with {raw}"):
        load(header)


def test_a_header_whose_frames_another_names_too_is_doubted(tmp_path):
    header = write(tmp_path).rename(tmp_path / "g200.xml")
    write(tmp_path)
    with pytest.warns(UserWarning, match=r"scan_x5_y3\.raw, which a\.xml names too"):
        load(header)
