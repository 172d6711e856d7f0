"""Particles from the refocused volume of a light field or of segments."""

import warnings

import hyperspy.api as hs
import numpy as np
import pytest

from benchmarks.particles.light_field import STEP_NM, depth_errors, drawn_scan
from hyperspy_stereo import ParticleCloud, StereoPair
from hyperspy_stereo.particles.detection import focal_stack
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.simulation.particles import particle_views, segment_incidence
from tests.particles.earlier_table import as_version_6

KNOWN = {"diameter": 3 * STEP_NM, "polarity": "dark"}


@pytest.fixture(scope="module")
def scene():
    return drawn_scan(side=64, count=16)


@pytest.fixture(scope="module")
def maps(scene):
    return scene[0].virtual_stereo("light field").detect_particles()


def test_two_views_are_not_refocused():
    pair = StereoPair(np.ones((2, 32, 32))).set_incidence([[30, 0], [-30, 0]])
    with pytest.raises(ValueError, match="at least 3 views"):
        pair.detect_particles(method="refocused")
    with pytest.raises(ValueError, match="tilted specimen"):
        pair.set_incidence([-4, 4], "tilt").detect_particles(method="refocused")


@pytest.mark.slow
def test_a_light_field_gives_particles_in_the_frame_of_the_scan(scene, maps):
    cloud, truth = maps.reconstruct(), scene[1]
    assert len(depth_errors(cloud, truth, 1.0)) == len(truth) == len(cloud)
    detection = cloud.metadata.Stereo.Detection
    assert (detection.method, detection.found_polarity) == ("refocused", "dark")
    assert detection.found_diameter == pytest.approx(3 * STEP_NM, rel=0.2)
    assert len(maps.particles) == maps.n_views * len(truth)
    assert (maps.reconstruct(depth_range=(0, 500)).points[:, 2] >= 0).all()


@pytest.mark.slow
def test_particles_at_all_depths_are_sharp_in_the_overlay(scene, maps):
    ax = maps.plot_overlay()
    image = np.asarray(ax.images[0].get_array())
    x, y = np.rint(scene[1][:, :2]).astype(int).T
    assert image.shape == (64, 64)
    assert image[y, x].max() < 0.6 * np.median(image)
    assert len(ax.collections[0].get_offsets()) == len(x)
    assert maps.plot_overlay(3).images[0].get_array().shape == maps.data.shape[1:]


@pytest.mark.long
def test_two_sigma_contain_most_depths():
    errors, n_true, n_found = [], 0, 0
    scenes = {"stacked": True}, {"texture": 0.03}, {"band": 0.6}, {"contrast": 0.3}
    for seed, settings in enumerate(scenes, 10):
        scan, truth = drawn_scan(count=20, side=64, seed=seed, **settings)
        cloud = scan.virtual_stereo("light field").detect_particles(3 * STEP_NM).reconstruct()
        errors.extend(depth_errors(cloud, truth, 1.5))
        n_true += len(truth)
        n_found += len(cloud)
    assert len(errors) > 0.95 * max(n_true, n_found)
    assert np.mean(np.abs(errors) < 2) > 0.89
    assert np.std(errors) > 0.7


@pytest.mark.slow
def test_segments_find_particles_of_two_pixels_on_a_rough_film():
    scan, truth = drawn_scan(1.0, 16, -0.6, texture=0.03, side=64)
    with warnings.catch_warnings():
        warnings.simplefilter("error", CalibrationWarning)
        cloud = scan.virtual_stereo(segments=8).detect_particles(2 * STEP_NM).reconstruct()
    assert len(depth_errors(cloud, truth, 1.0)) >= max(len(truth), len(cloud)) - 1


@pytest.mark.slow
def test_segments_in_the_wrong_order_are_blamed():
    views = drawn_scan(side=64, count=30, contrast=-0.8)[0].virtual_stereo(segments=8)
    views.set_incidence(views.incidence[[0, 3, 2, 1, 4, 7, 6, 5]])
    with pytest.warns(CalibrationWarning, match="directions"):
        views.detect_particles(**KNOWN)


@pytest.mark.long
@pytest.mark.parametrize("settings", [{}, {"texture": 0.03, "band": 0.6}])
def test_a_scan_without_particles_gives_an_empty_cloud(settings, tmp_path):
    views = drawn_scan(count=0, side=48, **settings)[0].virtual_stereo("light field")
    views.detect_particles().save(tmp_path / "maps.hspy")
    assert hs.load(tmp_path / "maps.hspy").reconstruct().points_in_scan.shape == (0, 3)


@pytest.mark.long
def test_bright_and_dark_spots_together_ask_for_the_polarity():
    bright, dark = (drawn_scan(1.5, 8, c, side=48, seed=n)[0] for n, c in enumerate((0.3, -0.4)))
    bright.data += dark.data
    with pytest.warns(ImageQualityWarning, match="both bright and dark"):
        bright.virtual_stereo("light field").detect_particles(3 * STEP_NM)


