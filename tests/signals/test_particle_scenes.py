"""Particles next to films, among hot pixels and in smoothed images; directions that do not fit."""

import warnings

import numpy as np
import pytest
from scipy.ndimage import gaussian_filter

from hyperspy_stereo import StereoPair
from hyperspy_stereo.simulation.particles import equilibrium, particle_views, segment_incidence

AZIMUTHS = [45, 135, 225, 315]
COUNT, SIDE, RADIUS, PIXEL = 70, 320, 2.4, 0.4  # -, px, nm, nm


def made(seed=1, incidence=None, geometry="tiltless", noise=0.15):
    field = (SIDE * PIXEL,) * 2
    points = equilibrium(np.full(COUNT, RADIUS), field, 100.0, sweeps=20, seed=seed)
    where = segment_incidence(3.0) if incidence is None else incidence
    return particle_views(
        points, RADIUS, where, (SIDE, SIDE), PIXEL, noise=noise, seed=seed, geometry=geometry
    ).images


def cloud_of(images, azimuths=AZIMUTHS, **options):
    views = StereoPair.from_segments(images, 3.0, azimuths, pixel_size=PIXEL, units="nm")
    return views.detect_particles(**options).reconstruct()


@pytest.fixture(scope="module")
def images():
    return made()


def test_shifted_tilted_images_are_sent_to_align():
    left, right = made(incidence=[[-87, 0], [87, 0]], geometry="tilt")
    views = StereoPair.from_images(
        left, np.roll(right, 6, axis=0), 10, pixel_size=PIXEL, units="nm"
    )
    with pytest.warns(UserWarning, match=r"align\(\)"):
        views.detect_particles().reconstruct()


@pytest.mark.slow
@pytest.mark.parametrize(("radius", "sharp"), [(60, 0.7), (300, 3.0)])
def test_the_edge_of_a_film_is_not_a_wall_of_particles(images, radius, sharp):
    y, x = np.mgrid[:SIDE, :SIDE]
    beyond = radius - np.hypot(x - 130 + radius, y - 150)
    film = 2 / (1 + np.exp(-beyond / sharp))
    assert abs(len(cloud_of(images + film, diameter=4.8)) - COUNT) <= 4
    noise = np.random.default_rng(0).normal(0, 0.15, images.shape)
    views = StereoPair.from_segments(noise + film, 3.0, AZIMUTHS, pixel_size=PIXEL, units="nm")
    assert len(views.detect_particles(diameter=4.8).particles) <= 10 * len(images)


@pytest.mark.slow
def test_smoothed_images_do_not_hide_the_size(images):
    assert abs(len(cloud_of(gaussian_filter(images, (0, 0.8, 0.8)))) - COUNT) <= 3


@pytest.mark.slow
def test_hot_pixels_do_not_set_the_size(images):
    hot, rng = images.copy(), np.random.default_rng(1)
    for image in hot:
        image[tuple(rng.integers(0, SIDE, (2, COUNT // 2)))] = 40
    # Some hot pixels lie in particles, which then look like two.
    assert abs(len(cloud_of(hot)) - COUNT) <= 7


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_azimuths_the_other_way_round_are_noticed_in_thin_specimens(seed):
    backwards = made(seed), 3.0, [45, 315, 225, 135], PIXEL, "nm"
    with pytest.warns(UserWarning) as said:
        StereoPair.from_segments(*backwards).detect_particles()
    assert "the order of the segments" in str(said[0].message)
    views = StereoPair.from_segments(*backwards, check_geometry=False)
    with pytest.warns(UserWarning, match="do not fit the directions"):
        cloud = views.detect_particles().reconstruct()
    # The correction is smaller than the directions themselves.
    given = np.linalg.norm(segment_incidence(3.0))
    assert np.linalg.norm(cloud.info["view_slopes_mrad"]) < given


@pytest.mark.slow
def test_dark_particles_whose_light_multiplies_are_sent_to_the_logarithm(images):
    dark = 300 * np.exp(-1.5 * images)
    with pytest.warns(UserWarning, match=r"np\.log\(images \+ 1\)"):
        cloud_of(dark)
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        assert abs(len(cloud_of(-np.log(dark + 1))) - COUNT) <= 2


@pytest.mark.slow
def test_spurious_circles_give_no_warning_about_directions(images):
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        assert abs(len(cloud_of(images, method="hough")) - COUNT) <= 3
