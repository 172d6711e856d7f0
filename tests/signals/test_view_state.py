"""What stacks of views know must survive slicing, copying, mapping, saving and going lazy."""

import pickle

import hyperspy.api as hs
import numpy as np
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from hyperspy_stereo import DislocationMap, ParticleMap, StereoPair

QUICK = settings(
    max_examples=10, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture]
)


@st.composite
def view_stacks(draw, classes=(StereoPair, DislocationMap, ParticleMap)):
    """A stack of 2 to 5 views of any class with incidences, calibration and a transform."""
    n_views = draw(st.integers(2, 5))
    shape = draw(st.tuples(st.integers(16, 24), st.integers(16, 24)))
    rng = np.random.default_rng(draw(st.integers(0, 2**32 - 1)))
    signal = draw(st.sampled_from(classes))(rng.random((n_views, *shape)))
    signal.set_incidence(
        rng.uniform(-80, 80, (n_views, 2)), draw(st.sampled_from(["tilt", "tiltless"]))
    )
    for axis in signal.axes_manager.signal_axes:
        axis.scale, axis.units, axis.offset = 2.5, "nm", 10.0
    signal._write_view_transform(rng.uniform(-1, 1, (2, 3)))
    return signal


def scan_position(signal, x, y):
    """Where pixel (x, y) of a view lies in the scan, by the signal's own metadata."""
    matrix = signal.view_transform
    return matrix[:, :2] @ (x, y) + matrix[:, 2]


@QUICK
@given(signal=view_stacks(), data=st.data())
def test_incidence_follows_any_slice_of_views(signal, data):
    start = data.draw(st.integers(0, signal.n_views - 1))
    step = data.draw(st.sampled_from([1, 2, -1]))
    part = signal.inav[start::step]
    assert type(part) is type(signal)
    np.testing.assert_array_equal(part.incidence, signal.incidence[start::step])
    if part.n_views > 1:
        assert part.metadata.Stereo.angle == pytest.approx(part.stereo_angle)
    one = signal.inav[start]
    np.testing.assert_array_equal(one.incidence, signal.incidence[[start]])
    assert one.geometry == signal.geometry


@QUICK
@given(signal=view_stacks(), data=st.data())
def test_transform_to_the_scan_follows_any_crop(signal, data):
    width, height = signal.axes_manager.signal_shape
    x0, y0 = data.draw(st.integers(0, width - 2)), data.draw(st.integers(-height + 1, height - 2))
    step = data.draw(st.sampled_from([1, 2]))
    part = signal.isig[x0::step, y0:]
    first_row = y0 if y0 >= 0 else height + y0
    np.testing.assert_allclose(scan_position(part, 0, 0), scan_position(signal, x0, first_row))
    np.testing.assert_allclose(
        scan_position(part, 1, 1), scan_position(signal, x0 + step, first_row + 1)
    )
    np.testing.assert_array_equal(part.incidence, signal.incidence)


@QUICK
@given(signal=view_stacks(), lazy=st.booleans())
def test_state_survives_copy_map_and_lazy(signal, lazy):
    source = signal.as_lazy() if lazy else signal
    for other in (
        source.deepcopy(),
        pickle.loads(pickle.dumps(source)),
        source.map(lambda image: image * 2, inplace=False, show_progressbar=False),
        source * 2,
        source.as_lazy() if not lazy else source,
    ):
        np.testing.assert_array_equal(other.incidence, signal.incidence)
        assert other.geometry == signal.geometry
        assert other.stereo_angle == pytest.approx(signal.stereo_angle)
        assert other._signal_type == signal._signal_type
    if lazy:
        source.compute(show_progressbar=False)
        assert type(source) is type(signal)
        np.testing.assert_array_equal(source.incidence, signal.incidence)


