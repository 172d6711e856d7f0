"""Images and scans as a series takes them: binned, masked, and completed from their files."""

import json
import warnings

import hyperspy.api as hs
import numpy as np
import pytest
from PIL import Image, ImageDraw
from scipy import ndimage as ndi

from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.engines.multiview.preparing import binning_for, fine_binning_for
from hyperspy_stereo.image.fingerprint import is_same_image
from hyperspy_stereo.lines.detection.area.blank_areas import find_holes
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.series.reading.images import fingerprint_of, is_image, read_images
from hyperspy_stereo.series.reading.region import check_memory, check_size
from hyperspy_stereo.series.request import OperatorNotes

TEM = "Acquisition_instrument.TEM"
ARGUMENTS = {
    "convergence_angle": 10.5,
    "collection_angle": None,
    "g": [(2, 0, 0)] * 2,
    "zone_axis": [(0, 1, 1)] * 2,
    "g_azimuth": [30, 30],
    "holder_angles": [(-7, 1), (7, 1)],
    "holder_axis": 30,
}


def foil(seed, side=72, noise=0.01):
    """Dark wavy lines on a background of 1."""
    rng = np.random.default_rng(seed)
    field = ndi.gaussian_filter(rng.normal(size=(side, side)), side / 8, mode="wrap")
    distance = np.abs(field - np.median(field)) / np.hypot(*np.gradient(field))
    lines = np.exp(-((distance / (side / 60)) ** 2))
    return 1 - 0.4 * lines + rng.normal(0, noise, field.shape)


def as_signal(data, scale=3.5, units="nm"):
    signal = hs.signals.Signal2D(data)
    signal.axes_manager.signal_axes.set(scale=scale, units=units)
    signal.metadata.set_item(f"{TEM}.beam_energy", 200)
    return signal


def pair(side=72, **calibration):
    return [as_signal(foil(seed, side), **calibration) for seed in (0, 1)]


def read(signals, roi=None, **changes):
    return read_images(signals, crystal("Ni"), OperatorNotes(**ARGUMENTS | changes), roi)


def test_small_images_are_taken_as_they_are():
    signals = [pair()[0] * 50 - 80, pair()[1].as_lazy()]
    recorded = read(signals)
    assert all(map(is_image, signals))
    np.testing.assert_allclose(recorded.images[0].intensity, signals[0].data, rtol=1e-6)
    assert all(image.is_valid.all() and image.step == 3.5 for image in recorded.images)
    assert recorded.region.all()
    assert (recorded.beam_energy, recorded.collection_angle) == (200, 10.5)
    assert json.loads(json.dumps(recorded.record))["binning"] == [1, 1]


def test_large_images_are_binned_and_recognised_again():
    signals = pair(302, scale=0.0011, units="µm")
    first, second = read(signals).images
    assert first.binning == 1
    first = first.binned()
    assert (first.binning, first.intensity.shape, first.original_shape) == (4, (75, 75), (302, 302))
    assert first.step == pytest.approx(4.4)
    assert first.intensity[2, 3] == pytest.approx(signals[0].data[8:12, 12:16].mean())
    assert is_same_image(first.fingerprint, fingerprint_of(signals[0] * 3))
    assert not is_same_image(second.fingerprint, fingerprint_of(signals[0]))
    assert [binning_for((256, 300), size) for size in (0.1, 1.5, 6)] == [4, 3, 1]
    assert [fine_binning_for((2048, 2048), size) for size in (0.1, 1, 2)] == [4, 2, 1]


@pytest.mark.parametrize("zoom", [1, pytest.param(6, marks=pytest.mark.slow)])
def test_a_scale_bar_a_data_strip_and_a_hole_are_masked(zoom):
    signals = []
    for seed in (0, 1):
        grey = 110 * foil(seed, 256, noise=0.03)
        grey[:70, :80] = np.random.default_rng(seed).normal(200, 3, (70, 80))
        picture = Image.fromarray(np.pad(grey, ((0, 32), (0, 0))).astype(np.uint8))
        draw = ImageDraw.Draw(picture)
        draw.rectangle((170, 230, 240, 235), fill=255)
        draw.text((10, 264), "200 kV  x 80000  STEM 12:45", fill=255, font_size=14)
        enlarged = np.asarray(picture, float).repeat(zoom, axis=0).repeat(zoom, axis=1)
        is_specimen = (enlarged > 0) & (enlarged < 255)
        enlarged += is_specimen * np.random.default_rng(seed).normal(0, zoom - 1, enlarged.shape)
        signals.append(as_signal(enlarged, scale=2 / zoom))
    image = read(signals).images[0].binned()
    assert not image.is_valid[:35, :40].any()
    assert not image.is_valid[115:118, 85:120].any()
    assert not image.is_valid[128:].any()
    assert image.is_valid[45:105].all()
    assert 50 < image.intensity.min() < image.intensity.max() < 130


