"""Micrographs as programs export them: channels, palettes, strips, margins, and nothing at all."""

import numpy as np
import pytest
import tifffile
from matplotlib import colormaps
from PIL import Image, ImageDraw
from scipy import ndimage

import hyperspy_stereo
from hyperspy_stereo import DislocationMap, ImageQualityWarning, Micrograph, StereoPair

Y, X = np.indices((160, 160))
DISCS = np.hypot(X % 53 - 26, Y % 53 - 26) < 9
GREY = np.random.default_rng(0).normal(170 - 80 * DISCS, 7).astype("u1")


@pytest.mark.parametrize("channels", [3, 4])
def test_equal_channels_are_one_grey_image(channels):
    picture = np.dstack([GREY, GREY, GREY, np.full_like(GREY, 255)])[..., :channels]
    np.testing.assert_array_equal(Micrograph(picture).data, GREY)
    assert Micrograph(np.stack([picture] * 2)).data.shape == (2, *GREY.shape)
    np.testing.assert_array_equal(StereoPair.from_images(picture, picture[::-1], 6).data[0], GREY)


def test_true_colours_are_refused():
    picture = np.dstack([GREY, GREY, 255 - GREY])
    with pytest.raises(ValueError, match="colour image, and its channels differ"):
        Micrograph(picture)
    with pytest.raises(ValueError, match="colour image"):
        Micrograph(StereoPair(picture)).detect_particles()


@pytest.mark.parametrize("lazy", [False, True])
def test_indexed_tiff_has_the_greys_of_its_palette_and_keeps_its_pixel_size(tmp_path, lazy):
    order = np.random.default_rng(0).permutation(256)
    palette = np.tile(257 * np.argsort(order), (3, 1)).astype("u2")
    scale = {"imagej": True, "resolution": (0.5, 0.5), "metadata": {"unit": "nm"}}
    tifffile.imwrite(tmp_path / "a.tif", order[GREY].astype("u1"), colormap=palette, **scale)
    image = hyperspy_stereo.load(tmp_path / "a.tif", lazy=lazy)
    np.testing.assert_array_equal(np.asarray(image.data), GREY)
    assert image.axes_manager[0].scale == 2


def test_values_shown_in_false_colours_stay(tmp_path):
    palette = (65535 * colormaps["jet"](np.arange(256))[:, :3].T).astype("u2")
    tifffile.imwrite(tmp_path / "a.tif", GREY, colormap=palette)
    np.testing.assert_array_equal(hyperspy_stereo.load(tmp_path / "a.tif").data, GREY)


@pytest.mark.parametrize("is_above", [False, True])
def test_a_strip_does_not_drown_a_picture_of_few_grey_levels(is_above):
    strip = Image.new("L", (160, 28))
    ImageDraw.Draw(strip).text((4, 6), "200 kV  x 80k", fill=255)
    ImageDraw.Draw(strip).rectangle((100, 12, 150, 15), fill=255)
    parts = [2 * GREY.astype("u2") + 900, 257 * np.asarray(strip, "u2")]
    with pytest.warns(ImageQualityWarning, match="data strip"):
        maps = Micrograph(np.vstack(parts[::-1] if is_above else parts)).detect_particles()
    assert len(maps.measure()) == 9


@pytest.mark.slow
@pytest.mark.parametrize("fill", [0, 128, 255])
def test_blank_corners_are_no_area_of_the_specimen(fill):
    rotated = ndimage.rotate(GREY, 25, order=1, cval=fill)
    maps = Micrograph(rotated).detect_dislocations("ridge")
    without_rim = (len(GREY) - 2 * 3) ** 2  # no line is counted within 3 px of a margin
    assert maps.measure().area == pytest.approx(without_rim, rel=0.02)


def test_blank_margins_are_no_volume_of_a_pair():
    masks = np.stack([np.abs(X - 60 - slope * Y) < 2 for slope in (0.1, 0.15)])
    images = np.random.default_rng(0).normal(170 - 80 * masks, 7)
    margin = ((0, 0), (0, 0), (0, 40))
    pair = StereoPair.from_images(*np.pad(images, margin), 8)
    lines = DislocationMap.from_masks(np.pad(masks, margin), pair).reconstruct(refine=None)
    assert lines.foil_fraction == pytest.approx(0.79, abs=0.002)  # without its rim of 2 px


@pytest.mark.parametrize("step", ["detect_particles", "detect_dislocations"])
def test_an_image_of_one_value_is_named(step):
    with pytest.warns(ImageQualityWarning, match="value 7 in every pixel"):
        getattr(Micrograph(np.full((64, 64), 7.0)), step)()
