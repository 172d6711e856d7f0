"""Strained foils: pile-ups are lines, and look-alikes are not."""

import numpy as np
import pytest

from benchmarks.training.recipe.canvas import Canvas
from benchmarks.training.recipe.strained import LOOK_ALIKES, strained_scene
from hyperspy_stereo.training.recipe.scene import LINE


@pytest.mark.parametrize("paint", LOOK_ALIKES.values(), ids=LOOK_ALIKES)
def test_a_look_alike_shows_and_is_no_line(paint):
    canvas = Canvas(128, np.random.default_rng(0), half_range=0.0)
    paint(canvas, 0.3)
    assert np.ptp(canvas.image) > 0.1
    assert canvas.image.min() > 0
    assert not (canvas.label & LINE).any()


def test_a_pile_up_has_many_lines():
    scenes = [strained_scene(5_500_000 + n, 128, subject="pile-up") for n in range(5)]
    assert np.median([len(np.unique(scene.line_index)) for scene in scenes]) > 6
