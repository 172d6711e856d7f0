"""Vectors from visibility, on strokes that are drawn by the rule of g·b."""

from dataclasses import replace
from functools import cache

import numpy as np
import pytest
from scipy.spatial import cKDTree
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.engines.multiview.cameras import project, unshifted_cameras
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.notes.orienting import Orientations
from hyperspy_stereo.engines.multiview.polylines import Polylines, normalise, resample
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.engines.multiview.visibility import arrangement
from hyperspy_stereo.engines.multiview.visibility.evidence import measure_agreement
from hyperspy_stereo.engines.multiview.visibility.naming import name_vectors
from hyperspy_stereo.engines.multiview.visibility.twins import choose_twin
from hyperspy_stereo.lines.series.open_signs import MIN_PROBABILITY

REFLECTIONS = [(2, 0, 0), (1, 1, -1), (-1, 1, -1), (0, -2, 0)]
FOILS = 2 * [
    FoilOrientation("Ni", (0, 1, 1) if g[1] == -g[2] else (0, 0, 1), g) for g in REFLECTIONS
]
TO_FOIL = FoilOrientation("Ni", (1, 2, 5), (4, -2, 0)).matrix
UVW = VectorSet(FOILS[0]).uvw
TRUE = np.r_[0:6, 9:15]  # all gliding vectors, with both signs
SHAPE = 240, 320


def draw_geometry(lines, uvw, side_px=0.7):
    tilts = [(alpha, beta) for alpha in (-8, 8) for beta in (-9, -3, 3, 9)]
    rotations = Rotation.from_euler("xy", tilts, degrees=True).as_matrix()
    cameras = unshifted_cameras(rotations)
    dense = Polylines([resample(line, 0.5) for line in lines])
    g_dot_b = np.array([foil.g for foil in FOILS]) @ uvw.T
    pixels = np.dstack(np.indices(SHAPE)[::-1])
    rng, views = np.random.default_rng(0), []
    for camera, products in zip(cameras, g_dot_b[:, dense.line], strict=True):
        normals = (dense.tangents @ camera[:, :3].T)[:, ::-1] * (-1, 1)
        crests = project(camera, dense.points) - side_px * products[:, None] * normals
        distance, _ = cKDTree(crests[products != 0]).query(pixels, distance_upper_bound=8)
        strokes = np.exp(-(distance**2) / 6).astype(np.float32)
        image = strokes + rng.normal(0, 0.3, SHAPE)
        views.append(LineView(image, strokes, np.ones(SHAPE, bool), np.zeros(2)))
    stacked, order = Polylines(lines), np.arange(len(views))
    return Geometry(
        views=views,
        pixel_size=3.0,
        cameras=cameras,
        rotations=rotations,
        groups=order % 4,
        faces=Slab.between(-30, 30),
        lines=lines,
        sigmas=[np.ones(len(line)) for line in lines],
        confidence=np.full(len(lines), 0.95),
        is_shown=stacked.split(g_dot_b[:, stacked.line] != 0, axis=1),
        images=order,
        notes_of=order,
        coverage=1.0,
    )


def screw(start, uvw, length=54):
    return resample(start + np.outer([0, length], normalise(TO_FOIL @ uvw)))


@cache
def twelve_screws():
    centres = [(40 + 80 * column, 40 + 80 * row, 0) for row, column in np.ndindex(3, 4)]
    lines = [screw(np.zeros(3), UVW[number % 9]) for number in TRUE]
    lines = [line - line.mean(axis=0) + at for line, at in zip(lines, centres, strict=True)]
    return draw_geometry(lines, UVW[TRUE])


def name(geometry, foils=FOILS, **options):
    return name_vectors(geometry, foils, 4 * ["BF-STEM"] + 4 * ["BF-TEM"], TO_FOIL, **options)


def of_true_vectors(named, true=TRUE):
    either = named.probability + arrangement.reverse_sense(named.probability)
    return either[np.arange(len(true)), true]


def test_two_arms_of_a_node_decide_the_third():
    arms = [screw(np.zeros(3), direction) for direction in np.eye(3)]
    probability = np.vstack([np.eye(18)[[0, 10]], np.full(18, 1 / 18)])
    for sense in (1, -1):
        evidence = arrangement.weigh_nodes(
            Polylines([*arms[:2], arms[2][::sense]]), probability, UVW
        )
        assert np.allclose(UVW[0] + UVW[10] + sense * UVW[evidence[2].argmax()], 0)


def test_a_vector_is_carried_across_a_gap_but_not_around_a_corner():
    starts = np.outer([0, 60], normalise(TO_FOIL @ UVW[0]))
    lines = [screw(starts[0], UVW[0]), screw(starts[1], UVW[0])[::-1], screw(starts[0], UVW[1])]
    probability = np.vstack([np.eye(18)[3], np.full((2, 18), 1 / 18)])
    evidence = arrangement.weigh_sequels(Polylines(lines), probability)
    assert np.allclose(UVW[evidence[1].argmax()], -UVW[3])
    assert np.ptp(evidence[2]) < 0.2 * np.ptp(evidence[1])


