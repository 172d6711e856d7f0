"""Kinds of particles, classified by outline and brightness, and how they mix."""

from itertools import permutations

import numpy as np
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo import ParticleCloud, StereoPair
from hyperspy_stereo.simulation.particles import particle_views, segment_incidence


def scattered(number, side, gap, rng):
    points = np.zeros((0, 2))
    while len(points) < number:
        point = rng.uniform(gap, side - gap, 2)
        if (np.hypot(*(points - point).T) > gap).all():
            points = np.vstack([points, point])
    return np.column_stack([points, rng.uniform(-20, 20, number)])


def test_what_cannot_be_classified_is_refused():
    cloud = ParticleCloud(np.random.default_rng(0).random((40, 3)), radius=np.ones(40))
    with pytest.raises(ValueError, match="outlines"):
        cloud.classes(2)
    with pytest.raises(ValueError, match="ten particles"):
        cloud.classes(9)
    with pytest.raises(ValueError, match="brightness"):
        cloud.classes(2, by="colour")
    with pytest.raises(ValueError, match="two classes"):
        cloud.mixing(np.zeros(40, int))


@pytest.mark.long
@pytest.mark.parametrize("kinds", [("sphere", "cube"), ("rod", "cube", "triangle")])
def test_shapes_are_distinguished(kinds):
    rng = np.random.default_rng(0)
    points, kind = scattered(40, 205, 17, rng), rng.integers(len(kinds), size=40)
    made = particle_views(
        points, 4.0, segment_incidence(3.0), (512, 512), noise=0.2, shapes=np.array(kinds)[kind]
    )
    views = StereoPair.from_segments(made.images, 3.0, [45, 135, 225, 315], 0.4, "nm")
    cloud = views.detect_particles(8, method="outlines", show_progressbar=False).reconstruct()
    assert len(cloud) == 40
    own = cKDTree(cloud.points[:, :2]).query(points[:, :2])[1]
    found = cloud.classes(len(kinds))[own]
    right = max(
        np.mean(np.array(order)[found] == kind) for order in permutations(range(len(kinds)))
    )
    assert right >= 0.95
    assert "circularity" in cloud.to_dataframe()


def test_materials_are_classified_by_brightness_and_their_mixing_is_measured():
    rng = np.random.default_rng(1)
    points, radius = rng.uniform(0, 100, (200, 3)), rng.uniform(2, 4, 200)
    heavy = points[:, 0] < 50
    for classes, low, high in ((heavy, 0.0, 0.3), (rng.permutation(heavy), 0.8, 1.2)):
        intensity = radius * np.where(classes, 3.0, 1.0) * rng.normal(1, 0.1, 200)
        cloud = ParticleCloud(points, radius, intensity=intensity)
        found = cloud.classes(by="brightness")
        assert max(np.mean(found == classes), np.mean(found != classes)) > 0.99
        mixed = cloud.mixing(found)
        assert low <= mixed.ratio <= high and 0 < mixed.chance < 0.1


def test_particles_are_painted_onto_a_given_background():
    empty = np.random.default_rng(0).normal(50, 2, (64, 64))
    made = particle_views(
        [[12, 12, 0]], 3.0, [[0, 0]], (64, 64), contrast=20, shapes="rod", orientation=0,
        background=empty,
    )  # fmt: skip
    added = made.clean[0] - empty
    assert abs(added.sum() / 20 - np.pi * 7.5**2) < 6
    assert (added.max(axis=0) > 5).sum() > 2 * (added.max(axis=1) > 5).sum()
    with pytest.raises(ValueError, match="shapes are of"):
        particle_views([[1, 1, 0]], 1.0, [[0, 0]], (9, 9), shapes="star")
