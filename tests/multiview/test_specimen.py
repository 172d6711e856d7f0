"""Loops, sheets and look-alikes, from exact features of drawn views."""

from dataclasses import replace

import numpy as np
import pytest
from scipy.linalg import sqrtm
from skimage.draw import polygon2mask

from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.engines.multiview.cameras import project
from hyperspy_stereo.engines.multiview.polylines import normalise, resample
from hyperspy_stereo.engines.multiview.posing.placing import Placement
from hyperspy_stereo.engines.multiview.reconstruction import describe_geometry
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.specimen.habits import Habits
from hyperspy_stereo.engines.multiview.specimen.ring_evidence import Cues, rate_rings
from hyperspy_stereo.engines.multiview.specimen.rings import Ring, fit_rings
from hyperspy_stereo.engines.multiview.specimen.sheets import find_sheets
from hyperspy_stereo.engines.multiview.specimen.sorting import Suspicion, sort_lines
from hyperspy_stereo.engines.multiview.specimen.survey import (
    drop_meshes,
    find_seams,
    list_fault_normals,
)
from hyperspy_stereo.lines.detection.features import Ellipses, decode_shapes, encode_shapes
from hyperspy_stereo.lines.series.findings import Finding, Kind, Role
from hyperspy_stereo.lines.series.open_signs import match_up_to_sign
from hyperspy_stereo.lines.series.partials import assign_roles
from tests.multiview.drawn_views import (
    GROUPS,
    SIDE_PX,
    TILTS,
    distort,
    draw_lines,
    draw_view,
    rotations_of,
)

ROTATIONS = rotations_of(TILTS)
CAMERAS = distort(ROTATIONS)
SHAPE = SIDE_PX, SIDE_PX
LINES = [resample(np.array([(-70.0, y, -30), (70, y + 15, 30)])) for y in (-60, 0, 50)]
REFLECTIONS = [(1, 1, 0), (1, -1, 0), (2, 0, 0)]
IRON = [FoilOrientation("Fe", (0, 0, 1), REFLECTIONS[group]) for group in GROUPS]


def test_the_shape_of_an_ellipse_survives_its_encoding():
    shapes = np.array([[[12.0, 3], [3, 5]], [[4, -4], [-4, 4]]])  # the second is edge-on
    np.testing.assert_allclose(decode_shapes(encode_shapes(shapes)), shapes, atol=1e-9)


@pytest.fixture(scope="module")
def geometry():
    views = [draw_view(LINES, camera) for camera in CAMERAS]
    indices = np.arange(len(views))
    placement = Placement(indices, indices, CAMERAS, Slab.between(-30, 30))
    return describe_geometry(LINES, views, placement, ROTATIONS, GROUPS, 3.0, 1.0)


def image_loops(centres, radii, vectors, view):
    across = [np.eye(3) - np.outer(normal, normal) for normal in normalise(vectors)]
    linear = CAMERAS[view, :, :3]
    shapes = np.real([sqrtm(linear @ each @ linear.T + 1e-9 * np.eye(2)) for each in across])
    is_shown = vectors @ IRON[view].g != 0
    return Ellipses(
        centres=project(CAMERAS[view], centres),
        shapes=radii[:, None, None] * shapes,
        strengths=np.where(is_shown, 0.9, 0.4),
        shown=np.where(is_shown, 3.0, -3.0),
    )


@pytest.mark.slow
def test_rings_get_centres_sizes_and_vectors_but_one_view_gives_none(geometry):
    centres = np.array([(-40.0, 30, -15), (10, -20, 20), (16, -24, -20), (50, 40, 0)])
    radii = np.array([14.0, 9, 6, 4])
    # The first two vanish alike, and only their planes tell them apart.
    vectors = np.array([(0.5, 0.5, 0.5), (0.5, 0.5, -0.5), (1, 0, 0), (0.5, -0.5, 0.5)])
    ellipses = [image_loops(centres, radii, vectors, view) for view in range(len(CAMERAS))]
    stray = image_loops(np.array([(-50.0, -40, 0)]), radii[:1], vectors[:1], 0)
    ellipses[0] = Ellipses(*map(np.concatenate, zip(ellipses[0], stray, strict=True)))
    habits = Habits.of_crystal(IRON, np.eye(3))

    rings = sorted(fit_rings(geometry, ellipses, habits), key=lambda ring: -ring.radius)
    np.testing.assert_allclose([ring.centre for ring in rings], centres, atol=1)
    np.testing.assert_allclose([ring.radius for ring in rings], radii, rtol=0.03)
    named = habits.uvw[[ring.probability.argmax() for ring in rings]]
    assert match_up_to_sign(named, vectors).diagonal().all()
    assert abs(rings[0].normal @ normalise(vectors[0])) > 0.99
    assert np.array_equal(rings[0].points[0], rings[0].points[-1])


def map_sheet(outline):
    masks = [polygon2mask(SHAPE, positions[:, ::-1]) for positions in project(CAMERAS, outline)]
    return [np.where(mask, 4.0, -4.0) for mask in masks]


@pytest.mark.slow
def test_a_fault_gets_its_plane_and_a_sheet_across_the_field_is_a_boundary(geometry):
    normals = list_fault_normals(FoilOrientation("Ni", (0, 0, 1), (2, 0, 0)).crystal, np.eye(3))
    fault = np.array([(-5.0, 35, -30), (35, -5, -30), (5, -35, 30), (-35, 5, 30)])
    maps = map_sheet(fault)
    for view in np.flatnonzero(GROUPS == 2):  # g·R is a whole number
        maps[view][:] = -4
    (sheet,) = find_sheets(geometry, maps, normals)
    assert abs(sheet.normal @ normalise(np.ones(3))) > 0.999 and not sheet.is_boundary
    assert np.abs(sheet.outline @ sheet.normal).max() < 3

    boundary = np.array([(30.0, -200, -30), (30, 200, -30), (55, 200, 30), (55, -200, 30)])
    (sheet,) = find_sheets(geometry, map_sheet(boundary), normals)
    assert sheet.is_boundary and abs(sheet.normal @ normalise(np.array([60, 0, -25]))) > 0.95


