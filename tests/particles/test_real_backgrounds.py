"""Beads as a tilt series shows them: on an inclined film, among vesicles, slightly misaligned."""

from functools import cache

import numpy as np
import pytest
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo import CalibrationWarning, StereoPair

SIDE, TILTS = 300, np.array([-20.0, -10, 0, 10, 20])


def spheres(centres, radii):
    y, x = np.indices((SIDE, SIDE))
    distance = np.hypot(x - centres[:, :1, None], y - centres[:, 1:, None])
    return np.sqrt(np.maximum(1 - (distance / radii[:, None, None]) ** 2, 0)).sum(axis=0)


@cache
def beads():
    """Five views, and x, y, z of their 25 beads."""
    rng = np.random.default_rng(11)
    grid = np.mgrid[45:260:52, 45:260:52].reshape(2, -1).T + rng.uniform(-18, 18, (25, 2))
    depth = 0.15 * (grid[:, 1] - 150) + rng.choice([-12, 12], 25)
    radii, vesicles = rng.normal(3.6, 0.3, 25), rng.uniform(0, SIDE, (6, 2))
    views = []
    for tilt in np.radians(TILTS):

        def seen(points, z, tilt=tilt):
            x = 149.5 + (points[:, 0] - 149.5) * np.cos(tilt) - z * np.sin(tilt)
            return np.c_[x, points[:, 1]]

        gold = spheres(seen(grid, depth) + rng.normal(0, 0.2, grid.shape), radii)
        gold -= 0.4 * ndimage.gaussian_filter(gold, 2.5)  # the fringe of a defocused image
        body = np.minimum(5 * spheres(seen(vesicles, -30), np.full(6, 35.0)), 1)
        ice = 1 - 0.15 * body - 0.7 * ndimage.gaussian_gradient_magnitude(body, 1.2)
        noise = ndimage.gaussian_filter(rng.normal(0, 0.12, ice.shape), 0.7)
        views.append(ice * np.exp(-1.6 * gold) + noise)
    return np.array(views), np.c_[grid, depth]


def depth_errors(cloud, truth, offset=(0, 0)):
    distance, nearest = cKDTree(cloud.points[:, :2] + offset).query(truth[:, :2])
    found = nearest[distance < 3]
    error = cloud.points[found, 2] - truth[distance < 3, 2]
    return error - np.median(error), cloud.sigma[found, 2]


@pytest.mark.long
@pytest.mark.filterwarnings("ignore:The particles take away")
@pytest.mark.parametrize("views", [[1, 3], [1, 2, 3], [0, 1, 2, 3, 4]])
def test_texture_makes_no_beads_and_sigma_holds_the_misfit(views):
    images, truth = beads()
    series = StereoPair(images[views]).set_incidence(TILTS[views], "tilt")
    cloud = series.detect_particles().reconstruct()
    error, sigma = depth_errors(cloud, truth)
    assert len(cloud) == len(error) == 25
    assert np.mean(np.abs(error) < 2 * sigma) >= 0.85
    assert np.median(sigma) < 3 * error.std()


@pytest.mark.slow
@pytest.mark.parametrize("degrees", [0.0, 1.5])
def test_beads_register_a_pair_and_an_inclined_film_does_not_look_rotated(degrees):
    left, right = beads()[0][[3, 1]]
    right = np.roll(ndimage.rotate(right, degrees, reshape=False, mode="nearest"), (9, -14), (0, 1))
    pair = StereoPair.from_images(left, right, 20).align(tilt_axis=0)
    report = pair.metadata.Stereo.Alignment
    rotation = np.degrees(np.arctan2(report.matrix[1, 0], report.matrix[0, 0]))
    assert report.particles >= 22 and report.residual < 0.5
    assert rotation == pytest.approx(-degrees, abs=0.15)


@pytest.mark.long
@pytest.mark.filterwarnings("ignore:The particles take away")
def test_beads_register_a_shifted_series_whose_axis_holds_the_tilts():
    images, truth = beads()
    shifts = [(7, -9), (-3, 4), (0, 0), (-5, 8), (2, -6)]
    series = StereoPair([np.roll(*each, (0, 1)) for each in zip(images, shifts, strict=True)])
    axis = series.axes_manager.navigation_axes[0]
    axis.name, axis.units, axis.offset, axis.scale = "Tilt", "deg", -20, 10
    aligned = series.align()
    cloud = aligned.detect_particles().reconstruct()
    error, _ = depth_errors(cloud, truth, aligned.view_transform[:, 2])
    assert len(error) == 25 and error.std() < 1


@pytest.mark.long
@pytest.mark.filterwarnings("ignore:The particles take away")
def test_a_horizontal_tilt_axis_is_noticed():
    series = StereoPair(beads()[0][1:4].swapaxes(1, 2)).set_incidence(TILTS[1:4], "tilt")
    with pytest.warns(CalibrationWarning, match="right angle"):
        series.detect_particles().reconstruct()


def test_the_misfit_of_rough_particles_of_many_sizes_makes_no_others():
    rng = np.random.default_rng(2)
    centres = np.mgrid[40:280:70, 40:280:70].reshape(2, -1).T + rng.uniform(-9, 9, (16, 2))
    roughness = ndimage.gaussian_filter(rng.normal(0, 0.5, (SIDE, SIDE)), 1.5)
    body = spheres(centres, rng.uniform(4, 8, 16)) * (1 + roughness)
    image = body + 0.15 * ndimage.gaussian_filter(body, 6) + rng.normal(0, 0.004, body.shape)
    assert len(StereoPair(image[None]).detect_particles().particles) == 16


def test_rods_that_are_searched_as_spheres_are_warned_of():
    y, x = np.indices((SIDE, SIDE))
    rods = ndimage.gaussian_filter(
        ((x % 60 > 12) & (x % 60 < 48) & (abs(y % 50 - 25) < 4)) * 1.0, 1
    )
    image = rods + np.random.default_rng(0).normal(0, 0.2, rods.shape)
    with pytest.warns(UserWarning, match='method="outlines"'):
        StereoPair(image[None]).detect_particles(8)
