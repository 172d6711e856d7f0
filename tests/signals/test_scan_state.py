"""The calibrated disc of a scan follows its signal through slices, copies and files."""

import inspect
import pickle

import hyperspy.api as hs
import numpy as np
import pytest
from hyperspy.misc.array_tools import rebin
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from pyxem.signals import ElectronDiffraction2D

from hyperspy_stereo import Diffraction4DStereo

QUICK = settings(
    max_examples=8, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture]
)
SCAN, FRAME = (10, 12), (40, 44)
CENTRE, RADIUS = (21.3, 18.6), 12.0
WANDER = np.array([[0.10, -0.04], [0.02, 0.08]])


def true_centre(x, y):
    """Where the disc of scan pixel (x, y) lies."""
    middle = (np.array(SCAN[::-1]) - 1) / 2
    return np.array(CENTRE) + WANDER @ (np.array([x, y]) - middle)


@pytest.fixture(scope="module")
def calibrated():
    rows, columns = np.indices(FRAME)
    stack = np.empty((*SCAN, *FRAME))
    for y, x in np.ndindex(*SCAN):
        cx, cy = true_centre(x, y)
        stack[y, x] = 400 / (1 + np.exp(3 * (np.hypot(columns - cx, rows - cy) - RADIUS)))
    counts = np.random.default_rng(5).poisson(stack).astype(np.uint16)
    signal = Diffraction4DStereo(counts)
    for axis, name in zip(signal.axes_manager.navigation_axes, "xy", strict=True):
        axis.name, axis.scale, axis.units = name, 2.0, "nm"
    return signal.calibrate_disc(60, show_progressbar=False)


def centre_at(signal, x, y):
    """Where the metadata of a signal say that the disc of its scan pixel (x, y) lies."""
    disc = signal.metadata.Stereo.Disc
    columns, rows = signal.axes_manager.navigation_shape
    return np.array(disc.centre) + np.asarray(disc.descan)[:, :2] @ (
        x - (columns - 1) / 2,
        y - (rows - 1) / 2,
    )


def test_a_mirrored_detector_forgets_its_kikuchi_line_without_a_disc():
    signal = Diffraction4DStereo(np.ones((9, 9, 32, 32))).calibrate_kikuchi(azimuth=30)
    assert signal.isig[2:, 1:].metadata.Stereo.kikuchi_azimuth == 30
    assert signal.inav[::-1].metadata.Stereo.kikuchi_azimuth == 30
    assert signal.isig[::-1].metadata.get_item("Stereo.kikuchi_azimuth") is None


def test_disc_and_descan_are_found(calibrated):
    disc = calibrated.metadata.Stereo.Disc
    assert disc.radius == pytest.approx(RADIUS, abs=0.1)
    for x, y in [(0, 0), (11, 0), (3, 9)]:
        np.testing.assert_allclose(centre_at(calibrated, x, y), true_centre(x, y), atol=0.1)


@QUICK
@given(data=st.data())
def test_disc_follows_any_crop(calibrated, data):
    x0, y0 = data.draw(st.integers(0, 4)), data.draw(st.integers(0, 4))
    step = data.draw(st.sampled_from([1, 2]))
    u0, v0 = data.draw(st.integers(0, 6)), data.draw(st.integers(0, 6))
    part = calibrated.inav[x0::step, y0:].isig[u0:, v0:]
    assert type(part) is Diffraction4DStereo
    for x, y in [(0, 0), (2, 3)]:
        there = centre_at(calibrated, x0 + step * x, y0 + y)
        np.testing.assert_allclose(centre_at(part, x, y), there - (u0, v0), atol=1e-9)
    # the mean pattern moves with the disc
    pattern, centre = part.metadata.Stereo.Disc.pattern, part.metadata.Stereo.Disc.centre
    rows, columns = np.indices(pattern.shape)
    middle = [np.average(axis, weights=pattern) for axis in (columns, rows)]
    np.testing.assert_allclose(middle, centre, atol=0.15)


@pytest.mark.parametrize("whole_scan", [False, True])
def test_a_vacuum_disc_elsewhere_gives_its_size_only(calibrated, whole_scan):
    rows, columns = np.indices(FRAME)
    vacuum = 400.0 * (np.hypot(columns - CENTRE[0] - 4, rows - CENTRE[1]) < RADIUS)
    if whole_scan:
        vacuum = np.broadcast_to(vacuum, (2, 2, *FRAME))
    again = calibrated.deepcopy()
    with pytest.warns(UserWarning, match="4.0 px away from that of the vacuum"):
        again.calibrate_disc(60, vacuum=vacuum)
    disc = again.metadata.Stereo.Disc
    np.testing.assert_allclose(disc.centre, CENTRE, atol=0.15)
    assert disc.radius == pytest.approx(RADIUS, abs=0.15)


