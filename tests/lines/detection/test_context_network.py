"""The default detector counts dislocations, and says why it leaves other ridges out."""

import numpy as np
import pytest
from scipy import ndimage

from benchmarks.detection.own_foils import add_noise, paint_foil
from benchmarks.training.evaluation.scores import line_scores
from benchmarks.training.recipe.strained import strained_scene
from hyperspy_stereo import Micrograph
from hyperspy_stereo.datasets.boundary_image import paint_boundary_image
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.lines.detection.context_network import (
    KINDS_OF_CLUTTER,
    Prediction,
    sort_ridges,
)
from hyperspy_stereo.lines.detection.detector import load_detector
from hyperspy_stereo.lines.detection.detector_weights import DetectorWeights


def draw_prediction(log_odds):
    """One straight ridge for each of some odds, all of which look most like fringes."""
    ridge, odds = np.zeros((2, 96, 96), np.float32)
    for number, value in enumerate(log_odds):
        ridge[20 * number + 10 : 20 * number + 13] = 0.9
        odds[20 * number : 20 * number + 20] = value
    clutter = np.full((len(KINDS_OF_CLUTTER), 96, 96), -3.0)
    clutter[KINDS_OF_CLUTTER.index(Cause.FRINGE)] = 1
    return Prediction(ridge, odds, clutter)


def test_a_ridge_is_counted_or_removed_with_its_cause():
    detector = load_detector()
    (line, clutter), causes = sort_ridges(draw_prediction([4, -1.5, -5]), detector, True)
    assert (line[[11, 31, 51], 48] > detector.threshold).tolist() == [True, False, False]
    assert causes[[11, 31, 51], 48].tolist() == [Cause.NONE, Cause.UNSURE, Cause.FRINGE]
    assert clutter[11, 48] < 0.1 < 0.9 < clutter[51, 48]


def test_straight_ridges_count_on_request():
    (line, _), causes = sort_ridges(draw_prediction([-5]), load_detector(), False)
    assert line[11, 48] > 0.8
    assert not causes.any()


def test_a_pass_has_no_say_on_a_ridge_that_it_does_not_see():
    seeing = draw_prediction([3])
    blind = Prediction(0 * seeing.ridge, seeing.log_odds - 9, seeing.clutter)
    assert Prediction.average([seeing, blind], [1, 1]).log_odds[11, 48] > 2.5


def test_weights_that_need_an_encoder_have_their_own_format():
    assert DetectorWeights.LINES_3.info["format"] == 3
    assert DetectorWeights.LINES_2.info["format"] == 1


@pytest.mark.long
def test_the_plain_call_leaves_out_a_boundary_and_accept_brings_it_back():
    editor = Micrograph(paint_boundary_image(), pixel_size=1).detect_dislocations().edit()
    lines = editor.lines
    x, y = np.vstack(lines.lines).T
    assert np.mean(x - 330 - 0.22 * y - 16 * np.sin(y / 70) > -5) < 0.05
    assert lines.total_length > 1700
    assert lines.removed_length > 1000  # of three fringes that are 530 px long
    assert "boundary or edge" in lines.removed_causes
    longest = max(lines.removed_lines, key=len)
    assert editor.accept(longest[len(longest) // 2]).lines.total_length > lines.total_length + 100


@pytest.mark.slow
def test_a_negative_gives_the_same_lines():
    image = add_noise(paint_foil(3, 256)[0], np.random.default_rng(0))
    dark, bright = (Micrograph(each).detect_dislocations() for each in (image, -image))
    assert np.count_nonzero(dark.mask() != bright.mask()) < 0.01 * dark.mask().sum()
    assert list(dark.metadata.Stereo.Detection.found_polarity) == ["dark"]
    assert list(bright.metadata.Stereo.Detection.found_polarity) == ["bright"]


@pytest.mark.long
def test_faint_pile_ups_are_traced_better_than_by_the_unet_alone():
    scenes = [strained_scene(2_590_000 + n, subject="pile-up") for n in range(6)]

    def score(scene, weights):
        mask = Micrograph(scene.clean[0]).detect_dislocations(weights=weights).mask()[0]
        return np.nan_to_num(line_scores(mask, scene.label[0])["f1"])  # NaN without a line

    gains = [score(scene, None) - score(scene, "LINES_2") for scene in scenes]
    assert np.mean(gains) > 0.15


@pytest.mark.slow
def test_tiles_leave_no_seams(monkeypatch):
    image = add_noise(paint_foil(4, 400)[0], np.random.default_rng(0)).astype(np.float32)
    network = load_detector().context
    whole = network.predict(image).line > 0.5
    monkeypatch.setattr("hyperspy_stereo.lines.detection.context_network.TILE_CELLS", 20)
    assert np.count_nonzero((network.predict(image).line > 0.5) != whole) < 0.05 * whole.sum()


@pytest.mark.long
@pytest.mark.parametrize(("seed", "angle", "period"), [(3, -35, 25), (5, 60, 33)])
def test_blank_corners_cost_no_lines(seed, angle, period):
    y, x = np.indices((224, 224))
    image = np.random.default_rng(seed).normal(160, 7, x.shape)
    for line in range(4):
        centre = 25 + 47.5 * line + 12 * np.sin(y / period + line + seed)
        image -= 65 * np.exp(-((x - centre) ** 2) / 8)
    rotated = Micrograph(ndimage.rotate(image, angle, order=1).astype("u1"))
    upright, turned = (
        each.detect_dislocations().measure() for each in (Micrograph(image), rotated)
    )
    # The eight ends lie in the rim of the corners, which is no part of the area.
    assert turned.total_length == pytest.approx(upright.total_length - 8 * 8, rel=0.03)