def test_a_pile_up_lends_its_vector_to_a_line_of_the_opposite_sense():
    lines = [screw(np.array([0, 0, z]), UVW[0]) for z in (0, 10, 20)]
    probability = np.vstack([np.eye(18)[[3, 3]], np.full(18, 1 / 18)])
    evidence = arrangement.weigh_companions(Polylines([*lines[:2], lines[2][::-1]]), probability)
    assert np.allclose(UVW[evidence[2].argmax()], -UVW[3])


@pytest.mark.slow
def test_every_vector_is_named_and_opposite_sides_give_its_sign():
    named = name(twelve_screws())
    assert np.array_equal(named.candidates, UVW)
    assert (of_true_vectors(named) > MIN_PROBABILITY).all()
    assert (named.probability.sum(axis=1) <= 1).all()
    has_both_sides = np.ptp(UVW[TRUE] @ np.transpose(REFLECTIONS), axis=1) == 2
    assert has_both_sides.sum() >= 4
    assert (named.probability.argmax(axis=1) == TRUE)[has_both_sides].all()


@pytest.mark.slow
def test_lines_without_sides_get_no_signs():
    named = name(draw_geometry(twelve_screws().lines, UVW[TRUE], side_px=0))
    assert (of_true_vectors(named) > MIN_PROBABILITY).all()
    assert named.probability.max() < MIN_PROBABILITY


@pytest.mark.slow
def test_the_opposite_sense_of_a_line_gives_the_opposite_vector():
    geometry = twelve_screws()
    backwards = name(replace(geometry, lines=[line[::-1] for line in geometry.lines]))
    expected = arrangement.reverse_sense(name(geometry).probability)
    np.testing.assert_allclose(backwards.probability, expected, atol=0.01)


@pytest.mark.slow
def test_permuted_reflections_do_not_give_the_true_vectors():
    named = name(twelve_screws(), FOILS[1:] + FOILS[:1], may_cut=False)
    assert np.mean(of_true_vectors(named) > MIN_PROBABILITY) < 0.5


@pytest.mark.slow
def test_a_line_is_cut_where_its_visibility_changes():
    first = screw(np.array([160, 120, 0]), UVW[0])
    second = screw(first[-1], UVW[5])
    apart = draw_geometry([first, second[1:]], UVW[[0, 5]])
    joined = replace(apart, lines=[np.vstack(apart.lines)], is_shown=[np.hstack(apart.is_shown)])
    named = name(joined)
    (start, stop), (cut, end) = named.spans
    assert (start, stop, end) == (0, cut + 1, len(joined.lines[0]))
    assert abs(cut - len(first)) <= 3
    assert (named.probability.argmax(axis=1) % 9).tolist() == [0, 5]
    assert name(joined, may_cut=False).spans.tolist() == [[0, end]]


@pytest.mark.slow
def test_images_without_g_and_lines_outside_an_image_do_no_harm():
    geometry = twelve_screws()
    masked = replace(geometry.views[0], is_valid=np.zeros(SHAPE, bool))
    named = name(replace(geometry, views=[masked, *geometry.views[1:]]), [*FOILS[:7], None])
    assert (of_true_vectors(named) > MIN_PROBABILITY).all()


@pytest.mark.slow
def test_one_reflection_or_no_line_gives_no_vector():
    geometry = twelve_screws()
    assert not name(geometry, 8 * FOILS[:1]).probability.any()
    assert name(geometry, 8 * [None]).probability.shape == (12, 0)
    assert name(replace(geometry, lines=[], is_shown=[])).probability.shape == (0, 18)


@pytest.mark.slow
def test_glide_planes_tell_a_crystal_from_its_twin():
    geometry = twelve_screws()
    true, twin = (FoilOrientation("Ni", (1, 2, 5), g) for g in [(4, -2, 0), (-4, 2, 0)])
    for first, rival in (true, twin), (twin, true):
        noted = Orientations(
            [first], geometry.rotations, geometry.groups, first.matrix, rivals=[[rival]]
        )
        chosen = choose_twin(geometry, noted)
        assert np.allclose(chosen.crystal_to_foil, TO_FOIL)
        assert chosen.foils == [true]
        assert choose_twin(replace(geometry, lines=geometry.lines[:1]), noted) is noted


def test_pairs_of_reflections_that_disagree_widen_the_error_of_the_sides():
    votes = np.full((200, 3), 0.5)
    _, consistent = measure_agreement(votes)
    ratio, scattered = measure_agreement(votes * (1, 1, -1))
    assert ratio / consistent > 5 and ratio / scattered < 1
