"""The loops of one image are found as ellipses, and lines and black dots are not."""

import numpy as np
import pytest
from scipy import ndimage
from scipy.spatial.distance import cdist

from hyperspy_stereo import Micrograph
from hyperspy_stereo.datasets.study_images import SIDE_PX, draw_loops, paint_foil, shade_damage
from hyperspy_stereo.lines.projected.loop_finder import Candidates, choose_loops, find_loops
from hyperspy_stereo.signals.steps.lines import measuring

OPEN, DASH = (0, 0, 20, 14, 0), (0, 0, 20, 5, 0)


def test_dashes_are_loops_only_among_clear_open_loops():
    def count(n_open):
        ellipses = np.array([OPEN] * n_open + [DASH] * 4, float)
        return len(choose_loops(Candidates(ellipses, *np.full((2, len(ellipses)), 0.9))))

    assert (count(0), count(1), count(5)) == (0, 1, 9)


def test_a_ring_far_fainter_than_the_others_is_noise():
    contrasts = np.array([10, 12, 9, 5, 1.5])
    assert len(choose_loops(Candidates(np.array([OPEN] * 5), np.full(5, 0.9), contrasts))) == 4


def test_an_image_that_is_measured_again_is_searched_once(monkeypatch):
    searched = []
    monkeypatch.setattr(measuring, "_last_loops", {})
    monkeypatch.setattr(measuring, "find_loops", lambda image, *_: searched.append(image) or image)
    first, second = np.eye(4), 2 * np.eye(4)
    for image in (first, first.copy(), second):
        assert np.array_equal(measuring._find_loops_once(image, image > 0, 1.0, True), image)
    assert len(searched) == 2


@pytest.fixture(scope="module")
def irradiated():
    rng = np.random.default_rng(1)
    ellipses = draw_loops(30, 20.0, rng)
    return paint_foil(5, rng, shade_damage(ellipses, rng)).astype(float), ellipses


def check_loops(found, true):
    distances = cdist(true[:, :2], found[:, :2])
    is_found = distances.min(axis=1) < 0.25 * true[:, 2]
    assert is_found.mean() > 0.8 and len(found) < is_found.sum() + 0.15 * len(true)
    partners, true = found[distances.argmin(axis=1)][is_found], true[is_found]
    assert np.median(partners[:, 2] / true[:, 2]) == pytest.approx(1, abs=0.1)
    assert np.median(np.abs((partners[:, 4] - true[:, 4] + 90) % 180 - 90)) < 10


@pytest.mark.slow
@pytest.mark.parametrize("change", ["none", "inverted", "mirrored", "enlarged"])
def test_the_plain_call_finds_the_loops_however_the_image_is_given(irradiated, change):
    image, true = irradiated
    if change == "inverted":
        image = image.max() - image
    elif change == "mirrored":
        image, true = image[:, ::-1], true * (-1, 1, 1, 1, -1) + (SIDE_PX - 1, 0, 0, 0, 0)
    elif change == "enlarged":
        image, true = ndimage.zoom(image, 3, order=1), true * (3, 3, 3, 3, 1)
    check_loops(Micrograph(image).detect_dislocations().measure().loops, true)


@pytest.mark.slow
def test_lines_and_black_dots_are_no_loops():
    rng = np.random.default_rng(2)
    image = paint_foil(30, rng, shade_damage(np.zeros((0, 5)), rng))
    assert len(find_loops(image, np.ones(image.shape, bool), 1.0, True)) == 0


@pytest.mark.slow
def test_no_loop_is_found_outside_the_visible_area(irradiated):
    image, true = irradiated
    is_visible = np.indices(image.shape)[1] < 200
    check_loops(find_loops(image, is_visible, 1.0, True), true[true[:, 0] < 200])
    assert len(find_loops(image, np.zeros_like(is_visible), 1.0, True)) == 0