@pytest.mark.parametrize(("scan", "lazy"), [(1, False), (3, False), (2, True)])
def test_disc_follows_binned_pixels(calibrated, scan, lazy, monkeypatch):
    # Where a remainder is cut off, HyperSpy would compile a loop, which takes over a minute.
    array_tools = inspect.getmodule(rebin)
    monkeypatch.setattr(array_tools, "_linear_bin_loop", array_tools._linear_bin_loop.py_func)
    signal = calibrated.as_lazy() if lazy else calibrated
    small = signal.rebin(scale=(scan, scan, 2, 2))
    found = small.deepcopy().calibrate_disc(60, show_progressbar=False)  # anew, from the data
    known, new = small.metadata.Stereo.Disc, found.metadata.Stereo.Disc
    assert known.radius == pytest.approx(new.radius, abs=0.1)
    assert known.pattern.shape == (20, 22)
    columns, rows = small.axes_manager.navigation_shape
    for x, y in ((0, 0), (columns - 1, rows - 1), (columns - 1, 0)):
        middle = scan * (np.array([x, y]) + 0.5) - 0.5
        expected = (true_centre(*middle) + 0.5) / 2 - 0.5
        np.testing.assert_allclose(centre_at(small, x, y), expected, atol=0.1)


def test_views_of_binned_pixels_look_from_the_same_directions(calibrated):
    signal = calibrated.deepcopy()
    signal.metadata.Stereo.dead_pixels = dead = np.zeros(FRAME, dtype=bool)
    dead[30, 7] = True
    signal.calibrate_kikuchi(azimuth=30).calibrate_rotation(10.0)
    small = signal.rebin(scale=(1, 1, 2, 2))
    assert np.argwhere(small.metadata.Stereo.dead_pixels).tolist() == [[15, 3]]
    before, after = (s.virtual_stereo(show_progressbar=False) for s in (signal, small))
    np.testing.assert_allclose(after.incidence, before.incidence, atol=2.5)  # mrad of 60
    oblong = signal.rebin(scale=(2, 1, 2, 2)).metadata.Stereo
    assert oblong.has_item("Disc") and not oblong.has_item("scan_rotation")


def moving_scan(centres, counts=10.0):
    """A scan whose disc lies at `centres` (rows, columns, 2) px."""
    rows, columns = np.indices((40, 64))
    off = np.hypot(columns - centres[..., 0, None, None], rows - centres[..., 1, None, None])
    return Diffraction4DStereo(counts * (off < 12))


def test_a_wide_descan_does_not_change_where_views_look_from():
    x = np.broadcast_to(np.arange(32) - 15.5, (16, 32))
    scan = moving_scan(np.stack([32 + 0.25 * x, np.full(x.shape, 20.0)], axis=-1))
    options = {"direction": 0.0, "rotation": 0.0, "show_progressbar": False}
    whole = scan.calibrate_disc(30, show_progressbar=False)
    anew = Diffraction4DStereo(scan.data[:, :8]).calibrate_disc(30, show_progressbar=False)
    angles = [s.virtual_stereo(**options).stereo_angle for s in (whole, whole.inav[:8], anew)]
    np.testing.assert_allclose(angles, angles[0], rtol=0.01)


@pytest.mark.slow
@pytest.mark.parametrize("rows", [2, 6])
def test_detectors_follow_the_disc_of_a_narrow_scan(rows):
    x = np.broadcast_to(np.arange(60) - 29.5, (rows, 60))
    scan = moving_scan(np.stack([32 + 0.15 * x, np.full(x.shape, 20.0)], axis=-1), 200.0)
    scan.calibrate_disc(30, show_progressbar=False)
    views = scan.virtual_stereo(direction=0.0, rotation=0.0, show_progressbar=False).data
    assert views.min() > 0.95 * views.max()


@pytest.mark.slow
def test_a_disc_that_wanders_along_no_plane_is_reported():
    y = np.broadcast_to(np.linspace(-1, 1, 24)[:, None], (24, 24))
    centres = np.stack([32 + 4 * y**2, np.full(y.shape, 20.0)], axis=-1)
    with pytest.warns(UserWarning, match=r"moves during the scan by \d\.\d px"):
        moving_scan(centres, counts=200.0).calibrate_disc(30)