def test_lines_at_sheets_get_their_roles():
    square = np.array([(0.0, 0, 0), (60, 0, 0), (60, 60, 0), (0, 60, 0), (0, 0, 0)])
    wall = np.roll(square, 1, axis=1) + np.array([100, 0, 0])  # the other grain is at larger x
    findings = [Finding(square, Kind.FAULT, 2.0), Finding(wall, Kind.BOUNDARY, 8.0)]
    ends = [(5, 2, 0), (55, 2, 0)], [(30, -40, 0), (30, 100, 0)], [(110, 0, 0), (150, 0, 0)]
    lines = [resample(np.array(each, float)) for each in ends]
    roles = assign_roles(lines, findings, 1.0)
    assert roles.tolist() == [Role.PARTIAL, Role.LINE, Role.OTHER_GRAIN]


@pytest.mark.slow
def test_a_stretch_is_set_aside_if_the_views_agree_and_it_is_long(geometry):
    def suspect(view):
        doubted = [LINES[0], LINES[1][20:22], LINES[2][:25]]
        mask = draw_lines(doubted, CAMERAS[view], 2.0) > 0.2
        if view == 0:
            mask |= draw_lines(LINES[1:2], CAMERAS[view], 2.0) > 0.2
        return Suspicion(np.where(mask, 1.0, -4.0), np.full(SHAPE, Kind.CURTAIN, np.uint8))

    kept, aside = sort_lines(geometry, [suspect(view) for view in range(len(CAMERAS))])
    assert [each.kind for each in aside] == [Kind.CURTAIN] * 2
    np.testing.assert_array_equal(kept.lines[0], LINES[1])
    assert len(kept.lines[1]) == pytest.approx(len(LINES[2]) - 25, abs=2)


@pytest.mark.slow
@pytest.mark.parametrize(("plane", "n_kept"), [(-4.0, 3), (4.0, 0)])
def test_inclined_lines_are_no_fringes_away_from_a_sheet(geometry, plane, n_kept):
    unsure = replace(geometry, confidence=np.full(3, 0.7))
    slight = Suspicion(np.full(SHAPE, -0.2), np.full(SHAPE, Kind.FAULT_FRINGE, np.uint8))
    known = [slight] * len(CAMERAS), [np.full(SHAPE, plane)] * len(CAMERAS)
    assert len(sort_lines(unsure, *known)[0].lines) == n_kept
    level = replace(unsure, lines=[line * (1, 1, 0) for line in LINES])
    assert not sort_lines(level, *known)[0].lines


def test_a_ring_along_a_line_that_runs_on_is_no_loop():
    ring = Ring(np.zeros(3), np.array([0.0, 0, 1]), 15.0, 1.0, 10.0, 0.8, *np.ones((3, 1)))
    arc = ring.points[: len(ring.points) // 2]
    running_on = resample(np.vstack([arc, 5 * arc[-1]]))
    assert drop_meshes([ring], [running_on]) == []
    assert len(drop_meshes([ring], [resample(arc)])) == 1
    assert len(drop_meshes([ring._replace(confidence=0.99)], [running_on])) == 1


@pytest.mark.slow
def test_a_seam_is_a_row_that_is_a_line_in_every_view(geometry):
    def with_row(view, row):
        image = view.image.copy()
        image[row : row + 2] += np.ptp(image) / 2
        return replace(view, image=image)

    seamed = replace(geometry, views=[with_row(view, 100) for view in geometry.views])
    assert all(mask[100].all() and not mask[:, 0].all() for mask in find_seams(seamed))
    is_valid = geometry.views[0].is_valid.copy()
    is_valid[96:106] = False  # as where the seam was taken for a drawing
    masked = [replace(geometry.views[0], is_valid=is_valid), *seamed.views[1:]]
    assert all(mask[100].all() for mask in find_seams(replace(seamed, views=masked)))
    moving = [with_row(view, 100 + 5 * n) for n, view in enumerate(geometry.views)]
    assert not np.any(find_seams(replace(geometry, views=moving)))

    # A straight dislocation stays on its row too, if the images are aligned or tilted along it.
    aligned = np.tile(geometry.cameras[0], (len(moving), 1, 1))
    assert not np.any(find_seams(replace(seamed, cameras=aligned)))
    aligned[:, 0] = geometry.cameras[:, 0]
    assert not np.any(find_seams(replace(seamed, cameras=aligned)))
    assert not np.any(find_seams(replace(seamed, views=seamed.views[:1], cameras=aligned[:1])))


def test_rings_among_particles_need_more_evidence_than_rings_among_loops():
    def cues_of(turning):
        usual = np.array([0.5, -1.5, 0, 0, 0.3, 1.4])[:, None].repeat(len(turning), axis=1)
        return Cues(*usual)._replace(turning=np.array(turning))

    among_loops = rate_rings(cues_of([-0.1] + 30 * [-0.5]))
    among_particles = rate_rings(cues_of([-0.1] + 30 * [0.8]))
    assert among_loops[1] > 0.9
    assert among_particles[1] < 0.1
    assert among_loops[0] > among_particles[0] + 0.3