@pytest.mark.slow
def test_particles_follow_a_saved_and_cropped_map(maps, tmp_path):
    maps.save(tmp_path / "maps.hspy")
    whole = maps.reconstruct().points_in_scan
    part = hs.load(tmp_path / "maps.hspy").isig[30:, 10:].reconstruct().points_in_scan
    assert 0 < len(part) < len(whole)
    assert np.abs(part[:, None] - whole).max(axis=2).min(axis=1).max() < 1e-6


@pytest.mark.slow
@pytest.mark.parametrize("suffix", ["csv", "vtp"])
def test_points_in_scan_survive_a_file(maps, tmp_path, suffix):
    cloud = maps.reconstruct()
    again = ParticleCloud.load(cloud.save(tmp_path / f"cloud.{suffix}"))
    assert again.scan_shape == (64, 64)
    np.testing.assert_allclose(again.points_in_scan, cloud.points_in_scan, atol=1e-4)
    np.testing.assert_allclose(cloud.rescale(units="Å").points_in_scan, cloud.points_in_scan)


@pytest.mark.slow
def test_a_file_of_version_5_takes_the_frame_from_its_record(maps, tmp_path):
    cloud = maps.reconstruct()
    path = cloud.save(tmp_path / "cloud.csv")
    lines = as_version_6(path).replace("# version: 6", "# version: 5").splitlines(True)
    older = [line for line in lines if not line.startswith(("# to_scan", "# scan_shape"))]
    assert len(older) == len(lines) - 2
    path.write_text("".join(older), "utf-8")
    np.testing.assert_allclose(ParticleCloud.load(path).to_scan, cloud.to_scan)


@pytest.mark.slow
def test_a_rotated_pair_gives_points_in_scan():
    scan, truth = drawn_scan(3.0, 6, -0.4, 50_000, side=64)
    cloud = scan.virtual_stereo().detect_particles(6 * STEP_NM).reconstruct()
    assert not np.allclose(cloud.to_scan, np.eye(2, 3))
    assert len(depth_errors(cloud, truth, 3.0)) >= len(truth) - 2


def test_segments_that_match_one_by_one_are_not_refocused():
    points = np.random.default_rng(0).uniform([4, 4, -20], [35, 35, 20], (30, 3))
    incidence = segment_incidence(6.0)
    images = particle_views(points, 0.6, incidence, (96, 96), noise=0.1).images
    maps = StereoPair(images).set_incidence(incidence).detect_particles(3)
    assert maps.metadata.Stereo.Detection.method == "matched"


@pytest.mark.slow
def test_a_dead_segment_is_left_out(scene):
    views = scene[0].virtual_stereo(segments=8)
    views.data[5] = 0
    cloud = views.detect_particles(**KNOWN).reconstruct()
    assert len(depth_errors(cloud, scene[1], 1.5)) >= len(scene[1]) - 1


@pytest.mark.slow
def test_tiles_find_the_same_particles(monkeypatch):
    points = np.random.default_rng(0).uniform([3, 3, -20], [29, 29, 20], (10, 3))
    incidence = segment_incidence(6.0, 8)
    images = particle_views(points, 0.6, incidence, (80, 80), noise=0.1).images
    views = StereoPair(images).set_incidence(incidence)
    whole = views.detect_particles(3, "refocused").reconstruct()
    monkeypatch.setattr(focal_stack, "TILE_PX", 50)
    assert len(views.as_lazy().detect_particles(3, "refocused").reconstruct()) == len(whole) == 10


def suspension(count=80):
    rng = np.random.default_rng(0)
    points = rng.uniform((5, 5, 0), (95, 95, 120), (count, 3))
    return points, segment_incidence(3.0)


@pytest.mark.slow
def test_views_with_very_unequal_counts_warn():
    points, incidence = suspension()
    images = [
        particle_views(points[:count], 1.6, [direction], (256, 256), noise=0.1).images[0]
        for count, direction in zip((80, 25), incidence[::2], strict=True)
    ]
    with pytest.warns(ImageQualityWarning, match="very unequal numbers"):
        StereoPair(np.array(images)).set_incidence(incidence[::2]).detect_particles()


@pytest.mark.slow
def test_particles_that_fade_away_from_the_focus_warn():
    points, incidence = suspension()
    is_near = points[:, 2] < 60
    near, far = (
        particle_views(part, 1.6, incidence, (256, 256), noise=0.05, seed=seed).images
        for seed, part in enumerate((points[is_near], points[~is_near]))
    )
    maps = StereoPair(near + 0.5 * far).set_incidence(incidence).detect_particles()
    with pytest.warns(ImageQualityWarning, match="far from the focus"):
        maps.reconstruct()
