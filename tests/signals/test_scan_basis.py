"""No stored value outlives what it was measured on: each case is compared with a fresh scan."""

import warnings

import hyperspy.api as hs
import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo import Diffraction4DStereo, load
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.runtime.doubt_records import warnings_of
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.calibration import scan_basis
from hyperspy_stereo.scan.calibration.scan_basis import Basis, Stored
from hyperspy_stereo.scan.calibration.scan_state import CONVERGENCE_ANGLE
from hyperspy_stereo.scan.cleaning.kept_disc import kept_disc
from hyperspy_stereo.scan.indexing import doubts as indexing_doubts
from hyperspy_stereo.simulation.files import write_mib

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning", "ignore::FutureWarning")

SIZE, CENTRE, RADIUS = 32, 15.5, 12.0
SHAPE = (32, 64)
LEFT_BAND, RIGHT_BAND = 20.0, 115.0  # degrees


def grain(azimuth, seed, shape=(32, 32)):
    """Return counts with a dark band through the disc, in which a texture has its contrast."""
    rng = np.random.default_rng(seed)
    y, x = np.indices((SIZE, SIZE)) - CENTRE
    across = y * np.cos(np.radians(azimuth)) - x * np.sin(np.radians(azimuth))
    band = ndimage.gaussian_filter(1.0 * (np.abs(across) < 2.5), 0.6)
    disc = 1 / (1 + np.exp(3 * (np.hypot(x, y) - RADIUS)))
    texture = 1 + ndimage.gaussian_filter(rng.normal(size=shape), 1.2)
    return rng.poisson(40 * disc * (1 - 0.3 * band * texture[..., None, None]) + 0.5).astype("u2")


TWO_GRAINS = np.hstack([grain(LEFT_BAND, 0, (32, 40)), grain(RIGHT_BAND, 1, (32, 24))])


def scan_of(counts, step=2.0):
    scan = Diffraction4DStereo(counts)
    for axis in scan.axes_manager.navigation_axes:
        axis.scale, axis.units = step, "nm"
    return scan


def calibrated(scan):
    scan.calibrate_disc(50).calibrate_kikuchi()
    # The texture has no parallax by which a rotation could be checked.
    scan.metadata.Stereo.add_dictionary({"scan_rotation": 10.0, "scan_flip": False})
    return scan


def used(scan):
    """Return the metadata of a scan after a step that needs its calibration."""
    scan.virtual_stereo(direction=0.0, rotation=0.0)
    return scan.metadata.Stereo


@pytest.mark.slow
def test_a_crop_to_another_grain_gets_its_own_band():
    whole = calibrated(scan_of(TWO_GRAINS))
    assert whole.metadata.Stereo.kikuchi_azimuth == pytest.approx(LEFT_BAND, abs=2)
    part = whole.inav[40:, :]
    assert used(part).kikuchi_azimuth == pytest.approx(RIGHT_BAND, abs=2)
    np.testing.assert_allclose(part.metadata.Stereo.Disc.pattern, part.mean_pattern(), atol=0.5)
    again = whole.inav[40:, :].calibrate_disc()
    assert again.metadata.Stereo.kikuchi_azimuth == pytest.approx(RIGHT_BAND, abs=2)
    assert used(whole).kikuchi_azimuth == pytest.approx(LEFT_BAND, abs=2)


def test_a_crop_of_one_grain_keeps_what_the_whole_scan_has_measured():
    whole = calibrated(scan_of(TWO_GRAINS[:, :40]))
    assert used(whole.inav[4:24, 8:]).kikuchi_azimuth == whole.metadata.Stereo.kikuchi_azimuth


@pytest.mark.slow
def test_what_was_given_stays():
    vacuum = 40.0 * (np.hypot(*(np.indices((SIZE, SIZE)) - CENTRE)) < RADIUS + 0.4)
    whole = scan_of(TWO_GRAINS).calibrate_disc(50, vacuum).calibrate_kikuchi(azimuth=77)
    stereo = used(whole.inav[40:, :] * 2)
    assert stereo.kikuchi_azimuth == 77
    assert stereo.Disc.radius == whole.metadata.Stereo.Disc.radius
    assert stereo.Disc.vacuum == "an array"


