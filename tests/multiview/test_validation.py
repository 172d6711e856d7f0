"""From drawn images to their geometry, and what its check says of wrong records."""

from dataclasses import replace

import numpy as np
import pytest

from hyperspy_stereo.engines.multiview.reconstruction import reconstruct_geometry
from hyperspy_stereo.engines.multiview.validation import check_by_prediction
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from tests.multiview.drawn_views import (
    GROUPS,
    STEP_NM,
    TILTS,
    compare,
    distort,
    draw_arcs,
    draw_images,
    rotations_of,
)

pytestmark = pytest.mark.slow

ROTATIONS = rotations_of(TILTS)
CAMERAS = distort(ROTATIONS)
ARCS = draw_arcs()


@pytest.fixture(scope="module")
def images():
    return draw_images(ARCS, CAMERAS)


@pytest.fixture(scope="module")
def geometry(images):
    return reconstruct_geometry(images, ROTATIONS, GROUPS)


def score(geometry, camera=CAMERAS[0]):
    scale = geometry.pixel_size / STEP_NM
    return min(compare(geometry.lines, geometry.cameras[0], ARCS, camera, scale))


def test_a_right_network_passes_and_the_check_does_not_start_from_it(geometry):
    assert score(geometry) > 0.85
    prediction = check_by_prediction(geometry)
    assert prediction.passed is True
    mirror = np.array([1, 1, -1])
    spoiled = replace(geometry, lines=[line * mirror for line in geometry.lines])
    spoiled = replace(spoiled, cameras=1.001 * geometry.cameras, faces=geometry.faces.widened(5))
    of_spoiled = check_by_prediction(spoiled)
    np.testing.assert_array_equal(of_spoiled.predicted, prediction.predicted)
    assert of_spoiled.passed is False


def test_a_network_with_false_copies_of_its_lines_does_not_pass(geometry):
    half_foil = np.array([0, 0, geometry.faces.thickness(geometry.lines[0]) / 2])
    copies = [line + half_foil for line in geometry.lines]
    doubled = replace(geometry, lines=geometry.lines + copies, sigmas=2 * geometry.sigmas)
    prediction = check_by_prediction(doubled)
    assert prediction.reproduced > 0.8 and prediction.confirmed < 0.6
    assert prediction.passed is None and "may be false" in repr(prediction)


def test_repeated_exposures_do_not_confirm_each_other(images):
    order = [0, 3, 0, 3]
    rng = np.random.default_rng(0)
    exposures = [replace(images[n], intensity=rng.poisson(images[n].intensity)) for n in order]
    geometry = reconstruct_geometry(exposures, ROTATIONS[order], GROUPS[order])
    assert "undecided: it needs a third tilt" in repr(check_by_prediction(geometry))


@pytest.mark.long
@pytest.mark.filterwarnings("ignore:.*cannot be registered")
def test_a_wrong_axis_does_not_pass(images):
    geometry = reconstruct_geometry(images, rotations_of(TILTS, axis=50), GROUPS)
    assert check_by_prediction(geometry).passed is not True


def test_exchanged_tilts_are_corrected_and_said(images):
    order = [0, 4, 2, 3, 1, 5]
    with pytest.warns(CalibrationWarning, match="image 4 and image 1 seem to be exchanged"):
        geometry = reconstruct_geometry([images[index] for index in order], ROTATIONS, GROUPS)
    assert geometry.notes_of.tolist() == order
    assert score(geometry) > 0.85


def test_an_image_without_lines_is_named_and_two_images_are_undecided(images):
    noise = np.random.default_rng(0).poisson(500, images[2].intensity.shape)
    given = [*images[:2], replace(images[2], intensity=noise)]
    with pytest.warns(CalibrationWarning, match="image 2 cannot be registered"):
        geometry = reconstruct_geometry(given, ROTATIONS[:3], GROUPS[:3])
    assert check_by_prediction(geometry).passed is None


@pytest.mark.long
def test_all_images_of_a_wide_tilt_series_are_placed():
    rotations = rotations_of([(tilt, 0) for tilt in range(-60, 61, 10)])
    cameras = distort(rotations)
    geometry = reconstruct_geometry(draw_images(ARCS, cameras), rotations, np.zeros(13, int))
    assert len(geometry.images) == 13
    assert score(geometry, cameras[0]) > 0.85
