"""Faults of recorded tilt series are mended or named, and clean series pass without a word."""

from functools import cache

import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo import AlignmentWarning, ImageQualityWarning, StereoPair

pytestmark = pytest.mark.filterwarnings(
    "error::hyperspy_stereo.runtime.warning_classes.RecordedWarning"
)

SIDE, TILTS = 72, np.arange(-60, 61, 5.0)
BEADS = np.random.default_rng(3).uniform((18, 6, -10), (54, 66, 10), (16, 3))


@cache
def recorded(polarity="dark", variance=3.0):
    x, y, z = BEADS.T
    pixel, middle = np.arange(SIDE)[:, None], (SIDE - 1) / 2
    rows = np.exp(-((pixel - y) ** 2) / (2 * variance))
    sums = []
    for tilt in np.radians(TILTS):
        projected = middle + (x - middle) * np.cos(tilt) - z * np.sin(tilt)
        sums.append(rows @ np.exp(-((pixel - projected) ** 2) / (2 * variance)).T)
    mean = np.exp(-0.6 * np.array(sums)) if polarity == "dark" else 0.5 + np.array(sums)
    return np.random.default_rng(0).poisson(4000 * mean).astype(np.float32)


def series_of(images):
    return StereoPair(images).set_incidence(TILTS, "tilt")


def tomogram_of(images):
    return series_of(images).tomogram(thickness=28)


def likeness(tomogram, polarity="dark", columns=slice(None)):
    clean = tomogram_of(recorded(polarity)).data[..., columns]
    return np.corrcoef(tomogram.data.ravel(), clean.ravel())[0, 1]


@pytest.mark.parametrize("variance", [3.0, 0.6])
@pytest.mark.parametrize("polarity", ["dark", "bright"])
def test_a_clean_series_is_left_as_it_is(polarity, variance):
    record = tomogram_of(recorded(polarity, variance)).metadata.Stereo.Tomogram
    assert (record.polarity, record.replaced_pixels, record.blank_fraction) == (polarity, 0, 0)
    assert not record.has_item("left_out")


@pytest.mark.parametrize(
    ("polarity", "fill"), [("dark", 0), ("dark", np.nan), ("dark", 65535), ("bright", 0)]
)
def test_blank_borders_are_no_objects(polarity, fill):
    images = recorded(polarity).copy()
    widths = np.random.default_rng(1).integers(1, 5, (len(TILTS), 2))
    for image, (bottom, left) in zip(images, widths, strict=True):
        image[-bottom:] = image[:, :left] = fill
    with pytest.warns(ImageQualityWarning, match="Blank borders of 25 views"):
        tomogram = tomogram_of(images)
    assert likeness(tomogram, polarity) > 0.93


@pytest.mark.parametrize(
    ("polarity", "views", "columns", "counts"),
    [
        ("dark", [12], slice(None), 0.8),
        ("dark", [0, 1, 2], slice(None), 0),
        ("dark", [24], slice(30), 40),
        ("bright", [7], slice(None), 2),
    ],
)
def test_blocked_views_are_named_and_left_out(polarity, views, columns, counts):
    images = recorded(polarity).copy()
    blocked = images[views, :, columns]
    images[views, :, columns] = np.random.default_rng(1).poisson(counts, blocked.shape)
    with pytest.warns(ImageQualityWarning, match=f"blocked: views? {views[0]}"):
        tomogram = tomogram_of(images)
    assert tomogram.metadata.Stereo.Tomogram.left_out.tolist() == views
    assert likeness(tomogram, polarity) > 0.93


@pytest.mark.parametrize("polarity", ["dark", "bright"])
def test_hits_and_hot_pixels_are_replaced(polarity):
    images = recorded(polarity).copy()
    images[11:14, 40, 8] = images[12, 20:22, 60:62] = images[:, 50, 64] = 3e5
    with pytest.warns(ImageQualityWarning, match="X-ray hits or hot pixels, 32 px"):
        tomogram = tomogram_of(images)
    assert likeness(tomogram, polarity) > 0.999


@pytest.mark.parametrize("columns", [slice(54), slice(16, None), slice(60, 4, -1)])
def test_a_crop_leaves_the_tilt_axis_where_it_was(columns):
    cropped = series_of(recorded()).isig[columns, :]
    tomogram = cropped.tomogram(thickness=28)
    assert likeness(tomogram, columns=columns) > 0.97
    assert cropped.place_tomogram(tomogram.data).data.shape == tomogram.data.shape


def test_views_that_fit_no_volume_are_told():
    shifts = np.random.default_rng(1).normal(0, 3, (len(TILTS), 2))
    shaken = [
        ndimage.shift(image, shift, mode="mirror")
        for image, shift in zip(recorded(), shifts, strict=True)
    ]
    as_recorded = recorded()[np.argsort(np.abs(TILTS), kind="stable")]
    for images in (np.array(shaken), as_recorded):
        with pytest.warns(AlignmentWarning, match="do not fit one volume"):
            tomogram_of(images)


@pytest.mark.parametrize("angle", [90, 20])
def test_another_tilt_axis_is_told(angle):
    rotated = ndimage.rotate(recorded(), angle, (1, 2), reshape=False, mode="mirror")
    with pytest.warns(AlignmentWarning, match=f"tilt axis {angle} degrees"):
        tomogram_of(rotated)


def test_one_displaced_view_is_left_out():
    images = recorded().copy()
    images[5] = np.roll(images[5], (4, 5), (0, 1))
    with pytest.warns(AlignmentWarning, match="others show: view 5"):
        assert likeness(tomogram_of(images)) > 0.98


def test_a_series_without_content_is_refused():
    with pytest.raises(ValueError, match="shows nothing"):
        tomogram_of(np.full_like(recorded(), 7))
    images = recorded().copy()
    images[3, 30, 30] = np.nan
    with pytest.raises(ValueError, match="NaN"):
        tomogram_of(images)


def test_a_real_series_passes_without_a_word(shared_data):
    gold = np.load(shared_data / "real_particles" / "gold_cluster_tilts.npz")
    tomogram = StereoPair(gold["images"]).set_incidence(gold["tilts"], "tilt").tomogram()
    assert not tomogram.metadata.Stereo.Tomogram.has_item("left_out")