@pytest.mark.parametrize("noise", [0, 0.01])
@pytest.mark.parametrize("width", [6, 12, 30])
def test_bend_contours_and_fringes_are_no_holes(width, noise):
    x = np.arange(72)
    contour = 1 - 0.6 * np.exp(-(((x - 25) / width) ** 2))
    fringes = 1 + 0.4 * np.cos(x / width * 2) * np.exp(-x / 60)
    for background in (1, contour, fringes):
        assert not find_holes(background * foil(0, noise=noise)).any()


def test_a_coloured_arrow_on_a_grey_image_is_masked():
    signals = pair()
    channels = np.repeat((200 * signals[0].data).astype(np.uint8)[..., None], 3, axis=-1)
    channels[10:12, 10:30] = (255, 0, 0)
    signals[0] = as_signal(channels.view([(name, "u1") for name in "RGB"])[..., 0])
    image = read(signals).images[0]
    assert not image.is_valid[10:12, 10:30].any()
    assert image.is_valid[14:].all()


def test_the_files_complete_the_notes_and_typed_values_win():
    signals = pair()
    for signal, alpha in zip(signals, (-6, 9), strict=True):
        signal.metadata.set_item(f"{TEM}.Stage", {"tilt_alpha": alpha, "tilt_beta": 2.5})
        signal.metadata.set_item(f"{TEM}.convergence_angle", 12)
    recorded = read(signals, convergence_angle=None, holder_angles=None)
    assert recorded.notes.holder_angles.tolist() == [[-6, 2.5], [9, 2.5]]
    assert recorded.convergence_angle == 12
    assert recorded.record["holder_angles_source"] == ["file"] * 2
    with pytest.warns(CalibrationWarning, match=r"α of image 2 is 9°, not 7°"):
        recorded = read(signals, convergence_angle=12, holder_angles=[None, 7])
    assert recorded.notes.holder_angles.tolist() == [[-6, 2.5], [7, 2.5]]
    with pytest.warns(CalibrationWarning, match="10.5 mrad is used"):
        assert read(signals, holder_angles=None).convergence_angle == 10.5


def dark_field(seed):
    """Bright lines on a shaded background, which is clipped to black on the left."""
    return as_signal((300 * (1 - foil(seed)) + np.linspace(-40, 30, 72)).clip(0).round())


@pytest.mark.parametrize(
    ("title", "tags", "mode"),
    [
        ("HAADF", {}, "ADF-STEM"),
        ("area2_DF4", {"Optics": {"OperatingMode": "2"}}, "ADF-STEM"),
        ("WBDF g-3g", {"Optics": {"OperatingMode": "1"}}, "WB-TEM"),
        ("Ceta", {"Optics": {"OperatingMode": "1", "TemOperatingSubMode": "DarkField"}}, "DF-TEM"),
        ("DF", {"ImageList": {"TagGroup0": {"ImageTags": {"DigiScan": {"a": 0}}}}}, "ADF-STEM"),
    ],
)
def test_the_file_tells_the_mode(title, tags, mode):
    signal = dark_field(1)
    signal.metadata.General.title = title
    signal.original_metadata.add_dictionary(tags)
    recorded = read([pair()[0], signal])
    assert [image.mode for image in recorded.images] == ["BF-STEM", mode]
    assert recorded.record["mode_source"] == ["contrast", "file"]
    assert recorded.images[1].is_valid.all()
    np.testing.assert_array_equal(recorded.images[1].intensity, signal.data)


def test_a_guessed_mode_is_said():
    signals = pair()
    with pytest.warns(ImageQualityWarning, match="all images is taken to be BF-TEM"):
        assert read(signals, convergence_angle=None).convergence_angle is None
    with pytest.warns(ImageQualityWarning, match="WB-TEM, because the lines seem to be bright"):
        read([dark_field(0), dark_field(1)], convergence_angle=0.5)
    with pytest.warns(ImageQualityWarning, match=r"image 2 is taken to be ADF-STEM"):
        read([signals[0], dark_field(1)])
    signals[1].metadata.set_item(f"{TEM}.acquisition_mode", "TEM")
    assert read(signals).record["mode"] == ["BF-STEM", "BF-TEM"]


def test_a_given_mode_wins_but_is_compared_with_the_contrast():
    with pytest.warns(ImageQualityWarning, match=r"image 2.*but the lines seem to be dark"):
        record = read(pair(), mode=["bf-tem", "WB-TEM"]).record
    assert record["mode"] == ["BF-TEM", "WB-TEM"]
    assert record["mode_source"] == ["given"] * 2
    for mode in ("TEM", ["BF-TEM"], 3):
        with pytest.raises(ValueError, match='Give one of "BF-STEM"'):
            read(pair(), mode=mode)