def test_one_pattern_keeps_its_own_centre(calibrated):
    one = calibrated.inav[7, 2]
    np.testing.assert_allclose(one.metadata.Stereo.Disc.centre, true_centre(7, 2), atol=0.1)


def test_mirrored_disc_is_forgotten(calibrated):
    mirrored = calibrated.isig[::-1, :]
    assert not mirrored.metadata.has_item("Stereo.Disc")
    x, y = mirrored.virtual_stereo(direction=0.0, rotation=0.0).metadata.Stereo.Disc.centre
    unmirrored = calibrated.data.shape[3] - 1 - x, y
    np.testing.assert_allclose(unmirrored, calibrated.metadata.Stereo.Disc.centre, atol=0.1)


def test_views_of_a_crop_are_crops_of_the_views(calibrated):
    options = {"direction": 30.0, "rotation": -30.0, "show_progressbar": False}
    whole = calibrated.virtual_stereo(**options)
    part = calibrated.inav[2:9, 1:8].isig[2:, 3:].virtual_stereo(**options)
    np.testing.assert_allclose(part.incidence, whole.incidence, atol=0.1)
    # The masks follow the descan in quarters of a pixel, counted from each scan's middle.
    np.testing.assert_allclose(part.data, whole.isig[2:9, 1:8].data, rtol=0.03)


@pytest.mark.parametrize("lazy", [False, True])
@pytest.mark.parametrize("ending", ["zspy", "hspy"])
@pytest.mark.filterwarnings("ignore::FutureWarning")
def test_calibration_is_saved(calibrated, ending, lazy, tmp_path):
    calibrated.save(tmp_path / f"scan.{ending}")
    loaded = hs.load(tmp_path / f"scan.{ending}", lazy=lazy)
    assert type(loaded).__name__ == "Lazy" * lazy + "Diffraction4DStereo"
    options = {"direction": 10.0, "rotation": 0.0, "show_progressbar": False}
    views, again = calibrated.virtual_stereo(**options), loaded.virtual_stereo(**options)
    if lazy:
        assert type(again).__name__ == "LazyStereoPair"
        again.compute(show_progressbar=False)
    np.testing.assert_allclose(again.incidence, views.incidence)
    np.testing.assert_allclose(again.data, views.data, rtol=1e-6)


@pytest.mark.parametrize("lazy", [False, True])
def test_calibration_goes_to_other_processes(calibrated, lazy):
    there = pickle.loads(pickle.dumps(calibrated.as_lazy() if lazy else calibrated))
    assert type(there).__name__ == "Lazy" * lazy + "Diffraction4DStereo"
    np.testing.assert_array_equal(np.asarray(there.data), calibrated.data)
    np.testing.assert_array_equal(centre_at(there, 3, 4), centre_at(calibrated, 3, 4))
    assert there.axes_manager.navigation_axes[0].units == "nm"


def test_pyxem_s_signal_keeps_axes_and_metadata(calibrated):
    source = ElectronDiffraction2D(calibrated.data)
    source.metadata.General.title = "scan 7"
    source.set_experimental_parameters(beam_energy=200.0)
    source.axes_manager.signal_axes[0].scale = 0.7
    source.axes_manager.navigation_axes[1].units = "nm"
    before = [axis.get_axis_dictionary() for axis in source.axes_manager._axes]
    source.set_signal_type("Diffraction4D-Stereo")
    assert type(source) is Diffraction4DStereo
    assert [axis.get_axis_dictionary() for axis in source.axes_manager._axes] == before
    assert source.metadata.General.title == "scan 7"
    assert source.beam_energy == 200.0
    assert hasattr(source, "get_azimuthal_integral2d")


def test_metadata_of_the_scan_reach_the_views(calibrated):
    calibrated.metadata.set_item("Acquisition_instrument.TEM.beam_energy", 300.0)
    pair = calibrated.virtual_stereo(direction=0.0, rotation=0.0, show_progressbar=False)
    assert pair.metadata.Acquisition_instrument.TEM.beam_energy == 300.0
    assert pair.metadata.Acquisition_instrument.TEM.convergence_angle == 60
    assert pair.axes_manager.signal_axes[0].scale == 2.0
    assert pair.axes_manager.signal_axes[0].units == "nm"
    assert pair.metadata.Stereo.kikuchi_azimuth == 0.0


