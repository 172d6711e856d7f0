"""Real pictures as backgrounds: their lines are gone, and their boundaries are labelled."""

import numpy as np
import pytest

from benchmarks.training.recipe.canvas import Canvas
from benchmarks.training.recipe.real_grounds import Ground, paint_picture, without_lines
from hyperspy_stereo.training.recipe.scene import BOUNDARY


@pytest.fixture(scope="module")
def mottle():
    rng = np.random.default_rng(0)
    return (0.6 + 0.03 * rng.standard_normal((200, 240))).astype(np.float32)


def test_a_line_is_filled_with_what_is_around(mottle):
    line = np.zeros(mottle.shape, bool)
    line[:, 100:103] = True
    slope = mottle * np.linspace(0.5, 1.5, 240)
    empty = without_lines(np.where(line, 0.1, slope), line)
    np.testing.assert_array_equal(empty[:, :90], slope.astype(np.float32)[:, :90])
    filled = empty[:, 95:108]
    assert filled.mean() == pytest.approx(slope[:, 95:108].mean(), rel=0.03)
    assert filled.std() == pytest.approx(slope[:, 70:83].std(), rel=0.5)


def test_a_canvas_takes_the_picture_and_its_boundaries(mottle):
    canvas = Canvas(96, np.random.default_rng(0), half_range=0.0)
    paint_picture(canvas, [Ground(mottle, np.ones(mottle.shape, bool))])
    assert canvas.image.std() > 0.01
    assert (canvas.label & BOUNDARY).all()
