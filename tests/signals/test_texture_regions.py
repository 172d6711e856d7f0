"""Regions of equal lattice or texture in images and volumes."""

import numpy as np
import pytest
from PIL import Image
from scipy import ndimage

from hyperspy_stereo import AtomicImage, ImageQualityWarning, Micrograph
from hyperspy_stereo.signals import Tomogram

Y, X = np.indices((180, 240))
NOISE = np.random.default_rng(0).normal(size=X.shape)


def lattice(period, angle_deg):
    angles = np.radians([angle_deg, angle_deg + 90])
    return sum(np.cos(2 * np.pi / period * (X * np.cos(a) + Y * np.sin(a))) for a in angles)


def test_grains_are_found_and_their_interface_is_uncertain():
    image = np.where(X < 140, lattice(6, 0), lattice(6, 25)) * (1 + Y / 90) + NOISE + Y / 10
    regions = Micrograph(image).regions(2)
    distance = np.abs(X - 140)
    np.testing.assert_array_equal(regions[0][distance > 8], (X < 140)[distance > 8])
    assert regions.probability[distance < 2].max() < 0.85 < regions.probability[distance > 25].min()
    side = len(regions.patterns[0])
    peak = np.unravel_index(regions.patterns[0].argmax(), (side, side))
    assert sorted(np.abs(np.subtract(peak, side // 2))) == [0, round(side / 6)]


def test_without_rotation_grains_of_one_phase_are_one_region():
    grains = [lattice(6, 0), lattice(8, 10), lattice(6, 35)]
    regions = Micrograph(np.choose(X // 80, grains) + NOISE).regions(2, ignore_rotation=True)
    assert (regions.labels[:, [30, 120, 210]] == [0, 1, 0]).all()


@pytest.mark.parametrize("ignore_rotation", [False, True])
def test_coarse_and_fine_textures_are_told_apart(ignore_rotation):
    fine, coarse = (sigma * ndimage.gaussian_filter(NOISE, sigma) for sigma in (0.8, 2))
    regions = Micrograph(np.where(X < 150, fine, coarse)).regions(2, None, ignore_rotation)
    assert (regions[0] == (X < 150)).mean() > 0.93


def test_the_window_is_in_the_unit_of_the_axes_also_of_a_lazy_image():
    axes = [{"size": size, "scale": 0.02, "units": "nm"} for size in X.shape]
    image = Micrograph(np.where(X < 140, lattice(6, 0), lattice(6, 25)), axes=axes).as_lazy()
    assert image.regions(2, window=0.48).patterns.shape == (2, 24, 24)
    with pytest.raises(ValueError, match="24 nm, or 1200 px"):
        image.regions(2, window=24)


def test_fibres_of_two_directions_are_regions_of_a_volume():
    noise = np.random.default_rng(0).normal(size=(32, 40, 72))
    along_z, along_y = (ndimage.gaussian_filter(noise, s) for s in ((3, 0.7, 0.7), (0.7, 3, 0.7)))
    is_first = np.indices(noise.shape)[2] < 44
    regions = Tomogram(np.where(is_first, along_z, along_y)).regions(2)
    assert (regions[0] == is_first).mean() > 0.95
    assert regions.plot().images[0].get_array().shape == (40, 72, 3)


@pytest.mark.parametrize(
    ("data", "number", "message"),
    [
        (NOISE, 1, "from 2 to 20"),
        (NOISE, 2.5, "whole number"),
        (np.stack([NOISE] * 2), 2, "one frame"),
        (0 * NOISE, 2, "shows nothing"),
        (np.where(X == 3, np.nan, NOISE), 2, "NaN"),
        (NOISE[:8], 2, "at least 16"),
        (NOISE[:16, :16], 2, "too few"),
    ],
)
def test_bad_input_is_named(data, number, message):
    with pytest.raises(ValueError, match=message):
        Micrograph(data).regions(number)


def test_real_grains_of_iron_differ_only_in_rotation(shared_data):
    path = shared_data / "real_columns" / "iron_grain_boundary.png"
    image = AtomicImage(np.asarray(Image.open(path).convert("L")))
    labels = image.regions(2).labels
    assert (labels[:243] == labels[0, 0]).mean() > 0.98
    assert (labels[268:] != labels[0, 0]).mean() > 0.98
    with pytest.warns(ImageQualityWarning, match="Only 1 of 2 regions"):
        assert image.regions(2, ignore_rotation=True)[0].all()


def test_hot_and_dead_pixels_do_not_decide_the_regions():
    y, x = np.indices((192, 192))
    stripes = np.where(x > 96, np.cos(0.8 * x), np.cos(0.8 * y))
    image = 3000 + 20 * stripes + np.random.default_rng(0).normal(0, 8, x.shape)
    image[30:32, 50:52], image[140, 150], image[100, 20] = 65535, 40000, 0
    agreement = (Micrograph(image).regions(2).labels == (x > 96)).mean()
    assert max(agreement, 1 - agreement) > 0.9