@pytest.mark.slow
def test_a_band_that_a_crop_is_too_small_to_show_is_kept_with_a_warning():
    part = calibrated(scan_of(TWO_GRAINS)).inav[50:60, :10]
    with pytest.warns(CalibrationWarning, match="band could not be measured again"):
        assert used(part).kikuchi_azimuth == pytest.approx(LEFT_BAND, abs=2)
    assert "could not be measured again" in " ".join(warnings_of(part))


@pytest.mark.slow
def test_each_frame_of_a_series_gets_its_own_band():
    first = calibrated(scan_of(grain(LEFT_BAND, 2)))
    series = hs.stack([first, scan_of(grain(RIGHT_BAND, 3))], show_progressbar=False)
    assert used(series.inav[:, :, 1]).kikuchi_azimuth == pytest.approx(RIGHT_BAND, abs=2)


def crop(scan, rng, folder):
    columns, rows = scan.axes_manager.navigation_shape
    width, height = rng.integers(20, min(columns, 24) + 1), rng.integers(20, rows + 1)
    left, top = rng.choice([0, columns - width]), rng.integers(0, rows - height + 1)
    return scan.inav[int(left) : int(left + width), int(top) : int(top + height)]


def crop_detector(scan, rng, folder):
    return scan.isig[1:, :] if scan.data.shape[3] == SIZE else scan


def convert_units(scan, rng, folder):
    scan.axes_manager.convert_units("navigation", str(rng.choice(["µm", "Å", "nm"])))
    return scan


def multiply(scan, rng, folder):
    return scan * float(rng.choice([0.25, 3.0, 8.0]))


def add(scan, rng, folder):
    scan.data = scan.data + 2 * float(np.asarray(scan.data[0, 0]).max())
    return scan


def save_and_reload(scan, rng, folder):
    path = folder / f"{rng.integers(10**9)}{rng.choice(['.hspy', '.zspy'])}"
    scan.save(path)
    return load(path, lazy=bool(rng.integers(2)))


def use(scan, rng, folder):
    used(scan)
    return scan


CHANGES = [crop, crop_detector, convert_units, multiply, add, save_and_reload, use]


@pytest.mark.long
@pytest.mark.parametrize("seed", range(10))
def test_any_order_of_changes_gives_what_a_fresh_calibration_does(seed, tmp_path):
    rng = np.random.default_rng(seed)
    scan = calibrated(scan_of(TWO_GRAINS))
    for change in rng.choice(CHANGES, 6):
        scan = change(scan, rng, tmp_path)
    fresh = calibrated(scan_of(np.asarray(scan.data), scan.axes_manager[0].scale))

    views, expected = (each.virtual_stereo("pair", radius=3.0) for each in (scan, fresh))
    stereo, wanted = scan.metadata.Stereo, fresh.metadata.Stereo
    level = float(wanted.Disc.pattern.max())
    assert stereo.Disc.centre == pytest.approx(wanted.Disc.centre, abs=0.1)
    assert stereo.kikuchi_azimuth == pytest.approx(wanted.kikuchi_azimuth, abs=1)
    assert stereo.Cleaning.dark_level == pytest.approx(wanted.Cleaning.dark_level, abs=0.02 * level)
    np.testing.assert_allclose(stereo.Disc.pattern, wanted.Disc.pattern, atol=0.08 * level)
    np.testing.assert_allclose(views.incidence, expected.incidence, atol=1.5)  # mrad of 50
    assert np.mean(np.asarray(views.data)) == pytest.approx(expected.data.mean(), rel=0.05)
    assert views.axes_manager[-1].scale == pytest.approx(expected.axes_manager[-1].scale)
    assert warnings_of(scan) == warnings_of(fresh)