def test_a_known_kikuchi_line_is_taken(calibrated):
    signal = calibrated.deepcopy()
    signal.metadata.set_item("Stereo.kikuchi_width", 4.0)
    assert signal.calibrate_kikuchi(g=(0, -2)) is signal
    assert signal.metadata.Stereo.kikuchi_azimuth == pytest.approx(0)
    assert signal.calibrate_kikuchi(g=(1, 1)).metadata.Stereo.kikuchi_azimuth == pytest.approx(135)
    stereo = signal.calibrate_kikuchi(azimuth=190).metadata.Stereo
    assert stereo.kikuchi_azimuth == pytest.approx(10)
    assert stereo.kikuchi_offset == 0
    # what an earlier measurement said about its width no longer holds
    assert not stereo.has_item("kikuchi_width")


def test_the_slit_is_known_whichever_is_calibrated_first(calibrated):
    line_last = calibrated.deepcopy().calibrate_kikuchi(azimuth=30)
    disc_last = Diffraction4DStereo(calibrated.data).calibrate_kikuchi(azimuth=30)
    assert not disc_last.metadata.Stereo.has_item("kikuchi_slit_axes")
    disc_last.calibrate_disc(60, descan=False, show_progressbar=False)
    for name in ("kikuchi_slit_axes", "kikuchi_slit_offset"):
        slits = [signal.metadata.Stereo[name] for signal in (line_last, disc_last)]
        np.testing.assert_allclose(*slits)


def test_a_known_rotation_is_taken(calibrated):
    signal = calibrated.deepcopy()
    signal.metadata.set_item("Stereo.scan_rotation_sigma", 0.3)
    signal.metadata.set_item("Stereo.defocus", 50.0)
    assert signal.calibrate_rotation(30, scan_flip=True) is signal
    stereo = signal.metadata.Stereo
    assert (stereo.scan_rotation, stereo.scan_flip) == (30.0, True)
    assert not stereo.has_item("scan_rotation_sigma")
    assert not stereo.has_item("defocus")
    assert signal.calibrate_rotation(-10).metadata.Stereo.scan_flip is True


def test_descan_is_left_out_on_request(calibrated):
    signal = calibrated.deepcopy().calibrate_disc(60, descan=False, show_progressbar=False)
    assert not signal.metadata.Stereo.Disc.has_item("descan")
    assert signal.metadata.Stereo.Disc.radius == pytest.approx(RADIUS, abs=0.5)


def test_mean_pattern_is_that_of_numpy(calibrated):
    expected = calibrated.data.mean(axis=(0, 1))
    for signal in (calibrated, calibrated.as_lazy()):
        np.testing.assert_allclose(signal.mean_pattern(show_progressbar=False), expected)


@pytest.mark.parametrize(
    "change",
    [
        lambda s: s.swap_axes(0, 1),
        lambda s: s.swap_axes(2, 3),
        lambda s: s.rollaxis(0, 1),
        lambda s: s.T,
        lambda s: s.apply_affine_transformation(
            np.array([[1, 0, 3], [0, 1, 0], [0, 0, 1]]), inplace=False, show_progressbar=False
        ),
        lambda s: s.flip_diffraction_y(),
        lambda s: s.rotate_diffraction(45),
        lambda s: s.shift_diffraction(3, 0, inplace=False, show_progressbar=False),
    ],
)
def test_rotated_data_forget_their_calibration(calibrated, change):
    signal = calibrated.deepcopy().calibrate_rotation(20.0)
    changed = change(signal)
    assert not changed.metadata.has_item("Stereo.Disc")
    with pytest.raises(ValueError, match=r"calibrate|are exchanged"):  # it is too small for that
        changed.virtual_stereo(direction=0.0)
    assert changed.metadata.get_item("Stereo.scan_rotation") is None


@pytest.mark.parametrize("flip", [False, True])
@pytest.mark.parametrize(("rows", "columns"), [(-1, 1), (1, -1), (-1, -1)])
def test_mirrored_scan_sees_from_mirrored_directions(calibrated, rows, columns, flip):
    calibrated.calibrate_rotation(33.0, scan_flip=flip)
    mirrored = calibrated.inav[::columns, ::rows]
    options = {"positions": [[26.0, 18.0], [17.0, 22.0]], "show_progressbar": False}
    there, here = calibrated.virtual_stereo(**options), mirrored.virtual_stereo(**options)

    def directions(pair):
        """Incidences in the axes of the scan that the views were made from."""
        turn = np.deg2rad(pair.metadata.Stereo.parallax_azimuth)
        back = [[np.cos(turn), -np.sin(turn)], [np.sin(turn), np.cos(turn)]]
        return pair.incidence @ np.transpose(back)

    np.testing.assert_allclose(directions(here), directions(there) * (columns, rows), atol=0.2)


