"""Crests, faces, poses and lines, on exact maps of lines."""

from dataclasses import replace

import numpy as np
import pytest

from hyperspy_stereo.engines.multiview.adjustment import adjust_lines
from hyperspy_stereo.engines.multiview.cameras import project
from hyperspy_stereo.engines.multiview.polylines import Polylines, resample
from hyperspy_stereo.engines.multiview.posing.bundle import guess_poses
from hyperspy_stereo.engines.multiview.posing.placing import place_views
from hyperspy_stereo.engines.multiview.posing.resection import resect
from hyperspy_stereo.engines.multiview.slab import Slab, fit_slab
from hyperspy_stereo.engines.multiview.tracing.pruning import keep_certain
from hyperspy_stereo.engines.multiview.tracing.search import trace_lines
from hyperspy_stereo.engines.multiview.views.crests import Crests, find_crests, oriented_keys
from tests.multiview.drawn_views import (
    GROUPS,
    TILTS,
    compare,
    distort,
    draw_arcs,
    draw_lines,
    draw_view,
    rotations_of,
)

ROTATIONS = rotations_of(TILTS)
CAMERAS = distort(ROTATIONS)
ARCS = draw_arcs()
THICKNESSES_PX = [50, 130]


@pytest.fixture(scope="module")
def views():
    return [draw_view(ARCS, camera) for camera in CAMERAS]


def test_a_crossing_keeps_the_positions_and_directions_of_both_lines():
    angles = np.array([0.3, 1.7])
    centre = np.array([100.3, 90.6, 0])
    lines = [centre + np.outer([-40, 40], [np.cos(each), np.sin(each), 0]) for each in angles]
    crests = find_crests(draw_lines(lines, np.eye(2, 4), 1.3))
    nearest = crests.find_nearest(np.tile(centre[:2], (2, 1)), angles, 2.0)
    np.testing.assert_allclose(nearest.angles, angles, atol=0.05)
    normals = nearest.tangents[:, ::-1] * (-1, 1)
    assert np.abs(np.sum((nearest.positions - centre[:2]) * normals, axis=1)).max() < 0.15
    assert nearest.strengths.min() > 0.4


def test_a_sagging_wedge_is_found_despite_stray_points():
    rng = np.random.default_rng(0)
    true = Slab(np.array([[-30, 0.05, 0, 4e-5, 0, 0], [30, 0.05, 0.03, 4e-5, 0, 0]]))
    points = rng.uniform(-500, 500, (4000, 3))
    points[60:, 2] = rng.uniform(*true.depths(points[60:]))
    fitted = fit_slab(points, Slab.between(-50, 50))
    assert np.abs(fitted.depths(points) - true.depths(points)).mean() < 1.5
    np.testing.assert_allclose(fitted.scaled(3).depths(3 * points), 3 * fitted.depths(points))


def test_means_along_lines_do_not_mix_lines():
    lines = Polylines(ARCS[:3])
    np.testing.assert_allclose(lines.smooth(lines.line, 4.0), lines.line, atol=1e-12)
    assert [len(run) for run in lines.stretches(lines.line >= 0)] == lines.sizes.tolist()


@pytest.mark.slow
def test_the_adjustment_brings_lines_back_to_their_depths(views):
    lowered = [line + np.array([0, 0, 6]) for line in ARCS]
    adjusted = np.vstack(adjust_lines(lowered, views, CAMERAS, GROUPS, n_steps=4))
    true = np.vstack([resample(line, 0.5) for line in ARCS])
    assert np.median(np.linalg.norm(adjusted[:, None] - true, axis=2).min(axis=1)) < 0.7


@pytest.mark.slow
def test_known_lines_give_the_camera_of_their_view_only(views):
    lines = Polylines(ARCS)
    fit = resect(views[2], lines, ROTATIONS[2])
    assert fit.is_unique
    assert np.abs(project(fit.camera - CAMERAS[2], lines.points)).max() < 0.5
    assert not resect(draw_view(draw_arcs(seed=5), CAMERAS[2]), lines, ROTATIONS[2]).is_unique


@pytest.mark.long
@pytest.mark.parametrize(("thickness", "slope"), [(60, 0), (30, 0.25), (200, 0)])
def test_thin_inclined_and_thick_foils_are_placed_and_traced(thickness, slope):
    arcs = draw_arcs(thickness=thickness, slope=slope)
    views = [draw_view(arcs, camera) for camera in CAMERAS]
    placed = place_views(views, ROTATIONS, GROUPS, THICKNESSES_PX)
    cameras, faces, lines = trace_lines(views, placed.cameras, GROUPS, placed.faces, ROTATIONS)
    lines = keep_certain(lines, views, cameras, GROUPS, faces)
    assert min(compare(lines, cameras[0], arcs, CAMERAS[0])) > 0.9
    assert faces.thickness(np.vstack(lines)) == pytest.approx(thickness, abs=8, rel=0.1)


@pytest.mark.long
@pytest.mark.parametrize("n_views", [2, 3, 4, 6])
def test_a_view_of_another_area_is_not_placed(views, n_views):
    mixed = [draw_view(draw_arcs(seed=5), CAMERAS[0]), *views[1:n_views]]
    placed = place_views(mixed, ROTATIONS[:n_views], GROUPS[:n_views], THICKNESSES_PX)
    if n_views == 2:
        assert placed is None
    else:
        assert placed.views.tolist() == list(range(1, n_views))


@pytest.mark.slow
def test_lines_in_one_view_or_along_all_parallax_get_no_depth():
    cameras = distort(rotations_of([(0, -15), (0, 0), (0, 15)], axis=0))
    along_parallax = np.array([[-60.0, 85, -10], [60, 85, 10]])
    in_one_view = np.array([[-20.0, -90, 0], [-10, -65, 0]])
    arcs = [arc for arc in ARCS if np.abs(arc[:, 1]).max() < 60]
    views = [draw_view([*arcs, along_parallax], camera) for camera in cameras]
    views[0] = draw_view([*arcs, along_parallax, in_one_view], cameras[0])
    groups = np.arange(3)
    _, faces, lines = trace_lines(views, cameras, groups, Slab.between(-30, 30))
    lines = keep_certain(lines, views, cameras, groups, faces)
    assert np.abs(np.vstack(lines)[:, 1]).max() < 65
    assert compare(lines, cameras[0], arcs, cameras[0])[0] > 0.7


def test_the_nearest_crests_are_those_of_an_exhaustive_search():
    rng = np.random.default_rng(0)
    crests = Crests(rng.uniform(-1, 50, (200, 2)), rng.uniform(0, np.pi, 200), rng.random(200))
    positions, angles = rng.uniform(-15, 65, (500, 2)), rng.uniform(-np.pi, np.pi, 500)
    positions[0] = np.nan
    keys = oriented_keys(crests.positions, crests.angles)
    distances = np.linalg.norm(oriented_keys(positions, angles)[:, None] - keys, axis=2)
    expected = np.where(distances.min(axis=1) < 6, crests.strengths[distances.argmin(axis=1)], 0)
    np.testing.assert_array_equal(crests.find_nearest(positions, angles, 6).strengths, expected)


def test_rounding_of_the_maps_does_not_move_the_poses(views):
    rng = np.random.default_rng(0)
    factors = 1 + 1e-6 * rng.normal(size=views[0].probability.shape).astype(np.float32)
    rounded = [replace(view, probability=view.probability * factors) for view in views]
    first, second = (
        guess_poses(each, ROTATIONS, GROUPS, THICKNESSES_PX)[0] for each in (views, rounded)
    )
    np.testing.assert_allclose(first, second, atol=5e-5)