@pytest.mark.slow
def test_a_new_value_needs_one_line(monkeypatch):
    entry = Stored("band_shifts", Basis.BAND | Basis.PATTERN, map_of="scan", is_in_px=True)
    entries = (*scan_basis.STORED["calibrate_kikuchi"], entry)
    monkeypatch.setitem(scan_basis.STORED, "calibrate_kikuchi", entries)
    whole = calibrated(scan_of(TWO_GRAINS))
    whole.metadata.Stereo.band_shifts = shifts = np.arange(32.0 * 64).reshape(SHAPE)
    np.testing.assert_array_equal(used(whole.inav[::-1, 1:]).band_shifts, shifts[1:, ::-1])
    binned = whole.rebin(scale=(2, 2, 2, 2)).metadata.Stereo.band_shifts
    np.testing.assert_allclose(binned, shifts.reshape(16, 2, 32, 2).mean(axis=(1, 3)) / 2)
    assert not used(whole.inav[40:, :]).has_item("band_shifts")
    assert not whole.calibrate_kikuchi(azimuth=3).metadata.Stereo.has_item("band_shifts")


def test_a_crop_is_the_remedy_for_empty_rows():
    counts = grain(LEFT_BAND, 4)
    counts[26:] = 0
    whole = scan_of(counts).calibrate_disc(50)
    assert "Empty patterns" in " ".join(warnings_of(whole))
    views = whole.inav[:, :26].virtual_stereo(direction=0.0, rotation=0.0)
    assert warnings_of(views) == []


def test_the_notes_of_a_crop_are_its_own():
    counts = grain(LEFT_BAND, 4)
    counts[:, 0] *= 4
    whole = scan_of(counts).calibrate_disc(50)
    assert "Flyback" in " ".join(whole.metadata.Stereo.Cleaning.notes)
    assert list(used(whole.inav[1:, :]).Cleaning.notes) == []


@pytest.mark.slow
@pytest.mark.parametrize("remedy", ["scale", "angle"])
def test_a_corrected_setting_is_the_remedy_for_its_warning(remedy):
    scan = scan_of(grain(LEFT_BAND, 5))
    for axis in scan.axes_manager.signal_axes:
        axis.scale, axis.units = 2.5, "mrad"
    assert "scale of the detector axes" in " ".join(warnings_of(scan.calibrate_disc(50)))
    if remedy == "angle":
        scan.metadata.set_item(CONVERGENCE_ANGLE, 30.0)
    else:
        scan.axes_manager.signal_axes.set(scale=50 / RADIUS)
    assert warnings_of(scan.virtual_stereo(direction=0.0, rotation=0.0)) == []


@pytest.mark.slow
def test_data_that_are_replaced_are_calibrated_anew():
    scan = calibrated(scan_of(grain(LEFT_BAND, 6)))
    scan.data[:] = grain(RIGHT_BAND, 7)
    with pytest.warns(CalibrationWarning, match="have changed since it was calibrated"):
        assert used(scan).kikuchi_azimuth == pytest.approx(RIGHT_BAND, abs=2)
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        assert used(scan).scan_rotation == 10


def written(path, counts):
    if path.suffix == ".mib":
        write_mib(path, counts, counts.shape[:2])
    elif path.suffix == ".npy":
        np.save(path, counts)
    else:
        scan_of(counts).save(path, overwrite=True)
    return path


@pytest.mark.slow
@pytest.mark.parametrize("suffix", [".mib", ".zspy"])
def test_a_file_that_is_written_anew_is_calibrated_anew(suffix, tmp_path):
    path = written(tmp_path / f"scan{suffix}", grain(LEFT_BAND, 6))
    scan = calibrated(load(path))
    written(path, grain(RIGHT_BAND, 7))
    with pytest.warns(CalibrationWarning, match="load it again"):
        assert used(scan).kikuchi_azimuth == pytest.approx(RIGHT_BAND, abs=2)