@pytest.mark.filterwarnings("ignore::FutureWarning")
@settings(parent=QUICK, max_examples=6)
@given(signal=view_stacks(), lazy=st.booleans(), ending=st.sampled_from(["zspy", "hspy"]))
def test_state_survives_save_and_load(signal, lazy, ending, tmp_path_factory):
    path = tmp_path_factory.mktemp("saved") / f"views.{ending}"
    signal.save(path)
    loaded = hs.load(path, lazy=lazy)
    assert type(loaded).__name__ == ("Lazy" if lazy else "") + type(signal).__name__
    np.testing.assert_array_equal(loaded.incidence, signal.incidence)
    np.testing.assert_array_equal(loaded.data, signal.data)
    np.testing.assert_allclose(scan_position(loaded, 3, 4), scan_position(signal, 3, 4))
    assert loaded.axes_manager.signal_axes[0].get_axis_dictionary() == (
        signal.axes_manager.signal_axes[0].get_axis_dictionary()
    )


@pytest.mark.parametrize("lazy", [False, True])
def test_maps_go_to_other_processes_with_their_images(rng_pair, lazy):
    maps = rng_pair.detect_dislocations("ridge").isig[4:, ::-1]
    there = pickle.loads(pickle.dumps(maps.as_lazy() if lazy else maps))
    assert type(there).__name__ == "Lazy" * lazy + "DislocationMap"
    np.testing.assert_array_equal(np.asarray(there.data), maps.data)
    images = maps.metadata.Stereo.Detection.images
    np.testing.assert_array_equal(there.metadata.Stereo.Detection.images.data, images.data)
    np.testing.assert_array_equal(scan_position(there, 3, 4), scan_position(maps, 3, 4))


def test_a_shallow_copy_shares_its_metadata(rng_pair):
    copy = rng_pair.copy()
    assert copy.data is rng_pair.data
    assert copy.metadata is rng_pair.metadata


def test_changing_a_copy_leaves_the_original(rng_pair):
    copy = rng_pair.deepcopy()
    copy.set_incidence([[1, 2], [3, 4]])
    assert rng_pair.stereo_angle == pytest.approx(8)


@pytest.fixture
def rng_pair():
    images = np.random.default_rng(3).random((2, 40, 48))
    return StereoPair.from_images(*images, stereo_angle=8, pixel_size=2, units="nm")


@pytest.fixture
def masks():
    masks = np.zeros((2, 40, 48), bool)
    masks[0, 5:35, 20:23] = masks[1, 5:35, 25:28] = True
    return masks


def test_images_of_a_map_are_cropped_with_it(rng_pair, masks):
    maps = DislocationMap.from_masks(masks, rng_pair)
    part = maps.inav[1].isig[4:30, 2:]
    np.testing.assert_array_equal(part.attached("images")[0], rng_pair.data[1, 2:, 4:30])
    np.testing.assert_array_equal(part.mask()[0], masks[1, 2:, 4:30])


def test_cropping_a_map_in_place_crops_its_images(rng_pair, masks):
    maps = DislocationMap.from_masks(masks, rng_pair)
    part = maps.isig[6:, 4:]
    maps.crop_signal(top=4, left=6)
    np.testing.assert_array_equal(maps.attached("images"), part.attached("images"))
    np.testing.assert_array_equal(maps.view_transform, part.view_transform)


@pytest.mark.filterwarnings("ignore::FutureWarning")
@pytest.mark.parametrize("ending", ["zspy", "hspy"])
@pytest.mark.parametrize("lazy", [False, True])
def test_images_of_a_map_are_saved_with_it(rng_pair, masks, ending, lazy, tmp_path):
    DislocationMap.from_masks(masks, rng_pair).save(tmp_path / f"maps.{ending}")
    loaded = hs.load(tmp_path / f"maps.{ending}", lazy=lazy)
    np.testing.assert_array_equal(loaded.attached("images"), rng_pair.data)
    np.testing.assert_array_equal(loaded.mask(), masks)


