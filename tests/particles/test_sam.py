"""Segment Anything, with the real model where it can be downloaded."""

import numpy as np
import pytest

from hyperspy_stereo import Micrograph
from hyperspy_stereo.particles.detection import sam
from hyperspy_stereo.particles.detection.masks import Mask


@pytest.mark.long
def test_the_real_model_outlines_particles_and_drops_those_at_the_edge():
    try:
        sam._load(sam.MODEL)
    except ValueError as error:
        pytest.skip(str(error))
    y, x = np.indices((200, 200))
    shapes = (np.hypot(x - 60, y - 60) < 25) | (np.hypot(x - 195, y - 60) < 25)
    shapes |= (abs(x - 110) < 40) & (abs(y - 150) < 12)
    image = 180 - 110 * shapes + np.random.default_rng(0).normal(0, 5, x.shape)
    maps = Micrograph(image).detect_particles(method="sam", keep_edge=False)
    np.testing.assert_allclose(sorted(maps.particles.area), [79 * 23, np.pi * 25**2], rtol=0.08)
    assert maps.metadata.Stereo.Detection.model == sam.MODEL


def test_masks_may_overlap_but_not_repeat_each_other():
    def square(left):
        return Mask(np.s_[0:10, left : left + 10], np.ones((10, 10), bool))

    kept = sam.without_duplicates([square(0), square(1), square(6), square(30)], 0.6)
    assert [mask.box[1].start for mask in kept] == [0, 6, 30]


@pytest.mark.slow
def test_a_missing_model_says_what_to_do(tmp_path):
    image = Micrograph(np.random.default_rng(0).random((64, 64)))
    with pytest.raises(ValueError, match="model=FOLDER"):
        image.detect_particles(method="sam", model=tmp_path)
