"""A line drawn by hand has the confidence that the views give it."""

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork, ImageQualityWarning
from hyperspy_stereo.geometry import incidence_pair
from hyperspy_stereo.lines.editing import EditedViews, with_drawn_line

EMPTY = DislocationNetwork([], [], incidence=incidence_pair(6), image_shape=(128, 128))


def drawn_confidence(seed, contrasts):
    images = np.random.default_rng(seed).normal(100, 3, (2, 128, 128))
    for image, column, contrast in zip(images, (63, 65), contrasts, strict=True):
        image -= contrast * np.exp(-0.5 * ((np.arange(128) - column) / 2) ** 2)
    views = EditedViews(images, EMPTY.incidence)
    return with_drawn_line(EMPTY, views, (63, 15), (63, 110)).confidence.mean()


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("contrasts", [(0, 0), (20, 0)])
def test_a_line_that_is_not_in_both_views_is_doubted(seed, contrasts):
    with pytest.warns(ImageQualityWarning, match="do not both show"):
        assert drawn_confidence(seed, contrasts) < 0.5


@pytest.mark.parametrize("contrast", [4, -4, 30])
def test_a_line_as_faint_as_the_noise_is_believed(contrast):
    assert drawn_confidence(0, (contrast, contrast)) > 0.9