def test_arguments_of_reconstruct_reach_the_network(rng_pair, masks):
    maps = DislocationMap.from_masks(masks, rng_pair)
    network = maps.reconstruct(min_confidence=0, foil_thickness=80)
    assert (network.units, network.pixel_size, network.geometry) == ("nm", 2.0, "tilt")
    assert (network.foil_thickness, network.foil_thickness_error) == (80.0, 0.0)
    assert network.n_lines == 1
    long = maps.reconstruct(min_confidence=0, min_length=500)
    assert long.n_lines == 0
    short = long.rejected.set_index("reason").loc["too short", "length"]
    assert short == pytest.approx(network.total_length, rel=0.3)


def test_rebinned_map_refuses_images_of_another_size(rng_pair, masks):
    maps = DislocationMap.from_masks(masks.astype(float), rng_pair)
    small = maps.rebin(scale=(1, 2, 2)) / 4
    with pytest.raises(ValueError, match="rebin the pair before"):
        small.attached("images")


def test_one_image_is_a_map_of_one_view():
    image = np.zeros((20, 30))
    image[5:9] = 0.7
    maps = DislocationMap(image)
    assert maps.n_views == 1
    assert maps.mask().shape == (1, 20, 30)
    assert maps.mask().sum() == 4 * 30
    assert maps.mask(0.8).sum() == 0


@pytest.mark.parametrize("angle", [0.5, 8, 40])
def test_angle_given_is_the_angle_reported(angle):
    pair = StereoPair.from_images(*np.zeros((2, 20, 20)), stereo_angle=angle)
    assert pair.stereo_angle == pytest.approx(angle)
    assert pair.metadata.Stereo.angle == pytest.approx(angle)
    assert pair.incidence[0, 0] > 0 > pair.incidence[1, 0]


def test_segments_know_their_directions():
    views = StereoPair.from_segments(np.zeros((4, 20, 20)), 3.0, azimuths=[0, 90, 180, 270])
    half = np.deg2rad(1.5) * 1000
    np.testing.assert_allclose(
        views.incidence, [[half, 0], [0, half], [-half, 0], [0, -half]], atol=1e-9
    )
    assert views.geometry == "tiltless"


def test_calibration_and_metadata_of_signals_are_kept():
    left = hs.signals.Signal2D(np.random.default_rng(0).random((20, 30)))
    left.metadata.General.title = "foil"
    left.metadata.set_item("Acquisition_instrument.TEM.beam_energy", 200.0)
    left.original_metadata.set_item("Camera.name", "A")
    for axis, scale in zip(left.axes_manager.signal_axes, (1.25, 1.25), strict=True):
        axis.scale, axis.units, axis.offset = scale, "nm", -5.0
    pair = StereoPair.from_images(left, left.deepcopy(), stereo_angle=6)
    axis = pair.axes_manager.signal_axes[0]
    assert (axis.scale, axis.units, axis.offset) == (1.25, "nm", -5.0)
    assert pair.metadata.General.title == "foil"
    assert pair.metadata.Acquisition_instrument.TEM.beam_energy == 200.0
    assert pair.original_metadata.Camera.name == "A"
    assert left._signal_type == ""


def test_a_new_pair_knows_nothing_of_what_its_images_went_through(rng_pair):
    rng_pair.metadata.set_item("Stereo.Alignment.residual", 0.1)
    pair = StereoPair.from_images(rng_pair.inav[0], rng_pair.data[1], 5)
    assert not pair.metadata.has_item("Stereo.Alignment")
    assert pair.stereo_angle == pytest.approx(5)


def test_a_scale_without_a_unit_counts_where_the_unit_is_given():
    images = [hs.signals.Signal2D(np.eye(64)) for _ in range(2)]
    for image in images:
        for axis in image.axes_manager.signal_axes:
            axis.scale = 2.5
    sizes = [
        StereoPair.from_images(*images, 8, **about).axes_manager.signal_axes[0].scale
        for about in ({"units": "nm"}, {"units": "nm", "pixel_size": 3}, {})
    ]
    assert sizes == [2.5, 3, 1]


