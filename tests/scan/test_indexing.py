"""The indexing of mean patterns, without a signal."""

import numpy as np
import pytest
from matplotlib.image import imread
from scipy import ndimage
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal import FoilOrientation, crystal
from hyperspy_stereo.crystal.reflectors import reflectors_of
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.scan.bands.in_pattern import find_bands
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.scan.indexing.hints import Hints, band_reflection, nearest_zone_axis
from hyperspy_stereo.scan.indexing.pattern import Background, Pattern
from hyperspy_stereo.scan.indexing.solution import search_orientations

FOIL = FoilOrientation("Ni", (6, 6, -13), (1, -1, 0), azimuth=40)


@pytest.mark.parametrize(
    ("hints", "is_admitted"),
    [
        (Hints(), True),
        (Hints((0, -2, -2), (2, 1, 1)), True),
        (Hints(g=(2, 0, 0)), False),
        (Hints(zone_axis=(1, 1, 0)), False),
    ],
)
def test_hints_stand_for_all_their_equivalents(hints, is_admitted):
    assert hints.admit(FOIL.crystal, FOIL.matrix, max_angle=0.05) == is_admitted


def test_the_band_and_the_zone_are_named_as_an_operator_would():
    g = band_reflection(reflectors_of(FOIL.crystal, 200.0), FOIL.matrix, (2, 2, 0), 130.0)
    zone_axis, degrees = nearest_zone_axis(FOIL.crystal, FOIL.matrix, g)
    assert np.abs(g).tolist() == [2, 2, 0] and zone_axis.tolist() == [1, 1, -2]
    assert degrees == pytest.approx(2.1, abs=0.1)


def test_the_background_takes_shading_and_leaves_a_line_across_the_band():
    y, x = np.indices((48, 48)) - 23.5
    disc = Disc((23.5, 23.5), 16.0, 1.0)
    bare = np.clip(16.5 - np.hypot(x, y), 0.01, 1)
    pattern = Pattern.of_mean(bare, np.zeros(bare.shape, bool), disc, None, 50.0)
    background = Background.of(pattern, azimuth=0.0, centre=0.0)
    x, inside = pattern.positions[:, 0], pattern.radii < 14
    shading, line = 0.002 * x * pattern.aperture(pattern.radii), np.exp(-((x - 5) ** 2)) * inside

    def kept_fraction(values):
        return np.linalg.norm(background.whiten(values)) / np.linalg.norm(values / pattern.noise)

    assert kept_fraction(shading) < 0.1 and kept_fraction(line) > 0.6


@pytest.mark.slow
@pytest.mark.parametrize("radius", [80, 100, 120])
def test_a_measured_kikuchi_pattern_of_iron_is_indexed(shared_data, radius):
    image = imread(shared_data / "real_patterns" / "iron_kikuchi.png").astype(float)
    image = image.reshape(*image.shape[:2], -1)[..., 0]
    y, x = np.indices(image.shape)
    beam_stop = (x > 315) & (np.abs(y - 229 - 0.015 * (x - 350)) < np.where(x < 370, 20, 10))
    diffuse = ndimage.gaussian_filter(ndimage.median_filter(image, 21), 4)
    spots = ndimage.binary_dilation(ndimage.gaussian_filter(image, 1.5) > 1.5 * diffuse, None, 4)
    lines = np.clip(image, 0.7 * diffuse, 1.3 * diffuse)

    # A parallel beam has no disc: the radius only says how much of the pattern is used.
    reflectors = reflectors_of(crystal("Fe"), 200.0)
    angle = 1e3 * radius * reflectors.wavelength / 3.95
    pattern = Pattern.of_mean(lines, beam_stop | spots, Disc((350, 227), radius, 1), None, angle)
    bands = find_bands(pattern.image, pattern.disc, ~pattern.used)
    best = search_orientations(pattern, reflectors, bands, Hints())[0]

    euler = Rotation.from_euler("ZXZ", (-106.766, 39.885, -99.253), degrees=True)
    published = np.diag([-1, 1, -1]) @ euler.as_matrix()
    assert nearest_setting(reflectors.crystal, best.matrix, published)[1] < 2
