"""Chains of loops are cut, lines are not, and a blank area says nothing of g·b."""

import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo.engines.multiview.planar.following import Follower, collect_tracks, cut_chain
from hyperspy_stereo.engines.multiview.polylines import Polylines, resample
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.engines.multiview.visibility.appearance import Appearance, measure_appearance
from hyperspy_stereo.engines.multiview.visibility.blank_areas import find_blank_areas
from hyperspy_stereo.engines.multiview.visibility.judging import judge_lines
from hyperspy_stereo.lines.series.verdicts import Verdict
from tests.multiview.drawn_views import draw_lines

CAMERA = np.eye(2, 4)
ROWS = np.array([30, 70, 110, 150])
ROW_LINES = Polylines([resample(np.array([(20.0, y, 0), (100, y, 0)])) for y in ROWS])


def draw_rows(heights, noise=0.1):
    strokes = np.exp(-((np.arange(180)[:, None] - ROWS) ** 2) / 8)
    return np.random.default_rng(0).normal(2 + strokes @ np.c_[heights], noise, (180, 120))


@pytest.mark.parametrize("paint", ["black", "smooth"])
def test_a_line_in_a_blank_area_is_not_called_invisible(paint):
    heights = np.array([[1, 0, 1, 0], [1, 1, 1, 1]])
    images = [draw_rows(each) for each in heights]
    images[0][130:] = 0 if paint == "black" else ndimage.gaussian_filter(images[0][130:], 5)
    positions = ROW_LINES.points[:, :2]
    x, y = np.rint(positions).astype(int).T
    appearances, is_blank = [], []
    for image, of_lines in zip(images, heights, strict=True):
        detection = 0.95 * of_lines[ROW_LINES.line]
        appearances.append(measure_appearance(image, ROW_LINES, positions, detection))
        is_blank.append(find_blank_areas(image, positions[detection > 0])[y, x])
    known = Appearance.stack(appearances), ROW_LINES, 2 * ["WB-TEM"], np.eye(2, 3)
    verdicts, margins = judge_lines(*known, is_blank=np.array(is_blank))
    assert verdicts[[1, 3], 0].tolist() == [Verdict.INVISIBLE, Verdict.FAINT_AREA]
    assert margins[3, 0] == 0


def test_an_image_can_be_mostly_blank_but_one_without_noise_is_not():
    shown = ROW_LINES.points[ROW_LINES.line == 0, :2]
    assert not find_blank_areas(draw_rows([1, 0, 0, 0], noise=0), shown).any()
    image = draw_rows([1, 0, 0, 0])
    image[40:] = 0
    is_blank = find_blank_areas(image, shown[:0])
    assert is_blank[50:].all() and not is_blank[:38].any()


def draw_strokes(ends, detected):
    """Return a view of strokes, which the detector has seen as some other ones."""
    image, probability = (
        draw_lines([np.pad(np.array(each, float), ((0, 0), (0, 1))) for each in lines], CAMERA, 1.5)
        for lines in (ends, detected)
    )
    image += np.random.default_rng(0).normal(0, 0.05, image.shape)
    return LineView(image, probability, np.ones(image.shape, bool), np.zeros(2))


def count_tracks(*views):
    return len(collect_tracks(Follower(views, np.tile(np.eye(3), (len(views), 1, 1)))))


@pytest.mark.slow
def test_a_row_of_loops_is_cut_at_its_gaps_and_a_beaded_line_is_not():
    strokes = [[(x, 100), (x + 20, 100)] for x in range(20, 160, 30)]
    joined = [[strokes[0][0], strokes[-1][1]]]
    chain = draw_strokes(strokes, joined)
    assert count_tracks(chain, draw_strokes(strokes[::2], strokes[::2])) == len(strokes)
    assert count_tracks(chain, draw_strokes(strokes, joined)) == 1


@pytest.mark.slow
def test_loops_that_touch_are_cut_at_their_corners_and_a_zigzag_line_is_not():
    corners = [(30 + 18 * n, 100 + 18 * (n % 2)) for n in range(6)]
    strokes = [corners[n : n + 2] for n in range(5)]
    zigzag = draw_strokes(strokes, strokes)
    assert count_tracks(zigzag, draw_strokes(strokes[::2], strokes[::2])) == len(strokes)
    assert count_tracks(zigzag, zigzag) == 1


def test_a_clear_loop_is_cut_from_the_faint_bridge_at_its_end():
    curve = resample(np.array([(0.0, 0), (30, 0), (30, 30)]))
    everywhere = np.ones((2, len(curve)))
    assert cut_chain(curve, np.where(curve[:, 1] > 0, 0.2, 1), everywhere) == [10]
    assert cut_chain(curve, np.where(curve[:, 1] > 0, 0.7, 1), everywhere) == []

    long_line = resample(np.array([(-60.0, 0), (30, 0), (30, 30)]))
    fading = np.where(long_line[:, 1] > 0, 0.2, 1)
    assert cut_chain(long_line, fading, np.ones((2, len(long_line)))) == []