@pytest.mark.parametrize(
    ("about", "scale", "units"),
    [({}, 1e-3, "µm"), ({"pixel_size": 1, "units": "nm"}, 1, "nm"), ({"units": "nm"}, 1, "nm")],
)
def test_one_length_may_be_written_in_several_ways(about, scale, units):
    images = []
    written = [(1e-3, "\N{MICRO SIGN}m"), (1e-3, "\N{GREEK SMALL LETTER MU}m"), (1, "nm")]
    for size, unit in [*written, (1e-3, "um")]:
        images.append(hs.signals.Signal2D(np.eye(64)))
        for axis in images[-1].axes_manager.signal_axes:
            axis.scale, axis.offset, axis.units = size, 5 * size, unit
    views = StereoPair.from_segments(images, 3.0, [0, 90, 180, 270], **about)
    for axis in views.axes_manager.signal_axes:
        assert (axis.scale, axis.offset) == (pytest.approx(scale), pytest.approx(5 * scale))
        assert axis.units == units


def calibrated(scale, units, shape=(2, 32, 48)):
    images = hs.signals.Signal2D(np.random.default_rng(5).random(shape))
    for axis in images.axes_manager.signal_axes:
        axis.scale, axis.units = scale, units
    images.metadata.General.title = "foil"
    return images


@pytest.mark.parametrize("size", [0.0, -1.0, np.nan, np.inf, 1e17, 1e-17])
def test_a_size_that_stands_for_unknown_is_none(size):
    series = calibrated(size, "nm")
    retyped = series.deepcopy()
    retyped.set_signal_type("StereoPair")
    images = [series.inav[i] for i in range(2)]
    given = StereoPair.from_images(*images, 8, pixel_size=2.5, units="nm")
    assert given._image_axes() == (2.5, "nm")
    for views in (StereoPair.from_images(*images, 8), StereoPair(series), retyped):
        assert views._image_axes() == (1.0, "px")


def test_a_mirrored_image_keeps_its_size():
    images = [calibrated(0.5, "nm").isig[::-1].inav[i] for i in range(2)]
    assert StereoPair.from_images(*images, 8)._image_axes() == (0.5, "nm")


@pytest.mark.parametrize(("written", "units"), [("n_m", "nm"), ("microns", "µm"), ("Å", "Å")])
def test_lengths_of_other_programs_are_known(written, units):
    series = calibrated(0.5, written)
    pair = StereoPair.from_images(series.inav[0], series.inav[1], 8)
    assert pair._image_axes() == StereoPair(series)._image_axes() == (0.5, units)


@pytest.mark.parametrize("lazy", [False, True])
def test_a_series_of_one_image_is_that_image(lazy):
    one, other = (calibrated(0.5, "nm").inav[i : i + 1] for i in range(2))
    pair = StereoPair.from_images(one.as_lazy() if lazy else one, other, 8)
    np.testing.assert_array_equal(np.asarray(pair.data), calibrated(0.5, "nm").data)


@pytest.mark.parametrize("lazy", [False, True])
def test_a_signal_becomes_views_with_its_calibration(lazy):
    series = calibrated(0.5, "nm", (3, 32, 48))
    views = StereoPair(series.as_lazy() if lazy else series)
    assert type(views).__name__ == "Lazy" * lazy + "StereoPair"
    assert views._image_axes() == (0.5, "nm")
    assert views.metadata.General.title == "foil"
    assert series._signal_type == ""


@pytest.mark.parametrize("geometry", [None, "tilt"])
def test_tilts_of_a_stage_are_degrees(geometry):
    views = StereoPair(calibrated(0.5, "nm", (3, 32, 48))).set_incidence([-4, 0, 4], geometry)
    assert views.geometry == "tilt"
    assert views.stereo_angle == pytest.approx(8)
    np.testing.assert_allclose(views.incidence, np.c_[1000 * np.radians([-4, 0, 4]), np.zeros(3)])


