"""Particles of any shape: outlined, matched in 3D, or given as masks."""

from functools import cache

import numpy as np
import pytest
from scipy import ndimage as ndi

from hyperspy_stereo import ParticleMap, StereoPair
from hyperspy_stereo.particles.detection.masks import measure_masks
from hyperspy_stereo.particles.detection.outlines import find_missed_siblings, labelled_particles

SIDE, NUMBER, ANGLE = 400, 40, 6.0


@cache
def painted(kind, noise=0.2):
    """Four views of particles of one kind, their labels, and their positions and orientations."""
    rng, truth = np.random.default_rng(0), np.zeros((0, 4))
    while len(truth) < NUMBER:
        new = rng.uniform((30, 30, -60, 0), (SIDE - 30, SIDE - 30, 60, np.pi))
        if (np.hypot(*(truth[:, :2] - new[:2]).T) > 42).all():
            truth = np.vstack([truth, new])
    images, labels = [], []
    for direction in np.radians(ANGLE) / 8**0.5 * np.array([[1, 1], [-1, 1], [-1, -1], [1, -1]]):
        label = np.zeros((SIDE, SIDE), int)
        for number, (cx, cy, z, angle) in enumerate(truth, 1):
            box = np.s_[int(cy) - 25 : int(cy) + 25, int(cx) - 25 : int(cx) + 25]
            y, x = np.mgrid[box]
            u, v = x - cx + z * direction[0], y - cy + z * direction[1]
            a, b = u * np.cos(angle) + v * np.sin(angle), v * np.cos(angle) - u * np.sin(angle)
            inside = {
                "rod": (abs(a) < 16) & (abs(b) < 4),
                "triangle": (b > -6) & (b < 12 - 3**0.5 * abs(a)),
            }
            label[box][inside[kind]] = number
        labels.append(label)
        clean = ndi.gaussian_filter((label > 0) * 1.0, 0.8)
        images.append(clean + rng.normal(0, noise, clean.shape))
    return StereoPair.from_segments(images, ANGLE, [45, 135, 225, 315]), labels, truth


def off(cloud, truth):
    """Errors of x, y and z of the particles found, and how many true ones are among them."""
    gap = np.linalg.norm(cloud.points[:, None, :2] - truth[:, :2], axis=-1)
    own = gap.min(axis=1) < 4
    error = cloud.points[own] - truth[gap.argmin(axis=1)[own], :3]
    return error - np.median(error, axis=0), own.sum()


def test_touching_particles_are_split():
    y, x = np.mgrid[:160, :160]
    image = np.zeros((160, 160))
    for cx, cy in ((40, 40), (57, 40), (100, 100), (60, 120)):
        image[(x - cx) ** 2 + (y - cy) ** 2 < 81] = 1
    noisy = image + np.random.default_rng(0).normal(0, 0.1, image.shape)
    pair = StereoPair.from_images(noisy, noisy, 5)
    maps = pair.detect_particles(method="outlines", show_progressbar=False)
    assert len(maps.particles) == 8


@pytest.mark.long
@pytest.mark.parametrize("kind", ["rod", "triangle"])
def test_each_shape_is_one_particle(kind):
    views, _, truth = painted(kind)
    maps = views.detect_particles(method="outlines", show_progressbar=False)
    table = maps.particles
    assert table.groupby("view").size().tolist() == [NUMBER] * 4
    error, found = off(maps.reconstruct(), truth)
    assert found >= NUMBER - 1
    assert np.median(np.abs(error[:, 2])) < 2
    if kind == "rod":
        assert table.length.median() > 3 * table.width.median()
        one = table[table["view"] == 0]
        gap = np.hypot(*(one[["x", "y"]].to_numpy()[:, None] - truth[:, :2]).transpose(2, 0, 1))
        angle = np.degrees(truth[gap.argmin(axis=1), 3]) - one.orientation
        assert np.median(np.abs((angle + 90) % 180 - 90)) < 2


@pytest.mark.slow
def test_masks_become_particles_in_space(tmp_path):
    import hyperspy.api as hs

    views, labels, truth = painted("rod", noise=0.5)
    maps = ParticleMap.from_masks(labels, views)
    error, found = off(maps.reconstruct(), truth)
    assert found == NUMBER and np.median(np.abs(error[:, 2])) < 1.5
    lists = [[{"segmentation": label == n} for n in range(1, NUMBER + 1)] for label in labels]
    same = ParticleMap.from_masks(lists, views).particles
    assert sorted(same.area) == sorted(maps.particles.area)
    maps.save(tmp_path / "rods.hspy")
    again = hs.load(tmp_path / "rods.hspy").inav[1:]
    assert len(again.particles) == 3 * NUMBER and "orientation" in again.particles


def test_masks_that_do_not_fit_are_refused():
    views, labels, _ = painted("rod")
    with pytest.raises(ValueError, match="each of the 4 views"):
        ParticleMap.from_masks(labels[:2], views)
    with pytest.raises(ValueError, match="whole numbers of its shape"):
        ParticleMap.from_masks([label[:50] for label in labels], views)
    with pytest.raises(TypeError, match="must be a StereoPair"):
        ParticleMap.from_masks(labels, np.zeros((4, 9, 9)))


def test_beads_that_are_like_those_outlined_are_added_and_other_spots_are_not():
    y, x = np.mgrid[:120, :200]
    centres = [(20 + 32 * k, 30 + 12 * k) for k in range(6)]
    discs = [np.hypot(x - cx, y - cy) < 3.5 for cx, cy in centres]
    others = 0.2 * (np.hypot(x - 150, y - 20) < 3.5) + (abs(y - 105) < 3) * (x < 90)
    image = 1 - 0.5 * (np.sum(discs, axis=0) + others)
    image += np.random.default_rng(0).normal(0, 0.05, image.shape)
    labels = ndi.label(np.any(discs[:4], axis=0))[0]
    added = measure_masks(image, find_missed_siblings(image, labelled_particles(image, labels)))
    np.testing.assert_allclose(sorted(added.positions.tolist()), centres[4:], atol=0.6)
    assert not find_missed_siblings(image, labelled_particles(image, labels * (labels < 3)))
