"""What the fit is told, and when it can be judged."""

import pytest

from hyperspy_stereo.engines.refinement.misfit import Measurement


def test_noise_alone_is_too_little_to_judge_a_fit(scene):
    noise = Measurement(scene.views_of())
    assert scene.measurement.has_contrast and not noise.has_contrast
    # A fit takes up a per cent of the noise by chance.
    assert noise.explained(0.995 * noise.data) < 0.1


def test_a_measured_thickness_replaces_that_of_the_unet(scene):
    seen = scene.search(scene.points).state.model.foil
    given = scene.search(scene.points, thickness=110.0).state.model.foil
    assert (seen.thickness, given.thickness) == pytest.approx((140, 110))
    assert given.top + given.bottom == pytest.approx(seen.top + seen.bottom)
