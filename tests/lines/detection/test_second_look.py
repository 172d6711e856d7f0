"""The second look at a micrograph: pile-ups are traced, traces go, and doubts have a position."""

import warnings

import numpy as np
import pytest
from scipy import ndimage as ndi

from hyperspy_stereo import DislocationMap, Micrograph, StereoPair
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.lines.detection.rules import apply_rules
from hyperspy_stereo.lines.detection.second_look import SecondLook, equalise_contrast, find_arrays
from hyperspy_stereo.lines.detection.trust import warnings_for
from hyperspy_stereo.records.warning_classes import ImageQualityWarning
from hyperspy_stereo.training.evaluation.scores import line_scores
from hyperspy_stereo.training.recipe.strained import strained_scene


def detect(signal, **settings):
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        return signal.detect_dislocations(show_progressbar=False, **settings)


def stripes(period, side=150):
    return np.tile(np.arange(side) % period < 3, (side, 1)).astype(np.float32)


@pytest.fixture(scope="module")
def pile_up():
    return strained_scene(2_550_110, subject="pile-up")


@pytest.mark.slow
def test_a_micrograph_shows_more_of_a_pile_up_than_without_the_second_look():
    scenes = [strained_scene(2_550_110 + n, subject="pile-up") for n in range(4)]

    def mean_f1(**settings):
        masks = [detect(Micrograph(scene.clean[0]), **settings).mask()[0] for scene in scenes]
        pairs = zip(masks, scenes, strict=True)
        return np.mean([line_scores(mask, scene.label[0])["f1"] for mask, scene in pairs])

    assert mean_f1() > mean_f1(second_look=False) + 0.15


@pytest.mark.slow
def test_views_of_a_pair_get_no_second_look_unless_asked(pile_up):
    image = pile_up.clean[0]
    assert np.array_equal(
        detect(StereoPair(image[None])).mask(), detect(Micrograph(image), second_look=False).mask()
    )
    assert np.array_equal(
        detect(StereoPair(image[None]), second_look=True).mask(), detect(Micrograph(image)).mask()
    )


def test_a_pile_up_warns_and_is_marked(pile_up):
    with pytest.warns(ImageQualityWarning) as caught:
        maps = Micrograph(pile_up.clean[0]).detect_dislocations(show_progressbar=False)
    assert any("in fine arrays" in str(warning.message) for warning in caught)
    assert maps.doubtful_mask().sum() > 0.3 * maps.mask().sum()
    assert not (maps.doubtful_mask() & ~maps.mask()).any()


def test_only_close_parallel_lines_are_an_array():
    assert find_arrays(stripes(8))[10:-10, 10:-10].all()
    assert not find_arrays(stripes(40)).any()
    assert not find_arrays(np.maximum(stripes(8), stripes(20).T)).any()
    assert not find_arrays(np.zeros((64, 64), np.float32)).any()


@pytest.mark.parametrize(
    ("length", "probability", "doubt", "is_kept"),
    [(30, 0.6, 0, True), (130, 0.6, 0, False), (130, 0.9, 1.8, True), (130, 0.9, 3, False)],
)
def test_a_long_trace_is_removed_unless_its_line_is_clear(length, probability, doubt, is_kept):
    line, fine_boundary = np.zeros((100, 100), np.float32), np.zeros((150, 150), np.float32)
    line[49:52, 7 : 7 + 2 * length // 3] = probability
    fine_boundary[69:81, 10 : 10 + length] = 1
    nothing = np.zeros_like(line)
    second = SecondLook((np.zeros_like(fine_boundary), fine_boundary), nothing > 0, nothing + doubt)
    maps = second.add_to((line, nothing))
    (new_line, new_boundary), causes = apply_rules(maps, 0.3, second, straight_boundaries=False)
    assert (new_line[50, 17] > 0.5) == is_kept
    assert new_boundary[50, 17] > 0.5
    assert causes[50, 17] == (Cause.NONE if is_kept else Cause.TRACE)


def test_dark_parts_get_the_contrast_of_bright_ones():
    texture = ndi.gaussian_filter(np.random.default_rng(0).normal(size=(100, 400)), 1)
    even = equalise_contrast(1000 + texture * np.where(np.arange(400) < 200, 1, 4))
    assert even[:, :120].std() == pytest.approx(even[:, 280:].std(), rel=0.1)
    assert not equalise_contrast(np.full((64, 64), 3.0)).any()


def test_the_warning_says_where_lines_may_be_traces():
    line, boundary = np.zeros((128, 128)), np.zeros((128, 128))
    line[10:118, 29:32] = line[10:118, 89:92] = 1
    image = 1 - 0.4 * ndi.gaussian_filter(line, 1)
    assert warnings_for(image, line, 0.5, boundary) == []
    boundary[:, 80:100] = 0.6
    (message,) = warnings_for(image, line, 0.5, boundary)
    assert "50 % of the length may be slip traces" in message
    assert "at x 8" in message or "at x 90" in message


def test_a_map_without_boundaries_has_no_doubtful_single_lines():
    assert not DislocationMap(stripes(40)).doubtful_mask().any()


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "angle", "period"), [(3, -35, 25), (5, 60, 33)])
def test_blank_corners_cost_no_lines(seed, angle, period):
    y, x = np.indices((224, 224))
    image = np.random.default_rng(seed).normal(160, 7, x.shape)
    for line in range(4):
        centre = 25 + 47.5 * line + 12 * np.sin(y / period + line + seed)
        image -= 65 * np.exp(-((x - centre) ** 2) / 8)
    rotated = Micrograph(ndi.rotate(image, angle, order=1).astype("u1"))
    twice, once = (detect(rotated, second_look=look).measure() for look in (True, False))
    assert twice.total_length == pytest.approx(once.total_length, rel=0.03)
