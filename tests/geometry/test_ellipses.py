"""Ellipses as rows of their centre, their axes and their angle."""

import numpy as np
import pytest

from hyperspy_stereo.geometry.ellipses import (
    ellipse_through,
    measure_offsets,
    outline_ellipses,
    scale_ellipses,
)

ELLIPSE = np.array([[30.0, 20.0, 24.0, 10.0, 30.0]])


@pytest.mark.parametrize("ends", [(0, 32), (32, 0), (16, 48)])
def test_either_axis_and_a_point_of_the_rim_give_the_ellipse(ends):
    outline = outline_ellipses(ELLIPSE)[0]
    assert ellipse_through(*outline[[*ends, 7]]) == pytest.approx(ELLIPSE[0])


@pytest.mark.parametrize("signs", [(1, 1), (1, -1), (-1, 1), (-1, -1)])
def test_an_outline_stays_on_its_ellipse_when_both_are_mirrored(signs):
    scaled = scale_ellipses(ELLIPSE, 2.5, signs)
    points = 2.5 * outline_ellipses(ELLIPSE)[0] * signs
    assert [measure_offsets(scaled, point)[0] for point in points] == pytest.approx(np.ones(65))
    assert 0 <= scaled[0, 4] < 180