@pytest.mark.parametrize("azimuth", [7.0, 64.0, 121.0])
def test_all_layouts_share_one_frame(calibrated, azimuth):
    """Lines of a pair are refined by the band: their pixels must be the same places."""
    calibrated.calibrate_rotation(33.0)
    options = {"direction": azimuth, "show_progressbar": False}
    pair, band = (calibrated.virtual_stereo(layout, **options) for layout in ("pair", "band"))
    assert pair.data.shape[1:] == band.data.shape[1:]
    for name in ("parallax_azimuth", "epipolar_angle"):
        one, other = (views.metadata.get_item(f"Stereo.{name}") for views in (pair, band))
        assert one == pytest.approx(other, abs=1e-9)


def test_dead_pixels_are_cropped_with_the_patterns(calibrated):
    dead = np.zeros(FRAME, bool)
    dead[7, 9] = dead[30, 12] = True
    signal = calibrated.deepcopy()
    signal.metadata.set_item("Stereo.dead_pixels", dead)
    part = signal.isig[5:, 3:25]
    np.testing.assert_array_equal(part.metadata.Stereo.dead_pixels, dead[3:25, 5:])


@pytest.mark.parametrize("calibrated_first", [False, True])
def test_a_region_that_is_moved_gets_the_calibration(calibrated, calibrated_first):
    roi = hs.roi.RectangularROI(left=4.0, top=4.0, right=14.0, bottom=16.0)
    signal = calibrated if calibrated_first else Diffraction4DStereo(calibrated.data)
    for axis in signal.axes_manager.navigation_axes:
        axis.scale = 2.0
    part = roi(signal)
    roi.left = 6.0
    roi(calibrated, out=part)
    np.testing.assert_allclose(centre_at(part, 0, 0), centre_at(calibrated, 3, 2))
    column = hs.roi.Point1DROI(6.0)
    profile = column(signal, axes=signal.axes_manager.navigation_axes[:1])
    column(calibrated, axes=calibrated.axes_manager.navigation_axes[:1], out=profile)
    np.testing.assert_allclose(profile.metadata.Stereo.Disc.centre, centre_at(calibrated, 3, 4.5))


@pytest.fixture(scope="module")
def with_a_dead_pixel(calibrated):
    data = calibrated.data.copy()
    data[..., 17, 23] = 0
    return Diffraction4DStereo(data).calibrate_disc(60, show_progressbar=False)


def test_a_crop_in_place_keeps_the_calibration(with_a_dead_pixel):
    signal = with_a_dead_pixel.deepcopy()
    before = centre_at(signal, 4, 2)
    signal.crop_signal(top=3, left=5)
    signal.crop(signal.axes_manager[0], 2, 9)
    np.testing.assert_allclose(centre_at(signal, 2, 2), before - (5, 3))
    assert np.argwhere(signal.metadata.Stereo.dead_pixels).tolist() == [[14, 18]]


def test_dead_pixels_of_transposed_patterns_are_found_anew(with_a_dead_pixel):
    signal = with_a_dead_pixel.deepcopy().calibrate_rotation(10.0, scan_flip=True)
    transposed = signal.transpose(signal_axes=(3, 2), navigation_axes=(0, 1))
    mirrored = signal.flip_diffraction_x()
    for changed, position in ((transposed, [23, 17]), (mirrored, [17, FRAME[1] - 1 - 23])):
        # whether the detector is mirrored against the scan has changed with the patterns
        assert not changed.metadata.Stereo.get_item("scan_flip", default=False)
        changed.calibrate_disc(60, descan=False, show_progressbar=False)
        assert np.argwhere(changed.metadata.Stereo.dead_pixels).tolist() == [position]


@pytest.mark.parametrize("lazy", [False, True])
def test_seams_of_a_quad_detector_are_left_out(shared_data, lazy):
    path = shared_data / "mib" / "Quad_9_Frame_CounterDepth_12_Rows_256.mib"
    signal = hs.load(path, lazy=lazy, signal_type="Diffraction4D-Stereo")
    dead = np.asarray(signal.metadata.Stereo.dead_pixels)
    assert dead.shape == (512, 512)
    assert dead[255:257].all()
    assert dead[:, 255:257].all()
    assert dead.sum() == 4 * 512 - 4
    views = signal.inav[:4]
    assert views.metadata.Stereo.dead_pixels.sum() == dead.sum()