@pytest.mark.slow
@pytest.mark.parametrize("order", [[0, 1, 2], [2, 1, 0], [1, 2, 0]])
def test_tilts_come_in_any_order(order):
    """A line 30 px deep next to one at the depth of the tilt axis."""
    tilts, masks = np.array([5.0, 0.0, -5.0]), np.zeros((3, 80, 100), bool)
    for mask, tilt in zip(masks, tilts, strict=True):
        deep = round(70 - 30 * np.sin(np.radians(tilt)))
        mask[5:75, 28:32] = mask[5:75, deep - 2 : deep + 2] = True
    views = DislocationMap(masks[order].astype(float)).set_incidence(tilts[order], "tilt")
    found = views.reconstruct().points
    deeper = found[found[:, 0] > 50, 2].mean() - found[found[:, 0] < 50, 2].mean()
    assert deeper == pytest.approx(30, abs=6)


def test_lazy_images_stay_lazy():
    left = hs.signals.Signal2D(np.random.default_rng(0).random((20, 30))).as_lazy()
    pair = StereoPair.from_images(left, left, stereo_angle=6)
    assert type(pair).__name__ == "LazyStereoPair"
    np.testing.assert_array_equal(pair.inav[1].data.compute(), left.data.compute())


def test_mirrored_views_look_from_mirrored_directions(rng_pair):
    np.testing.assert_array_equal(rng_pair.isig[::-1].incidence, rng_pair.incidence * (-1, 1))
    np.testing.assert_array_equal(rng_pair.isig[:, ::-1].incidence, rng_pair.incidence * (1, -1))


def test_transform_follows_rebin_crop_and_new_calibration(rng_pair):
    rng_pair._write_view_transform([[0.8, -0.6, 3.0], [0.6, 0.8, -2.0]])
    small = rng_pair.rebin(scale=(1, 2, 2))
    np.testing.assert_allclose(scan_position(small, 3, 4), scan_position(rng_pair, 6.5, 8.5))
    cropped = rng_pair.deepcopy()
    cropped.crop_signal(4, 30, 7, 40)
    np.testing.assert_allclose(scan_position(cropped, 0, 0), scan_position(rng_pair, 7, 4))
    calibrated = rng_pair.deepcopy()
    for axis in calibrated.axes_manager.signal_axes:
        axis.scale, axis.units = 0.37, "um"
    np.testing.assert_allclose(scan_position(calibrated, 9, 5), scan_position(rng_pair, 9, 5))


@pytest.mark.parametrize("scale", [0.5, 2.0, 2.5])
@pytest.mark.parametrize("how", ["isig", "crop", "lazy"])
def test_transform_follows_a_crop_after_a_new_calibration(rng_pair, scale, how):
    """Only the one who crops knows that a scale of 2 is no rebinning."""
    rng_pair._write_view_transform([[0.8, -0.6, 3.0], [0.6, 0.8, -2.0]])
    pair = rng_pair.as_lazy() if how == "lazy" else rng_pair.deepcopy()
    for axis in pair.axes_manager.signal_axes:
        axis.scale, axis.units = scale, "um"
    if how == "crop":
        pair.crop_signal(4, 24, 7, 31)
        part = pair
    else:
        part = pair.isig[7:31, 4:24]
    np.testing.assert_allclose(scan_position(part, 0, 0), scan_position(rng_pair, 7, 4))
    np.testing.assert_allclose(scan_position(part, 5, 9), scan_position(rng_pair, 12, 13))
    small = part.rebin(scale=(1, 2, 2))
    np.testing.assert_allclose(scan_position(small, 2, 4), scan_position(rng_pair, 11.5, 12.5))