def test_a_file_that_has_become_shorter_is_refused(tmp_path):
    path = written(tmp_path / "scan.mib", grain(LEFT_BAND, 6))
    scan = load(path) * 2
    written(path, grain(LEFT_BAND, 6, (8, 32)))
    with pytest.raises(ValueError, match="written anew"):
        scan.calibrate_disc(50)


@pytest.mark.slow
@pytest.mark.parametrize("reader", ["direct", "computed"])
def test_the_kept_disc_goes_with_its_file_whatever_reads_it(reader, tmp_path):
    counts = grain(LEFT_BAND, 6)
    path = written(tmp_path / "scan.npy", counts)
    scan = load(path)
    if reader == "computed":
        scan = scan * 2
    assert kept_disc(scan.calibrate_disc(50).data) is not None
    np.load(path, mmap_mode="r+")[0] = counts[1]
    path.touch()
    assert kept_disc(scan.data) is None


@pytest.fixture(scope="module")
def nickel():
    return load_demo_scan()[0].inav[30:70, 48:88].deepcopy()


@pytest.fixture
def without_other_lattices(monkeypatch):
    """They take half of the time, and have tests of their own."""
    monkeypatch.setattr(indexing_doubts, "other_packings", lambda _: [])


@pytest.mark.slow
@pytest.mark.usefixtures("without_other_lattices")
def test_the_crystal_follows_the_energy_and_loses_its_warning(nickel):
    scan = nickel.deepcopy().calibrate_disc().calibrate_rotation(-18.0, False)
    scan.metadata.set_item(BEAM_ENERGY, 300)
    assert "times their true size" in " ".join(warnings_of(scan.calibrate_crystal("Ni", (2, 0, 0))))
    scan.metadata.set_item(BEAM_ENERGY, 200)
    assert scan.foil_orientation.g == (2, 0, 0)
    assert scan.metadata.Stereo.Crystal.convergence_angle == pytest.approx(60, rel=0.04)
    assert "times their true size" not in " ".join(warnings_of(scan))


@pytest.mark.slow
@pytest.mark.usefixtures("without_other_lattices")
def test_the_crystal_of_a_crop_is_that_of_its_grain(nickel):
    scan = nickel.deepcopy().calibrate_disc().calibrate_rotation(-18.0, False)
    first = scan.calibrate_crystal("Ni").metadata.Stereo.Crystal.to_detector
    rotated = scan_of(np.rot90(nickel.data, axes=(2, 3)))
    second = hs.stack([scan, rotated], show_progressbar=False).inav[:, :, 1]
    crystal = second.foil_orientation.crystal
    quarter_turn = np.array([[0, 1, 0], [-1, 0, 0], [0, 0, 1]])
    found = second.metadata.Stereo.Crystal.to_detector
    assert nearest_setting(crystal, found, quarter_turn @ first)[1] < 1


@pytest.mark.slow
def test_a_rotation_along_a_wrong_band_is_measured_again_along_the_right_one(nickel):
    right = nickel.deepcopy().calibrate_disc().calibrate_rotation(defocus_sign=1).metadata.Stereo
    scan = nickel.deepcopy().calibrate_disc().calibrate_kikuchi(right.kikuchi_azimuth + 20)
    wrong = scan.calibrate_rotation(defocus_sign=1).metadata.Stereo.scan_rotation_sigma
    assert wrong > right.scan_rotation_sigma
    stereo = scan.calibrate_kikuchi().metadata.Stereo
    assert stereo.scan_rotation == pytest.approx(right.scan_rotation, abs=0.1)


@pytest.mark.slow
def test_a_warning_of_the_band_goes_with_it_though_the_rotation_has_caused_it(nickel):
    crossed = nickel._deepcopy_with_new_data(nickel.data + np.rot90(nickel.data, axes=(2, 3)))
    crossed.calibrate_disc().calibrate_rotation(defocus_sign=1)
    assert "similar strength" in " ".join(warnings_of(crossed))
    crossed.calibrate_kikuchi(crossed.metadata.Stereo.kikuchi_azimuth)
    assert "similar strength" not in " ".join(warnings_of(crossed))