def test_negatives_are_inverted_unless_the_polarity_is_stated():
    signals = pair()
    with pytest.warns(ImageQualityWarning, match="as in a negative, and are inverted"):
        recorded = read(signals, mode="WB-TEM")
    assert recorded.record["is_negative"] == [True, True]
    assert np.corrcoef(recorded.images[0].intensity.ravel(), signals[0].data.ravel())[0, 1] < -0.99
    assert read(signals, mode="WB-TEM", polarity="bright").record["is_negative"] == [False, False]
    with pytest.raises(ValueError, match='Give "dark" or "bright"'):
        read(signals, polarity="negative")


def test_too_much_is_refused_before_any_pixel_is_read():
    blank = as_signal(np.zeros((72, 72)), scale=100)
    huge = as_signal(np.broadcast_to(np.uint8(0), (8192, 8192)), scale=2)
    with pytest.raises(ValueError, match="40 images would take 12 GB"):
        check_memory([huge] * 40, [2.0] * 40)
    with pytest.raises(ValueError, match="limit is 8192"):
        read([as_signal(np.zeros((2, 9000)), scale=0.1)] * 2)
    with pytest.raises(ValueError, match=r"at most 60.*images\[::2\]"):
        read([blank] * 61)
    assert read(pair(scale=100), roi=hs.roi.RectangularROI(0, 0, 2000, 2000)).region.sum() == 400


def test_a_wide_field_is_read_and_warns_only_if_its_pixels_must_be_binned():
    with pytest.warns(CalibrationWarning, match="unusually coarse"):
        assert read(pair(scale=100)).region.all()
    strip = as_signal(np.zeros((2, 4096)), scale=4)
    with pytest.warns(ImageQualityWarning, match="4096 x 2 pixels.*narrow lines.*roi="):
        check_size(strip, 4.0, None, is_first=True)
    with warnings.catch_warnings(action="error"):
        check_size(strip, 4.0, hs.roi.RectangularROI(0, 0, 7000, 8), is_first=True)


def test_what_cannot_be_fitted_is_refused_with_a_remedy():
    first, second = pair()
    faster = second.deepcopy()
    faster.metadata.set_item(f"{TEM}.beam_energy", 300)
    with pytest.raises(ValueError, match=r"300 keV in image 2"):
        read([first, faster])
    with pytest.raises(ValueError, match="are the same image"):
        read([first, first])
    with pytest.raises(ValueError, match=r"pixel size of image 2.*signal_axes"):
        read([first, hs.signals.Signal2D(second.data)])
    with pytest.raises(TypeError, match=r"image 2 is a ndarray"):
        read([first, second.data])
    second.axes_manager[0].scale = 4
    with pytest.raises(ValueError, match="square"):
        read([first, second])


@pytest.mark.parametrize(
    ("roi", "area"),
    [
        (hs.roi.RectangularROI(left=110, top=20, right=210, bottom=140), 100 * 120),
        (hs.roi.CircleROI(cx=160, cy=80, r=55), np.pi * 55**2),
        (hs.roi.PolygonROI([(110, 20), (250, 20), (110, 180)]), 140 * 160 / 2),
    ],
)
def test_a_region_is_in_the_units_of_the_first_image(roi, area):
    signals = pair(200, scale=1)
    signals[0].axes_manager[0].offset = 100
    region = read(signals, roi=roi).region
    assert region.sum() == pytest.approx(area, rel=0.04)
    assert region[82, 61]
    assert not region[181, 181]
    with pytest.raises(ValueError, match="x runs from 100"):
        read(signals, roi=hs.roi.CircleROI(0.1, 0.1, 0.05))


def test_a_mask_of_the_first_image_is_a_region():
    mask = np.zeros((200, 200), bool)
    mask[40:150, 20:90] = True
    recorded = read(pair(200, scale=1), roi=mask)
    np.testing.assert_array_equal(recorded.region, mask)
    assert recorded.record["roi"] == "a mask of 7700 pixels"


@pytest.mark.parametrize("radius", [3, 4.5, 6])
def test_a_scan_is_summed_over_its_narrow_disc(radius):
    y, x = np.indices((32, 32))
    direct, diffracted = (
        np.clip(radius + 0.5 - np.hypot(x - centre, y - 16.2), 0, 1)
        for centre in (13.4, 13.4 + 2.4 * radius)
    )
    bright = foil(0, 24)[..., None, None]
    scan = Diffraction4DStereo(100 * (bright * direct + (1.3 - bright) * diffracted)).as_lazy()
    scan.axes_manager.navigation_axes.set(scale=3, units="nm")
    before = scan.metadata.as_dictionary()
    image = read([scan, pair()[1]]).images[0]
    expected = 100 * bright[..., 0, 0] * (direct**2).sum()
    np.testing.assert_allclose(image.intensity, expected, rtol=0.05)
    assert image.fingerprint == fingerprint_of(scan)
    assert scan.metadata.as_dictionary() == before
