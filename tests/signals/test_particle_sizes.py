"""Particles of two clearly different sizes in one image."""

import warnings

import hyperspy.api as hs
import numpy as np
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo import StereoPair
from hyperspy_stereo.particles import detect_particles
from hyperspy_stereo.simulation.particles import equilibrium, particle_views, segment_incidence

AZIMUTHS = [45, 135, 225, 315]
SMALL, LARGE, PIXEL, SIDE = 2.0, 6.0, 0.4, 400  # nm, nm, nm, px


def scene(small, large, seed=0):
    """Points and radii, nm, of spheres that hardly overlap in the image."""
    rng, field = np.random.default_rng(seed), SIDE * PIXEL
    radius = np.repeat([LARGE, SMALL], [large, small])
    points = np.zeros((0, 3))
    for r in radius:
        free = rng.uniform([r, r, -40], [field - r, field - r, 40], (2000, 3))
        distance = np.linalg.norm(free[:, None, :2] - points[:, :2], axis=2)
        separate = (distance > 0.9 * (r + radius[: len(points)])).all(axis=1)
        points = np.vstack([points, free[np.argmax(separate)]])
    return points, radius


def views_of(points, radius, noise=0.15):
    made = particle_views(
        points, radius, segment_incidence(3.0), (SIDE, SIDE), PIXEL, noise=noise, seed=1
    )
    return StereoPair.from_segments(made.images, 3.0, AZIMUTHS, PIXEL, "nm")


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_large_ones_may_be_no_brighter(seed):
    """Discs of even brightness, as where a detector saturates."""
    points, radius = scene(60, 8)
    y, x = np.mgrid[:SIDE, :SIDE] * PIXEL
    beyond = [r - np.hypot(x - px, y - py) for (px, py, _), r in zip(points, radius, strict=True)]
    discs = np.clip(np.max(beyond, axis=0) / PIXEL + 0.5, 0, 1)
    found = detect_particles(discs + np.random.default_rng(seed).normal(0, 0.2, discs.shape))
    distance, nearest = cKDTree(found.positions * PIXEL).query(points[:, :2])
    assert distance.max() < 0.5
    np.testing.assert_allclose(found.radius[nearest] * PIXEL, radius, rtol=0.1)
    # Two large discs overlap without adding up, and the misfit there can pass for a small one.
    assert len(found) <= len(points) + 1


@pytest.mark.slow
@pytest.mark.parametrize(("small", "large"), [(60, 1), (30, 15)])
def test_each_particle_is_one_whatever_its_size(small, large):
    points, radius = scene(small, large)
    cloud = views_of(points, radius).detect_particles().reconstruct()
    distance, which = cKDTree(points[:, :2]).query(cloud.points[:, :2])
    assert len(cloud) == len(set(which)) == small + large
    assert distance.max() < 0.5
    np.testing.assert_allclose(cloud.radius, radius[which], rtol=0.15)
    depth = cloud.points[:, 2] - points[which, 2]
    assert np.abs(depth - np.median(depth)).max() < 5 * cloud.sigma[:, 2].max()


@pytest.mark.slow
@pytest.mark.parametrize("diameter", [2 * SMALL, 2 * LARGE])
def test_either_size_may_be_given(diameter):
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        maps = views_of(*scene(60, 8)).inav[:2].detect_particles(diameter=diameter)
    assert (maps.particles.groupby("view").size() == 68).all()


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::FutureWarning")
def test_both_sizes_follow_slices_and_files(tmp_path):
    maps = views_of(*scene(40, 4)).detect_particles()
    assert (maps.particles.groupby("view").radius.max() * PIXEL > 0.9 * LARGE).all()
    maps.save(tmp_path / "maps.hspy")
    again = hs.load(tmp_path / "maps.hspy")
    assert again.particles.equals(maps.particles)
    for each in (again, maps.inav[1:]):
        assert (each.reconstruct().radius > 0.9 * LARGE).sum() == 4


@pytest.mark.slow
@pytest.mark.parametrize("noise", [0.0, 0.15])
def test_clusters_of_small_particles_are_not_large_ones(noise):
    field = SIDE * PIXEL
    count = round(0.4 * field**2 / (np.pi * SMALL**2))
    crowd = equilibrium(np.full(count, SMALL), (field, field), 100.0, sweeps=20, seed=1)
    maps = views_of(crowd, SMALL, noise).inav[:1].detect_particles()
    assert maps.particles.radius.max() * PIXEL < 2 * SMALL
    assert np.isnan(maps.metadata.Stereo.Detection.larger).all()
