"""A micrograph and its mask, as other programs save them, give the density of clean ones."""

import hyperspy.api as hs
import numpy as np
import pytest
import tifffile
from PIL import Image
from scipy import ndimage

from hyperspy_stereo import DislocationMap, Micrograph, load
from hyperspy_stereo.lines.detection.area.valid_area import find_excluded_area

Y, X = np.mgrid[:160, :160]
DISTANCE = np.min([np.abs(X - x - 9 * np.sin(Y / 17 + x)) for x in (30, 75, 125)], axis=0)
MASK = DISTANCE < 1.5
GREY = np.random.default_rng(0).normal(170 - 80 * np.exp(-(DISTANCE**2) / 6), 4).astype(np.uint8)


def measure(image):
    return image.detect_dislocations().measure("150 nm")


def open_micrograph(path):
    return hs.load(path, signal_type="Micrograph")


def save_as_fiji(path, grey, width, height=None, unit="nm"):
    resolution = 1 / width, 1 / (height or width)
    tifffile.imwrite(path, grey, imagej=True, resolution=resolution, metadata={"unit": unit})
    return path


@pytest.fixture(scope="module")
def clean():
    return measure(Micrograph(GREY, pixel_size="2.5 nm"))


def test_a_file_in_micrometres_needs_the_unit_of_the_thickness(tmp_path, clean):
    image = open_micrograph(save_as_fiji(tmp_path / "a.tif", GREY, 0.0025, unit="micron"))
    maps = image.detect_dislocations()
    assert maps.measure("150 nm").density == pytest.approx(clean.density)
    with pytest.raises(ValueError, match='such as "150 nm"'):
        maps.measure(150)


@pytest.mark.parametrize("pixel_size", ["5 µm", "0.0025 nm"])
def test_a_pixel_that_shows_no_dislocation_is_refused(pixel_size):
    with pytest.raises(ValueError, match="With a pixel size of"):
        DislocationMap.from_masks(MASK, Micrograph(GREY, pixel_size=pixel_size)).measure()


@pytest.mark.parametrize(
    ("options", "size_nm"),
    [
        ({"resolution": (4e6, 4e6), "resolutionunit": "CENTIMETER", "metadata": None}, 2.5),
        ({"ome": True, "metadata": {"PhysicalSizeX": 0.0025, "PhysicalSizeY": 0.0025}}, 2.5),
        ({"resolution": (600, 600), "resolutionunit": "INCH", "metadata": None}, None),
    ],
)
def test_standard_tags_give_the_scale_unless_it_is_a_printers(tmp_path, options, size_nm):
    tifffile.imwrite(tmp_path / "a.tif", GREY, **options)
    axis = open_micrograph(tmp_path / "a.tif").axes_manager.signal_axes[1]
    if size_nm is None:
        assert axis.scale == 1
    else:
        assert axis.scale_as_quantity.m_as("nm") == pytest.approx(size_nm)


def test_a_palette_is_applied_once_by_either_loader(tmp_path, clean):
    numbers = np.random.default_rng(1).permutation(256)
    palette = np.zeros((3, 256), np.uint16)
    palette[:, numbers] = 257 * np.arange(256)
    path = tmp_path / "a.tif"
    tifffile.imwrite(path, numbers[GREY].astype(np.uint8), photometric="palette", colormap=palette)
    for image in (open_micrograph(path), load(path)):
        result = measure(Micrograph(image, pixel_size="2.5 nm"))
        assert result.density == pytest.approx(clean.density)


def test_a_picture_with_alpha_keeps_the_signal_type(tmp_path):
    Image.fromarray(GREY).convert("LA").save(tmp_path / "a.png")
    assert isinstance(load(tmp_path / "a.png", signal_type="Micrograph"), Micrograph)


@pytest.mark.parametrize("is_lazy", [False, True])
def test_oblong_pixels_are_made_square_and_take_no_typed_size(tmp_path, clean, is_lazy):
    image = open_micrograph(save_as_fiji(tmp_path / "a.tif", GREY[::2], 2.5, 5.0))
    image = image.as_lazy() if is_lazy else image
    assert measure(image).density == pytest.approx(clean.density, rel=0.05)
    with pytest.raises(ValueError, match="not square"):
        image.detect_dislocations(pixel_size="2.5 nm")


def test_zeros_of_an_unsigned_image_are_excluded_as_in_floats():
    cleared = GREY * (X > 50)
    excluded = find_excluded_area(cleared, drawings=False)
    assert np.array_equal(excluded, find_excluded_area(cleared.astype(float), drawings=False))
    assert excluded[:, :45].all() and not excluded[:, 60:].any()


def test_each_file_of_a_list_keeps_its_pixel_size(tmp_path):
    for name, size in (("a1", 2.5), ("a2", 5.0), ("b1", 2.5), ("b2", 2.5)):
        save_as_fiji(tmp_path / f"{name}.tif", GREY, size)
    assert [image.axes_manager[-1].scale for image in load(tmp_path / "a*.tif")] == [2.5, 5.0]
    assert load(tmp_path / "b*.tif").data.shape == (2, *GREY.shape)


@pytest.mark.parametrize(
    "mask",
    [~MASK, np.where(MASK, 0, 255), 7 * MASK, ndimage.label(MASK)[0], np.dstack([255 * MASK] * 3)],
    ids=["inverted", "black on white", "seven", "numbered", "RGB"],
)
def test_a_mask_is_read_in_any_form(mask):
    assert np.array_equal(DislocationMap.from_masks(mask, Micrograph(GREY)).mask()[0], MASK)


def test_an_image_is_no_mask():
    with pytest.raises(ValueError, match="Choose a threshold"):
        DislocationMap.from_masks(GREY, Micrograph(GREY))


def test_lines_of_a_mask_count_only_in_the_valid_area():
    image = Micrograph(np.where(Y < 100, GREY, np.nan))
    result = DislocationMap.from_masks(MASK, image).measure()
    assert np.vstack(result.lines)[:, 1].max() < 100
