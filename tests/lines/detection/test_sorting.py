"""The default detector counts dislocations, and says why it leaves other ridges out."""

import numpy as np
import pytest
from scipy import ndimage

from benchmarks.detection.own_foils import add_noise, paint_foil
from benchmarks.training.evaluation.scores import line_scores
from benchmarks.training.recipe.strained import strained_scene
from hyperspy_stereo import Micrograph
from hyperspy_stereo.datasets.boundary_image import paint_boundary_image
from hyperspy_stereo.lines.detection import sorting
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.lines.detection.detector import load_detector
from hyperspy_stereo.lines.detection.line_network import KINDS_OF_CLUTTER, Prediction
from hyperspy_stereo.lines.detection.sorting import (
    count_straight_ridges,
    find_straight_boundaries,
    level_ridges,
    name_removed,
    trace_look_alikes,
)

ROWS = [11, 31, 51]


def draw_ridges(values):
    """One straight ridge across the image for each of some values."""
    ridges = np.zeros((96, 96), np.float32)
    for row, value in zip(ROWS, values, strict=False):
        ridges[row - 1 : row + 2] = value
    return ridges


def predict_fringes(ridges):
    clutter = np.zeros((len(KINDS_OF_CLUTTER), 24, 24), np.float32)
    clutter[KINDS_OF_CLUTTER.index(Cause.FRINGE)] = 0.8
    return Prediction(draw_ridges(ridges), clutter)


def test_a_ridge_is_counted_or_removed_with_its_cause():
    view = np.random.default_rng(0).normal(0, 0.05, (96, 96)) - draw_ridges([1, 1, 1])
    prediction = predict_fringes([0.9, 0.4, 0])
    is_line = prediction.ridge > 0.5
    causes = name_removed(prediction, is_line, trace_look_alikes(view, prediction, is_line))
    assert causes[ROWS, 48].tolist() == [Cause.NONE, Cause.UNSURE, Cause.FRINGE]
    assert not causes[60:].any()


def test_straight_look_alikes_count_on_request():
    is_look_alike = draw_ridges([1, 1]) > 0
    is_look_alike[20:, 40:] = False
    line = count_straight_ridges(draw_ridges([]), is_look_alike)
    assert line[ROWS[:2], 20].tolist() == [1, 0]


def test_a_line_is_judged_beside_the_clearest_ones():
    beside_clear, among_faint = (level_ridges(draw_ridges([each, 0.6])) for each in (0.95, 0.65))
    assert beside_clear[31, 48] < 0.5 < among_faint[31, 48]
    assert level_ridges(draw_ridges([0.45, 0.45])).max() < 0.5


def test_a_speck_lowers_no_level():
    speck = np.zeros((96, 96), np.float32)
    speck[40:43, 40:50] = 0.6
    assert level_ridges(speck).max() < 0.5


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


def test_a_chord_of_one_pixel_is_no_boundary(monkeypatch):
    ridge = np.zeros((40, 40), np.float32)
    ridge[20, 20] = 1
    monkeypatch.setattr(sorting, "through_lines", lambda *_: ridge > 0)
    assert not find_straight_boundaries(-ridge, ridge).any()


@pytest.mark.slow
def test_a_negative_gives_the_same_lines():
    image = add_noise(paint_foil(3, 256)[0], np.random.default_rng(0))
    dark, bright = (Micrograph(each).detect_dislocations() for each in (image, -image))
    assert np.count_nonzero(dark.mask() != bright.mask()) < 0.01 * dark.mask().sum()
    assert list(dark.metadata.Stereo.Detection.found_polarity) == ["dark"]
    assert list(bright.metadata.Stereo.Detection.found_polarity) == ["bright"]


@pytest.mark.long
def test_faint_pile_ups_are_traced():
    scenes = [strained_scene(2_590_000 + n, subject="pile-up") for n in range(6)]

    def score(scene):
        mask = Micrograph(scene.clean[0]).detect_dislocations().mask()[0]
        return np.nan_to_num(line_scores(mask, scene.label[0])["f1"])  # NaN without a line

    assert np.mean([score(scene) for scene in scenes]) > 0.7


@pytest.mark.slow
def test_tiles_leave_no_seams(monkeypatch):
    image = add_noise(paint_foil(4, 400)[0], np.random.default_rng(0)).astype(np.float32)
    network = load_detector().network
    whole = network.predict(image).ridge > 0.5
    monkeypatch.setattr("hyperspy_stereo.lines.detection.line_network.TILE_BLOCKS", 64)
    assert np.count_nonzero((network.predict(image).ridge > 0.5) != whole) < 0.05 * whole.sum()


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
