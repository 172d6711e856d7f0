"""Pixels of balls and tubes."""

import numpy as np
import pytest

from hyperspy_stereo.plotting.renderers.matplotlib_view import render_balls, sweep

RED, BLUE = [1.0, 0, 0], [0, 0, 1.0]


@pytest.mark.parametrize("order", [[0, 1], [1, 0]])
def test_the_nearer_ball_hides_the_other(order):
    balls = np.array([[20, 20, 0, 8, *RED], [20, 20, 30, 8, *BLUE]])[order]
    rgba = render_balls(balls, (40, 40))
    assert rgba[20, 20, 2] > rgba[20, 20, 0]


def test_balls_hide_each_other_by_their_surfaces_not_their_centres():
    rgba = render_balls(np.array([[20, 20, 0, 8, *RED], [20, 20, 5, 2, *BLUE]]), (40, 40))
    assert rgba[20, 20, 0] > rgba[20, 20, 2]


def test_a_ball_covers_its_disc_and_nothing_else():
    rgba = render_balls(np.array([[30, 25, 0, 10, *RED]]), (50, 60))
    assert rgba[..., 3].sum() == pytest.approx(np.pi * 100, rel=0.03)
    assert rgba[25, 41, 3] == 0


def test_a_swept_line_has_no_holes():
    points = np.array([[5, 20, 0, 3, *RED], [75, 22, 10, 3, *RED], [75, 35, 0, 3, *BLUE]])
    balls = sweep(points, np.array([0, 0, 1]))
    assert np.linalg.norm(np.diff(balls[:-1, :2], axis=0), axis=1).max() < 0.75
    rgba = render_balls(balls, (40, 80))
    assert (rgba[21, 6:75, 3] == 1).all()
    # The third point is another line: nothing in between.
    assert rgba[28, 75, 3] == 0


def test_balls_beyond_the_border_and_no_balls():
    assert not render_balls(np.array([[-50, -50, 0, 5, *RED]]), (10, 10)).any()
    assert not render_balls(np.zeros((0, 7)), (10, 10)).any()