def test_changing_the_pair_changes_nothing_that_was_detected(rng_pair, masks):
    maps = DislocationMap.from_masks(masks, rng_pair)
    before = rng_pair.data.copy()
    rng_pair.data[:] = 0
    np.testing.assert_array_equal(maps.attached("images"), before)


def test_density_and_depth_do_not_depend_on_crops_and_binning():
    """A line from top to bottom, 4 px nearer to the right in the second view."""
    scan = np.random.default_rng(1).random((2, 80, 96))
    pair = StereoPair.from_images(*scan, 8, geometry="tiltless", pixel_size=2, units="nm")
    pair._write_view_transform(np.eye(2, 3))
    pair.metadata.set_item("Stereo.scan_shape", [80, 96])
    density, z = [], []
    for part, size in (
        (pair, 1),
        (pair.isig[:, :40], 1),
        (pair.isig[16:80], 1),
        (pair.rebin(scale=(1, 2, 2)), 2),
    ):
        masks = np.zeros(part.data.shape, bool)
        first = (40 - 16 * (part.data.shape[2] == 64)) // size
        masks[0, :, first : first + 4 // size] = True
        masks[1, :, first + 4 // size : first + 8 // size] = True
        maps = DislocationMap.from_masks(masks, part)
        lines = maps.reconstruct(foil_thickness=100, refine=None)
        density.append(lines.density)
        z.append(np.median(lines.points_in_scan[:, 2]))
    np.testing.assert_allclose(np.divide(density, density[0]), [1, 1, 96 / 64, 1], rtol=0.06)
    np.testing.assert_allclose(z, 4 / (2 * np.tan(np.radians(4))), rtol=0.1)


@pytest.mark.parametrize("turn", ["swap_axes", "rollaxis"])
def test_transposed_views_forget_their_directions(rng_pair, turn):
    with pytest.raises(ValueError, match="set_incidence"):
        getattr(rng_pair, turn)("x", "y").stereo_angle


def test_views_cropped_in_place_keep_their_own_directions():
    rows = np.array([[70.0, 0], [10, 0], [-70, 0]])
    views = StereoPair(np.random.default_rng(0).random((3, 32, 32))).set_incidence(rows, "tilt")
    views.crop(1, 4, 20)
    np.testing.assert_array_equal(views.incidence, rows)
    views.crop(0, 1, 3)
    np.testing.assert_array_equal(views.incidence, rows[1:])
    assert views.metadata.Stereo.angle == pytest.approx(views.stereo_angle)


def test_refused_incidence_changes_nothing(rng_pair):
    with pytest.raises(ValueError, match="mrad"):
        rng_pair.set_incidence([[1e9, 0], [-1e9, 0]])
    assert rng_pair.stereo_angle == pytest.approx(8)


def test_points_of_a_cropped_or_binned_pair_lie_in_the_images_it_was_made_from():
    """Also where the images came as they are, and no scan or alignment had noted a frame."""
    masks = np.zeros((2, 120, 120), dtype=bool)
    masks[0, 20:100, 56:60] = masks[1, 20:100, 48:52] = True
    maps = DislocationMap(masks.astype(float)).set_incidence([[50, 0], [-50, 0]], "tiltless")
    whole = maps.reconstruct()
    for part in (maps.isig[30:, 10:], maps.isig[30:, 10:].isig[4:, :]):
        found = part.reconstruct()
        np.testing.assert_allclose(
            np.median(found.points_in_scan, axis=0)[[0, 2]],
            np.median(whole.points_in_scan, axis=0)[[0, 2]],
            atol=0.6,
        )
        assert found.points_in_scan[:, 1].min() == pytest.approx(20, abs=2)
    small = (maps.rebin(scale=(1, 2, 2)) / 4).reconstruct()
    np.testing.assert_allclose(
        np.median(small.points_in_scan, axis=0), np.median(whole.points_in_scan, axis=0), atol=3
    )
