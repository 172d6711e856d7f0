"""A typed stereo angle is compared with the stage."""

import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo import CalibrationWarning, StereoPair
from hyperspy_stereo.runtime.doubt_records import warnings_of


def image_at(**stage):
    image = hs.signals.Signal2D(np.random.default_rng().normal(100, 5, (32, 32)))
    image.metadata.set_item("Acquisition_instrument.TEM.Stage", stage)
    return image


def test_both_tilts_of_the_stage_count():
    images = image_at(tilt_alpha=0, tilt_beta=-4), image_at(tilt_alpha=6, tilt_beta=4)
    with pytest.warns(CalibrationWarning, match=r"given as 6°.*give 10.0°"):
        StereoPair.from_images(*images, 6)
    assert not warnings_of(StereoPair.from_images(*images, 10))


def test_a_stage_that_was_not_read_out_contradicts_nothing():
    for other in (image_at(tilt_alpha=3), image_at()):
        assert not warnings_of(StereoPair.from_images(image_at(tilt_alpha=3), other, 8))
