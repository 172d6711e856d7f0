"""The moves of a fit of images, on images that the model itself has made."""

from copy import copy
from dataclasses import replace

import numpy as np
import pytest
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.engines.joint_fit.images.fitting import Course, find_unexplained
from hyperspy_stereo.engines.joint_fit.images.quality import measure_coverage
from hyperspy_stereo.engines.joint_fit.images.search import ImageSearch
from hyperspy_stereo.engines.joint_fit.joint.arms import Arm
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.engines.joint_fit.moves.geometry import fit_courses
from hyperspy_stereo.engines.joint_fit.moves.imaging_search import search_imaging
from hyperspy_stereo.engines.joint_fit.moves.indexing_choice import choose_indexing
from hyperspy_stereo.engines.refinement.beams import Row
from hyperspy_stereo.engines.refinement.image_model import measure_images
from hyperspy_stereo.geometry.polyline import evenly
from tests.series.fitted_images import junction_in_images


@pytest.fixture(scope="module")
def state():
    return junction_in_images()[0]


def with_scan(state, number, **changes):
    scans = list(state.scans)
    scans[number] = replace(scans[number], **changes)
    return replace(state, scans=scans)


def test_coverage_is_the_fraction_of_the_detected_lines_on_arms(state):
    assert measure_coverage(state) > 0.95
    assert 0.1 < measure_coverage(state.with_arms(state.arms[:1])) < 0.6


def test_a_traced_line_is_kept_only_if_no_arm_explains_it(state):
    points = evenly(state.arms[0].points, 3.0)
    is_shown = np.array([[scan.orders[state.arms[0].vector] != 0] for scan in state.scans])
    course = Course(points, np.ones(len(points)), 1.0, is_shown.repeat(len(points), axis=1))
    assert find_unexplained(state, [course]) == []
    assert len(find_unexplained(state.with_arms(state.arms[1:]), [course])) == 1


def test_the_deviation_of_an_image_is_found_from_the_middle_of_its_band(state):
    model = state.scans[0].model
    in_middle = with_scan(state, 0, model=model.with_tilt_from_band(0.0))
    searched = search_imaging(in_middle).scans[0].model
    assert searched.tilt_from_band == pytest.approx(model.tilt_from_band, abs=2.5e-3)


def test_an_image_in_the_middle_of_its_band_is_recognised(state):
    scan = state.scans[0]
    in_middle = with_scan(state, 0, model=scan.model.with_tilt_from_band(0.0))
    measurement = copy(scan.measurement)
    measurement.data = in_middle.simulations[0].fit.simulated
    searched = search_imaging(with_scan(state, 0, measurement=measurement)).scans[0].model
    assert searched.tilt_from_band == pytest.approx(0, abs=1e-3)


def vector_along(state, true):
    """Return the indices of the arm that is nearest to a true one, in the sense of that."""
    tree = cKDTree(evenly(true.points, 1.0))
    nearest = min(state.arms, key=lambda arm: np.median(tree.query(arm.points)[0]))
    sense = np.sign(nearest.tangents.mean(axis=0) @ true.tangents.mean(axis=0))
    return sense * state.vectors.uvw[nearest.vector]


@pytest.mark.slow
def test_a_traced_line_gets_its_signed_vector(state):
    true = state.arms[0]
    search = ImageSearch(state.with_arms(state.arms[1:]), [true.points], np.ones(2, bool))
    search.seek_lines()
    np.testing.assert_allclose(vector_along(search.state, true), state.vectors.uvw[true.vector])


@pytest.mark.slow
def test_a_line_that_was_fitted_with_the_wrong_sign_is_redrawn(state):
    true = state.arms[0]
    wrong = replace(true, vector=int(state.vectors.opposite[true.vector]))
    adapted = fit_courses(fit_courses(state.with_arms([wrong, *state.arms[1:]])))
    search = ImageSearch(adapted, [], np.ones(2, bool))
    search.redraw_lines()
    np.testing.assert_allclose(vector_along(search.state, true), state.vectors.uvw[true.vector])


def test_blurred_images_count_as_fewer_measurements_than_noisy_ones(state):
    model = state.scans[0].model
    noise = np.random.default_rng(0).normal(0, 0.01, model.views.shape)

    def correlated_positions(*blurs):
        images = [ndimage.gaussian_filter(noise, blur).reshape(-1, 1) for blur in blurs]
        views = [replace(model.views, contrast=image) for image in images]
        return [each.correlated_positions for each in measure_images(views, 2 * [model.row])]

    noisy, mixed, blurred = (correlated_positions(*blurs) for blurs in [(0, 0), (0, 1), (1, 1)])
    assert noisy[0] < 2 < mixed[0] == mixed[1] < 4 < blurred[0]


def iron_along_111(sign):
    """Return the orientations of three reflections; the other sign gives those of the twin."""
    first = FoilOrientation("Fe", (1, 1, 1), (1, -1, 0))
    foils = []
    for g in [(1, -1, 0), (0, 1, -1), (1, 0, -1)]:
        x, y, _ = first.g_vector(g)
        signed = tuple(sign * index for index in g)
        foils.append(FoilOrientation("Fe", (1, 1, 1), signed, np.degrees(np.arctan2(y, x))))
    return foils


@pytest.mark.parametrize("true_sign", [1, -1])
@pytest.mark.parametrize("starts_right", [True, False])
def test_screws_tell_a_crystal_from_its_twin(state, true_sign, starts_right):
    true, twin = iron_along_111(true_sign), iron_along_111(-true_sign)
    foils, rival = (true, twin) if starts_right else (twin, true)
    first = state.scans[0]
    scans = []
    for foil in foils:
        model = replace(first.model, row=Row.of_foil(foil, 200))
        scans.append(replace(first, vectors=VectorSet(foil), model=model))
    middle, arms = np.append(first.model.views.size / 2, 0), []
    for uvw in [(-1, 1, 1), (1, -1, 1), (1, 1, -1)]:
        burgers = true[0].burgers(np.divide(uvw, 2).tolist())
        points = middle + np.outer(np.linspace(-40, 40, 11), burgers / np.linalg.norm(burgers))
        in_image = np.linalg.norm((scans[0].vectors.vectors - burgers)[:, :2], axis=1)
        arms.append(Arm(points, int(in_image.argmin())))
    start = replace(state, scans=scans, vectors=scans[0].vectors, arms=arms)
    assert choose_indexing(start, [rival]).vectors.orientation is true[0]
