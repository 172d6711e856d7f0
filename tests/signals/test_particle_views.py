"""Particles in views that are rotated or in the wrong order, and in a limited range of depth."""

import warnings

import numpy as np
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo import Diffraction4DStereo, ParticleCloud, StereoPair
from hyperspy_stereo.simulation.particles import (
    equilibrium,
    particle_stack,
    particle_views,
    segment_incidence,
)

RADIUS, STEP = 2.4, 0.4  # nm
AZIMUTHS = [45, 135, 225, 315]


def test_depths_far_from_the_slab_are_ambiguous():
    """With two views and a wide range of depth, particles on one row can be swapped."""
    points, thickness = equilibrium(np.full(60, RADIUS), (110, 110), 40, seed=1), 40
    left, right = particle_views(
        points, RADIUS, [[60, 0], [-60, 0]], (275, 275), STEP, noise=0.1
    ).images
    angle = np.degrees(0.12)
    views = StereoPair.from_images(left, right, angle, "tiltless", pixel_size=STEP, units="nm")
    maps = views.detect_particles()
    assert np.ptp(maps.reconstruct().points[:, 2]) < 1.2 * thickness
    cloud = maps.reconstruct(depth_range=(-300, 300))
    far = np.abs(cloud.points[:, 2] - np.median(cloud.points[:, 2])) > 1.5 * thickness
    assert far.any() and cloud.ambiguous[far].all()
    assert cloud.ambiguous[~far].mean() < 0.3


@pytest.mark.slow
def test_the_corners_of_rotated_views_hold_no_particles(tmp_path):
    points = equilibrium(np.full(28, RADIUS), (51.2, 51.2), 40, seed=1)
    stack = particle_stack(points, RADIUS, (128, 128), 30.0, pixel_size=STEP, dose=20000, seed=2)
    signal = Diffraction4DStereo(stack)
    for axis in signal.axes_manager.navigation_axes:
        axis.scale, axis.units = STEP, "nm"
    signal.calibrate_disc(30.0)
    upright, rotated = (
        signal.virtual_stereo(direction=angle, rotation=0.0).detect_particles().reconstruct()
        for angle in (0, 30)
    )
    assert rotated.image_shape[0] > 150  # the canvas holds corners
    assert abs(len(rotated) - len(upright)) <= 2
    assert abs(len(rotated) - len(points)) <= 3
    left, right, top, bottom = rotated.window
    assert 0.65 * 128 < right - left < 0.8 * 128  # a square of 1 / (cos 30 + sin 30)
    assert 0.65 * 128 < bottom - top < 0.8 * 128
    (x0, x1), (y0, y1) = rotated.field
    assert left * STEP < x0 < x1 < right * STEP and top * STEP < y0 < y1 < bottom * STEP
    true = len(points) / (51.2**2 * 40) * 1e27
    assert rotated.concentration == pytest.approx(true, rel=0.6)
    again = ParticleCloud.load(rotated.save(tmp_path / "cloud.csv"))
    np.testing.assert_array_equal(again.field, rotated.field)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tilts", "thickness"),
    [
        (np.arange(60, -61, -15), 100),
        ([50, 35, 30, 10, -5], 40),
        ([25, -25], 60),
    ],
    ids=["wide and thick", "uneven", "a pair"],
)
def test_tilted_views_show_the_whole_depth(tilts, thickness):
    # In the middle, so that they stay in the picture.
    points = equilibrium(np.full(36, RADIUS), (64, 90), thickness, seed=3)
    points += (18, 5, 0)
    incidence = np.column_stack([np.radians(tilts) * 1000, np.zeros(len(tilts))])
    images = particle_views(
        points, RADIUS, incidence, (250, 250), STEP, noise=0.3, geometry="tilt"
    ).images
    views = StereoPair(images).set_incidence(incidence, "tilt")
    for axis in views.axes_manager.signal_axes:
        axis.scale, axis.units = STEP, "nm"
    cloud = views.detect_particles().reconstruct()
    assert len(cloud) == len(points)
    nearest, _ = cKDTree(cloud.points).query(points)
    assert nearest.max() < 1.5
    assert cloud.thickness == pytest.approx(np.sqrt(12 * points[:, 2].var(ddof=1)), rel=0.03)


@pytest.fixture(scope="module")
def segments():
    points = equilibrium(np.full(90, RADIUS), (110, 110), 60, seed=1)
    return particle_views(points, RADIUS, segment_incidence(20.0), (275, 275), noise=0.1).images


def maps_of(images, azimuths=AZIMUTHS, **options):
    views = StereoPair.from_segments(images, 20.0, azimuths, pixel_size=STEP, units="nm")
    return views.detect_particles(**options)


@pytest.fixture(scope="module")
def maps(segments):
    return maps_of(segments)


@pytest.fixture(scope="module")
def cloud(maps):
    return maps.reconstruct()


@pytest.mark.parametrize(
    "order", [[0, 3, 2, 1], [1, 2, 3, 0], [0, 1, 3, 2]], ids=["reversed", "rotated", "two swapped"]
)
def test_wrong_directions_of_segments_are_noticed(maps, order):
    with pytest.warns(UserWarning, match="do not fit the directions of the views"):
        maps.deepcopy().set_incidence(maps.incidence[order]).reconstruct()


def test_right_directions_give_no_warning_whatever_depth_is_wanted(maps):
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        whole, part = maps.reconstruct(), maps.reconstruct(depth_range=(-8, 5))
    assert 80 <= len(whole) <= 92
    expected = np.sum((whole.points[:, 2] > -8) & (whole.points[:, 2] < 5))
    assert part.points[:, 2].min() >= -8 and part.points[:, 2].max() <= 5
    assert 0.5 * expected <= len(part) <= 1.5 * expected


@pytest.mark.slow
def test_a_view_that_shows_nothing_does_not_veto_the_others(segments):
    whole = maps_of(segments[1:], AZIMUTHS[1:]).reconstruct()
    for noise in (0.0, 0.1):
        images = segments.copy()
        images[0] = noise * np.random.default_rng(0).normal(size=images[0].shape)
        with pytest.warns(UserWarning, match="found in view 0, where the others"):
            assert len(maps_of(images).reconstruct()) == len(whole) > 75


def test_a_view_may_show_dark_what_others_show_bright(segments, cloud):
    signs = np.array([1, 1, -1, 1])[:, None, None]
    np.testing.assert_allclose(maps_of(signs * segments).reconstruct().points, cloud.points)


@pytest.mark.slow
@pytest.mark.parametrize("unit", [2.0**-60, 2.0**50])
def test_the_unit_of_the_images_does_not_matter(segments, cloud, unit):
    other = maps_of(np.float32(unit) * segments).reconstruct()
    np.testing.assert_allclose(other.points, cloud.points)
    np.testing.assert_allclose(other.intensity, unit * cloud.intensity)


@pytest.mark.parametrize("frame", [3, 12])
def test_a_black_frame_is_not_part_of_the_image(segments, maps, frame):
    inner = segments[:2, frame:-frame, frame:-frame] + 3
    framed = np.pad(inner, ((0, 0), (frame, frame), (frame, frame)))
    assert len(maps_of(framed, AZIMUTHS[:2]).particles) > 0.8 * len(maps.inav[:2].particles)


@pytest.mark.parametrize("diameter", [12, 2.0])
def test_a_diameter_in_another_unit_is_noticed(segments, diameter):
    with pytest.warns(UserWarning, match=r"are 4\.\d+ nm across, not"):
        maps_of(segments[:2], AZIMUTHS[:2], diameter=diameter)
